//! Tests of the requests about queues and draws that a shard's leader answers without a log entry.

use engine::access::{
    AccessCommand, AccessListName, AccessMode, BeaconRound, DrawSettings, JoinRequest, QueueSettings,
};
use engine::{Command, DurationMillis, Refusal};
use node::replica::shard::message::{MemoryAllowance, ShardMessage};
use node::replica::shard::request::{LeaderReply, NotExecutedReason, ShardOp};

use crate::shard_core::harness::ShardHarness;
use crate::shard_core::{is_done, is_not_executed};

fn access_op(command: AccessCommand) -> ShardOp {
    ShardOp::Command(Command::Access(Box::new(command)), None)
}

fn join_queue_op(buyer: &str, product_group: &str) -> ShardOp {
    let request = JoinRequest::Queue(product_group.parse().expect("valid id"));
    access_op(AccessCommand::Join(buyer.parse().expect("valid id"), request))
}

/// Returns a leader with a queue for the product group `shoe`. The buyer `ann` has joined the queue.
fn leader_with_queue() -> ShardHarness {
    let mut shard = ShardHarness::leader_with_stock(10);
    let access_mode = AccessMode::Queue(QueueSettings {
        max_active: 1,
        admit_per_minute: None,
        admission_duration: DurationMillis::from_secs(60),
        opens_at: None,
        max_waiting: 10,
        paused: false,
        message: None,
    });
    for op in [
        access_op(AccessCommand::SetMode {
            group: "shoe".parse().expect("valid id"),
            mode: access_mode,
            force: false,
        }),
        join_queue_op("ann", "shoe"),
    ] {
        shard.submit_op("setup", op);
        shard.flush();
        shard.commit_all();
        assert!(is_done(shard.replies.remove("setup").as_ref(), false));
    }
    shard
}

#[test]
fn repeated_and_refused_joins_need_a_leadership_check_but_no_log_entry() {
    let mut shard = leader_with_queue();
    let queue = AccessListName::Queue("shoe".parse().expect("valid id"));
    shard.submit_op("again", join_queue_op("ann", "shoe"));
    shard.submit_op("unknown group", join_queue_op("ann", "hat"));
    shard.submit_op("no place", access_op(AccessCommand::Leave("bob".parse().expect("valid id"), queue)));
    shard.flush();
    assert!(shard.proposed_batches.is_empty() && shard.replies.is_empty());
    shard.finish_leadership_check(true);
    assert!(is_done(shard.replies.get("again"), false));
    for name in ["unknown group", "no place"] {
        assert_eq!(shard.replies[name], LeaderReply::Refused(Refusal::NotFound));
    }
}

#[test]
fn memory_shortage_refuses_only_new_joins() {
    let mut shard = leader_with_queue();
    shard.handle_message(ShardMessage::MemoryAllowance(MemoryAllowance::new(0)));
    shard.submit_op("new", join_queue_op("bob", "shoe"));
    shard.submit_op("again", join_queue_op("ann", "shoe"));
    shard.flush();
    shard.finish_leadership_check(true);
    assert!(is_not_executed(shard.replies.get("new"), NotExecutedReason::Overloaded));
    assert!(is_done(shard.replies.get("again"), false));
}

#[test]
fn admitted_command_uses_up_memory_before_it_is_stored() {
    let mut shard = leader_with_queue();
    shard.handle_message(ShardMessage::MemoryAllowance(MemoryAllowance::new(1)));
    shard.submit_op("fits", join_queue_op("bob", "shoe"));
    shard.submit_op("too many", join_queue_op("eve", "shoe"));
    shard.flush();
    assert!(!shard.replies.contains_key("fits"));
    assert!(is_not_executed(shard.replies.get("too many"), NotExecutedReason::Overloaded));
}

#[test]
fn draw_is_postponed_only_before_it_closes_by_the_wall_clock() {
    let mut shard = ShardHarness::leader_with_stock(10);
    let start = shard.now();
    let close_after = |seconds| {
        let closes_at = start.after(DurationMillis::from_secs(seconds));
        let due_at = closes_at.after(DurationMillis::from_secs(60));
        let beacon_round = BeaconRound { chain_hash: [1; 32], round: seconds, due_at };
        // The last request's opening is in the future by log time, and past by the wall clock.
        let opens_at = (seconds == 300).then(|| start.after(DurationMillis::from_secs(150)));
        let settings = DrawSettings {
            opens_at,
            closes_at,
            beacon_round,
            extension: Default::default(),
            offer_duration: None,
            message: None,
        };
        let (group, mode) = ("shoe".parse().expect("valid id"), AccessMode::Draw(settings));
        access_op(AccessCommand::SetMode { group, mode, force: true })
    };
    for op in [close_after(100), close_after(200)] {
        shard.submit_op("setup", op);
        shard.flush();
        shard.commit_all();
        assert!(is_done(shard.replies.remove("setup").as_ref(), false));
    }
    shard.clock_reading.wall_ms += 200_000;
    shard.submit_op("late", close_after(300));
    shard.flush();
    assert!(shard.proposed_batches.is_empty());
    shard.finish_leadership_check(true);
    assert!(matches!(shard.replies.get("late"), Some(LeaderReply::Refused(Refusal::Conflict(_)))));
}
