//! Webhook delivery: signed, at least once, unordered, and retried for up to three days.

mod dispatcher;
mod send;

pub(crate) use dispatcher::run;
pub(crate) use send::new_client;
