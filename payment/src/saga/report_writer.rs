//! Interface through which the payment saga writes reports to a shard's Raft log. A report is the result of
//! one payment task, such as a call to the payment provider.

use std::future::Future;

use engine::ShardId;
use engine::types::saga::PaymentTaskReport;

/// Result of applying a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportStatus {
    /// The report matched the payment's current state and was applied.
    Accepted,
    /// The payment's state had already changed, so the report was ignored.
    Stale,
}

/// A report was not written to the log, or it is unknown whether it was. The saga retries the write for as
/// long as the payment task exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReportError {
    /// The report is not in the log: this node does not lead the shard or cannot accept proposals now.
    #[error("this node cannot propose the report now")]
    NotProposed,
    #[error("it is unknown whether the report was committed")]
    Unknown,
}

pub trait ReportWriter: Send + Sync + 'static {
    /// Checks `report` against the shard's state and commits it if it matches. Returns once the report is
    /// applied on this node. The saga is notified separately of any payment tasks that the report creates.
    fn write_report(
        &self,
        shard: ShardId,
        report: PaymentTaskReport,
    ) -> impl Future<Output = Result<ReportStatus, ReportError>> + Send;
}
