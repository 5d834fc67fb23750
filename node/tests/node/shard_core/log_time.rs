//! Tests log time, the leader's clock that timestamps log entries. The tests cover periodic timer ticks,
//! failovers, restarts and the expiry of many reservations at once.

use engine::{DurationMillis, ShardResponse, UnixMillis};
use node::replica::shard::clock::{LogTimeEstimate, NodeClockReport};
use node::replica::shard::message::{BatchLoss, ShardMessage};
use node::replica::shard::request::LeaderReply;

use crate::shard_core::harness::ShardHarness;

#[test]
fn empty_batches_are_proposed_only_while_deadlines_are_pending() {
    let mut shard = ShardHarness::leader_with_stock(1);
    shard.advance_ms(10_000);
    assert!(shard.proposed_batches.is_empty(), "no tick without a pending deadline");
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.commit_oldest_proposal();
    shard.advance_ms(900);
    assert!(shard.proposed_batches.is_empty());
    shard.advance_ms(100);
    assert_eq!(shard.proposed_batches.len(), 1);
    assert!(shard.proposed_batches[0].1.proposals.is_empty());
    shard.commit_oldest_proposal();
    shard.advance_ms(59_000);
    shard.commit_all();
    assert_eq!(shard.available_units(), 1, "the hold has expired");
    shard.advance_ms(10_000);
    assert!(shard.proposed_batches.is_empty(), "no deadline is pending");
}

#[test]
fn log_time_continues_across_failover_despite_wrong_wall_clock() {
    let mut shard = ShardHarness::leader_with_stock(1);
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.commit_oldest_proposal();
    let before = shard.now();
    shard.handle_message(ShardMessage::LocalLeaderChanged(None));
    shard.clock_reading.wall_ms += 86_400_000;
    shard.advance_ms(500);
    shard.leader_term.term += 1;
    shard.handle_message(ShardMessage::LocalLeaderChanged(Some(shard.leader_term)));
    shard.commit_blank_entry();
    let own_estimate = shard.now();
    assert_eq!(own_estimate, before.after(DurationMillis(500)));
    let previous_term = shard.leader_term.term - 1;
    let wall = UnixMillis(shard.clock_reading.wall_ms);
    let node_time_with_delay = |delay_ms: u64| NodeClockReport {
        estimate: Some(LogTimeEstimate {
            term: previous_term,
            log_time: before.after(DurationMillis(500 - delay_ms)),
        }),
        wall,
    };
    shard.handle_message(ShardMessage::NodeTimes(vec![
        node_time_with_delay(20),
        node_time_with_delay(10),
        NodeClockReport { estimate: None, wall },
    ]));
    assert_eq!(shard.now(), before.after(DurationMillis(490)), "the estimate with the least delay wins");
}

#[test]
fn old_log_entries_do_not_set_time_after_restart() {
    let mut old_leader = ShardHarness::leader_with_stock(1);
    old_leader.reserve("a", "ann", "1");
    old_leader.flush();
    let old_proposal = old_leader.proposed_batches.remove(0);
    let mut shard = ShardHarness::new();
    shard.clock_reading.wall_ms += 3_600_000;
    shard.proposed_batches.push(old_proposal);
    shard.commit_oldest_proposal();
    assert_eq!(shard.now().0, shard.clock_reading.wall_ms, "the wall clock is used");
    shard.leader_term.term += 1;
    shard.become_leader();
    shard.commit_all();
    shard.handle_message(ShardMessage::LocalLeaderChanged(None));
    let now = shard.now();
    shard.clock_reading.wall_ms += 86_400_000;
    assert_eq!(shard.now(), now, "recent log time takes precedence over the wall clock");
}

#[test]
fn new_leader_sets_its_clock_after_applying_the_newest_entry() {
    let mut old_leader = ShardHarness::leader_with_stock(1);
    old_leader.reserve("a", "ann", "1");
    old_leader.flush();
    let old_proposal = old_leader.proposed_batches.remove(0);
    let mut shard = ShardHarness::new();
    shard.clock_reading.wall_ms += 7_000;
    let correct_time = UnixMillis(shard.clock_reading.wall_ms);
    let node_times = [correct_time.0 - 3_600_000, correct_time.0]
        .map(|wall| NodeClockReport { estimate: None, wall: UnixMillis(wall) });
    let old_term = shard.leader_term;
    shard.leader_term.term += 1;
    shard.handle_message(ShardMessage::LocalLeaderChanged(Some(shard.leader_term)));
    shard.handle_message(ShardMessage::NodeTimes(node_times.to_vec()));
    shard.clock_reading.since_boot_ms += 40;
    let new_term = std::mem::replace(&mut shard.leader_term, old_term);
    shard.proposed_batches.push(old_proposal);
    shard.commit_oldest_proposal();
    shard.leader_term = new_term;
    shard.commit_blank_entry();
    assert_eq!(shard.now(), correct_time.after(DurationMillis(40)));
}

#[test]
fn follower_uses_leader_time_over_wall_clock() {
    let leader = ShardHarness::leader_with_stock(1);
    let mut shard = ShardHarness::new();
    shard.clock_reading.wall_ms += 3_600_000;
    shard.handle_message(ShardMessage::LeaderChanged(Some(shard.leader_term)));
    shard.advance_ms(100);
    assert_eq!(shard.leader_time_polls, [shard.leader_term]);
    shard.handle_message(ShardMessage::LeaderTime { leader_term: shard.leader_term, log_time: leader.now() });
    assert_eq!(shard.now(), leader.now());
    shard.advance_ms(500);
    assert_eq!(shard.now(), leader.now().after(DurationMillis(500)));
}

#[test]
fn clock_correction_stops_without_quorum() {
    let mut shard = ShardHarness::leader_with_stock(1);
    let clock_ahead = NodeClockReport { estimate: None, wall: shard.now().after(DurationMillis(60_000)) };
    shard.handle_message(ShardMessage::NodeTimes(vec![clock_ahead]));
    let before = shard.now();
    shard.clock_reading.since_boot_ms += 10_000;
    assert_eq!(shard.now(), before.after(DurationMillis(10_010)));
    shard.handle_message(ShardMessage::NodeTimes(Vec::new()));
    shard.clock_reading.since_boot_ms += 10_000;
    assert_eq!(shard.now(), before.after(DurationMillis(20_010)));
}

/// A follower must not set its clock from a batch's timestamp, which can be stale. For example, a rejoining
/// follower receives a batch long after a leader without a quorum proposed it. If that leader then failed
/// before reporting its current time, the follower would keep the stale time.
#[test]
fn batch_timestamp_does_not_set_follower_time() {
    let mut leader = ShardHarness::leader_with_stock(1);
    leader.reserve("a", "ann", "1");
    leader.flush();
    let batch = leader.proposed_batches.remove(0);
    let mut shard = ShardHarness::new();
    shard.handle_message(ShardMessage::LeaderChanged(Some(shard.leader_term)));
    shard.advance_ms(6_000);
    shard.proposed_batches.push(batch);
    shard.commit_oldest_proposal();
    assert_eq!(
        shard.now().0,
        shard.clock_reading.wall_ms,
        "the leader has not reported its time, so the wall clock is used"
    );
}

#[test]
fn follower_polls_until_leader_responds_then_every_five_seconds() {
    let mut shard = ShardHarness::new();
    shard.advance_ms(100);
    assert!(shard.leader_time_polls.is_empty(), "there is no leader to poll");
    shard.handle_message(ShardMessage::LeaderChanged(Some(shard.leader_term)));
    let count_polls = |shard: &mut ShardHarness, ticks: u64| {
        (0..ticks).for_each(|_| shard.advance_ms(50));
        std::mem::take(&mut shard.leader_time_polls).len()
    };
    assert_eq!(count_polls(&mut shard, 20), 10);
    shard.handle_message(ShardMessage::LeaderTime { leader_term: shard.leader_term, log_time: shard.now() });
    assert_eq!(count_polls(&mut shard, 99), 0);
    assert_eq!(count_polls(&mut shard, 1), 1);
    shard.handle_message(ShardMessage::LeaderTime { leader_term: shard.leader_term, log_time: shard.now() });
    shard.leader_term.term += 1;
    shard.handle_message(ShardMessage::LeaderChanged(Some(shard.leader_term)));
    assert_eq!(count_polls(&mut shard, 2), 1, "a new term has its own clock");
}

#[test]
fn mass_expiry_of_keys_spans_several_batches_and_delays_commands() {
    let mut shard = ShardHarness::leader_with_stock(40_000);
    for round in 0..30_u64 {
        for buyer in 0..1_000 {
            let reserve_operation = shard.reserve_op(&format!("buyer-{round}-{buyer}"), "1", 1);
            let request = shard.build_request(reserve_operation);
            shard.deliver_request(request, "bulk");
            shard.replies.clear();
        }
        shard.flush();
        while !shard.proposed_batches.is_empty() {
            shard.commit_without_replies();
        }
        shard.clock_reading.since_boot_ms += 1;
    }
    shard.clock_reading.since_boot_ms += 2 * engine::limits::RECORD_RETENTION.0;
    shard.reserve("late", "ann", "1");
    shard.flush();
    let mut empty_batch_count = 0;
    while !shard.replies.contains_key("late") {
        let (_, batch) = &shard.proposed_batches[0];
        empty_batch_count += usize::from(batch.proposals.is_empty());
        shard.commit_oldest_proposal();
        assert!(empty_batch_count < 100);
    }
    assert!(empty_batch_count >= 3, "{empty_batch_count} slices");
    let Some(LeaderReply::Done { response: ShardResponse::Reservation(late_reservation), .. }) =
        shard.replies.get("late")
    else {
        panic!("{:?}", shard.replies.get("late"));
    };
    assert_eq!(
        late_reservation.created_at,
        shard.now(),
        "the reservation is stamped with the current time, not the lagging time"
    );
}

#[test]
fn leader_needs_fast_ticks_while_work_is_pending() {
    let mut shard = ShardHarness::leader_with_stock(1);
    let needs_fast_ticks = |shard: &ShardHarness| shard.core.needs_fast_ticks(shard.clock_reading);
    assert!(!needs_fast_ticks(&shard), "no requests are pending");
    shard.reserve("a", "ann", "1");
    shard.flush();
    assert!(needs_fast_ticks(&shard), "a proposal is in flight");
    shard.reserve("b", "bob", "1");
    shard.commit_oldest_proposal();
    assert!(needs_fast_ticks(&shard), "a refusal awaits the leadership check");
    shard.finish_leadership_check(true);
    assert!(!needs_fast_ticks(&shard), "the hold expires in a minute");
    shard.advance_ms(59_000);
    shard.commit_all();
    assert!(!needs_fast_ticks(&shard), "the hold expires in a second");
    shard.advance_ms(800);
    let poll_after = shard.poll_expiry().map(|decision| decision.poll_after);
    assert_eq!(poll_after, Some(DurationMillis(200)), "the expiry actor wakes when the hold expires");
}

#[test]
fn leader_needs_fast_ticks_after_lost_proposal() {
    let mut shard = ShardHarness::leader_with_stock(1);
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.lose_oldest_proposal(BatchLoss::Certain);
    assert!(shard.core.needs_fast_ticks(shard.clock_reading));
    shard.advance_ms(10);
    assert!(!shard.core.needs_fast_ticks(shard.clock_reading));
}
