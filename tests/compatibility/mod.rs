//! Tests this build against the data and interfaces of each release. See `docs/reference/compatibility.md`.

mod cli_runner;
mod declared_names;
mod features;
mod idempotency_keys;
mod new_objects;
mod openapi;
mod public_names;
mod recorded_call;
mod release;
mod released_data;
// Not a compatibility test. It is here to reuse the CLI runner.
mod order_command;
mod sample_sale;
mod state_hashes;
mod upgrade;

use std::time::Duration;

/// The timeout of every wait in these tests. Only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);
