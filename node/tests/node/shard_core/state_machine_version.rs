//! Tests which state machine version a shard's leader writes into the command batches that it proposes.

use engine::Command;
use engine::command::UpgradeStateMachine;
use node::replica::shard::request::{LeaderReply, ShardOp};

use crate::shard_core::harness::ShardHarness;

/// Commits one reservation and returns the state machine version of its batch.
fn state_machine_version_of_next_batch(shard: &mut ShardHarness, request_name: &'static str) -> u16 {
    shard.reserve(request_name, "ann", request_name);
    shard.flush();
    let state_machine_version = shard.proposed_batches[0].1.state_machine_version;
    shard.commit_all();
    assert!(matches!(shard.replies.get(request_name), Some(LeaderReply::Done { .. })), "{:?}", shard.replies);
    state_machine_version
}

#[test]
fn leader_proposes_with_active_state_machine_version() {
    let mut shard = ShardHarness::with_max_state_machine_version(3);
    shard.become_leader();
    shard.commit_all();
    shard.put_product("shoe", 10);
    assert_eq!(state_machine_version_of_next_batch(&mut shard, "before"), 1);

    shard.submit_op(
        "activate",
        ShardOp::Command(Command::UpgradeStateMachine(UpgradeStateMachine { version: 2 }), None),
    );
    shard.flush();
    // This batch is proposed before the upgrade command is applied, so it still uses version 1.
    shard.reserve("meanwhile", "bob", "1");
    shard.flush();
    assert_eq!(
        shard.proposed_batches.iter().map(|(_, batch)| batch.state_machine_version).collect::<Vec<_>>(),
        [1, 1]
    );
    shard.commit_all();
    assert_eq!(shard.core.engine().state_machine_version(), 2);
    assert!(matches!(shard.replies.get("meanwhile"), Some(LeaderReply::Done { .. })));
    assert_eq!(state_machine_version_of_next_batch(&mut shard, "after"), 2);
}
