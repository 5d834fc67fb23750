//! Drives a shard's core without threads, runtime or disk. The test controls commits, leadership checks and
//! time.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::command::{Pay, Purchase, Reserve};
use engine::saga::Means;
use engine::{
    Batch, Command, Description, LogTime, OrderId, PaymentMode, Query, ReservationId, Scope, Shard, ShardId,
    Span,
};
use raft::entry::{self, Numbered};
use raft::shard::clock::{Moment, NodeTime};
use raft::shard::core::{Core, Randomness};
use raft::shard::gate::SharedGate;
use raft::shard::message::{Action, Committed, Message};
use raft::shard::request::{Ask, Leadership, Reply, Request};
use raft::shard::standing::Secret;
use raft::shard::stats::Stage;
use raft::types::{LeaderId, LogId};

const SECRET: Secret = Secret([7; 16]);
/// The initial time.
pub(crate) const START: LogTime = LogTime(1_700_000_000_000);

pub(crate) struct Harness {
    pub(crate) core: Core<&'static str>,
    pub(crate) at: Moment,
    pub(crate) leadership: Leadership,
    pub(crate) proposed: Vec<(u64, Batch)>,
    pub(crate) rounds: Vec<u64>,
    /// Leader terms whose leader the core wants to poll for log time.
    pub(crate) listens: Vec<Leadership>,
    pub(crate) replies: BTreeMap<&'static str, Reply>,
    /// Number of events in each publish action, or `None` if they were not collected.
    pub(crate) published: Vec<Option<usize>>,
    /// Recorded latencies as `(stage, microseconds, attempts)`.
    pub(crate) passed: Vec<(Stage, u64, usize)>,
    index: u64,
    random: u64,
}

impl Harness {
    /// Returns a follower with an empty log.
    pub(crate) fn new() -> Harness {
        Harness {
            core: Core::new(Shard::new(ShardId(0)), None, Randomness { secret: SECRET, nonce: 100 }),
            at: Moment { boot: 1_000, wall: START.0, micros: 1_000_000 },
            leadership: Leadership { term: 1, node: 1 },
            proposed: Vec::new(),
            rounds: Vec::new(),
            listens: Vec::new(),
            replies: BTreeMap::new(),
            published: Vec::new(),
            passed: Vec::new(),
            index: 0,
            random: 0,
        }
    }

    /// Returns a follower with an empty log that supports rules versions up to `version_max`.
    pub(crate) fn knowing(known: u16) -> Harness {
        let randomness = Randomness { secret: SECRET, nonce: 100 };
        Harness { core: Core::new(Shard::new(ShardId(0)).knowing(known), None, randomness), ..Harness::new() }
    }

    /// Returns a follower with an empty log that uses `admission` for payments.
    pub(crate) fn behind(gate: SharedGate) -> Harness {
        let harness = Harness::new();
        Harness { core: harness.core.with_gate(gate), ..harness }
    }

    /// Returns a ready leader with a product `shoe` of `stock` units.
    pub(crate) fn leading(stock: u64) -> Harness {
        let mut harness = Harness::new();
        harness.elect();
        harness.commit_all();
        harness.put("shoe", stock);
        harness
    }

    pub(crate) fn tell(&mut self, message: Message<&'static str>) {
        let mut actions = Vec::new();
        self.core.on_message(self.at, message, &mut actions);
        self.take(actions);
    }

    pub(crate) fn flush(&mut self) {
        let mut actions = Vec::new();
        self.core.flush(self.at, &mut actions);
        self.take(actions);
    }

    fn take(&mut self, actions: Vec<Action<&'static str>>) {
        for action in actions {
            match action {
                Action::Propose { nonce, entry, .. } => {
                    let numbered = entry::decode(&entry.bytes).expect("the proposed entry decodes");
                    assert_eq!(numbered.nonce, nonce);
                    self.proposed.push((nonce, numbered.batch));
                }
                Action::Confirm { round, .. } => self.rounds.push(round),
                Action::Listen(leadership) => self.listens.push(leadership),
                Action::Reply(name, reply) => {
                    assert!(self.replies.insert(name, reply).is_none(), "{name} received two replies");
                }
                Action::Passed { stage, micros, attempts } => self.passed.push((stage, micros, attempts)),
                Action::Publish(events) => self.published.push(events.map(|events| events.len())),
                Action::Estimate => {}
            }
        }
    }

    /// Elects this node, applies the term's first entry and anchors the clock.
    pub(crate) fn elect(&mut self) {
        self.tell(Message::Follows(Some(self.leadership)));
        self.tell(Message::Leadership(Some(self.leadership)));
        self.commit_blank();
        let now = LogTime(self.at.wall);
        self.tell(Message::Estimates(vec![NodeTime { led: None, wall: now }]));
        self.flush();
    }

    /// Installs `engine` as a snapshot.
    pub(crate) fn install(&mut self, engine: Shard) {
        let applied = self.next_log_id();
        let mut actions = Vec::new();
        self.core.install(self.at, engine, applied, &mut actions);
        self.take(actions);
    }

    pub(crate) fn commit_blank(&mut self) {
        let log_id = self.next_log_id();
        self.tell(Message::Committed(vec![Committed { log_id, batch: None }]));
    }

    fn next_log_id(&mut self) -> LogId {
        self.index += 1;
        LogId::new(LeaderId::from(self.leadership), self.index)
    }

    /// Commits the oldest proposal.
    pub(crate) fn commit(&mut self) {
        let (nonce, batch) = self.proposed.remove(0);
        let log_id = self.next_log_id();
        self.tell(Message::Committed(vec![Committed {
            log_id,
            batch: Some(Arc::new(Numbered { nonce, batch })),
        }]));
        self.flush();
    }

    /// Like [`Harness::commit`], but discards the replies.
    pub(crate) fn commit_quietly(&mut self) {
        let (nonce, batch) = self.proposed.remove(0);
        let log_id = self.next_log_id();
        let mut actions = Vec::new();
        let committed = Committed { log_id, batch: Some(Arc::new(Numbered { nonce, batch })) };
        self.core.on_message(self.at, Message::Committed(vec![committed]), &mut actions);
        actions.retain(|action| !matches!(action, Action::Reply(..)));
        self.core.flush(self.at, &mut actions);
        self.take(actions);
    }

    pub(crate) fn commit_all(&mut self) {
        while !self.proposed.is_empty() {
            self.commit();
        }
    }

    /// Reports the oldest proposal as lost.
    pub(crate) fn lose(&mut self, certainly: bool) {
        let (nonce, _) = self.proposed.remove(0);
        self.tell(Message::Lost { nonce, certainly });
        self.flush();
    }

    /// Completes the oldest leadership check.
    pub(crate) fn confirm(&mut self, led: bool) {
        let round = self.rounds.remove(0);
        self.tell(Message::Confirmed { round, leadership: self.leadership, led });
        self.flush();
    }

    pub(crate) fn pass(&mut self, millis: u64) {
        self.at.boot += millis;
        self.at.wall += millis;
        self.at.micros += 1_000 * millis;
        self.tell(Message::Tick);
        self.flush();
    }

    pub(crate) fn now(&self) -> LogTime {
        self.core.log_time(self.at)
    }

    pub(crate) fn put(&mut self, product: &str, stock: u64) {
        self.put_paid(product, stock, PaymentMode::External);
    }

    pub(crate) fn put_paid(&mut self, product: &str, stock: u64, payment: PaymentMode) {
        let description = Description {
            name: "Shoe".parse().expect("valid value"),
            price: engine::Money { amount: 100, currency: "usd".parse().expect("valid value") },
            stock,
            max_per_buyer: 2,
            max_per_buyer_in_group: None,
            hold: Span::from_secs(60),
            opens_at: LogTime(0),
            closes_at: None,
            payment,
            lanes: 1,
        };
        let put = engine::command::PutProduct {
            product: product.parse().expect("valid value"),
            description,
            if_revision: None,
        };
        self.ask("put", Ask::Command(Command::PutProduct(Box::new(put)), None));
        self.flush();
        self.commit_all();
        assert!(matches!(self.replies.remove("put"), Some(Reply::Done { .. })));
    }

    pub(crate) fn request(&mut self, ask: Ask) -> Request {
        let sent_at = self.now();
        let ask = ask.sealed(SECRET);
        Request { ask, leadership: self.leadership, sent_at, not_after: sent_at.after(Span::from_secs(5)) }
    }

    /// Delivers a single request. Its reply is stored under `name`.
    pub(crate) fn send(&mut self, request: Request, name: &'static str) {
        self.tell(Message::Requests {
            arrived: self.at.micros,
            confirmed: false,
            requests: vec![(request, name)],
        });
    }

    pub(crate) fn ask(&mut self, name: &'static str, ask: Ask) {
        let request = self.request(ask);
        self.send(request, name);
    }

    /// Requests one unit of `shoe` for `buyer`. The reply is stored under `name`.
    pub(crate) fn reserve(&mut self, name: &'static str, buyer: &str, key: &str) {
        let ask = self.reserve_ask(buyer, key, 1);
        self.ask(name, ask);
    }

    pub(crate) fn reserve_ask(&mut self, buyer: &str, key: &str, quantity: u32) -> Ask {
        self.random += 1;
        let reserve = Reserve {
            reservation: ReservationId::new(ShardId(0), START.0, self.random),
            order: OrderId::new(ShardId(0), START.0, self.random),
            product: "shoe".parse().expect("valid value"),
            buyer: buyer.parse().expect("valid value"),
            quantity,
            metadata: Default::default(),
            reference: None,
            purchase: false,
        };
        let scope = Scope {
            principal: buyer.into(),
            route: "POST /v1/products/shoe/reservations".into(),
            key: key.into(),
        };
        Ask::Command(Command::Reserve(reserve), Some(scope))
    }

    /// Requests one unit of `product`, to be paid through the provider in the same step.
    pub(crate) fn purchase(&mut self, name: &'static str, product: &str, buyer: &str, key: &str) {
        let Ask::Command(Command::Reserve(reserve), Some(scope)) = self.reserve_ask(buyer, key, 1) else {
            unreachable!("expected a reserve command with a key");
        };
        let reserve = Reserve { product: product.parse().expect("valid value"), ..reserve };
        let command = Command::Purchase(Box::new(Purchase { reserve, means: means() }));
        self.ask(name, Ask::Command(command, Some(scope)));
    }

    /// Reserves one unit of `shoe`, commits the reservation and returns its id.
    pub(crate) fn hold(&mut self, name: &'static str, buyer: &str, key: &str) -> ReservationId {
        self.reserve(name, buyer, key);
        let reservation = ReservationId::new(ShardId(0), START.0, self.random);
        self.flush();
        self.commit_all();
        reservation
    }

    /// Requests payment of `reservation` through the provider.
    pub(crate) fn pay(&mut self, name: &'static str, reservation: ReservationId, buyer: &str, key: &str) {
        self.random += 1;
        let pay = Pay {
            reservation,
            buyer: Some(buyer.parse().expect("valid value")),
            order: OrderId::new(ShardId(0), START.0, self.random),
            means: means(),
        };
        let scope =
            Scope { principal: buyer.into(), route: "POST /v1/reservations/payment".into(), key: key.into() };
        self.ask(name, Ask::Command(Command::Pay(Box::new(pay)), Some(scope)));
    }

    pub(crate) fn query(&mut self, name: &'static str) {
        self.ask(name, Ask::Query(Query::Product("shoe".parse().expect("valid value"))));
    }

    pub(crate) fn available(&self) -> u64 {
        let product = "shoe".parse().expect("valid value");
        self.core.engine().product(&product).expect("the product exists").stock.available
    }
}

/// Returns the payment parameters that all test buyers use.
fn means() -> Means {
    Means {
        account: "main".parse().expect("valid value"),
        method: "pm_card_visa".parse().expect("valid value"),
        return_url: None,
    }
}
