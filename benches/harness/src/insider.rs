//! A client that uses the peer protocol to send holds directly to shard leaders, bypassing HTTP.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::command::{Cancel, Reserve};
use engine::{Command, Fingerprint, LogTime, OrderId, ProductId, ReservationId, Scope, ShardId, codec};
use hdrhistogram::Histogram;
use raft::call;
use raft::peer::{self, Peers};
use raft::route::{Forward, ForwardReply};
use raft::shard::request::{Ask, Reply, Request};
use raft::shard::standing::Told;
use tokio::runtime::Runtime;
use tokio::task::{JoinSet, LocalSet};

use crate::load::digits;
use crate::server::Server;

/// The client's node id, which no real node uses.
const ID: u64 = 1_000;
/// The cluster name that `flashsale up` uses.
const CLUSTER: &str = "local";
/// Fixed timestamp for generated ids, which differ only in their sequence number.
const MILLIS: u64 = 1_767_225_600_000;
/// Timeout of a call, including the wait for capacity on the connection.
const PATIENCE: Duration = Duration::from_secs(60);

/// A client that reserves units directly at shard leaders.
pub struct Insider {
    /// One per shard that has products.
    callers: Vec<Rc<Caller>>,
    runtime: Runtime,
}

/// State shared by all tasks that call one shard's leader.
struct Caller {
    peers: Peers,
    shard: ShardId,
    /// Each product with an idempotency scope whose strings are overwritten for every attempt, to avoid
    /// allocating.
    products: Vec<(ProductId, RefCell<Scope>)>,
    /// The leader's latest term and a lower bound on its log time.
    told: Cell<Told>,
    /// Sequence number of the next hold.
    next: Cell<u64>,
}

/// The action taken after a chunk of holds is granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    /// Keep the holds.
    Keep,
    /// Cancel the holds immediately, so that the number of live holds does not grow.
    GiveBack,
}

/// The result of a load run.
pub struct Held {
    pub held: u64,
    pub turned_away: u64,
    pub took: Duration,
    /// Latency per chunk, in microseconds.
    pub waited: Histogram<u64>,
}

impl Insider {
    /// Connects to the leaders of the shards that own `products`. `shards` is the cluster's shard count.
    pub fn of(cluster: &Server, products: &[&str], shards: u16) -> Insider {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let addresses: Vec<SocketAddr> = cluster.peers();
        let peers = {
            let _in_runtime = runtime.enter();
            let addresses = (1..).zip(addresses.iter().map(SocketAddr::to_string));
            Peers::new(peer::Options::new(CLUSTER, ID), addresses)
        };
        let mut by_shard = BTreeMap::<ShardId, Vec<_>>::new();
        for id in products {
            let product = id.parse().unwrap();
            by_shard
                .entry(ShardId::of_product(&product, shards))
                .or_default()
                .push((product, scope(id).into()));
        }
        let callers = by_shard.into_iter().map(|(shard, products)| {
            let told = Cell::new(runtime.block_on(leader(&peers, shard)));
            Rc::new(Caller { peers: peers.clone(), shard, products, told, next: Cell::new(0) })
        });
        Insider { callers: callers.collect(), runtime }
    }

    /// Sends chunks of holds for `duration` from `callers` concurrent tasks, distributed over the shards.
    pub fn press(&self, callers: usize, chunk: usize, time: Duration, then: Then) -> Held {
        // Refresh the cached log time. After a pause it is stale, and deadlines derived from it would already
        // have passed.
        for caller in &self.callers {
            caller.told.set(self.runtime.block_on(leader(&caller.peers, caller.shard)));
        }
        let began = Instant::now();
        let load = Held { held: 0, turned_away: 0, took: time, waited: Histogram::new(3).unwrap() };
        let (load, local) = (Rc::new(RefCell::new(load)), LocalSet::new());
        let mut calling = JoinSet::new();
        for caller in self.callers.iter().cycle().take(callers) {
            let (caller, load) = (Rc::clone(caller), Rc::clone(&load));
            calling
                .spawn_local_on(async move { caller.press(chunk, began + time, then, &load).await }, &local);
        }
        local.block_on(&self.runtime, calling.join_all());
        Held { took: began.elapsed(), ..Rc::into_inner(load).unwrap().into_inner() }
    }

    /// Creates at least `count` holds in chunks of `chunk` and keeps them. Replaces holds that are rejected,
    /// for example by a leader that just lost its shard.
    pub fn hold_all(&self, count: usize, chunk: usize) {
        let mut missing = count;
        self.runtime.block_on(async {
            for caller in self.callers.iter().cycle().take(2 * count.div_ceil(chunk)) {
                missing = missing.saturating_sub(caller.hold(chunk).await.1);
                if missing == 0 {
                    return;
                }
            }
            panic!("failed to hold {missing} of {count} units");
        });
    }
}

impl Caller {
    /// Sends chunks back to back until `deadline` and records the outcomes in `result`.
    async fn press(&self, chunk: usize, end: Instant, then: Then, load: &RefCell<Held>) {
        while let asked = Instant::now()
            && asked < end
        {
            let (first, held) = self.hold(chunk).await;
            let waited = u64::try_from(asked.elapsed().as_micros()).unwrap();
            {
                let mut load = load.borrow_mut();
                load.held += held as u64;
                load.turned_away += (chunk - held) as u64;
                load.waited.record(waited).unwrap();
            }
            if then == Then::GiveBack {
                self.give_back(first, chunk).await;
            }
        }
    }

    /// Sends one chunk of holds. Returns the first hold's sequence number and the number granted.
    async fn hold(&self, chunk: usize) -> (u64, usize) {
        let first = self.next.replace(self.next.get() + chunk as u64);
        (first, self.ask((first..).take(chunk).map(|number| self.reserve(number))).await)
    }

    async fn give_back(&self, first: u64, chunk: usize) {
        let cancel = |number| {
            let reservation = ReservationId::new(self.shard, MILLIS, number);
            Ask::Command(Command::Cancel(Cancel { reservation, buyer: None }), None)
        };
        let done = self.ask((first..).take(chunk).map(cancel)).await;
        assert_eq!(done, chunk, "some holds were not cancelled");
    }

    /// Sends `ops` to the leader and returns how many succeeded.
    async fn ask(&self, asks: impl Iterator<Item = Ask<Fingerprint>>) -> usize {
        let Told { leadership, now, .. } = self.told.get();
        let not_after = LogTime(now.0 + 10_000);
        let request = |ask| Request { ask, leadership, sent_at: now, not_after };
        let requests: Vec<Request> = asks.map(request).collect();
        let body = Forward { requests, traces: Vec::new(), vouched: false }.encoded();
        let answer = call(&self.peers, leadership.node, self.shard, call::FORWARD, body).await;
        let ForwardReply { told, replies } = codec::decode(&answer).unwrap();
        let told = match told {
            Some(told) => told,
            // The node is no longer the leader, which can happen when the machine stalls.
            None => leader(&self.peers, self.shard).await,
        };
        self.told.set(Told { now: told.now.max(self.told.get().now), ..told });
        replies.iter().filter(|reply| matches!(reply, Reply::Done { .. })).count()
    }

    fn reserve(&self, number: u64) -> Ask<Fingerprint> {
        let (product, scope) = &self.products[usize::try_from(number).unwrap() % self.products.len()];
        let (mut scope, digits) = (scope.borrow_mut(), digits(number));
        let Scope { principal, key, .. } = &mut *scope;
        let digits = str::from_utf8(&digits).unwrap();
        for text in [principal, key] {
            text.truncate(1);
            text.push_str(digits);
        }
        let reserve = Reserve {
            reservation: ReservationId::new(self.shard, MILLIS, number),
            order: OrderId::new(self.shard, MILLIS, number),
            product: product.clone(),
            buyer: scope.principal.parse().unwrap(),
            quantity: 1,
            metadata: Default::default(),
            reference: None,
            purchase: false,
        };
        let command = Command::Reserve(reserve);
        let key = Fingerprint::of(&self.told.get().secret.0, &scope, &command);
        Ask::Command(command, Some(key))
    }
}

/// Returns an idempotency scope for attempts on `product`, with only the one-letter prefixes of the buyer and
/// key.
fn scope(product: &str) -> Scope {
    let route = format!("POST /v1/products/{product}/reservations");
    Scope { principal: "b".to_owned(), route, key: "k".to_owned() }
}

/// Polls the nodes until one responds as the leader of `shard`.
async fn leader(peers: &Peers, shard: ShardId) -> Told {
    loop {
        for node in 1..=3 {
            let asked = call(peers, node, shard, call::STANDING, Bytes::new()).await;
            if let Some(told) = codec::decode::<Option<Told>>(&asked).unwrap() {
                return told;
            }
        }
    }
}

async fn call(peers: &Peers, node: u64, shard: ShardId, kind: peer::CallKind, body: Bytes) -> Bytes {
    let deadline = tokio::time::Instant::now() + PATIENCE;
    peers.call(node, shard.0, kind, body, deadline).await.unwrap()
}
