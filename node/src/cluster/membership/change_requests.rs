//! Records cluster changes and node replacements in the cluster layout, and reports their progress. Shard 0
//! stores the layout, but this code can run on any node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine::ShardId;
use futures_util::future::{BoxFuture, join_all};
use raft::members::Members;
use raft::replacement_history::ReplacementHistory;
use raft::types::NodeId;
use tokio::time::{Instant, timeout};
use tracing::info;

use crate::cluster::membership::change_lock::NodeReplacementLock;
use crate::cluster::membership::change_refusal::ChangeRefusal;
use crate::cluster::membership::coordinator::{MembershipCoordinator, MoveStages, StoredLayout};
use crate::cluster::membership::cures::policy;
use crate::cluster::membership::cures::records::Cure;
use crate::cluster::membership::layout::{ActiveChange, ClusterChange, ClusterLayout, LayoutNode};
use crate::cluster::membership::node_reports::{ClusterReport, ReportError};
use crate::cluster::membership::replace::NodeReplacement;
use crate::cluster::membership::replica_change::ReplicaChangeStage;
use crate::cluster::membership::state_machine_upgrade::fetch_supported_version;
use crate::cluster::membership::status::STATUS_TIMEOUT;
use crate::cluster::membership::{capacity, change_planner, change_warnings};
use crate::cluster::view::STATUS_WAIT_MAX;
use crate::replica::shard::clock::ClockReading;

/// Maximum attempts to plan a request while concurrent requests keep changing the layout.
const PLAN_ATTEMPTS_MAX: usize = 3;
/// Timeout for reading the layout during a node replacement. It is short, so that most of the replacement
/// request's time is left for changing the shards' Raft memberships.
const REPLACEMENT_READ_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeProgress {
    pub is_done: bool,
    /// False for the plan of a dry run.
    pub is_started: bool,
    /// How the change lowers fault tolerance.
    pub warnings: Vec<String>,
    pub change: Option<ClusterChange>,
    /// The shards whose voters change. Empty once the change is complete.
    pub moves: Vec<ShardMove>,
    /// Why the change is waiting, if the cause is not one of the shards in `moves`.
    pub wait_reason: Option<String>,
}

impl ChangeProgress {
    pub(super) fn done() -> ChangeProgress {
        ChangeProgress { is_done: true, is_started: true, ..ChangeProgress::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardMove {
    pub shard: ShardId,
    pub old_voters: BTreeSet<NodeId>,
    pub new_voters: BTreeSet<NodeId>,
    pub stage: ReplicaChangeStage,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The request changed nothing. The message gives the reason and the remedy.
    #[error("{0}")]
    Refused(String),
    /// The change may have been recorded. Repeating the request is safe.
    #[error("{0}")]
    Unavailable(String),
}

impl From<ChangeRefusal> for ChangeError {
    fn from(refusal: ChangeRefusal) -> ChangeError {
        ChangeError::Refused(refusal.to_string())
    }
}

impl MembershipCoordinator {
    /// Records `request` in the layout. The cluster then carries out the change in the background. If the
    /// request is already recorded, reports its progress. A dry run only validates and plans. This method is
    /// cancel safe.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub fn change_cluster<'a>(
        &'a self,
        request: &'a ClusterChange,
        is_dry_run: bool,
    ) -> BoxFuture<'a, Result<ChangeProgress, ChangeError>> {
        match request {
            ClusterChange::SetAddress { node, address } => {
                Box::pin(self.set_address(*node, address, is_dry_run))
            }
            _ => Box::pin(self.submit_change(request, is_dry_run)),
        }
    }

    /// Returns the old and the new node of a replacement that has started and not finished.
    pub fn unfinished_replacement(&self) -> Option<(NodeId, NodeId)> {
        self.peer_registry.replacements().unfinished_replacement()
    }

    /// Returns the newest layout that this node knows, and the progress of any change under way. Needs no
    /// quorum.
    ///
    /// For each node that responds, the result has the availability zone and role that the node reports now.
    /// The stored layout keeps the old values until the next cluster change.
    ///
    /// # Errors
    /// Fails if this node knows no node of the cluster.
    pub async fn cluster_layout(&self) -> Result<(ClusterLayout, ChangeProgress), ChangeError> {
        let mut layout = match self.cluster_view.layout() {
            Some(layout) => ClusterLayout::clone(&layout),
            None => self.derive_layout(&self.known_shard_memberships()),
        };
        if layout.nodes.is_empty() {
            return Err(ChangeError::Unavailable("this node has not reached the cluster yet".to_owned()));
        }
        let report_fetches = Vec::from_iter(
            layout.nodes.keys().map(|&node| timeout(STATUS_WAIT_MAX, self.fetch_report(node))),
        );
        let (progress, reports) = tokio::join!(self.progress(&layout), join_all(report_fetches));
        for (node, report) in layout.nodes.values_mut().zip(reports) {
            if let Ok(Ok(report)) = report {
                node.zone = report.node.zone;
                node.role = report.node.role;
            }
        }
        Ok((layout, progress))
    }

    async fn submit_change(
        &self,
        request: &ClusterChange,
        is_dry_run: bool,
    ) -> Result<ChangeProgress, ChangeError> {
        let completed_progress =
            || ChangeProgress { change: Some(request.clone()), ..ChangeProgress::done() };
        for _ in 0..PLAN_ATTEMPTS_MAX {
            let stored = self.read_layout().await?;
            match &stored.layout {
                Some(layout) if layout.is_in_progress(request) => return Ok(self.progress(layout).await),
                Some(layout) if layout.has_completed(request) => return Ok(completed_progress()),
                _ => {}
            }

            // An abort need not wait for the lock: its holder stops when it finds a change in progress.
            let lock = stored.replacement_lock.filter(|_| *request != ClusterChange::Abort);
            if let Some(reason) = lock.and_then(NodeReplacementLock::conflict_reason) {
                return Err(ChangeError::Refused(reason));
            }

            let (mut layout, report) = match self.query_nodes_and_plan(stored.layout.as_ref(), request).await
            {
                Ok(planned) => planned,
                // A concurrent request changed the layout. Planning may have failed only because it
                // compared the old layout with nodes that had already changed, so try again.
                Err(_) if self.read_layout().await?.version != stored.version => continue,
                Err(error) => return Err(error),
            };

            let Some(change) = layout.current_change() else { return Ok(completed_progress()) };
            let needs_no_moves = stored.layout.as_ref().is_none_or(|stored| stored.active_change.is_none())
                && change.leaving_nodes.is_empty()
                && layout.rejoining_nodes().is_empty()
                && change
                    .moves
                    .iter()
                    .zip(&report.shard_memberships)
                    .all(|(planned, members)| planned.is_complete(members));

            let mut plan = change_progress(&change, &report.shard_memberships, &MoveStages::new());
            plan.warnings = change_warnings::warnings(&layout, &report.unreachable_nodes());
            plan.warnings.extend(capacity::warnings(&change.moves, &report.capacities));
            if *request == ClusterChange::Abort && !change.leaving_nodes.is_empty() {
                let nodes = change_warnings::name_ids("node", &change.leaving_nodes);
                plan.warnings.push(format!("{nodes} will be retired; a retired id can never be used again"));
            }
            if let ClusterChange::Rejoin { node } = *request {
                plan.warnings.push(format!(
                    "node {node} first leaves its shards, and returns to them with a new data directory; this cannot be \
                     aborted"
                ));
            }
            if is_dry_run {
                let is_done = needs_no_moves && change.joining_nodes.is_empty();
                return Ok(ChangeProgress { is_done, is_started: false, ..plan });
            }

            if needs_no_moves {
                layout.complete_change();
            }
            if stored.layout.as_ref() == Some(&layout) {
                return Ok(completed_progress());
            }
            let is_retiring = |layout: &ClusterLayout, node| layout.healing.rejoin(node).is_retiring;
            let is_stored = match *request {
                ClusterChange::Rejoin { node }
                    if is_retiring(&layout, node)
                        && !stored.layout.is_some_and(|old| is_retiring(&old, node)) =>
                {
                    self.write_healing_step(stored.version, &mut layout, Cure::Rejoin.into(), node).await?
                }
                ClusterChange::Heal { cure, node } => {
                    self.write_healing_step(stored.version, &mut layout, cure.into(), node).await?
                }
                _ => self.write_layout(stored.version, &mut layout).await?,
            };
            if is_stored {
                info!(change = %request, "cluster change recorded");
                return Ok(if needs_no_moves { completed_progress() } else { plan });
            }
        }
        Err(ChangeError::Unavailable("other requests keep changing the layout; retry".to_owned()))
    }

    /// Plans `request`. Returns the new layout with the change in progress, and the report that the plan
    /// is based on.
    async fn query_nodes_and_plan(
        &self,
        stored_layout: Option<&ClusterLayout>,
        request: &ClusterChange,
    ) -> Result<(ClusterLayout, ClusterReport), ChangeError> {
        let mut joining_nodes = match request {
            ClusterChange::Add { nodes, .. } => nodes.clone(),
            ClusterChange::Substitute { new, address, .. } => [(*new, address.clone())].into(),
            _ => BTreeMap::new(),
        };

        let current_layout = stored_layout.cloned().unwrap_or_else(|| {
            let shard_memberships = self.known_shard_memberships();
            let mut derived = self.derive_layout(&shard_memberships);
            // The derived layout can include nodes from the local configuration file that have not joined
            // yet. Remove those that the request adds and that hold no replica, so that they count as new.
            let holds_replicas = |node| shard_memberships.iter().any(|members| members.contains(node));
            derived.nodes.retain(|&node, _| holds_replicas(node) || !joining_nodes.contains_key(&node));
            derived
        });
        joining_nodes.retain(|node, _| {
            !current_layout.nodes.contains_key(node) && !current_layout.removed_nodes.contains(node)
        });

        let mut members = BTreeSet::from_iter(current_layout.nodes.keys().copied());
        if *request == ClusterChange::Abort {
            // The layout lacks the new node of a replacement.
            members.extend(self.cluster_view.nodes());
        }
        let mut cluster_report = self.collect_cluster_report(members.into_iter(), &joining_nodes).await;
        cluster_report.check_shards_known()?;
        // The nodes copy the layout's retired ids to their histories only after a delay.
        cluster_report.replacements = ReplacementHistory::from_retired(current_layout.removed_nodes.clone())
            .merge(&cluster_report.replacements);

        for (&node, record) in &current_layout.healing.rejoins {
            if self.known_generation(node) < record.generation() && cluster_report.is_reachable(node) {
                cluster_report.reports.insert(node, Err(ReportError::RetiredDirectory));
            }
        }

        if matches!(request, ClusterChange::Heal { .. }) {
            self.check_nodes_upgraded(&cluster_report).await?;
        }

        let layout = match *request {
            ClusterChange::Rejoin { node } | ClusterChange::Heal { cure: Cure::Rejoin, node } => {
                policy::plan_rejoin(
                    &current_layout,
                    node,
                    request,
                    &cluster_report,
                    ClockReading::now().wall_ms,
                )?
            }
            _ => {
                cluster_report.capacities =
                    self.fetch_capacities(cluster_report.responding_nodes(), &joining_nodes).await;
                change_planner::plan_change(&current_layout, request, &cluster_report)?
            }
        };
        let voters = Vec::from_iter(cluster_report.shard_memberships.iter().flat_map(Members::all_voters));
        match voters.iter().find(|&node| stored_layout.is_none() && !current_layout.nodes.contains_key(node))
        {
            Some(node) => {
                Err(ChangeError::Unavailable(format!("this node has not learned of node {node} yet")))
            }
            None => Ok((layout, cluster_report)),
        }
    }

    /// Checks that every responding node supports this node's newest rules. Those need not be active: a stopped gateway
    /// holds them back, and it must not keep the cluster from healing.
    async fn check_nodes_upgraded(&self, report: &ClusterReport) -> Result<(), ChangeError> {
        let version_min = self.config.max_state_machine_version;
        let deadline = Instant::now() + STATUS_TIMEOUT;
        let mut nodes = report.responding_nodes();
        nodes.remove(&self.config.node);
        let fetches =
            Vec::from_iter(nodes.iter().map(|&node| fetch_supported_version(&self.peers, node, deadline)));
        let versions = join_all(fetches).await;
        match nodes.iter().zip(versions).find(|(_, version)| *version < Some(version_min)) {
            Some((node, Some(_))) => {
                Err(ChangeError::Refused(format!("node {node} runs an older release: upgrade it first")))
            }
            Some((node, None)) => {
                Err(ChangeError::Unavailable(format!("node {node} stopped responding; retry")))
            }
            None => Ok(()),
        }
    }

    /// Returns whether the replacement that adds node `new` is aborted.
    pub(super) async fn is_replacement_aborted(&self, new: NodeId) -> bool {
        if self.can_record_change() {
            // The read updates the cluster view, which may meanwhile receive an even newer layout.
            self.layout_for_replacement().await;
        }
        self.cluster_view.layout().is_some_and(|layout| layout.is_leaving_or_removed(new))
    }

    /// Returns the stored layout. If shard 0 is unavailable, returns the newest layout that this node knows,
    /// so that a failed node can still be replaced in the other shards.
    pub(super) async fn layout_for_replacement(&self) -> Option<ClusterLayout> {
        match timeout(REPLACEMENT_READ_TIMEOUT, self.read_layout()).await {
            Ok(Ok(stored)) => stored.layout,
            _ => self.cluster_view.layout().as_deref().cloned(),
        }
    }

    /// Records a node replacement in the layout, after every shard has completed it. The register is written
    /// even if it has no layout, so that of this completion and a concurrent abort, only one succeeds.
    pub(super) async fn record_replacement(
        &self,
        replacement: &NodeReplacement,
        outgoing_nodes: &BTreeSet<NodeId>,
    ) -> Result<(), ChangeError> {
        let StoredLayout { version, mut layout, replacement_lock } = self.read_layout().await?;
        match &mut layout {
            None if outgoing_nodes.is_subset(&self.peer_registry.retired_nodes()) => return Ok(()),
            None => {}
            Some(layout) if !outgoing_nodes.iter().any(|node| layout.nodes.contains_key(node)) => {
                return Ok(());
            }
            Some(layout) => {
                if let Some(change) = &layout.active_change {
                    return Err(ChangeError::Refused(change.conflict_reason()));
                }
                if layout.removed_nodes.contains(&replacement.new) {
                    return Err(ChangeError::Refused("the replacement was aborted".to_owned()));
                }
                // If the new node does not respond, use the default zone and role until the next change.
                let reported_node = self.fetch_report(replacement.new).await.unwrap_or_default().node;
                let node = LayoutNode { peer_address: replacement.address.clone(), ..reported_node };
                layout.replace_nodes(outgoing_nodes, replacement.new, node);
            }
        }

        let is_stored = self.write_layout_and_lock(version, layout.as_mut(), replacement_lock).await?;
        is_stored
            .then_some(())
            .ok_or_else(|| ChangeError::Unavailable("the layout changed concurrently".to_owned()))
    }

    pub(super) fn derive_layout(&self, shard_memberships: &[Members]) -> ClusterLayout {
        ClusterLayout::derive(&self.config, shard_memberships, &self.peer_registry.replacements())
    }

    async fn progress(&self, layout: &ClusterLayout) -> ChangeProgress {
        let Some(change) = &layout.current_change() else { return ChangeProgress::done() };
        let shard_memberships = self.known_shard_memberships();
        let mut progress = match self.fetch_move_stages(layout.version).await {
            Some(stages) => change_progress(change, &shard_memberships, &stages),
            None => ChangeProgress {
                wait_reason: Some("the leader of shard 0 has not taken up the change yet".to_owned()),
                ..change_progress(change, &shard_memberships, &MoveStages::new())
            },
        };

        let is_retiring = |&node: &NodeId| layout.healing.rejoin(node).is_retiring;
        let are_moves_done = progress.moves.iter().all(|moved| moved.stage == ReplicaChangeStage::Done);
        if let Some(node) = self.awaited_rejoin(layout).filter(|node| are_moves_done || !is_retiring(node)) {
            progress.wait_reason =
                Some(format!("node {node} has not connected with a new data directory yet"));
        }
        ChangeProgress { warnings: change_warnings::warnings(layout, &BTreeSet::new()), ..progress }
    }
}

fn change_progress(
    change: &ActiveChange,
    shard_memberships: &[Members],
    stages: &MoveStages,
) -> ChangeProgress {
    let mut moves = Vec::new();
    let mut wait_reason = None;
    for (shard, (planned, members)) in (0..).zip(change.moves.iter().zip(shard_memberships)) {
        let stage = match stages.get(&shard) {
            Some(stage) => stage.clone(),
            None if planned.is_complete(members) => ReplicaChangeStage::Done,
            None => ReplicaChangeStage::Waiting("queued".to_owned()),
        };
        if planned.original_voters != planned.target_voters {
            moves.push(ShardMove {
                shard: ShardId(shard),
                old_voters: planned.original_voters.clone(),
                new_voters: planned.target_voters.clone(),
                stage,
            });
        } else if let ReplicaChangeStage::Waiting(reason) = stage {
            wait_reason = wait_reason.or_else(|| Some(format!("shard {shard}: {reason}")));
        }
    }

    ChangeProgress {
        is_done: false,
        change: Some(change.requested_change()),
        moves,
        wait_reason,
        is_started: true,
        warnings: Vec::new(),
    }
}
