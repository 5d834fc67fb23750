//! Moves each leadership to a node with a better disk, more memory or better links, or to the preferred one (ADR 37).

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use raft::members::Members;
use raft::types::NodeId;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::leadership::{can_lead, follower_lag, transfer_leadership};
use crate::cluster::health::{DiskProblem, Health, HealthReport, LinkHealth};
use crate::cluster::view::ClusterView;
use crate::replica::Replica;
use crate::replica::departure::DepartureCause;
use crate::replica::shard::inbox::InternalWork;
use crate::replica::shard::message::ShardMessage;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How many checks in a row must choose the same node, unless the leader's disk or memory is the reason. They take
/// longer than a poll of the peers, so neither one outdated report nor a flapping node moves a leadership.
const AGREEING_CHECKS_MIN: u32 = 6;
/// Maximum lag of a transfer target, in entries. The shard is unavailable until the target has caught up.
const TRANSFER_LAG_MAX: u64 = 64;
const TRANSFER_WAIT_MAX: Duration = Duration::from_secs(30);
/// The pause after a failed transfer to a node. It doubles with each further failure.
const BACKOFF_MIN: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(300);
/// A degraded leader has less to lose by trying again.
const URGENT_BACKOFF_MAX: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    Disk,
    Memory,
    Links,
    Stalls,
    Preferred,
}

pub(crate) async fn run(cluster_view: ClusterView, health: Health) {
    let balance = |replica| {
        Balancer { replica, cluster_view: &cluster_view, health: &health, failures: BTreeMap::new() }.run()
    };
    cluster_view.replicas.run_for_each(balance).await;
}

struct Balancer<'a> {
    replica: Arc<Replica>,
    cluster_view: &'a ClusterView,
    health: &'a Health,
    /// The last transfer to each node, if it failed.
    failures: BTreeMap<NodeId, FailedTransfer>,
}

struct FailedTransfer {
    at: Instant,
    /// How long the node is not chosen again.
    backoff: Duration,
}

impl Balancer<'_> {
    async fn run(mut self) {
        let mut last_choice = None;
        let mut agreeing_checks = 0;
        loop {
            sleep(CHECK_INTERVAL).await;

            // While this node's log is stuck, Raft cannot store a new term, and keeps naming the old leader.
            // Requests would go there and time out.
            let later_leader = self.leader_after(self.term());
            if let Some(leader) = later_leader.filter(|_| self.health.is_left_behind()) {
                self.follow(leader);
            }

            let choice =
                if self.replica.raft.is_leader() && later_leader.is_none() { self.choose() } else { None };
            agreeing_checks = if choice.is_some() && choice == last_choice { agreeing_checks + 1 } else { 1 };
            last_choice = choice;

            let Some((node, reason)) = choice else { continue };
            // A leader with a slow disk delays every write, and one without memory refuses every hold, so they
            // transfer at once. The other reasons can wait until the choice is stable and the target confirms that it
            // can lead.
            if matches!(reason, Reason::Disk | Reason::Memory)
                || (agreeing_checks >= AGREEING_CHECKS_MIN && can_lead(&self.cluster_view.peers, node).await)
            {
                last_choice = None;
                self.transfer(node, reason).await;
            }
        }
    }

    fn term(&self) -> u64 {
        self.replica.raft.metrics().borrow_watched().current_term
    }

    /// Returns the shard's leader, if one is known in a later term than `term`. It uses the cluster view,
    /// because Raft reports a new term only after syncing it, which takes long on a slow disk.
    fn leader_after(&self, term: u64) -> Option<NodeId> {
        let leader = self.cluster_view.reported_leader(self.replica.shard)?;
        (leader.term > term).then_some(leader.node)
    }

    /// Sends requests to `leader`, although Raft does not report it yet.
    fn follow(&self, leader: NodeId) {
        if self.replica.leader_id_sender.send_if_modified(|known| known.replace(leader) != Some(leader)) {
            self.replica.inbox.push_work(InternalWork::Message(ShardMessage::LocalLeaderChanged(None)));
        }
    }

    fn choose(&self) -> Option<(NodeId, Reason)> {
        let raft = &self.replica.raft;
        let own = self.health.own_report();
        let backoff_max = if own.describe_problem().is_some() { URGENT_BACKOFF_MAX } else { BACKOFF_MAX };
        let is_available = |node: &NodeId| {
            own.round_trips.contains_key(node)
                && follower_lag(raft, *node).is_some_and(|lag| lag <= TRANSFER_LAG_MAX)
                && self
                    .failures
                    .get(node)
                    .is_none_or(|failure| failure.at.elapsed() >= failure.backoff.min(backoff_max))
        };
        let mut candidates = self.replica.membership.failover_order(*raft.node_id(), self.replica.shard.0);
        candidates.retain(is_available);

        let situation = Situation {
            leader: *raft.node_id(),
            own,
            peers: self.health.peer_reports(),
            members: self.replica.membership.get(),
            preferred: self.cluster_view.preferred_leader(self.replica.shard),
        };
        situation.choose(&candidates)
    }

    async fn transfer(&mut self, node: NodeId, reason: Reason) {
        let Replica { shard, raft, .. } = &*self.replica;
        let (cause, target) = match reason {
            Reason::Disk => (DepartureCause::Disk, "a node with a healthier disk"),
            Reason::Memory => (DepartureCause::Memory, "a node with free memory"),
            Reason::Links => (DepartureCause::Links, "a node that more nodes can reach"),
            Reason::Stalls => (DepartureCause::Links, "a node whose links have not stalled"),
            Reason::Preferred => (DepartureCause::Balance, "the preferred leader"),
        };
        info!(%shard, to = node, "transferring leadership to {target}");

        let term = self.term();
        let elected = async {
            transfer_leadership(&self.replica, node, cause).await;
            while self.leader_after(term).is_none() {
                self.replica.expected_departure.note(*raft.node_id(), cause);
                sleep(CHECK_INTERVAL / 10).await;
            }
        };

        // The election needs syncs on the target. Allow for them, or a transfer to a slow but better disk
        // would count as failed.
        let sync_time =
            self.health.peer_reports().get(&node).map_or(Duration::ZERO, |peer| peer.disk.usual_delay);
        let time_limit = Duration::from_millis(3 * raft.config().election_timeout_max) + 4 * sync_time;
        let _elected_or_late = timeout(time_limit.min(TRANSFER_WAIT_MAX), elected).await;

        let last_failure = self.failures.remove(&node);
        if self.leader_after(term) != Some(node) {
            let backoff = last_failure.map_or(BACKOFF_MIN, |failure| (2 * failure.backoff).min(BACKOFF_MAX));
            warn!(%shard, to = node, ?backoff, "leadership transfer failed; check that node's disk and network");
            self.failures.insert(node, FailedTransfer { at: Instant::now(), backoff });
        }
    }
}

/// What the leader of a shard knows.
struct Situation {
    leader: NodeId,
    own: HealthReport,
    peers: BTreeMap<NodeId, HealthReport>,
    members: Members,
    preferred: Option<NodeId>,
}

impl Situation {
    /// Returns the best candidate that there is a reason to transfer to. Disks count first, then memory, links and
    /// the preference. Among equally good candidates, the first wins.
    fn choose(&self, candidates: &[NodeId]) -> Option<(NodeId, Reason)> {
        let choices = candidates.iter().filter_map(|&node| Some((node, self.reason_for(node)?)));
        choices.min_by_key(|(node, _)| {
            let peer = &self.peers[node];
            let disk = (peer.disk.problem.is_some(), !peer.disk.is_settled);
            let links = (Reverse(self.compare_links(peer)), peer.extension.links);
            (disk, peer.extension.is_short_of_memory, links, self.preferred != Some(*node))
        })
    }

    fn reason_for(&self, node: NodeId) -> Option<Reason> {
        let peer = self.peers.get(&node).filter(|peer| !peer.is_stopping)?;
        if self.own.disk.problem.is_some() {
            let is_better = peer.disk.is_better_than(&self.own.disk) && self.has_working_quorum(peer);
            if is_better {
                return Some(Reason::Disk);
            }
        }

        // No other reason justifies an election during a change of the voters.
        if peer.extension.is_short_of_memory || self.members.is_joint() {
            return None;
        }
        if self.own.extension.is_short_of_memory {
            // A target with a much worse disk would hand the leadership back.
            let is_worse = peer.disk.problem.is_some()
                && (self.own.disk.problem.is_none() || self.own.disk.is_better_than(&peer.disk));
            return (!is_worse).then_some(Reason::Memory);
        }
        if self.own.disk.problem.is_some() || peer.disk.problem.is_some() {
            return None;
        }

        match self.compare_links(peer) {
            Ordering::Greater => Some(Reason::Links),
            Ordering::Equal if peer.extension.links != LinkHealth::Steady => None,
            Ordering::Equal if self.own.extension.links == LinkHealth::Failing => Some(Reason::Stalls),
            Ordering::Equal if self.preferred == Some(node) => Some(Reason::Preferred),
            _ => None,
        }
    }

    fn compare_links(&self, peer: &HealthReport) -> Ordering {
        let both = peer.linked_nodes.as_ref().zip(self.own.linked_nodes.as_ref());
        both.map_or(Ordering::Equal, |(peer, own)| peer.len().cmp(&own.len()))
    }

    /// Returns whether `target` could commit without a log that is as slow as this node's disk.
    fn has_working_quorum(&self, target: &HealthReport) -> bool {
        // A commit waits only for logs, so a slow journal or apply does not count. A node without a report is
        // assumed to work.
        let has_working_log = |node: &NodeId| {
            let report = if *node == self.leader { Some(&self.own) } else { self.peers.get(node) };
            report.is_none_or(|HealthReport { disk, .. }| {
                disk.is_better_than(&self.own.disk)
                    || (disk.problem != Some(DiskProblem::SlowLog) && disk.log_wait.is_zero())
            })
        };
        let linked = target.linked_nodes.clone().unwrap_or_else(|| self.members.all_voters());
        self.members.is_quorum(&BTreeSet::from_iter(linked.into_iter().filter(has_working_log)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::health::{DiskHealth, HealthExtension};

    /// Returns the choice of `leader` among three nodes, of which node 1 is preferred.
    fn choice(leader: NodeId, sync_ms: [u64; 3], cut_links: &[[NodeId; 2]]) -> Option<(NodeId, Reason)> {
        choice_with_probation(leader, sync_ms, cut_links, &[])
    }

    fn choice_with_probation(
        leader: NodeId,
        sync_ms: [u64; 3],
        cut_links: &[[NodeId; 2]],
        unsteady: &[NodeId],
    ) -> Option<(NodeId, Reason)> {
        let links = |node| if unsteady.contains(&node) { LinkHealth::Failing } else { LinkHealth::Steady };
        choice_with(leader, sync_ms, cut_links, |node| HealthExtension {
            links: links(node),
            ..Default::default()
        })
    }

    fn choice_with(
        leader: NodeId,
        sync_ms: [u64; 3],
        cut_links: &[[NodeId; 2]],
        extension_of: impl Fn(NodeId) -> HealthExtension,
    ) -> Option<(NodeId, Reason)> {
        let is_linked = |a: NodeId, b: NodeId| !cut_links.contains(&[a.min(b), a.max(b)]);
        let report = |(node, millis)| {
            let delay = Duration::from_millis(millis);
            let problem = (millis >= 100).then_some(DiskProblem::SlowLog);
            let disk =
                DiskHealth { problem, usual_delay: delay, worst_delay: delay, ..DiskHealth::default() };
            let linked_nodes = Some((1..=3).filter(|&other| is_linked(node, other)).collect());
            let extension = extension_of(node);
            (node, HealthReport { disk, linked_nodes, extension, ..HealthReport::default() })
        };
        let mut peers = BTreeMap::from_iter((1..).zip(sync_ms).map(report));
        peers.retain(|&node, _| is_linked(leader, node));

        let own = peers.remove(&leader)?;
        let members = Members::from_config((1..=3).map(|node| (node, String::new())).collect());
        Situation { leader, own, peers, members, preferred: Some(1) }.choose(&[1, 2, 3])
    }

    #[test]
    fn disks_count_before_links_and_links_before_the_preference() {
        assert_eq!(choice(2, [1; 3], &[]), Some((1, Reason::Preferred)));
        assert_eq!(choice(1, [400, 1, 1], &[]), Some((2, Reason::Disk)));
        assert_eq!(choice(1, [9_000, 400, 1], &[]), Some((3, Reason::Disk)));
        assert_eq!(choice(1, [1; 3], &[[1, 2]]), Some((3, Reason::Links)));
        assert_eq!(choice(1, [1, 1, 400], &[[1, 2]]), None);
    }

    #[test]
    fn probation_counts_before_the_preference_but_is_no_veto() {
        assert_eq!(choice_with_probation(2, [1; 3], &[], &[1]), None);
        assert_eq!(choice_with_probation(1, [1; 3], &[], &[1, 2]), Some((3, Reason::Stalls)));
        assert_eq!(choice_with_probation(2, [1; 3], &[], &[1, 2, 3]), None);
        assert_eq!(choice_with_probation(1, [1; 3], &[[1, 2]], &[3]), Some((3, Reason::Links)));
        assert_eq!(choice_with_probation(3, [1; 3], &[[1, 2]], &[3]), None);
        assert_eq!(choice_with_probation(1, [400, 1, 1], &[], &[2, 3]), Some((2, Reason::Disk)));
    }

    #[test]
    fn memory_counts_after_the_disk_and_before_the_links() {
        let choice = |leader, sync_ms, cut_links: &[[NodeId; 2]], short: &[NodeId]| {
            let extension =
                |node| HealthExtension { is_short_of_memory: short.contains(&node), ..Default::default() };
            choice_with(leader, sync_ms, cut_links, extension)
        };
        assert_eq!(choice(1, [1; 3], &[], &[1, 2]), Some((3, Reason::Memory)));
        assert_eq!(choice(1, [1; 3], &[], &[1, 2, 3]), None);
        assert_eq!(choice(2, [1; 3], &[[2, 3]], &[1]), None);
        assert_eq!(choice(1, [400, 1, 1], &[], &[2]), Some((3, Reason::Disk)));
        assert_eq!(choice(1, [400, 1, 1], &[], &[2, 3]), Some((2, Reason::Disk)));
        assert_eq!(choice(2, [400, 1, 1], &[], &[2, 3]), None);

        assert_eq!(choice(1, [400; 3], &[], &[1]), Some((2, Reason::Memory)));
        assert_eq!(choice(2, [400; 3], &[], &[1]), None);
        assert_eq!(choice(1, [400, 9_000, 9_000], &[], &[1]), None);
    }

    #[test]
    fn slow_leader_stays_if_every_quorum_is_as_slow() {
        assert_eq!(choice(1, [400; 3], &[]), None);
        assert_eq!(choice(1, [400, 400, 1], &[]), None);
        assert_eq!(choice(1, [400, 1, 1], &[[2, 3]]), None);
    }

    #[test]
    fn leadership_never_circles() {
        let times = [1, 90, 400, 9_000];
        for number in 0..64 {
            let sync_ms = [times[number % 4], times[number / 4 % 4], times[number / 16]];
            for cut_links in [&[][..], &[[1, 2]], &[[1, 3]], &[[2, 3]]] {
                let next = |leader: &NodeId| choice(*leader, sync_ms, cut_links).map(|(node, _)| node);
                for first in 1..=3 {
                    assert_eq!(
                        std::iter::successors(Some(first), next).nth(3),
                        None,
                        "{sync_ms:?} {cut_links:?}"
                    );
                }
            }
        }
    }
}
