//! The HTTP server: connection handling, the request pipeline and fault injection.

mod connection;
mod execute;
mod handler;
mod parse;

pub(crate) use connection::serve;
pub(crate) use handler::handle;
