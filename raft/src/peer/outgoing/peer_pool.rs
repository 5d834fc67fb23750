//! Pool of outgoing connections, keyed by node id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::connection::{OutgoingRequest, SentRequest, decode_response, encode_call_body};
use super::match_index::MatchIndex;
use super::peer::{Peer, RefusedDialTimes};
use crate::blocking::lock;
use crate::fatal_exit::abort_on_panic;
use crate::peer::stream::FrameBody;
use crate::peer::{CallKind, Error, FrameKind, Options, PeerRegistry, TrafficCounters, wire};
use crate::types::{LogId, NodeId, Vote};

/// Shared pool with one connection per peer, opened on first use and maintained from then on.
#[derive(Debug, Clone)]
pub struct PeerPool {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    options: Options,
    peers: Mutex<BTreeMap<NodeId, Arc<Peer>>>,
    /// Keyed by node and shard.
    match_indexes: Mutex<BTreeMap<(NodeId, u16), Arc<MatchIndex>>>,
    /// See [`PeerPool::set_spared`]. Keyed by node and shard.
    spared: Mutex<BTreeSet<(NodeId, u16)>>,
    refused_dials: watch::Sender<RefusedDialTimes>,
    traffic_counters: Arc<TrafficCounters>,
    next_stream_id: AtomicU64,
    stop: CancellationToken,
    tasks: TaskTracker,
    /// Runtime for all connection tasks. Otherwise a task would run on the thread that sends the first
    /// request, which may be busy serving clients.
    runtime: Handle,
}

impl PeerPool {
    /// Creates a pool without connecting. Addresses are `host:port`.
    ///
    /// # Panics
    /// Panics outside of a Tokio runtime.
    pub fn new(options: Options, addresses: impl IntoIterator<Item = (NodeId, String)>) -> Self {
        let peers = addresses.into_iter().map(|(node, address)| (node, Arc::new(Peer::new(node, &address))));
        let inner = Inner {
            peers: Mutex::new(peers.collect()),
            options,
            match_indexes: Mutex::default(),
            spared: Mutex::default(),
            refused_dials: watch::Sender::default(),
            traffic_counters: Arc::default(),
            next_stream_id: AtomicU64::new(1),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            runtime: Handle::current(),
        };
        Self { inner: Arc::new(inner) }
    }

    pub(crate) fn options(&self) -> &Options {
        &self.inner.options
    }

    /// Returns the match index tracker of `node` for `shard`.
    pub fn match_index(&self, node: NodeId, shard: u16) -> Arc<MatchIndex> {
        Arc::clone(lock(&self.inner.match_indexes).entry((node, shard)).or_default())
    }

    /// Forgets which entries of `shard` were acknowledged by `node`. A late response updates only the
    /// discarded [`MatchIndex`], not its replacement.
    pub(super) fn reset_match_index(&self, node: NodeId, shard: u16) {
        lock(&self.inner.match_indexes).remove(&(node, shard));
    }

    /// Sets the replicas, by node and shard, to which this node sends no entries and no snapshot. They still get
    /// heartbeats, and still vote. openraft treats them as unreachable followers.
    pub fn set_spared(&self, replicas: BTreeSet<(NodeId, u16)>) {
        *lock(&self.inner.spared) = replicas;
    }

    pub(super) fn check_not_spared(&self, node: NodeId, shard: u16) -> Result<(), Error> {
        if lock(&self.inner.spared).contains(&(node, shard)) {
            return Err(Error::Unreachable { node, reason: "it is short of memory".into() });
        }
        Ok(())
    }

    pub(super) fn next_stream_id(&self) -> u64 {
        self.inner.next_stream_id.fetch_add(1, Ordering::Relaxed)
    }

    /// See [`ReadCounts::get`](crate::peer::ReadCounts::get).
    pub fn read_count(&self, node: NodeId) -> Option<u64> {
        self.inner.options.read_counts.get(node)
    }

    pub fn counters(&self) -> &Arc<TrafficCounters> {
        &self.inner.traffic_counters
    }

    /// Sets a node's address. A connection to a different address is closed and its pending requests fail.
    pub fn set_address(&self, node: NodeId, address: &str) {
        let peer =
            lock(&self.inner.peers).entry(node).or_insert_with(|| Arc::new(Peer::new(node, address))).clone();
        peer.set_address(address);
    }

    pub(crate) fn set_address_if_unknown(&self, node: NodeId, address: &str) {
        lock(&self.inner.peers).entry(node).or_insert_with(|| Arc::new(Peer::new(node, address)));
    }

    pub fn address(&self, node: NodeId) -> Option<String> {
        lock(&self.inner.peers).get(&node).map(|peer| peer.address().to_string())
    }

    /// Closes the connection to `node` and stops reconnecting.
    pub fn remove(&self, node: NodeId) {
        if let Some(peer) = lock(&self.inner.peers).remove(&node) {
            peer.remove();
        }
        lock(&self.inner.match_indexes).retain(|(id, _), _| *id != node);
    }

    /// Sends one call (application-level RPC) to the node at `address`, over a temporary connection. Neither
    /// node records the other as a peer.
    ///
    /// Use this to call a node that may belong to another cluster. That cluster may reject the local node's
    /// id as already used. On a normal connection, the local node would take the rejection as an eviction
    /// from its own cluster.
    ///
    /// # Errors
    /// Fails if the address is unreachable, the handshake fails, or the node refuses the call.
    pub async fn call_via_temporary_connection(
        &self,
        node: NodeId,
        address: &str,
        kind: CallKind,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Error> {
        let registry = self.options().peer_registry.detached_copy(None);
        self.call_detached(registry, node, address, kind, body, deadline).await
    }

    /// Like [`PeerPool::call_via_temporary_connection`], but also reaches a data directory that this node rejects. The
    /// response is dropped, because it must not count as that of the registered directory.
    pub async fn notify_rejected(&self, node: NodeId, kind: CallKind, body: Bytes, deadline: Instant) {
        let Some(address) = self.address(node) else { return };

        let registry = self.options().peer_registry.detached_copy(Some(node));
        drop(self.call_detached(registry, node, &address, kind, body, deadline).await);
    }

    async fn call_detached(
        &self,
        peer_registry: PeerRegistry,
        node: NodeId,
        address: &str,
        kind: CallKind,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Error> {
        let options = Options { peer_registry, ..self.options().clone() };
        let temporary_pool = PeerPool::new(options, [(node, address.to_owned())]);
        let _disconnect = temporary_pool.inner.stop.clone().drop_guard();
        let response = temporary_pool.call(node, 0, kind, body, deadline).await;
        // The remote node rejected the local node's id. The usual error for that advises the operator about
        // the local data directory, which is not at fault here.
        if temporary_pool.options().peer_registry.is_evicted() {
            Err(Error::OtherCluster { node })
        } else {
            response
        }
    }

    /// Returns the currently connected nodes. A node is not connected until it is first dialled.
    pub fn connected_nodes(&self) -> Vec<NodeId> {
        lock(&self.inner.peers).iter().filter(|(_, peer)| peer.is_up()).map(|(&node, _)| node).collect()
    }

    /// Returns whether this node is evicted and has no connection left, so that retrying a call is pointless.
    pub fn is_shut_out(&self) -> bool {
        self.options().peer_registry.is_evicted() && self.connected_nodes().is_empty()
    }

    /// Asks `node` for a sign of life, if it is connected. Its answer raises [`PeerPool::read_count`].
    pub fn ping(&self, node: NodeId) {
        if let Some(peer) = lock(&self.inner.peers).get(&node) {
            peer.ping();
        }
    }

    /// Returns the round trip to each connected node that has answered a ping.
    pub fn round_trips(&self) -> BTreeMap<NodeId, Duration> {
        lock(&self.inner.peers).iter().filter_map(|(&node, peer)| Some((node, peer.round_trip()?))).collect()
    }

    /// Returns how often the link to each node has stalled: a ping interval passed without a byte, or reconnecting timed
    /// out. A node that exits causes neither.
    pub fn stall_counts(&self) -> BTreeMap<NodeId, u64> {
        let peers = lock(&self.inner.peers);
        peers.iter().map(|(&node, peer)| (node, peer.stall_count.load(Ordering::Relaxed))).collect()
    }

    /// Records that `node` is about to stop, so that losing its connection is no cause for a warning.
    pub fn expect_stop(&self, node: NodeId) {
        if let Some(peer) = lock(&self.inner.peers).get(&node) {
            peer.is_stopping.store(true, Ordering::Relaxed);
        }
    }

    /// Subscribes to refused connection attempts. A refusal indicates that the peer's process is gone.
    pub fn watch_refused_dials(&self) -> watch::Receiver<RefusedDialTimes> {
        self.inner.refused_dials.subscribe()
    }

    /// Waits for both signs that the process of `node` has exited: all its connections are closed, and it refuses a new
    /// one. A firewall can cause them too.
    pub async fn wait_for_exit(&self, node: NodeId) {
        let mut refused_dials = self.watch_refused_dials();
        loop {
            drop(refused_dials.wait_for(|times| times.contains_key(&node)).await);
            self.inner.options.read_counts.wait_until_disconnected(node).await;
            if refused_dials.borrow().contains_key(&node) {
                return;
            }
        }
    }

    /// Starts connecting to every known node and maintains the connections.
    ///
    /// # Errors
    /// Fails if this node is shutting down.
    pub fn connect_all(&self) -> Result<(), Error> {
        let nodes: Vec<NodeId> = lock(&self.inner.peers).keys().copied().collect();
        nodes.into_iter().try_for_each(|node| self.get_or_start_peer(node).map(drop))
    }

    /// Sends an application-level RPC (a call) for `shard` to `node` and waits for the response.
    ///
    /// At most `Options::calls_in_flight_max` calls and `Options::call_bytes_max` bytes are in flight per
    /// node. Further calls wait for capacity until their deadline.
    ///
    /// # Errors
    /// Fails immediately if the node is known to be down. [`Error::is_outcome_unknown`] indicates whether a
    /// failed call may have taken effect.
    pub async fn call(
        &self,
        node: NodeId,
        shard: u16,
        kind: CallKind,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Error> {
        self.inner.traffic_counters.count_call(kind);
        let request =
            OutgoingRequest { kind: FrameKind::Call, shard, body: encode_call_body(kind, body), deadline };
        let mut sent = self.send(node, request).await?;
        sent.wait_for_response(deadline).await
    }

    /// Returns the current vote of `node` in `shard`, or `None` if it has never voted.
    pub async fn fetch_vote(
        &self,
        node: NodeId,
        shard: u16,
        deadline: Instant,
    ) -> Result<Option<Vote>, Error> {
        let request = OutgoingRequest { kind: FrameKind::GetVote, shard, body: FrameBody::new(), deadline };
        let body = self.send(node, request).await?.wait_for_response(deadline).await?;
        decode_response::<wire::CurrentVote>(node, &body).map(|response| response.0.map(Vote::from))
    }

    /// Fails if `node` would refuse its vote to a log that ends at `last_log_id`, because it once had a newer one.
    pub async fn check_log_is_acceptable(
        &self,
        node: NodeId,
        shard: u16,
        last_log_id: Option<LogId>,
        deadline: Instant,
    ) -> Result<(), Error> {
        let body = wire::encode(&wire::VoteRequest::probe(self.options().node, last_log_id));
        let request = OutgoingRequest { kind: FrameKind::PreVote, shard, body, deadline };

        self.send(node, request).await?.wait_for_response(deadline).await.map(drop)
    }

    pub(super) async fn send(&self, node: NodeId, request: OutgoingRequest) -> Result<SentRequest, Error> {
        let connection = self.get_or_start_peer(node)?.connection(request.deadline).await?;
        connection.send(request).await
    }

    /// Returns the peer, starting its connection task on first use.
    pub(super) fn get_or_start_peer(&self, node: NodeId) -> Result<Arc<Peer>, Error> {
        let peer = lock(&self.inner.peers).get(&node).cloned().ok_or(Error::NoAddress { node })?;
        if self.inner.stop.is_cancelled() {
            return Err(Error::Unreachable { node, reason: "this node is shutting down".into() });
        }
        if peer.try_start() {
            let peer = peer.clone();
            let options = self.inner.options.clone();
            let counters = self.inner.traffic_counters.clone();
            let refused_dials = self.inner.refused_dials.clone();
            let stopped = self.inner.stop.clone().cancelled_owned();
            let task = async move {
                tokio::select! {
                    () = peer.keep_connected(&options, &counters, &refused_dials) => {}
                    () = peer.wait_until_removed() => peer.stop("the peer is no longer a member"),
                    () = stopped => peer.stop("this node is shutting down"),
                }
            };
            self.inner.tasks.spawn_on(abort_on_panic(task), &self.inner.runtime);
        }
        Ok(peer)
    }

    /// Closes all connections and waits for their tasks. Pending requests fail with
    /// [`Error::ConnectionLost`], later ones with [`Error::Unreachable`].
    pub async fn shutdown(&self) {
        self.inner.stop.cancel();
        self.inner.tasks.close();
        self.inner.tasks.wait().await;
    }
}
