//! Implements the operations behind the HTTP admin API: cluster status, audits, membership changes, backup
//! downloads and the readiness check.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, UNIX_EPOCH};

use api_model::diagnosis::diagnose;
use api_model::{
    AcceptedLoss, AuditReport, ClusterChange, ClusterChangeStatus, ClusterStatus, ConsistentCut,
    CutShardSnapshot, LogTime, ReplacementStage, ReplacementStatus, ShardLoss, ShardReplacementStatus,
};
use async_trait::async_trait;
use bytes::Bytes;
use engine::{GroupId, ProductId, ShardId};
use gateway::backend_api::{
    ClusterAdmin, ClusterChangeError, NodeReplacement, ReplacementError, ShardSnapshot, SnapshotExportError,
};
use node::backup::restore::BackupReadError;
use node::{
    AbsentVoters, BackupSnapshotError, ChangeError, CutSnapshotId, Node, ReplaceError, ReplicaChangeStage,
    SnapshotDownload,
};
use tokio::sync::Semaphore;

use super::console_urls::ConsoleUrls;
use super::stats::sale_list::SaleListReader;
use super::{audit, cluster_status};

/// How long a starting node waits for all shards. A lost shard or an unfinished upgrade must not keep it unready.
const WARM_UP_MAX: Duration = Duration::from_secs(3);

/// The [`ClusterAdmin`] implementation backed by this node.
pub(super) struct NodeClusterAdmin {
    pub(super) node: Arc<Node>,
    /// The advertised HTTP address of each configured node.
    pub(super) http_addresses: BTreeMap<u64, String>,
    pub(super) console_urls: ConsoleUrls,
    pub(super) sale_list: SaleListReader,
    pub(super) has_scheduled_backups: bool,
    pub(super) has_payment_provider: bool,
    pub(super) is_test_mode: bool,
    pub(super) exposes_open_buyers: bool,
    /// Limits this node to one audit at a time, because an audit recounts the stock, reservations, orders and
    /// payments on every replica.
    pub(super) audit_permit: Semaphore,
    /// Whether this node is shutting down.
    pub(super) is_draining: Arc<AtomicBool>,
    /// Whether this node has ever been ready.
    pub(super) was_ready: AtomicBool,
    /// When the node first passed all other checks of readiness.
    pub(super) warming_since: OnceLock<Instant>,
    pub(super) sign_in_tokens: Option<gateway::SignInTokens>,
}

impl NodeClusterAdmin {
    /// Returns whether the node has what any request can need: each shard's leader, secret and newest rules.
    fn is_warm(&self) -> bool {
        let Node { config, replicas, product_cache, .. } = &*self.node;
        let are_shards_loaded = replicas.shard_stats().all(|(shard, stats)| {
            stats.active_state_machine_version() >= config.max_state_machine_version
                && product_cache.knows_secret(shard)
        });

        are_shards_loaded
            && replicas.leaders().all(|(_, leader)| leader.is_some())
            && self.sign_in_tokens.as_ref().is_none_or(gateway::SignInTokens::has_key)
    }
}

#[async_trait]
impl ClusterAdmin for NodeClusterAdmin {
    async fn cluster_status(&self, group: Option<GroupId>) -> ClusterStatus {
        let (mut status, sales) = tokio::join!(
            cluster_status::collect(&self.node, &self.http_addresses),
            self.sale_list.read(&self.node, group)
        );

        for node in &mut status.nodes {
            node.console_url = self.console_urls.of(node.id, &node.http);
        }
        let status = ClusterStatus {
            sales: sales.statuses(&status.shards),
            sale_count: sales.group_count,
            sales_per_shard: sales.sales_per_shard.clone(),
            scheduled_backups: self.has_scheduled_backups,
            payment_provider: Some(self.has_payment_provider),
            test_mode: self.is_test_mode,
            open_buyers_exposed: self.exposes_open_buyers,
            ..status
        };

        let problems = diagnose(&status, UNIX_EPOCH + telemetry::wall_clock::now());
        ClusterStatus { problems, ..status }
    }

    async fn compact_logs(&self, deadline: Instant) -> Vec<(u64, Result<(), String>)> {
        self.node.backups.compact_logs(deadline.into()).await
    }

    async fn accept_loss(&self) -> AcceptedLoss {
        let node::ClusterDoubts { replicas: mut doubts, silent_nodes } =
            self.node.cluster_view.replicas_in_doubt(AbsentVoters::AcceptLoss).await;
        doubts.retain(|doubt| !doubt.awaited_voters.is_empty());
        doubts.sort_by_key(|doubt| doubt.shard);

        let shards = doubts.chunk_by(|one, other| one.shard == other.shard).map(|doubts| ShardLoss {
            id: doubts[0].shard.0,
            absent_voters: cluster_status::awaited_voters(doubts),
            accepted: doubts.iter().all(|doubt| doubt.is_loss_accepted),
        });
        AcceptedLoss { shards: shards.collect(), not_answered: silent_nodes }
    }

    async fn compare_log_time(&self) -> LogTime {
        cluster_status::log_time(&self.node, node::LogTimeAction::Compare).await
    }

    async fn advance_log_time(&self) -> LogTime {
        cluster_status::log_time(&self.node, node::LogTimeAction::Advance).await
    }

    async fn audit(&self, product: Option<ProductId>) -> AuditReport {
        let _permit = self.audit_permit.acquire().await.expect("the semaphore is never closed");
        Box::pin(audit::run(&self.node, product.as_ref())).await
    }

    async fn change_cluster(
        &self,
        change: ClusterChange,
        is_dry_run: bool,
    ) -> Result<ClusterChangeStatus, ClusterChangeError> {
        let change = match change {
            ClusterChange::AddNodes { nodes, replicas_per_shard } => {
                let nodes = nodes.into_iter().map(|node| (node.id, node.peer)).collect();
                node::ClusterChange::Add { nodes, replica_count: replicas_per_shard }
            }
            ClusterChange::RemoveNode { node } => node::ClusterChange::Remove { node },
            ClusterChange::Abort => node::ClusterChange::Abort,
            ClusterChange::Rejoin { node } => node::ClusterChange::Rejoin { node },
            ClusterChange::Evacuate { .. } | ClusterChange::Readmit { .. } => {
                return Err(ClusterChangeError::Refused(
                    "only the cluster itself starts this change".to_owned(),
                ));
            }
            ClusterChange::SetAddress { node } => {
                node::ClusterChange::SetAddress { node: node.id, address: node.peer }
            }
            ClusterChange::Rebalance { replicas_per_shard } => {
                node::ClusterChange::Rebalance { replica_count: replicas_per_shard }
            }
        };

        match self.node.membership.change_cluster(&change, is_dry_run).await {
            Ok(progress) => Ok(cluster_status::change_status(change, progress)),
            Err(ChangeError::Refused(reason)) => Err(ClusterChangeError::Refused(reason)),
            Err(ChangeError::Unavailable(reason)) => Err(ClusterChangeError::Unavailable(reason)),
        }
    }

    async fn replace_node(
        &self,
        replacement: NodeReplacement,
    ) -> Result<ReplacementStatus, ReplacementError> {
        let NodeReplacement { old_node, new_node, peer_address } = replacement;
        let replacement = node::NodeReplacement { old: old_node, new: new_node, address: peer_address };
        let result = self.node.membership.replace_node(&replacement).await;
        let progress = result.map_err(|error| match error {
            ReplaceError::Refused(reason) => ReplacementError::Refused(reason),
            ReplaceError::WrongNode => ReplacementError::WrongNode,
        })?;

        let shards = progress.shard_stages.into_iter();
        let shards = shards
            .map(|(shard, stage)| ShardReplacementStatus { id: shard.0, stage: to_api_stage(stage) })
            .collect();
        Ok(ReplacementStatus {
            old: old_node,
            new: new_node,
            done: progress.is_done,
            shards,
            waiting: progress.wait_reason,
            warnings: progress.warnings,
        })
    }

    /// Streams a snapshot that includes every write acknowledged so far.
    async fn export_snapshot(
        &self,
        shard: u16,
        deadline: Instant,
    ) -> Result<ShardSnapshot, SnapshotExportError> {
        to_shard_snapshot(shard, self.node.backups.download_snapshot(ShardId(shard), deadline.into()).await)
    }

    /// Takes simultaneous snapshots of the shards that share a product's stock. Returns each snapshot's name
    /// in the field `capture`. These shards transfer stock to each other, so the caller must check that the
    /// snapshots agree on the transfers.
    async fn take_consistent_cut(&self) -> Result<ConsistentCut, SnapshotExportError> {
        let snapshot_ids = self.node.backups.take_consistent_cut().await.map_err(|error| {
            tracing::warn!(%error, "cannot take a cut across lanes");
            SnapshotExportError::Unavailable
        })?;
        let shards = snapshot_ids
            .into_iter()
            .map(|(shard, id)| CutShardSnapshot { id: shard.0, capture: id.to_string() });
        Ok(ConsistentCut { shards: shards.collect() })
    }

    /// Streams the snapshot that `take_consistent_cut` took under `name`.
    async fn export_cut_snapshot(
        &self,
        shard: u16,
        name: &str,
        deadline: Instant,
    ) -> Result<ShardSnapshot, SnapshotExportError> {
        let id = CutSnapshotId::parse(name).ok_or(SnapshotExportError::CutSnapshotNotFound)?;
        to_shard_snapshot(
            shard,
            self.node.backups.download_cut_snapshot(ShardId(shard), id, deadline.into()).await,
        )
    }

    async fn read_journal_page(
        &self,
        shard: u16,
        after_sequence: u64,
        through_sequence: u64,
    ) -> Result<Bytes, SnapshotExportError> {
        let page = self.node.backups.journal_page(ShardId(shard), after_sequence, through_sequence).await;
        page.map_err(|error| to_export_error(shard, &error))
    }

    async fn read_archive_file(
        &self,
        shard: u16,
        name: &str,
        log_index: u64,
    ) -> Result<Bytes, SnapshotExportError> {
        let id = node::storage::order_archive::parse_file_name(name)
            .ok_or(SnapshotExportError::InvalidFileName)?;
        let file = self.node.backups.archive_file_for_backup(ShardId(shard), id, log_index).await;
        file.map_err(|error| to_export_error(shard, &error))
    }

    fn check_ready(&self) -> Result<(), String> {
        if self.is_draining.load(Ordering::Acquire) {
            return Err("this node is shutting down".into());
        }
        if let Some(reason) = self.node.health.disk_shortage() {
            return Err(format!("cannot allocate the next log segment; check the free disk space: {reason}"));
        }
        if let Some(reason) = self.node.readiness.stale_reads_reason() {
            return Err(reason);
        }
        if self.node.replicas.leaders().all(|(_, leader)| leader.is_none()) {
            return Err("this node does not know the leader of any shard yet".into());
        }
        if !self.node.cluster_view.is_member() {
            return Err(
                "this node is not a member of the cluster yet; add it with `flashsale cluster add-node` or \
                 `flashsale cluster replace`"
                    .into(),
            );
        }
        if !self.node.can_reach_quorum() {
            return Err("this node cannot reach a quorum".into());
        }

        if !self.was_ready.load(Ordering::Acquire) && !self.node.remote_cache.is_remote_cache_loaded() {
            return Err("this node is loading the products of the shards that it does not hold".into());
        }
        if !self.was_ready.load(Ordering::Acquire)
            && !self.is_warm()
            && self.warming_since.get_or_init(Instant::now).elapsed() < WARM_UP_MAX
        {
            return Err("this node is starting, and waits a moment for its last shards".into());
        }
        // At startup, stay unready just after a process pause, such as a VM suspend. New requests are then
        // backdated to the start of the pause, and a leader that was elected since could reject them as too
        // old. Later pauses are ignored here, because an overloaded machine pauses often and would never be
        // ready.
        if !self.was_ready.load(Ordering::Acquire) && self.node.router.was_recently_paused() {
            return Err("this node paused during startup and will be ready in a second".into());
        }

        self.was_ready.store(true, Ordering::Release);
        Ok(())
    }

    fn check_voting(&self) -> Result<(), String> {
        self.node.readiness.missing_vote_reason().map_or(Ok(()), Err)
    }
}

fn to_export_error(shard: u16, error: &BackupReadError) -> SnapshotExportError {
    match error {
        BackupReadError::UnknownShard => SnapshotExportError::ShardNotFound,
        BackupReadError::FileOutdated => SnapshotExportError::FileOutdated,
        BackupReadError::Unavailable(_) => {
            tracing::warn!(shard, %error, "cannot provide events or an archive file for a backup");
            SnapshotExportError::Unavailable
        }
    }
}

fn to_shard_snapshot(
    shard: u16,
    result: Result<SnapshotDownload, BackupSnapshotError>,
) -> Result<ShardSnapshot, SnapshotExportError> {
    match result {
        Ok(SnapshotDownload { last_log_index, size_bytes, content }) => {
            Ok(ShardSnapshot { last_log_index, size_bytes, content })
        }
        Err(BackupSnapshotError::UnknownShard) => Err(SnapshotExportError::ShardNotFound),
        Err(BackupSnapshotError::UnknownCutSnapshot) => Err(SnapshotExportError::CutSnapshotNotFound),
        Err(error) => {
            tracing::warn!(shard, %error, "cannot provide a snapshot");
            Err(SnapshotExportError::Unavailable)
        }
    }
}

fn to_api_stage(stage: ReplicaChangeStage) -> ReplacementStage {
    match stage {
        ReplicaChangeStage::Done => ReplacementStage::Done,
        ReplicaChangeStage::Adding => ReplacementStage::Adding,
        ReplicaChangeStage::CatchingUp(behind) => ReplacementStage::CatchingUp { behind },
        ReplicaChangeStage::TransferringLeadership => ReplacementStage::HandingOver,
        ReplicaChangeStage::Swapping => ReplacementStage::Swapping,
        ReplicaChangeStage::Waiting(reason) | ReplicaChangeStage::Refused(reason) => {
            ReplacementStage::Waiting { reason }
        }
    }
}
