//! Keeps a crowd of connections from starving Raft on a node with one thread.
//!
//! A heartbeat and its response pass through several tasks, and each waits for all tasks that were ready before it.
//! Behind thousands of connections, that would outlast the leader's lease.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use futures_util::FutureExt;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::task::yield_now;

/// A few milliseconds of work. Fewer would make the shards' batches small.
const POLLS_PER_TURN: usize = 256;

/// Limits how many connections run before the runtime's other ready tasks do.
pub(crate) struct PollBudget {
    polls: Semaphore,
    used_up: Notify,
}

impl Default for PollBudget {
    fn default() -> PollBudget {
        PollBudget { polls: Semaphore::new(POLLS_PER_TURN), used_up: Notify::new() }
    }
}

impl PollBudget {
    /// Must be a task of the connections' runtime, so that it queues behind the other ready tasks.
    pub(crate) async fn keep_renewing(self: Arc<PollBudget>) {
        loop {
            self.used_up.notified().await;
            while self.polls.available_permits() == 0 {
                self.polls.add_permits(POLLS_PER_TURN);
                yield_now().await;
            }
        }
    }
}

/// Delays each poll of `connection` until `budget` allows it.
pub(crate) fn within_budget<F: Future>(
    budget: Option<&PollBudget>,
    mut connection: Pin<&mut F>,
) -> impl Future<Output = F::Output> {
    let mut waiting = None;
    poll_fn(move |context| {
        if let Some(budget) = budget
            && (waiting.is_some() || budget.polls.try_acquire().map(SemaphorePermit::forget).is_err())
        {
            let acquiring = waiting.get_or_insert_with(|| Box::pin(budget.polls.acquire()));
            let Poll::Ready(permit) = acquiring.poll_unpin(context) else {
                budget.used_up.notify_one();
                return Poll::Pending;
            };
            permit.expect("the semaphore is never closed").forget();
            waiting = None;
        }

        connection.as_mut().poll(context)
    })
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::Relaxed;

    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test]
    async fn other_tasks_overtake_a_crowd_of_connections() {
        const CONNECTION_COUNT: usize = 20 * POLLS_PER_TURN;
        let budget = Arc::new(PollBudget::default());
        let served = Arc::new(AtomicUsize::new(0));
        tokio::spawn(Arc::clone(&budget).keep_renewing());

        let mut connections = JoinSet::new();
        for _ in 0..CONNECTION_COUNT {
            let budget = Arc::clone(&budget);
            let served = Arc::clone(&served);
            connections.spawn(async move {
                let serving = pin!(async { served.fetch_add(1, Relaxed) });
                within_budget(Some(&budget), serving).await
            });
        }
        let served_before = tokio::spawn(async move { served.load(Relaxed) }).await.expect("no panic");

        assert_eq!(served_before, POLLS_PER_TURN);
        assert_eq!(connections.join_all().await.into_iter().max(), Some(CONNECTION_COUNT - 1));
    }
}
