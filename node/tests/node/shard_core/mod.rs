//! Deterministic scenario tests of a shard's core (its decision logic, without I/O).
//!
//! Test names call a reservation request an "attempt". They use two terms for what the leader does with it:
//! - It *parks* (holds back) a request that needs units which uncommitted requests have claimed.
//! - It *fences* (rejects) a request that was sent before the leader refused the same idempotency key.

mod crowd_rounds;
mod harness;
mod high_volume;
mod late_payments;
mod log_time;
mod payments;
mod queue_joins;
mod refusal_rounds;
mod stage_latency;
mod state_machine_version;
mod stock_lanes;
mod waited_attempts;

use engine::command::Cancel;
use engine::{Command, Refusal, ReservationId, ShardId, UnixMillis};
use harness::ShardHarness;
use node::replica::shard::clock::NodeClockReport;
use node::replica::shard::message::{BatchLoss, ShardMessage};
use node::replica::shard::request::{
    LeaderReply, LeaderRequest, LeaderTerm, NotExecutedReason, SentAt, ShardOp,
};

fn is_sold_out(reply: Option<&LeaderReply>) -> bool {
    matches!(reply, Some(LeaderReply::Refused(Refusal::SoldOut { .. })))
}

fn is_done(reply: Option<&LeaderReply>, expect_stored_result: bool) -> bool {
    matches!(reply, Some(LeaderReply::Done { replayed, .. }) if *replayed == expect_stored_result)
}

fn is_not_executed(reply: Option<&LeaderReply>, reason: NotExecutedReason) -> bool {
    reply == Some(&LeaderReply::NotExecuted(reason))
}

#[test]
fn leader_is_not_ready_before_first_entry_of_term() {
    let mut shard = ShardHarness::new();
    shard.handle_message(ShardMessage::LocalLeaderChanged(Some(shard.leader_term)));
    shard.handle_message(ShardMessage::NodeTimes(vec![NodeClockReport {
        estimate: None,
        wall: harness::START_TIME,
    }]));
    shard.query_product("early");
    assert!(is_not_executed(shard.replies.get("early"), NotExecutedReason::NotLeader));
    assert!(shard.core.leader_info().is_none());
    shard.commit_blank_entry();
    shard.flush();
    shard.commit_all();
    assert_eq!(shard.core.leader_info().map(|info| info.leader_term), Some(shard.leader_term));
}

#[test]
fn first_leader_initializes_shard_once() {
    let mut shard = ShardHarness::new();
    shard.become_leader();
    assert_eq!(shard.proposed_batches.len(), 1);
    shard.flush();
    assert_eq!(shard.proposed_batches.len(), 1, "only one initialization is proposed");
    shard.commit_oldest_proposal();
    assert_eq!(shard.core.engine().hash_key(), Some(&[7; 16]));
    assert!(shard.proposed_batches.is_empty());
}

#[test]
fn requests_are_batched_and_answered_on_apply() {
    let mut shard = ShardHarness::leader_with_stock(10);
    shard.reserve("a", "ann", "1");
    shard.reserve("b", "bob", "1");
    shard.flush();
    assert_eq!(
        shard.proposed_batches.iter().map(|(_, batch)| batch.proposals.len()).collect::<Vec<_>>(),
        [2]
    );
    assert!(shard.replies.is_empty());
    shard.commit_oldest_proposal();
    assert!(is_done(shard.replies.get("a"), false) && is_done(shard.replies.get("b"), false));
    assert_eq!(shard.available_units(), 8);
}

#[test]
fn unknown_reservation_is_refused_without_log_entry() {
    let mut shard = ShardHarness::leader_with_stock(1);
    let unknown = ReservationId::new(ShardId(0), harness::START_TIME.0, 99);
    let cancel = |reservation| ShardOp::Command(Command::Cancel(Cancel { reservation, buyer: None }), None);
    shard.submit_op("a", cancel(unknown));
    shard.flush();
    assert!(
        shard.proposed_batches.is_empty() && !shard.replies.contains_key("a"),
        "the refusal waits for a leadership check, like a read"
    );
    shard.finish_leadership_check(true);
    assert_eq!(shard.replies.get("a"), Some(&LeaderReply::Refused(Refusal::NotFound)));
    let op = shard.reserve_op("ann", "1", 1);
    let ShardOp::Command(Command::Reserve(reserve), _) = &op else { panic!("expected a reserve command") };
    let reservation = reserve.reservation;
    shard.submit_op("b", op);
    shard.flush();
    shard.commit_oldest_proposal();
    shard.submit_op("c", cancel(reservation));
    shard.flush();
    shard.commit_oldest_proposal();
    assert!(is_done(shard.replies.get("c"), false) && shard.available_units() == 1);
}

#[test]
fn request_sent_before_current_term_is_not_executed_as_new() {
    let mut shard = ShardHarness::leader_with_stock(2);
    let committed_op = shard.reserve_op("ann", "1", 1);
    shard.submit_op("a", committed_op.clone());
    shard.flush();
    shard.commit_oldest_proposal();
    let before_term_start = SentAt(UnixMillis(harness::START_TIME.0 - 1));
    for (name, op) in [("b", committed_op), ("c", shard.reserve_op("bob", "1", 1))] {
        let request = LeaderRequest { sent_at: before_term_start, ..shard.build_request(op) };
        shard.deliver_request(request, name);
    }
    shard.flush();
    assert!(is_done(shard.replies.get("b"), true));
    assert!(
        !shard.replies.contains_key("c"),
        "a later leader may have granted an earlier request with this key"
    );
    shard.finish_leadership_check(true);
    assert!(
        is_not_executed(shard.replies.get("c"), NotExecutedReason::KeyFenced),
        "an earlier leader may have refused a retry of this request"
    );
    assert!(shard.proposed_batches.is_empty() && shard.available_units() == 1);
    shard.reserve("d", "dan", "1");
    shard.flush();
    shard.commit_oldest_proposal();
    let late = shard.reserve_op("eve", "1", 1);
    let request = LeaderRequest { sent_at: before_term_start, ..shard.build_request(late) };
    shard.deliver_request(request, "e");
    shard.flush();
    shard.finish_leadership_check(true);
    assert!(
        is_sold_out(shard.replies.get("e")),
        "a refusal based on the state does not depend on the send time"
    );
}

#[test]
fn refusal_is_sent_only_after_a_later_leadership_check() {
    let mut shard = ShardHarness::leader_with_stock(1);
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.commit_oldest_proposal();
    shard.reserve("b", "bob", "1");
    shard.flush();
    assert_eq!(shard.pending_leadership_checks.len(), 1);
    shard.reserve("c", "cid", "1");
    shard.flush();
    assert_eq!(shard.pending_leadership_checks.len(), 1, "only one check runs at a time");
    shard.finish_leadership_check(true);
    assert!(is_sold_out(shard.replies.get("b")));
    assert!(!shard.replies.contains_key("c"), "the refusal was decided after the check started");
    shard.finish_leadership_check(true);
    assert!(is_sold_out(shard.replies.get("c")));
    assert!(shard.proposed_batches.is_empty(), "requests that are certain to fail are not proposed");
}

#[test]
fn request_with_confirmed_leadership_skips_leadership_check() {
    let mut shard = ShardHarness::leader_with_stock(0);
    let op = shard.reserve_op("ann", "1", 1);
    let requests = vec![(shard.build_request(op), "a")];
    shard.handle_message(ShardMessage::Requests {
        arrived_at_us: shard.clock_reading.since_boot_us,
        is_leadership_confirmed: true,
        requests,
    });
    assert!(is_sold_out(shard.replies.get("a")), "{:?}", shard.replies);
    shard.reserve("b", "bob", "1");
    assert!(!shard.replies.contains_key("b"), "unconfirmed requests wait for a check");
    shard.flush();
    shard.finish_leadership_check(true);
    assert!(is_sold_out(shard.replies.get("b")));
}

#[test]
fn replies_wait_for_next_leadership_check_if_one_fails() {
    let mut shard = ShardHarness::leader_with_stock(0);
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.finish_leadership_check(false);
    assert!(shard.replies.is_empty());
    shard.finish_leadership_check(true);
    assert!(is_sold_out(shard.replies.get("a")));
}

#[test]
fn parked_attempts_keep_arrival_order() {
    let mut shard = ShardHarness::leader_with_stock(2);
    shard.reserve("a", "ann", "1");
    shard.flush();
    let op = shard.reserve_op("bob", "1", 2);
    shard.submit_op("b", op);
    shard.reserve("c", "cid", "1");
    shard.flush();
    assert_eq!(shard.proposed_batches.len(), 1, "a unit is available for cid, but bob arrived first");
    shard.lose_oldest_proposal(BatchLoss::Certain);
    assert!(is_not_executed(shard.replies.get("a"), NotExecutedReason::NotLeader));
    assert!(shard.proposed_batches.is_empty(), "the term may have ended, so proposals pause");
    shard.advance_ms(10);
    shard.commit_oldest_proposal();
    shard.finish_leadership_check(true);
    assert!(is_done(shard.replies.get("b"), false));
    assert!(is_sold_out(shard.replies.get("c")));
}

#[test]
fn parked_attempt_is_refused_when_competing_request_commits() {
    let mut shard = ShardHarness::leader_with_stock(1);
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.reserve("b", "bob", "1");
    shard.flush();
    assert!(shard.pending_leadership_checks.is_empty() && shard.proposed_batches.len() == 1);
    shard.commit_oldest_proposal();
    shard.finish_leadership_check(true);
    assert!(is_done(shard.replies.get("a"), false));
    assert!(is_sold_out(shard.replies.get("b")));
}

#[test]
fn buyer_limit_counts_inflight_proposals() {
    let mut shard = ShardHarness::leader_with_stock(10);
    for (name, key) in [("a", "1"), ("b", "2"), ("c", "3")] {
        shard.reserve(name, "ann", key);
    }
    shard.flush();
    assert_eq!(shard.proposed_batches[0].1.proposals.len(), 2, "the limit per buyer is two");
    shard.commit_oldest_proposal();
    shard.finish_leadership_check(true);
    assert!(matches!(
        shard.replies.get("c"),
        Some(LeaderReply::Refused(Refusal::LimitReached { limit: 2, .. }))
    ));
}

#[test]
fn attempts_that_are_checked_together_count_against_their_own_buyers() {
    let mut shard = ShardHarness::leader_with_stock(20);
    shard.reserve("earlier", "dee", "0");
    shard.flush();
    shard.commit_all();
    // The limit per buyer is two.
    let attempts = [
        ("1", "ann", 2),
        ("2", "bob", 2),
        ("3", "bob", 2),
        ("4", "dee", 2),
        ("5", "eve", 3),
        ("6", "fay", 2),
    ];
    let requests = attempts.map(|(key, buyer, quantity)| {
        let op = shard.reserve_op(buyer, key, quantity);
        (shard.build_request(op), key)
    });
    shard.handle_message(ShardMessage::Requests {
        arrived_at_us: 0,
        is_leadership_confirmed: true,
        requests: requests.into(),
    });
    shard.flush();
    assert_eq!(shard.proposed_batches[0].1.proposals.len(), 2, "the second attempt of bob is parked");
    shard.commit_all();
    shard.finish_leadership_check(true);
    for key in ["1", "2", "6"] {
        assert!(is_done(shard.replies.get(key), false), "{key}");
    }
    for key in ["3", "4", "5"] {
        assert!(matches!(shard.replies[key], LeaderReply::Refused(Refusal::LimitReached { .. })), "{key}");
    }
}

#[test]
fn duplicate_idempotency_key_shares_result_unless_request_differs() {
    let mut shard = ShardHarness::leader_with_stock(10);
    shard.reserve("a", "ann", "1");
    shard.reserve("duplicate", "ann", "1");
    let different = shard.reserve_op("ann", "1", 2);
    shard.submit_op("other", different);
    shard.flush();
    assert_eq!(shard.proposed_batches[0].1.proposals.len(), 1);
    shard.commit_oldest_proposal();
    shard.finish_leadership_check(true);
    assert!(is_done(shard.replies.get("a"), false) && is_done(shard.replies.get("duplicate"), true));
    assert_eq!(shard.replies.get("other"), Some(&LeaderReply::Refused(Refusal::KeyReused)));
    shard.reserve("later", "ann", "1");
    assert!(is_done(shard.replies.get("later"), true));
    assert_eq!(shard.available_units(), 9);
}

#[test]
fn requests_waiting_on_one_idempotency_key_are_limited() {
    let mut shard = ShardHarness::leader_with_stock(10);
    let request_names = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p"];
    for name in request_names {
        shard.reserve(name, "ann", "1");
    }
    shard.reserve("one too many", "ann", "1");
    assert!(is_not_executed(shard.replies.get("one too many"), NotExecutedReason::Overloaded));
    shard.flush();
    shard.commit_oldest_proposal();
    assert!(request_names.iter().all(|name| is_done(shard.replies.get(name), *name != "a")));
    assert_eq!(shard.available_units(), 9);
    shard.reserve("later", "ann", "1");
    assert!(is_done(shard.replies.get("later"), true), "a stored result needs no waiter slot");
}

#[test]
fn losing_leadership_answers_all_waiting_requests() {
    let mut shard = ShardHarness::leader_with_stock(1);
    shard.reserve("inflight", "ann", "1");
    shard.flush();
    shard.reserve("duplicate", "ann", "1");
    shard.reserve("parked", "bob", "1");
    shard.query_product("read");
    shard.flush();
    shard.handle_message(ShardMessage::LocalLeaderChanged(None));
    assert_eq!(shard.replies.get("inflight"), Some(&LeaderReply::Unknown));
    assert_eq!(shard.replies.get("duplicate"), Some(&LeaderReply::Unknown));
    assert!(is_not_executed(shard.replies.get("parked"), NotExecutedReason::NotLeader));
    assert!(is_not_executed(shard.replies.get("read"), NotExecutedReason::NotLeader));
    shard.finish_leadership_check(true);
    assert_eq!(shard.replies.len(), 4, "a check from an ended term produces no replies");
}

#[test]
fn proposal_from_earlier_term_answers_no_current_request() {
    let mut shard = ShardHarness::leader_with_stock(5);
    shard.reserve("a", "ann", "1");
    shard.flush();
    let (nonce, batch) = shard.proposed_batches.remove(0);
    shard.handle_message(ShardMessage::LocalLeaderChanged(None));
    shard.leader_term = LeaderTerm { term: 3, node: 1 };
    shard.become_leader();
    shard.reserve("b", "bob", "1");
    shard.flush();
    assert_ne!(shard.proposed_batches[0].0, nonce, "nonces are not reused");
    shard.proposed_batches.insert(0, (nonce, batch));
    shard.commit_oldest_proposal();
    assert!(!shard.replies.contains_key("b"));
    shard.commit_oldest_proposal();
    assert!(is_done(shard.replies.get("b"), false));
}

#[test]
fn request_for_another_term_is_not_executed() {
    let mut shard = ShardHarness::leader_with_stock(5);
    let op = shard.reserve_op("ann", "1", 1);
    let mut request = shard.build_request(op);
    request.leader_term.term += 1;
    shard.deliver_request(request, "a");
    assert!(is_not_executed(shard.replies.get("a"), NotExecutedReason::NotLeader));
}

#[test]
fn refusal_fences_earlier_requests_with_same_idempotency_key() {
    let mut shard = ShardHarness::leader_with_stock(1);
    let first = shard.reserve_op("bob", "1", 1);
    let first = shard.build_request(first);
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.commit_oldest_proposal();
    shard.advance_ms(10);
    shard.reserve("second", "bob", "1");
    shard.flush();
    shard.finish_leadership_check(true);
    assert!(is_sold_out(shard.replies.get("second")));
    shard.advance_ms(60_000);
    shard.commit_all();
    assert_eq!(shard.available_units(), 1, "ann's hold has expired");
    let late = node::replica::shard::request::LeaderRequest { not_after: UnixMillis(u64::MAX), ..first };
    shard.deliver_request(late, "late");
    shard.flush();
    shard.finish_leadership_check(true);
    assert!(is_not_executed(shard.replies.get("late"), NotExecutedReason::KeyFenced));
    shard.advance_ms(1);
    shard.reserve("retry", "bob", "1");
    shard.flush();
    shard.commit_all();
    assert!(
        is_done(shard.replies.get("retry"), false),
        "a request sent after the refusal is evaluated again"
    );
}

#[test]
fn waiting_requests_are_answered_at_their_deadline() {
    let mut shard = ShardHarness::leader_with_stock(1);
    shard.reserve("inflight", "ann", "1");
    shard.flush();
    shard.reserve("parked", "bob", "1");
    shard.query_product("read");
    shard.flush();
    shard.advance_ms(5_001);
    assert_eq!(
        shard.replies.get("inflight"),
        Some(&LeaderReply::Unknown),
        "an isolated leader's proposals stay pending"
    );
    assert!(is_not_executed(shard.replies.get("parked"), NotExecutedReason::Expired));
    assert!(is_not_executed(shard.replies.get("read"), NotExecutedReason::Expired));
    let op = shard.reserve_op("cid", "1", 1);
    let mut request = shard.build_request(op);
    request.not_after = UnixMillis(request.sent_at.0.0 - 1);
    shard.deliver_request(request, "stale");
    assert!(is_not_executed(shard.replies.get("stale"), NotExecutedReason::Expired));
}

#[test]
fn leader_term_survives_snapshot_install() {
    let mut shard = ShardHarness::leader_with_stock(5);
    shard.reserve("inflight", "ann", "1");
    shard.flush();
    let mut loader = engine::SnapshotLoader::new(engine::ShardId(0));
    for chunk in shard.core.engine().snapshot().chunks() {
        assert_eq!(loader.feed(&chunk), Ok(()));
    }
    let engine = loader.finish().expect("the snapshot loads");
    shard.install_snapshot(engine);
    assert_eq!(shard.replies.get("inflight"), Some(&LeaderReply::Unknown));
    shard.commit_blank_entry();
    let wall = UnixMillis(shard.clock_reading.wall_ms);
    shard.handle_message(ShardMessage::NodeTimes(vec![NodeClockReport { estimate: None, wall }]));
    assert_eq!(shard.core.leader_info().map(|info| info.leader_term), Some(shard.leader_term));
}

#[test]
fn leadership_check_from_earlier_term_is_ignored() {
    let mut shard = ShardHarness::leader_with_stock(0);
    shard.reserve("a", "ann", "1");
    shard.flush();
    let check_number = shard.pending_leadership_checks.remove(0);
    let leader_term = shard.leader_term;
    shard.handle_message(ShardMessage::LocalLeaderChanged(None));
    shard.leader_term.term += 1;
    shard.become_leader();
    shard.reserve("b", "bob", "1");
    shard.flush();
    assert_eq!(shard.pending_leadership_checks, [check_number], "check numbers restart in each term");
    shard.handle_message(ShardMessage::LeadershipCheckFinished {
        check_number,
        leader_term,
        is_leader: true,
    });
    assert!(!shard.replies.contains_key("b"));
    shard.finish_leadership_check(true);
    assert!(is_sold_out(shard.replies.get("b")));
}

#[test]
fn events_are_collected_only_when_enabled() {
    let mut shard = ShardHarness::leader_with_stock(10);
    shard.published_event_counts.clear();
    for is_enabled in [true, false] {
        shard.core.set_collect_events(is_enabled);
        let name = if is_enabled { "collected" } else { "skipped" };
        shard.reserve(name, name, "1");
        shard.flush();
        shard.commit_all();
        assert!(is_done(shard.replies.get(name), false));
    }
    assert_eq!(shard.published_event_counts, [Some(1), None]);
}
