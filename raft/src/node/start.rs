//! Node startup, accessors and shutdown.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::{LogTime, Settled, ShardId, Unsettled};
use futures_util::future::LocalBoxFuture;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::found;
use super::ground::Ground;
use super::handler::Answering;
use super::leadership;
use super::replica::{Replica, Shared};
use super::report::{self, Report, ReportRequest};
use super::room::{Room, Shortage};
use super::roster;
use super::routes::router;
use super::rules;
use super::{Config, Error, comparing, shortfall, succession};
use crate::board::Board;
use crate::data_dir::{DataDir, Owner};
use crate::desk::Desk;
use crate::log::{self, Log};
use crate::members::Members;
use crate::peer::{self, Acquaintances, Listener, Peers, Server, ServerHandle};
use crate::process::vital;
use crate::route::Router;
use crate::shard::clock::Moment;
use crate::shard::gate::SharedGate;
use crate::shard::request::Ask;
use crate::shard::stats::ShardStats;
use crate::snapshot::SnapshotStore;
use crate::types::NodeId;

/// Interval between checks for connected peers during the shutdown leadership transfer.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Timeout for a peer's report with an audit.
const REPORT_WITHIN: Duration = Duration::from_secs(10);
/// Timeout for a report without an audit. Well below a client's, so a hung peer shows as unreachable.
const STATUS_WITHIN: Duration = Duration::from_secs(2);

/// A running node.
pub struct Node {
    pub(super) config: Config,
    pub(super) replicas: Arc<[Replica]>,
    router: Router,
    board: Arc<Board>,
    desk: Arc<Desk>,
    pub(super) peers: Peers,
    pub(super) acquaintances: Acquaintances,
    server: ServerHandle,
    log: Log,
    shortage: Shortage,
    pub(super) snapshots: SnapshotStore,
    tasks: TaskTracker,
    stop: CancellationToken,
    /// Cancelled before `stop`. Disables leader balancing and incoming leadership transfers.
    leaving: CancellationToken,
    // Holds the directory lock for the lifetime of the node.
    data: DataDir,
}

impl Node {
    /// Opens the data directory, starts the replicas and serves peers on `listener`.
    ///
    /// Shards led by this node consult `payment_admission` before starting a provider payment. The shard
    /// actors run on the calling thread.
    ///
    /// # Panics
    /// Panics outside of a `LocalRuntime` or `LocalSet`.
    ///
    /// # Errors
    /// See [`Error`]. A failed start loses no data.
    pub fn start(
        config: Config,
        listener: impl Listener,
        gate: SharedGate,
    ) -> impl Future<Output = Result<Node, Error>> {
        Node::start_on(Ground::machine(), config, listener, gate)
    }

    /// Like [`Node::start`], but in the given environment.
    ///
    /// # Errors
    /// See [`Node::start`].
    pub fn start_on(
        ground: Ground,
        config: Config,
        listener: impl Listener,
        gate: SharedGate,
    ) -> impl Future<Output = Result<Node, Error>> {
        Node::start_boxed(ground, config, Box::new(listener), gate)
    }

    /// Boxed and non-generic so that the node and its Raft groups are compiled once in this crate instead of
    /// in every crate that starts a node.
    fn start_boxed(
        ground: Ground,
        config: Config,
        listener: Box<dyn Listener>,
        gate: SharedGate,
    ) -> LocalBoxFuture<'static, Result<Node, Error>> {
        Box::pin(Node::set_up(ground, config, listener, gate))
    }

    async fn set_up(
        ground: Ground,
        config: Config,
        listener: Box<dyn Listener>,
        gate: SharedGate,
    ) -> Result<Node, Error> {
        #[cfg(feature = "planted")]
        crate::planted::by_the_environment();
        let Ground { disk, drive, on_fatal, transport, tls } = ground;
        let owner = Owner { cluster: config.cluster.clone(), node: config.node, shards: config.shards };
        let data = DataDir::open(&disk, &config.data, &owner)?;
        let options = log::Options {
            segment_bytes: config.segment_bytes,
            cache_bytes: config.cache_bytes,
            drive,
            on_fatal,
            ..log::Options::default()
        };
        let log = Log::open(disk.clone(), &data.log(), options)?;
        data.log_begun(&*disk)?;
        let snapshots = SnapshotStore::open(disk.clone(), &data.snapshots())?;
        let board = Arc::new(Board::default());
        let desk = Arc::new(Desk::default());
        let acquaintances = Acquaintances::open(disk.clone(), data.path(), data.instance())?;
        let peer_options = peer::Options {
            acquaintances: acquaintances.clone(),
            transport,
            tls,
            ..peer::Options::new(config.cluster.clone(), config.node)
        };
        let peers = Peers::new(peer_options.clone(), others(&config, &acquaintances));
        let shared = Shared {
            config: &config,
            raft_config: Arc::new(config.raft().validate()?),
            log: &log,
            snapshots: &snapshots,
            peers: &peers,
            board: &board,
            desk: &desk,
            gate: &gate,
        };
        let mut replicas = Vec::new();
        for shard in 0..config.shards {
            replicas.push(Replica::start(&shared, ShardId(shard)).await?);
        }
        if let Err(error) = roster::check_size(&config, &replicas).await {
            futures_util::future::join_all(replicas.iter().map(Replica::stop)).await;
            peers.shutdown().await;
            log.close().await;
            return Err(error);
        }
        let replicas: Arc<[Replica]> = replicas.into();
        let room = Room { log: log.shortage(), told: watch::Sender::new(None) };
        let shortage = room.told.subscribe();
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let leaving = stop.child_token();
        let answering = Answering {
            node: config.node,
            http: config.http.clone(),
            rules: config.rules,
            replicas: Arc::clone(&replicas),
            peers: peers.clone(),
            acquaintances: acquaintances.clone(),
            snapshots: snapshots.clone(),
            shortage: room.told.subscribe(),
            leaving: leaving.clone(),
        };
        let server = Server::start(listener, Arc::new(answering), peer_options).map_err(Error::Listen)?;
        let router = router(&replicas, &peers, &tasks, &stop);
        peers.connect().expect("peers are not shut down during startup");
        let node = Node {
            config,
            replicas,
            router,
            board,
            desk,
            peers,
            acquaintances,
            server,
            log,
            shortage,
            snapshots,
            tasks,
            stop,
            leaving,
            data,
        };
        node.keep_going(room);
        Ok(node)
    }

    fn keep_going(&self, room: Room) {
        let room = room.watch(Arc::clone(&self.replicas), self.peers.clone(), self.stop.clone());
        self.tasks.spawn(vital(room));
        self.tasks.spawn(vital(comparing::watch(
            Arc::clone(&self.replicas),
            self.peers.clone(),
            self.data.conviction(),
            self.stop.clone(),
        )));
        self.tasks.spawn(vital(shortfall::watch(
            Arc::clone(&self.replicas),
            self.peers.clone(),
            self.data.conviction(),
            self.stop.clone(),
        )));
        self.tasks.spawn(vital(rules::watch(
            Arc::clone(&self.replicas),
            self.peers.clone(),
            self.config.rules,
            self.stop.clone(),
        )));
        let named = Arc::new(self.config.members.clone());
        for shard in 0..self.replicas.len() {
            let (replicas, stop) = (Arc::clone(&self.replicas), self.stop.clone());
            self.tasks.spawn(vital(leadership::watch(Arc::clone(&replicas), shard, stop.clone())));
            self.tasks.spawn(vital(leadership::spread(
                Arc::clone(&replicas),
                shard,
                self.peers.clone(),
                self.leaving.clone(),
            )));
            self.tasks.spawn(vital(succession::watch(
                Arc::clone(&replicas),
                shard,
                self.peers.absent(),
                self.leaving.clone(),
                stop.clone(),
            )));
            let (named, peers) = (Arc::clone(&named), self.peers.clone());
            self.tasks.spawn(vital(roster::follow(replicas, shard, named, peers, stop)));
        }
        let (config, replicas) = (self.config.clone(), Arc::clone(&self.replicas));
        self.tasks.spawn(found::groups(config, replicas, self.peers.clone(), self.stop.clone()));
    }

    /// Sends an operation to the leader of `shard`; see [`Router::ask`].
    ///
    /// # Errors
    /// [`Unsettled`] indicates whether the operation may have taken effect.
    pub async fn ask(&self, shard: ShardId, ask: Ask, deadline: Instant) -> Result<Settled, Unsettled> {
        self.router.ask(shard, ask, deadline).await
    }

    /// Returns the router to the shard leaders.
    pub fn router(&self) -> &Router {
        &self.router
    }

    /// Returns whether requests are being backdated after a process pause; see [`Router::has_lapsed`].
    pub fn has_lapsed(&self) -> bool {
        self.router.has_lapsed()
    }

    /// Returns the local product cache, which may be stale.
    pub fn board(&self) -> &Board {
        &self.board
    }

    /// Returns the payment task queue of the shards that this node leads.
    pub fn desk(&self) -> &Arc<Desk> {
        &self.desk
    }

    /// Returns the node's configuration.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the statistics of every shard.
    pub fn shard_stats(&self) -> impl Iterator<Item = (ShardId, &ShardStats)> {
        self.replicas.iter().map(|replica| (replica.shard, &*replica.stats))
    }

    /// Returns the write-ahead log statistics.
    pub fn log_stats(&self) -> log::Stats {
        self.log.stats()
    }

    /// Returns the reason the next log segment cannot be allocated, if any. During a shortage the node
    /// transfers leadership where possible, and it exits when the current segment is full.
    pub fn shortage(&self) -> Option<Arc<str>> {
        self.shortage.borrow().clone()
    }

    /// Returns the outgoing peer connections.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Returns the last known leader of each shard.
    pub fn leaders(&self) -> impl Iterator<Item = (ShardId, Option<NodeId>)> {
        self.replicas.iter().map(|replica| (replica.shard, *replica.leader.borrow()))
    }

    /// Returns the shard's log time if this node leads it, and the wall clock time otherwise.
    pub fn log_time(&self, shard: ShardId) -> LogTime {
        let at = Moment::now();
        let replica = self.replicas.iter().find(|replica| replica.shard == shard);
        let led = replica
            .and_then(|replica| replica.standing.borrow().as_ref().map(|standing| standing.clock.now(at)));
        led.unwrap_or(LogTime(at.wall))
    }

    /// Waits until a peer reports that this node was replaced or is registered with a different data
    /// directory, and returns the reason. The node's data is then invalid, so the process must exit.
    pub async fn disowned(&self) -> String {
        self.acquaintances.disowned().await
    }

    /// Returns whether this node and its connected peers form a quorum of at least one shard. If not, the
    /// node cannot serve any shard.
    pub fn reaches_a_majority(&self) -> bool {
        let reached = self.peers.connected().into_iter().chain([self.config.node]).collect();
        self.replicas.iter().any(|replica| replica.roster.get().is_majority(&reached))
    }

    /// Returns the locally known membership of `shard`.
    pub fn members(&self, shard: ShardId) -> Members {
        let replica = self.replicas.get(usize::from(shard.0));
        replica.map(|replica| replica.roster.get()).unwrap_or_default()
    }

    /// Returns whether the logged membership of any shard lists this node as a voter.
    pub fn is_member(&self) -> bool {
        let votes = |members: Members| members.entry.is_some() && members.is_voter(self.config.node);
        self.replicas.iter().any(|replica| votes(replica.roster.get()))
    }

    /// Collects reports from all reachable replicas of `shard`, auditing their state if `audit` is set.
    pub async fn reports(
        &self,
        shard: ShardId,
        audit: bool,
        product: Option<engine::ProductId>,
    ) -> Vec<Report> {
        let request = ReportRequest { audit, product };
        let deadline = Instant::now() + if audit { REPORT_WITHIN } else { STATUS_WITHIN };
        let Some(replica) = self.replicas.get(usize::from(shard.0)) else { return Vec::new() };
        let own = self.config.node;
        let others: Vec<NodeId> = replica.roster.get().nodes().filter(|&node| node != own).collect();
        let asked = others.iter().map(|&node| report::ask(&self.peers, node, shard, &request, deadline));
        let own = async { report::of(replica, request.clone()).await };
        let (own, others) = tokio::join!(own, futures_util::future::join_all(asked));
        own.into_iter().chain(others.into_iter().flatten()).collect()
    }

    /// Transfers leadership of all shards to other nodes, as the first step of a graceful shutdown. Returns
    /// early if no peer is connected, as when the whole cluster stops at once.
    pub async fn hand_over(&self) {
        self.leaving.cancel();
        tokio::select! {
            () = leadership::hand_over(&self.replicas, &self.peers) => {}
            () = self.is_alone() => tracing::info!("skipping leadership transfer: no peer is connected"),
        }
    }

    async fn is_alone(&self) {
        let mut looks = tokio::time::interval(LOOK_EVERY);
        while !self.peers.connected().is_empty() {
            looks.tick().await;
        }
    }

    /// Stops all components in order and waits for them. All acknowledged writes are on disk.
    pub async fn stop(self) {
        self.stop.cancel();
        self.server.shutdown().await;
        for replica in self.replicas.iter() {
            replica.stop().await;
        }
        self.peers.shutdown().await;
        drop(self.router);
        self.tasks.close();
        self.tasks.wait().await;
        self.log.close().await;
    }
}

/// Returns the addresses of the configured peers, excluding retired nodes.
fn others(config: &Config, acquaintances: &Acquaintances) -> BTreeMap<NodeId, String> {
    let retired = acquaintances.retired();
    let is_other = |node: &NodeId| *node != config.node && !retired.contains(node);
    config.members.clone().into_iter().filter(|(node, _)| is_other(node)).collect()
}
