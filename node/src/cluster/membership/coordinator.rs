//! Stores the cluster layout, and drives its change in progress to completion. The layout is kept in a
//! compare-and-set register in shard 0's replicated state.
//!
//! Every node runs a coordinator, but only the one on shard 0's leader drives changes. A coordinator needs no
//! state of its own. After a failover, the next one reads the change from the layout, and each shard's
//! progress from that shard's log.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::command::CasRegister;
use engine::operator::{Activity, RecordedCommand};
use engine::{Command, CommandResult, Query, ShardId, ShardResponse, codec};
use futures_util::{StreamExt, stream};
use raft::disk::Disk;
use raft::peer::{PeerPool, PeerRegistry};
use raft::replacement_history::{ReplacementHistory, ReplacementUpdate};
use raft::types::NodeId;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{info, warn};

use crate::base::config::Config;
use crate::base::peer_call::{Call, call};
use crate::cluster::membership::change_lock::NodeReplacementLock;
use crate::cluster::membership::change_requests::ChangeError;
use crate::cluster::membership::cures::state::HealingState;
use crate::cluster::membership::cures::steps::HealingStep;
use crate::cluster::membership::layout::{ActiveChange, ClusterLayout, PlannedMove};
use crate::cluster::membership::replace::record_replacements;
use crate::cluster::membership::replica_change::ReplicaChangeStage;
use crate::cluster::memory_shortage::MemoryRoom;
use crate::cluster::view::ClusterView;
use crate::replica::replicas::Replicas;
use crate::replica::shard::request::ShardOp;
use crate::route::ShardRouter;
use crate::storage::order_archive::Archive;

/// The shard whose register holds the layout.
pub(crate) const LAYOUT_SHARD: ShardId = ShardId(0);
/// Number of shards that move to other nodes at the same time. Copying a shard competes with sales for disk,
/// network and CPU.
const CONCURRENT_MOVES_MAX: usize = 2;
/// Interval between local checks for a new layout.
const WATCH_INTERVAL: Duration = Duration::from_millis(250);
/// Interval between the steps of one shard's move.
const STEP_INTERVAL: Duration = Duration::from_millis(100);
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
const LAYOUT_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for fetching each shard's progress from shard 0's leader. It is short, because a cluster status
/// request waits for the answer.
const MOVE_STAGES_TIMEOUT: Duration = Duration::from_millis(500);
/// Delay before retrying after a failure to record the ids of removed nodes as retired.
const RETIRE_RETRY_DELAY: Duration = Duration::from_secs(10);

/// The progress of each shard that has started to move to other nodes, keyed by shard number.
pub(super) type MoveStages = BTreeMap<u16, ReplicaChangeStage>;

// Asks a shard's leader to take the next step in moving its replicas to other nodes during a cluster change.
call!(pub(crate) AdvanceReplicaMoveCall = 23: () => ReplicaChangeStage);

// Asks the leader of shard 0 for each shard's progress in a cluster change.
call!(pub(crate) ReplicaMoveProgressCall = 24: () => (u64, MoveStages));

/// Records and carries out cluster changes. Clones share their state.
#[derive(Clone)]
pub struct MembershipCoordinator {
    pub(crate) config: Arc<Config>,
    pub(crate) replicas: Replicas,
    pub(crate) cluster_view: ClusterView,
    pub(crate) router: ShardRouter,
    pub(crate) peers: PeerPool,
    pub(crate) peer_registry: PeerRegistry,
    pub(crate) archive: Archive,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) memory_room: MemoryRoom,
    /// Each shard's progress in the last change that this node drove, with the version of the layout that
    /// describes the change.
    pub(crate) replica_move_stages: Arc<Mutex<(u64, MoveStages)>>,
    pub(crate) healing: Arc<Mutex<HealingState>>,
}

/// The value that is encoded in the register. If both fields are `None`, the register holds no bytes instead.
#[derive(Default, Encode, Decode)]
struct LayoutAndLock {
    layout: Option<ClusterLayout>,
    replacement_lock: Option<NodeReplacementLock>,
}

/// The content of the register.
pub(crate) struct StoredLayout {
    pub(crate) version: u64,
    /// `None` if this cluster has not stored a layout.
    pub(crate) layout: Option<ClusterLayout>,
    /// Set while a node replacement blocks other cluster changes.
    pub(super) replacement_lock: Option<NodeReplacementLock>,
}

impl MembershipCoordinator {
    /// Reads the layout linearizably.
    pub(crate) async fn read_layout(&self) -> Result<StoredLayout, ChangeError> {
        match self.request_layout_shard(ShardOp::Query(Query::CasRegister)).await? {
            CommandResult::Done { response: ShardResponse::CasRegister(register), .. } => {
                self.decode_and_publish_layout(&register)
            }
            _ => Err(ChangeError::Unavailable("shard 0, which stores the layout, has no leader".to_owned())),
        }
    }

    /// Stores `layout` if the register is still at `version`. Returns `true` if the write is known to have
    /// succeeded.
    pub(crate) async fn write_layout(
        &self,
        version: u64,
        layout: &mut ClusterLayout,
    ) -> Result<bool, ChangeError> {
        self.write_layout_and_lock(version, Some(layout), None).await
    }

    /// Like [`MembershipCoordinator::write_layout`], but also stores `replacement_lock`. While a node
    /// replacement holds this lock, other cluster changes are refused.
    pub(super) async fn write_layout_and_lock(
        &self,
        version: u64,
        layout: Option<&mut ClusterLayout>,
        replacement_lock: Option<NodeReplacementLock>,
    ) -> Result<bool, ChangeError> {
        self.write_register(version, layout, replacement_lock, None).await
    }

    pub(crate) async fn write_register(
        &self,
        version: u64,
        layout: Option<&mut ClusterLayout>,
        replacement_lock: Option<NodeReplacementLock>,
        activity: Option<Activity>,
    ) -> Result<bool, ChangeError> {
        let version = version + 1;
        let layout = layout.map(|layout| {
            debug_assert!(
                layout.removed_nodes.iter().all(|node| !layout.nodes.contains_key(node)),
                "an id is never reused"
            );
            layout.version = version;
            layout.clone()
        });
        let content = LayoutAndLock { layout, replacement_lock };
        let is_empty = content.layout.is_none() && replacement_lock.is_none();
        let value = if is_empty { Vec::new() } else { codec::encode(&content) };
        let is_stored = self.compare_and_set(CasRegister { version, value }, activity).await?;
        if is_stored && let Some(layout) = content.layout {
            self.cluster_view.set_layout(layout);
        }
        Ok(is_stored)
    }

    async fn compare_and_set(
        &self,
        register: CasRegister,
        activity: Option<Activity>,
    ) -> Result<bool, ChangeError> {
        let mut command = Command::SetCasRegister(Box::new(register));
        if let Some(activity) = activity {
            command = Command::Recorded(Box::new(RecordedCommand { activity, command }));
        }

        match self.request_layout_shard(ShardOp::Command(command, None)).await? {
            CommandResult::Done { .. } => Ok(true),
            CommandResult::Refused(engine::Refusal::Invalid(_)) => Err(ChangeError::Refused(
                "the layout would be too large: use shorter addresses and zone names".to_owned(),
            )),
            CommandResult::Refused(_) => Ok(false),
        }
    }

    async fn request_layout_shard(&self, op: ShardOp) -> Result<CommandResult, ChangeError> {
        let result = self.router.request(LAYOUT_SHARD, op, Instant::now() + LAYOUT_REQUEST_TIMEOUT).await;
        result.map_err(|error| ChangeError::Unavailable(format!("shard 0, which stores the layout: {error}")))
    }

    /// Decodes a committed register value and passes its layout to `cluster_view`, which sends the layout to
    /// all nodes.
    fn decode_and_publish_layout(&self, register: &CasRegister) -> Result<StoredLayout, ChangeError> {
        let content =
            (!register.value.is_empty()).then(|| codec::decode::<LayoutAndLock>(&register.value)).transpose();
        let content = content.map_err(|error| {
            ChangeError::Refused(format!("the layout cannot be read ({error}): upgrade this node"))
        })?;
        let LayoutAndLock { layout, replacement_lock } = content.unwrap_or_default();
        let layout = layout.filter(|layout| layout.cluster_name == self.config.cluster_name);
        if let Some(layout) = &layout {
            self.cluster_view.set_layout(layout.clone());
        }
        Ok(StoredLayout { version: register.version, layout, replacement_lock })
    }

    pub(crate) fn lock_move_stages(&self) -> MutexGuard<'_, (u64, MoveStages)> {
        self.replica_move_stages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn leader(&self, shard: ShardId) -> Option<NodeId> {
        *self.replicas.slot(shard)?.leader.borrow()
    }

    pub(crate) fn leads_layout_shard(&self) -> bool {
        self.replicas.slot(LAYOUT_SHARD).is_some_and(|slot| slot.leader_info.borrow().is_some())
    }

    /// Publishes a stored layout if its writer crashed before publishing it, and retires the ids of removed
    /// nodes so that they cannot connect again. Never returns.
    pub(crate) async fn watch_layout(&self) {
        loop {
            sleep(WATCH_INTERVAL).await;
            if self.leads_layout_shard() {
                self.publish_layout_from_local_replica().await;
            }
            let Some(layout) = self.cluster_view.layout() else { continue };
            if layout.removed_nodes.contains(&self.config.node) {
                self.peer_registry.evict(&format!("node {} was removed from the cluster", self.config.node));
            } else if !layout.removed_nodes.is_subset(&self.peer_registry.retired_nodes()) {
                let history = ReplacementHistory::from_retired(layout.removed_nodes.clone());
                let update = ReplacementUpdate { history, started_pair: None };
                if let Err(error) =
                    record_replacements(self.config.node, &self.peer_registry, &self.peers, update).await
                {
                    warn!(%error, "cannot record that removed nodes are retired; retrying");
                    sleep(RETIRE_RETRY_DELAY).await;
                }
            }
        }
    }

    async fn publish_layout_from_local_replica(&self) {
        let Some(slot) = self.replicas.slot(LAYOUT_SHARD) else { return };
        let known_version = self.cluster_view.layout().map_or(0, |layout| layout.version);
        let newer_register = slot.inbox.inspect(move |core| {
            let register = core.engine().cas_register();
            (register.version > known_version && !register.value.is_empty()).then(|| register.clone())
        });
        if let Some(register) = newer_register.await.flatten()
            && let Ok(StoredLayout { version, layout: None, replacement_lock }) =
                self.decode_and_publish_layout(&register)
            && replacement_lock.and_then(NodeReplacementLock::conflict_reason).is_none()
        {
            // Clear the register, which holds one of two leftovers. One is the lock of an abandoned node
            // replacement. The other is a layout from another cluster's backup. That layout is ignored here
            // because its cluster name differs, but it would take effect if this data were later restored
            // under that name. A failed write is retried at the next check.
            drop(self.write_layout_and_lock(version, None, None).await);
        }
    }

    /// Drives each change while this node leads shard 0. Never returns.
    pub(crate) async fn drive_changes(&self) {
        loop {
            sleep(WATCH_INTERVAL).await;
            let Some(layout) = self.cluster_view.layout().filter(|_| self.leads_layout_shard()) else {
                continue;
            };
            let Some(change) = &layout.current_change() else { continue };
            let interrupted = async {
                while self.leads_layout_shard()
                    && self.cluster_view.layout().is_some_and(|newest| newest.version == layout.version)
                {
                    sleep(STEP_INTERVAL).await;
                }
            };
            tokio::select! {
                biased;
                () = self.drive_change(&layout, change) => {}
                () = interrupted => {}
            }
        }
    }

    async fn drive_change(&self, layout: &ClusterLayout, change: &ActiveChange) {
        info!(change = %change.requested_change(), "driving a cluster change");
        *self.lock_move_stages() = (layout.version, MoveStages::new());
        let moves = (0..).zip(&change.moves).map(|(shard, planned)| self.move_shard(ShardId(shard), planned));
        let moves = Vec::from_iter(moves);
        // Nobody has chosen a quiet hour for healing.
        let concurrency = if change.healed_node().is_some() { 1 } else { CONCURRENT_MOVES_MAX };
        stream::iter(moves).buffer_unordered(concurrency).count().await;

        // An admission writes a new layout, which interrupts this wait.
        while self.awaited_rejoin(layout).is_some() {
            sleep(STEP_INTERVAL).await;
        }

        let mut completed = layout.clone();
        completed.complete_change();
        let written = match change.healed_node() {
            Some(node) => {
                self.write_healing_step(layout.version, &mut completed, HealingStep::Finish, node).await
            }
            None => self.write_layout(layout.version, &mut completed).await,
        };
        // If the write fails, the loop in `drive_changes` finds a newer layout or drives this change again.
        if written == Ok(true) {
            info!(change = %change.requested_change(), "cluster change complete");
        }
    }

    /// Asks the shard's leader for one membership step after another, until the shard has the voters in
    /// `planned`.
    async fn move_shard(&self, shard: ShardId, planned: &PlannedMove) {
        loop {
            #[cfg(feature = "injected-bugs")]
            if engine::injected_bugs::is_active(engine::injected_bugs::Bug::JointCountsAsDone)
                && self.cluster_view.members(shard).target_voters() == planned.target_voters
            {
                return;
            }
            let mut stage = self.advance_move_on_leader(shard).await;
            if stage == ReplicaChangeStage::Done {
                // Confirm the membership, because a deposed leader can report an outdated one. A mistake
                // could not be undone: once all shards are done, the removed nodes are retired permanently.
                let confirmed = self.cluster_view.fetch_confirmed_members(shard).await;
                if !confirmed.is_some_and(|members| planned.is_complete(&members)) {
                    stage = ReplicaChangeStage::Swapping;
                }
            }
            let is_done = stage == ReplicaChangeStage::Done;
            self.lock_move_stages().1.insert(shard.0, stage);
            if is_done {
                return;
            }
            sleep(STEP_INTERVAL).await;
        }
    }

    async fn advance_move_on_leader(&self, shard: ShardId) -> ReplicaChangeStage {
        let Some(leader) = self.leader(shard) else {
            return ReplicaChangeStage::Waiting("no leader is known".to_owned());
        };
        if leader == self.config.node {
            return self.advance_move_locally(shard).await;
        }
        let stage =
            AdvanceReplicaMoveCall::send(&self.peers, leader, shard, &(), Instant::now() + STEP_TIMEOUT);
        stage.await.unwrap_or_else(|error| ReplicaChangeStage::Waiting(error.to_string()))
    }

    pub(crate) async fn advance_move_locally(&self, shard: ShardId) -> ReplicaChangeStage {
        let wait = |reason: &str| ReplicaChangeStage::Waiting(format!("node {} {reason}", self.config.node));
        let Some(replica) = self.replicas.get(shard) else { return wait("no longer holds the shard") };
        match timeout_at(
            Instant::now() + STEP_TIMEOUT,
            replica.while_open(Box::pin(self.take_move_step(&replica))),
        )
        .await
        {
            Ok(Some(Ok(stage) | Err(stage))) => stage,
            Ok(None) => wait("no longer holds the shard"),
            Err(_) => wait("has not committed the membership change yet"),
        }
    }

    /// Returns each shard's progress in the change that the layout with this `version` describes. Returns
    /// `None` if shard 0's leader does not answer or reports another version.
    pub(super) async fn fetch_move_stages(&self, version: u64) -> Option<MoveStages> {
        let leader = self.leader(LAYOUT_SHARD)?;
        let (driven_version, stages) = if leader == self.config.node {
            self.lock_move_stages().clone()
        } else {
            let deadline = Instant::now() + MOVE_STAGES_TIMEOUT;
            ReplicaMoveProgressCall::send(&self.peers, leader, LAYOUT_SHARD, &(), deadline).await.ok()?
        };
        (driven_version == version).then_some(stages)
    }
}
