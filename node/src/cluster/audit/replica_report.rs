//! Replica status reports. A report can include an audit, which recounts stock and payments from the stored
//! reservations and orders.

use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::snapshot::{PaymentAudit, ProductAudit, StateSnapshot};
use engine::{ProductId, ShardId};
use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use raft::blocking;
use raft::peer::{Error, PeerPool, PeerRefusal};
use raft::types::{LogId, NodeId};
use tokio::time::Instant;
use tracing::debug;

use crate::base::peer_call::{Call, call};
use crate::cluster::view::{ClusterView, STATUS_WAIT_MAX};
use crate::replica::Replica;
use crate::replica::audit_pages::{AuditContinuation, AuditPageRequest};

/// Timeout for a peer's status report if the report includes an audit.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a report without an audit. It is well below a client's timeout, so that the client sees a hung
/// peer as unreachable instead of timing out.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

// Fetches a report on the status of the replica.
call!(pub(crate) ReplicaReportCall = 4: ReportRequest => ReportResponse);

// Fetches the next page of a replica report that did not fit in the response to `ReplicaReportCall`.
call!(pub(crate) ReplicaReportPageCall = 5: AuditPageRequest => Vec<ProductAudit>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ReportRequest {
    pub(crate) include_audit: bool,
    /// Restricts the audit to this product.
    pub(crate) product: Option<ProductId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReplicaReport {
    /// The node that hosts the replica.
    pub node: NodeId,
    /// Process id of that node.
    pub pid: u32,
    /// The leader known to the replica.
    pub leader: Option<NodeId>,
    pub term: u64,
    pub last_log_index: u64,
    pub applied_index: u64,
    /// Last index covered by the snapshot.
    pub snapshot_index: u64,
    /// Audit result, if requested.
    pub audit: Option<AuditResult>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditResult {
    /// Log index of the audited state.
    pub index: u64,
    /// `(log index, state hash)` pairs for the most recent entries.
    pub recent_state_hashes: Vec<(u64, u64)>,
    /// Whether the recomputed state hash matches the incrementally maintained one.
    pub hash_matches: bool,
    pub products: Vec<ProductAudit>,
    /// Mismatches between orders and their payments, and the payments that need an operator's attention.
    pub payments: PaymentAudit,
}

/// Wire form of a report.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ReportResponse {
    /// The report. A paginated audit includes only its first page of products.
    pub(crate) report: ReplicaReport,
    /// Present if the audit has more pages.
    pub(crate) continuation: Option<AuditContinuation>,
}

impl ClusterView {
    /// Collects a status report from each reachable replica of `shard`, optionally with an audit.
    pub async fn replica_reports(
        &self,
        shard: ShardId,
        include_audit: bool,
        product: Option<ProductId>,
    ) -> Vec<ReplicaReport> {
        let timeout = if include_audit { AUDIT_TIMEOUT } else { REPORT_TIMEOUT };
        self.collect_reports(shard, ReportRequest { include_audit, product }, timeout).await
    }

    /// Like [`ClusterView::replica_reports`] without an audit, but gives up sooner on a peer.
    pub async fn status_reports(&self, shard: ShardId) -> Vec<ReplicaReport> {
        self.collect_reports(shard, ReportRequest::default(), STATUS_WAIT_MAX).await
    }

    async fn collect_reports(
        &self,
        shard: ShardId,
        request: ReportRequest,
        timeout: Duration,
    ) -> Vec<ReplicaReport> {
        if shard.0 >= self.config.shard_count {
            return Vec::new();
        }
        let deadline = Instant::now() + timeout;
        let peer_ids: Vec<NodeId> =
            self.members(shard).nodes().filter(|&node| node != self.config.node).collect();
        let peer_fetches =
            peer_ids.into_iter().map(|node| fetch_report(&self.peers, node, shard, &request, deadline));
        let own_report_future = async { local_report(&*self.replicas.get(shard)?, request.clone()).await };
        let (own_report, peer_reports) = tokio::join!(own_report_future, join_all(peer_fetches));
        own_report.into_iter().chain(peer_reports.into_iter().flatten()).collect()
    }
}

pub(crate) async fn local_report(replica: &Replica, request: ReportRequest) -> Option<ReplicaReport> {
    let metrics = replica.raft.metrics().borrow_watched().clone();
    let index_or_zero = |log_id: Option<LogId>| log_id.map_or(0, |log_id| log_id.index);
    let audit = if request.include_audit { Some(run_audit(replica, request.product).await?) } else { None };
    Some(ReplicaReport {
        node: metrics.id,
        pid: std::process::id(),
        leader: metrics.current_leader,
        term: metrics.current_term,
        last_log_index: metrics.last_log_index.unwrap_or(0),
        applied_index: replica.stats.applied_index(),
        snapshot_index: index_or_zero(metrics.snapshot),
        audit,
    })
}

pub(crate) async fn handle_report_request(replica: &Replica, body: &[u8]) -> Result<Bytes, PeerRefusal> {
    let request = ReplicaReportCall::request(body)?;
    let mut report = local_report(replica, request).await.ok_or(PeerRefusal::Stopping)?;
    let continuation = report
        .audit
        .as_mut()
        .and_then(|audit| replica.audit_pages.truncate_to_first_page(&mut audit.products));
    ReplicaReportCall::respond(&ReportResponse { report, continuation })
}

pub(crate) fn handle_audit_page_request(replica: &Replica, body: &[u8]) -> Result<Bytes, PeerRefusal> {
    let page = replica.audit_pages.page(ReplicaReportPageCall::request(body)?);
    let page = page.ok_or_else(|| PeerRefusal::failed("audit page is not cached; request a new audit"))?;
    ReplicaReportPageCall::respond(&page)
}

/// Fetches the report of `shard` from `node`, with all audit pages. Returns `None` on error or timeout.
pub(crate) async fn fetch_report(
    peers: &PeerPool,
    node: NodeId,
    shard: ShardId,
    request: &ReportRequest,
    deadline: Instant,
) -> Option<ReplicaReport> {
    let log = |error: &Error| debug!(%shard, %error, "replica report failed");
    let response = ReplicaReportCall::send(peers, node, shard, request, deadline).await;
    let ReportResponse { mut report, continuation } = response.inspect_err(log).ok()?;
    let (Some(audit), Some(continuation)) = (&mut report.audit, continuation) else {
        return Some(report);
    };
    while let Some(page_request) = continuation.next_page(&audit.products) {
        let response = ReplicaReportPageCall::send(peers, node, shard, &page_request, deadline).await;
        if !continuation.append_page(&mut audit.products, response.inspect_err(log).ok()?) {
            debug!(%shard, node, "replica report failed: invalid audit page");
            return None;
        }
    }
    Some(report)
}

async fn run_audit(replica: &Replica, product: Option<ProductId>) -> Option<AuditResult> {
    let (index, recent_state_hashes, snapshot) = snapshot_state(replica).await?;
    let audit_task = blocking::run(move || {
        let hash_matches = snapshot.state_hash() == snapshot.recompute_state_hash();
        (snapshot.audit_stock(product.as_ref()), snapshot.audit_payments(product.as_ref()), hash_matches)
    });
    let (products, payments, hash_matches) = audit_task.await.ok()?;
    Some(AuditResult { index, recent_state_hashes, hash_matches, products, payments })
}

/// Returns the applied index, the recent state hashes and a copy-on-write snapshot of the state to audit.
async fn snapshot_state(replica: &Replica) -> Option<(u64, Vec<(u64, u64)>, StateSnapshot)> {
    let inspection = replica.inbox.inspect(|core| {
        let index = core.last_applied().map_or(0, |applied| applied.index);
        (index, core.hash_history().recent().collect(), core.engine().snapshot())
    });
    inspection.await
}
