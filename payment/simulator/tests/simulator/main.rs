//! Black-box tests of the Stripe simulator, over HTTP on loopback.

mod accounts;
mod api_versions;
mod audit_report;
mod client;
mod confirmation_tokens;
mod conformance;
mod customers;
mod dashboard;
mod disputes;
mod fault_scripts;
mod faults;
mod fixture;
mod idempotency;
mod intents;
mod list_endpoints;
mod parameters;
mod radar;
mod rate_limits;
mod refunds;
mod restart_recovery;
mod stress;
mod three_d_secure;
mod webhook_receiver;
mod webhooks;
