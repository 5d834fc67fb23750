//! Writes saga reports to the shard logs, through each shard's current leader.

use std::sync::Weak;
use std::time::Duration;

use engine::saga::TaskReport;
use engine::{Command, CommandResult, ShardId, SubmitError};
use payment::saga::{Journal, ReportError, ReportStatus};
use tokio::time::Instant;

use crate::Node;
use crate::shard::request::ShardOp;

/// Timeout for committing a report. After it, the saga retries if the task is still pending.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Journal that submits reports through this node, as long as the node exists.
pub(super) struct NodeJournal(pub(super) Weak<Node>);

impl Journal for NodeJournal {
    async fn report(&self, shard: ShardId, report: TaskReport) -> Result<ReportStatus, ReportError> {
        let node = self.0.upgrade().ok_or(ReportError::NotProposed)?;
        let deadline = Instant::now() + REPORT_TIMEOUT;
        match node.request(shard, ShardOp::Command(Command::Report(report), None), deadline).await {
            Ok(CommandResult::Done { .. }) => Ok(ReportStatus::Accepted),
            Ok(CommandResult::Refused(_)) => Ok(ReportStatus::Stale),
            Err(SubmitError::Overloaded | SubmitError::Unavailable) => Err(ReportError::NotProposed),
            Err(SubmitError::OutcomeUnknown) => Err(ReportError::Unknown),
        }
    }
}
