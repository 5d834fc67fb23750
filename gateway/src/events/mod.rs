//! The event feed, webhooks and sinks.

pub(crate) mod feed;
pub(crate) mod json;
pub(crate) mod sinks;
