//! Keeps each shard's event consumers in sync with the configuration. This code runs on the shard's leader. A
//! consumer, such as a webhook, has a name and a cursor in the replicated state. The cursor marks the last
//! event that the consumer acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engine::limits::EVENT_CONSUMERS_MAX;
use engine::{Command, CommandResult, ConsumerName, ShardId, SubmitError};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::jobs::delivery::Delivery;
use crate::replica::Replica;
use crate::replica::shard::request::ShardOp;

/// Timeout for committing a change. After a timeout, the next sync reads the shard's consumers again.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
const SYNC_INTERVAL: Duration = Duration::from_secs(60);
/// Delay after a failed sync.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long a consumer keeps its cursor after it has disappeared from the configuration of every reachable
/// node. During that time, its undelivered events stay on disk, however old they are.
const REMOVAL_GRACE: Duration = Duration::from_secs(3_600);

/// On each shard that this node leads, subscribes the `configured` consumers and unsubscribes all others.
/// Runs until the future is dropped. Run it on the same thread as the node's shard tasks, so that a new
/// leader subscribes the consumers before it handles the first client request.
pub async fn sync_subscriptions(delivery: &Delivery, configured: &BTreeSet<ConsumerName>) {
    let sync = |replica: Arc<Replica>| async move {
        let mut sync = ConsumerSync::new(configured);
        while run_while_leader(&replica, sync.run(delivery, &replica)).await {}
    };
    delivery.replicas.run_for_each(sync).await;
}

/// Waits until this node leads the shard, then runs `task` until it completes or the term ends. Returns
/// `false` if the node has stopped.
pub(super) async fn run_while_leader(replica: &Replica, task: impl Future<Output = ()>) -> bool {
    let mut leader_info = replica.leader_info.clone();
    let term = match leader_info.wait_for(Option::is_some).await {
        Ok(info) => info.as_ref().map(|info| info.leader_term),
        Err(_) => return false,
    };
    let term_end = async {
        leader_info.wait_for(|info| info.as_ref().map(|info| info.leader_term) != term).await.is_ok()
    };
    tokio::select! {
        biased;
        is_running = term_end => is_running,
        () = task => true,
    }
}

/// Syncs one shard's consumers with `configured`. For each consumer that is subscribed but not configured, it
/// remembers when that was first noticed.
struct ConsumerSync<'a> {
    configured: &'a BTreeSet<ConsumerName>,
    unconfigured_since: BTreeMap<ConsumerName, Instant>,
}

impl ConsumerSync<'_> {
    fn new(configured: &BTreeSet<ConsumerName>) -> ConsumerSync<'_> {
        ConsumerSync { configured, unconfigured_since: BTreeMap::new() }
    }

    /// Syncs the shard's consumers periodically.
    async fn run(&mut self, delivery: &Delivery, replica: &Replica) {
        if *replica.stats.watch_event_sequence().borrow() == 0 {
            // The shard is new, so subscribe at once, without first reading its consumers. A consumer gets
            // only the events after its subscription. If this task yielded first, a waiting client request
            // could create an event that the consumers would miss.
            let subscribe = |name: &ConsumerName| {
                let command = ShardOp::Command(Command::Subscribe(name.clone()), None);
                delivery.router.request(replica.shard, command, Instant::now() + COMMIT_TIMEOUT)
            };
            join_all(self.configured.iter().map(subscribe)).await;
        }
        loop {
            let is_synced = self.sync(delivery, replica.shard).await;
            sleep(if is_synced { SYNC_INTERVAL } else { RETRY_DELAY }).await;
        }
    }

    /// Proposes the necessary changes, and returns whether all of them were committed.
    async fn sync(&mut self, delivery: &Delivery, shard: ShardId) -> bool {
        let consumer_names = |engine: &engine::Shard| -> BTreeSet<ConsumerName> {
            engine.consumers().map(|(name, _)| name.clone()).collect()
        };
        let Some(current) = delivery.replicas.inspect_shard(shard, consumer_names).await else {
            return false;
        };
        if !self.unconfigured_since.is_empty() {
            let reports = delivery.delivery_reports(shard).await;
            self.restart_removal_grace(reports.into_values().flat_map(BTreeMap::into_keys));
        }
        for change in self.plan_changes(&current, Instant::now()) {
            info!(%shard, ?change, "updating the shard's event consumers");
            if !propose_consumer_command(delivery, shard, change).await {
                return false;
            }
        }
        true
    }

    /// Restarts `REMOVAL_GRACE` for `consumers`, which are still in a peer's configuration. Configurations
    /// can differ between nodes, for example during a slow rolling restart.
    fn restart_removal_grace(&mut self, consumers: impl IntoIterator<Item = ConsumerName>) {
        for consumer in consumers {
            self.unconfigured_since.remove(&consumer);
        }
    }

    /// Returns the commands that turn `current` into the configured set. Unconfigured consumers are removed
    /// after `REMOVAL_GRACE`, or immediately if the shard would otherwise exceed `EVENT_CONSUMERS_MAX`.
    fn plan_changes(&mut self, current: &BTreeSet<ConsumerName>, now: Instant) -> Vec<Command> {
        self.unconfigured_since.retain(|name, _| current.contains(name));
        for name in current.difference(self.configured) {
            self.unconfigured_since.entry(name.clone()).or_insert(now);
        }
        let missing = self.configured.difference(current).cloned();
        let excess = (current.len() + missing.clone().count()).saturating_sub(EVENT_CONSUMERS_MAX);
        let mut oldest_first: Vec<(&ConsumerName, &Instant)> = self.unconfigured_since.iter().collect();
        oldest_first.sort_by_key(|(_, first_seen_at)| **first_seen_at);
        let should_remove =
            |index: usize, first_seen_at: Instant| index < excess || now - first_seen_at >= REMOVAL_GRACE;
        let removals = oldest_first
            .into_iter()
            .enumerate()
            .filter(|(index, (_, first_seen_at))| should_remove(*index, **first_seen_at));
        let removals = removals.map(|(_, (name, _))| Command::Unsubscribe(name.clone()));
        removals.chain(missing.map(Command::Subscribe)).collect()
    }
}

/// Proposes a consumer command, and returns whether it is known to have taken effect.
pub(super) async fn propose_consumer_command(delivery: &Delivery, shard: ShardId, change: Command) -> bool {
    let deadline = Instant::now() + COMMIT_TIMEOUT;
    match delivery.router.request(shard, ShardOp::Command(change, None), deadline).await {
        Ok(CommandResult::Done { .. }) => true,
        Ok(CommandResult::Refused(refusal)) => {
            warn!(%shard, ?refusal, "cannot update the shard's event consumers");
            false
        }
        Err(SubmitError::Overloaded | SubmitError::Unavailable | SubmitError::OutcomeUnknown) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> BTreeSet<ConsumerName> {
        names.iter().map(|name| name.parse().expect("a name")).collect()
    }

    fn planned_changes(
        consumer_sync: &mut ConsumerSync<'_>,
        current: &BTreeSet<ConsumerName>,
        now: Instant,
    ) -> Vec<String> {
        let describe = |change| match change {
            Command::Subscribe(name) => format!("+{name}"),
            Command::Unsubscribe(name) => format!("-{name}"),
            other => panic!("not a consumer command: {other:?}"),
        };
        consumer_sync.plan_changes(current, now).into_iter().map(describe).collect()
    }

    #[test]
    fn sync_adds_configured_consumers_and_removes_others_after_grace_period() {
        let configured = names(&["mail", "readers"]);
        let mut consumers = ConsumerSync::new(&configured);
        let (start, current) = (Instant::now(), names(&["old", "readers"]));
        assert_eq!(planned_changes(&mut consumers, &current, start), ["+mail"]);
        let current = names(&["mail", "old", "readers"]);
        assert_eq!(planned_changes(&mut consumers, &current, start + REMOVAL_GRACE / 2), [""; 0]);
        assert_eq!(planned_changes(&mut consumers, &current, start + REMOVAL_GRACE), ["-old"]);
    }

    #[test]
    fn removal_grace_period_restarts_while_a_peer_has_the_consumer() {
        let configured = names(&[]);
        let mut consumers = ConsumerSync::new(&configured);
        let (start, current) = (Instant::now(), names(&["new", "old"]));
        assert_eq!(planned_changes(&mut consumers, &current, start), [""; 0]);
        consumers.restart_removal_grace(names(&["new"]));
        assert_eq!(planned_changes(&mut consumers, &current, start + REMOVAL_GRACE), ["-old"]);
    }

    #[test]
    fn evicts_unconfigured_consumer_at_consumer_limit() {
        let configured = names(&["mail"]);
        let mut consumers = ConsumerSync::new(&configured);
        let mut current: BTreeSet<ConsumerName> = (2..=EVENT_CONSUMERS_MAX)
            .map(|number| format!("old-{number}").parse().expect("a name"))
            .collect();
        let start = Instant::now();
        assert_eq!(planned_changes(&mut consumers, &current, start), ["+mail"]);
        current.insert("newer".parse().expect("a name"));
        assert_eq!(planned_changes(&mut consumers, &current, start + RETRY_DELAY), ["-old-10", "+mail"]);
    }
}
