//! Log time across ticks, failovers, restarts and mass expiry.

use engine::{Answer, LogTime, Span};
use raft::shard::clock::{LedTime, NodeTime};
use raft::shard::message::Message;
use raft::shard::request::Reply;

use crate::harness::Harness;

#[test]
fn a_tick_is_proposed_when_a_deadline_is_due_and_each_second_while_one_is_pending() {
    let mut shard = Harness::leading(1);
    shard.pass(10_000);
    assert!(shard.proposed.is_empty(), "no tick without a pending deadline");
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.commit();
    shard.pass(900);
    assert!(shard.proposed.is_empty());
    shard.pass(100);
    assert_eq!(shard.proposed.len(), 1);
    assert!(shard.proposed[0].1.proposals.is_empty());
    shard.commit();
    shard.pass(59_000);
    shard.commit_all();
    assert_eq!(shard.available(), 1, "the hold has expired");
    shard.pass(10_000);
    assert!(shard.proposed.is_empty(), "no deadline is pending");
}

#[test]
fn log_time_goes_on_over_a_failover_and_ignores_a_wrong_wall_clock() {
    let mut shard = Harness::leading(1);
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.commit();
    let before = shard.now();
    shard.tell(Message::Leadership(None));
    shard.at.wall += 86_400_000;
    shard.pass(500);
    shard.leadership.term += 1;
    shard.tell(Message::Leadership(Some(shard.leadership)));
    shard.commit_blank();
    let own = shard.now();
    assert_eq!(own, before.after(Span(500)));
    let term = shard.leadership.term - 1;
    let wall = LogTime(shard.at.wall);
    let led = |late: u64| NodeTime { led: Some(LedTime { term, log: before.after(Span(500 - late)) }), wall };
    shard.tell(Message::Estimates(vec![led(20), led(10), NodeTime { led: None, wall }]));
    assert_eq!(shard.now(), before.after(Span(490)), "the estimate with the least delay wins");
}

#[test]
fn what_lay_in_the_log_while_all_nodes_were_down_does_not_tell_what_time_it_is() {
    let mut before = Harness::leading(1);
    before.reserve("a", "ann", "1");
    before.flush();
    let old = before.proposed.remove(0);
    let mut shard = Harness::new();
    shard.at.wall += 3_600_000;
    shard.proposed.push(old);
    shard.commit();
    assert_eq!(shard.now().0, shard.at.wall, "the wall clock is used");
    shard.leadership.term += 1;
    shard.elect();
    shard.commit_all();
    shard.tell(Message::Leadership(None));
    let now = shard.now();
    shard.at.wall += 86_400_000;
    assert_eq!(shard.now(), now, "recent log time takes precedence over the wall clock");
}

#[test]
fn a_clock_is_anchored_once_the_newest_entry_is_applied_so_that_a_wall_clock_far_behind_it_is_known_to_be_wrong()
 {
    let mut before = Harness::leading(1);
    before.reserve("a", "ann", "1");
    before.flush();
    let old = before.proposed.remove(0);
    let mut shard = Harness::new();
    shard.at.wall += 7_000;
    let right = LogTime(shard.at.wall);
    let times = [right.0 - 3_600_000, right.0].map(|wall| NodeTime { led: None, wall: LogTime(wall) });
    let earlier = shard.leadership;
    shard.leadership.term += 1;
    shard.tell(Message::Leadership(Some(shard.leadership)));
    shard.tell(Message::Estimates(times.to_vec()));
    shard.at.boot += 40;
    let later = std::mem::replace(&mut shard.leadership, earlier);
    shard.proposed.push(old);
    shard.commit();
    shard.leadership = later;
    shard.commit_blank();
    assert_eq!(shard.now(), right.after(Span(40)));
}

#[test]
fn a_follower_goes_by_what_its_leader_says_and_not_by_its_own_wall_clock() {
    let leader = Harness::leading(1);
    let mut shard = Harness::new();
    shard.at.wall += 3_600_000;
    shard.tell(Message::Follows(Some(shard.leadership)));
    shard.pass(100);
    assert_eq!(shard.listens, [shard.leadership]);
    shard.tell(Message::Heard { leadership: shard.leadership, log: leader.now() });
    assert_eq!(shard.now(), leader.now());
    shard.pass(500);
    assert_eq!(shard.now(), leader.now().after(Span(500)));
}

#[test]
fn a_clock_that_is_steered_goes_on_as_it_is_once_no_quorum_says_what_time_it_is() {
    let mut shard = Harness::leading(1);
    let ahead = NodeTime { led: None, wall: shard.now().after(Span(60_000)) };
    shard.tell(Message::Estimates(vec![ahead]));
    let before = shard.now();
    shard.at.boot += 10_000;
    assert_eq!(shard.now(), before.after(Span(10_010)));
    shard.tell(Message::Estimates(Vec::new()));
    shard.at.boot += 10_000;
    assert_eq!(shard.now(), before.after(Span(20_010)));
}

/// A rejoining node can receive an old batch from a leader that lacked a quorum since proposing it and then
/// failed.
#[test]
fn when_a_batch_was_proposed_does_not_tell_a_follower_what_time_it_is() {
    let mut leader = Harness::leading(1);
    leader.reserve("a", "ann", "1");
    leader.flush();
    let batch = leader.proposed.remove(0);
    let mut shard = Harness::new();
    shard.tell(Message::Follows(Some(shard.leadership)));
    shard.pass(6_000);
    shard.proposed.push(batch);
    shard.commit();
    assert_eq!(
        shard.now().0,
        shard.at.wall,
        "the leader has not reported its time, so the wall clock is used"
    );
}

#[test]
fn a_follower_asks_until_its_leader_has_told_and_again_every_five_seconds() {
    let mut shard = Harness::new();
    shard.pass(100);
    assert!(shard.listens.is_empty(), "there is no leader to poll");
    shard.tell(Message::Follows(Some(shard.leadership)));
    let listens = |shard: &mut Harness, ticks: u64| {
        (0..ticks).for_each(|_| shard.pass(50));
        std::mem::take(&mut shard.listens).len()
    };
    assert_eq!(listens(&mut shard, 20), 10);
    shard.tell(Message::Heard { leadership: shard.leadership, log: shard.now() });
    assert_eq!(listens(&mut shard, 99), 0);
    assert_eq!(listens(&mut shard, 1), 1);
    shard.tell(Message::Heard { leadership: shard.leadership, log: shard.now() });
    shard.leadership.term += 1;
    shard.tell(Message::Follows(Some(shard.leadership)));
    assert_eq!(listens(&mut shard, 2), 1, "a new term has its own clock");
}

#[test]
fn mass_expiry_is_sliced_and_commands_wait_for_log_time_to_catch_up() {
    let mut shard = Harness::leading(40_000);
    for n in 0..30_u64 {
        for m in 0..1_000 {
            let ask = shard.reserve_ask(&format!("buyer-{n}-{m}"), "1", 1);
            let request = shard.request(ask);
            shard.send(request, "bulk");
            shard.replies.clear();
        }
        shard.flush();
        while !shard.proposed.is_empty() {
            shard.commit_quietly();
        }
        shard.at.boot += 1;
    }
    shard.at.boot += 60_000;
    shard.reserve("late", "ann", "1");
    shard.flush();
    let mut slices = 0;
    while !shard.replies.contains_key("late") {
        let (_, batch) = &shard.proposed[0];
        slices += usize::from(batch.proposals.is_empty());
        shard.commit();
        assert!(slices < 100);
    }
    assert!(slices >= 3, "{slices} slices");
    assert_eq!(shard.available(), 39_999);
    let Some(Reply::Done { answer: Answer::Reservation(late), .. }) = shard.replies.get("late") else {
        panic!("{:?}", shard.replies.get("late"));
    };
    assert_eq!(
        late.created_at,
        shard.now(),
        "the reservation is stamped with the current time, not the lagging time"
    );
}

#[test]
fn a_leader_needs_to_hear_of_the_time_while_somebody_waits_or_something_ends_soon() {
    let mut shard = Harness::leading(1);
    let needs_time = |shard: &Harness| shard.core.needs_time(shard.at);
    assert!(!needs_time(&shard), "no requests are pending");
    shard.reserve("a", "ann", "1");
    shard.flush();
    assert!(needs_time(&shard), "a proposal is in flight");
    shard.reserve("b", "bob", "1");
    shard.commit();
    assert!(needs_time(&shard), "a refusal awaits the leadership check");
    shard.confirm(true);
    assert!(!needs_time(&shard), "the hold expires in a minute");
    shard.pass(59_000);
    shard.commit_all();
    assert!(!needs_time(&shard), "the hold expires in a second");
    shard.pass(800);
    assert!(needs_time(&shard), "the hold is about to expire");
}

#[test]
fn a_leader_that_lost_a_proposal_waits_for_time_to_go_by() {
    let mut shard = Harness::leading(1);
    shard.reserve("a", "ann", "1");
    shard.flush();
    shard.lose(true);
    assert!(shard.core.needs_time(shard.at));
    shard.pass(10);
    assert!(!shard.core.needs_time(shard.at));
}
