//! Payment provider integration: API client, rate limiting, the saga, webhooks and reconciliation.
//!
//! The engine, not this crate, decides whether a buyer gets an order. This crate receives tasks derived from
//! the replicated state and returns reports, which the engine checks against that state when it applies them.
//! Any work here can therefore be repeated, run on two nodes at once, or be lost in a crash.

mod amounts;
pub mod client;
pub mod config;
pub mod metrics;
mod provider;
pub mod rate_limit;
pub mod reconcile;
pub mod saga;
pub mod webhook;

pub use amounts::AmountLimits;
pub use provider::Provider;
