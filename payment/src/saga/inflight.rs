//! Owns the Tokio tasks that run start permit requests, provider calls and reports.

use std::collections::{BTreeMap, HashMap};
use std::future::Future;
use std::time::Duration;

use tokio::task::{Id, JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::error;

use super::core::OperationId;
use super::journal::{ReportError, ReportStatus};
use crate::client::{CallOutcome, RetryReason};

/// A finished operation.
#[derive(Debug)]
pub(super) enum Completion {
    /// A start permit request, and whether it was granted.
    StartPermit(OperationId, bool),
    /// A provider call.
    Call(OperationId, CallOutcome),
    /// A report.
    Report(OperationId, Result<ReportStatus, ReportError>),
}

/// Builds the completion for an operation that panicked, whose outcome is unknown.
type OnPanic = fn(OperationId) -> Completion;

/// Operations in flight: at most one per job, plus cancelled calls that had already been sent.
#[derive(Debug, Default)]
pub(super) struct InflightOperations {
    tasks: JoinSet<Completion>,
    operations: HashMap<Id, (OperationId, OnPanic)>,
    cancel_tokens: BTreeMap<OperationId, CancellationToken>,
}

impl InflightOperations {
    /// Spawns a start permit request. [`Self::cancel`] cancels the token that it receives.
    pub(super) fn request_start<F>(
        &mut self,
        op_id: OperationId,
        request_start: impl FnOnce(CancellationToken) -> F,
    ) where
        F: Future<Output = bool> + Send + 'static,
    {
        let permit = request_start(self.register_token(op_id));
        self.spawn(op_id, async move { Completion::StartPermit(op_id, permit.await) }, |op_id| {
            Completion::StartPermit(op_id, false)
        });
    }

    /// Spawns a provider call. [`Self::cancel`] cancels the token that it receives.
    pub(super) fn call<F>(&mut self, op_id: OperationId, call: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = CallOutcome> + Send + 'static,
    {
        let call = call(self.register_token(op_id));
        let on_panic = |op_id| Completion::Call(op_id, CallOutcome::retry(RetryReason::Cancelled));
        self.spawn(op_id, async move { Completion::Call(op_id, call.await) }, on_panic);
    }

    pub(super) fn report<F>(&mut self, op_id: OperationId, report: F)
    where
        F: Future<Output = Result<ReportStatus, ReportError>> + Send + 'static,
    {
        let on_panic = |op_id| Completion::Report(op_id, Err(ReportError::Unknown));
        self.spawn(op_id, async move { Completion::Report(op_id, report.await) }, on_panic);
    }

    fn register_token(&mut self, op_id: OperationId) -> CancellationToken {
        let token = CancellationToken::new();
        self.cancel_tokens.insert(op_id, token.clone());
        token
    }

    fn spawn<F>(&mut self, op_id: OperationId, future: F, on_panic: OnPanic)
    where
        F: Future<Output = Completion> + Send + 'static,
    {
        let task = self.tasks.spawn(future);
        self.operations.insert(task.id(), (op_id, on_panic));
    }

    /// Cancels a permit request, or a call that has not been sent yet.
    pub(super) fn cancel(&mut self, op_id: OperationId) {
        if let Some(token) = self.cancel_tokens.remove(&op_id) {
            token.cancel();
        }
    }

    /// Waits for the next operation to finish. Returns `None` if there are none.
    pub(super) async fn join_next(&mut self) -> Option<Completion> {
        let (id, completion) = match self.tasks.join_next_with_id().await? {
            Ok((id, completion)) => (id, Some(completion)),
            Err(join_error) => {
                error!(error = %join_error, "payment provider call or report task failed");
                (join_error.id(), None)
            }
        };
        let (op_id, on_panic) = self.operations.remove(&id)?;
        self.cancel_tokens.remove(&op_id);
        Some(completion.unwrap_or_else(|| on_panic(op_id)))
    }

    /// Cancels operations that are waiting for a permit, and aborts the others after `grace`. This only costs
    /// time, because the next leader recovers their results.
    pub(super) async fn shutdown(mut self, grace: Duration) {
        self.cancel_tokens.values().for_each(CancellationToken::cancel);
        let all = async { while self.tasks.join_next().await.is_some() {} };
        if tokio::time::timeout(grace, all).await.is_err() {
            self.tasks.shutdown().await;
        }
    }
}
