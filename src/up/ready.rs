//! Waits for a local cluster to be ready: every node responds and every shard has a leader.

use std::time::{Duration, Instant};

use super::{Error, LocalCluster};
use crate::client::{Api, Call, ClusterStatus};

/// Startup timeout, which allows for crash recovery and replaying long logs.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl LocalCluster {
    /// Waits until the cluster is ready. Fails if a node exits first.
    pub(crate) async fn wait_ready(&mut self) -> Result<(), Error> {
        let apis = self.nodes.iter().map(|node| self.api_at(node)).collect::<Result<Vec<_>, _>>()?;
        tokio::select! {
            ready = poll_until_ready(&apis) => ready,
            (node, status) = self.next_exit() => {
                let last_error = self.node(node).map(|node| node.last_error()).unwrap_or_default();
                Err(Error::NodeExited { node, status, last_error })
            }
        }
    }
}

async fn poll_until_ready(apis: &[Api]) -> Result<(), Error> {
    let start = Instant::now();
    loop {
        let Some(reason) = not_ready_reason(apis).await else { return Ok(()) };
        if start.elapsed() > READY_TIMEOUT {
            return Err(Error::NotReady { seconds: READY_TIMEOUT.as_secs(), reason });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the reason why the cluster is not ready, or `None` if it is.
async fn not_ready_reason(apis: &[Api]) -> Option<String> {
    for api in apis {
        if let Err(error) = api.call(Call::get("/readyz")).await {
            return Some(error.to_string());
        }
        match api.call(Call::get("/v1/cluster")).await.and_then(|reply| reply.json::<ClusterStatus>()) {
            Err(error) => return Some(error.to_string()),
            Ok(status) => {
                let leaderless = status.shards.iter().find(|shard| shard.leader.is_none());
                if let Some(shard) = leaderless {
                    return Some(format!("shard {} has no leader", shard.id));
                }
            }
        }
    }
    None
}
