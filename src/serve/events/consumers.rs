//! Keeps a shard's event consumers in sync with the configuration. Runs on the shard's leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::limits::CONSUMERS_MAX;
use engine::{Command, ConsumerName, Settled, ShardId, Unsettled};
use raft::node::Node;
use raft::shard::request::Ask;
use tokio::time::Instant;
use tracing::{info, warn};

/// Timeout for committing a change. After a timeout, the consumers are read again.
const RECORDED_WITHIN: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_secs(60);
/// Delay after a failed sync.
const PAUSE: Duration = Duration::from_secs(1);
/// How long an unconfigured consumer keeps its cursor. Nodes have different configurations during a rolling
/// restart.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(3_600);

/// The configured consumers, and the time at which each unconfigured one was first seen.
pub(super) struct Consumers {
    wanted: Arc<BTreeSet<ConsumerName>>,
    unwanted: BTreeMap<ConsumerName, Instant>,
}

impl Consumers {
    pub(super) fn new(wanted: Arc<BTreeSet<ConsumerName>>) -> Consumers {
        Consumers { wanted, unwanted: BTreeMap::new() }
    }

    /// Syncs the shard's consumers periodically while this node is its leader.
    pub(super) async fn keep(mut self, node: Weak<Node>, shard: ShardId) {
        let Some(mut standing) = node.upgrade().and_then(|node| node.standing(shard)) else { return };
        while standing.wait_for(Option::is_some).await.is_ok() {
            let Some(node) = node.upgrade() else { return };
            let is_done = self.put_right(&node, shard).await;
            drop(node);
            tokio::time::sleep(if is_done { LOOK_EVERY } else { PAUSE }).await;
        }
    }

    /// Proposes the necessary changes, and returns whether all of them were committed.
    async fn put_right(&mut self, node: &Node, shard: ShardId) -> bool {
        let names = |engine: &engine::Shard| engine.consumers().map(|(name, _)| name.clone()).collect();
        let Some(there) = node.look(shard, names).await else { return false };
        for change in self.changes(&there, Instant::now()) {
            info!(%shard, ?change, "updating the shard's event consumers");
            if !record(node, shard, change).await {
                return false;
            }
        }
        true
    }

    /// Returns the commands that turn `current` into the configured set. Unconfigured consumers are removed
    /// after `REMOVAL_GRACE`, or immediately if their slots are needed.
    fn changes(&mut self, there: &BTreeSet<ConsumerName>, now: Instant) -> Vec<Command> {
        self.unwanted.retain(|name, _| there.contains(name));
        for name in there.difference(&self.wanted) {
            self.unwanted.entry(name.clone()).or_insert(now);
        }
        let missing = self.wanted.difference(there).cloned();
        let too_many = (there.len() + missing.clone().count()).saturating_sub(CONSUMERS_MAX);
        let mut longest: Vec<(&ConsumerName, &Instant)> = self.unwanted.iter().collect();
        longest.sort_by_key(|(_, since)| **since);
        let goes = |at: usize, since: Instant| at < too_many || now - since >= FORGOTTEN_AFTER;
        let gone = longest.into_iter().enumerate().filter(|(at, (_, since))| goes(*at, **since));
        let gone = gone.map(|(_, (name, _))| Command::Unsubscribe(name.clone()));
        gone.chain(missing.map(Command::Subscribe)).collect()
    }
}

/// Proposes a consumer command, and returns whether it definitely took effect.
pub(super) async fn record(node: &Node, shard: ShardId, change: Command) -> bool {
    let deadline = Instant::now() + RECORDED_WITHIN;
    match node.ask(shard, Ask::Command(change, None), deadline).await {
        Ok(Settled::Done { .. }) => true,
        Ok(Settled::Refused(refusal)) => {
            warn!(%shard, ?refusal, "cannot update the shard's event consumers");
            false
        }
        Err(Unsettled::Overloaded | Unsettled::Unavailable | Unsettled::OutcomeUnknown) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> BTreeSet<ConsumerName> {
        names.iter().map(|name| name.parse().expect("a name")).collect()
    }

    fn changes(consumers: &mut Consumers, there: &BTreeSet<ConsumerName>, now: Instant) -> Vec<String> {
        let said = |change| match change {
            Command::Subscribe(name) => format!("+{name}"),
            Command::Unsubscribe(name) => format!("-{name}"),
            other => panic!("not a consumer command: {other:?}"),
        };
        consumers.changes(there, now).into_iter().map(said).collect()
    }

    #[test]
    fn who_is_wanted_comes_and_others_go_after_an_hour() {
        let mut consumers = Consumers::new(Arc::new(names(&["mail", "readers"])));
        let (begin, there) = (Instant::now(), names(&["old", "readers"]));
        assert_eq!(changes(&mut consumers, &there, begin), ["+mail"]);
        let there = names(&["mail", "old", "readers"]);
        assert_eq!(changes(&mut consumers, &there, begin + FORGOTTEN_AFTER / 2), [""; 0]);
        assert_eq!(changes(&mut consumers, &there, begin + FORGOTTEN_AFTER), ["-old"]);
    }

    #[test]
    fn where_there_is_no_room_others_go_at_once() {
        let mut consumers = Consumers::new(Arc::new(names(&["mail"])));
        let mut there: BTreeSet<ConsumerName> =
            (2..=CONSUMERS_MAX).map(|number| format!("old-{number}").parse().expect("a name")).collect();
        let begin = Instant::now();
        assert_eq!(changes(&mut consumers, &there, begin), ["+mail"]);
        there.insert("newer".parse().expect("a name"));
        assert_eq!(changes(&mut consumers, &there, begin + PAUSE), ["-old-10", "+mail"]);
    }
}
