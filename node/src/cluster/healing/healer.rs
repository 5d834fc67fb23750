//! The task on shard 0's leader that answers the nodes that apply to rejoin, and starts the other cures.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine::{ShardId, codec};
use futures_util::{StreamExt, stream};
use raft::instance_id;
use raft::members::Members;
use raft::peer::Dispute;
use raft::types::NodeId;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::messages::{Admission, Application, DataLoss, Verdict};
use super::presence::{Presence, observe, restart_counts};
use crate::base::config::Config;
use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::log_doubt::LogPosition;
use crate::cluster::membership::change_requests::ChangeError;
use crate::cluster::membership::coordinator::{LAYOUT_SHARD, MembershipCoordinator};
use crate::cluster::membership::cures::records::Cure;
use crate::cluster::membership::cures::state::Obstacles;
use crate::cluster::membership::cures::steps::HealingStep;
use crate::cluster::membership::cures::{policy, room};
use crate::cluster::membership::eviction::DirectoryRejectedCall;
use crate::cluster::membership::layout::{ClusterChange, ClusterLayout};
use crate::replica::shard::clock::ClockReading;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Each attempt to start a cure asks every node, so one that is refused is repeated less often.
const BLOCKED_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const RETIREMENT_POINT_TIMEOUT: Duration = Duration::from_secs(4);
const INVITATION_TIMEOUT: Duration = Duration::from_secs(1);
const CONCURRENT_SHARDS_MAX: usize = 16;
/// It is short, because a cluster status request waits for the answer.
const OBSTACLES_TIMEOUT: Duration = Duration::from_millis(500);
/// An evacuated node must be back for this fraction of `cluster.auto_heal_after`.
const RETURN_DIVISOR: u32 = 10;

// Asks a shard's leader for a committed entry of its term at which the given node is no member.
call!(pub(crate) RetirementPointCall = 52: NodeId => Option<LogPosition>);

// Asks the leader of shard 0 why it cannot heal.
call!(pub(crate) HealingObstaclesCall = 53: () => Obstacles);

/// The leader's reaction to an application.
enum Decision {
    Answer(Verdict),
    /// The node must wait for something that may never happen without an operator.
    Blocked(String),
    /// Like `Blocked`, and the node's replicas must stay assigned to it.
    Untouchable(String),
}

impl From<ChangeError> for Decision {
    fn from(error: ChangeError) -> Decision {
        Decision::Blocked(error.to_string())
    }
}

impl MembershipCoordinator {
    /// Returns why the cluster cannot heal, or nothing if shard 0's leader does not answer.
    pub async fn fetch_healing_obstacles(&self) -> Obstacles {
        match self.leader(LAYOUT_SHARD) {
            Some(leader) if leader != self.config.node => {
                let deadline = Instant::now() + OBSTACLES_TIMEOUT;
                HealingObstaclesCall::send(&self.peers, leader, ANY_SHARD, &(), deadline)
                    .await
                    .unwrap_or_default()
            }
            _ => self.lock_healing().obstacles.clone(),
        }
    }

    /// Never returns. Every node watches its peers, so that a new leader need not start counting again.
    pub(crate) async fn heal(&self) {
        let mut presences = BTreeMap::new();
        loop {
            let is_blocked = !self.lock_healing().obstacles.is_empty();
            sleep(if is_blocked { BLOCKED_CHECK_INTERVAL } else { CHECK_INTERVAL }).await;

            if let Some(auto_heal_after) = self.config.auto_heal_after {
                let mut connected = BTreeSet::from_iter(self.peers.connected_nodes());
                connected.insert(self.config.node);
                presences = observe(&presences, self.cluster_view.nodes(), &connected, auto_heal_after);
            }
            let obstacles = match self.leads_layout_shard() {
                true => Box::pin(self.heal_once(&mut presences)).await,
                false => {
                    // Only the leader knows whether an applicant may be evacuated.
                    restart_counts(&mut presences, &self.nodes_in_dispute(&Dispute::PeerApplies));
                    Obstacles::new()
                }
            };

            let known = std::mem::replace(&mut self.lock_healing().obstacles, obstacles.clone());
            for (node, reason) in obstacles.iter().filter(|(node, _)| !known.contains_key(node)) {
                warn!(node, "the cluster cannot heal yet: {reason}");
            }
        }
    }

    fn nodes_in_dispute(&self, kind: &Dispute) -> BTreeSet<NodeId> {
        let disputes = self.peer_registry.disputes().into_iter();
        disputes.filter(|(_, dispute)| dispute == kind).map(|(node, _)| node).collect()
    }

    /// Tells a member that runs with a rejected directory to apply. It normally learns that from the peers that it
    /// dials, but all that it knows may have been replaced since.
    async fn invite_to_rejoin(&self, node: NodeId) {
        let record = self.cluster_view.layout().unwrap_or_default().healing.rejoin(node);
        let is_wanted = self.config.auto_heal_after.is_some() || record.is_requested || record.is_retiring;
        if !is_wanted || !self.cluster_view.nodes().contains(&node) {
            return;
        }

        // The read proves that this cluster has a quorum. A node that is left from an earlier one must evict nobody.
        if self.read_layout().await.is_ok()
            && let Some(latest) = self.latest_instance_id(node)
        {
            let body = DirectoryRejectedCall::body(&latest);
            let deadline = Instant::now() + INVITATION_TIMEOUT;
            self.peers.notify_rejected(node, DirectoryRejectedCall::KIND, body, deadline).await;
        }
    }

    async fn heal_once(&self, presences: &mut BTreeMap<NodeId, Presence>) -> Obstacles {
        for node in self.nodes_in_dispute(&Dispute::PeerChanged) {
            self.invite_to_rejoin(node).await;
        }

        // After an error, the next check tries again.
        drop(self.give_back_moves().await);

        let mut obstacles = Obstacles::new();
        let mut settled_nodes = BTreeSet::new();

        for node in self.nodes_in_dispute(&Dispute::PeerApplies) {
            let Some(applicant) = self.peers.meet_applicant(node).await else { continue };
            let Ok(application) = codec::decode(&applicant.application) else { continue };

            let decision = self.decide(node, &application).await.unwrap_or_else(Decision::from);
            if !matches!(decision, Decision::Blocked(_)) {
                settled_nodes.insert(node);
            }
            let verdict = match decision {
                Decision::Answer(verdict) => verdict,
                Decision::Blocked(reason) | Decision::Untouchable(reason) => {
                    obstacles.insert(node, reason.clone());
                    Verdict::Wait(reason)
                }
            };
            applicant.answer(codec::encode(&verdict)).await;
        }

        restart_counts(presences, &settled_nodes);
        for (&node, &presence) in presences.iter() {
            if let Some(cure) = self.due_cure(node, presence)
                && let Err(error) = self.change_cluster(&ClusterChange::Heal { cure, node }, false).await
            {
                obstacles.entry(node).or_insert(error.to_string());
            }
        }
        obstacles
    }

    /// Takes back the moves of an evacuation or a readmission whose new nodes have run short.
    async fn give_back_moves(&self) -> Result<(), ChangeError> {
        let is_due = |layout: &ClusterLayout| {
            let is_cure = layout.active_change.as_ref().is_some_and(|change| {
                // The abort of an evacuation can cross with the end of a move, just as taking the move back can.
                change.is_evacuation_or_readmission()
                    || (change.requested_change() == ClusterChange::Abort
                        && !layout.healing.aborted_evacuations.is_empty())
            });
            // The moves then carry out a rejoin too, which cannot be taken back.
            is_cure && layout.rejoining_nodes().is_empty()
        };
        let Some(layout) = self.cluster_view.layout().filter(|layout| is_due(layout)) else { return Ok(()) };

        let nodes = self.peers.connected_nodes().into_iter().chain([self.config.node]).collect();
        let capacities = self.fetch_capacities(nodes, &BTreeMap::new()).await;
        let mut reduced = ClusterLayout::clone(&layout);
        let shortages = room::give_back(&mut reduced, &self.known_shard_memberships(), &capacities);
        if reduced == *layout {
            return Ok(());
        }

        // The write may succeed without saying so, and the node must rest in that case too.
        for (node, shortage) in shortages {
            warn!(node, "taking back the replicas that were moving to a node: {shortage}");
            self.lock_healing().ran_short_at.insert(node, Instant::now());
        }
        self.write_layout(layout.version, &mut reduced).await.map(drop)
    }

    /// Returns what the absence or the return of `node` calls for.
    fn due_cure(&self, node: NodeId, presence: Presence) -> Option<Cure> {
        let auto_heal_after = self.config.auto_heal_after?;
        let layout = self.cluster_view.layout().unwrap_or_default();
        let change = layout.active_change.as_ref();

        if presence.is_connected {
            let has_returned = layout.healing.evacuated_nodes.contains(&node)
                && presence.since.elapsed() >= auto_heal_after / RETURN_DIVISOR;
            return (has_returned && change.is_none()).then_some(Cure::Readmit);
        }
        if presence.since.elapsed() < auto_heal_after {
            return None;
        }

        // An operator who is removing or replacing the node needs no warning about it.
        let is_leaving = layout.is_leaving_or_removed(node)
            || self.peer_registry.replacements().unretired_lineage(node).len() > 1;
        // A node that died during its rejoin has left its shards, and there may have been no room to make up for it.
        let has_left_gap = |members: &Members| {
            layout.healing.evacuated_nodes.contains(&node)
                && change.is_none()
                && members.target_voters().len() < usize::from(layout.replica_count)
        };
        let is_needed = self
            .known_shard_memberships()
            .iter()
            .any(|members| members.contains(node) || has_left_gap(members))
            || change.is_some_and(|change| change.has_target(node))
            || layout.rejoining_nodes().contains(&node);
        (is_needed && !is_leaving).then_some(Cure::Evacuate)
    }

    async fn decide(&self, node: NodeId, application: &Application) -> Result<Decision, ChangeError> {
        let known_layout = self.cluster_view.layout().unwrap_or_default();
        let is_wanted = |layout: &ClusterLayout| {
            let record = layout.healing.rejoin(node);
            application.is_automatic || record.is_requested || record.is_retiring
        };
        if !self.cluster_view.nodes().contains(&node) || !is_wanted(&known_layout) {
            return Ok(Decision::Answer(Verdict::Refuse));
        }

        let stored = self.read_layout().await?;
        let layout = stored.layout.unwrap_or_default();
        if let Some(decision) = self.find_objection(node, application, &layout) {
            return Ok(decision);
        }
        if layout.healing.rejoin(node).is_retiring {
            return self.admit(node, application, stored.version, layout).await.map(Decision::Answer);
        }

        self.change_cluster(&ClusterChange::Heal { cure: Cure::Rejoin, node }, false).await?;
        Ok(Decision::Answer(Verdict::Wait("the cluster is retiring the old data directory".to_owned())))
    }

    fn find_objection(
        &self,
        node: NodeId,
        application: &Application,
        layout: &ClusterLayout,
    ) -> Option<Decision> {
        let record = layout.healing.rejoin(node);
        if !record.is_requested && self.may_have_only_copy(node, application) {
            let cause = match application.loss {
                DataLoss::Diverged => "has diverged",
                _ => "has data that this cluster does not know",
            };
            return Some(Decision::Untouchable(format!(
                "node {node} {cause}, and may hold the only copy of an order; list its orders as in \
                 docs/operate/recovery.md#list-the-orders-of-a-stopped-node, then run `flashsale cluster rejoin {node}`"
            )));
        }

        let ours = self.config.shard_count;
        if application.shard_count != ours {
            let theirs = application.shard_count;
            return Some(Decision::Blocked(format!(
                "node {node} has {theirs} shards, but this cluster has {ours}: correct `cluster.shards`"
            )));
        }
        if let Some(obstacle) = &application.obstacle {
            return Some(Decision::Blocked(obstacle.clone()));
        }

        let auto_heal_after = self.config.auto_heal_after.unwrap_or(Config::DEFAULT_AUTO_HEAL_AFTER);
        let wait = policy::backoff_left(record, auto_heal_after, ClockReading::now().wall_ms);
        (!wait.is_zero() && !record.is_requested && !record.is_retiring).then(|| {
            Decision::Blocked(format!(
                "node {node} keeps losing its data, so its next rejoin waits for {} s; check its volume, or run \
                 `flashsale cluster rejoin {node}`",
                wait.as_secs() + 1
            ))
        })
    }

    /// Returns whether the applicant's directory has data that this cluster has neither copied nor retired.
    fn may_have_only_copy(&self, node: NodeId, application: &Application) -> bool {
        let is_known = |(own, registered)| own == registered || instance_id::succeeds(registered, own);

        match application.loss {
            DataLoss::Empty | DataLoss::Damaged => false,
            DataLoss::Rejected => {
                !application.instance_id.zip(self.latest_instance_id(node)).is_some_and(is_known)
            }
            DataLoss::Diverged => true,
        }
    }

    /// Returns the id of the latest directory that `node` was given, although it may never have connected with it.
    fn latest_instance_id(&self, node: NodeId) -> Option<u128> {
        let admitted = self.cluster_view.layout().and_then(|layout| layout.healing.rejoin(node).instance_id);
        let known = admitted.into_iter().chain(self.peer_registry.instance_id(node));
        known.max_by_key(|&id| instance_id::generation(id))
    }

    /// Gives `node` its next generation, if every shard has removed it. `layout` is the register's content at `version`.
    async fn admit(
        &self,
        node: NodeId,
        application: &Application,
        version: u64,
        mut layout: ClusterLayout,
    ) -> Result<Verdict, ChangeError> {
        let fetches =
            (0..self.config.shard_count).map(|shard| self.fetch_retirement_point(ShardId(shard), node));
        let mut points = stream::iter(Vec::from_iter(fetches)).buffered(CONCURRENT_SHARDS_MAX);
        let mut retirement_points = Vec::new();
        while let Some(point) = points.next().await {
            let Some(point) = point else {
                let shard = retirement_points.len();
                return Ok(Verdict::Wait(format!(
                    "shard {shard} has not yet retired the old data directory"
                )));
            };
            retirement_points.push(point);
        }

        let previous = self.latest_instance_id(node).or(application.instance_id);
        let previous = previous.unwrap_or_else(|| uuid::Uuid::new_v4().as_u128());
        let record = layout.healing.rejoins.entry(node).or_default();
        debug_assert!(
            record.is_retiring,
            "no shard adds the node between its retirement points and this write"
        );

        let generation = record.generation().max(instance_id::generation(previous)) + 1;
        let instance_id = instance_id::with_generation(previous, generation);
        debug_assert!(instance_id::succeeds(instance_id, previous), "peers accept only a later generation");
        debug_assert!(
            instance_id::generation(instance_id) > record.generation(),
            "no generation is given out twice"
        );
        record.instance_id = Some(instance_id);
        record.is_retiring = false;

        // If the result of the write is unknown, nobody gets this generation.
        if !self.write_healing_step(version, &mut layout, HealingStep::Admit, node).await? {
            return Ok(Verdict::Wait("the layout changed concurrently".to_owned()));
        }
        debug_assert_eq!(
            retirement_points.len(),
            usize::from(self.config.shard_count),
            "the old directory may have had a tombstone for any shard"
        );
        if !waits_for_removal() {
            retirement_points.clear();
        }

        let peers = layout.nodes.into_iter().filter(|(id, _)| *id != node);
        Ok(Verdict::Admit(Admission {
            instance_id,
            retirement_points,
            registry: self.peer_registry.copy_for(node, self.config.node),
            peer_addresses: peers.map(|(id, peer)| (id, peer.peer_address)).collect(),
        }))
    }

    async fn fetch_retirement_point(&self, shard: ShardId, node: NodeId) -> Option<LogPosition> {
        let leader = self.leader(shard)?;
        if leader == self.config.node {
            return self.retirement_point_as_leader(shard, node).await;
        }

        let deadline = Instant::now() + RETIREMENT_POINT_TIMEOUT;
        RetirementPointCall::send(&self.peers, leader, shard, &node, deadline).await.ok()?
    }

    /// Handles [`RetirementPointCall`].
    pub(crate) async fn retirement_point_as_leader(
        &self,
        shard: ShardId,
        node: NodeId,
    ) -> Option<LogPosition> {
        // The read also makes this leader drop a delayed step that would add the node under an earlier layout.
        self.read_layout().await.ok()?.layout.filter(|layout| layout.healing.rejoin(node).is_retiring)?;

        let members = self.cluster_view.confirm_members_as_leader(shard).await?;
        if members.contains(node) && waits_for_removal() {
            return None;
        }

        // An entry of an earlier term would not do, because a log can end in a later term without having it.
        let replica = self.replicas.get(shard).filter(|_| self.config.node != node)?;
        let point = replica.raft.with_raft_state(move |state| {
            let membership_index = state.membership_state.effective().log_id().map(|id| id.index);
            let committed = state.local_committed().copied()?;
            let is_current = membership_index == members.log_index
                && Some(committed.index) >= membership_index
                && committed.leader_id == state.vote_ref().leader_id;
            is_current.then_some(LogPosition::from(committed))
        });
        let point = point.await.ok()??;

        // The old directory may have the membership that removed it, and could still win an election with that log.
        if Some(point.index) == members.log_index {
            drop(replica.raft.write_blank().await);
            return None;
        }

        debug_assert!(Some(point.index) > members.log_index, "a log that reaches the point has the removal");
        Some(point)
    }

    /// Registers each admitted directory that this node could not recognize by itself. A node that first met a peer
    /// while that peer's volume was empty knows it by an id that has no successor. Never returns.
    pub(crate) async fn register_admitted_directories(&self) {
        let mut changes = self.cluster_view.watch_changes();
        loop {
            let layout = self.cluster_view.layout().unwrap_or_default();
            let is_unrecognized = |&(node, admitted): &(NodeId, u128)| {
                let registered = self.peer_registry.instance_id(node);
                node != self.config.node && !registered.is_some_and(|id| instance_id::succeeds(admitted, id))
            };
            let admitted =
                layout.healing.rejoins.iter().filter_map(|(&node, it)| Some((node, it.instance_id?)));

            if let Err(error) =
                self.peer_registry.register_admitted(admitted.filter(is_unrecognized).collect()).await
            {
                warn!(%error, "cannot record a node's new data directory; retrying");
                sleep(BLOCKED_CHECK_INTERVAL).await;
                continue;
            }
            changes.changed().await.expect("the cluster view owns the sender");
        }
    }
}

/// Returns `true`, unless a test has enabled the deliberate bug that keeps a rejoining node a voter, without
/// tombstones.
fn waits_for_removal() -> bool {
    cfg_select! {
        feature = "injected-bugs" => !engine::injected_bugs::is_active(engine::injected_bugs::Bug::VoteBeforeCatchingUp),
        _ => true,
    }
}
