//! A payment provider simulator for tests. It serves Stripe's payment API over HTTP, stores its state on
//! disk, sends webhooks and injects scripted faults.
//!
//! Status codes, errors, retries, idempotent replays and signatures match Stripe's. The suites in
//! `conformance/` check this with the official Python and Node clients. `docs/integrate/simulator.md` lists the
//! supported features and the fault script format.
//!
//! This crate deliberately depends on no other workspace crate. If it shared code with the client under test,
//! both could misread the API in the same way and the tests would still pass.
//!
//! ```no_run
//! # async fn example() -> Result<(), simulator::Error> {
//! let running = simulator::Simulator::start(simulator::Options::new("simulator-data")).await?;
//! println!("point your client at {}", running.url());
//! running.shutdown().await;
//! # Ok(())
//! # }
//! ```

// Stripe's objects have too many fields for `json!` to expand within the default limit.
#![recursion_limit = "256"]

mod account;
mod api;
mod api_version;
mod audit_report;
mod card;
mod clock;
mod control_routes;
mod currency;
mod error;
mod expand;
mod faults;
mod form;
mod http_message;
mod id;
mod idempotency;
mod in_process;
mod ledger;
mod object;
mod options;
mod permissions;
mod rate_limit;
mod render_json;
mod server;
mod shared_state;
mod simulator;
mod store;
mod webhooks;

pub use account::Account;
pub use api_version::DEFAULT_API_VERSION_NAME;
pub use audit_report::{
    AccountAudit, AuditTotals, AuditedCharge, AuditedDispute, AuditedIntent, AuditedKey, AuditedRefund,
    LedgerAudit,
};
pub use clock::ClockMode;
pub use error::Error;
pub use faults::{FaultScript, ScriptError};
pub use in_process::InProcessSimulator;
pub use ledger::LedgerError;
pub use object::{ChargeStatus, DisputeStatus, IntentStatus, RefundStatus};
pub use options::{DEFAULT_PORT, Options, WebhookOptions};
pub use rate_limit::ApiRateLimits;
pub use simulator::{RunningSimulator, Simulator};
