//! Attempts that arrived before the leader's term.

use engine::command::{Cancel, PutProduct};
use engine::{Command, DurationMillis, PaymentMode, Query, Refusal, ReservationId, SaleTerms, ShardResponse};
use node::replica::shard::message::ShardMessage;
use node::replica::shard::request::{LeaderReply, LeaderRequest, NotExecutedReason, ShardOp};

use super::harness::ShardHarness;
use super::{is_done, is_not_executed, is_sold_out};

/// Returns a leader on which Ann holds one unit of `stock`.
fn leader(stock: u64) -> (ShardHarness, ReservationId) {
    let mut shard = ShardHarness::leader_with_stock(stock);
    let hold = shard.reserve_and_commit("ann", "ann", "k");
    shard.advance_ms(10);
    (shard, hold)
}

fn run(shard: &mut ShardHarness, command: Command) {
    shard.submit_op("operator", ShardOp::Command(command, None));
    shard.flush();
    shard.commit_all();
    assert!(is_done(shard.replies.remove("operator").as_ref(), false));
}

fn cancel(reservation: ReservationId) -> Command {
    Command::Cancel(Cancel { reservation, buyer: None })
}

fn attempt(shard: &mut ShardHarness) -> LeaderRequest {
    attempt_for(shard, 1)
}

fn attempt_for(shard: &mut ShardHarness, quantity: u32) -> LeaderRequest {
    let op = shard.reserve_op("bob", "k", quantity);
    shard.build_request(op)
}

fn elect_again(shard: &mut ShardHarness) {
    shard.advance_ms(500);
    shard.leader_term.term += 1;
    shard.become_leader();
}

/// Sends `request` to the present term with its original time.
fn deliver(shard: &mut ShardHarness, request: LeaderRequest) -> Option<LeaderReply> {
    let not_after = shard.now().after(DurationMillis::from_secs(5));
    shard.deliver_request(LeaderRequest { leader_term: shard.leader_term, not_after, ..request }, "bob");
    shard.flush();

    if !shard.pending_leadership_checks.is_empty() {
        shard.finish_leadership_check(true);
    }
    shard.commit_all();
    shard.replies.remove("bob")
}

fn is_fenced(reply: Option<LeaderReply>) -> bool {
    is_not_executed(reply.as_ref(), NotExecutedReason::KeyFenced)
}

fn is_key_reused(reply: Option<LeaderReply>) -> bool {
    matches!(reply, Some(LeaderReply::Refused(Refusal::KeyReused)))
}

#[test]
fn attempt_that_has_always_fitted_is_granted() {
    let (mut shard, hold) = leader(2);
    let waiting = attempt(&mut shard);
    run(&mut shard, cancel(hold));
    elect_again(&mut shard);

    assert!(is_done(deliver(&mut shard, waiting).as_ref(), false));
}

#[test]
fn attempt_is_rejected_if_its_retry_was_refused_in_either_term() {
    for (is_refused_first, is_freed_first) in [(true, true), (true, false), (false, false)] {
        let (mut shard, hold) = leader(1);
        let [waiting, retry] = [attempt(&mut shard), attempt(&mut shard)];

        if !is_refused_first {
            elect_again(&mut shard);
        }
        assert!(is_sold_out(deliver(&mut shard, retry).as_ref()));
        if is_refused_first && !is_freed_first {
            elect_again(&mut shard);
        }
        run(&mut shard, cancel(hold));
        if is_freed_first {
            elect_again(&mut shard);
        }

        assert!(is_fenced(deliver(&mut shard, waiting)));
    }
}

#[test]
fn refusal_of_another_body_stops_an_attempt_only_within_its_term() {
    for has_election in [false, true] {
        let (mut shard, _) = leader(2);
        let [waiting, larger] = [1, 2].map(|quantity| attempt_for(&mut shard, quantity));
        assert!(is_sold_out(deliver(&mut shard, larger).as_ref()));
        if has_election {
            elect_again(&mut shard);
        }

        let reply = deliver(&mut shard, waiting);
        assert!(if has_election { is_done(reply.as_ref(), false) } else { is_fenced(reply) });
    }
}

#[test]
fn key_that_is_granted_after_the_refusal_of_another_body_takes_effect_once() {
    let (mut shard, hold) = leader(2);
    let [waiting, waiting_copy] = [attempt(&mut shard), attempt(&mut shard)];
    let [larger, larger_copy] = [attempt_for(&mut shard, 2), attempt_for(&mut shard, 2)];
    assert!(is_sold_out(deliver(&mut shard, larger).as_ref()));
    elect_again(&mut shard);
    assert!(is_done(deliver(&mut shard, waiting).as_ref(), false));

    // The stock and Bob's limit now leave room for a second hold.
    run(&mut shard, cancel(hold));
    elect_again(&mut shard);
    assert!(is_done(deliver(&mut shard, waiting_copy).as_ref(), true));
    assert!(is_key_reused(deliver(&mut shard, larger_copy)));
    let larger_retry = attempt_for(&mut shard, 2);
    assert!(is_key_reused(deliver(&mut shard, larger_retry)));
    assert_eq!(shard.available_units(), 1);
}

#[test]
fn only_the_first_of_two_waiting_bodies_takes_effect() {
    for quantities in [[1, 2], [2, 1]] {
        let (mut shard, _) = leader(9);
        let [first, second] = quantities.map(|quantity| attempt_for(&mut shard, quantity));
        elect_again(&mut shard);

        // The first is still in flight when the second arrives.
        shard.deliver_request(LeaderRequest { leader_term: shard.leader_term, ..first }, "first");
        assert!(is_key_reused(deliver(&mut shard, second)));
        assert!(is_done(shard.replies.get("first"), false));
        assert_eq!(shard.available_units(), 8 - u64::from(quantities[0]));
    }
}

#[test]
fn attempt_is_rejected_after_a_snapshot_or_a_correction_of_time() {
    let install_snapshot = |shard: &mut ShardHarness| {
        let mut loader = engine::snapshot::SnapshotLoader::new(shard.core.engine().id());
        for chunk in shard.core.engine().snapshot().chunks() {
            loader.feed(&chunk).unwrap();
        }
        shard.install_snapshot(loader.finish().unwrap());
        elect_again(shard);
    };
    let correct_time = |shard: &mut ShardHarness| {
        elect_again(shard);
        shard.handle_message(ShardMessage::StepClock(shard.now().after(DurationMillis(1))));
    };

    for change in [install_snapshot, correct_time] {
        let (mut shard, _) = leader(9);
        let waiting = attempt(&mut shard);
        change(&mut shard);

        assert!(is_fenced(deliver(&mut shard, waiting)));
    }
}

#[test]
fn sale_that_opened_during_the_outage_is_not_refused_as_not_started() {
    let (mut shard, _) = leader(9);
    let product = shard.core.engine().query(&Query::Product("shoe".parse().unwrap()));
    let Ok(ShardResponse::Product(view, _)) = product else { panic!("{product:?}") };
    let terms = SaleTerms { opens_at: shard.now().after(DurationMillis(100)), ..view.terms };
    run(&mut shard, Command::PutProduct(Box::new(PutProduct { product: view.id, terms, if_revision: None })));
    elect_again(&mut shard);

    shard.reserve("bob", "bob", "k");
    assert!(is_not_executed(shard.replies.get("bob"), NotExecutedReason::Expired), "{:?}", shard.replies);
}

#[test]
fn attempt_for_a_product_with_lanes_is_rejected() {
    let mut shard = ShardHarness::new();
    shard.become_leader();
    shard.commit_all();
    shard.put_product_with_lanes("shoe", 10, PaymentMode::External, 2);
    shard.advance_ms(10);

    let buyer = (0..)
        .map(|number| format!("b{number}"))
        .find(|it| engine::lanes::home_lane(&"shoe".parse().unwrap(), &it.parse().unwrap(), 2) == 0);
    let op = shard.reserve_op(&buyer.unwrap(), "k", 1);
    let waiting = shard.build_request(op);
    elect_again(&mut shard);

    assert!(is_fenced(deliver(&mut shard, waiting)));
}
