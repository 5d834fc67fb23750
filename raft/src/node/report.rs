//! Replica status reports, with an optional audit of the state.

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::snapshot::{Capture, PaymentAudit, ProductAudit};
use engine::{ProductId, ShardId, codec};
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;
use tracing::debug;

use super::recounts::Rest;
use super::replica::Replica;
use crate::blocking;
use crate::call;
use crate::peer::{CallKind, Peers, Refusal};
use crate::types::{LogId, NodeId};

/// Request for a replica report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ReportRequest {
    /// Whether to audit the state.
    pub(crate) audit: bool,
    /// Restricts the audit to this product.
    pub(crate) product: Option<ProductId>,
}

/// Status of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Report {
    /// The node that hosts the replica.
    pub node: NodeId,
    /// Process id of that node.
    pub pid: u32,
    /// The leader known to the replica.
    pub leader: Option<NodeId>,
    /// Current term.
    pub term: u64,
    /// Index of the last log entry.
    pub last_log_index: u64,
    /// Index of the last applied entry.
    pub applied_index: u64,
    /// Last index covered by the snapshot.
    pub snapshot_index: u64,
    /// Audit result, if requested.
    pub audited: Option<Audited>,
}

/// Result of auditing a replica's state.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Audited {
    /// Log index of the audited state.
    pub index: u64,
    /// State hashes at the most recent log indexes.
    pub hashes: Vec<(u64, u64)>,
    /// Whether the recomputed state hash matches the incrementally maintained one.
    pub hash_holds: bool,
    /// Audit of each product.
    pub products: Vec<ProductAudit>,
    /// Comparison of orders with charges, and the open alarms.
    pub payments: PaymentAudit,
}

/// Wire form of a report.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Reported {
    /// The report. A paginated audit includes only its first page of products.
    pub(crate) report: Report,
    /// Present if the audit has more pages.
    pub(crate) rest: Option<Rest>,
}

/// Builds the report of a local replica.
pub(super) async fn of(replica: &Replica, request: ReportRequest) -> Option<Report> {
    let metrics = replica.raft.metrics().borrow_watched().clone();
    let index = |log_id: Option<LogId>| log_id.map_or(0, |log_id| log_id.index);
    let audited = if request.audit { Some(audit(replica, request.product).await?) } else { None };
    Some(Report {
        node: metrics.id,
        pid: std::process::id(),
        leader: metrics.current_leader,
        term: metrics.current_term,
        last_log_index: metrics.last_log_index.unwrap_or(0),
        applied_index: replica.stats.applied_index(),
        snapshot_index: index(metrics.snapshot),
        audited,
    })
}

/// Handles a peer's report request.
pub(super) async fn answer(replica: &Replica, body: &[u8]) -> Result<Bytes, Refusal> {
    let request = codec::decode(body).map_err(Refusal::failed)?;
    let mut report = of(replica, request).await.ok_or(Refusal::Stopping)?;
    let rest = report.audited.as_mut().and_then(|audited| replica.recounts.first(&mut audited.products));
    Ok(codec::encode(&Reported { report, rest }).into())
}

/// Handles a peer's request for another audit page.
pub(super) fn answer_page(replica: &Replica, body: &[u8]) -> Result<Bytes, Refusal> {
    let request = codec::decode(body).map_err(Refusal::failed)?;
    let page = replica.recounts.page(request);
    let page = page.ok_or_else(|| Refusal::failed("audit page is not cached; request a new audit"))?;
    Ok(codec::encode(&page).into())
}

/// Fetches the report of `shard` from `node`, with all audit pages. Returns `None` on error or timeout.
pub(super) async fn ask(
    peers: &Peers,
    node: NodeId,
    shard: ShardId,
    request: &ReportRequest,
    deadline: Instant,
) -> Option<Report> {
    let answer = call(peers, node, shard, call::REPORT, codec::encode(request), deadline).await?;
    let Reported { mut report, rest } = codec::decode(&answer).ok()?;
    let (Some(audited), Some(rest)) = (&mut report.audited, rest) else { return Some(report) };
    while let Some(missing) = rest.missing(&audited.products) {
        let answer = call(peers, node, shard, call::REPORT_PAGE, codec::encode(&missing), deadline).await?;
        if !rest.add(&mut audited.products, codec::decode(&answer).ok()?) {
            debug!(%shard, node, "replica report failed: invalid audit page");
            return None;
        }
    }
    Some(report)
}

async fn call(
    peers: &Peers,
    node: NodeId,
    shard: ShardId,
    kind: CallKind,
    body: Vec<u8>,
    deadline: Instant,
) -> Option<Bytes> {
    let answer = peers.call(node, shard.0, kind, body.into(), deadline).await;
    answer.inspect_err(|error| debug!(%shard, %error, "replica report failed")).ok()
}

async fn audit(replica: &Replica, product: Option<ProductId>) -> Option<Audited> {
    let (index, hashes, capture) = look(replica).await?;
    let counted = blocking::run(move || {
        let hash_holds = capture.hash() == capture.recomputed_hash();
        (capture.audit(product.as_ref()), capture.audit_payments(product.as_ref()), hash_holds)
    });
    let (products, payments, hash_holds) = counted.await.ok()?;
    Some(Audited { index, hashes, hash_holds, products, payments })
}

/// Takes a copy-on-write snapshot of the state, so that the shard keeps running during the audit.
async fn look(replica: &Replica) -> Option<(u64, Vec<(u64, u64)>, Capture)> {
    let look = replica.inbox.look(|core| {
        let index = core.applied().map_or(0, |applied| applied.index);
        (index, core.hashes().newest().collect(), core.engine().capture())
    });
    look.await
}
