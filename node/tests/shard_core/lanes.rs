//! Requests at a lane that has too few units. A lane is one shard's share of a product's stock, and each
//! buyer reserves from one fixed lane, the home lane.
//!
//! The shard under test has lane 0 of two. The test acts as the coordinator, which answers the shard's
//! inquiry for units by moving units or by proving an upper bound on the whole product's available stock.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use engine::command::ActivateRules;
use engine::lane::{LaneView, Transfer};
use engine::lanes::{Demand, Rebalancer, StockBound, home_lane};
use engine::{Command, EditReservation, LogTime, PaymentMode, ProductId, Refusal, Stock};
use node::shard::message::Message;
use node::shard::request::{NotExecutedReason, Reply, Request, ShardOp};

use crate::harness::{Harness, START};
use crate::payments::FakeAdmission;
use crate::{is_done, is_not_executed, is_sold_out};

fn shoe() -> ProductId {
    "shoe".parse().expect("valid id")
}

/// Returns a buyer whose id starts with `name` and whose home lane is lane 0.
fn buyer(name: &str) -> String {
    let is_at_home = |id: &String| home_lane(&shoe(), &id.parse().expect("valid id"), 2) == 0;
    (0..100).map(|suffix| format!("{name}-{suffix}")).find(is_at_home).expect("half of all ids match")
}

fn lane_leader(mut shard: Harness, stock: u64, payment: PaymentMode) -> Harness {
    shard.elect();
    shard.commit_all();
    execute(&mut shard, Command::ActivateRules(ActivateRules { version: 2 }));
    shard.put_with_lanes("shoe", stock, payment, 2);
    shard
}

/// Returns the leader of lane 0, with `stock` units.
fn lane(stock: u64) -> Harness {
    lane_leader(Harness::new(), stock, PaymentMode::External)
}

/// Commits `command`, and any parked requests that it unblocks.
fn execute(shard: &mut Harness, command: Command) {
    shard.submit("command", ShardOp::Command(command, None));
    shard.flush();
    shard.commit_all();
    assert!(is_done(shard.replies.remove("command").as_ref(), false));
}

fn receive_units(shard: &mut Harness, number: u64, units: u64) {
    execute(shard, Command::ReceiveUnits(Transfer { product: shoe(), from: 1, to: 0, number, units }));
}

fn reserve(shard: &mut Harness, name: &'static str, quantity: u32) {
    let op = shard.reserve_op(&buyer(name), "key", quantity);
    shard.submit(name, op);
}

/// Returns proof that the whole product has at most `available` units.
fn bound(available: u64) -> Option<StockBound> {
    let stock = Stock { total: available, available, ..Stock::default() };
    let view =
        LaneView { lane: 0, stock, exported: 0, terms_version: 1, gain_count: 0, neighbours: Vec::new() };
    let (mut rebalancer, views) = (Rebalancer::new(shoe()), [Some(view)]);
    rebalancer.on_round(&views, &[]);
    rebalancer.on_round(&views, &[]).bound
}

/// Answers the oldest request for units, and completes the leadership checks that refusals wait for. Returns
/// the request's demand.
fn answer(shard: &mut Harness, bound: Option<StockBound>) -> Demand {
    let (number, demand) = shard.unit_requests.remove(0);
    shard.handle(Message::UnitsAnswered { product: shoe(), number, bound });
    shard.flush();
    while !shard.pending_checks.is_empty() {
        shard.finish_check(true);
    }
    demand
}

#[test]
fn short_lane_asks_once_and_serves_in_arrival_order() {
    let mut shard = lane(1);
    for (name, quantity) in [("ann", 2), ("bob", 1), ("cyd", 1)] {
        reserve(&mut shard, name, quantity);
    }
    shard.flush();
    shard.flush();
    assert!(shard.proposed.is_empty() && shard.pending_checks.is_empty(), "bob does not overtake ann");
    assert_eq!(shard.unit_requests.len(), 1);
    receive_units(&mut shard, 1, 2);
    assert_eq!(shard.replies.keys().copied().collect::<Vec<_>>(), ["ann", "bob"]);
    assert!(shard.replies.values().all(|reply| is_done(Some(reply), false)));
    assert_eq!(answer(&mut shard, None), Demand { lane: 0, quantity: 2, extra: 2 });
    assert_eq!(answer(&mut shard, bound(0)), Demand { lane: 0, quantity: 1, extra: 0 });
    assert!(is_sold_out(shard.replies.get("cyd")) && shard.unit_requests.is_empty());
}

#[test]
fn bound_refuses_only_larger_requests_that_arrived_before_the_inquiry() {
    let mut shard = lane(0);
    reserve(&mut shard, "ann", 2);
    reserve(&mut shard, "bob", 2);
    shard.flush();
    reserve(&mut shard, "cyd", 2);
    reserve(&mut shard, "dan", 1);
    let retry = shard.reserve_op(&buyer("bob"), "key", 2);
    shard.submit("bob again", retry);
    answer(&mut shard, bound(1));
    assert_eq!(shard.replies.len(), 1, "the bound may be older than bob's retry");
    assert_eq!(shard.replies["ann"], Reply::Refused(Refusal::SoldOut { available: 1, may_return: false }));
    reserve(&mut shard, "eve", 1);
    answer(&mut shard, bound(1));
    assert!(["bob", "bob again", "cyd"].iter().all(|name| is_sold_out(shard.replies.get(name))));
    assert!(!shard.replies.contains_key("dan"), "another lane has a unit for dan");
    reserve(&mut shard, "fay", 1);
    answer(&mut shard, bound(0));
    assert!(is_sold_out(shard.replies.get("eve")) && !shard.replies.contains_key("fay"));

    // A delayed duplicate of a refused request is fenced: it is rejected as superseded, not refused as sold
    // out because of this lane's shortage.
    let op = shard.reserve_op(&buyer("ann"), "key", 2);
    let delayed = Request { sent_at: START, ..shard.request(op) };
    shard.send(delayed, "ann delayed");
    answer(&mut shard, None);
    assert!(is_not_executed(shard.replies.get("ann delayed"), NotExecutedReason::Superseded));
}

#[test]
fn expired_request_unblocks_the_next_and_its_answer_is_ignored() {
    let mut shard = lane(1);
    let op = shard.reserve_op(&buyer("ann"), "key", 2);
    let request = Request { not_after: LogTime(START.0 + 100), ..shard.request(op) };
    shard.send(request, "ann");
    reserve(&mut shard, "bob", 1);
    shard.flush();
    shard.advance_ms(200);
    shard.commit_all();
    assert!(is_not_executed(shard.replies.get("ann"), NotExecutedReason::Expired));
    assert!(is_done(shard.replies.get("bob"), false));
    reserve(&mut shard, "cyd", 1);
    shard.flush();
    answer(&mut shard, bound(0));
    assert!(!shard.replies.contains_key("cyd"));
    shard.handle(Message::LocalLeaderChanged(None));
    assert!(is_not_executed(shard.replies.get("cyd"), NotExecutedReason::NotLeader));
}

#[test]
fn request_without_units_or_proof_ends_halfway_to_its_deadline() {
    let mut shard = lane(0);
    reserve(&mut shard, "ann", 1);
    shard.flush();
    shard.advance_ms(2_400);
    reserve(&mut shard, "bob", 1);
    assert!(shard.pending_checks.is_empty());
    shard.advance_ms(200);
    shard.finish_check(true);
    assert!(is_not_executed(shard.replies.get("ann"), NotExecutedReason::Superseded));
    receive_units(&mut shard, 1, 1);
    assert!(is_done(shard.replies.get("bob"), false));
}

#[test]
fn units_being_sent_are_not_promised_to_a_request() {
    let mut shard = lane(1);
    let send = Command::SendUnits(Transfer { product: shoe(), from: 0, to: 1, number: 1, units: 1 });
    shard.submit("send", ShardOp::Command(send, None));
    reserve(&mut shard, "ann", 1);
    shard.flush();
    assert_eq!(shard.proposed[0].1.proposals.len(), 1);
    shard.commit_all();
    assert_eq!((shard.replies.get("ann"), shard.unit_requests.len()), (None, 1));
}

#[test]
fn shortage_found_when_applying_parks_attempts_and_edits() {
    let mut shard = lane(3);
    let edit = |reservation| {
        let edit = EditReservation { reservation, quantity: Some(2), ..EditReservation::default() };
        ShardOp::Command(Command::EditReservation(Box::new(edit)), None)
    };
    let [ann, bob] = ["ann", "bob"].map(|name| shard.hold(name, &buyer(name), "key"));
    shard.replies.clear();
    // An edit sets no units aside before it commits, so the leader proposes both edits and cyd's request,
    // although only one unit is left.
    shard.submit("ann", edit(ann));
    reserve(&mut shard, "cyd", 1);
    shard.submit("bob", edit(bob));
    reserve(&mut shard, "dan", 1);
    shard.flush();
    shard.commit_all();
    assert_eq!(shard.replies.keys().copied().collect::<Vec<_>>(), ["ann"]);
    receive_units(&mut shard, 1, 2);
    assert!(is_done(shard.replies.get("cyd"), false) && is_done(shard.replies.get("bob"), false));
    answer(&mut shard, bound(0));
    assert!(is_sold_out(shard.replies.get("dan")));

    let mut shard = lane(1);
    let ann = shard.hold("hold", &buyer("ann"), "key");
    shard.submit("ann", edit(ann));
    shard.flush();
    shard.commit_all();
    assert_eq!(answer(&mut shard, bound(0)).quantity, 1, "the edit needs only the added unit");
    assert!(is_sold_out(shard.replies.get("ann")));
}

#[test]
fn purchase_needs_a_payment_slot_once_its_units_arrive() {
    let admission = Arc::<FakeAdmission>::default();
    let shard = Harness::with_payment_admission(Arc::<FakeAdmission>::clone(&admission));
    let mut shard = lane_leader(shard, 0, PaymentMode::Provider);
    shard.purchase("ann", "shoe", &buyer("ann"), "key");
    shard.purchase("bob", "shoe", &buyer("bob"), "key");
    assert_eq!(admission.slots_held(), 0);
    receive_units(&mut shard, 1, 1);
    admission.is_closed.store(true, Ordering::Relaxed);
    receive_units(&mut shard, 2, 1);
    assert!(is_done(shard.replies.get("ann"), false));
    assert!(is_not_executed(shard.replies.get("bob"), NotExecutedReason::Overloaded));
    assert_eq!((admission.slots_held(), shard.available()), (1, 1));
}

#[test]
fn attempt_that_was_refused_before_the_product_existed_is_not_sent_to_its_home_lane() {
    let mut shard = Harness::new();
    shard.elect();
    shard.commit_all();
    execute(&mut shard, Command::ActivateRules(ActivateRules { version: 2 }));
    let is_elsewhere = |id: &String| home_lane(&shoe(), &id.parse().expect("valid id"), 2) == 1;
    let buyer =
        (0..100).map(|suffix| format!("ann-{suffix}")).find(is_elsewhere).expect("half of all ids match");
    let attempt = |shard: &mut Harness, key: &str, sent_at: LogTime| {
        let op = shard.reserve_op(&buyer, key, 1);
        let request = Request { sent_at, ..shard.request(op) };
        shard.send(request, "attempt");
        shard.flush();
        while !shard.pending_checks.is_empty() {
            shard.finish_check(true);
        }
        shard.replies.remove("attempt")
    };
    let sent_at = shard.now();
    assert_eq!(attempt(&mut shard, "refused", sent_at), Some(Reply::Refused(Refusal::NotFound)));
    shard.put_with_lanes("shoe", 5, PaymentMode::External, 2);
    assert!(is_not_executed(attempt(&mut shard, "refused", sent_at).as_ref(), NotExecutedReason::Superseded));
    for _ in 0..2 {
        let reply = attempt(&mut shard, "other", sent_at);
        assert_eq!(
            reply,
            Some(Reply::Refused(Refusal::WrongLane { lanes: 2 })),
            "this refusal fences nothing"
        );
    }
}
