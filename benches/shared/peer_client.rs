//! A benchmark client that bypasses HTTP. It uses the node-to-node protocol to request holds directly from
//! shard leaders.
#![allow(dead_code, reason = "each benchmark that includes this file uses a part of it")]

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::command::{Cancel, Reserve};
use engine::{
    Command, IdempotencyFingerprint, OrderId, ProductId, ReservationId, ScopedIdempotencyKey, ShardId,
    UnixMillis, codec,
};
use harness::{LoadResult, RunningDeployment, zero_padded_digits};
use node::call_kind;
use node::route::{ForwardRequest, ForwardResponse};
use node::shard::leader_info::LeaderInfoResponse;
use node::shard::request::{LeaderReply, LeaderRequest, ShardOp};
use raft::peer::{self, PeerPool};
use tokio::runtime::Runtime;
use tokio::task::{JoinSet, LocalSet};

/// The client's node id, which no real node uses.
const CLIENT_NODE_ID: u64 = 1_000;
/// The cluster name that `flashsale up` uses.
const CLUSTER_NAME: &str = "local";
/// Fixed timestamp for the generated reservation and order ids, so that only their sequence numbers vary.
const ID_TIMESTAMP_MS: u64 = 1_767_225_600_000;
/// Timeout of a call, including the wait for capacity on the connection.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// A client that reserves units directly at shard leaders.
pub(crate) struct PeerProtocolClient {
    /// One caller per shard that has products.
    callers: Vec<Rc<ShardCaller>>,
    runtime: Runtime,
}

/// State shared by all tasks that call one shard's leader.
struct ShardCaller {
    peers: PeerPool,
    shard: ShardId,
    /// The shard's products. Each has a scoped idempotency key (buyer, route and key), which every request
    /// overwrites in place to avoid allocating.
    products: Vec<(ProductId, RefCell<ScopedIdempotencyKey>)>,
    /// The leader's latest term, and a lower bound on the leader's clock.
    leader_info: Cell<LeaderInfoResponse>,
    /// Sequence number of the next hold.
    next_sequence_number: Cell<u64>,
}

/// What the client does with each chunk of holds once they are granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterHold {
    Keep,
    /// Cancel the holds immediately, so that the number of live holds does not grow.
    Cancel,
}

impl PeerProtocolClient {
    /// Connects to the leaders of the shards that own `products`.
    pub(crate) fn connect(
        cluster: &RunningDeployment,
        products: &[&str],
        shard_count: u16,
    ) -> PeerProtocolClient {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let peers = {
            let _in_runtime = runtime.enter();
            let addresses = (1..).zip(cluster.peer_addresses());
            PeerPool::new(peer::Options::new(CLUSTER_NAME, CLIENT_NODE_ID), addresses)
        };
        let mut by_shard = BTreeMap::<ShardId, Vec<_>>::new();
        for id in products {
            let product = id.parse::<ProductId>().unwrap();
            by_shard
                .entry(product.shard(shard_count))
                .or_default()
                .push((product, scoped_key_template(id).into()));
        }
        let callers = by_shard.into_iter().map(|(shard, products)| {
            let leader_info = Cell::new(runtime.block_on(find_leader(&peers, shard)));
            let (peers, next_sequence_number) = (peers.clone(), Cell::new(0));
            Rc::new(ShardCaller { peers, shard, products, leader_info, next_sequence_number })
        });
        PeerProtocolClient { callers: callers.collect(), runtime }
    }

    /// Sends chunks of hold requests for `duration` from `task_count` concurrent tasks, distributed over the
    /// shards. The result counts each granted hold as a success, and records one latency per chunk.
    pub(crate) fn run_closed_loop(
        &self,
        task_count: usize,
        chunk_size: usize,
        duration: Duration,
        after_hold: AfterHold,
    ) -> LoadResult {
        // Refresh each leader's cached clock. The cache goes stale between runs, and deadlines derived from a
        // stale clock would already have passed.
        for caller in &self.callers {
            caller.leader_info.set(self.runtime.block_on(find_leader(&caller.peers, caller.shard)));
        }
        LoadResult::measure(|result| {
            let (deadline, local_set, mut tasks) =
                (Instant::now() + duration, LocalSet::new(), JoinSet::new());
            for caller in self.callers.iter().cycle().take(task_count) {
                let (caller, result) = (Rc::clone(caller), Rc::clone(&result));
                let run =
                    async move { caller.run_closed_loop(chunk_size, deadline, after_hold, &result).await };
                tasks.spawn_local_on(run, &local_set);
            }
            local_set.block_on(&self.runtime, tasks.join_all());
        })
    }

    /// Creates at least `count` holds and keeps them. Sends more holds if some are rejected, for example by a
    /// node that has just lost leadership.
    pub(crate) fn create_holds(&self, count: usize, chunk_size: usize) {
        let mut missing_count = count;
        self.runtime.block_on(async {
            for caller in self.callers.iter().cycle().take(2 * count.div_ceil(chunk_size)) {
                missing_count = missing_count.saturating_sub(caller.request_hold_chunk(chunk_size).await.1);
                if missing_count == 0 {
                    return;
                }
            }
            panic!("failed to hold {missing_count} of {count} units");
        });
    }
}

impl ShardCaller {
    /// Sends chunks back to back until `deadline` and records the outcomes in `result`.
    async fn run_closed_loop(
        &self,
        chunk_size: usize,
        deadline: Instant,
        after_hold: AfterHold,
        result: &RefCell<LoadResult>,
    ) {
        while let sent_at = Instant::now()
            && sent_at < deadline
        {
            let (first_number, granted_count) = self.request_hold_chunk(chunk_size).await;
            result.borrow_mut().record(sent_at, granted_count as u64, (chunk_size - granted_count) as u64);
            if after_hold == AfterHold::Cancel {
                self.cancel_chunk(first_number, chunk_size).await;
            }
        }
    }

    /// Sends one chunk of holds. Returns the first hold's sequence number and the number granted.
    async fn request_hold_chunk(&self, chunk_size: usize) -> (u64, usize) {
        let first_number =
            self.next_sequence_number.replace(self.next_sequence_number.get() + chunk_size as u64);
        (
            first_number,
            self.send_to_leader((first_number..).take(chunk_size).map(|number| self.reserve_op(number)))
                .await,
        )
    }

    async fn cancel_chunk(&self, first_number: u64, chunk_size: usize) {
        let cancel = |number| {
            let reservation = ReservationId::new(self.shard, ID_TIMESTAMP_MS, number);
            ShardOp::Command(Command::Cancel(Cancel { reservation, buyer: None }), None)
        };
        let cancelled_count = self.send_to_leader((first_number..).take(chunk_size).map(cancel)).await;
        assert_eq!(cancelled_count, chunk_size, "some holds were not cancelled");
    }

    /// Sends `ops` to the leader and returns how many succeeded.
    async fn send_to_leader(&self, ops: impl Iterator<Item = ShardOp<IdempotencyFingerprint>>) -> usize {
        let LeaderInfoResponse { leader_term, now, .. } = self.leader_info.get();
        let not_after = UnixMillis(now.0 + 10_000);
        let request = |op| LeaderRequest { op, leader_term, sent_at: now, not_after };
        let requests: Vec<LeaderRequest> = ops.map(request).collect();
        let body = ForwardRequest { requests, traces: Vec::new(), sender_votes_for_leader: false }.to_bytes();
        let response =
            call_node(&self.peers, leader_term.node, self.shard, call_kind::FORWARD_REQUESTS, body).await;
        let ForwardResponse { leader_info, replies } = codec::decode(&response).unwrap();
        let leader_info = match leader_info {
            Some(leader_info) => leader_info,
            // The node is no longer the leader, which can happen when the machine stalls.
            None => find_leader(&self.peers, self.shard).await,
        };
        self.leader_info
            .set(LeaderInfoResponse { now: leader_info.now.max(self.leader_info.get().now), ..leader_info });
        replies.iter().filter(|reply| matches!(reply, LeaderReply::Done { .. })).count()
    }

    fn reserve_op(&self, number: u64) -> ShardOp<IdempotencyFingerprint> {
        let (product, scoped_key) = &self.products[usize::try_from(number).unwrap() % self.products.len()];
        let (mut scoped_key, digits) = (scoped_key.borrow_mut(), zero_padded_digits(number));
        let ScopedIdempotencyKey { principal, key, .. } = &mut *scoped_key;
        let digits = str::from_utf8(&digits).unwrap();
        for text in [principal, key] {
            text.truncate(1);
            text.push_str(digits);
        }
        let reserve = Reserve {
            reservation: ReservationId::new(self.shard, ID_TIMESTAMP_MS, number),
            order: OrderId::new(self.shard, ID_TIMESTAMP_MS, number),
            product: product.clone(),
            buyer: scoped_key.principal.parse().unwrap(),
            quantity: 1,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
        };
        let command = Command::Reserve(reserve);
        let fingerprint = IdempotencyFingerprint::new(
            &self.leader_info.get().idempotency_hash_secret.0,
            &scoped_key,
            &command,
        );
        ShardOp::Command(command, Some(fingerprint))
    }
}

/// Returns a scoped idempotency key for `product`. Its buyer and key are one-letter prefixes, to which each
/// request appends its sequence number.
fn scoped_key_template(product: &str) -> ScopedIdempotencyKey {
    let route = format!("POST /v1/products/{product}/reservations");
    ScopedIdempotencyKey { principal: "b".to_owned(), route, key: "k".to_owned() }
}

/// Polls the nodes until one responds as the leader of `shard`.
async fn find_leader(peers: &PeerPool, shard: ShardId) -> LeaderInfoResponse {
    loop {
        for node in 1..=3 {
            let response = call_node(peers, node, shard, call_kind::LEADER_INFO, Bytes::new()).await;
            if let Some(leader_info) = codec::decode::<Option<LeaderInfoResponse>>(&response).unwrap() {
                return leader_info;
            }
        }
    }
}

async fn call_node(peers: &PeerPool, node: u64, shard: ShardId, kind: peer::CallKind, body: Bytes) -> Bytes {
    let deadline = tokio::time::Instant::now() + CALL_TIMEOUT;
    peers.call(node, shard.0, kind, body, deadline).await.unwrap()
}
