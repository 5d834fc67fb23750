//! A client that nodes take for one of theirs: it hands holds to a shard's leader as they do, without HTTP.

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

/// No node has this id.
const ID: u64 = 1_000;
/// What `up` calls a cluster.
const CLUSTER: &str = "local";
/// When the ids are from that it makes: they are told apart by their numbers.
const MILLIS: u64 = 1_767_225_600_000;
/// How long an answer may take, with the wait for room on the connection.
const PATIENCE: Duration = Duration::from_secs(60);

/// A client of the leaders of shards, which holds units of products there.
pub struct Insider {
    /// One for each shard that has products.
    callers: Vec<Rc<Caller>>,
    runtime: Runtime,
}

/// What all go by who call the leader of one shard.
struct Caller {
    peers: Peers,
    shard: ShardId,
    /// Each with the scope of the last attempt at it, whose texts are written over for the next.
    products: Vec<(ProductId, RefCell<Scope>)>,
    /// What the leader said last of its leadership, with what time it was there at least.
    told: Cell<Told>,
    /// Every hold has a number of its own.
    next: Cell<u64>,
}

/// What becomes of a chunk of holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    /// They stay.
    Keep,
    /// They are given back at once, so that there are never more than before.
    GiveBack,
}

/// What became of the holds that were asked for.
pub struct Held {
    pub held: u64,
    pub turned_away: u64,
    pub took: Duration,
    /// For a chunk, in microseconds.
    pub waited: Histogram<u64>,
}

impl Insider {
    /// Finds the leaders of those of the cluster's `shards` that `products` are on.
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

    /// Lets so many callers, dealt out among the shards, hand over chunks of holds for as long as `time`, and do that `then` with each.
    pub fn press(&self, callers: usize, chunk: usize, time: Duration, then: Then) -> Held {
        // What was told before a pause is of a time that is long past, and so would the deadlines be.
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

    /// Holds at least so many units, in chunks of `chunk`, and leaves them held. What is turned away, as by a leader that has just
    /// lost its shard, is made up for.
    pub fn hold_all(&self, count: usize, chunk: usize) {
        let mut missing = count;
        self.runtime.block_on(async {
            for caller in self.callers.iter().cycle().take(2 * count.div_ceil(chunk)) {
                missing = missing.saturating_sub(caller.hold(chunk).await.1);
                if missing == 0 {
                    return;
                }
            }
            panic!("of {count} units {missing} could not be held");
        });
    }
}

impl Caller {
    /// Hands over one chunk after the other until `end`, and notes in `load` what became of them.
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

    /// Holds a chunk, the first of which has the number that this gives, with how many were held.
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
        assert_eq!(done, chunk, "some were not given back");
    }

    /// How many of `asks` were done.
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
            // Machines that stand still lose their shards to others.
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

/// That of attempts at a product, with only the first letter of buyer and key.
fn scope(product: &str) -> Scope {
    let route = format!("POST /v1/products/{product}/reservations");
    Scope { principal: "b".to_owned(), route, key: "k".to_owned() }
}

/// What the leader of a shard tells.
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
