//! Interface through which the payment saga writes reports (the results of its tasks) to the replicated log.

use std::future::Future;

use engine::ShardId;
use engine::types::saga::PaymentTaskReport;

/// Result of applying a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportStatus {
    /// The report matched the state and was applied.
    Accepted,
    /// The state had already changed, so the report was ignored.
    Stale,
}

/// The error for a report that is not known to be in the log. The saga retries the report for as long as its
/// task exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReportError {
    /// The report is not in the log: this node does not lead the shard or cannot accept proposals now.
    #[error("this node cannot propose the report now")]
    NotProposed,
    #[error("it is unknown whether the report was committed")]
    Unknown,
}

/// The saga's interface for writing to a shard's Raft log. It is unrelated to the journal files that store a
/// shard's events.
pub trait ReportWriter: Send + Sync + 'static {
    /// Checks `report` against the shard's state and commits it if it matches. Returns once it is applied on
    /// this node. Follow-up work arrives separately as task updates.
    fn write_report(
        &self,
        shard: ShardId,
        report: PaymentTaskReport,
    ) -> impl Future<Output = Result<ReportStatus, ReportError>> + Send;
}
