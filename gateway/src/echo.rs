//! Suppresses redundant self-wakeups of HTTP/1.1 connection tasks.
//!
//! hyper wakes the connection task whenever a body frame is consumed, so that it reads more. Usually the
//! whole body arrived with the headers and nothing is left to read, so every attempt would cost one useless
//! poll.

use std::cell::Cell;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};

/// Whether this thread is inside [`read_frame`].
#[derive(Default)]
enum Taking {
    #[default]
    No,
    /// Reading a frame; no wakeup has occurred.
    Quietly,
    /// Reading a frame; this waker's wakeup was suppressed.
    Loudly(Arc<Awake>),
}

thread_local! {
    static TAKING: Cell<Taking> = const { Cell::new(Taking::No) };
}

/// A waker that forwards wakeups, except those caused inside [`read_frame`].
struct Awake(Waker);

impl Wake for Awake {
    fn wake(self: Arc<Awake>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Awake>) {
        match TAKING.take() {
            Taking::No => self.0.wake_by_ref(),
            Taking::Quietly | Taking::Loudly(_) => TAKING.set(Taking::Loudly(Arc::clone(self))),
        }
    }
}

/// Wraps an HTTP/1.1 connection future so that [`read_frame`] does not wake it. Do not use it for HTTP/2,
/// which needs the wakeup to release flow-control capacity for other bodies.
pub(crate) fn undisturbed<F: Future>(serving: F) -> impl Future<Output = F::Output> {
    // Boxed because the future must stay pinned while the closure can move.
    let mut serving = Box::pin(serving);
    let mut wakers: Option<(Waker, Waker)> = None;
    poll_fn(move |context| {
        let outer = context.waker();
        // Rebuild the waker if the connection has moved to another task.
        wakers.take_if(|(known, _)| !known.will_wake(outer));
        let (_, own) = wakers.get_or_insert_with(|| (outer.clone(), Arc::new(Awake(outer.clone())).into()));
        serving.as_mut().poll(&mut Context::from_waker(own))
    })
}

/// Runs a closure that reads a body frame, and returns the waker that it suppressed, if any. The caller must
/// wake it if the body has more data.
pub(crate) fn take<T>(take: impl FnOnce() -> T) -> (T, Option<Waker>) {
    /// Restores the previous state on drop, including after a panic.
    struct Before(Taking);
    impl Drop for Before {
        fn drop(&mut self) {
            TAKING.set(std::mem::take(&mut self.0));
        }
    }
    let _before = Before(TAKING.replace(Taking::Quietly));
    let taken = take();
    let connection = match TAKING.take() {
        Taking::Loudly(connection) => Some(connection.into()),
        Taking::Quietly | Taking::No => None,
    };
    (taken, connection)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::task::Poll;

    use super::*;

    /// A waker that counts its wakeups.
    #[derive(Default)]
    pub(crate) struct Count(AtomicU32);

    impl Count {
        pub(crate) fn get(&self) -> u32 {
            self.0.load(Ordering::Relaxed)
        }
    }

    impl Wake for Count {
        fn wake(self: Arc<Count>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn only_who_takes_a_part_of_a_body_wakes_nobody() {
        let count = Arc::new(Count::default());
        let woken = || count.get();
        let mut seen = None;
        let mut serving = Box::pin(undisturbed(poll_fn(|context| {
            seen = Some(context.waker().clone());
            Poll::<()>::Pending
        })));
        let waker = Waker::from(Arc::clone(&count));
        assert!(serving.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        drop(serving);
        let own = seen.expect("the future was polled");
        own.wake_by_ref();
        assert_eq!(woken(), 1);
        let ((), connection) = take(|| own.wake_by_ref());
        assert_eq!(woken(), 1);
        connection.expect("a wakeup was suppressed").wake();
        assert_eq!(woken(), 2);
        let (((), inner), outer) = take(|| {
            own.wake_by_ref();
            take(|| ())
        });
        assert!(inner.is_none() && outer.is_some() && woken() == 2, "nested reads");
        let broken = catch_unwind(AssertUnwindSafe(|| take(|| panic!("unreadable body"))));
        assert!(broken.is_err());
        own.wake();
        assert_eq!(woken(), 3, "suppression ends after a panic");
    }
}
