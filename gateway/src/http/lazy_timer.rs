//! Timers for deadlines that are set for every request and almost never reached. Registering and removing a tokio timer
//! each take a lock, so these stay registered, and catch up when they fire too early.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use tokio::runtime::{self, Handle};
use tokio::time::{Instant, Sleep, sleep_until};

const SPARE_TIMERS_MAX: usize = 1_024;

thread_local! {
    /// A timer works only while its runtime runs.
    static SPARE_TIMERS: RefCell<Vec<(runtime::Id, LazyTimer)>> = const { RefCell::new(Vec::new()) };
}

pub(crate) struct LazyTimer {
    deadline: Instant,
    sleep: Pin<Box<Sleep>>,
}

impl LazyTimer {
    pub(crate) fn new(deadline: Instant) -> LazyTimer {
        LazyTimer { deadline, sleep: Box::pin(sleep_until(deadline)) }
    }

    pub(crate) fn set(&mut self, deadline: Instant) {
        self.deadline = deadline;
        if deadline < self.sleep.deadline() {
            self.sleep.as_mut().reset(deadline);
        }
    }

    pub(crate) fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        ready!(self.sleep.as_mut().poll(context));
        if self.deadline <= self.sleep.deadline() {
            return Poll::Ready(());
        }
        self.sleep.as_mut().reset(self.deadline);
        self.sleep.as_mut().poll(context)
    }
}

/// Like tokio's `timeout_at`, with the timer of an earlier call.
pub(crate) async fn timeout_at<F: Future + Unpin>(deadline: Instant, mut future: F) -> Option<F::Output> {
    let runtime = Handle::current().id();
    let mut timer = match SPARE_TIMERS.with_borrow_mut(Vec::pop) {
        Some((owner, timer)) if owner == runtime => timer,
        _ => LazyTimer::new(deadline),
    };
    timer.set(deadline);
    let output = poll_fn(|context| match future.poll_unpin(context) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => timer.poll(context).map(|()| None),
    })
    .await;
    SPARE_TIMERS.with_borrow_mut(|spare| {
        if spare.len() < SPARE_TIMERS_MAX {
            spare.push((runtime, timer));
        }
    });
    output
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::pin::pin;
    use std::time::Duration;

    use super::*;

    #[test]
    fn reused_timer_fires_at_its_new_deadline_on_any_runtime() {
        for (first_secs, second_secs) in [(1, 5), (5, 1)] {
            let runtime = runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
            runtime.expect("a runtime").block_on(async {
                let [first, second] =
                    [first_secs, second_secs].map(|secs| Instant::now() + Duration::from_secs(secs));
                assert_eq!(timeout_at(first, pin!(tokio::task::yield_now())).await, Some(()));
                assert_eq!(timeout_at(second, pending::<()>()).await, None);
                assert_eq!(Instant::now(), second);
            });
        }
    }
}
