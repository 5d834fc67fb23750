//! A shard's local replica: its actors, inbox and Raft group.

pub(crate) mod access_tasks;
pub(crate) mod access_views;
pub mod actors;
pub(crate) mod audit_pages;
pub mod change_notifications;
pub(crate) mod departure;
pub(crate) mod inspect;
pub(crate) mod lane_requests;
pub(crate) mod local_reads;
pub(crate) mod members_publisher;
pub mod payment_tasks;
pub mod product_cache;
pub(crate) mod replicas;
pub mod shard;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod size;
pub(crate) mod store;

use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use engine::ShardId;
use futures_util::{StreamExt, TryStreamExt, stream};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::storage::RaftLogStorage;
use raft::blocking;
use raft::disk::Disk;
use raft::log::ShardLog;
use raft::members::SharedMembership;
use raft::peer::{NetworkFactory, PeerPool};
use raft::snapshot::{SnapshotFile, SnapshotStore};
use raft::tombstone::Tombstone;
use raft::types::{LogId, NodeId};
use tokio::sync::{Notify, oneshot, watch};
use tokio::task::spawn_local;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::base::config::Config;
use crate::base::error::Error;
use crate::replica::access_tasks::{AccessTaskPublisher, AccessTaskReceiver};
use crate::replica::access_views::AccessViews;
use crate::replica::actors::expiry::ExpiryActor;
use crate::replica::actors::inventory::{InventoryActor, InventoryDeps};
use crate::replica::audit_pages::AuditPageCache;
use crate::replica::departure::ExpectedDeparture;
use crate::replica::lane_requests::LanesHandle;
use crate::replica::local_reads::LocalReadState;
use crate::replica::payment_tasks::PaymentTaskQueue;
use crate::replica::product_cache::ProductCache;
use crate::replica::replicas::ReplicaSlot;
use crate::replica::shard::clock::poller::ClockPoller;
use crate::replica::shard::core::{RandomSeeds, ShardCore};
use crate::replica::shard::inbox::{InternalWork, ShardInbox};
use crate::replica::shard::leader::info::LeaderInfo;
use crate::replica::shard::leader::payment_admission::SharedPaymentAdmission;
use crate::replica::shard::refusals::leadership_check::LeadershipCheck;
use crate::replica::shard::request::ShardSecret;
use crate::replica::shard::snapshots::postponement::SnapshotPostponement;
use crate::replica::shard::snapshots::trigger::SnapshotTrigger;
use crate::replica::shard::state_machine::{self, Raft, ShardStateMachine};
use crate::replica::shard::stats::ShardStats;
use crate::storage::event_journal::Journal;

/// Number of snapshots that load at the same time at startup.
const CONCURRENT_LOADS_MAX: usize = 8;

/// The local replica of one shard. After this replica closes, a later replica of the shard may reuse the
/// inbox. A task that uses the inbox therefore runs in [`Replica::while_open`], which cancels the task when
/// this replica closes.
pub(crate) struct Replica {
    pub(crate) shard: ShardId,
    pub(crate) inbox: Arc<ShardInbox>,
    pub(crate) raft: Raft,
    pub(crate) log: ShardLog,
    /// Notified when the log is no longer in doubt, so that the replica may start elections.
    pub(crate) doubt_settled: Notify,
    /// Whether openraft is set to start elections.
    may_elect: AtomicBool,
    pub(crate) leader_info: watch::Receiver<Option<LeaderInfo>>,
    pub(crate) leader_id_sender: watch::Sender<Option<NodeId>>,
    pub(crate) expected_departure: ExpectedDeparture,
    pub(crate) stats: Arc<ShardStats>,
    pub(crate) event_journal: Journal,
    pub(crate) audit_pages: AuditPageCache,
    pub(crate) membership: SharedMembership,
    pub(crate) leadership_check: Arc<LeadershipCheck>,
    /// The leader's pending tasks for the shard's buyer queues and draws.
    pub(crate) access_tasks: AccessTaskReceiver,
    /// The cached views of the shard's buyer queues, waitlists and draws.
    pub(crate) access_views: AccessViews,
    pub(crate) local_read_state: LocalReadState,
    /// `Some` if this node has deleted an earlier replica of the shard.
    pub(crate) tombstone: Option<Tombstone>,
    /// Whether the replica started with an empty log, and before the shard was initialized.
    pub(crate) is_first_run: bool,
    /// The state machine version with which a restored shard starts. `Some` only in the replica's first run after the
    /// restore.
    pub(crate) restored_version: Option<u16>,
    closed: CancellationToken,
    /// Tracks the futures that run in [`Replica::while_open`], so that stopping can wait for them.
    active_tasks: TaskTracker,
    state_machine_dropped: CancellationToken,
}

/// Dependencies shared by all replicas of a node.
pub(crate) struct ReplicaDeps {
    pub(crate) config: Config,
    pub(crate) raft_config: openraft::Config,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) entry_bytes_max: usize,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) peers: PeerPool,
    pub(crate) product_cache: Arc<ProductCache>,
    pub(crate) stock_lanes: LanesHandle,
    pub(crate) payment_tasks: Arc<PaymentTaskQueue>,
    pub(crate) payment_admission: SharedPaymentAdmission,
    /// What the first leader of each shard proposes after a restore.
    pub(crate) repeats: Arc<std::collections::BTreeMap<ShardId, Vec<engine::Command>>>,
}

/// A shard's state as of its snapshot, or an empty state if it has none.
pub(crate) struct SavedShardState {
    engine: Box<engine::Shard>,
    snapshot: Option<SnapshotFile>,
}

impl SavedShardState {
    /// Verifies and loads the snapshots of all shards on blocking threads. Returns the states in shard order.
    pub(crate) async fn load_all(
        snapshots: &SnapshotStore,
        config: &Config,
    ) -> Result<Vec<SavedShardState>, Error> {
        let loads =
            (0..config.shard_count).map(|shard| SavedShardState::load(snapshots, config, ShardId(shard)));
        stream::iter(loads).buffered(CONCURRENT_LOADS_MAX).try_collect().await
    }

    pub(crate) async fn load(
        snapshots: &SnapshotStore,
        config: &Config,
        shard: ShardId,
    ) -> Result<SavedShardState, Error> {
        let snapshots = snapshots.clone();
        let max_state_machine_version = config.max_state_machine_version;
        let read = blocking::run(move || SavedShardState::read(&snapshots, shard, max_state_machine_version));
        read.await.map_err(|error| Error::InvalidShardState(error.into()))?
    }

    pub(crate) fn has_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    fn read(
        snapshots: &SnapshotStore,
        shard: ShardId,
        max_state_machine_version: u16,
    ) -> Result<SavedShardState, Error> {
        let snapshot = snapshots.current(shard)?;
        let engine = match &snapshot {
            Some(file) => state_machine::load_snapshot(shard, file, max_state_machine_version)
                .map_err(Error::InvalidShardState)?,
            None => engine::Shard::new(shard).with_max_state_machine_version(max_state_machine_version),
        };
        Ok(SavedShardState { engine: Box::new(engine), snapshot })
    }
}

impl Replica {
    /// Starts the shard's actors and Raft group, and replays the committed entries that follow `state`.
    pub(crate) async fn start(
        deps: &ReplicaDeps,
        slot: &ReplicaSlot,
        state: SavedShardState,
    ) -> Result<Replica, Error> {
        let SavedShardState { engine, snapshot } = state;
        let shard = engine.id();
        let snapshot_meta = snapshot.as_ref().map(|file| file.meta().clone());
        let snapshot_bytes = snapshot.as_ref().map_or(0, SnapshotFile::file_size);

        let mut shard_log = slot.log.clone();
        let log_state = shard_log.get_log_state().await.map_err(Error::InvalidShardState)?;
        let snapshot_end = snapshot_meta.as_ref().and_then(|meta| meta.last_log_id);
        if let Some(last_purged_log_id) = log_state.last_purged_log_id.filter(|last_purged_log_id| {
            snapshot_end.is_none_or(|snapshot_end| snapshot_end < *last_purged_log_id)
        }) {
            let path = deps.snapshots.dir().to_owned();
            return Err(Error::MissingSnapshot { shard, purged_index: last_purged_log_id.index, path });
        }

        if let Some(snapshot_end) = snapshot_end {
            remove_entries_that_contradict(snapshot_end, &mut shard_log)
                .await
                .map_err(Error::InvalidShardState)?;
        }

        // The restored snapshot stays the newest for long after the first run, so only the log tells that run apart.
        let is_restored = engine.hash_key().is_some() && !engine.is_initialized();
        let is_first_run = !engine.is_initialized() && log_state.last_log_id <= snapshot_end;
        let restored_version = (is_restored && is_first_run)
            .then(|| engine.state_machine_version().max(engine::OLDEST_SERVED_VERSION));

        let core = ShardCore::new(*engine, snapshot_end, generate_random_seeds())
            .with_entry_bytes_max(deps.entry_bytes_max)
            .with_repeats(deps.repeats.get(&shard).filter(|_| is_restored).cloned().unwrap_or_default())
            .with_payment_admission(SharedPaymentAdmission::clone(&deps.payment_admission));
        let event_journal =
            Journal::open(Arc::clone(&deps.disk), &deps.config, shard).await.map_err(Error::EventJournal)?;

        let inbox = Arc::clone(&slot.inbox);
        let stats = Arc::clone(&slot.stats);
        stats.set_applied(snapshot_end);
        inbox.open();

        let raft_cell = Arc::new(OnceLock::new());
        let leader_info = slot.leader_info.clone();
        let membership = slot.membership.clone();
        let raft = Arc::clone(&raft_cell);
        let leadership_check =
            LeadershipCheck::new(deps.peers.clone(), shard, deps.config.node, shard_log.clone(), raft);
        let leadership_check = Arc::new(leadership_check);

        let (expiry_actor, deadline_sender) = ExpiryActor::new(Arc::clone(&inbox), leader_info.clone());
        let inventory_deps = InventoryDeps {
            shard,
            heartbeat: deps.config.timing.heartbeat,
            peers: deps.peers.clone(),
            inbox: Arc::clone(&inbox),
            raft: Arc::clone(&raft_cell),
            clock_poller: ClockPoller::new(deps.peers.clone(), shard, deps.config.node, membership.clone()),
            leadership_check: Arc::clone(&leadership_check),
            product_cache: Arc::clone(&deps.product_cache),
            stock_lanes: deps.stock_lanes.clone(),
            event_journal: event_journal.clone(),
            payment_tasks: Arc::clone(&deps.payment_tasks),
            leader_info: slot.leader_info_sender.clone(),
            expiry_deadline_sender: deadline_sender,
            access_tasks: AccessTaskPublisher::default(),
            stats: Arc::clone(&stats),
            snapshot_postponement: deps.config.postpones_snapshots.then(|| SnapshotPostponement {
                membership: membership.clone(),
                disk: Arc::clone(&deps.disk),
                data_dir: deps.config.data_dir.clone(),
                shard_count: deps.config.shard_count,
                segment_bytes: deps.config.segment_bytes,
            }),
            snapshot_trigger: SnapshotTrigger::new(
                deps.config.snapshot_log_bytes,
                snapshot_bytes,
                deps.config.node,
                shard,
            ),
        };

        let access_tasks = inventory_deps.access_tasks.subscribe();
        spawn_local(actors::run(InventoryActor::new(core, inventory_deps)));
        spawn_local(actors::run(expiry_actor));

        let mut shard_state_machine = ShardStateMachine::new(
            shard,
            Arc::clone(&inbox),
            deps.snapshots.clone(),
            event_journal.clone(),
            snapshot_meta.as_ref(),
        )
        .with_max_state_machine_version(deps.config.max_state_machine_version);
        let state_machine_dropped = shard_state_machine.dropped_token();
        if let Err(error) = shard_state_machine.replay(shard_log.clone(), deps.config.node).await {
            stop_actors_and_close_journal(shard, &inbox, &event_journal).await;
            return Err(Error::RaftStartup { shard, reason: error.to_string() });
        }

        let tombstone = slot.tombstone();
        // A tombstone means that this node was once removed from the shard. The replica must not start
        // elections until it sees a membership newer than that removal, or while its log is in doubt.
        // `publish_membership` then enables them.
        let enable_elect = tombstone.is_none() && shard_log.doubt().is_none();
        let raft_config = openraft::Config { enable_elect, ..deps.raft_config.clone() };
        let started = Raft::new(
            deps.config.node,
            Arc::new(raft_config),
            NetworkFactory::<SnapshotFile>::new(deps.peers.clone(), shard.0, membership.clone())
                .with_log(shard_log.clone(), deps.config.timing.detects_silence),
            shard_log,
            shard_state_machine,
        )
        .await;
        let raft = match started {
            Ok(raft) => raft,
            Err(fatal) => {
                stop_actors_and_close_journal(shard, &inbox, &event_journal).await;
                return Err(Error::RaftStartup { shard, reason: fatal.to_string() });
            }
        };
        assert!(raft_cell.set(raft.clone()).is_ok(), "the Raft handle is set only once");

        Ok(Replica {
            shard,
            inbox,
            raft,
            log: slot.log.clone(),
            doubt_settled: Notify::new(),
            may_elect: AtomicBool::new(enable_elect),
            leader_info,
            leader_id_sender: slot.leader.clone(),
            expected_departure: ExpectedDeparture::default(),
            stats,
            event_journal,
            audit_pages: AuditPageCache::default(),
            membership,
            leadership_check,
            access_tasks,
            access_views: AccessViews::default(),
            local_read_state: LocalReadState::default(),
            tombstone,
            is_first_run,
            restored_version,
            closed: CancellationToken::new(),
            active_tasks: TaskTracker::new(),
            state_machine_dropped,
        })
    }

    /// Purges the log up to `index`, which the snapshot must cover, and waits for that.
    pub(crate) async fn purge_log(&self, index: u64) -> io::Result<()> {
        self.raft.trigger().purge_log(index).await.map_err(io::Error::other)?;

        let mut metrics = self.raft.metrics();
        while metrics.borrow_watched().purged.is_none_or(|last| last.index < index) {
            metrics.changed().await.map_err(|_| io::Error::other("the replica has stopped"))?;
        }
        Ok(())
    }

    /// Runs `future` and returns its output. If the replica closes first, drops `future` before the replica
    /// stops, and returns `None`.
    pub(crate) async fn while_open<F: Future>(&self, future: F) -> Option<F::Output> {
        let _task_token = self.active_tasks.token();
        tokio::select! {
            biased;
            () = self.closed.cancelled() => None,
            output = future => Some(output),
        }
    }

    /// Stops the replica's tasks, its Raft group and its actors, then closes the journal.
    pub(crate) async fn stop(&self) {
        self.closed.cancel();
        self.active_tasks.close();
        self.active_tasks.wait().await;
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(shard = %self.shard, %error, "the Raft group did not shut down cleanly");
        }
        stop_actors_and_close_journal(self.shard, &self.inbox, &self.event_journal).await;
    }

    /// After [`Replica::stop`], waits until openraft can no longer send entries or a snapshot to the inbox.
    /// Only then may another replica use the inbox.
    pub(crate) async fn wait_for_state_machine_drop(&self) {
        self.state_machine_dropped.cancelled().await;
    }
}

/// A replica truncates such entries before it installs a leader's snapshot, but a dropped frame may have held that
/// truncation.
async fn remove_entries_that_contradict(snapshot_end: LogId, log: &mut ShardLog) -> io::Result<()> {
    if log.log_id(snapshot_end.index).is_none_or(|id| id == snapshot_end) {
        return Ok(());
    }

    let purged = log.get_log_state().await?.last_purged_log_id;
    let committed = log.read_committed().await?;
    log.truncate_after(committed.max(purged)).await
}

/// Stops the inventory actor, which runs the shard's state machine, and closes the journal. Stopping the
/// inventory actor also stops the actor that expires reservations.
async fn stop_actors_and_close_journal(shard: ShardId, inbox: &ShardInbox, journal: &Journal) {
    let (done, stopped) = oneshot::channel();
    inbox.push_work(InternalWork::Stop(done));
    if stopped.await.is_err() {
        tracing::warn!(%shard, "the inventory actor had already stopped");
    }
    inbox.close();
    journal.close().await;
}

fn generate_random_seeds() -> RandomSeeds {
    let nonce = uuid::Uuid::new_v4().as_u64_pair();
    RandomSeeds {
        shard_secret: ShardSecret(uuid::Uuid::new_v4().into_bytes()),
        first_batch_nonce: nonce.0 ^ nonce.1,
    }
}
