//! Integrates the payment provider: API client, rate limiting, the payment saga, webhooks and reconciliation.
//!
//! The `engine` crate, a replicated state machine, decides whether a buyer gets an order. This crate makes
//! the provider calls that the engine requests and returns their results. The engine checks each result
//! against its current state, so any work here can safely be repeated, run on two nodes at once, or be lost
//! in a crash.

mod amounts;
pub mod client;
pub mod config;
pub mod metrics;
pub mod preflight;
mod provider;
pub mod rate_limit;
pub mod reconcile;
pub mod saga;
pub mod webhook;

pub use amounts::amount_limits;
pub use provider::Provider;
