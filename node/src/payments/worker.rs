//! Worker that feeds a node's payment tasks to the saga.

use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::saga::{SagaTasks, TaskReport};
use engine::{Command, CommandResult, LogTime, ShardId, SubmitError};
use payment::saga::{Journal, ReportError, ReportStatus, SagaExecutor};
use raft::process;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::provider_handle::ProviderHandle;
use crate::Node;
use crate::payments::{PaymentTaskQueue, TaskUpdates};
use crate::shard::request::ShardOp;

/// Runs the payment saga for one node. Its background tasks stop on [`PaymentWorker::shutdown`].
pub struct PaymentWorker {
    provider_handle: ProviderHandle,
    saga: Arc<SagaExecutor>,
    shutdown: CancellationToken,
    dispatcher: JoinHandle<()>,
}

impl PaymentWorker {
    /// Starts executing payment tasks for the shards that `node` leads. Requires a tokio runtime.
    pub fn start(provider_handle: ProviderHandle, node: &Arc<Node>) -> PaymentWorker {
        let clock = {
            let node = Arc::downgrade(node);
            Arc::new(move |shard| node.upgrade().map_or(LogTime(0), |node| node.log_time(shard)))
        };
        let journal = NodeJournal(Arc::downgrade(node));
        let seed = Uuid::new_v4().as_u64_pair().0;
        let saga = SagaExecutor::start(
            Arc::clone(provider_handle.provider()),
            journal,
            clock,
            provider_handle.retry_policy,
            seed,
        );
        let (saga, shutdown) = (Arc::new(saga), CancellationToken::new());
        let dispatcher = tokio::spawn(dispatch_tasks(
            Arc::clone(node.payment_tasks()),
            Arc::clone(&saga),
            shutdown.clone(),
        ));
        PaymentWorker { provider_handle, saga, shutdown, dispatcher }
    }

    /// Returns the provider handle.
    pub fn provider_handle(&self) -> &ProviderHandle {
        &self.provider_handle
    }

    /// Returns the saga executor.
    pub fn saga(&self) -> &Arc<SagaExecutor> {
        &self.saga
    }

    /// Stops all work. The next leader picks up any unfinished tasks.
    pub async fn shutdown(self) {
        self.shutdown.cancel();
        if self.dispatcher.await.is_err() {
            tracing::warn!("payment task dispatcher did not stop cleanly");
        }
        self.saga.shutdown().await;
        self.provider_handle.provider().shutdown().await;
    }
}

/// Passes task updates to the saga until `shutdown` is cancelled.
///
/// Exits the process if the saga stops first. Otherwise this node would keep leading its shards while no node
/// processes their payments.
async fn dispatch_tasks(queue: Arc<PaymentTaskQueue>, saga: Arc<SagaExecutor>, shutdown: CancellationToken) {
    loop {
        let updates = tokio::select! {
            biased;
            () = shutdown.cancelled() => return,
            () = saga.stopped() => process::fail("payment saga stopped unexpectedly: exiting"),
            updates = queue.take() => updates,
        };
        for (shard, TaskUpdates { is_reset, is_leader, sagas }) in updates {
            match (is_reset, is_leader) {
                (true, true) => saga.on_leader_elected(shard, sagas.into_values().flatten().collect()),
                (true, false) => saga.on_leader_lost(shard),
                (false, _) => {
                    let to_saga_tasks = |(reservation, tasks)| SagaTasks { reservation, tasks };
                    saga.update_tasks(shard, sagas.into_iter().map(to_saga_tasks).collect());
                }
            }
        }
    }
}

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
