//! End-to-end tests against clusters of real processes.

mod archive;
mod batch;
mod captcha;
mod identity_provider;
mod injected_bug;
mod membership;
mod memory;
mod metrics;
mod observability;
mod payments;
mod platform;
mod scale;
mod stats;
mod streams;
mod webhook_delivery;
