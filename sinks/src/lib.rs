//! Destinations for events other than webhooks. Retries, cursors and metrics are in `node::delivery`.

pub mod kafka;
pub mod postgres;
