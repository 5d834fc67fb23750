//! Opens a replica when its shard moves to this node, and deletes it when the shard has moved away.

use std::sync::Arc;
use std::time::Duration;

use engine::ShardId;
use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use crate::base::config::Role;
use crate::base::error::Error;
use crate::cluster::view::ClusterView;
use crate::replica::replicas::{ReplicaSlot, Replicas};
use crate::replica::store::ReplicaStore;
use crate::replica::{Replica, ReplicaDeps, SavedShardState, members_publisher};

/// Interval between checks for whether a replica is still a member of its shard's Raft group. For a voter,
/// the check normally needs no call to a peer.
const MEMBERSHIP_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Pause after a replica has failed to open or to be deleted.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct ReplicaLifecycle {
    pub(crate) deps: ReplicaDeps,
    pub(crate) store: ReplicaStore,
    pub(crate) replicas: Replicas,
    pub(crate) cluster_view: ClusterView,
}

impl ReplicaLifecycle {
    /// Opens the replicas that have data, and the replicas whose Raft group this node may have to bootstrap.
    /// `saved_states` is in shard order.
    pub(crate) async fn open_at_startup(&self, saved_states: Vec<SavedShardState>) -> Result<(), Error> {
        let config = &self.deps.config;
        let initial_placement = config.initial_placement();
        for (slot, state) in
            self.replicas.slots().iter().zip(saved_states).filter(|(slot, _)| !slot.is_deleted())
        {
            let is_initial_voter = config.can_bootstrap()
                && initial_placement
                    .get(usize::from(slot.shard.0))
                    .is_some_and(|shard| shard.voters.contains(&config.node));
            if state.has_snapshot()
                || !slot.has_never_had_data()
                || (is_initial_voter && !self.cluster_view.is_raft_group_known(slot.shard))
            {
                self.start(slot, state).await?;
            }
        }
        Ok(())
    }

    /// Opens and deletes replicas until `stop` is cancelled at the start of shutdown. An open or delete
    /// operation that is in progress still completes. Open replicas stay open.
    pub(crate) async fn run(self, stop: CancellationToken) {
        join_all(self.replicas.slots().iter().map(|slot| self.run_slot(slot, &stop))).await;
    }

    async fn run_slot(&self, slot: &ReplicaSlot, stop: &CancellationToken) {
        while let Some(mut result) = self.run_next_transition(slot, stop).await {
            while let Err(error) = result {
                error!(shard = %slot.shard, "cannot move the shard to or from this node, retrying: {error}");
                if stop.run_until_cancelled(sleep(RETRY_INTERVAL)).await.is_none() {
                    return;
                }
                result = self.store.finish_deletion(slot).await.map_err(Error::ReplicaDeletion);
            }
        }
    }

    /// Waits for a reason to open or close the replica, and does so. Returns `None` once `stop` is cancelled.
    async fn run_next_transition(
        &self,
        slot: &ReplicaSlot,
        stop: &CancellationToken,
    ) -> Option<Result<(), Error>> {
        let Some(replica) = slot.replica() else {
            stop.run_until_cancelled(slot.open_signal.notified()).await?;
            return Some(if self.deps.config.role() == Role::Storage {
                self.open(slot, stop).await
            } else {
                Ok(())
            });
        };

        stop.run_until_cancelled(self.wait_for_removal(slot)).await?;
        self.replicas.set_replica(slot, None);
        replica.stop().await;
        // Mark the slot as not serving only after the stop. Until then, the replica's tasks could mark it as
        // serving again.
        self.replicas.set_serving(slot, false);
        stop.run_until_cancelled(replica.wait_for_state_machine_drop()).await?;
        drop(replica);

        // Confirm the removal again now that the replica has stopped. Between the first confirmation and the
        // stop, the leader may have added the replica back. The leader would then rely on the entries that
        // the replica acknowledged, so they must not be deleted.
        let Some(removal_index) = stop.run_until_cancelled(self.confirm_removal(slot.shard)).await? else {
            return Some(self.open(slot, stop).await);
        };

        // A retired directory keeps its files, so that they are set aside with it. The replica had to stop all the same,
        // or this node would keep routing to the last leader that the replica heard of.
        let mut result = Ok(());
        if !slot.has_never_had_data() && !self.cluster_view.is_directory_retired() {
            result = self.store.delete(slot, removal_index).await.map_err(Error::ReplicaDeletion);
            if result.is_ok() {
                info!(shard = %slot.shard, "deleted the replica, because the shard has moved to other nodes");
            }
        }

        // Discard any pending request to open the replica, because it may predate the removal. A leader that
        // still needs the replica sends the request again.
        let _stale = slot.open_signal.notified().now_or_never();
        Some(result)
    }

    async fn wait_for_removal(&self, slot: &ReplicaSlot) {
        loop {
            sleep(MEMBERSHIP_CHECK_INTERVAL).await;
            // A removed voter may never receive the log entry that removes it, so also check the membership
            // that other nodes report.
            let may_be_removed = !slot.is_serving() || self.cluster_view.may_be_removed(slot.shard);
            if may_be_removed && self.confirm_removal(slot.shard).await.is_some() {
                return;
            }
        }
    }

    /// Returns the log index of the shard's current membership, if the shard's leader confirms that this node
    /// is not a member.
    async fn confirm_removal(&self, shard: ShardId) -> Option<u64> {
        let members = self.cluster_view.fetch_confirmed_members(shard).await?;
        members.log_index.filter(|_| !members.contains(self.deps.config.node))
    }

    async fn open(&self, slot: &ReplicaSlot, stop: &CancellationToken) -> Result<(), Error> {
        // The caller may have stopped waiting only because the node is shutting down.
        if stop.is_cancelled() {
            return Ok(());
        }
        self.store.prepare_to_open(slot).await.map_err(Error::ReplicaDeletion)?;
        let state = SavedShardState::load(&self.deps.snapshots, &self.deps.config, slot.shard).await?;
        self.start(slot, state).await?;
        info!(shard = %slot.shard, "opened a replica");
        Ok(())
    }

    async fn start(&self, slot: &ReplicaSlot, state: SavedShardState) -> Result<(), Error> {
        let replica = Arc::new(Replica::start(&self.deps, slot, state).await?);
        // Read the membership from the Raft state, because openraft's metrics do not show it yet. An error
        // means that the Raft group has failed. A separate task watches for that failure and handles it.
        let stored_membership =
            replica.raft.with_raft_state(|state| Arc::clone(state.membership_state.effective())).await;
        if let Ok(stored) = stored_membership {
            members_publisher::publish_membership(&self.replicas, &replica, &stored);
        }
        self.replicas.set_replica(slot, Some(replica));
        Ok(())
    }
}
