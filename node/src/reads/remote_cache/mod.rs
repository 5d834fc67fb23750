//! Caches data from the shards of which this node has no voting replica. Also answers other nodes' requests
//! for such data from the voting replicas that this node does have.
//!
//! - `poller`: keeps the product cache current by polling a replica.
//! - `queries`: sends buyers' queries about their place in a queue or waitlist to a replica, in batches.
//!
//! The state of queues, waitlists and draws, and the proofs of draw results, are fetched on demand.

pub(crate) mod access_views;
pub(crate) mod poller;
pub(crate) mod queries;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use engine::{Query, Refusal, ShardId, ShardResponse, codec};
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use raft::peer::{CallKind, PeerPool, PeerRefusal};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::debug;

use self::queries::RemoteQueryQueue;
use crate::base::config::Config;
use crate::base::peer_call::Call;
use crate::cluster::view::ClusterView;
use crate::reads::draw_proof_cache::{DrawProofCall, ProofCache};
use crate::reads::remote_cache::access_views::{AccessViewsCall, RemoteAccessViews};
use crate::reads::remote_cache::poller::PollProductChangesCall;
use crate::reads::remote_cache::queries::LocalQueriesCall;
use crate::replica::local_reads::{answer_query, run_queries};
use crate::replica::product_cache::ProductCache;
use crate::replica::replicas::Replicas;
use crate::replica::{Replica, local_reads};

/// Cached data from the shards of which this node has no voting replica. Clones share the state.
#[derive(Clone)]
pub struct RemoteShardCache {
    pub(crate) shard_count: u16,
    pub(crate) replicas: Replicas,
    cluster_view: ClusterView,
    peers: PeerPool,
    pub(crate) product_cache: Arc<ProductCache>,
    shards: Arc<[RemoteShardState]>,
    pub(crate) draw_proofs: Arc<ProofCache>,
}

#[derive(Default)]
pub(crate) struct RemoteShardState {
    /// Whether the cache has had the shard's current state at some time since the node started.
    is_loaded: AtomicBool,
    /// Whether no replica answered the last poll.
    is_unavailable: AtomicBool,
    /// The highest event sequence number that a request has waited for. Until the cache has that event, polls
    /// follow each other without a pause.
    awaited_sequence: watch::Sender<u64>,
    pub(crate) queries: RemoteQueryQueue,
    pub(crate) access_views: RemoteAccessViews,
}

impl RemoteShardCache {
    pub(crate) fn new(
        config: &Config,
        replicas: Replicas,
        cluster_view: ClusterView,
        peers: PeerPool,
        product_cache: Arc<ProductCache>,
    ) -> RemoteShardCache {
        RemoteShardCache {
            shard_count: config.shard_count,
            replicas,
            cluster_view,
            peers,
            product_cache,
            shards: (0..config.shard_count).map(|_| RemoteShardState::default()).collect(),
            draw_proofs: Arc::default(),
        }
    }

    /// Polls and forwards queries for each shard that has no voting replica here.
    pub(crate) async fn run(self) {
        let remote_cache = &self;
        let shard_tasks =
            self.replicas.slots().iter().zip(self.shards.iter()).map(|(slot, state)| async move {
                tokio::join!(
                    poller::run(remote_cache, slot, state),
                    state.queries.run(remote_cache, slot.shard)
                );
            });
        join_all(shard_tasks).await;
    }

    pub(crate) fn shard(&self, shard: ShardId) -> Option<&RemoteShardState> {
        self.shards.get(usize::from(shard.0))
    }

    /// Returns whether the cache of `shard` is loaded and its last poll was answered.
    pub fn is_following(&self, shard: ShardId) -> bool {
        self.shard(shard).is_some_and(|state| {
            state.is_loaded.load(Ordering::Relaxed) && !state.is_unavailable.load(Ordering::Relaxed)
        })
    }

    /// Calls a replica on another node. Returns `None` if none answers within `timeout`.
    pub(crate) async fn call_replica<C: Call>(
        &self,
        shard: ShardId,
        request: &C::Request,
        timeout: Duration,
    ) -> Option<C::Response> {
        let response =
            self.cluster_view.call_replica(shard, C::KIND, C::body(request), Instant::now() + timeout).await;
        let response =
            response.inspect_err(|error| debug!(%shard, ?error, "no replica answered a read")).ok()?;
        codec::decode(&response)
            .inspect_err(|error| debug!(%shard, %error, "invalid response to a read"))
            .ok()
    }

    /// Handles the calls that [`RemoteShardCache::call_replica`] sends.
    pub(crate) async fn handle_call(
        &self,
        shard: ShardId,
        kind: CallKind,
        body: &[u8],
    ) -> Result<Bytes, PeerRefusal> {
        // The local replica may be missing or out of date. `UnknownShard` makes the caller try another one.
        let replica = self.up_to_date_replica(shard).ok_or(PeerRefusal::UnknownShard)?;
        let respond = async {
            match kind {
                PollProductChangesCall::KIND => poller::handle_poll(&self.product_cache, shard, body).await,
                LocalQueriesCall::KIND => queries::handle_queries(&replica, body).await,
                AccessViewsCall::KIND => {
                    access_views::handle_views_request(&replica, &self.product_cache, self.shard_count, body)
                        .await
                }
                DrawProofCall::KIND => self.draw_proofs.handle_chunk_request(&replica, body).await,
                _ => Err(PeerRefusal::UnknownCallKind),
            }
        };
        replica.while_open(respond).await.unwrap_or(Err(PeerRefusal::UnknownShard))
    }

    /// Returns the local replica if it is a voter, is in contact with a leader and is not catching up.
    pub(crate) fn up_to_date_replica(&self, shard: ShardId) -> Option<Arc<Replica>> {
        let replica = self.replicas.get_serving(shard)?;
        local_reads::is_replica_current(&replica, &self.peers).then_some(replica)
    }

    /// Returns whether the local replica is frozen although its leader is in reach. The node then still forwards
    /// requests, so it must go on learning of revoked tokens, for example.
    fn is_left_behind(&self, shard: ShardId) -> bool {
        self.replicas.get(shard).is_some_and(|replica| {
            replica.local_read_state.is_frozen.load(Ordering::Relaxed)
                && replica
                    .leader_id_sender
                    .borrow()
                    .is_some_and(|leader| self.peers.connected_nodes().contains(&leader))
        })
    }

    /// Returns whether the product cache has loaded every shard that has no voting replica here. A shard
    /// whose replicas do not answer is skipped, so that it does not keep the node from serving the other
    /// shards.
    pub fn is_remote_cache_loaded(&self) -> bool {
        let mut shards = self.replicas.slots().iter().zip(self.shards.iter());
        shards.all(|(slot, state)| {
            slot.is_serving()
                || state.is_loaded.load(Ordering::Relaxed)
                || state.is_unavailable.load(Ordering::Relaxed)
        })
    }

    /// Waits until the product cache has the shard's events up to `sequence`. If this node has a voting
    /// replica, also waits until that replica has applied them. Returns `None` for an unknown shard.
    pub async fn wait_for_event_sequence(&self, shard: ShardId, sequence: u64) -> Option<()> {
        let slot = self.replicas.slot(shard)?;
        let state = self.shard(shard)?;
        state.awaited_sequence.send_modify(|wanted| *wanted = sequence.max(*wanted));
        self.product_cache.wait_for_summary(shard, |summary| summary.event_sequence >= sequence).await;
        // Wait for the local replica too, because it can be behind the cache just after it becomes a voter.
        let mut applied_sequence = slot.stats.watch_event_sequence();
        let mut serving = slot.watch_serving();
        tokio::select! {
            biased;
            applied = applied_sequence.wait_for(|&newest| newest >= sequence) => applied.ok().map(drop),
            stopped = serving.wait_for(|&is_serving| !is_serving) => stopped.ok().map(drop),
        }
    }

    /// Answers `query` from the local replica, or from another node if this node has no voting replica of the
    /// shard or the shard goes on without it. The answer may lack the latest writes. Returns `None` if the replica
    /// may be far behind, because it is out of contact with a leader or still catching up.
    pub fn local_query(
        &self,
        shard: ShardId,
        query: Query,
    ) -> BoxFuture<'_, Option<Result<ShardResponse, Refusal>>> {
        Box::pin(async move {
            if !self.replicas.serves_shard(shard) || self.is_left_behind(shard) {
                return Box::pin(self.shard(shard)?.queries.query(query)).await;
            }
            let replica = self.up_to_date_replica(shard)?;
            run_queries(&replica, 1, move |engine| answer_query(engine, &query)).await?
        })
    }
}
