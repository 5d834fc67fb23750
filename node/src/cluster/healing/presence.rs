//! Counts for how long each node has been connected or absent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft::types::NodeId;
use tokio::time::Instant;

#[derive(Clone, Copy)]
pub(super) struct Presence {
    pub(super) is_connected: bool,
    pub(super) since: Instant,
}

/// Returns the presence of each of `nodes`. When one returns from a long absence, the others that are absent get
/// their full time again: they may be starting after the same outage.
pub(super) fn observe(
    before: &BTreeMap<NodeId, Presence>,
    nodes: impl IntoIterator<Item = NodeId>,
    connected: &BTreeSet<NodeId>,
    auto_heal_after: Duration,
) -> BTreeMap<NodeId, Presence> {
    let is_long_absent =
        |presence: &Presence| !presence.is_connected && presence.since.elapsed() >= auto_heal_after;
    let has_outage_ended = connected.iter().filter_map(|node| before.get(node)).any(is_long_absent);

    let observe_node = |node| {
        let is_connected = connected.contains(&node);
        let continued = before
            .get(&node)
            .filter(|presence| presence.is_connected == is_connected && (is_connected || !has_outage_ended));
        (node, continued.copied().unwrap_or(Presence { is_connected, since: Instant::now() }))
    };
    nodes.into_iter().map(observe_node).collect()
}

/// Counts the absence of `nodes` from now, so that one missed application starts no evacuation.
pub(super) fn restart_counts(presences: &mut BTreeMap<NodeId, Presence>, nodes: &BTreeSet<NodeId>) {
    for (_, presence) in presences.iter_mut().filter(|(node, _)| nodes.contains(node)) {
        presence.since = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_end_of_a_long_absence_gives_the_other_absent_nodes_more_time() {
        let mut presences = BTreeMap::new();
        let mut seconds_after = async |seconds, connected: &[NodeId]| {
            tokio::time::advance(Duration::from_secs(seconds)).await;
            presences =
                observe(&presences, 1..=3, &connected.iter().copied().collect(), Duration::from_secs(10));
            Vec::from_iter(presences.values().map(|presence| presence.since.elapsed().as_secs()))
        };

        assert_eq!(seconds_after(0, &[1]).await, [0, 0, 0]);
        assert_eq!(seconds_after(4, &[1, 2]).await, [4, 0, 4]);
        assert_eq!(seconds_after(1, &[1]).await, [5, 0, 5]);
        assert_eq!(seconds_after(20, &[1, 2]).await, [25, 0, 0]);
    }
}
