//! Tests a shard's leader with large numbers of requests, and with a buyer who uses many idempotency keys.

use engine::command::Cancel;
use engine::{Command, PaymentMode, Refusal, ScopedIdempotencyKey, limits};
use node::replica::shard::message::ShardMessage;
use node::replica::shard::request::{LeaderReply, LeaderRequest, NotExecutedReason, ShardOp};

use crate::shard_core::harness::ShardHarness;

#[test]
fn every_request_in_large_batch_gets_one_reply() {
    let buyer_names: Vec<&'static str> = (0..100).map(|number| &*format!("buyer-{number}").leak()).collect();
    let mut shard = ShardHarness::leader_with_stock(60);
    let mut requests: Vec<(LeaderRequest, &'static str)> = Vec::new();
    for &name in &buyer_names {
        let op = shard.reserve_op(name, name, 1);
        requests.push((shard.build_request(op), name));
    }
    requests[40].0.leader_term.term += 1;
    requests[70].0.not_after = engine::UnixMillis(1);
    shard.handle_message(ShardMessage::Requests {
        arrived_at_us: shard.clock_reading.since_boot_us,
        is_leadership_confirmed: false,
        requests,
    });
    shard.flush();
    shard.commit_all();
    shard.finish_leadership_check(true);
    assert_eq!(shard.replies.len(), buyer_names.len());
    assert_eq!(shard.replies[buyer_names[40]], LeaderReply::NotExecuted(NotExecutedReason::NotLeader));
    assert_eq!(shard.replies[buyer_names[70]], LeaderReply::NotExecuted(NotExecutedReason::Expired));
    let done_count = shard.replies.values().filter(|reply| matches!(reply, LeaderReply::Done { .. })).count();
    let is_sold_out = |reply: &&LeaderReply| matches!(reply, LeaderReply::Refused(Refusal::SoldOut { .. }));
    assert_eq!((done_count, shard.replies.values().filter(is_sold_out).count()), (60, 38));
}

#[test]
fn too_many_idempotency_keys_refusal_takes_precedence_over_sold_out() {
    let mut shard = ShardHarness::leader_with_stock(1);
    for number in 0..limits::IDEMPOTENCY_KEYS_PER_BUYER / 2 {
        let reservation = shard.reserve_and_commit("ann", "ann", &format!("hold-{number}"));
        assert!(matches!(shard.replies.remove("ann"), Some(LeaderReply::Done { .. })));
        let scoped_key = ScopedIdempotencyKey {
            principal: "ann".into(),
            route: "POST /cancel".into(),
            key: format!("cancel-{number}"),
        };
        let cancel = Command::Cancel(Cancel { reservation, buyer: None });
        shard.submit_op("ann", ShardOp::Command(cancel, Some(scoped_key)));
        shard.flush();
        shard.commit_all();
        assert!(matches!(shard.replies.remove("ann"), Some(LeaderReply::Done { .. })));
    }
    shard.reserve_and_commit("bob", "bob", "hold");
    shard.reserve("ann again", "ann", "another");
    shard.flush();
    assert!(shard.proposed_batches.is_empty(), "requests that are certain to fail are not proposed");
    shard.finish_leadership_check(true);
    assert_eq!(shard.replies["ann again"], LeaderReply::Refused(Refusal::TooManyKeys));
}

#[test]
fn payment_is_admitted_while_the_reservation_wait_queue_is_full() {
    let mut shard = ShardHarness::new();
    shard.become_leader();
    shard.commit_all();
    shard.put_product_with_payment("shoe", 2, PaymentMode::Provider);
    let reservation = shard.reserve_and_commit("ann", "ann", "hold");
    // The first request claims the last unit, but is not committed yet. The other requests wait for its
    // outcome in a bounded queue, and fill that queue.
    for number in 0..=100_000 {
        shard.reserve("parked", &format!("buyer-{number}"), "hold");
    }
    shard.reserve("one too many", "bob", "hold");
    shard.pay("payment", reservation, "ann", "pay");
    assert_eq!(shard.replies["one too many"], LeaderReply::NotExecuted(NotExecutedReason::Overloaded));
    assert!(!shard.replies.contains_key("parked") && !shard.replies.contains_key("payment"));
    shard.flush();
    assert_eq!(shard.proposed_batches[0].1.proposals.len(), 2, "the first attempt and the payment");
}

#[test]
fn leader_sells_during_a_mass_expiry_and_refuses_nobody_for_an_overdue_hold() {
    let mut shard = ShardHarness::leader_with_stock(1_000_000);
    for batch in 0..25 {
        for number in 0..limits::DUE_TIMERS_MAX / 5 {
            shard.reserve("crowd", &format!("buyer-{batch}-{number}"), "hold");
        }
        shard.advance_ms(1);
        shard.commit_without_replies();
    }
    shard.advance_ms(60_000);
    shard.commit_oldest_proposal();

    // The limit per buyer is two.
    let op = shard.reserve_op("buyer-24-0", "again", 2);
    let request = shard.build_request(op);
    assert!(shard.core.refuse_candidates(shard.clock_reading, std::slice::from_ref(&request)).is_empty());
    shard.advance_ms(1);
    shard.deliver_request(request.clone(), "limited");
    assert_eq!(shard.replies["limited"], LeaderReply::NotExecuted(NotExecutedReason::Expired));

    shard.reserve("new", "ann", "hold");
    shard.flush();
    shard.commit_oldest_proposal();
    shard.commit_oldest_proposal();
    assert!(matches!(shard.replies["new"], LeaderReply::Done { .. }));
    assert!(shard.core.engine().has_overdue_holds());

    shard.commit_all();
    shard.deliver_request(request, "sent again");
    shard.flush();
    shard.commit_all();
    assert!(matches!(shard.replies["sent again"], LeaderReply::Done { .. }), "its key was not fenced");
    assert_eq!(shard.available_units(), 1_000_000 - 3);
}

#[test]
fn new_leader_refuses_nobody_for_a_hold_that_ended_during_the_outage() {
    let mut shard = ShardHarness::leader_with_stock(1);
    shard.reserve("first", "ann", "hold");
    shard.flush();
    shard.commit_all();

    shard.handle_message(node::replica::shard::message::ShardMessage::LocalLeaderChanged(None));
    shard.advance_ms(70_000);
    shard.leader_term.term += 1;
    shard.become_leader();

    shard.reserve("second", "bob", "hold");
    assert_eq!(shard.replies["second"], LeaderReply::NotExecuted(NotExecutedReason::Expired));
}
