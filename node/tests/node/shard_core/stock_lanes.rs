//! Tests reservation requests at a stock lane that has too few units. Each buyer reserves from one fixed
//! lane, the home lane.
//!
//! The shard under test has lane 0 of two. When it runs short, it requests units from the other lane. The
//! test answers by transferring units, or by proving an upper bound on the whole product's available stock.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use engine::lane::{LaneTransfer, LaneView};
use engine::lanes::{LaneDemand, Rebalancer, StockBound, home_lane};
use engine::{Command, EditReservation, PaymentMode, ProductId, Refusal, Stock, UnixMillis};
use node::replica::shard::message::ShardMessage;
use node::replica::shard::request::{LeaderReply, LeaderRequest, NotExecutedReason, SentAt, ShardOp};

use crate::shard_core::harness::{START_TIME, ShardHarness};
use crate::shard_core::payments::FakePaymentAdmission;
use crate::shard_core::{is_done, is_not_executed, is_sold_out};

fn shoe_id() -> ProductId {
    "shoe".parse().expect("valid id")
}

/// Returns a buyer whose id starts with `name` and whose home lane is lane 0.
fn buyer_in_lane_0(name: &str) -> String {
    let is_in_lane_0 = |id: &String| home_lane(&shoe_id(), &id.parse().expect("valid id"), 2) == 0;
    (0..100).map(|suffix| format!("{name}-{suffix}")).find(is_in_lane_0).expect("half of all ids match")
}

fn make_lane_leader(mut shard: ShardHarness, stock_units: u64, payment: PaymentMode) -> ShardHarness {
    shard.become_leader();
    shard.commit_all();
    shard.put_product_with_lanes("shoe", stock_units, payment, 2);
    shard
}

/// Returns the leader of lane 0, with `stock_units` units.
fn lane_leader_with_stock(stock_units: u64) -> ShardHarness {
    make_lane_leader(ShardHarness::new(), stock_units, PaymentMode::External)
}

/// Commits `command`, and any waiting requests that it unblocks.
fn commit_command(shard: &mut ShardHarness, command: Command) {
    shard.submit_op("command", ShardOp::Command(command, None));
    shard.flush();
    shard.commit_all();
    assert!(is_done(shard.replies.remove("command").as_ref(), false));
}

fn receive_units(shard: &mut ShardHarness, transfer_number: u64, units: u64) {
    commit_command(
        shard,
        Command::ReceiveUnits(LaneTransfer {
            product: shoe_id(),
            from: 1,
            to: 0,
            number: transfer_number,
            units,
        }),
    );
}

fn reserve(shard: &mut ShardHarness, request_name: &'static str, quantity: u32) {
    let op = shard.reserve_op(&buyer_in_lane_0(request_name), "key", quantity);
    shard.submit_op(request_name, op);
}

/// Returns proof that the whole product has at most `available` units.
fn proven_stock_bound(available: u64) -> Option<StockBound> {
    let stock = Stock { total: available, available, ..Stock::default() };
    let view = LaneView {
        lane: 0,
        stock,
        net_exported_units: 0,
        sync_version: 1,
        stock_increase_count: 0,
        transfer_states: Vec::new(),
    };
    let (mut rebalancer, views) = (Rebalancer::new(shoe_id()), [Some(view)]);
    rebalancer.plan_from_reads(&views, &[]);
    rebalancer.plan_from_reads(&views, &[]).stock_bound
}

/// Answers the shard's oldest request for units, and returns what the shard asked for. Also completes the
/// pending leadership checks, because the shard confirms that it still leads before it sends a refusal.
fn answer_unit_request(shard: &mut ShardHarness, stock_bound: Option<StockBound>) -> LaneDemand {
    let (request_number, demand) = shard.unit_requests.remove(0);
    shard.handle_message(ShardMessage::UnitRequestAnswered {
        product: shoe_id(),
        request_number,
        stock_bound,
    });
    shard.flush();
    while !shard.pending_leadership_checks.is_empty() {
        shard.finish_leadership_check(true);
    }
    demand
}

#[test]
fn lane_short_of_stock_requests_units_once_and_serves_in_arrival_order() {
    let mut shard = lane_leader_with_stock(1);
    for (name, quantity) in [("ann", 2), ("bob", 1), ("cyd", 1)] {
        reserve(&mut shard, name, quantity);
    }
    shard.flush();
    shard.flush();
    assert!(
        shard.proposed_batches.is_empty() && shard.pending_leadership_checks.is_empty(),
        "bob does not overtake ann"
    );
    assert_eq!(shard.unit_requests.len(), 1);
    receive_units(&mut shard, 1, 2);
    assert_eq!(shard.replies.keys().copied().collect::<Vec<_>>(), ["ann", "bob"]);
    assert!(shard.replies.values().all(|reply| is_done(Some(reply), false)));
    assert_eq!(
        answer_unit_request(&mut shard, None),
        LaneDemand { lane: 0, first_request_units: 2, other_request_units: 2 }
    );
    assert_eq!(
        answer_unit_request(&mut shard, proven_stock_bound(0)),
        LaneDemand { lane: 0, first_request_units: 1, other_request_units: 0 }
    );
    assert!(is_sold_out(shard.replies.get("cyd")) && shard.unit_requests.is_empty());
}

#[test]
fn request_is_sold_out_only_if_a_later_stock_bound_is_too_small() {
    let mut shard = lane_leader_with_stock(0);
    reserve(&mut shard, "ann", 2);
    reserve(&mut shard, "bob", 2);
    shard.flush();
    reserve(&mut shard, "cyd", 2);
    reserve(&mut shard, "dan", 1);
    let retry = shard.reserve_op(&buyer_in_lane_0("bob"), "key", 2);
    shard.submit_op("bob again", retry);
    answer_unit_request(&mut shard, proven_stock_bound(1));
    assert_eq!(shard.replies.len(), 1, "the bound may be older than bob's retry");
    assert_eq!(
        shard.replies["ann"],
        LeaderReply::Refused(Refusal::SoldOut { available: 1, may_become_available: false })
    );
    reserve(&mut shard, "eve", 1);
    answer_unit_request(&mut shard, proven_stock_bound(1));
    assert!(["bob", "bob again", "cyd"].iter().all(|name| is_sold_out(shard.replies.get(name))));
    assert!(!shard.replies.contains_key("dan"), "another lane has a unit for dan");
    reserve(&mut shard, "fay", 1);
    answer_unit_request(&mut shard, proven_stock_bound(0));
    assert!(is_sold_out(shard.replies.get("eve")) && !shard.replies.contains_key("fay"));

    // Ann's request was refused above, so a delayed duplicate of it must get `KeyFenced` ("this request will
    // never take effect"). The duplicate must not be refused as sold out just because this lane is short.
    let op = shard.reserve_op(&buyer_in_lane_0("ann"), "key", 2);
    let delayed = LeaderRequest { sent_at: SentAt(START_TIME), ..shard.build_request(op) };
    shard.deliver_request(delayed, "ann delayed");
    answer_unit_request(&mut shard, None);
    assert!(is_not_executed(shard.replies.get("ann delayed"), NotExecutedReason::KeyFenced));
}

#[test]
fn expired_request_unblocks_the_next_and_an_outdated_stock_bound_is_ignored() {
    let mut shard = lane_leader_with_stock(1);
    let op = shard.reserve_op(&buyer_in_lane_0("ann"), "key", 2);
    let request = LeaderRequest { not_after: UnixMillis(START_TIME.0 + 100), ..shard.build_request(op) };
    shard.deliver_request(request, "ann");
    reserve(&mut shard, "bob", 1);
    shard.flush();
    shard.advance_ms(200);
    shard.commit_all();
    assert!(is_not_executed(shard.replies.get("ann"), NotExecutedReason::Expired));
    assert!(is_done(shard.replies.get("bob"), false));
    reserve(&mut shard, "cyd", 1);
    shard.flush();
    answer_unit_request(&mut shard, proven_stock_bound(0));
    assert!(!shard.replies.contains_key("cyd"));
    shard.handle_message(ShardMessage::LocalLeaderChanged(None));
    assert!(is_not_executed(shard.replies.get("cyd"), NotExecutedReason::NotLeader));
}

#[test]
fn request_waiting_for_units_is_rejected_halfway_to_its_deadline() {
    let mut shard = lane_leader_with_stock(0);
    reserve(&mut shard, "ann", 1);
    shard.flush();
    shard.advance_ms(2_400);
    reserve(&mut shard, "bob", 1);
    assert!(shard.pending_leadership_checks.is_empty());
    shard.advance_ms(200);
    shard.finish_leadership_check(true);
    assert!(is_not_executed(shard.replies.get("ann"), NotExecutedReason::KeyFenced));
    receive_units(&mut shard, 1, 1);
    assert!(is_done(shard.replies.get("bob"), false));
}

#[test]
fn units_being_sent_are_not_promised_to_a_request() {
    let mut shard = lane_leader_with_stock(1);
    let send = Command::SendUnits(LaneTransfer { product: shoe_id(), from: 0, to: 1, number: 1, units: 1 });
    shard.submit_op("send", ShardOp::Command(send, None));
    reserve(&mut shard, "ann", 1);
    shard.flush();
    assert_eq!(shard.proposed_batches[0].1.proposals.len(), 1);
    shard.commit_all();
    assert_eq!((shard.replies.get("ann"), shard.unit_requests.len()), (None, 1));
}

#[test]
fn reservations_and_edits_wait_for_units_if_stock_runs_out_on_apply() {
    let mut shard = lane_leader_with_stock(3);
    let edit = |reservation| {
        let edit = EditReservation { reservation, quantity: Some(2), ..EditReservation::default() };
        ShardOp::Command(Command::EditReservation(Box::new(edit)), None)
    };
    let [ann, bob] = ["ann", "bob"].map(|name| shard.reserve_and_commit(name, &buyer_in_lane_0(name), "key"));
    shard.replies.clear();
    // The leader does not set units aside for an uncommitted reservation edit. It therefore proposes both
    // edits and cyd's request, although only one unit is left.
    shard.submit_op("ann", edit(ann));
    reserve(&mut shard, "cyd", 1);
    shard.submit_op("bob", edit(bob));
    reserve(&mut shard, "dan", 1);
    shard.flush();
    shard.commit_all();
    assert_eq!(shard.replies.keys().copied().collect::<Vec<_>>(), ["ann"]);
    receive_units(&mut shard, 1, 2);
    assert!(is_done(shard.replies.get("cyd"), false) && is_done(shard.replies.get("bob"), false));
    answer_unit_request(&mut shard, proven_stock_bound(0));
    assert!(is_sold_out(shard.replies.get("dan")));

    let mut shard = lane_leader_with_stock(1);
    let ann = shard.reserve_and_commit("hold", &buyer_in_lane_0("ann"), "key");
    shard.submit_op("ann", edit(ann));
    shard.flush();
    shard.commit_all();
    assert_eq!(
        answer_unit_request(&mut shard, proven_stock_bound(0)).first_request_units,
        1,
        "the edit needs only the added unit"
    );
    assert!(is_sold_out(shard.replies.get("ann")));
}

#[test]
fn purchase_is_checked_against_payment_capacity_once_its_units_arrive() {
    let payment_admission = Arc::<FakePaymentAdmission>::default();
    let shard = ShardHarness::with_payment_admission(Arc::<FakePaymentAdmission>::clone(&payment_admission));
    let mut shard = make_lane_leader(shard, 0, PaymentMode::Provider);
    shard.purchase("ann", "shoe", &buyer_in_lane_0("ann"), "key");
    shard.purchase("bob", "shoe", &buyer_in_lane_0("bob"), "key");
    assert_eq!(payment_admission.slots_held(), 0);
    receive_units(&mut shard, 1, 1);
    payment_admission.is_closed.store(true, Ordering::Relaxed);
    receive_units(&mut shard, 2, 1);
    assert!(is_done(shard.replies.get("ann"), false));
    assert!(is_not_executed(shard.replies.get("bob"), NotExecutedReason::Overloaded));
    assert_eq!((payment_admission.slots_held(), shard.available_units()), (1, 1));
}

#[test]
fn request_refused_before_the_product_existed_is_not_redirected_to_its_home_lane() {
    let mut shard = ShardHarness::new();
    shard.become_leader();
    shard.commit_all();
    let is_in_lane_1 = |id: &String| home_lane(&shoe_id(), &id.parse().expect("valid id"), 2) == 1;
    let buyer =
        (0..100).map(|suffix| format!("ann-{suffix}")).find(is_in_lane_1).expect("half of all ids match");
    let send_attempt = |shard: &mut ShardHarness, key: &str, sent_at: UnixMillis| {
        let op = shard.reserve_op(&buyer, key, 1);
        let request = LeaderRequest { sent_at: SentAt(sent_at), ..shard.build_request(op) };
        shard.deliver_request(request, "attempt");
        shard.flush();
        while !shard.pending_leadership_checks.is_empty() {
            shard.finish_leadership_check(true);
        }
        shard.replies.remove("attempt")
    };
    let sent_at = shard.now();
    assert_eq!(send_attempt(&mut shard, "refused", sent_at), Some(LeaderReply::Refused(Refusal::NotFound)));
    shard.put_product_with_lanes("shoe", 5, PaymentMode::External, 2);
    assert!(is_not_executed(
        send_attempt(&mut shard, "refused", sent_at).as_ref(),
        NotExecutedReason::KeyFenced
    ));
    for _ in 0..2 {
        let reply = send_attempt(&mut shard, "other", sent_at);
        assert_eq!(
            reply,
            Some(LeaderReply::Refused(Refusal::WrongLane { lane_count: 2 })),
            "this refusal fences nothing"
        );
    }
}
