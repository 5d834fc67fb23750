//! Cheap wait for cancellation in a frequently polled `select!`.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use tokio_util::sync::CancellationToken;

/// Waits until `stop` is cancelled. Unlike `stop.cancelled()`, a repeated poll with the same waker only
/// checks the flag and does not touch the token's waiter list.
pub(super) async fn stopped(stop: &CancellationToken) {
    let mut cancelled = pin!(stop.cancelled());
    let mut to_wake = None;
    poll_fn(|context| {
        let is_noted = to_wake.as_ref().is_some_and(|waker| context.waker().will_wake(waker));
        if is_noted && !stop.is_cancelled() {
            return Poll::Pending;
        }
        to_wake = Some(context.waker().clone());
        cancelled.as_mut().poll(context)
    })
    .await;
}
