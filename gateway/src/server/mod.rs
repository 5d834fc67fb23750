//! HTTP server: accepts, serves and drains connections.

mod accept;
mod arrival;
mod config;
mod connection;
mod connection_slots;
mod disconnect;
mod eviction;
mod http1;
mod http2;
mod request_head_timer;
mod socket;
mod split_body;
mod tls;
mod unread_responses;

pub use accept::{DrainReport, serve};
pub(crate) use arrival::request_date_us;
pub use config::ConnectionConfig;
pub(crate) use disconnect::{StreamMarker, is_sse_response};
pub(crate) use http1::check_head;
pub use tls::HttpsAcceptor;
