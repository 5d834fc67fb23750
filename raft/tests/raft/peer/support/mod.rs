//! Support for the peer transport tests, including a minimal in-memory node with just enough log and state
//! machine to run openraft.

pub(crate) mod certificate_authority;
pub(crate) mod follower_fixture;
pub(crate) mod log_store;
pub(crate) mod node;
pub(crate) mod random;
pub(crate) mod raw_frames;
pub(crate) mod request_handler;
pub(crate) mod state_machine;
pub(crate) mod tls_probe;

use std::time::Duration;

use raft::peer::Options;
use raft::types::NodeId;
use tokio::time::{Instant, sleep, timeout};

/// Time after which a waiting test fails.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout of a call that is expected to complete.
pub(crate) const CALL_TIMEOUT_MS: u64 = 5_000;

/// Returns options with short timeouts.
pub(crate) fn peer_options(node: NodeId) -> Options {
    Options {
        connect_timeout: Duration::from_millis(CALL_TIMEOUT_MS),
        ping_interval: Duration::from_millis(100),
        // If this timeout fired during a test, it would end a snapshot transfer that the test expects to be
        // cancelled. It is therefore longer than the test timeout.
        snapshot_chunk_timeout: 2 * TEST_TIMEOUT,
        ..Options::new("test", node)
    }
}

pub(crate) fn deadline_in_ms(milliseconds: u64) -> Instant {
    Instant::now() + Duration::from_millis(milliseconds)
}

pub(crate) async fn wait_until(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let wait = timeout(TEST_TIMEOUT, async {
        while !condition().await {
            sleep(Duration::from_millis(5)).await;
        }
    });
    assert!(wait.await.is_ok(), "timed out waiting until {description}");
}
