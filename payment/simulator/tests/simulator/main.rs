//! Black-box tests of the Stripe simulator, over HTTP on loopback.

mod accounts;
mod audit;
mod authentication;
mod client;
mod confirmation_tokens;
mod customers;
mod dashboard;
mod disputes;
mod fault_scripts;
mod faults;
mod fixture;
mod idempotency;
mod intents;
mod lists;
mod parameters;
mod rate_limits;
mod refunds;
mod restart;
mod stress;
mod versions;
mod webhook_receiver;
mod webhooks;
