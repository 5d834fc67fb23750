//! Saves a connection's task from needless polls.
//!
//! hyper wakes the connection task whenever a body frame is consumed, so that the task reads more of the
//! body. Usually the whole body arrived with the headers and nothing is left to read, so every request with a
//! body would cost one useless poll.

use std::cell::Cell;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::FutureExt;

/// Whether this thread is inside [`read_frame_suppressing_wakeups`].
#[derive(Default)]
enum ReadState {
    #[default]
    Idle,
    /// Reading a frame; no wakeup has occurred.
    Reading,
    /// Reading a frame; this waker's wakeup was suppressed.
    WakeSuppressed(Arc<FilteringWaker>),
}

thread_local! {
    static READ_STATE: Cell<ReadState> = const { Cell::new(ReadState::Idle) };
}

/// A waker that forwards wakeups, except those caused inside [`read_frame_suppressing_wakeups`].
struct FilteringWaker(Waker);

impl Wake for FilteringWaker {
    fn wake(self: Arc<FilteringWaker>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<FilteringWaker>) {
        match READ_STATE.take() {
            ReadState::Idle => self.0.wake_by_ref(),
            ReadState::Reading | ReadState::WakeSuppressed(_) => {
                READ_STATE.set(ReadState::WakeSuppressed(Arc::clone(self)))
            }
        }
    }
}

/// Wraps an HTTP/1.1 connection future so that [`read_frame_suppressing_wakeups`] does not wake it. Do not
/// wrap an HTTP/2 connection, which needs the wakeup to release flow-control capacity for other bodies.
pub(crate) fn wrap_connection<F: Future>(future: F) -> impl Future<Output = F::Output> {
    // Boxed because the future must stay pinned while the closure can move.
    let mut future = Box::pin(future);
    let mut wakers: Option<(Waker, Waker)> = None;
    poll_fn(move |context| {
        let task_waker = context.waker();
        // Rebuild the waker if the connection has moved to another task.
        wakers.take_if(|(cached, _)| !cached.will_wake(task_waker));
        let (_, filtering_waker) = wakers
            .get_or_insert_with(|| (task_waker.clone(), Arc::new(FilteringWaker(task_waker.clone())).into()));
        future.as_mut().poll(&mut Context::from_waker(filtering_waker))
    })
}

/// Runs a closure that reads a body frame. If a wakeup was suppressed meanwhile, also returns its waker. The
/// caller must wake that waker if the body has more data.
pub(crate) fn read_frame_suppressing_wakeups<T>(read_frame: impl FnOnce() -> T) -> (T, Option<Waker>) {
    /// Restores the previous state on drop, including after a panic.
    struct RestoreOnDrop(ReadState);
    impl Drop for RestoreOnDrop {
        fn drop(&mut self) {
            READ_STATE.set(std::mem::take(&mut self.0));
        }
    }
    let _restore = RestoreOnDrop(READ_STATE.replace(ReadState::Reading));
    let output = read_frame();
    let suppressed = match READ_STATE.take() {
        ReadState::WakeSuppressed(waker) => Some(waker.into()),
        ReadState::Reading | ReadState::Idle => None,
    };
    (output, suppressed)
}

struct FlaggingWaker {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for FlaggingWaker {
    fn wake(self: Arc<FlaggingWaker>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

/// Polls `future` only when it has asked for that. A connection's timers and signals would otherwise be polled, and take
/// their locks, several times for each request. The result must stay in one task.
pub(crate) fn when_woken<F: Future + Unpin>(mut future: F) -> impl Future<Output = F::Output> + Unpin {
    let mut waker = None;
    poll_fn(move |context| {
        let new_waker = || Arc::new(FlaggingWaker { is_woken: true.into(), task: context.waker().clone() });
        let waker = waker.get_or_insert_with(new_waker);
        if !waker.is_woken.load(Ordering::Relaxed) {
            return Poll::Pending;
        }

        waker.is_woken.swap(false, Ordering::Acquire);
        future.poll_unpin(&mut Context::from_waker(&Arc::clone(waker).into()))
    })
}

/// The waker for one future of a task. The task can mute it when it is about to poll that future anyway.
pub(crate) struct MutingWaker {
    switch: Arc<MuteSwitch>,
    waker: Waker,
}

struct MuteSwitch {
    is_muted: AtomicBool,
    task: Waker,
}

impl Wake for MuteSwitch {
    fn wake(self: Arc<MuteSwitch>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<MuteSwitch>) {
        // Unlike a load, this publishes the cause of the wakeup to the thread that unmutes.
        if !self.is_muted.fetch_or(false, Ordering::AcqRel) {
            self.task.wake_by_ref();
        }
    }
}

impl MutingWaker {
    pub(crate) fn new(task: Waker) -> MutingWaker {
        let switch = Arc::new(MuteSwitch { is_muted: AtomicBool::new(false), task });
        MutingWaker { waker: Arc::clone(&switch).into(), switch }
    }

    pub(crate) fn context(&self) -> Context<'_> {
        Context::from_waker(&self.waker)
    }

    /// Drops all wakeups during `work`, so the caller must poll the future afterwards.
    pub(crate) fn while_muted<T>(&self, work: impl FnOnce() -> T) -> T {
        self.switch.is_muted.store(true, Ordering::Relaxed);
        let output = work();
        self.switch.is_muted.swap(false, Ordering::AcqRel);
        output
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::atomic::AtomicU32;

    use super::*;

    /// A waker that counts its wakeups.
    #[derive(Default)]
    pub(crate) struct WakeCounter(AtomicU32);

    impl WakeCounter {
        pub(crate) fn get(&self) -> u32 {
            self.0.load(Ordering::Relaxed)
        }
    }

    impl Wake for WakeCounter {
        fn wake(self: Arc<WakeCounter>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn suppresses_wakeups_only_during_frame_reads() {
        let wake_counter = Arc::new(WakeCounter::default());
        let wakeups = || wake_counter.get();
        let mut captured_waker = None;
        let mut future = Box::pin(wrap_connection(poll_fn(|context| {
            captured_waker = Some(context.waker().clone());
            Poll::<()>::Pending
        })));
        let waker = Waker::from(Arc::clone(&wake_counter));
        assert!(future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        drop(future);
        let filtering_waker = captured_waker.expect("the future was polled");
        filtering_waker.wake_by_ref();
        assert_eq!(wakeups(), 1);
        let ((), suppressed) = read_frame_suppressing_wakeups(|| filtering_waker.wake_by_ref());
        assert_eq!(wakeups(), 1);
        suppressed.expect("a wakeup was suppressed").wake();
        assert_eq!(wakeups(), 2);
        let (((), inner), outer) = read_frame_suppressing_wakeups(|| {
            filtering_waker.wake_by_ref();
            read_frame_suppressing_wakeups(|| ())
        });
        assert!(inner.is_none() && outer.is_some() && wakeups() == 2, "nested reads");
        let panicked =
            catch_unwind(AssertUnwindSafe(|| read_frame_suppressing_wakeups(|| panic!("unreadable body"))));
        assert!(panicked.is_err());
        filtering_waker.wake();
        assert_eq!(wakeups(), 3, "suppression ends after a panic");
    }
}
