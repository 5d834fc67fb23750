//! Tests this build against the data and interfaces of the released build. See `docs/compatibility.md`.

mod cli_runner;
mod fixture_files;
mod openapi;
mod public_names;
mod recorded_call;
mod released_data;
// Not a compatibility test. It is here to reuse the CLI runner, and to avoid linking another test binary.
mod order_command;
mod sample_sale;
mod upgrade;

use std::time::Duration;

/// The commit of the released build.
const RELEASED_COMMIT: &str = "6b473bf";
/// The timeout of every wait in these tests. Only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);
