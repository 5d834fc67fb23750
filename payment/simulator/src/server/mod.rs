//! The HTTP server: connection handling, the request pipeline and fault injection.

mod connection;
mod execute_request;
mod handler;
mod parse_request;

pub(crate) use connection::serve;
pub(crate) use handler::handle;
