//! Sends the Stripe simulator's signed webhooks. Events arrive at least once and in any order. A failed
//! delivery is retried for up to three days.

mod dispatcher;
mod send;

pub(crate) use dispatcher::run;
pub(crate) use send::new_client;
