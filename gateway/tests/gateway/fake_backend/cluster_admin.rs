//! The fake backend's implementation of [`ClusterAdmin`]: cluster status, node changes, snapshots and audits.

use std::sync::LazyLock;
use std::time::Instant;

use api_model::{
    AcceptedLoss, AuditReport, ClusterChange, ClusterChangeStatus, ClusterStatus, ConsistentCut,
    CutShardSnapshot, LogTime, MoveStage, NodeRole, NodeStatus, PaymentAudit, PaymentCounts, ProductAudit,
    ReplacementStage, ReplacementStatus, ShardLoss, ShardMove, ShardReplacementStatus, ShardTime, TimeStep,
};
use async_trait::async_trait;
use bytes::Bytes;
use engine::snapshot::{OpenAlarms, PaymentStats};
use engine::{GroupId, ProductId};
use futures_util::StreamExt;
use gateway::backend_api::{
    ClusterAdmin, ClusterChangeError, NodeReplacement, ReplacementError, ShardSnapshot, SnapshotExportError,
};

use super::{FakeBackend, Fault};

/// The snapshot that the fake backend exports for shard 9: a single chunk that is larger than the socket
/// buffers.
pub(crate) static LARGE_SNAPSHOT: LazyLock<Bytes> = LazyLock::new(|| vec![0; 128 << 20].into());

/// The name of the only snapshot in the fake backend's [`ConsistentCut`] (a set of shard snapshots for a
/// backup). The API returns this name in the `capture` field.
const CUT_SNAPSHOT_NAME: &str = "1-00000000000000ab";

#[async_trait]
impl ClusterAdmin for FakeBackend {
    async fn cluster_status(&self, _group: Option<GroupId>) -> ClusterStatus {
        if let Some(Fault::Hang) = self.next_fault() {
            std::future::pending::<()>().await;
        }
        ClusterStatus {
            name: "test".to_owned(),
            answered_by: 1,
            scheduled_backups: false,
            auto_heal: false,
            payment_provider: Some(false),
            test_mode: false,
            open_buyers_exposed: false,
            paused: false,
            paused_shards: Vec::new(),
            unfinished_replacement: None,
            nodes: vec![NodeStatus {
                id: 1,
                http: "http://127.0.0.1:8080".to_owned(),
                peer: "127.0.0.1:9080".to_owned(),
                recorded_peer: None,
                reachable: true,
                pid: None,
                role: NodeRole::Storage.into(),
                zone: None,
                degraded: None,
                short_of_memory: false,
                links_on_probation: false,
                evacuated: false,
                cannot_heal: None,
                shared_address: None,
                identity_provider_error: None,
                mail_error: None,
                round_trips: None,
                console_url: None,
                unreachable_since: None,
                degraded_since: None,
                waiting_to_rejoin: false,
                rejoined_at: None,
                rejoin_streak: 0,
                started_at: None,
                certificate_expires_at: None,
                ca_expires_at: None,
                has_retired_files: false,
                directory_displaced: false,
            }],
            shards: Vec::new(),
            replicas: 1,
            round_trip_limit_micros: Some(150_000),
            change: None,
            sales: Vec::new(),
            sale_count: 0,
            sales_per_shard: Vec::new(),
            leader_changes: Vec::new(),
            rules: None,
            backups: None,
            differing_settings: Vec::new(),
            problems: Vec::new(),
        }
    }

    async fn change_cluster(
        &self,
        change: ClusterChange,
        is_dry_run: bool,
    ) -> Result<ClusterChangeStatus, ClusterChangeError> {
        match change {
            ClusterChange::RemoveNode { node: 1 } => {
                Err(ClusterChangeError::Refused("the last node".to_owned()))
            }
            ClusterChange::RemoveNode { node: 2 } => {
                Err(ClusterChangeError::Unavailable("no leader".to_owned()))
            }
            change => {
                let stage = if is_dry_run { MoveStage::Waiting } else { MoveStage::Adding };
                let moves = vec![ShardMove {
                    shard: 0,
                    from: vec![1],
                    to: vec![4],
                    stage: stage.into(),
                    behind: None,
                    reason: None,
                }];
                Ok(ClusterChangeStatus::new(change, false, moves, None))
            }
        }
    }

    async fn replace_node(
        &self,
        replacement: NodeReplacement,
    ) -> Result<ReplacementStatus, ReplacementError> {
        let NodeReplacement { old_node, new_node, .. } = replacement;
        if old_node == new_node {
            return Err(ReplacementError::Refused(format!("node {new_node} cannot replace itself")));
        }
        if old_node == 1 {
            return Err(ReplacementError::WrongNode);
        }
        let stages = [ReplacementStage::Done, ReplacementStage::CatchingUp { behind: Some(7) }];
        let shards = (0..).zip(stages).map(|(id, stage)| ShardReplacementStatus { id, stage }).collect();
        Ok(ReplacementStatus {
            old: old_node,
            new: new_node,
            done: false,
            shards,
            waiting: None,
            warnings: Vec::new(),
        })
    }

    async fn export_snapshot(&self, shard: u16, _: Instant) -> Result<ShardSnapshot, SnapshotExportError> {
        match shard {
            0 => {
                let chunks = [Bytes::from_static(b"a snap"), Bytes::from_static(b"shot")].map(Ok);
                Ok(ShardSnapshot {
                    last_log_index: 7,
                    size_bytes: 10,
                    content: futures_util::stream::iter(chunks).boxed(),
                })
            }
            1 => Err(SnapshotExportError::Unavailable),
            9 => {
                let content = futures_util::stream::iter([Ok(LARGE_SNAPSHOT.clone())]).boxed();
                Ok(ShardSnapshot { last_log_index: 7, size_bytes: LARGE_SNAPSHOT.len() as u64, content })
            }
            _ => Err(SnapshotExportError::ShardNotFound),
        }
    }

    async fn take_consistent_cut(&self) -> Result<ConsistentCut, SnapshotExportError> {
        Ok(ConsistentCut { shards: vec![CutShardSnapshot { id: 0, capture: CUT_SNAPSHOT_NAME.to_owned() }] })
    }

    async fn export_cut_snapshot(
        &self,
        shard: u16,
        name: &str,
        deadline: Instant,
    ) -> Result<ShardSnapshot, SnapshotExportError> {
        if name == CUT_SNAPSHOT_NAME {
            self.export_snapshot(shard, deadline).await
        } else {
            Err(SnapshotExportError::CutSnapshotNotFound)
        }
    }

    async fn read_journal_page(
        &self,
        shard: u16,
        after: u64,
        through: u64,
    ) -> Result<Bytes, SnapshotExportError> {
        match shard {
            0 => Ok(format!("events after {after} through {through}").into()),
            1 => Err(SnapshotExportError::Unavailable),
            _ => Err(SnapshotExportError::ShardNotFound),
        }
    }

    async fn read_archive_file(
        &self,
        shard: u16,
        name: &str,
        log_index: u64,
    ) -> Result<Bytes, SnapshotExportError> {
        match shard {
            0 => Ok(format!("{name} at {log_index}").into()),
            1 => Err(SnapshotExportError::FileOutdated),
            _ => Err(SnapshotExportError::ShardNotFound),
        }
    }

    async fn compact_logs(&self, _: Instant) -> Vec<(u64, Result<(), String>)> {
        vec![(1, Ok(()))]
    }

    async fn accept_loss(&self) -> AcceptedLoss {
        AcceptedLoss {
            shards: vec![ShardLoss { id: 0, absent_voters: vec![3], accepted: true }],
            not_answered: Vec::new(),
        }
    }

    async fn compare_log_time(&self) -> LogTime {
        let opening = vec!["shoe".to_owned()];
        let step = TimeStep { ending_reservations: 2, ending_admissions: 0, opening, closing: Vec::new() };
        LogTime {
            shards: vec![ShardTime { id: 0, offset_millis: -120_000, step: Some(step) }],
            not_answered: vec![1],
        }
    }

    async fn advance_log_time(&self) -> LogTime {
        self.compare_log_time().await
    }

    async fn audit(&self, product: Option<ProductId>) -> AuditReport {
        let snapshots: Vec<_> = self.state().shards.iter().map(engine::Shard::snapshot).collect();
        let (mut payments, mut alarms) = (PaymentStats::default(), OpenAlarms::default());
        for snapshot in &snapshots {
            alarms.append(snapshot.audit_payments(product.as_ref()).alarms);
        }
        let audits: Vec<_> =
            snapshots.iter().flat_map(|snapshot| snapshot.audit_stock(product.as_ref())).collect();
        audits.iter().for_each(|audit| payments.add(&audit.payments));
        AuditReport {
            ok: true,
            violations: Vec::new(),
            repaired_files: Vec::new(),
            files_not_checked: Vec::new(),
            reached: vec![1],
            not_reached: Vec::new(),
            products: audits.iter().map(product_audit).collect(),
            shards: Vec::new(),
            payments: PaymentAudit::new(&payments, alarms),
        }
    }

    fn check_ready(&self) -> Result<(), String> {
        self.state().not_ready_reason.clone().map_or(Ok(()), Err)
    }

    fn check_voting(&self) -> Result<(), String> {
        Ok(())
    }
}

fn product_audit(audit: &engine::ProductAudit) -> ProductAudit {
    ProductAudit {
        product_id: audit.product.to_string(),
        node: 1,
        index: 1,
        total: audit.stock.total,
        available: audit.stock.available,
        held: audit.stock.held,
        sold: audit.stock.sold,
        counted_held: audit.counted_held,
        counted_sold: audit.counted_sold,
        orders: audit.order_count,
        frozen: audit.frozen,
        payments: PaymentCounts::from(&audit.payments),
    }
}
