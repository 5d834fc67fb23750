//! Tracks the leader and the members of every shard, including the shards that this node has no replica of.
//! Also distributes the cluster layout.
//!
//! Each node reports the state of its own Raft groups ([`report_feed`]) and long-polls the reports of all
//! other nodes ([`peer_polling`]). A node without a replica therefore learns of a new leader one message
//! later than the shard's members do. The merged result ([`merged_view`]) is only a routing hint: the node
//! that receives a request checks that it is the leader.

pub(crate) mod leader_changes;
mod merged_view;
pub(crate) mod peer_polling;
pub(crate) mod report_feed;
pub(crate) mod shard_rpc;
pub(crate) mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Deref;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use engine::ShardId;
use raft::disk::Disk;
use raft::instance_id;
use raft::members::Members;
use raft::peer::{PeerPool, PeerRegistry};
use raft::types::NodeId;
use tokio::sync::watch;
use tracing::warn;

use self::leader_changes::LeaderChanges;
use self::merged_view::MergedView;
use self::report_feed::ReportFeed;
use self::store::{ClusterViewStore, StoredClusterView};
use crate::base::config::Config;
use crate::cluster::membership::layout::ClusterLayout;
use crate::replica::replicas::{ReplicaSlot, Replicas};
use crate::replica::shard::request::LeaderTerm;

/// How long the cluster's status waits for a peer. One that hangs stays connected for longer, and an operator needs
/// the status most at that time.
pub(crate) const STATUS_WAIT_MAX: Duration = Duration::from_secs(1);

/// This node's knowledge of the cluster. Clones share it.
#[derive(Clone)]
pub struct ClusterView(Arc<Inner>);

impl Deref for ClusterView {
    type Target = Inner;

    fn deref(&self) -> &Inner {
        &self.0
    }
}

pub struct Inner {
    pub(crate) config: Config,
    pub(crate) replicas: Replicas,
    pub(crate) peers: PeerPool,
    pub(crate) peer_registry: PeerRegistry,
    merged_view: Mutex<MergedView>,
    leader_changes: Mutex<LeaderChanges>,
    /// Notified when the layout or the members of any shard change.
    change_notifier: watch::Sender<()>,
    report_feed: watch::Sender<ReportFeed>,
    store: ClusterViewStore,
    /// What `store` contained at startup.
    stored_at_startup: StoredClusterView,
    /// For each shard, the voter that [`ClusterView::call_replica`] tries first, or 0 before the first call.
    preferred_voters: Box<[AtomicU64]>,
    /// The nodes that [`ClusterView::warn_about_address_overrides`] has already warned about.
    warned_address_overrides: Mutex<BTreeSet<NodeId>>,
}

impl ClusterView {
    /// Loads the state that was stored before the node stopped, and connects to the peers listed there.
    ///
    /// # Errors
    /// Fails if the file with the stored state exists and cannot be read.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        config: &Config,
        replicas: Replicas,
        peers: PeerPool,
        peer_registry: PeerRegistry,
    ) -> io::Result<ClusterView> {
        let store = ClusterViewStore::new(disk, &config.data_dir);
        let stored_at_startup = store.read()?;
        let cluster_view = ClusterView(Arc::new(Inner {
            config: config.clone(),
            replicas,
            peers,
            peer_registry,
            merged_view: Mutex::new(MergedView::new(config)),
            leader_changes: Mutex::default(),
            change_notifier: watch::Sender::new(()),
            report_feed: watch::Sender::new(ReportFeed::new(uuid::Uuid::new_v4().as_u64_pair().0)),
            store,
            stored_at_startup,
            preferred_voters: (0..config.shard_count).map(|_| AtomicU64::new(0)).collect(),
            warned_address_overrides: Mutex::default(),
        }));
        cluster_view.connect(&cluster_view.stored_at_startup.peer_addresses);
        if let Some(layout) = cluster_view.stored_at_startup.layout.clone() {
            cluster_view.set_layout(layout);
        }
        Ok(cluster_view)
    }

    /// Returns the newest membership of `shard` that this node has seen or heard of.
    pub(crate) fn members(&self, shard: ShardId) -> Members {
        let Some(slot) = self.replicas.slot(shard) else { return Members::default() };
        let local = slot.membership.get();
        if slot.leader_info.borrow().is_some() {
            return local;
        }
        local.newer(self.merged_view().shard(shard).members.clone())
    }

    /// Returns whether this node may have been removed from `shard`. That is possible even if it considers
    /// itself the leader: a leader that is transferring leadership sends no heartbeats, so it may never learn
    /// of the next term.
    pub(crate) fn may_be_removed(&self, shard: ShardId) -> bool {
        let own_id = self.config.node;
        // Also check the membership that the nodes report. The local membership can be outdated even if its
        // log index is higher, because a new leader may have discarded that log entry.
        let reported = self.merged_view().shard(shard).members.clone();
        !self.members(shard).contains(own_id) || (reported.log_index.is_some() && !reported.contains(own_id))
    }

    /// Returns whether the Raft group of `shard` is known to exist on any node.
    pub(crate) fn is_raft_group_known(&self, shard: ShardId) -> bool {
        self.stored_at_startup.existing_shards.contains(&shard.0) || self.members(shard).log_index.is_some()
    }

    /// Returns all nodes of the cluster, including gateway nodes, which hold no replicas.
    pub fn nodes(&self) -> BTreeSet<NodeId> {
        let mut nodes = self.merged_view().nodes();
        for slot in self.replicas.slots() {
            nodes.extend(self.members(slot.shard).nodes());
        }
        &nodes - &self.peer_registry.retired_nodes()
    }

    /// Returns whether this node belongs to the cluster, as opposed to waiting to be added.
    pub fn is_member(&self) -> bool {
        let own_id = self.config.node;
        let is_voter = |members: Members| members.log_index.is_some() && members.is_voter(own_id);
        self.replicas.slots().iter().any(|slot| slot.is_serving() && is_voter(slot.membership.get()))
            || self.merged_view().is_member_without_replica(own_id)
    }

    pub fn layout(&self) -> Option<Arc<ClusterLayout>> {
        self.merged_view().layout.clone()
    }

    /// Returns whether this node's data directory is retired, or is being retired.
    pub(crate) fn is_directory_retired(&self) -> bool {
        let generation = instance_id::generation(self.peer_registry.own_instance_id());
        self.layout().is_some_and(|layout| layout.healing.is_retired(self.config.node, generation))
    }

    /// Adopts `layout` and passes it on to all nodes, unless it is outdated or belongs to another cluster.
    pub(crate) fn set_layout(&self, layout: ClusterLayout) {
        let layout = Arc::new(layout);
        if layout.cluster_name != self.config.cluster_name || !self.merged_view().set_layout(&layout) {
            return;
        }
        let addresses = layout.nodes.iter().map(|(&id, node)| (id, node.peer_address.clone())).collect();
        self.warn_about_address_overrides(&addresses);
        self.connect(&addresses);
        self.report_feed.send_modify(|feed| feed.set_layout(layout));
        self.change_notifier.send_replace(());
    }

    /// Returns the leader of the highest term that any node has reported.
    pub(crate) fn reported_leader(&self, shard: ShardId) -> Option<LeaderTerm> {
        self.merged_view().shard(shard).leader
    }

    /// Returns the voter that should lead `shard`, or `None` while that node has yet to become a voter.
    pub(crate) fn preferred_leader(&self, shard: ShardId) -> Option<NodeId> {
        let voters = self.members(shard).target_voters();
        self.merged_view().preferred_leader(shard).filter(|node| voters.contains(node))
    }

    /// Returns a receiver that is notified when the layout or the members of any shard change.
    pub(crate) fn watch_changes(&self) -> watch::Receiver<()> {
        self.change_notifier.subscribe()
    }

    fn merged_view(&self) -> MutexGuard<'_, MergedView> {
        self.merged_view.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_leader_changes(&self) -> MutexGuard<'_, LeaderChanges> {
        self.leader_changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Copies the shard's reported leader, members and state machine version to `slot`, which requests use
    /// for routing. Does nothing while the local replica is a voter, because the replica then updates the
    /// slot.
    fn update_routing_slot(&self, slot: &ReplicaSlot) {
        if slot.is_serving() {
            return;
        }
        let shard_view = self.merged_view().shard(slot.shard).clone();
        if shard_view.members.log_index.is_none() {
            return;
        }
        slot.stats.set_active_state_machine_version(shard_view.active_state_machine_version);
        if slot.replica().is_none() {
            slot.membership.set(shard_view.members);
        }
        let leader = shard_view.leader.map(|leader| leader.node);
        slot.leader.send_if_modified(|current| std::mem::replace(current, leader) != leader);
    }

    /// Warns once about each unconnected node whose configured address differs from the `recorded` one.
    fn warn_about_address_overrides(&self, recorded: &BTreeMap<NodeId, String>) {
        let Inner { config, peers, warned_address_overrides, .. } = &*self.0;
        for (&node, recorded) in recorded.iter().filter(|(node, _)| **node != config.node) {
            if let Some(configured) = self.configured_address(node)
                && !recorded.is_empty()
                && configured != recorded
                && !peers.connected_nodes().contains(&node)
                && warned_address_overrides.lock().unwrap_or_else(PoisonError::into_inner).insert(node)
            {
                warn!(
                    node,
                    %configured,
                    %recorded,
                    "the configuration and the cluster have different peer addresses for a node; the configured \
                     one is used, so correct it and restart or, if that node has moved, run `flashsale cluster \
                     set-address`"
                );
            }
        }
    }

    /// Returns the address of `node` in the configuration, unless the node is known to have left it.
    fn configured_address(&self, node: NodeId) -> Option<&String> {
        let address = self.config.peer_addresses.get(&node)?;
        self.layout().is_none_or(|layout| !layout.is_former_address(node, address)).then_some(address)
    }

    /// Connects to the nodes in `addresses`. An address in the configuration takes precedence, so that an
    /// operator can move nodes while the cluster has no quorum.
    fn connect(&self, addresses: &BTreeMap<NodeId, String>) {
        let Inner { config, peers, peer_registry, .. } = &*self.0;
        let retired = peer_registry.retired_nodes();
        for (node, address) in addresses {
            let has_moved = self.layout().is_some_and(|layout| layout.former_addresses.contains_key(node));
            let is_fixed = *node == config.node || (config.peer_addresses.contains_key(node) && !has_moved);
            if !address.is_empty() && !is_fixed && !retired.contains(node) {
                peers.set_address(*node, self.configured_address(*node).unwrap_or(address));
            }
        }
        // The error is ignored, because this call fails only during shutdown.
        drop(peers.connect_all());
    }
}
