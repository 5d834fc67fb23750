//! How the leader handles requests to join a queue of waiting buyers.

use engine::access::{AccessCommand, JoinRequest, ListName, Mode, QueueSettings};
use engine::command::ActivateRules;
use engine::{Command, LogDuration, Refusal};
use node::shard::message::Message;
use node::shard::request::{NotExecutedReason, Reply, ShardOp};

use crate::harness::Harness;
use crate::{is_done, is_not_executed};

fn access_op(command: AccessCommand) -> ShardOp {
    ShardOp::Command(Command::Access(Box::new(command)), None)
}

fn join(buyer: &str, group: &str) -> ShardOp {
    let request = JoinRequest::Queue(group.parse().expect("valid id"));
    access_op(AccessCommand::Join(buyer.parse().expect("valid id"), request))
}

/// Returns a leader with a queue for `shoe`, which `ann` has joined.
fn leader_with_queue() -> Harness {
    let mut shard = Harness::leader(10);
    let mode = Mode::Queue(QueueSettings {
        max_active: 1,
        admit_per_minute: None,
        admission: LogDuration::from_secs(60),
        opens_at: None,
        max_waiting: 10,
        paused: false,
        message: None,
    });
    for op in [
        ShardOp::Command(Command::ActivateRules(ActivateRules { version: 2 }), None),
        access_op(AccessCommand::SetMode { group: "shoe".parse().expect("valid id"), mode, force: false }),
        join("ann", "shoe"),
    ] {
        shard.submit("setup", op);
        shard.flush();
        shard.commit_all();
        assert!(is_done(shard.replies.remove("setup").as_ref(), false));
    }
    shard
}

#[test]
fn repeated_and_refused_joins_need_a_leadership_check_but_no_log_entry() {
    let mut shard = leader_with_queue();
    let queue = ListName::Queue("shoe".parse().expect("valid id"));
    shard.submit("again", join("ann", "shoe"));
    shard.submit("unknown group", join("ann", "hat"));
    shard.submit("no place", access_op(AccessCommand::Leave("bob".parse().expect("valid id"), queue)));
    shard.flush();
    assert!(shard.proposed.is_empty() && shard.replies.is_empty());
    shard.finish_check(true);
    assert!(is_done(shard.replies.get("again"), false));
    for name in ["unknown group", "no place"] {
        assert_eq!(shard.replies[name], Reply::Refused(Refusal::NotFound));
    }
}

#[test]
fn memory_shortage_refuses_only_new_joins() {
    let mut shard = leader_with_queue();
    shard.handle(Message::MemoryShortage(true));
    shard.submit("new", join("bob", "shoe"));
    shard.submit("again", join("ann", "shoe"));
    shard.flush();
    shard.finish_check(true);
    assert!(is_not_executed(shard.replies.get("new"), NotExecutedReason::Overloaded));
    assert!(is_done(shard.replies.get("again"), false));
}
