//! Invariant checks, run after each applied entry and over the full history at the end of a run.
//!
//! The invariants I1 to I12 are listed in `docs/reliability.md`.

mod attempt;
mod course;
mod history;
mod keys;
mod linear;
mod mark;
mod money;
mod nothing;
mod order;
mod punctual;
mod taken;
mod units;
mod watch;

pub(crate) use history::History;
pub(crate) use money::{charged_twice, is_settled};
pub(crate) use watch::Watch;
