//! The HTTP server: connection handling, the request pipeline and fault injection.

mod accept;
mod connection;
mod execute;
mod handler;
mod parse;
mod request;
mod reset;
mod response;

pub(crate) use accept::serve;
pub(crate) use handler::handle;
pub(crate) use request::IncomingRequest;
pub(crate) use response::{ApiResponse, Reply};
