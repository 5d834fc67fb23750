//! Tests this build against the data and interfaces of the released build. See `docs/compatibility.md`.

mod cli;
mod data;
mod fixture;
mod names;
mod openapi;
mod recorded_call;
// Shares this binary and its CLI runner, because each test binary adds link time.
mod orders;
mod sale;
mod upgrade;

use std::time::Duration;

/// The commit of the released build.
const RELEASED_COMMIT: &str = "6b473bf";
/// Limit for every wait. Only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);
