//! Tests of how a shard's leader handles buyers' requests to join a queue.

use engine::access::{AccessCommand, AccessListName, AccessMode, JoinRequest, QueueSettings};
use engine::command::UpgradeStateMachine;
use engine::{Command, DurationMillis, Refusal};
use node::shard::message::ShardMessage;
use node::shard::request::{LeaderReply, NotExecutedReason, ShardOp};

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
        ShardOp::Command(Command::UpgradeStateMachine(UpgradeStateMachine { version: 2 }), None),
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
    shard.handle_message(ShardMessage::MemoryShortage(true));
    shard.submit_op("new", join_queue_op("bob", "shoe"));
    shard.submit_op("again", join_queue_op("ann", "shoe"));
    shard.flush();
    shard.finish_leadership_check(true);
    assert!(is_not_executed(shard.replies.get("new"), NotExecutedReason::Overloaded));
    assert!(is_done(shard.replies.get("again"), false));
}
