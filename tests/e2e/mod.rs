//! End-to-end tests against clusters of real processes.

mod after_sale;
pub(crate) mod archive;
mod captcha;
mod diagnosis;
mod event_streams;
mod identity_provider;
mod injected_bug;
mod log_time;
mod mail;
mod membership;
mod memory_shortage;
mod metrics;
mod observability;
mod on_call;
mod os_portability;
mod payments;
mod reservation_batches;
mod scale;
pub(crate) mod sign_in;
mod stats;
mod storefront;
mod webhook_delivery;
