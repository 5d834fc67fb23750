//! HTTP server: accepts, serves and drains connections.

mod accept;
mod attentive;
mod connection;
mod head;
mod http2;
mod piecemeal;
mod socket;
mod stopped;
mod tls;
mod untaken;

pub use accept::{Drained, serve};
pub use tls::Tls;
