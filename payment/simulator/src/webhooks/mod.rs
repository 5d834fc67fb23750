//! Webhook delivery: signed, at least once, unordered, and retried for up to three days.

mod backoff;
mod client;
mod dispatcher;
mod send;
mod sign;

pub(crate) use client::new_client;
pub(crate) use dispatcher::run;
