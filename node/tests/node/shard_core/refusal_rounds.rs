//! Tests of the refusals that a follower drafts and the leader confirms. Drafts use the leader's state as it is at
//! that time, which is what a follower at the same index has. Also tests the leader's own short path.

use std::time::Duration;

use engine::command::Cancel;
use engine::{Command, PaymentMode, Refusal, ReservationId};
use node::replica::shard::message::BatchLoss;
use node::replica::shard::refusals::round::{DraftPosition, Obstacle, RefusalRound, draft_refusals};
use node::replica::shard::request::{LeaderRequest, NotExecutedReason, ShardOp};

use super::harness::ShardHarness;
use super::{is_done, is_not_executed};

const FIRST: DraftPosition = DraftPosition { draft: 0, attempt: 0 };

fn attempt(shard: &mut ShardHarness, buyer: &str, key: &str, quantity: u32) -> LeaderRequest {
    let op = shard.reserve_op(buyer, key, quantity);
    shard.build_request(op)
}

fn draft(shard: &ShardHarness, request: &LeaderRequest) -> RefusalRound {
    let (drafts, indexes) = draft_refusals(shard.core.engine(), std::slice::from_ref(request));
    assert_eq!(indexes, [Some(FIRST)]);
    RefusalRound {
        leader_term: shard.leader_term,
        applied_index: shard.core.last_applied().expect("an entry").index,
        sender_votes_for_leader: true,
        round_trip_us: 3_000,
        drafts,
    }
}

fn is_confirmed(shard: &mut ShardHarness, round: &RefusalRound) -> bool {
    shard.core.confirm_round(shard.clock_reading, round).refusals(&round.drafts, &[Some(FIRST)]) != [None]
}

fn refuse(shard: &mut ShardHarness, request: LeaderRequest) -> Option<Refusal> {
    shard.core.refuse_candidates(shard.clock_reading, &[request]).pop().flatten()
}

fn sold_out_shard() -> (ShardHarness, ReservationId) {
    let mut shard = ShardHarness::leader_with_stock(1);
    let hold = shard.reserve_and_commit("ann", "ann", "k");
    (shard, hold)
}

fn propose_cancel(shard: &mut ShardHarness, reservation: ReservationId) {
    shard.submit_op("cancel", ShardOp::Command(Command::Cancel(Cancel { reservation, buyer: None }), None));
    shard.flush();
}

#[test]
fn draft_omits_retries_of_winners_other_refusals_and_lanes() {
    let (mut shard, _) = sold_out_shard();
    let requests = [("ann", "k", 1), ("ann", "more", 2), ("ben", "k", 1), ("cat", "k", 0)]
        .map(|(buyer, key, quantity)| attempt(&mut shard, buyer, key, quantity));
    assert_eq!(draft_refusals(shard.core.engine(), &requests).1, [None, None, Some(FIRST), None]);

    shard.put_product("boot", 1);
    shard.put_product_with_lanes("cap", 0, PaymentMode::External, 2);
    assert_eq!(
        ["boot", "cap"].map(|product| shard.core.engine().refusal_for_everyone(product)),
        [None, None]
    );
}

#[test]
fn attempt_shares_a_refusal_only_with_equal_ones_of_unknown_buyers() {
    let (mut shard, _) = sold_out_shard();
    let requests = [("ben", 2), ("cat", 2), ("ann", 2), ("dan", 9), ("eve", 9), ("fay", 0), ("gus", 1)]
        .map(|(buyer, quantity)| attempt(&mut shard, buyer, "new", quantity));
    let alone = requests.clone().map(|request| refuse(&mut shard, request));
    assert_eq!(alone.chunk_by(PartialEq::eq).count(), 5, "{alone:?}");
    assert_eq!(shard.core.refuse_candidates(shard.clock_reading, &requests), alone);
}

#[test]
fn confirmed_refusal_fences_only_its_own_key() {
    assert_fences_only_its_own_key(|shard, retry| is_confirmed(shard, &draft(shard, &retry)));
}

#[test]
fn short_path_fences_only_its_own_key() {
    assert_fences_only_its_own_key(|shard, retry| refuse(shard, retry).is_some());
}

fn assert_fences_only_its_own_key(is_refused: fn(&mut ShardHarness, LeaderRequest) -> bool) {
    let (mut shard, hold) = sold_out_shard();
    let (delayed, other) = (attempt(&mut shard, "ben", "k", 1), attempt(&mut shard, "cat", "k", 1));
    shard.advance_ms(5);
    let retry = attempt(&mut shard, "ben", "k", 1);
    assert!(is_refused(&mut shard, retry));
    propose_cancel(&mut shard, hold);
    shard.commit_all();

    shard.deliver_request(delayed, "delayed");
    shard.deliver_request(other, "other");
    shard.flush();
    shard.finish_leadership_check(true);
    shard.commit_all();
    assert!(is_not_executed(shard.replies.get("delayed"), NotExecutedReason::KeyFenced));
    assert!(is_done(shard.replies.get("other"), false));
}

#[test]
fn draft_from_before_a_grant_is_declined_although_the_stock_is_the_same() {
    let (mut shard, hold) = sold_out_shard();
    let retry = attempt(&mut shard, "ben", "k", 1);
    let round = draft(&shard, &retry);
    assert!(is_confirmed(&mut shard, &round));
    shard.put_product("boot", 1);
    assert!(is_confirmed(&mut shard, &round), "other products do not matter");

    propose_cancel(&mut shard, hold);
    shard.commit_all();
    assert!(!is_confirmed(&mut shard, &round));
    shard.advance_ms(1);
    shard.reserve_and_commit("ben", "ben", "k");
    assert!(is_done(shard.replies.get("ben"), false));
    assert!(!is_confirmed(&mut shard, &round));
}

#[test]
fn round_and_short_path_decline_while_an_attempt_is_undecided() {
    for is_lost in [false, true] {
        let mut shard = ShardHarness::leader_with_stock(1);
        let mut scheduled =
            shard.core.engine().product(&"shoe".parse().expect("an id")).expect("a product").terms;
        scheduled.opens_at = engine::UnixMillis(shard.now().0 + 60_000);
        let put = engine::command::PutProduct {
            product: "shoe".parse().expect("an id"),
            terms: scheduled,
            if_revision: None,
        };
        shard.submit_op("postpone", ShardOp::Command(Command::PutProduct(Box::new(put)), None));
        shard.flush();
        shard.reserve("ben", "ben", "k");
        shard.flush();
        shard.commit_oldest_proposal();
        let retry = attempt(&mut shard, "ben", "k", 1);
        let round = draft(&shard, &retry);
        assert!(!is_confirmed(&mut shard, &round));
        assert_eq!(refuse(&mut shard, retry.clone()), None);

        if is_lost {
            shard.lose_oldest_proposal(BatchLoss::MayStillCommit);
        }
        shard.commit_all();
        shard.advance_ms(10);
        let round = draft(&shard, &retry);
        assert_eq!(is_confirmed(&mut shard, &round), !is_lost);
        assert_eq!(refuse(&mut shard, retry).is_some(), !is_lost);
    }
}

#[test]
fn round_for_another_term_is_declined() {
    let (mut shard, _) = sold_out_shard();
    let request = attempt(&mut shard, "ben", "k", 1);
    let mut round = draft(&shard, &request);
    round.leader_term.term += 1;
    assert!(!is_confirmed(&mut shard, &round));
}

#[test]
fn own_clients_wait_one_round_trip_only_after_a_recent_round() {
    for (idle_ms, expected) in [(10, Some(Duration::from_millis(3))), (2_000, None)] {
        let (mut shard, _) = sold_out_shard();
        let request = attempt(&mut shard, "ben", "k", 1);
        let round = draft(&shard, &request);
        assert!(is_confirmed(&mut shard, &round));
        shard.advance_ms(idle_ms);
        shard.commit_all();
        let delays = ["boot", "shoe", "shoe"]
            .map(|product| shard.core.take_own_delay(shard.clock_reading, &[Obstacle::product(product)]));
        assert_eq!(delays, [None, expected, None]);
    }
}
