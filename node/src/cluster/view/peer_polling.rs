//! The background task that keeps the [`ClusterView`], this node's record of each shard's leader and members,
//! up to date. The task publishes a report on each local Raft group, and long-polls the other nodes for their
//! reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engine::ShardId;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver;
use raft::peer::PeerRefusal;
use raft::types::NodeId;
use tokio::time::{Instant, sleep, timeout};

use super::ClusterView;
use super::report_feed::{FeedCursor, FeedRequest, FeedUpdate, RaftGroupReport};
use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::replica::Replica;

/// Time after which a long poll returns without an update. It can be long, because a hung peer is detected
/// separately, by pings on the connection.
const LONG_POLL_WAIT: Duration = Duration::from_secs(10);
const POLL_TIMEOUT: Duration = Duration::from_secs(12);
/// Pause between polls. When many shards hold elections at once, the pause lets one update carry them all.
const POLL_PAUSE: Duration = Duration::from_millis(5);
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);
/// Pause after an update from a node that is not known to belong to the cluster.
const UNLISTED_NODE_PAUSE: Duration = Duration::from_millis(500);
/// Interval between checks of a shard's state machine version. The checks stop once the shard runs
/// the newest version that this node supports.
const VERSION_POLL_INTERVAL: Duration = Duration::from_millis(100);

// Long-polls for changes to the leaders and members of the node's Raft groups, or to the layout.
call!(pub(crate) PollClusterViewCall = 19: FeedRequest => FeedUpdate);

impl ClusterView {
    /// Keeps the view current. The node must have opened its replicas first.
    pub(crate) async fn run(self) {
        // A peer's reports are fully trusted only if the peer is a known member. Record the local Raft
        // groups first, so that their members are known before any peer is polled.
        for replica in self.replicas.open_replicas() {
            self.report_raft_group(&replica).await;
        }
        let local_reporting = self.replicas.run_for_each(|replica| self.report_changes(replica));
        tokio::join!(
            local_reporting,
            self.poll_all_peers(),
            self.update_slots_on_replica_changes(),
            self.persist_changes()
        );
    }

    /// Handles [`PollClusterViewCall`].
    pub(crate) async fn handle_poll(&self, from: NodeId, body: &[u8]) -> Result<Bytes, PeerRefusal> {
        let request = PollClusterViewCall::request(body)?;
        let mut feed = self.report_feed.subscribe();
        drop(timeout(LONG_POLL_WAIT, feed.wait_for(|feed| feed.has_update(request))).await);
        let update = feed.borrow().update_for(request, self.config.peer_addresses.contains_key(&from));
        PollClusterViewCall::respond(&update)
    }

    async fn report_changes(&self, replica: Arc<Replica>) {
        let mut metrics = replica.raft.server_metrics();
        loop {
            let reported_version = replica.stats.active_state_machine_version();
            self.report_raft_group(&replica).await;
            let version_changed = async {
                while replica.stats.active_state_machine_version() == reported_version {
                    sleep(VERSION_POLL_INTERVAL).await;
                }
            };
            tokio::select! {
                biased;
                changed = metrics.changed() => if changed.is_err() {
                    return;
                },
                () = version_changed, if reported_version < self.config.max_state_machine_version => {}
            }
        }
    }

    async fn report_raft_group(&self, replica: &Replica) {
        let Some(report) = RaftGroupReport::from_replica(replica).await else { return };
        let are_members_new = self.merged_view().merge(&report);
        self.apply_merged_reports(
            std::slice::from_ref(&report),
            are_members_new.then_some(report.shard).as_slice(),
        );
        self.report_feed.send_if_modified(|feed| feed.push(report));
    }

    /// Acts on `reports` after they were merged into the view: connects to new members, notifies watchers and
    /// updates each shard's routing state. `changed_shards` lists the shards whose members changed.
    fn apply_merged_reports(&self, reports: &[RaftGroupReport], changed_shards: &[ShardId]) {
        if !changed_shards.is_empty() {
            let mut addresses = BTreeMap::new();
            for &shard in changed_shards {
                addresses.extend(self.merged_view().shard(shard).members.addresses.clone());
            }
            if let Some(layout) = self.layout() {
                addresses.retain(|node, _| !layout.nodes.contains_key(node));
            }
            self.warn_about_address_overrides(&addresses);
            self.connect(&addresses);
            self.change_notifier.send_replace(());
        }
        let slots = reports.iter().filter_map(|report| self.replicas.slot(report.shard));
        for slot in slots {
            self.update_routing_slot(slot);
            self.observe_leader(slot.shard);
        }
    }

    /// Refreshes each shard's routing state (its slot) whenever the local replicas change. A replica that
    /// stops serving no longer maintains its slot, so the slot must then follow the peers' reports. Never
    /// returns.
    async fn update_slots_on_replica_changes(&self) {
        let mut changes = self.replicas.watch();
        while changes.changed().await.is_ok() {
            for slot in self.replicas.slots().iter() {
                self.update_routing_slot(slot);
            }
        }
    }

    /// Polls every node that is configured, was saved to disk by an earlier run, or is a known member.
    async fn poll_all_peers(&self) {
        let mut changes = self.watch_changes();
        let mut polled_nodes = BTreeSet::from([self.config.node]);
        let mut pollers = FuturesUnordered::new();
        loop {
            let mut nodes = self.nodes();
            nodes.extend(
                self.config.peer_addresses.keys().chain(self.stored_at_startup.peer_addresses.keys()),
            );
            for node in nodes {
                if polled_nodes.insert(node) {
                    pollers.push(self.poll_until_retired(node));
                }
            }
            // Sleep first, so that a burst of membership changes does not make this loop spin.
            let changed = async {
                sleep(RECONNECT_PAUSE).await;
                changes.changed().await.expect("the cluster view owns the sender");
            };
            let all_retired = async {
                while pollers.next().await.is_some() {}
                std::future::pending::<()>().await;
            };
            tokio::select! {
                biased;
                () = changed => {}
                () = all_retired => {}
            }
        }
    }

    /// Merges the updates from `node` until that node is retired (removed from the cluster).
    async fn poll_until_retired(&self, node: NodeId) {
        let mut cursor = FeedCursor::default();
        while !self.peer_registry.retired_nodes().contains(&node) {
            let is_connected = self.peers.connected_nodes().contains(&node);
            sleep(if is_connected { self.poll_once(node, &mut cursor).await } else { RECONNECT_PAUSE }).await;
        }
    }

    /// Waits for one update of `node` and merges it. Returns the pause before the next poll.
    async fn poll_once(&self, node: NodeId, cursor: &mut FeedCursor) -> Duration {
        let request =
            FeedRequest { cursor: *cursor, layout_version: self.layout().map(|layout| layout.version) };
        let deadline = Instant::now() + POLL_TIMEOUT;
        let Ok(update) = PollClusterViewCall::send(&self.peers, node, ANY_SHARD, &request, deadline).await
        else {
            return RECONNECT_PAUSE;
        };

        let changed_shards = self.merged_view().merge_from_peer(node, &update.reports);
        self.apply_merged_reports(&update.reports, &changed_shards);
        if !self.merged_view().lists_node(node) {
            // Do not advance the cursor, so that these reports are fetched again if the node turns out to be
            // a member.
            return UNLISTED_NODE_PAUSE;
        }
        *cursor = update.cursor;
        self.merged_view().is_configured_by_member |= update.is_caller_configured;
        if let Some(layout) = update.layout {
            self.set_layout(layout);
        }
        POLL_PAUSE
    }
}
