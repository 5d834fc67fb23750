//! Detects that this node's reads of a shard are frozen, so that a load balancer can prefer other nodes.
//!
//! Reads freeze if a replica hears from no leader, if it stops applying its log, or if no replica answers the
//! polls of a node that has none. A shard without a quorum is frozen on every node. That must not fail the
//! check, or one lost shard would stop the sales of all others.
//!
//! Reads can also freeze if a shard runs newer rules than this node supports.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::{OLDEST_SERVED_VERSION, ShardId};
use openraft::async_runtime::watch::WatchReceiver;
use raft::types::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::cluster::health::Health;
use crate::cluster::membership::status::PeerStatus;
use crate::cluster::membership::{bootstrap, eviction, status};
use crate::cluster::view::{ClusterView, Inner};
use crate::reads::remote_cache::RemoteShardCache;
use crate::replica::inspect::raft_group_status;
use crate::replica::replicas::ReplicaSlot;

/// Each check counts as this long, so that a pause of the process does not count as silence.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Outlasts a failover with the default election timeouts.
const FROZEN_AFTER_MIN: Duration = Duration::from_secs(3);
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// Number of peers that are asked what they can reach, besides the voters of silent shards.
const EXTRA_WITNESSES: usize = 3;
const NO_LEADER: &str = "this node cannot reach a quorum, or does not know the leader of any shard yet";

pub struct Readiness {
    cluster_view: ClusterView,
    reason: watch::Receiver<Option<String>>,
}

impl Readiness {
    /// Returns why this node's reads do not follow the cluster, unless it only waits to be added.
    pub fn stale_reads_reason(&self) -> Option<String> {
        let Inner { config, replicas, peer_registry, .. } = &*self.cluster_view;
        if let Some(reason) = self.describe_unsupported_rules() {
            return Some(reason);
        }

        let reason = self.reason.borrow().clone().or_else(|| self.describe_old_rules())?;
        if let Some((peer, dispute)) = peer_registry.disputes().pop_first() {
            return Some(format!("{reason}; {}", eviction::describe(peer, &dispute)));
        }
        if replicas.slots().iter().any(|slot| self.cluster_view.is_raft_group_known(slot.shard)) {
            return self.cluster_view.is_member().then_some(reason);
        }
        Some(if config.is_bootstrap_allowed { reason } else { bootstrap::FORBIDDEN.to_owned() })
    }

    /// Returns why a shard lacks this node's vote, if the node rejoins or replaces another. Such a node can serve requests,
    /// but the shard tolerates one failure less.
    pub fn missing_vote_reason(&self) -> Option<String> {
        let Inner { config, replicas, peer_registry, .. } = &*self.cluster_view;
        let layout = self.cluster_view.layout();
        let replacements = peer_registry.replacements();
        let is_replacing = replacements.unfinished_replacement().is_some_and(|(_, new)| new == config.node);

        let votes = |slot: &ReplicaSlot| {
            slot.is_serving() && slot.membership.get().voter_sets.iter().all(|set| set.contains(&config.node))
        };
        let is_awaited = |slot: &ReplicaSlot| {
            let voters = self.cluster_view.members(slot.shard).all_voters();
            (is_replacing && voters.iter().any(|&voter| replacements.is_same_lineage(voter, config.node)))
                || layout.as_ref().is_some_and(|layout| layout.awaits_vote(config.node, slot.shard, &voters))
        };

        let shard = replicas.slots().iter().find(|slot| !votes(slot) && is_awaited(slot))?.shard;
        Some(format!(
            "this node is catching up, and does not vote in shard {shard} yet; see `flashsale cluster status`"
        ))
    }

    /// A leader of 0.7.0 keeps older rules for as long as a node is absent.
    fn describe_old_rules(&self) -> Option<String> {
        self.cluster_view.replicas.shard_stats().all(|(_, stats)| !stats.can_serve()).then(|| {
            format!(
                "no shard has rules version {OLDEST_SERVED_VERSION} yet; if that lasts, start the absent nodes, or \
                 stop all nodes and start them with this release"
            )
        })
    }

    /// Under newer rules, the shard's products and gates can get fields that this node cannot decode. Its copies then stop
    /// changing, which looks like a shard without a quorum and would not fail the check.
    fn describe_unsupported_rules(&self) -> Option<String> {
        let supported = self.cluster_view.config.max_state_machine_version;
        self.cluster_view.replicas.shard_stats().find_map(|(shard, stats)| {
            let active = stats.active_state_machine_version();
            (active > supported).then(|| {
                format!(
                    "shard {shard} runs rules version {active}, but this node supports only versions 1 to {supported}; \
                     start this node with a newer flashsale"
                )
            })
        })
    }
}

#[derive(Clone, Default)]
struct ShardProgress {
    /// `None` until the first contact.
    silent_for: Option<Duration>,
    /// How long committed entries have waited without any being applied.
    stalled_for: Duration,
    applied_index: u64,
}

pub(crate) struct ReadMonitor {
    cluster_view: ClusterView,
    remote_cache: RemoteShardCache,
    health: Health,
    reason: watch::Sender<Option<String>>,
    frozen_after: Duration,
    /// The peers that were last asked for their status, and when.
    last_survey: Option<(Vec<NodeId>, Instant)>,
    statuses: Vec<PeerStatus>,
}

impl ReadMonitor {
    pub(crate) fn new(
        cluster_view: ClusterView,
        remote_cache: RemoteShardCache,
        health: Health,
    ) -> (ReadMonitor, Readiness) {
        let reason = watch::Sender::new(Some(NO_LEADER.to_owned()));
        let readiness = Readiness { cluster_view: cluster_view.clone(), reason: reason.subscribe() };
        let monitor = ReadMonitor {
            frozen_after: FROZEN_AFTER_MIN.max(cluster_view.config.timing.election_max * 3),
            cluster_view,
            remote_cache,
            health,
            reason,
            last_survey: None,
            statuses: Vec::new(),
        };
        (monitor, readiness)
    }

    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut shards = vec![ShardProgress::default(); self.cluster_view.replicas.slots().len()];
        while let Some(reason) = stop.run_until_cancelled(self.check(&mut shards)).await {
            self.reason.send_replace(reason);
            stop.run_until_cancelled(sleep(CHECK_INTERVAL)).await;
        }
    }

    async fn check(&mut self, shards: &mut [ShardProgress]) -> Option<String> {
        let mut silent = Vec::new();
        let mut stalled = None;
        let is_left_behind = self.health.is_left_behind();
        for (slot, progress) in self.cluster_view.replicas.slots().iter().zip(&mut *shards) {
            self.observe(slot, progress, is_left_behind);
            if progress.silent_for.is_none_or(|silence| silence >= self.frozen_after) {
                silent.push(slot.shard);
            } else if progress.stalled_for >= self.frozen_after {
                stalled = Some(slot.shard);
            }
        }
        if is_left_behind {
            return Some(
                "this node's reads are frozen: its log is waiting for the disk; check the disk".to_owned(),
            );
        }
        if let Some(shard) = stalled {
            let cause = if self.health.is_short_of_memory() {
                "the node is short of memory, so the others go on without it; give it more"
            } else {
                "its replica is not applying committed entries; unless it is receiving a snapshot, check the node's \
                 disk and log"
            };
            return Some(format!("this node's reads of shard {shard} are frozen: {cause}"));
        }
        if silent.is_empty() {
            return None;
        }
        self.survey_peers(&silent).await;
        let broken_link = silent.iter().find_map(|&shard| self.describe_broken_link(shard));
        broken_link.or_else(|| (silent.len() == shards.len()).then(|| NO_LEADER.to_owned()))
    }

    fn observe(&self, slot: &ReplicaSlot, progress: &mut ShardProgress, is_left_behind: bool) {
        let replica = slot.replica().filter(|_| slot.is_serving());
        let (is_in_contact, is_stalled) = if let Some(replica) = &replica {
            let (committed, applied) = {
                let metrics = replica.raft.metrics();
                let metrics = metrics.borrow_watched();
                (metrics.cluster_committed.map(|id| id.index), metrics.last_applied.map(|id| id.index))
            };
            // Raft's own figure stands still during a long run of entries.
            let previous_index =
                std::mem::replace(&mut progress.applied_index, replica.stats.applied_index());
            let is_in_contact = slot.has_heard_leader.swap(false, Ordering::Relaxed)
                || raft_group_status(&replica.raft).is_leader;
            (is_in_contact, committed > applied && progress.applied_index == previous_index)
        } else {
            (self.remote_cache.is_following(slot.shard), false)
        };

        progress.silent_for = if is_in_contact {
            Some(Duration::ZERO)
        } else {
            progress.silent_for.map(|time| time + CHECK_INTERVAL)
        };
        progress.stalled_for =
            if is_stalled { progress.stalled_for + CHECK_INTERVAL } else { Duration::ZERO };

        if let Some(replica) = replica {
            // Nodes that copy the shard from this replica then turn to another one.
            let is_frozen =
                progress.silent_for.unwrap_or_default().max(progress.stalled_for) >= self.frozen_after;
            replica.local_read_state.is_frozen.store(is_frozen || is_left_behind, Ordering::Relaxed);
        }
    }

    /// Asks peers which nodes they are connected to, unless their last answers are recent.
    async fn survey_peers(&mut self, silent: &[ShardId]) {
        let voters: BTreeSet<NodeId> =
            silent.iter().flat_map(|&shard| self.cluster_view.members(shard).all_voters()).collect();
        let (mut witnesses, others): (Vec<_>, Vec<_>) =
            self.cluster_view.peers.connected_nodes().into_iter().partition(|peer| voters.contains(peer));
        witnesses.extend(others.into_iter().take(EXTRA_WITNESSES));
        if self
            .last_survey
            .as_ref()
            .is_none_or(|(asked, at)| *asked != witnesses || at.elapsed() >= STATUS_INTERVAL)
        {
            self.statuses =
                status::fetch_statuses(&self.cluster_view.peers, witnesses.clone(), STATUS_TIMEOUT).await;
            self.last_survey = Some((witnesses, Instant::now()));
        }
    }

    /// Names the connections that this node lacks, if a peer reaches a quorum of `shard`.
    fn describe_broken_link(&self, shard: ShardId) -> Option<String> {
        let own_id = self.cluster_view.config.node;
        let members = self.cluster_view.members(shard);
        let reach =
            |status: &PeerStatus| status.connected_peers.iter().copied().chain([status.node]).collect();
        let mut live_voters: BTreeSet<NodeId> =
            self.statuses.iter().map(reach).find(|nodes| members.is_quorum(nodes))?;
        live_voters.retain(|&node| node != own_id && members.is_voter(node));
        let mut unreachable = Vec::new();
        let mut unable_to_connect = Vec::new();
        for voter in live_voters {
            match self.statuses.iter().find(|status| status.node == voter) {
                None => unreachable.push(voter),
                Some(status) if !status.connected_peers.contains(&own_id) => unable_to_connect.push(voter),
                Some(_) => {}
            }
        }
        // A node without a replica needs only the connections that it dials.
        let cause = if members.is_voter(own_id) && !unable_to_connect.is_empty() {
            format!(
                "nodes {unable_to_connect:?} cannot connect to it; check the network and its peer address, and if \
                 that has changed, run `flashsale cluster set-address {own_id}=HOST:PORT`"
            )
        } else if unreachable.is_empty() {
            return None;
        } else {
            format!("it cannot reach nodes {unreachable:?}; check the network and their peer addresses")
        };
        Some(format!("this node's reads of shard {shard} are frozen: {cause}"))
    }
}
