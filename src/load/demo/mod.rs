//! `flashsale demo`: runs a sale on a local cluster, kills a Raft leader during it, and verifies the result.
//!
//! - [`run`](mod@run) runs the steps in order.
//! - [`arrivals`] schedules the simulated buyers.
//! - [`leader_kill`] kills the leader. With `--faults`, [`faults`] breaks it in several ways instead.
//! - [`provider_ledger`] compares the orders with the payment provider's records.
//! - With `--access`, [`queue_or_draw`] sends the buyers through a waiting queue or a draw instead, and
//!   [`fairness`] checks that the right buyers got the units.
//! - With `--watch`, [`watch_pace`] slows the sale down, and [`watch_prompts`] waits for the user.

mod arrivals;
mod error;
mod fairness;
mod faults;
mod leader_kill;
mod provider_ledger;
mod queue_or_draw;
mod run;
mod sale_plan;
mod watch_pace;
mod watch_prompts;

pub use error::Error;
pub use run::run;
pub use sale_plan::Args;
