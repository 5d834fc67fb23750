//! Webhook delivery: signed, at least once, unordered, and retried for up to three days.

mod backoff;
mod client;
mod courier;
mod send;
mod sign;

pub(crate) use client::client;
pub(crate) use courier::run;
