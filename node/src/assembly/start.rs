//! Node startup: opens the data directory, builds the node's components and spawns their background tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, join_all, try_join};
use raft::data_dir::DataDir;
use raft::disk::Disk;
use raft::fatal_exit::abort_on_panic;
use raft::log::{self, Log, LogHandle};
use raft::peer::{self, Listener, PeerPool, PeerRegistry, PeerServer};
use raft::snapshot::SnapshotStore;
use raft::types::NodeId;
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::assembly::Node;
use crate::assembly::peer_request_handler::NodePeerRequestHandler;
use crate::backup::Backups;
use crate::backup::repeats::Repeats;
use crate::backup::restore_origin::RestoreOrigin;
use crate::base::config::{Config, FoundingCheck, NodeEnvironment};
use crate::base::error::Error;
use crate::cluster::audit::{consistency_check, log_loss_check};
use crate::cluster::failover::silence::SilentLeaders;
use crate::cluster::failover::{balancing, fast_failover, leadership, silence};
use crate::cluster::healing::{new_directory, retired_files};
use crate::cluster::health::Health;
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::cluster::membership::{bootstrap, eviction, state_machine_upgrade};
use crate::cluster::memory_shortage;
use crate::cluster::payment_announcements::PaymentAnnouncements;
use crate::cluster::replica_lifecycle::ReplicaLifecycle;
use crate::cluster::reservation_attempt_counts::AttemptCountsReader;
use crate::cluster::view::ClusterView;
use crate::jobs::access::AccessTaskRunner;
use crate::jobs::archive::ArchiveContext;
use crate::jobs::delivery::Delivery;
use crate::jobs::file_repair::FileRepair;
use crate::jobs::lanes::{LaneClient, LaneDispatcher};
use crate::jobs::{journal, losses};
use crate::reads::events::EventReader;
use crate::reads::orders::Orders;
use crate::reads::readiness::ReadMonitor;
use crate::reads::remote::RemoteReadState;
use crate::reads::remote_cache::RemoteShardCache;
use crate::replica::lane_requests::{LanesHandle, PendingUnitsRequest};
use crate::replica::payment_tasks::PaymentTaskQueue;
use crate::replica::product_cache::ProductCache;
use crate::replica::replicas::Replicas;
use crate::replica::shard::leader::payment_admission::SharedPaymentAdmission;
use crate::replica::store::ReplicaStore;
use crate::replica::{ReplicaDeps, SavedShardState, access_views};
use crate::route::ShardRouter;
use crate::storage::order_archive::Archive;

impl Node {
    /// Opens the data directory, starts the replicas and serves peers on `listener`.
    ///
    /// Each shard that this node leads asks `payment_admission` whether a new card payment may start. The
    /// node's actix actors run on the calling thread.
    ///
    /// # Panics
    /// Panics outside of a `LocalRuntime` or `LocalSet`.
    ///
    /// # Errors
    /// See [`Error`]. A failed start loses no data.
    pub fn start(
        config: Config,
        listener: impl Listener,
        payment_admission: SharedPaymentAdmission,
    ) -> impl Future<Output = Result<Node, Error>> {
        Node::start_with_env(NodeEnvironment::real(), config, listener, payment_admission)
    }

    /// Like [`Node::start`], but takes the disk, network transport and other external dependencies from
    /// `env`.
    pub fn start_with_env(
        env: NodeEnvironment,
        config: Config,
        listener: impl Listener,
        payment_admission: SharedPaymentAdmission,
    ) -> impl Future<Output = Result<Node, Error>> {
        Node::start_boxed(env, config, Box::new(listener), payment_admission)
    }

    /// This function is non-generic and returns a boxed future, so that the node's code is compiled once in
    /// this crate instead of in every crate that starts a node.
    fn start_boxed(
        env: NodeEnvironment,
        config: Config,
        listener: Box<dyn Listener>,
        payment_admission: SharedPaymentAdmission,
    ) -> LocalBoxFuture<'static, Result<Node, Error>> {
        Box::pin(Node::init(env, config, listener, payment_admission))
    }

    async fn init(
        env: NodeEnvironment,
        config: Config,
        listener: Box<dyn Listener>,
        payment_admission: SharedPaymentAdmission,
    ) -> Result<Node, Error> {
        #[cfg(feature = "injected-bugs")]
        inject_bug_from_env();
        #[cfg(feature = "injected-bugs")]
        let config = limit_rules_from_env(config);

        let NodeEnvironment {
            disk,
            write_mode,
            on_fatal,
            transport,
            tls,
            archive_index_storage,
            randomness_beacon,
            draw_entries_per_command,
            founding_check,
        } = env;

        new_directory::install_if_admitted(&disk, &config)?;
        let data_dir = DataDir::open(&disk, &config.data_dir, &config.data_dir_owner())?;

        let log_options = log::Options {
            segment_bytes: config.segment_bytes,
            cache_bytes: config.log_cache_bytes,
            write_mode,
            on_fatal,
            ..log::Options::default()
        };

        let snapshot_store = SnapshotStore::open(disk.clone(), &data_dir.snapshot_dir())?;
        // The snapshots start loading first, on other threads, because opening the log blocks this thread on
        // disk I/O.
        let (saved_states, raft_log) = try_join(SavedShardState::load_all(&snapshot_store, &config), async {
            let log = Log::open(disk.clone(), &data_dir.log_dir(), log_options)?;
            data_dir.mark_log_created(&*disk)?;
            Ok(log)
        })
        .await?;
        let archive = Archive::open(disk.clone(), data_dir.path(), config.shard_count, archive_index_storage)
            .map_err(Error::InvalidShardState)?;

        let attempt_counts = AttemptCountsReader::default();
        let payment_announcements = PaymentAnnouncements::new();
        let memory_room = memory_shortage::MemoryRoom::unlimited();
        let product_cache = Arc::new(ProductCache::default());
        let (stock_lanes, lane_requests) = LanesHandle::new();
        let payment_tasks = Arc::new(PaymentTaskQueue::default());

        let peer_registry = PeerRegistry::open(disk.clone(), data_dir.path(), data_dir.instance_id())?;
        let peer_options = peer::Options {
            peer_registry: peer_registry.clone(),
            transport,
            tls,
            ..peer::Options::new(config.cluster_name.clone(), config.node)
        };
        let peers = PeerPool::new(peer_options.clone(), peer_addresses(&config, &peer_registry));

        let replicas = Replicas::new(&config, &raft_log);
        let replica_store = ReplicaStore {
            disk: Arc::clone(&disk),
            data_dir: data_dir.path().to_owned(),
            snapshots: snapshot_store.clone(),
            archive: archive.clone(),
        };
        replica_store.recover(replicas.slots()).await.map_err(Error::ReplicaDeletion)?;

        let cluster_view = ClusterView::open(
            Arc::clone(&disk),
            &config,
            replicas.clone(),
            peers.clone(),
            peer_registry.clone(),
        )
        .map_err(Error::ClusterView)?;

        let repeats = Arc::new(Repeats::read(&*disk, data_dir.path())?);
        let replica_deps = ReplicaDeps {
            repeats: Arc::new(repeats.commands()),
            config: config.clone(),
            raft_config: config.raft_config().validate()?,
            disk: Arc::clone(&disk),
            entry_bytes_max: raft_log.entry_bytes_max(),
            snapshots: snapshot_store.clone(),
            peers: peers.clone(),
            product_cache: Arc::clone(&product_cache),
            stock_lanes: stock_lanes.clone(),
            payment_tasks: Arc::clone(&payment_tasks),
            payment_admission,
        };

        let replica_lifecycle = ReplicaLifecycle {
            deps: replica_deps,
            store: replica_store,
            replicas: replicas.clone(),
            cluster_view: cluster_view.clone(),
        };
        if let Err(error) = replica_lifecycle.open_at_startup(saved_states).await {
            join_all(replicas.open_replicas().iter().map(|replica| replica.stop())).await;
            peers.shutdown().await;
            raft_log.close().await;
            return Err(error);
        }

        let background_tasks = TaskTracker::new();
        let stop_token = CancellationToken::new();
        let draining_token = stop_token.child_token();
        let replica_lifecycle_stop = stop_token.child_token();
        let health = Health::new(
            cluster_view.clone(),
            LogHandle::clone(&raft_log),
            memory_room.clone(),
            draining_token.clone(),
        );

        let remote_cache = RemoteShardCache::new(
            &config,
            replicas.clone(),
            cluster_view.clone(),
            peers.clone(),
            Arc::clone(&product_cache),
        );
        let router = ShardRouter::start(&replicas, &peers, &product_cache, &background_tasks, &stop_token);

        let config = Arc::new(config);
        let remote_reads = RemoteReadState::new(&config, peers.clone(), cluster_view.clone());
        let (read_monitor, readiness) =
            ReadMonitor::new(cluster_view.clone(), remote_cache.clone(), health.clone());
        let events = EventReader {
            max_age: config.journal_retention.max_age,
            replicas: replicas.clone(),
            peers: peers.clone(),
            remote_reads: remote_reads.clone(),
        };

        let orders = Arc::new(Orders {
            config: Arc::clone(&config),
            replicas: replicas.clone(),
            router: router.clone(),
            archive: archive.clone(),
            remote_reads: remote_reads.clone(),
        });

        let delivery = Delivery {
            config: Arc::clone(&config),
            replicas: replicas.clone(),
            peers: peers.clone(),
            cluster_view: cluster_view.clone(),
            router: router.clone(),
            events: events.clone(),
            progress: Arc::default(),
        };

        let backups = Backups {
            health: health.clone(),
            config: Arc::clone(&config),
            replicas: replicas.clone(),
            cluster_view: cluster_view.clone(),
            router: router.clone(),
            product_cache: Arc::clone(&product_cache),
            snapshot_store: snapshot_store.clone(),
            archive: archive.clone(),
            events: events.clone(),
            remote_reads: remote_reads.clone(),
            stock_lanes: stock_lanes.clone(),
        };

        let membership = MembershipCoordinator {
            config: Arc::clone(&config),
            replicas: replicas.clone(),
            cluster_view: cluster_view.clone(),
            router: router.clone(),
            peers: peers.clone(),
            peer_registry: peer_registry.clone(),
            archive: archive.clone(),
            disk: Arc::clone(&disk),
            memory_room: memory_room.clone(),
            replica_move_stages: Arc::default(),
            healing: Arc::default(),
        };

        let file_repair =
            FileRepair::new(cluster_view.clone(), LogHandle::clone(&raft_log), snapshot_store.clone());
        let silent_leaders = SilentLeaders::default();
        let restore_origin = RestoreOrigin::read(&*disk, data_dir.path());
        let handler = NodePeerRequestHandler {
            restore_origin: restore_origin.clone(),
            membership: membership.clone(),
            config: Arc::clone(&config),
            replicas: replicas.clone(),
            router: router.clone(),
            cluster_view: cluster_view.clone(),
            peers: peers.clone(),
            peer_registry: peer_registry.clone(),
            snapshot_store: snapshot_store.clone(),
            archive: archive.clone(),
            remote_cache: remote_cache.clone(),
            stock_lanes: stock_lanes.clone(),
            delivery: delivery.clone(),
            attempt_counts: attempt_counts.clone(),
            payment_announcements: payment_announcements.clone(),
            remote_reads: remote_reads.clone(),
            memory_room: memory_room.clone(),
            silent_leaders: silent_leaders.clone(),
            health: health.clone(),
            file_repair: file_repair.clone(),
        };

        let peer_server =
            PeerServer::start(listener, Arc::new(handler), peer_options).map_err(Error::PeerListener)?;
        peers.connect_all().expect("peers are not shut down during startup");

        let node = Node {
            lane_client: LaneClient::new(&router, &stock_lanes),
            config,
            replicas,
            cluster_view,
            router,
            membership,
            product_cache,
            remote_cache,
            stock_lanes,
            payment_tasks,
            peers,
            peer_registry,
            peer_server,
            raft_log,
            health,
            file_repair,
            events,
            orders,
            backups,
            repeated_revocations: repeats.tokens().collect(),
            readiness,
            archive,
            delivery,
            attempt_counts,
            payment_announcements,
            remote_reads,
            memory_room,
            randomness_beacon,
            beacon_fetch_stats: Arc::default(),
            replica_lifecycle_task: spawn_local(abort_on_panic(
                replica_lifecycle.run(replica_lifecycle_stop.clone()),
            )),
            replica_lifecycle_stop,
            background_tasks,
            stop_token,
            draining_token,
            data_dir,
        };

        if let Some(origin) = restore_origin {
            node.spawn(origin.compare(BTreeSet::from_iter(node.config.peer_ids()), node.peers.clone()));
        }
        node.spawn(repeats.finish(Arc::clone(&node.orders), Arc::clone(&disk)));
        node.spawn_tasks(
            disk,
            silent_leaders,
            read_monitor,
            lane_requests,
            draw_entries_per_command,
            founding_check,
        );
        Ok(node)
    }

    fn spawn_tasks(
        &self,
        disk: Arc<dyn Disk>,
        silent_leaders: SilentLeaders,
        read_monitor: ReadMonitor,
        lane_requests: mpsc::Receiver<PendingUnitsRequest>,
        draw_entries_per_command: usize,
        founding_check: Option<FoundingCheck>,
    ) {
        let replicas = || self.replicas.clone();
        let peers = || self.peers.clone();
        let stop = || self.stop_token.clone();
        let draining = || self.draining_token.clone();
        let config = &*self.config;
        let cluster_view = || self.cluster_view.clone();
        let divergence_marker = || self.data_dir.divergence_marker();

        self.spawn(leadership::watch_raft_groups(replicas()));
        self.spawn(cluster_view().run());
        self.spawn(cluster_view().resolve_doubts());
        let balancing = balancing::run(cluster_view(), self.health.clone());
        self.track(draining().run_until_cancelled_owned(balancing).map(drop));

        if config.timing.detects_silence {
            self.track(silence::run(
                config.node,
                config.timing,
                replicas(),
                peers(),
                silent_leaders.clone(),
                stop(),
            ));
        }
        self.spawn(fast_failover::run_fast_failover(
            replicas(),
            peers(),
            self.health.clone(),
            silent_leaders,
            draining(),
        ));
        self.spawn(self.health.clone().run());
        self.spawn(self.file_repair.clone().run());

        self.spawn(consistency_check::run(replicas(), peers(), divergence_marker()));
        self.spawn(log_loss_check::run_log_loss_checks(replicas(), peers(), divergence_marker()));
        self.spawn(state_machine_upgrade::run(self.membership.clone()));

        let archive_jobs = ArchiveContext {
            archive: self.archive.clone(),
            replicas: replicas(),
            peers: peers(),
            router: self.router.clone(),
        };
        self.track(archive_jobs.run(config.archive_after, stop()));
        self.spawn(journal::run(replicas(), peers(), disk, config.clone()));
        let raft_log = LogHandle::clone(&self.raft_log);
        self.spawn(self.backups.clone().compact_after_erasures(raft_log, self.attempt_counts.clone()));
        self.spawn(retired_files::delete_when_expired(cluster_view(), self.router.clone()));
        self.spawn(losses::run(replicas(), self.router.clone()));
        self.track(memory_shortage::run(config.node, self.memory_room.clone(), replicas(), peers(), stop()));

        let access_runner = AccessTaskRunner::new(
            replicas(),
            self.router.clone(),
            self.randomness_beacon.clone(),
            Arc::clone(&self.beacon_fetch_stats),
            draw_entries_per_command,
        );
        self.spawn(access_runner.run());

        self.spawn(run_coordinator(self.membership.clone()));
        self.spawn(self.remote_cache.clone().run());
        self.spawn(eviction::run(self.membership.clone()));
        self.track(read_monitor.run(stop()));
        self.spawn(access_views::run_view_updates(
            replicas(),
            Arc::clone(&self.product_cache),
            config.shard_count,
        ));
        self.spawn(bootstrap::run(config.clone(), replicas(), cluster_view(), peers(), founding_check));

        let lane_dispatcher = LaneDispatcher::new(
            config.shard_count,
            replicas(),
            peers(),
            Arc::clone(&self.product_cache),
            self.lane_client.clone(),
            Arc::clone(&self.stock_lanes.stats),
        );
        self.spawn(lane_dispatcher.run(lane_requests));
    }

    /// Runs `task` until the node stops.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.track(self.stop_token.clone().run_until_cancelled_owned(task.boxed()).map(drop));
    }

    /// The task must end by itself once the node stops. It is boxed, so that tokio's code is compiled once.
    fn track(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.background_tasks.spawn(abort_on_panic(task.boxed()));
    }
}

/// Returns the addresses of the configured peers, except those that have permanently left the cluster.
fn peer_addresses(config: &Config, registry: &PeerRegistry) -> BTreeMap<NodeId, String> {
    let retired = registry.retired_nodes();
    let is_peer = |node: &NodeId| *node != config.node && !retired.contains(node);
    config.peer_addresses.clone().into_iter().filter(|(node, _)| is_peer(node)).collect()
}

/// Whether this build lets the environment inject a bug.
pub const CAN_INJECT_BUGS: bool = cfg!(feature = "injected-bugs");

/// Enables the bug that `FLASHSALE_INJECTED_BUG` names, for tests that run real processes.
#[cfg(feature = "injected-bugs")]
fn inject_bug_from_env() {
    use engine::injected_bugs::{Bug, inject};
    if let Ok(name) = std::env::var("FLASHSALE_INJECTED_BUG") {
        inject(
            Bug::from_name(&name).unwrap_or_else(|| panic!("unknown bug in FLASHSALE_INJECTED_BUG: {name}")),
        );
    }
}

/// Makes the node support only the rules version in `FLASHSALE_INJECTED_RULES`, for tests of an upgrade.
#[cfg(feature = "injected-bugs")]
fn limit_rules_from_env(mut config: Config) -> Config {
    if let Ok(version) = std::env::var("FLASHSALE_INJECTED_RULES") {
        config.max_state_machine_version = version.parse().expect("FLASHSALE_INJECTED_RULES is a number");
    }
    config
}

/// Runs the loops that change the members, and those that heal the cluster.
async fn run_coordinator(coordinator: MembershipCoordinator) {
    tokio::join!(
        coordinator.watch_layout(),
        coordinator.drive_changes(),
        coordinator.heal(),
        coordinator.register_admitted_directories()
    );
}
