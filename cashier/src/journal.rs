//! Writes saga reports to the shard logs, through each shard's current leader.

use std::sync::Weak;
use std::time::Duration;

use engine::saga::Report;
use engine::{Command, Settled, ShardId, Unsettled};
use payment::saga::{Applied, Journal, Unrecorded};
use raft::node::Node;
use raft::shard::request::Ask;
use tokio::time::Instant;

/// Timeout for committing a report. After it, the saga retries if the task is still pending.
const RECORDED_WITHIN: Duration = Duration::from_secs(5);

/// Journal that submits reports through this node, as long as the node exists.
pub(super) struct NodeJournal(pub(super) Weak<Node>);

impl Journal for NodeJournal {
    async fn report(&self, shard: ShardId, report: Report) -> Result<Applied, Unrecorded> {
        let node = self.0.upgrade().ok_or(Unrecorded::NotProposed)?;
        let deadline = Instant::now() + RECORDED_WITHIN;
        match node.ask(shard, Ask::Command(Command::Report(report), None), deadline).await {
            Ok(Settled::Done { .. }) => Ok(Applied::Taken),
            Ok(Settled::Refused(_)) => Ok(Applied::Stale),
            Err(Unsettled::Overloaded | Unsettled::Unavailable) => Err(Unrecorded::NotProposed),
            Err(Unsettled::OutcomeUnknown) => Err(Unrecorded::Unknown),
        }
    }
}
