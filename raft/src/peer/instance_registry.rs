//! Durable registry of each peer's instance id, the random id of its data directory.
//!
//! A node that lost its data may have forgotten a vote or an entry that counted towards a quorum. If it
//! rejoined under its old id, acknowledged writes could be lost and two leaders could be elected in one term.
//! Each node therefore records a peer's instance id before the two exchange their first Raft message, or
//! earlier if the peer is known to belong to the cluster. From then on, the node rejects that peer if it
//! presents a different instance id. A follower also records the instance ids of its shards' voters, which
//! the leader sends before a membership. Only a rejoin changes a record, to a later [generation](instance_id).
//!
//! When an operator replaces one node with another, the registry records both ids before the replacement
//! starts. On completion, it records the old node's id as *retired*: that id is never accepted again.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use bincode::{Decode, Encode};
use tokio::sync::watch;
use uuid::Uuid;

use super::disputes::Disputes;
use crate::blocking::{self, lock};
use crate::disk::Disk;
use crate::disk::atomic_file::{self, AtomicFile};
use crate::instance_id;
use crate::replacement_history::{ReplacementConflict, ReplacementHistory, ReplacementUpdate};
use crate::types::NodeId;

const MAGIC: [u8; 8] = *b"FLASHMET";
const FILE_NAME: &str = "acquaintances";
/// Maximum number of registered peers. It exceeds any real cluster, and limits the registry file's size.
const PEERS_MAX: usize = 1_000;
/// Maximum number of records in the replacement history. A replacement adds two: its `(old, new)` pair when
/// it starts, and the retired id when it completes.
const HISTORY_RECORDS_MAX: usize = 2_000;
/// Stored in place of the instance id of a node that was seen with two data directories. No version 4 UUID
/// has this value.
const CONFLICTING_INSTANCES: u128 = u128::MAX;

/// The instance id of each node.
pub(crate) type InstanceIds = BTreeMap<NodeId, u128>;

/// This node's instance id, those of its peers, and the replacement history.
#[derive(Clone)]
pub struct PeerRegistry(Arc<Inner>);

struct Inner {
    own_instance_id: u128,
    /// See [`PeerRegistry::detached_copy`].
    is_detached: bool,
    /// The persisted state. Readers are not blocked by a slow write.
    data: watch::Sender<RegistryData>,
    /// Serializes writers.
    write_lock: Mutex<()>,
    storage: Option<(Arc<dyn Disk>, AtomicFile)>,
    eviction: watch::Sender<Option<Eviction>>,
    disputes: Disputes,
}

/// Why this node is excluded from the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Eviction {
    pub reason: String,
    pub cause: EvictionCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EvictionCause {
    /// The node was removed or replaced, so it can never run again.
    RetiredId,
    /// Only the data directory is excluded, so the node may rejoin.
    RejectedDirectory,
    /// The node cannot find the cluster that it belongs to, perhaps only because a volume is not mounted yet.
    MissingCluster,
    /// No node has data, but the cluster has existed before, so it must not be founded again.
    LostCluster,
}

impl Eviction {
    /// Returns the eviction that a peer demands.
    pub fn demanded(reason: String, may_rejoin: bool) -> Eviction {
        let cause = if may_rejoin { EvictionCause::RejectedDirectory } else { EvictionCause::RetiredId };
        Eviction { reason, cause }
    }
}

/// Contents of the registry file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RegistryData {
    instances: InstanceIds,
    replacements: ReplacementHistory,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RegisterError {
    #[error(
        "node {node} is registered with a different data directory: restore access to its original directory, \
         which on a storage node may hold acknowledged writes; if that is lost or retired, run `flashsale cluster rejoin \
         {node}` and start the node; to give it an unused id instead, use `flashsale cluster replace` for a storage \
         node, or `remove-node` and `add-node` for a gateway"
    )]
    InstanceMismatch { node: NodeId },
    #[error(
        "node {node} has run with two data directories, so it may have lost acknowledged writes; run `flashsale \
         cluster rejoin {node}`, or replace it with an unused id: `flashsale cluster replace`"
    )]
    InstanceConflict { node: NodeId },
    #[error(
        "node {node} was replaced by another node or removed, so its id and data are no longer valid; to add \
         the machine, give it an unused id and an empty directory"
    )]
    Retired { node: NodeId },
    #[error("cannot register node {node}: the limit of {PEERS_MAX} peers is reached")]
    TooManyPeers { node: NodeId },
    #[error("cannot register node {node}: {source}")]
    Write { node: NodeId, source: atomic_file::Error },
}

impl RegisterError {
    /// Returns whether the peer is permanently excluded from the cluster and must exit.
    pub(crate) fn is_permanent(&self) -> bool {
        self.concerns_directory() || matches!(self, Self::Retired { .. })
    }

    /// Returns whether the peer's node id is still valid, although its data directory is not.
    pub(crate) fn concerns_directory(&self) -> bool {
        matches!(self, Self::InstanceMismatch { .. } | Self::InstanceConflict { .. })
    }
}

/// Error recording a replacement update.
#[derive(Debug, thiserror::Error)]
pub enum RecordReplacementError {
    /// The replacement conflicts with the recorded history.
    #[error(transparent)]
    Conflict(#[from] ReplacementConflict),
    #[error("the limit of {} node replacements is reached; back up the cluster and restore it into a new one", HISTORY_RECORDS_MAX / 2)]
    HistoryFull,
    #[error("cannot write the peer registry: {0}")]
    Write(Box<dyn std::error::Error + Send + Sync>),
}

#[derive(Debug, thiserror::Error)]
#[error("{0}; this file records the data directory of each peer: {remedy}", remedy = crate::operator_advice::CORRUPT_FILES_ADVICE)]
pub struct RegistryReadError(#[from] atomic_file::Error);

impl RegistryReadError {
    pub fn is_corruption(&self) -> bool {
        matches!(self.0, atomic_file::Error::Corrupt { .. })
    }
}

impl PeerRegistry {
    /// Opens the registry in the data directory `dir`, whose own instance id is `own_instance_id`.
    ///
    /// # Errors
    /// Fails if the registry file cannot be read.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        own_instance_id: Uuid,
    ) -> Result<PeerRegistry, RegistryReadError> {
        let file = registry_file(dir);
        let data = file.read::<RegistryData>(&*disk)?.unwrap_or_default();
        Ok(PeerRegistry::new(own_instance_id.as_u128(), data, Some((disk, file)), false))
    }

    /// Creates a non-durable registry that uses the node id as its instance id.
    pub fn in_memory(node: NodeId) -> PeerRegistry {
        PeerRegistry::new(u128::from(node), RegistryData::default(), None, false)
    }

    fn new(
        own_instance_id: u128,
        data: RegistryData,
        storage: Option<(Arc<dyn Disk>, AtomicFile)>,
        is_detached: bool,
    ) -> PeerRegistry {
        let data = watch::Sender::new(data);
        let eviction = watch::Sender::new(None);
        let write_lock = Mutex::default();
        PeerRegistry(Arc::new(Inner {
            own_instance_id,
            is_detached,
            data,
            write_lock,
            storage,
            eviction,
            disputes: Disputes::default(),
        }))
    }

    /// Returns an in-memory copy. Registering a peer or evicting this node in the copy does not affect the
    /// original. If this node uses the copy to dial a peer, that peer does not register this node.
    /// The copy accepts any data directory of the node `forgotten`.
    pub(crate) fn detached_copy(&self, forgotten: Option<NodeId>) -> PeerRegistry {
        let mut data = self.0.data.borrow().clone();
        data.instances.retain(|&node, _| Some(node) != forgotten);

        PeerRegistry::new(self.0.own_instance_id, data, None, true)
    }

    pub(crate) fn is_detached(&self) -> bool {
        self.0.is_detached
    }

    pub fn own_instance_id(&self) -> u128 {
        self.0.own_instance_id
    }

    /// Waits until this node is evicted from the cluster.
    pub async fn wait_for_eviction(&self) -> Eviction {
        let mut eviction = self.0.eviction.subscribe();
        let eviction = eviction.wait_for(Option::is_some).await;
        eviction.expect("the registry owns the sender").clone().expect("the wait ends with an eviction")
    }

    /// Marks this node as evicted for good, because it was removed or replaced.
    pub fn evict(&self, reason: &str) {
        self.evict_with(Eviction { reason: reason.to_owned(), cause: EvictionCause::RetiredId });
    }

    pub fn evict_with(&self, eviction: Eviction) {
        self.0.eviction.send_replace(Some(eviction));
    }

    pub(super) fn dispute_state(&self) -> &Disputes {
        &self.0.disputes
    }

    /// Returns whether `node` is registered with `instance`, or `None` if it is not registered.
    pub fn recognizes(&self, node: NodeId, instance: Uuid) -> Option<bool> {
        self.0.data.borrow().instances.get(&node).map(|&registered| registered == instance.as_u128())
    }

    /// Returns the registered instance id of `node`, unless it has none or has run with two.
    pub fn instance_id(&self, node: NodeId) -> Option<u128> {
        self.0.data.borrow().instances.get(&node).copied().filter(|&id| id != CONFLICTING_INSTANCES)
    }

    pub fn registered_nodes(&self) -> BTreeSet<NodeId> {
        self.0.data.borrow().instances.keys().copied().collect()
    }

    /// Returns the registry with which the peer `rejoining` starts again. `own_id` is this node's id.
    pub fn copy_for(&self, rejoining: NodeId, own_id: NodeId) -> RegistryData {
        let mut data = self.0.data.borrow().clone();
        data.instances.remove(&rejoining);
        data.instances.insert(own_id, self.0.own_instance_id);
        data
    }

    pub fn is_evicted(&self) -> bool {
        self.0.eviction.borrow().is_some()
    }

    /// Verifies the instance id of `node`. An unknown node passes, but is not registered.
    pub(crate) fn verify(&self, node: NodeId, instance: u128) -> Result<(), RegisterError> {
        self.0.data.borrow().verify(node, instance).unwrap_or(Ok(()))
    }

    /// Verifies the instance id of `node`. An unknown node is registered durably before this returns, by
    /// rewriting the whole file.
    pub(crate) async fn register(&self, node: NodeId, instance: u128) -> Result<(), RegisterError> {
        let result = self.0.data.borrow().verify(node, instance);
        if let Some(result) = result {
            return result;
        }
        let this = self.clone();
        let result = blocking::run(move || this.register_blocking(node, instance)).await;
        result.expect("the registration task does not panic and is not cancelled")
    }

    /// Registers `node` under the write lock. Checks it again first, because a concurrent connection may have
    /// registered it.
    fn register_blocking(&self, node: NodeId, instance: u128) -> Result<(), RegisterError> {
        let _guard = lock(&self.0.write_lock);
        let mut data = self.0.data.borrow().clone();
        if let Some(result) = data.verify(node, instance) {
            return result;
        }
        if data.instances.len() >= PEERS_MAX {
            return Err(RegisterError::TooManyPeers { node });
        }
        data.instances.insert(node, instance);
        self.persist(data).map_err(|source| RegisterError::Write { node, source })
    }

    /// Subscribes to the registry's changes. Its current state counts as the first change.
    pub(crate) fn subscribe(&self) -> RegistryChanges {
        let mut receiver = self.0.data.subscribe();
        receiver.mark_changed();
        RegistryChanges(receiver)
    }

    /// Returns the registered instance ids of `nodes`. Retired nodes are included, because a lagging
    /// follower receives older memberships and may not know of the retirement.
    pub(crate) fn instance_ids(&self, nodes: &[NodeId]) -> InstanceIds {
        let data = self.0.data.borrow();
        nodes.iter().filter_map(|node| Some((*node, *data.instances.get(node)?))).collect()
    }

    pub(crate) fn rejoined_instance_ids(&self) -> InstanceIds {
        let mut instances = self.0.data.borrow().instances.clone();
        instances.retain(|_, id| instance_id::generation(*id) > 0);
        instances
    }

    /// Durably registers the instance ids that `leader` has for a shard's voters.
    ///
    /// The later generation of two ids wins. If a voter is registered with another id of the same generation, this
    /// node cannot tell which directory has the voter's data. It then disconnects from the voter and rejects both
    /// directories. As a leader, it passes the conflict on to its followers.
    pub(crate) async fn register_voters(
        &self,
        leader: impl Into<Option<NodeId>>,
        voters: InstanceIds,
    ) -> Result<(), RegisterError> {
        let leader = leader.into();
        if voters.iter().all(|(node, instance)| self.0.data.borrow().instances.get(node) == Some(instance)) {
            return Ok(());
        }
        let this = self.clone();
        let result = blocking::run(move || this.register_voters_blocking(leader, voters)).await;
        result.expect("the registration task does not panic and is not cancelled")
    }

    /// Durably registers the instance ids that rejoins have allotted, unless later generations are known.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub async fn register_admitted(&self, admitted: BTreeMap<NodeId, u128>) -> io::Result<()> {
        self.register_voters(None, admitted).await.map_err(io::Error::other)
    }

    fn register_voters_blocking(
        &self,
        leader: Option<NodeId>,
        voters: InstanceIds,
    ) -> Result<(), RegisterError> {
        let _guard = lock(&self.0.write_lock);
        let mut data = self.0.data.borrow().clone();
        let mut changed_nodes = Vec::new();
        for (node, instance) in voters {
            let registered = data.instances.get(&node).copied().unwrap_or(instance);
            let merged = match instance_id::generation(instance).cmp(&instance_id::generation(registered)) {
                Ordering::Less => registered,
                Ordering::Equal if instance != registered => CONFLICTING_INSTANCES,
                Ordering::Equal | Ordering::Greater => instance,
            };
            if data.instances.insert(node, merged) != Some(merged) {
                changed_nodes.push((node, merged));
            }
            if data.instances.len() > PEERS_MAX {
                return Err(RegisterError::TooManyPeers { node });
            }
        }
        let Some(&(node, _)) = changed_nodes.last() else { return Ok(()) };
        self.persist(data).map_err(|source| RegisterError::Write { node, source })?;
        for (node, _) in changed_nodes.into_iter().filter(|(_, id)| *id == CONFLICTING_INSTANCES) {
            tracing::error!(leader, "{}", RegisterError::InstanceConflict { node });
        }
        Ok(())
    }

    /// Durably records a replacement update, rewriting the whole file if anything is new. A node that the
    /// update retires is disconnected from this node and cannot connect again.
    ///
    /// # Errors
    /// Fails without changing anything if the replacement being started conflicts with the recorded history,
    /// or if the update cannot be stored.
    pub async fn record_replacement(&self, update: ReplacementUpdate) -> Result<(), RecordReplacementError> {
        let this = self.clone();
        let result = blocking::run(move || this.record_replacement_blocking(&update)).await;
        result.expect("the recording task does not panic and is not cancelled")
    }

    /// Holds the write lock, so that only one of two conflicting concurrent replacements is recorded.
    fn record_replacement_blocking(&self, update: &ReplacementUpdate) -> Result<(), RecordReplacementError> {
        let _guard = lock(&self.0.write_lock);
        let mut data = self.0.data.borrow().clone();
        if let Some((old, new)) = update.started_pair {
            data.replacements.clone().merge(&update.history).nodes_to_remove(old, new)?;
        }
        if data.replacements.is_superset(&update.history) {
            return Ok(());
        }
        let replacements = data.replacements.clone().merge(&update.history);
        let reserved_record_count = update.started_pair.map_or(0, |_| 1);
        if replacements.len() + reserved_record_count > HISTORY_RECORDS_MAX {
            return Err(RecordReplacementError::HistoryFull);
        }
        data.replacements = replacements;
        self.persist(data).map_err(|error| RecordReplacementError::Write(error.into()))
    }

    pub fn replacements(&self) -> ReplacementHistory {
        self.0.data.borrow().replacements.clone()
    }

    pub fn retired_nodes(&self) -> BTreeSet<NodeId> {
        self.0.data.borrow().replacements.retired_nodes().clone()
    }

    /// Runs the `traffic` of a connection, until its peer is rejected. No frame is read after that, because a response
    /// from a retired directory could be counted for the node's new one.
    pub(crate) async fn unless_excluded<T>(
        &self,
        node: NodeId,
        instance: u128,
        traffic: impl Future<Output = T>,
    ) -> Result<T, RegisterError> {
        tokio::select! {
            biased;
            reason = self.wait_until_excluded(node, instance) => Err(reason),
            output = traffic => Ok(output),
        }
    }

    async fn wait_until_excluded(&self, node: NodeId, instance: u128) -> RegisterError {
        let mut data = self.0.data.subscribe();
        loop {
            if let Some(Err(reason)) = data.borrow_and_update().verify(node, instance) {
                return reason;
            }
            data.changed().await.expect("the registry owns the sender");
        }
    }

    /// Writes `data` to disk, then publishes it to readers.
    fn persist(&self, data: RegistryData) -> Result<(), atomic_file::Error> {
        if let Some((disk, file)) = &self.0.storage {
            file.write(&**disk, &data)?;
        }
        self.0.data.send_replace(data);
        Ok(())
    }
}

/// A subscription to the changes of a [`PeerRegistry`].
pub(crate) struct RegistryChanges(watch::Receiver<RegistryData>);

impl RegistryChanges {
    /// Returns whether the registry has changed since the last call.
    pub(crate) fn take(&mut self) -> bool {
        self.0.borrow_and_update().has_changed()
    }
}

impl RegistryData {
    /// Durably makes this the registry of the data directory `dir`. Blocks the thread.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn store(&self, disk: &dyn Disk, dir: &Path) -> Result<(), atomic_file::Error> {
        registry_file(dir).write(disk, self)
    }

    /// Checks `instance` against the one registered for `node`. Returns `None` if it must be registered, because the
    /// node is new or has rejoined.
    fn verify(&self, node: NodeId, instance: u128) -> Option<Result<(), RegisterError>> {
        if self.replacements.retired_nodes().contains(&node) {
            return Some(Err(RegisterError::Retired { node }));
        }

        match *self.instances.get(&node)? {
            CONFLICTING_INSTANCES if instance_id::generation(instance) > 0 => None,
            CONFLICTING_INSTANCES => Some(Err(RegisterError::InstanceConflict { node })),
            registered if registered == instance => Some(Ok(())),
            registered if instance_id::succeeds(instance, registered) => None,
            _ => Some(Err(RegisterError::InstanceMismatch { node })),
        }
    }
}

fn registry_file(dir: &Path) -> AtomicFile {
    AtomicFile { magic: MAGIC, path: dir.join(FILE_NAME) }
}

impl std::fmt::Debug for PeerRegistry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerRegistry")
            .field("own_instance_id", &self.0.own_instance_id)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;

    const DIR: &str = "/data";

    fn open(disk: &SimDisk) -> PeerRegistry {
        let disk = disk.process_handle();
        disk.create_dir(Path::new(DIR)).expect("create data directory");
        PeerRegistry::open(disk, Path::new(DIR), Uuid::from_u128(7)).expect("readable")
    }

    #[tokio::test]
    async fn first_instance_id_is_pinned() {
        let disk = SimDisk::new();
        let registry = open(&disk);
        registry.register(2, 20).await.expect("new");
        registry.register(2, 20).await.expect("same instance");
        registry.register(3, 20).await.expect("another node");
        assert!(matches!(registry.register(2, 21).await, Err(RegisterError::InstanceMismatch { node: 2 })));
        disk.crash(5);
        let registry = open(&disk);
        assert!(matches!(registry.register(2, 21).await, Err(RegisterError::InstanceMismatch { node: 2 })));
        registry.register(2, 20).await.expect("registered before the crash");
    }

    #[tokio::test]
    async fn instance_ids_from_a_leader_are_durable_and_a_conflict_rejects_both() {
        let disk = SimDisk::new();
        let registry = open(&disk);
        registry.register(2, 20).await.expect("new");
        registry.register(3, 31).await.expect("new");
        registry.register_voters(2, [(2, 20), (3, 30), (4, 40)].into()).await.expect("stored");
        registry.register_voters(2, [(3, 30)].into()).await.expect("repeating it is allowed");
        disk.crash(5);
        let registry = open(&disk);
        registry.verify(2, 20).expect("the leader has the same id");
        for instance in [30, 31, CONFLICTING_INSTANCES] {
            assert!(matches!(registry.verify(3, instance), Err(RegisterError::InstanceConflict { node: 3 })));
        }
        registry.verify(4, 40).expect("the leader's id");
        assert!(matches!(registry.verify(4, 41), Err(RegisterError::InstanceMismatch { node: 4 })));
        let too_many = registry.register_voters(2, (5..5_000).map(|node| (node, 1)).collect()).await;
        assert!(matches!(too_many, Err(RegisterError::TooManyPeers { .. })), "{too_many:?}");
        assert_eq!(registry.instance_ids(&[2, 5]), [(2, 20)].into());
    }

    #[tokio::test]
    async fn later_generation_excludes_the_earlier_ones_for_good() {
        let disk = SimDisk::new();
        let registry = open(&disk);
        let [first, second] = [1, 2].map(|generation| instance_id::with_generation(20, generation));
        registry.register(2, 20).await.expect("new");
        assert!(registry.verify(2, instance_id::with_generation(21, 1)).is_err(), "another cluster's");

        registry.register(2, first).await.expect("it has rejoined");
        let old_connection = registry.unless_excluded(2, 20, async { "a frame" }).await;
        assert!(matches!(old_connection, Err(RegisterError::InstanceMismatch { node: 2 })));

        for from_leader in [second, first, 20, CONFLICTING_INSTANCES] {
            registry.register_voters(3, [(2, from_leader)].into()).await.expect("stored");
        }
        disk.crash(5);
        let registry = open(&disk);
        assert_eq!([20, first, second].map(|id| registry.verify(2, id).is_ok()), [false, false, true]);
    }

    #[tokio::test]
    async fn rejoin_ends_a_conflict() {
        let registry = PeerRegistry::in_memory(1);
        registry.register(2, 20).await.expect("new");
        registry.register_voters(3, [(2, 21)].into()).await.expect("stored");
        assert_eq!(registry.instance_id(2), None);

        let rejoined = instance_id::with_generation(21, 1);
        registry.register(2, rejoined).await.expect("it has rejoined");
        assert_eq!(registry.instance_id(2), Some(rejoined));
    }

    #[tokio::test]
    async fn retired_node_is_always_rejected() {
        let disk = SimDisk::new();
        let registry = open(&disk);
        registry.register(2, 20).await.expect("new");
        registry.record_replacement(retirement_update([2, 9].into())).await.expect("recorded");
        registry.wait_until_excluded(2, 20).await;
        assert!(matches!(registry.register(2, 20).await, Err(RegisterError::Retired { node: 2 })));
        disk.crash(5);
        let registry = open(&disk);
        assert_eq!(registry.retired_nodes(), [2, 9].into());
        for instance in [20, 21] {
            assert!(matches!(registry.register(2, instance).await, Err(RegisterError::Retired { node: 2 })));
        }
        registry.register(3, 30).await.expect("other nodes are unaffected");
        assert_eq!(registry.instance_ids(&[2]), [(2, 20)].into(), "lagging followers need the id");
    }

    #[tokio::test]
    async fn first_replacement_is_durable_and_conflicting_one_is_refused() {
        let disk = SimDisk::new();
        let registry = open(&disk);
        registry.record_replacement(replacement_start_update(3, 4)).await.expect("first replacement");
        let second = registry.record_replacement(replacement_start_update(3, 5)).await;
        assert!(
            matches!(
                second,
                Err(RecordReplacementError::Conflict(ReplacementConflict::InProgress { by: 4, .. }))
            ),
            "{second:?}"
        );
        disk.crash(5);
        let registry = open(&disk);
        assert_eq!(registry.replacements(), ReplacementHistory::from_pair(3, 4));
        registry.record_replacement(replacement_start_update(3, 4)).await.expect("repeating it is allowed");
        registry.record_replacement(replacement_start_update(4, 5)).await.expect("node 5 replaces both");
        registry.register(3, 30).await.expect("a node that is being replaced is not retired yet");
    }

    /// Two replacements with the same new node start concurrently on different members. Both are sent to the
    /// new node first. In every interleaving, only the replacement that the new node accepts may be recorded
    /// anywhere.
    #[tokio::test]
    async fn only_one_concurrent_replacement_gets_the_same_new_node() {
        for interleaving in 0_u32..1 << 6 {
            let nodes = [1, 2, 3, 4].map(|node| (node, PeerRegistry::in_memory(node)));
            let registry_of =
                |node: NodeId| &nodes.iter().find(|(id, _)| *id == node).expect("one of four").1;
            let mut replacements = [((1, 4), vec![4, 2, 3]), ((2, 4), vec![4, 1, 3])];
            for turn in 0..6 {
                let ((old, new), members) = &mut replacements[usize::from(interleaving & 1 << turn != 0)];
                if !members.is_empty()
                    && registry_of(members.remove(0))
                        .record_replacement(replacement_start_update(*old, *new))
                        .await
                        .is_err()
                {
                    members.clear();
                }
            }
            let merged = nodes.iter().fold(ReplacementHistory::default(), |merged, (_, registry)| {
                merged.merge(&registry.replacements())
            });
            let viable =
                [(1, 4), (2, 4)].into_iter().filter(|&(old, new)| merged.nodes_to_remove(old, new).is_ok());
            assert_eq!(viable.count(), 1, "{interleaving:06b}: {merged:?}");
            assert_eq!(merged.len(), 1, "{interleaving:06b}: {merged:?}");
        }
    }

    #[tokio::test]
    async fn oversized_replacement_history_is_refused() {
        let registry = PeerRegistry::in_memory(1);
        let too_many = registry.record_replacement(retirement_update((2..10_000).collect())).await;
        assert!(matches!(too_many, Err(RecordReplacementError::HistoryFull)), "{too_many:?}");
        assert_eq!(registry.replacements(), ReplacementHistory::default());
    }

    #[test]
    fn largest_registry_fits_file_size_limit() {
        let disk = SimDisk::new();
        let large_ids = |count: usize| (0..count as u64).map(|node| u64::from(u32::MAX) - node);
        let instances = large_ids(PEERS_MAX).map(|node| (node, u128::MAX)).collect();
        let pairs = large_ids(HISTORY_RECORDS_MAX).map(|node| ReplacementHistory::from_pair(node, node));
        let replacements = pairs.fold(ReplacementHistory::default(), |merged, pair| merged.merge(&pair));
        open(&disk).persist(RegistryData { instances, replacements }).expect("the registry fits in its file");
    }

    fn retirement_update(nodes: BTreeSet<NodeId>) -> ReplacementUpdate {
        ReplacementUpdate { history: ReplacementHistory::from_retired(nodes), started_pair: None }
    }

    fn replacement_start_update(old: NodeId, new: NodeId) -> ReplacementUpdate {
        ReplacementUpdate { history: ReplacementHistory::from_pair(old, new), started_pair: Some((old, new)) }
    }

    #[tokio::test]
    async fn eviction_wakes_waiter() {
        let registry = PeerRegistry::in_memory(1);
        registry.evict("node 1 is registered with a different data directory");
        assert!(registry.wait_for_eviction().await.reason.contains("node 1"));
    }
}
