//! Drives a [`ShardCore`] without threads, a runtime or a disk. The test controls commits, leadership checks
//! and time.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::command::{Pay, Purchase, Reserve};
use engine::lanes::LaneDemand;
use engine::saga::PaymentParams;
use engine::{
    Batch, Command, DurationMillis, OrderId, PaymentMode, Query, ReservationId, SaleTerms,
    ScopedIdempotencyKey, Shard, ShardId, UnixMillis,
};
use node::base::log_entry::{self, BatchWithNonce};
use node::replica::actors::expiry::{ExpiryDecision, ExpiryScheduler};
use node::replica::shard::clock::{ClockReading, NodeClockReport};
use node::replica::shard::core::{RandomSeeds, ShardCore};
use node::replica::shard::leader::payment_admission::SharedPaymentAdmission;
use node::replica::shard::message::{BatchLoss, CommittedEntry, ShardAction, ShardMessage};
use node::replica::shard::request::{LeaderReply, LeaderRequest, LeaderTerm, SentAt, ShardOp, ShardSecret};
use node::replica::shard::stats::RequestStage;
use raft::types::{LeaderId, LogId};

const SHARD_SECRET: ShardSecret = ShardSecret([7; 16]);
pub(crate) const START_TIME: UnixMillis = UnixMillis(1_700_000_000_000);

pub(crate) struct ShardHarness {
    pub(crate) core: ShardCore<&'static str>,
    pub(crate) clock_reading: ClockReading,
    pub(crate) leader_term: LeaderTerm,
    pub(crate) proposed_batches: Vec<(u64, Batch)>,
    pub(crate) pending_leadership_checks: Vec<u64>,
    /// One entry for each time that the core, as a follower, asked the leader for the leader's current time.
    pub(crate) leader_time_polls: Vec<LeaderTerm>,
    /// The core's requests for more stock from other shards, each with its request number.
    pub(crate) unit_requests: Vec<(u64, LaneDemand)>,
    pub(crate) replies: BTreeMap<&'static str, LeaderReply>,
    /// The number of events in each `PublishEvents` action. `None` if the core announced new events without
    /// including them.
    pub(crate) published_event_counts: Vec<Option<usize>>,
    /// Recorded latencies as `(stage, microseconds, requests)`.
    pub(crate) stage_latencies: Vec<(RequestStage, u64, usize)>,
    expiry_core: ExpiryScheduler,
    log_index: u64,
    id_counter: u64,
}

impl ShardHarness {
    /// Returns a follower with an empty log.
    pub(crate) fn new() -> ShardHarness {
        ShardHarness {
            core: ShardCore::new(
                Shard::new(ShardId(0)),
                None,
                RandomSeeds { shard_secret: SHARD_SECRET, first_batch_nonce: 100 },
            ),
            clock_reading: ClockReading {
                since_boot_ms: 1_000,
                wall_ms: START_TIME.0,
                since_boot_us: 1_000_000,
            },
            leader_term: LeaderTerm { term: 1, node: 1 },
            proposed_batches: Vec::new(),
            pending_leadership_checks: Vec::new(),
            leader_time_polls: Vec::new(),
            unit_requests: Vec::new(),
            replies: BTreeMap::new(),
            published_event_counts: Vec::new(),
            stage_latencies: Vec::new(),
            expiry_core: ExpiryScheduler::default(),
            log_index: 0,
            id_counter: 0,
        }
    }

    /// Returns a follower that has an empty log and asks `admission` whether a payment may start.
    pub(crate) fn with_payment_admission(admission: SharedPaymentAdmission) -> ShardHarness {
        let harness = ShardHarness::new();
        ShardHarness { core: harness.core.with_payment_admission(admission), ..harness }
    }

    /// Returns a ready leader with a product `shoe` of `stock` units.
    pub(crate) fn leader_with_stock(stock: u64) -> ShardHarness {
        let mut harness = ShardHarness::new();
        harness.become_leader();
        harness.commit_all();
        harness.put_product("shoe", stock);
        harness
    }

    pub(crate) fn handle_message(&mut self, message: ShardMessage<&'static str>) {
        let mut actions = Vec::new();
        self.core.on_message(self.clock_reading, message, &mut actions);
        self.record_actions(actions);
    }

    pub(crate) fn flush(&mut self) {
        let mut actions = Vec::new();
        self.core.flush(self.clock_reading, &mut actions);
        self.record_actions(actions);
    }

    fn record_actions(&mut self, actions: Vec<ShardAction<&'static str>>) {
        for action in actions {
            match action {
                ShardAction::Propose { nonce, payload, .. } => {
                    let decoded = log_entry::decode(&payload.bytes).expect("the proposed entry decodes");
                    assert_eq!(decoded.nonce, nonce);
                    self.proposed_batches.push((nonce, decoded.batch));
                }
                ShardAction::CheckLeadership { check_number, .. } => {
                    self.pending_leadership_checks.push(check_number)
                }
                ShardAction::PollLeaderTime(leader_term) => self.leader_time_polls.push(leader_term),
                ShardAction::Reply(name, reply) => {
                    assert!(self.replies.insert(name, reply).is_none(), "{name} received two replies");
                }
                ShardAction::RecordStage { stage, elapsed_us, request_count: requests } => {
                    self.stage_latencies.push((stage, elapsed_us, requests))
                }
                ShardAction::PublishEvents(events) => {
                    self.published_event_counts.push(events.map(|events| events.len()))
                }
                ShardAction::RequestUnits { request_number, demand, .. } => {
                    self.unit_requests.push((request_number, demand))
                }
                ShardAction::PollNodeTimes => {}
            }
        }
    }

    /// Elects this node, applies the term's first entry and starts the leader's clock.
    pub(crate) fn become_leader(&mut self) {
        self.handle_message(ShardMessage::LeaderChanged(Some(self.leader_term)));
        self.handle_message(ShardMessage::LocalLeaderChanged(Some(self.leader_term)));
        self.commit_blank_entry();
        let now = UnixMillis(self.clock_reading.wall_ms);
        self.handle_message(ShardMessage::NodeTimes(vec![NodeClockReport { estimate: None, wall: now }]));
        self.flush();
    }

    pub(crate) fn install_snapshot(&mut self, engine: Shard) {
        let applied = self.next_log_id();
        let mut actions = Vec::new();
        self.core.install_snapshot(self.clock_reading, engine, applied, &mut actions);
        self.record_actions(actions);
    }

    pub(crate) fn commit_blank_entry(&mut self) {
        let log_id = self.next_log_id();
        self.handle_message(ShardMessage::Committed(vec![CommittedEntry { log_id, batch: None }]));
    }

    fn next_log_id(&mut self) -> LogId {
        self.log_index += 1;
        LogId::new(LeaderId::from(self.leader_term), self.log_index)
    }

    pub(crate) fn commit_oldest_proposal(&mut self) {
        let (nonce, batch) = self.proposed_batches.remove(0);
        let log_id = self.next_log_id();
        self.handle_message(ShardMessage::Committed(vec![CommittedEntry {
            log_id,
            batch: Some(Arc::new(BatchWithNonce { nonce, batch })),
        }]));
        self.flush();
    }

    /// Like [`ShardHarness::commit_oldest_proposal`], but discards the replies.
    pub(crate) fn commit_without_replies(&mut self) {
        let (nonce, batch) = self.proposed_batches.remove(0);
        let log_id = self.next_log_id();
        let mut actions = Vec::new();
        let committed = CommittedEntry { log_id, batch: Some(Arc::new(BatchWithNonce { nonce, batch })) };
        self.core.on_message(self.clock_reading, ShardMessage::Committed(vec![committed]), &mut actions);
        actions.retain(|action| !matches!(action, ShardAction::Reply(..)));
        self.core.flush(self.clock_reading, &mut actions);
        self.record_actions(actions);
    }

    pub(crate) fn commit_all(&mut self) {
        while !self.proposed_batches.is_empty() {
            self.commit_oldest_proposal();
        }
    }

    /// Reports the oldest proposal as lost.
    pub(crate) fn lose_oldest_proposal(&mut self, loss: BatchLoss) {
        let (nonce, _) = self.proposed_batches.remove(0);
        self.handle_message(ShardMessage::BatchLost { nonce, loss });
        self.flush();
    }

    /// Completes the oldest leadership check.
    pub(crate) fn finish_leadership_check(&mut self, is_leader: bool) {
        let check_number = self.pending_leadership_checks.remove(0);
        self.handle_message(ShardMessage::LeadershipCheckFinished {
            check_number,
            leader_term: self.leader_term,
            is_leader,
        });
        self.flush();
    }

    pub(crate) fn advance_ms(&mut self, millis: u64) {
        self.clock_reading.since_boot_ms += millis;
        self.clock_reading.wall_ms += millis;
        self.clock_reading.since_boot_us += 1_000 * millis;
        self.handle_message(ShardMessage::Tick);
        if self.poll_expiry().is_some_and(|decision| decision.should_advance_time) {
            self.handle_message(ShardMessage::AdvanceTime);
        }
        self.flush();
    }

    pub(crate) fn poll_expiry(&mut self) -> Option<ExpiryDecision> {
        let now = self.core.leader_info()?.clock.now(self.clock_reading);
        Some(self.expiry_core.poll(self.clock_reading, now, self.core.timer_deadlines()?))
    }

    pub(crate) fn now(&self) -> UnixMillis {
        self.core.log_time(self.clock_reading)
    }

    pub(crate) fn put_product(&mut self, product: &str, stock: u64) {
        self.put_product_with_payment(product, stock, PaymentMode::External);
    }

    pub(crate) fn put_product_with_payment(&mut self, product: &str, stock: u64, payment: PaymentMode) {
        self.put_product_with_lanes(product, stock, payment, 1);
    }

    /// Creates or updates a product whose stock is split over `lane_count` shards.
    pub(crate) fn put_product_with_lanes(
        &mut self,
        product: &str,
        stock: u64,
        payment_mode: PaymentMode,
        lane_count: u16,
    ) {
        let terms = SaleTerms {
            name: "Shoe".parse().expect("valid value"),
            price: engine::Money { amount: 100, currency: "usd".parse().expect("valid value") },
            stock,
            max_per_buyer: 2,
            max_per_buyer_in_group: None,
            hold_duration: DurationMillis::from_secs(60),
            opens_at: UnixMillis(0),
            closes_at: None,
            payment_mode,
            lane_count,
        };
        let put = engine::command::PutProduct {
            product: product.parse().expect("valid value"),
            terms,
            if_revision: None,
        };
        self.submit_op("put", ShardOp::Command(Command::PutProduct(Box::new(put)), None));
        self.flush();
        self.commit_all();
        assert!(matches!(self.replies.remove("put"), Some(LeaderReply::Done { .. })));
    }

    pub(crate) fn build_request(&mut self, op: ShardOp) -> LeaderRequest {
        let sent_at = self.now();
        let op = op.with_fingerprinted_key(SHARD_SECRET);
        LeaderRequest {
            op,
            leader_term: self.leader_term,
            is_minimal: Default::default(),
            extension: Default::default(),
            sent_at: SentAt(sent_at),
            not_after: sent_at.after(DurationMillis::from_secs(5)),
        }
    }

    /// Delivers a single request. Its reply is stored under `reply_name`.
    pub(crate) fn deliver_request(&mut self, request: LeaderRequest, reply_name: &'static str) {
        self.handle_message(ShardMessage::Requests {
            arrived_at_us: self.clock_reading.since_boot_us,
            is_leadership_confirmed: false,
            requests: vec![(request, reply_name)],
        });
    }

    pub(crate) fn submit_op(&mut self, reply_name: &'static str, op: ShardOp) {
        let request = self.build_request(op);
        self.deliver_request(request, reply_name);
    }

    /// Requests one unit of `shoe` for `buyer`. The reply is stored under `reply_name`.
    pub(crate) fn reserve(&mut self, reply_name: &'static str, buyer: &str, key: &str) {
        let op = self.reserve_op(buyer, key, 1);
        self.submit_op(reply_name, op);
    }

    pub(crate) fn reserve_op(&mut self, buyer: &str, key: &str, quantity: u32) -> ShardOp {
        self.id_counter += 1;
        let reserve = Reserve {
            reservation: ReservationId::new(ShardId(0), START_TIME.0, self.id_counter),
            order: OrderId::new(ShardId(0), START_TIME.0, self.id_counter),
            product: "shoe".parse().expect("valid value"),
            buyer: buyer.parse().expect("valid value"),
            quantity,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
            extras: Default::default(),
        };
        let scoped_key = ScopedIdempotencyKey {
            principal: buyer.into(),
            route: "POST /v1/products/shoe/reservations".into(),
            key: key.into(),
        };
        ShardOp::Command(Command::Reserve(reserve), Some(scoped_key))
    }

    /// Sends one request that both reserves a unit of `product` and pays through the payment provider.
    pub(crate) fn purchase(&mut self, reply_name: &'static str, product: &str, buyer: &str, key: &str) {
        let ShardOp::Command(Command::Reserve(reserve), Some(scoped_key)) = self.reserve_op(buyer, key, 1)
        else {
            unreachable!("expected a reserve command with a key");
        };
        let reserve = Reserve { product: product.parse().expect("valid value"), ..reserve };
        let command = Command::Purchase(Box::new(Purchase { reserve, params: payment_params() }));
        self.submit_op(reply_name, ShardOp::Command(command, Some(scoped_key)));
    }

    /// Reserves one unit of `shoe`, commits the reservation and returns its id.
    pub(crate) fn reserve_and_commit(
        &mut self,
        reply_name: &'static str,
        buyer: &str,
        key: &str,
    ) -> ReservationId {
        self.reserve(reply_name, buyer, key);
        let reservation = ReservationId::new(ShardId(0), START_TIME.0, self.id_counter);
        self.flush();
        self.commit_all();
        reservation
    }

    /// Requests payment of `reservation` through the payment provider.
    pub(crate) fn pay(
        &mut self,
        reply_name: &'static str,
        reservation: ReservationId,
        buyer: &str,
        key: &str,
    ) {
        self.id_counter += 1;
        let pay = Pay {
            reservation,
            buyer: Some(buyer.parse().expect("valid value")),
            order: OrderId::new(ShardId(0), START_TIME.0, self.id_counter),
            params: payment_params(),
        };
        let scoped_key = ScopedIdempotencyKey {
            principal: buyer.into(),
            route: "POST /v1/reservations/payment".into(),
            key: key.into(),
        };
        self.submit_op(reply_name, ShardOp::Command(Command::Pay(Box::new(pay)), Some(scoped_key)));
    }

    pub(crate) fn query_product(&mut self, reply_name: &'static str) {
        self.submit_op(reply_name, ShardOp::Query(Query::Product("shoe".parse().expect("valid value"))));
    }

    pub(crate) fn available_units(&self) -> u64 {
        let product = "shoe".parse().expect("valid value");
        self.core.engine().product(&product).expect("the product exists").stock.available
    }
}

/// Returns the payment parameters that all test buyers use.
fn payment_params() -> PaymentParams {
    PaymentParams {
        account: "main".parse().expect("valid value"),
        options: Default::default(),
        method: "pm_card_visa".parse().expect("valid value"),
        return_url: None,
    }
}
