//! Makes a gateway of release 0.3.0 to 0.6.0 fail its readiness check if it starts after newer rules were activated.
//!
//! Such a node ignores the rules version. It stops copying a shard at the first product that it cannot decode, and stays
//! ready while it copies any other shard. The replicas therefore refuse its polls of all shards.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft::peer::{PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::time::Instant;

use crate::cluster::membership::state_machine_upgrade::fetch_supported_version;
use crate::replica::replicas::Replicas;

/// Release 0.2.0 stays ready even if no poll is answered, so a refusal would only make its stock staler.
const REFUSED_VERSION_MIN: u16 = 3;
/// A node can restart with another release at any time, so it is asked again after this long.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The poll waits for the answer.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(super) struct OutdatedCallers {
    /// When each node last passed the check. A refusal is not kept, so that an upgraded node is served at once.
    passed_at: Mutex<BTreeMap<NodeId, Instant>>,
}

impl OutdatedCallers {
    /// Refuses `caller` if it supports the rules of no shard. A node that can still serve some shard would stay ready, so
    /// it passes. So does one that does not respond, because a gateway needs only the connections that it dials.
    pub(super) async fn check(
        &self,
        caller: NodeId,
        replicas: &Replicas,
        peers: &PeerPool,
    ) -> Result<(), PeerRefusal> {
        if self.lock().get(&caller).is_some_and(|at| at.elapsed() < RECHECK_INTERVAL) {
            return Ok(());
        }

        let supported = fetch_supported_version(peers, caller, Instant::now() + REQUEST_TIMEOUT).await;
        if let Some(supported) = supported.filter(|&version| version >= REFUSED_VERSION_MIN)
            && replicas.shard_stats().all(|(_, stats)| stats.active_state_machine_version() > supported)
        {
            return Err(PeerRefusal::failed(format!(
                "the cluster runs newer rules than version {supported}"
            )));
        }

        let mut passed_at = self.lock();
        passed_at.retain(|_, at| at.elapsed() < RECHECK_INTERVAL);
        passed_at.insert(caller, Instant::now());
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Instant>> {
        self.passed_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
