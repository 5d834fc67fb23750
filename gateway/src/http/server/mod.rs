//! HTTP server: accepts, serves and drains connections.

pub(crate) mod arrival;
mod config;
pub(crate) mod connection_slots;
pub(crate) mod disconnect;
pub(crate) mod eviction;
pub(crate) mod http1;
pub(crate) mod http2;
pub(crate) mod poll_budget;
pub(crate) mod request_head_timer;
pub(crate) mod socket;
pub(crate) mod split_body;
pub(crate) mod tls;

pub(crate) use arrival::request_date_us;
pub use config::ConnectionConfig;
pub(crate) use disconnect::{StreamMarker, is_sse_response};
pub(crate) use http1::check_head;
pub use tls::HttpsAcceptor;
