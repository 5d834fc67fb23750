//! Owns the Tokio tasks that run start permit requests, provider calls and reports.

use std::collections::{BTreeMap, HashMap};
use std::future::Future;
use std::time::Duration;

use tokio::task::{Id, JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::error;

use super::core::Ticket;
use super::journal::{Applied, Unrecorded};
use crate::client::{Reason, Verdict};

/// A finished operation.
#[derive(Debug)]
pub(super) enum Ended {
    /// A start permit request, and whether it was granted.
    Turn(Ticket, bool),
    /// A provider call.
    Call(Ticket, Verdict),
    /// A report.
    Report(Ticket, Result<Applied, Unrecorded>),
}

/// Builds the completion for an operation that panicked, whose outcome is unknown.
type Panicked = fn(Ticket) -> Ended;

/// Operations in flight: at most one per job, plus cancelled calls that had already been sent.
#[derive(Debug, Default)]
pub(super) struct Work {
    tasks: JoinSet<Ended>,
    tickets: HashMap<Id, (Ticket, Panicked)>,
    calls: BTreeMap<Ticket, CancellationToken>,
}

impl Work {
    /// Spawns a start permit request. [`Self::cancel`] cancels the token that it receives.
    pub(super) fn turn<F>(&mut self, ticket: Ticket, turn: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let turn = turn(self.token(ticket));
        self.spawn(ticket, async move { Ended::Turn(ticket, turn.await) }, |ticket| {
            Ended::Turn(ticket, false)
        });
    }

    /// Spawns a provider call. [`Self::cancel`] cancels the token that it receives.
    pub(super) fn call<F>(&mut self, ticket: Ticket, call: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = Verdict> + Send + 'static,
    {
        let call = call(self.token(ticket));
        let panicked = |ticket| Ended::Call(ticket, Verdict::retry(Reason::BrokenOff));
        self.spawn(ticket, async move { Ended::Call(ticket, call.await) }, panicked);
    }

    pub(super) fn report<F>(&mut self, ticket: Ticket, report: F)
    where
        F: Future<Output = Result<Applied, Unrecorded>> + Send + 'static,
    {
        let panicked = |ticket| Ended::Report(ticket, Err(Unrecorded::Unknown));
        self.spawn(ticket, async move { Ended::Report(ticket, report.await) }, panicked);
    }

    fn token(&mut self, ticket: Ticket) -> CancellationToken {
        let broken_off = CancellationToken::new();
        self.calls.insert(ticket, broken_off.clone());
        broken_off
    }

    fn spawn<F>(&mut self, ticket: Ticket, work: F, panicked: Panicked)
    where
        F: Future<Output = Ended> + Send + 'static,
    {
        let task = self.tasks.spawn(work);
        self.tickets.insert(task.id(), (ticket, panicked));
    }

    /// Cancels a permit request, or a call that has not been sent yet.
    pub(super) fn drop_call(&mut self, ticket: Ticket) {
        if let Some(broken_off) = self.calls.remove(&ticket) {
            broken_off.cancel();
        }
    }

    /// Waits for the next operation to finish. Returns `None` if there are none.
    pub(super) async fn ended(&mut self) -> Option<Ended> {
        let (id, ended) = match self.tasks.join_next_with_id().await? {
            Ok((id, ended)) => (id, Some(ended)),
            Err(broken) => {
                error!(error = %broken, "payment provider call or report task failed");
                (broken.id(), None)
            }
        };
        let (ticket, panicked) = self.tickets.remove(&id)?;
        self.calls.remove(&ticket);
        Some(ended.unwrap_or_else(|| panicked(ticket)))
    }

    /// Cancels operations that are waiting for a permit, and aborts the others after `grace`. This only costs
    /// time, because the next leader recovers their results.
    pub(super) async fn shutdown(mut self, grace: Duration) {
        self.calls.values().for_each(CancellationToken::cancel);
        let all = async { while self.tasks.join_next().await.is_some() {} };
        if tokio::time::timeout(grace, all).await.is_err() {
            self.tasks.shutdown().await;
        }
    }
}
