//! Reply handles for local callers and for forwarded batches of requests.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::oneshot;

use super::request::Reply;

/// Handle for replying to one request. Dropping it sends [`Reply::Unknown`].
pub struct ReplyTo(Option<Target>);

enum Target {
    Caller(oneshot::Sender<Reply>),
    /// A forwarded batch of one request, which needs no shared state.
    Alone(Done),
    Frame(Arc<Frame>, usize),
}

struct Frame(Mutex<Slots>);

struct Slots {
    replies: Vec<Reply>,
    missing: usize,
    done: Option<Done>,
}

/// Callback that receives all replies of a forwarded batch.
type Done = Box<dyn FnOnce(Vec<Reply>) + Send>;

impl ReplyTo {
    /// Creates a handle for a local caller, and the receiver for its reply.
    pub fn caller() -> (ReplyTo, oneshot::Receiver<Reply>) {
        let (sender, receiver) = oneshot::channel();
        (ReplyTo(Some(Target::Caller(sender))), receiver)
    }

    /// Creates handles for `count` requests. The last handle to reply calls `on_complete` with all replies in
    /// order. If `count` is zero, it is never called.
    pub fn frame(
        count: usize,
        done: impl FnOnce(Vec<Reply>) + Send + 'static,
    ) -> impl ExactSizeIterator<Item = ReplyTo> {
        let done: Done = Box::new(done);
        let (mut alone, frame) =
            if count == 1 { (Some(done), None) } else { (None, Some(Frame::new(count, done))) };
        (0..count).map(move |place| match &frame {
            Some(frame) => ReplyTo(Some(Target::Frame(Arc::clone(frame), place))),
            None => ReplyTo(alone.take().map(Target::Alone)),
        })
    }

    /// Sends the reply.
    pub fn send(mut self, reply: Reply) {
        self.settle(reply);
    }

    fn settle(&mut self, reply: Reply) {
        match self.0.take() {
            None => {}
            // The caller may have stopped waiting.
            Some(Target::Caller(sender)) => drop(sender.send(reply)),
            Some(Target::Alone(done)) => done(vec![reply]),
            Some(Target::Frame(frame, place)) => frame.settle(place, reply),
        }
    }
}

impl Drop for ReplyTo {
    fn drop(&mut self) {
        self.settle(Reply::Unknown);
    }
}

impl Frame {
    fn new(count: usize, done: Done) -> Arc<Frame> {
        let slots = Slots { replies: vec![Reply::Unknown; count], missing: count, done: Some(done) };
        Arc::new(Frame(Mutex::new(slots)))
    }

    fn settle(&self, place: usize, reply: Reply) {
        let mut slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        slots.replies[place] = reply;
        slots.missing -= 1;
        if slots.missing == 0
            && let Some(done) = slots.done.take()
        {
            let replies = std::mem::take(&mut slots.replies);
            drop(slots);
            done(replies);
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
    use crate::shard::request::Obstacle;

    const TOO_LATE: Reply = Reply::NotDone(Obstacle::TooLate);

    #[test]
    fn a_dropped_reply_is_unknown_and_a_frame_waits_for_all() {
        let (done, replies) = std::sync::mpsc::channel();
        let mut targets = ReplyTo::frame(2, move |replies| done.send(replies).expect("receiver is alive"));
        let first = targets.next().expect("two handles");
        drop(targets.next());
        assert!(replies.try_recv().is_err());
        first.send(TOO_LATE);
        let replies = replies.try_recv().expect("both replies were sent");
        assert!(matches!(replies[..], [Reply::NotDone(_), Reply::Unknown]));

        let (target, mut receiver) = ReplyTo::caller();
        drop(target);
        assert_eq!(receiver.try_recv(), Ok(Reply::Unknown));
    }

    #[test]
    fn a_frame_of_one_is_answered_once_and_one_of_none_never() {
        let replies_to = |count, end: fn(ReplyTo)| {
            let (done, replies) = std::sync::mpsc::channel();
            ReplyTo::frame(count, move |replies| done.send(replies).expect("receiver is alive"))
                .for_each(end);
            replies.try_iter().collect::<Vec<_>>()
        };
        assert_eq!(replies_to(1, |target| target.send(TOO_LATE)), [[TOO_LATE]]);
        assert_eq!(replies_to(1, drop), [[Reply::Unknown]]);
        assert!(replies_to(0, drop).is_empty());
    }
}
