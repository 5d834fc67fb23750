//! The shard replicas that are open on this node. They open and close as shards move between nodes.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, PoisonError, RwLock, Weak};

use engine::ShardId;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::log::{Log, ShardLog};
use raft::members::{Members, SharedMembership};
use raft::tombstone::Tombstone;
use raft::types::NodeId;
use tokio::sync::{Notify, watch};

use crate::base::config::Config;
use crate::replica::Replica;
use crate::replica::shard::inbox::ShardInbox;
use crate::replica::shard::leader::info::LeaderInfo;
use crate::replica::shard::stats::ShardStats;
use crate::replica::size::ReplicaSize;

/// The handles of one shard that exist whether or not this node has a replica of the shard. An open replica
/// uses these same handles, so routing a request does not need to look up the replica.
pub(crate) struct ReplicaSlot {
    pub(crate) shard: ShardId,
    /// Closed unless a replica is open.
    pub(crate) inbox: Arc<ShardInbox>,
    pub(crate) stats: Arc<ShardStats>,
    /// The shard's leader. The local replica sets it while that replica is a voter. Otherwise it is set from
    /// the reports of other nodes.
    pub(crate) leader: watch::Sender<Option<NodeId>>,
    /// `Some` while this node leads the shard and is ready to handle requests.
    pub(crate) leader_info: watch::Receiver<Option<LeaderInfo>>,
    pub(crate) leader_info_sender: watch::Sender<Option<LeaderInfo>>,
    /// The shard's Raft membership. The local replica sets it while that replica is open. Otherwise it is set
    /// from the reports of other nodes. It starts as the voters that the configuration assigns to the shard.
    pub(crate) membership: SharedMembership,
    /// The shard's part of the write-ahead log. It keeps this node's Raft vote even after the replica is
    /// deleted.
    pub(crate) log: ShardLog,
    /// `Some` if this node has ever deleted a replica of the shard.
    pub(crate) tombstone: watch::Sender<Option<Tombstone>>,
    /// Asks this node to open a replica of the shard. It is notified when a Raft message for the shard
    /// arrives while no replica is open.
    pub(crate) open_signal: Notify,
    /// Set by each message from a leader, and cleared by [`crate::reads::readiness`].
    pub(crate) has_heard_leader: AtomicBool,
    serving: watch::Sender<bool>,
    replica: RwLock<Option<Arc<Replica>>>,
}

impl ReplicaSlot {
    fn new(shard: ShardId, log: ShardLog, initial_voters: BTreeMap<NodeId, String>) -> ReplicaSlot {
        let (leader_info_sender, leader_info) = watch::channel(None);
        let inbox = Arc::new(ShardInbox::default());
        inbox.close();
        ReplicaSlot {
            shard,
            inbox,
            stats: Arc::default(),
            leader: watch::Sender::new(None),
            leader_info,
            leader_info_sender,
            membership: SharedMembership::new(Members::from_config(initial_voters)),
            log,
            tombstone: watch::Sender::new(None),
            open_signal: Notify::new(),
            has_heard_leader: AtomicBool::new(false),
            serving: watch::Sender::new(false),
            replica: RwLock::default(),
        }
    }

    pub(crate) fn replica(&self) -> Option<Arc<Replica>> {
        self.replica.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns whether the replica is a voter and can therefore serve reads.
    pub(crate) fn is_serving(&self) -> bool {
        *self.serving.borrow()
    }

    pub(crate) fn watch_serving(&self) -> watch::Receiver<bool> {
        self.serving.subscribe()
    }

    pub(crate) fn tombstone(&self) -> Option<Tombstone> {
        *self.tombstone.borrow()
    }

    /// Returns whether this node has deleted its replica and has not opened another since.
    pub(crate) fn is_deleted(&self) -> bool {
        self.tombstone().is_some_and(|tombstone| !tombstone.is_reopened)
    }

    /// Returns whether this node has ever deleted a replica of the shard. If so, the shard's Raft group
    /// already exists and must not be initialized again.
    pub(crate) fn has_tombstone(&self) -> bool {
        self.tombstone.borrow().is_some()
    }

    /// Returns whether this node has never voted or stored an entry in the shard's Raft group, and has never
    /// deleted a replica of the shard.
    pub(crate) fn has_never_had_data(&self) -> bool {
        self.log.vote().is_none() && self.log.last_log_id().is_none() && !self.has_tombstone()
    }
}

/// One [`ReplicaSlot`] per shard. Clones share the slots.
#[derive(Clone)]
pub struct Replicas {
    slots: Arc<[ReplicaSlot]>,
    change_notifier: watch::Sender<()>,
}

impl Replicas {
    /// Creates the slots, with no replica open.
    pub(crate) fn new(config: &Config, log: &Log) -> Replicas {
        let initial_placement = config.initial_placement();
        let slots = (0..config.shard_count).map(ShardId).map(|shard| {
            let mut initial_voters = config.peer_addresses.clone();
            let placement = initial_placement.get(usize::from(shard.0));
            initial_voters
                .retain(|node, _| placement.is_some_and(|placement| placement.voters.contains(node)));
            ReplicaSlot::new(shard, log.shard(shard), initial_voters)
        });
        Replicas { slots: slots.collect(), change_notifier: watch::Sender::new(()) }
    }

    pub(crate) fn slot(&self, shard: ShardId) -> Option<&ReplicaSlot> {
        self.slots.get(usize::from(shard.0))
    }

    /// Returns the size of this node's replica, without its files.
    pub fn size(&self, shard: ShardId, config: &Config) -> ReplicaSize {
        let measure = |replica: Arc<Replica>| ReplicaSize::measure(&replica.stats, config.log_cache_bytes);
        self.get(shard).map(measure).unwrap_or_default()
    }

    pub(crate) fn slots(&self) -> &[ReplicaSlot] {
        &self.slots
    }

    /// Returns the open replica of `shard`, which may be a learner that is catching up.
    pub(crate) fn get(&self, shard: ShardId) -> Option<Arc<Replica>> {
        self.slot(shard)?.replica()
    }

    /// Returns the replica of `shard` if it is open and a voter, and can therefore serve reads.
    pub(crate) fn get_serving(&self, shard: ShardId) -> Option<Arc<Replica>> {
        self.slot(shard).filter(|slot| slot.is_serving())?.replica()
    }

    /// Returns the open replicas, in shard order.
    pub(crate) fn open_replicas(&self) -> Vec<Arc<Replica>> {
        self.slots.iter().filter_map(ReplicaSlot::replica).collect()
    }

    /// Returns a receiver that is notified when a replica opens, closes, or starts or stops serving.
    pub(crate) fn watch(&self) -> watch::Receiver<()> {
        self.change_notifier.subscribe()
    }

    /// Runs `task` once for each replica that is open or opens later, and drops the task's future when the
    /// replica closes. Never returns. The caller must keep polling `run_for_each`, because a closing replica
    /// waits until its task's future is dropped.
    pub(crate) async fn run_for_each<F: Future<Output = ()>>(&self, task: impl Fn(Arc<Replica>) -> F) {
        let mut changes = self.watch();
        let mut replicas_with_task: BTreeMap<ShardId, Weak<Replica>> = BTreeMap::new();
        let mut running_tasks = FuturesUnordered::new();
        loop {
            for replica in self.open_replicas() {
                let previous = replicas_with_task.insert(replica.shard, Arc::downgrade(&replica));
                if previous.is_none_or(|previous| previous.as_ptr() != Arc::as_ptr(&replica)) {
                    let future = task(Arc::clone(&replica));
                    running_tasks.push(async move { replica.while_open(future).await });
                }
            }
            loop {
                tokio::select! {
                    biased;
                    _ = changes.changed() => break,
                    Some(_) = running_tasks.next() => {}
                }
            }
        }
    }

    /// Sets or clears the open replica of `slot`, and notifies watchers.
    pub(crate) fn set_replica(&self, slot: &ReplicaSlot, replica: Option<Arc<Replica>>) {
        *slot.replica.write().unwrap_or_else(PoisonError::into_inner) = replica;
        self.change_notifier.send_replace(());
    }

    pub(crate) fn set_serving(&self, slot: &ReplicaSlot, is_serving: bool) {
        if slot.serving.send_if_modified(|current| std::mem::replace(current, is_serving) != is_serving) {
            self.change_notifier.send_replace(());
        }
    }
}
