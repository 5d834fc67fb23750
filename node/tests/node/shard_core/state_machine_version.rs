//! Tests which state machine version a shard's leader writes into the command batches that it proposes.

use engine::command::{InitShard, UpgradeStateMachine};
use engine::{Batch, Command, Proposal, Shard, ShardId, UnixMillis};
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
    let mut shard = ShardHarness::new();
    shard.become_leader();
    shard.commit_all();
    shard.put_product("shoe", 10);
    assert_eq!(state_machine_version_of_next_batch(&mut shard, "before"), 7);

    shard.submit_op(
        "activate",
        ShardOp::Command(Command::UpgradeStateMachine(UpgradeStateMachine { version: 8 }), None),
    );
    shard.flush();
    // This batch is proposed before the upgrade command is applied, so it still uses version 7.
    shard.reserve("meanwhile", "bob", "1");
    shard.flush();
    assert_eq!(
        shard.proposed_batches.iter().map(|(_, batch)| batch.state_machine_version).collect::<Vec<_>>(),
        [7, 7]
    );
    shard.commit_all();
    assert_eq!(shard.core.engine().state_machine_version(), 8);
    assert!(matches!(shard.replies.get("meanwhile"), Some(LeaderReply::Done { .. })));
    assert_eq!(state_machine_version_of_next_batch(&mut shard, "after"), 8);
}

#[test]
fn leader_with_older_rules_activates_exactly_rules_7_before_it_serves() {
    let upgrade = |version| Command::UpgradeStateMachine(UpgradeStateMachine { version });
    for version in 1..7 {
        let mut engine = Shard::new(ShardId(0));
        let proposals =
            [Command::InitShard(InitShard { secret: [1; 16] }), upgrade(version)].map(Proposal::new).into();
        engine.apply_without_events(
            &Batch { now: UnixMillis(1), state_machine_version: 1, proposals },
            &mut Vec::new(),
        );
        let mut shard = ShardHarness::new();
        shard.install_snapshot(engine);
        shard.become_leader();

        assert!(shard.core.leader_info().is_none());
        shard.query_product("query");
        shard.reserve("attempt", "ann", "1");
        shard.flush();
        for name in ["query", "attempt"] {
            assert!(
                matches!(shard.replies.get(name), Some(LeaderReply::NotExecuted(_))),
                "{:?}",
                shard.replies
            );
        }
        let proposed = shard.proposed_batches.iter().flat_map(|(_, batch)| &batch.proposals);
        assert_eq!(Vec::from_iter(proposed.map(|proposal| proposal.command.clone())), [upgrade(7)]);

        shard.commit_all();
        assert_eq!(shard.core.engine().state_machine_version(), 7);
        assert!(shard.core.leader_info().is_some());
    }
}
