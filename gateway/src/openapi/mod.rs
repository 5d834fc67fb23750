//! The OpenAPI document of a listener, and its HTML rendering.
//!
//! Each route is described by an [`Operation`] next to its handler. Schemas are derived from the request and
//! response types, and error codes come from [`Code`](crate::Code).

mod access;
mod document;
mod links;
mod operation;
mod page;
pub(crate) mod parameters;
mod responses;

pub(crate) use access::Access;
pub(crate) use document::base_document;
pub(crate) use links::ResponseObject;
pub(crate) use operation::{EVENT_STREAM, Operation, REPLAYED, delete, get, patch, post, put};
pub(crate) use page::page;
