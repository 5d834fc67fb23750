//! Handles through which a shard replies to a request. The request comes either from a caller on this node or
//! from a batch that another node forwarded.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::request::LeaderReply;

/// Handle for replying to one request. Dropping it sends [`LeaderReply::Unknown`].
pub struct ReplyTo(Option<ReplyTarget>);

enum ReplyTarget {
    Local(oneshot::Sender<LeaderReply>),
    /// A forwarded batch of one request, which needs no shared state.
    Single(OnComplete),
    Batch(Arc<BatchReplies>, usize),
}

struct BatchReplies(Mutex<BatchState>);

struct BatchState {
    replies: Vec<LeaderReply>,
    missing_count: usize,
    on_complete: Option<OnComplete>,
}

/// Callback that receives all replies of a forwarded batch.
type OnComplete = Box<dyn FnOnce(Vec<LeaderReply>) + Send>;

impl ReplyTo {
    /// Creates a handle for a local caller, and the receiver for its reply.
    pub fn local() -> (ReplyTo, oneshot::Receiver<LeaderReply>) {
        let (sender, receiver) = oneshot::channel();
        (ReplyTo(Some(ReplyTarget::Local(sender))), receiver)
    }

    /// Creates a handle that calls `on_complete` with its one reply.
    pub(crate) fn callback(on_complete: impl FnOnce(Vec<LeaderReply>) + Send + 'static) -> ReplyTo {
        ReplyTo(Some(ReplyTarget::Single(Box::new(on_complete))))
    }

    /// Creates handles for `count` requests. The last handle to reply calls `on_complete` with all replies in
    /// order. If `count` is zero, it is never called.
    pub fn for_batch(
        count: usize,
        on_complete: impl FnOnce(Vec<LeaderReply>) + Send + 'static,
    ) -> impl ExactSizeIterator<Item = ReplyTo> {
        let on_complete: OnComplete = Box::new(on_complete);
        let (mut single_callback, batch_replies) = if count == 1 {
            (Some(on_complete), None)
        } else {
            (None, Some(BatchReplies::new(count, on_complete)))
        };
        (0..count).map(move |index| match &batch_replies {
            Some(batch) => ReplyTo(Some(ReplyTarget::Batch(Arc::clone(batch), index))),
            None => ReplyTo(single_callback.take().map(ReplyTarget::Single)),
        })
    }

    /// Creates handles for `count` requests of a local caller, and a future for their replies in order. At
    /// `deadline`, the missing replies are `Unknown`.
    pub fn local_batch(
        count: usize,
        deadline: Instant,
    ) -> (impl ExactSizeIterator<Item = ReplyTo>, impl Future<Output = Vec<LeaderReply>>) {
        let (sender, mut receiver) = oneshot::channel();
        let batch = BatchReplies::new(count, Box::new(move |replies| drop(sender.send(replies))));
        let shared = Arc::clone(&batch);
        let replies = async move {
            if count > 0
                && let Ok(replies) = timeout_at(deadline, &mut receiver).await
            {
                return replies.unwrap_or_default();
            }
            let so_far = batch.0.lock().unwrap_or_else(PoisonError::into_inner).replies.clone();
            // The last reply may have arrived just now, and taken the others.
            if so_far.len() == count { so_far } else { receiver.await.unwrap_or_default() }
        };
        ((0..count).map(move |index| ReplyTo(Some(ReplyTarget::Batch(Arc::clone(&shared), index)))), replies)
    }

    pub fn send(mut self, reply: LeaderReply) {
        self.complete(reply);
    }

    fn complete(&mut self, reply: LeaderReply) {
        match self.0.take() {
            None => {}
            // A failed send is ignored, because it only means that the caller stopped waiting.
            Some(ReplyTarget::Local(sender)) => drop(sender.send(reply)),
            Some(ReplyTarget::Single(on_complete)) => on_complete(vec![reply]),
            Some(ReplyTarget::Batch(batch, index)) => batch.complete(index, reply),
        }
    }
}

impl Drop for ReplyTo {
    fn drop(&mut self) {
        if self.0.is_some() {
            self.complete(LeaderReply::Unknown);
        }
    }
}

impl BatchReplies {
    fn new(count: usize, on_complete: OnComplete) -> Arc<BatchReplies> {
        let state = BatchState {
            replies: (0..count).map(|_| LeaderReply::Unknown).collect(),
            missing_count: count,
            on_complete: Some(on_complete),
        };
        Arc::new(BatchReplies(Mutex::new(state)))
    }

    fn complete(&self, index: usize, reply: LeaderReply) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        state.replies[index] = reply;
        state.missing_count -= 1;
        if state.missing_count == 0
            && let Some(on_complete) = state.on_complete.take()
        {
            let replies = std::mem::take(&mut state.replies);
            drop(state);
            on_complete(replies);
        }
    }
}

impl fmt::Debug for ReplyTo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReplyTo")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::shard::request::NotExecutedReason;

    const EXPIRED: LeaderReply = LeaderReply::NotExecuted(NotExecutedReason::Expired);

    #[test]
    fn batch_waits_for_all_replies_and_dropped_handle_replies_unknown() {
        let (sender, replies) = std::sync::mpsc::channel();
        let mut handles =
            ReplyTo::for_batch(2, move |replies| sender.send(replies).expect("receiver is alive"));
        let first = handles.next().expect("two handles");
        drop(handles.next());
        assert!(replies.try_recv().is_err());
        first.send(EXPIRED);
        let replies = replies.try_recv().expect("both replies were sent");
        assert!(matches!(replies[..], [LeaderReply::NotExecuted(_), LeaderReply::Unknown]));

        let (handle, mut receiver) = ReplyTo::local();
        drop(handle);
        assert_eq!(receiver.try_recv(), Ok(LeaderReply::Unknown));
    }

    #[tokio::test(start_paused = true)]
    async fn local_batch_keeps_the_replies_that_arrived_by_the_deadline() {
        let (mut handles, replies) =
            ReplyTo::local_batch(2, Instant::now() + std::time::Duration::from_secs(5));
        let _unanswered = handles.next();
        handles.for_each(|handle| handle.send(EXPIRED));
        assert_eq!(replies.await, [LeaderReply::Unknown, EXPIRED]);
    }

    #[test]
    fn batch_of_one_completes_once_and_empty_batch_never_completes() {
        let replies_to = |count, finish: fn(ReplyTo)| {
            let (sender, replies) = std::sync::mpsc::channel();
            ReplyTo::for_batch(count, move |replies| sender.send(replies).expect("receiver is alive"))
                .for_each(finish);
            replies.try_iter().collect::<Vec<_>>()
        };
        assert_eq!(replies_to(1, |handle| handle.send(EXPIRED)), [[EXPIRED]]);
        assert_eq!(replies_to(1, drop), [[LeaderReply::Unknown]]);
        assert!(replies_to(0, drop).is_empty());
    }
}
