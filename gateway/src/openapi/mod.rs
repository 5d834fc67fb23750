//! The OpenAPI document of a listener, and its HTML rendering.
//!
//! Routes are described in [`operations`], schemas are derived from the request and response types, and error
//! codes come from [`Code`](crate::Code). A test checks the document against the router.

mod access;
mod document;
mod links;
mod operation;
mod operations;
mod page;
mod parameters;
mod responses;
pub(crate) mod schemas;

pub(crate) use document::document;
pub(crate) use page::page;
