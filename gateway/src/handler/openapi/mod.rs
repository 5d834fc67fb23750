//! Builds the OpenAPI document that describes the routes served on one HTTP port.
//!
//! Each route is described by an [`ApiOperation`] next to its handler. Schemas are derived from the request
//! and response types, and error codes come from [`ErrorCode`](crate::ErrorCode).

mod auth_requirement;
mod client_schemas;
mod directions;
mod document;
mod examples;
mod links;
mod operation;
pub(crate) mod parameters;
mod responses;

pub(crate) use auth_requirement::AuthRequirement;
pub(crate) use document::{base_document, to_json};
pub(crate) use links::{LinkTarget, ResponseObject};
pub(crate) use operation::{
    ApiOperation, EVENT_STREAM_MEDIA_TYPE, REPLAYED_HEADER_DOC, delete, get, patch, post, put,
};
pub(crate) use responses::batch_result_schema;
