//! Cheap wait for cancellation in a frequently polled `select!`.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use tokio_util::sync::CancellationToken;

/// Waits until `stop` is cancelled. Unlike `stop.cancelled()`, a repeated poll with the same waker only
/// checks the flag and does not touch the token's waiter list.
pub(super) async fn wait_cancelled(stop: &CancellationToken) {
    let mut cancelled = pin!(stop.cancelled());
    let mut registered_waker = None;
    poll_fn(|context| {
        let is_registered = registered_waker.as_ref().is_some_and(|waker| context.waker().will_wake(waker));
        if is_registered && !stop.is_cancelled() {
            return Poll::Pending;
        }
        registered_waker = Some(context.waker().clone());
        cancelled.as_mut().poll(context)
    })
    .await;
}
