//! How a reply gets back to whoever asked: to a caller on this node, or into the frame that another node waits for.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::oneshot;

use super::request::Reply;

/// How to reply. One that is dropped says "unknown": silence is not an answer.
pub struct ReplyTo(Option<Target>);

enum Target {
    Caller(oneshot::Sender<Reply>),
    /// A frame of one request, which has no others to wait for.
    Alone(Done),
    Frame(Arc<Frame>, usize),
}

struct Frame(Mutex<Slots>);

struct Slots {
    replies: Vec<Reply>,
    missing: usize,
    done: Option<Done>,
}

/// What is done with the replies of a frame.
type Done = Box<dyn FnOnce(Vec<Reply>) + Send>;

impl ReplyTo {
    /// A reply to one caller on this node.
    pub fn caller() -> (ReplyTo, oneshot::Receiver<Reply>) {
        let (sender, receiver) = oneshot::channel();
        (ReplyTo(Some(Target::Caller(sender))), receiver)
    }

    /// Replies to `count` requests that came together. Once all are there they go back together: whoever sends the last of them calls
    /// `done`. With no requests, nobody does.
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

    /// Replies.
    pub fn send(mut self, reply: Reply) {
        self.settle(reply);
    }

    fn settle(&mut self, reply: Reply) {
        match self.0.take() {
            None => {}
            // A caller that went away does not need its answer any more.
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
        let mut targets = ReplyTo::frame(2, move |replies| done.send(replies).expect("somebody waits"));
        let first = targets.next().expect("two were made");
        drop(targets.next());
        assert!(replies.try_recv().is_err());
        first.send(TOO_LATE);
        let replies = replies.try_recv().expect("both are there");
        assert!(matches!(replies[..], [Reply::NotDone(_), Reply::Unknown]));

        let (target, mut receiver) = ReplyTo::caller();
        drop(target);
        assert_eq!(receiver.try_recv(), Ok(Reply::Unknown));
    }

    #[test]
    fn a_frame_of_one_is_answered_once_and_one_of_none_never() {
        let replies_to = |count, end: fn(ReplyTo)| {
            let (done, replies) = std::sync::mpsc::channel();
            ReplyTo::frame(count, move |replies| done.send(replies).expect("somebody waits")).for_each(end);
            replies.try_iter().collect::<Vec<_>>()
        };
        assert_eq!(replies_to(1, |target| target.send(TOO_LATE)), [[TOO_LATE]]);
        assert_eq!(replies_to(1, drop), [[Reply::Unknown]]);
        assert!(replies_to(0, drop).is_empty());
    }
}
