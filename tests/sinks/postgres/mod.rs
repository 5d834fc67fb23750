//! Tests the sink that writes a shard's events to PostgreSQL. Each test starts its own PostgreSQL server.

mod backfill;
mod delivery;
mod failures;
mod migrations;
pub(crate) mod server;
mod test_shard;
mod tls;
mod writes;

use std::time::Duration;

use sinks::postgres::{Error, Sink};
use test_shard::TestShard;

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a shard with one product, and a sink that is ready to write the shard's events to `server`.
async fn start_shard_and_sink(server: &server::PostgresServer) -> (TestShard, Sink) {
    let (mut shard, sink) = (TestShard::new(0), new_sink(&server.url()));
    shard.put_product("shoe");
    shard.resume_delivery(&sink).await.expect("the sink resumes");
    (shard, sink)
}

fn new_sink(url: &str) -> Sink {
    Sink::new(&url.parse().expect("a valid URL")).expect("readable certificates")
}

#[track_caller]
fn assert_error<T: std::fmt::Debug>(result: Result<T, Error>, expected: &[&str]) {
    let message = result.expect_err("the call fails").to_string();
    assert!(expected.iter().all(|part| message.contains(part)), "expected {expected:?} in: {message}");
    assert!(!message.contains(server::PASSWORD), "{message}");
}
