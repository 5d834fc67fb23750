//! Writes flashsale's events to Kafka or PostgreSQL. The `node::delivery` module handles retries and metrics,
//! and tracks which events have been delivered.

pub mod kafka;
pub mod postgres;
