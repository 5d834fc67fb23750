//! The lowest layer, which cannot reach a shard: connections, identity, limits, problems, headers and bodies.

pub(crate) mod assets;
pub(crate) mod body;
pub(crate) mod captcha_verifier;
pub(crate) mod cors;
pub(crate) mod expiry_table;
pub(crate) mod header;
pub(crate) mod html;
pub(crate) mod idempotency;
pub(crate) mod identity;
pub(crate) mod json;
pub(crate) mod lazy_timer;
pub(crate) mod limits;
pub(crate) mod list_query;
pub(crate) mod metrics;
pub(crate) mod path_id;
pub(crate) mod problem;
pub(crate) mod request_id;
pub(crate) mod self_wake_filter;
pub(crate) mod server;
pub(crate) mod stream_metrics;
pub(crate) mod time;
