//! The gateway's operator backend: cluster status, audit, membership changes, snapshots and readiness.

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
    AuditReport, ClusterAdmin, ClusterChange, ClusterChangeError, ClusterChangeStatus, ClusterStatus, Replacement,
    ReplacementError, ReplacementShard, ReplacementStage, ReplacementStatus, ShardSnapshot, SnapshotExportError,
};
use node::restore::BackupReadError;
use node::{BackupSnapshotError, ChangeError, Node, ReplaceError, ReplaceStage, ReplicaReport};
use raft::snapshot::SnapshotFile;
use tokio::sync::Semaphore;

use super::{audit, cluster_status};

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
        cluster_status::collect(&self.node, &self.http_addresses).await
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

    async fn change_cluster(
        &self,
        change: ClusterChange,
        is_dry_run: bool,
    ) -> Result<ClusterChangeStatus, ClusterChangeError> {
        let change = match change {
            ClusterChange::AddNodes { nodes, replicas } => {
                let nodes = nodes.into_iter().map(|node| (node.id, node.peer)).collect();
                node::ClusterChange::Add { nodes, replicas }
            }
            ClusterChange::RemoveNode { node } => node::ClusterChange::Remove { node },
            ClusterChange::Rebalance { replicas } => node::ClusterChange::Rebalance { replicas },
        };
        match self.node.change_cluster(&change, is_dry_run).await {
            Ok(progress) => Ok(cluster_status::change_status(change, progress)),
            Err(ChangeError::Refused(reason)) => Err(ClusterChangeError::Refused(reason)),
            Err(ChangeError::Unavailable(reason)) => Err(ClusterChangeError::Unavailable(reason)),
        }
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
