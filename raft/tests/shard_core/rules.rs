//! The rules version that a leader stamps on its batches.

use engine::Command;
use engine::command::ActivateRules;
use raft::shard::request::{Ask, Reply};

use crate::harness::Harness;

/// Commits one reservation and returns the rules version of its batch.
fn proposes_by(shard: &mut Harness, name: &'static str) -> u16 {
    shard.reserve(name, "ann", name);
    shard.flush();
    let rules = shard.proposed[0].1.rules;
    shard.commit_all();
    assert!(matches!(shard.replies.get(name), Some(Reply::Done { .. })), "{:?}", shard.replies);
    rules
}

#[test]
fn a_leader_proposes_by_the_rules_in_force_and_not_by_the_newest_that_it_knows() {
    let mut shard = Harness::knowing(3);
    shard.elect();
    shard.commit_all();
    shard.put("shoe", 10);
    assert_eq!(proposes_by(&mut shard, "before"), 1);

    shard.ask("activate", Ask::Command(Command::ActivateRules(ActivateRules { version: 2 }), None));
    shard.flush();
    // This batch is proposed before the activation is applied, so it still uses version 1.
    shard.reserve("meanwhile", "bob", "1");
    shard.flush();
    assert_eq!(shard.proposed.iter().map(|(_, batch)| batch.rules).collect::<Vec<_>>(), [1, 1]);
    shard.commit_all();
    assert_eq!(shard.core.engine().rules(), 2);
    assert!(matches!(shard.replies.get("meanwhile"), Some(Reply::Done { .. })));
    assert_eq!(proposes_by(&mut shard, "after"), 2);
}
