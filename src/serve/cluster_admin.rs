//! The gateway's operator backend: cluster status, audit, node replacement, snapshots and readiness.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::{ProductId, ShardId};
use futures_util::future::join_all;
use futures_util::stream::{StreamExt, try_unfold};
use gateway::port::{
    AuditReport, ClusterAdmin, ClusterStatus, MemberRole, MemberStatus, NodeStatus, Replacement,
    ReplacementError, ReplacementShard, ReplacementStage, ReplacementStatus, ReplicaStatus, ShardSnapshot,
    ShardStatus, SnapshotExportError,
};
use node::restore::BackupReadError;
use node::{BackupSnapshotError, Node, ReplaceError, ReplaceStage, ReplicaReport};
use raft::members::Members;
use raft::snapshot::SnapshotFile;
use tokio::sync::Semaphore;

use super::audit;

/// Maximum polls while waiting for the replicas to have a state hash at the same log index.
const POLLS_MAX: u32 = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of times that one audit recounts a shard's state.
const RECOUNTS_MAX: u32 = 3;
const CHUNK_BYTES: usize = 1 << 20;

/// The [`ClusterAdmin`] implementation backed by this node.
pub(super) struct NodeClusterAdmin {
    pub(super) node: Arc<Node>,
    /// The advertised HTTP address of each configured node.
    pub(super) http_addresses: BTreeMap<u64, String>,
    /// Limits this node to one audit at a time, because each recounts the whole state of every replica.
    pub(super) audit_permit: Semaphore,
    /// Whether this node is shutting down.
    pub(super) is_draining: Arc<AtomicBool>,
    /// Whether this node has ever been ready.
    pub(super) was_ready: AtomicBool,
}

impl NodeClusterAdmin {
    fn shards(&self) -> impl Iterator<Item = ShardId> {
        (0..self.node.config().shards).map(ShardId)
    }

    /// Collects the replicas' audit reports. Their state hashes must share a log index, so the audit is run
    /// up to `RECOUNTS_MAX` times. It is slow, so cheap status polls first wait for lagging replicas.
    async fn audit_shard(&self, shard: ShardId, product: Option<&ProductId>) -> Vec<ReplicaReport> {
        for _ in 1..POLLS_MAX {
            let reports = self.node.reports(shard, false, None).await;
            if is_comparable(&reports) {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let mut reports = self.node.reports(shard, true, product.cloned()).await;
        for _ in 1..RECOUNTS_MAX {
            if is_comparable(&reports) {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            reports = self.node.reports(shard, true, product.cloned()).await;
        }
        reports
    }
}

impl ClusterAdmin for NodeClusterAdmin {
    async fn cluster_status(&self) -> ClusterStatus {
        let requests =
            self.shards().map(|shard| async move { (shard, self.node.reports(shard, false, None).await) });
        let (reports, topology) = tokio::join!(join_all(requests), self.node.topology());
        let pids: BTreeMap<u64, u32> = reports
            .iter()
            .flat_map(|(_, reports)| reports.iter().map(|report| (report.node, report.pid)))
            .collect();
        let addresses: BTreeMap<u64, String> =
            topology.members.values().flat_map(|members| members.addresses.clone()).collect();
        let nodes = addresses.into_iter().map(|(id, raft_address)| NodeStatus {
            id,
            http: topology
                .http_addresses
                .get(&id)
                .or_else(|| self.http_addresses.get(&id))
                .cloned()
                .unwrap_or_default(),
            peer: self.node.config().members.get(&id).cloned().unwrap_or(raft_address),
            reachable: pids.contains_key(&id),
            pid: pids.get(&id).copied(),
        });
        let shards = reports
            .iter()
            .filter_map(|(shard, reports)| Some(shard_status(*shard, topology.members.get(shard)?, reports)));
        ClusterStatus {
            name: self.node.config().cluster.clone(),
            answered_by: self.node.config().node,
            nodes: nodes.collect(),
            shards: shards.collect(),
        }
    }

    async fn audit(&self, product: Option<ProductId>) -> AuditReport {
        let _permit = self.audit_permit.acquire().await.expect("the semaphore is never closed");
        let product = product.as_ref();
        let shard_count = self.node.config().shards;
        let shards: BTreeSet<ShardId> = match product {
            Some(product) => [product.shard(shard_count)].into(),
            None => self.shards().collect(),
        };
        let requests =
            shards.into_iter().map(|shard| async move { (shard, self.audit_shard(shard, product).await) });
        let reports = join_all(requests).await;
        let members = reports.iter().map(|(shard, _)| self.node.members(*shard));
        let nodes: BTreeSet<u64> = members.flat_map(|members| members.all_voters()).collect();
        let mut report = audit::build_report(&nodes, &reports);
        report.violations.extend(self.node.audit_archive(product).await);
        report.ok &= report.violations.is_empty();
        report
    }

    async fn replace_node(&self, replacement: Replacement) -> Result<ReplacementStatus, ReplacementError> {
        let Replacement { old, new, peer } = replacement;
        let result = self.node.replace(&node::Replacement { old, new, address: peer }).await;
        let progress = result.map_err(|error| match error {
            ReplaceError::Refused(reason) => ReplacementError::Refused(reason),
            ReplaceError::WrongNode => ReplacementError::WrongNode,
        })?;
        let shards = progress.shards.into_iter();
        let shards =
            shards.map(|(shard, stage)| ReplacementShard { id: shard.0, stage: map_stage(stage) }).collect();
        Ok(ReplacementStatus { old, new, done: progress.is_done, shards, waiting: progress.wait_reason })
    }

    /// Streams a snapshot that includes every write acknowledged so far.
    async fn snapshot(&self, shard: u16, deadline: Instant) -> Result<ShardSnapshot, SnapshotExportError> {
        let file =
            self.node.snapshot(ShardId(shard), deadline.into()).await.map_err(|error| match error {
                BackupSnapshotError::UnknownShard => SnapshotExportError::ShardNotFound,
                cause => {
                    tracing::warn!(shard, error = %cause, "cannot provide a snapshot");
                    SnapshotExportError::Unavailable
                }
            })?;
        let index = file.meta().last_log_id.map_or(0, |last| last.index);
        let size_bytes = file.file_bytes();
        let content = try_unfold((file, 0), |(file, offset)| async move {
            let (file, chunk) = read_chunk(file, offset).await?;
            let next_offset = offset + chunk.len() as u64;
            io::Result::Ok((!chunk.is_empty()).then_some((chunk, (file, next_offset))))
        });
        Ok(ShardSnapshot { index, size_bytes, content: content.boxed() })
    }

    async fn journal_page(&self, shard: u16, after: u64, through: u64) -> Result<Bytes, SnapshotExportError> {
        self.node
            .journal_page(ShardId(shard), after, through)
            .await
            .map_err(|error| export_error(shard, &error))
    }

    async fn archive_file(
        &self,
        shard: u16,
        name: &str,
        log_index: u64,
    ) -> Result<Bytes, SnapshotExportError> {
        let id = node::archive::parse_file_name(name).ok_or(SnapshotExportError::InvalidFileName)?;
        self.node
            .archive_file(ShardId(shard), id, log_index)
            .await
            .map_err(|error| export_error(shard, &error))
    }

    fn check_ready(&self) -> Result<(), String> {
        if self.is_draining.load(Ordering::Acquire) {
            return Err("this node is shutting down".into());
        }
        if let Some(reason) = self.node.disk_shortage() {
            return Err(format!("cannot allocate the next log segment; check the free disk space: {reason}"));
        }
        if self.node.leaders().all(|(_, leader)| leader.is_none()) {
            return Err("this node does not know the leader of any shard yet".into());
        }
        if !self.node.is_member() {
            return Err(
                "this node is not a member of the cluster yet; add it with `flashsale cluster replace`"
                    .into(),
            );
        }
        if !self.node.can_reach_quorum() {
            return Err("this node cannot reach a quorum".into());
        }
        // After a process pause, such as a VM suspend, new requests are timestamped with the start of the
        // pause. A leader elected since then rejects them. Check this only at startup: an overloaded machine
        // pauses often, and must not stay unready.
        if !self.was_ready.load(Ordering::Acquire) && self.node.was_recently_paused() {
            return Err("this node paused during startup and will be ready in a second".into());
        }
        self.was_ready.store(true, Ordering::Release);
        Ok(())
    }
}

fn export_error(shard: u16, error: &BackupReadError) -> SnapshotExportError {
    match error {
        BackupReadError::UnknownShard => SnapshotExportError::ShardNotFound,
        BackupReadError::FileOutdated => SnapshotExportError::FileOutdated,
        BackupReadError::Unavailable(_) => {
            tracing::warn!(shard, %error, "cannot provide events or an archive file for a backup");
            SnapshotExportError::Unavailable
        }
    }
}

fn is_comparable(reports: &[ReplicaReport]) -> bool {
    reports.len() < 2 || audit::common_index(reports).is_some()
}

/// Builds a shard's status from its members and their reports.
fn shard_status(shard: ShardId, members: &Members, reports: &[ReplicaReport]) -> ShardStatus {
    let max_log_index = reports.iter().map(|report| report.last_log_index).max().unwrap_or(0);
    // The replica with the highest term has the most recent view of the leader.
    let newest = reports.iter().max_by_key(|report| (report.term, report.leader));
    let leader = newest.and_then(|report| report.leader);
    let is_reached = |leader: &u64| reports.iter().any(|report| report.node == *leader);
    let has_quorum = members.is_quorum(&reports.iter().map(|report| report.node).collect());
    ShardStatus {
        id: shard.0,
        leader: leader.filter(|leader| has_quorum && is_reached(leader)),
        term: newest.map_or(0, |report| report.term),
        members: members.nodes().map(|node| MemberStatus { node, role: role(members, node) }).collect(),
        replicas: reports
            .iter()
            .map(|report| ReplicaStatus {
                node: report.node,
                last_log_index: report.last_log_index,
                applied_index: report.applied_index,
                lag: max_log_index.saturating_sub(report.applied_index),
                snapshot_index: report.snapshot_index,
            })
            .collect(),
    }
}

fn role(members: &Members, node: u64) -> MemberRole {
    let target_voters = members.target_voters();
    match (members.is_voter(node), target_voters.contains(&node)) {
        (false, _) => MemberRole::Learner,
        (true, false) => MemberRole::Leaving,
        (true, true) if members.voter_sets.iter().all(|set| set.contains(&node)) => MemberRole::Voter,
        (true, true) => MemberRole::Joining,
    }
}

fn map_stage(stage: ReplaceStage) -> ReplacementStage {
    match stage {
        ReplaceStage::Done => ReplacementStage::Done,
        ReplaceStage::Adding => ReplacementStage::Adding,
        ReplaceStage::CatchingUp(behind) => ReplacementStage::CatchingUp { behind },
        ReplaceStage::TransferringLeadership => ReplacementStage::HandingOver,
        ReplaceStage::Swapping => ReplacementStage::Swapping,
        ReplaceStage::Waiting(reason) | ReplaceStage::Refused(reason) => ReplacementStage::Waiting { reason },
    }
}

async fn read_chunk(file: SnapshotFile, offset: u64) -> io::Result<(SnapshotFile, Bytes)> {
    let reading = tokio::task::spawn_blocking(move || {
        let chunk = file.read_raw_at(offset, CHUNK_BYTES)?;
        Ok((file, chunk))
    });
    reading.await.map_err(io::Error::other)?
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(voters: &[&[u64]]) -> Members {
        let voters: Vec<BTreeSet<u64>> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        let addresses = voters.iter().flatten().map(|&node| (node, String::new())).collect();
        Members { log_index: Some(1), voter_sets: voters, addresses }
    }

    #[test]
    fn roles_reflect_joint_consensus() {
        let mut changing = members(&[&[1, 2, 3], &[1, 3, 4]]);
        changing.addresses.insert(5, String::new());
        let roles = changing.nodes().map(|node| role(&changing, node)).collect::<Vec<_>>();
        use MemberRole::{Joining, Learner, Leaving, Voter};
        assert_eq!(roles, [Voter, Leaving, Voter, Joining, Learner]);
    }

    fn report(node: u64, term: u64, leader: u64) -> ReplicaReport {
        ReplicaReport {
            node,
            pid: 1,
            leader: Some(leader),
            term,
            last_log_index: 9,
            applied_index: 9 - node,
            snapshot_index: 0,
            audit: None,
        }
    }

    fn leader(reports: &[ReplicaReport]) -> Option<u64> {
        shard_status(ShardId(0), &members(&[&[1, 2, 3]]), reports).leader
    }

    #[test]
    fn leader_comes_from_highest_term() {
        assert_eq!(leader(&[report(1, 4, 1), report(2, 5, 2), report(3, 5, 2)]), Some(2));
    }

    #[test]
    fn leader_is_hidden_if_unreachable_or_without_quorum() {
        assert_eq!(leader(&[report(1, 4, 1)]), None);
        assert_eq!(leader(&[report(1, 4, 2), report(3, 4, 2)]), None);
        assert_eq!(leader(&[]), None);
    }

    #[test]
    fn lag_is_relative_to_longest_log() {
        let status = shard_status(ShardId(0), &members(&[&[1, 2, 3]]), &[report(1, 4, 1), report(2, 4, 1)]);
        assert_eq!(status.replicas.iter().map(|replica| replica.lag).collect::<Vec<_>>(), [1, 2]);
    }
}
