//! The shard actor's inbox. Internal work has priority and is never dropped; client requests are bounded.

use std::collections::VecDeque;
use std::iter;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use engine::Shard;
use raft::types::LogId;
use tokio::sync::oneshot;

use super::clock::boot_us;
use super::core::Core;
use super::message::{CommittedEntry, Message};
use super::reply::ReplyTo;
use super::request::{NotExecutedReason, Reply, Request};

/// Queue length beyond which requests are shed. Draining a full queue takes tens of milliseconds.
const REQUESTS_MAX: usize = 100_000;
/// Number of requests after which the actor yields its thread, so that load does not delay heartbeats.
pub(crate) const REQUESTS_PER_TURN: usize = 4_096;
/// Maximum size of a group of merged requests. Grouping amortizes prefetching and clock reads.
const GROUP_MAX: usize = 1_024;

/// Internal work, handled before any client request.
pub enum Work {
    /// Applies committed entries.
    Committed {
        /// The entries, in log order.
        entries: Vec<CommittedEntry>,
        /// Total payload size of the entries.
        bytes: u64,
        /// Signaled once the entries are applied.
        done: oneshot::Sender<()>,
    },
    Message(Message<ReplyTo>),
    /// Replaces the state with one loaded from a snapshot.
    InstallSnapshot {
        engine: Box<Shard>,
        /// The last entry that the state includes.
        applied: LogId,
        /// Signaled once the state is installed.
        done: oneshot::Sender<()>,
    },
    /// Reports the size in bytes of a saved snapshot.
    SnapshotSaved(u64),
    /// Runs a closure on the shard's [`Core`].
    Inspect(Inspection),
    Stop(oneshot::Sender<()>),
}

/// Closure that reads the core. It must be fast, because it blocks the shard.
pub type Inspection = Box<dyn FnOnce(&Core<ReplyTo>) + Send>;

/// The work and request queues of one actor. Wakeups are coalesced until the actor drains them.
#[derive(Default)]
pub struct Inbox {
    work: Mutex<VecDeque<Work>>,
    requests: Mutex<RequestQueue>,
    is_woken: AtomicBool,
    /// Set while no actor drains the queues. Changed only while both queues are locked.
    is_closed: AtomicBool,
    waker: Mutex<Option<Box<dyn Fn() + Send + Sync>>>,
}

/// Consecutive requests that the actor admits together.
pub(crate) struct RequestGroup {
    /// Arrival time of the first request, as [`super::clock::ClockReading::boot_us`].
    pub(crate) arrived_at: u64,
    /// Whether a quorum confirmed this node as leader after the requests were made.
    pub(crate) is_confirmed: bool,
    pub(crate) requests: Vec<(Request, ReplyTo)>,
}

#[derive(Default)]
struct RequestQueue {
    groups: VecDeque<RequestGroup>,
    request_count: usize,
}

impl RequestQueue {
    /// Appends as many of `requests` as fit.
    fn extend(&mut self, requests: impl ExactSizeIterator<Item = (Request, ReplyTo)>, is_confirmed: bool) {
        let count = requests.len().min(REQUESTS_MAX - self.request_count);
        if count == 0 {
            return;
        }
        self.request_count += count;
        let requests = requests.take(count);
        match self
            .groups
            .back_mut()
            .filter(|group| group.is_confirmed == is_confirmed && group.requests.len() + count <= GROUP_MAX)
        {
            Some(group) => group.requests.extend(requests),
            None => self.groups.push_back(RequestGroup {
                arrived_at: boot_us(),
                is_confirmed,
                requests: requests.collect(),
            }),
        }
    }
}

impl Inbox {
    /// Runs `read` on the core and returns its result, or `None` if the actor has stopped. `read` must be
    /// fast, because it blocks the shard.
    pub async fn inspect<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Core<ReplyTo>) -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, receiver) = oneshot::channel();
        // The caller may have stopped waiting.
        self.push_work(Work::Inspect(Box::new(move |core| drop(sender.send(read(core))))));
        receiver.await.ok()
    }

    /// Sets the callback that wakes the actor. Must be called when the actor starts.
    pub fn set_waker(&self, waker: impl Fn() + Send + Sync + 'static) {
        *locked(&self.waker) = Some(Box::new(waker));
        self.rearm();
        self.wake();
    }

    /// Accepts work and requests again, for a new actor.
    pub(crate) fn open(&self) {
        let _queues = (locked(&self.work), locked(&self.requests));
        self.is_closed.store(false, Ordering::Relaxed);
    }

    /// Drops all queued work and replies `NotLeader` to all queued requests. New work and requests are
    /// treated the same way until [`Inbox::open`] is called.
    pub(crate) fn close(&self) {
        let (_work, queue) = {
            let (mut work, mut requests) = (locked(&self.work), locked(&self.requests));
            self.is_closed.store(true, Ordering::Relaxed);
            (std::mem::take(&mut *work), std::mem::take(&mut *requests))
        };
        *locked(&self.waker) = None;
        reply_not_leader(queue.groups.into_iter().flat_map(|group| group.requests));
    }

    /// Queues internal work. The queue needs no limit: each sender either waits for completion or sends one
    /// item per batch, leadership check, snapshot, leader change or expiry poll.
    pub fn push_work(&self, work: Work) {
        let mut queue = locked(&self.work);
        if self.is_closed.load(Ordering::Relaxed) {
            return;
        }
        queue.push_back(work);
        drop(queue);
        self.wake();
    }

    /// Queues a client request.
    ///
    /// # Errors
    /// Returns the reply handle if the queue is full.
    pub fn request(&self, request: Request, reply_to: ReplyTo) -> Result<(), ReplyTo> {
        self.request_all(iter::once((request, reply_to)), false)
            .next()
            .map_or(Ok(()), |(_, reply)| Err(reply))
    }

    /// Queues `requests` and returns those that do not fit. `is_confirmed` means that a quorum confirmed this
    /// node as leader after they were made.
    pub fn request_all<I>(&self, mut requests: I, is_confirmed: bool) -> I
    where
        I: ExactSizeIterator<Item = (Request, ReplyTo)>,
    {
        let mut queue = locked(&self.requests);
        if self.is_closed.load(Ordering::Relaxed) {
            drop(queue);
            reply_not_leader(&mut requests);
            return requests;
        }
        queue.extend(&mut requests, is_confirmed);
        drop(queue);
        self.wake();
        requests
    }

    fn wake(&self) {
        if !self.is_woken.swap(true, Ordering::AcqRel)
            && let Some(waker) = &*locked(&self.waker)
        {
            waker();
        }
    }

    /// Re-enables wakeups. The actor calls this before it drains the queues.
    pub(crate) fn rearm(&self) {
        self.is_woken.store(false, Ordering::Release);
    }

    pub(crate) fn take_work(&self) -> VecDeque<Work> {
        std::mem::take(&mut *locked(&self.work))
    }

    /// Takes the oldest groups until they hold at least `limit` requests. Also returns whether any remain.
    pub(crate) fn take_requests(&self, limit: usize) -> (Vec<RequestGroup>, bool) {
        let mut queue = locked(&self.requests);
        let (mut groups, mut count) = (Vec::new(), 0);
        while let Some(group) = queue.groups.pop_front_if(|_| count < limit) {
            count += group.requests.len();
            groups.push(group);
        }
        queue.request_count -= count;
        (groups, !queue.groups.is_empty())
    }
}

#[cold]
fn reply_not_leader(requests: impl Iterator<Item = (Request, ReplyTo)>) {
    requests.for_each(|(_, reply_to)| reply_to.send(Reply::NotExecuted(NotExecutedReason::NotLeader)));
}

/// Ignores poisoning, since no code panics while it holds these locks.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use engine::{LogTime, Query, ReservationId};

    use super::*;
    use crate::shard::request::{LeaderTerm, ShardOp};

    fn request(number: usize) -> (Request, ReplyTo) {
        let op = ShardOp::Query(Query::Reservation(ReservationId::default(), None));
        let leader_term = LeaderTerm { term: 1, node: 1 };
        let not_after = LogTime(number as u64);
        (Request { op, leader_term, sent_at: LogTime(0), not_after }, ReplyTo::local().0)
    }

    fn numbers(requests: &[(Request, ReplyTo)]) -> impl Iterator<Item = usize> {
        requests.iter().map(|(request, _)| usize::try_from(request.not_after.0).expect("fits in usize"))
    }

    #[test]
    fn groups_merge_only_with_same_confirmation() {
        let inbox = Inbox::default();
        for (range, is_confirmed) in [(0..2, true), (2..3, true), (3..4, false), (4..6, false), (6..7, true)]
        {
            assert_eq!(inbox.request_all(range.map(request), is_confirmed).len(), 0);
        }
        let (groups, _) = inbox.take_requests(REQUESTS_PER_TURN);
        let groups: Vec<_> =
            groups.iter().map(|group| (numbers(&group.requests).collect(), group.is_confirmed)).collect();
        assert_eq!(groups, [(vec![0, 1, 2], true), (vec![3, 4, 5], false), (vec![6], true)]);
    }

    #[tokio::test]
    async fn closed_inbox_keeps_nothing_for_the_next_actor() {
        let inbox = Inbox::default();
        let send = || {
            let (reply_to, reply) = ReplyTo::local();
            assert!(inbox.request(request(0).0, reply_to).is_ok());
            inbox.push_work(Work::SnapshotSaved(0));
            reply
        };
        let queued = send();
        inbox.close();
        for mut reply in [queued, send()] {
            assert_eq!(reply.try_recv(), Ok(Reply::NotExecuted(NotExecutedReason::NotLeader)));
        }
        assert_eq!(inbox.inspect(|_| ()).await, None);
        inbox.open();
        send();
        assert_eq!((inbox.take_work().len(), inbox.take_requests(usize::MAX).0[0].requests.len()), (1, 1));
    }

    #[test]
    fn queue_is_bounded_fifo_drained_in_turns() {
        let inbox = Inbox::default();
        for number in 0..3_000 {
            let (request, reply) = request(number);
            assert!(inbox.request(request, reply).is_ok());
        }
        let rejected: Vec<_> = inbox.request_all((3_000..REQUESTS_MAX + 5).map(request), false).collect();
        assert_eq!(
            numbers(&rejected).collect::<Vec<_>>(),
            (REQUESTS_MAX..REQUESTS_MAX + 5).collect::<Vec<_>>()
        );
        let (one_more, reply) = request(0);
        assert!(inbox.request(one_more, reply).is_err());
        let take = || {
            let (groups, has_more) = inbox.take_requests(REQUESTS_PER_TURN);
            (groups.iter().flat_map(|group| numbers(&group.requests)).collect::<Vec<_>>(), has_more)
        };
        assert_eq!(take(), ((0..REQUESTS_MAX).collect(), false), "a group is never split");
        for number in 0..REQUESTS_PER_TURN + 2 * GROUP_MAX {
            let (request, reply) = request(number);
            assert!(inbox.request(request, reply).is_ok());
        }
        assert_eq!(take(), ((0..REQUESTS_PER_TURN).collect(), true));
        assert_eq!(take(), ((REQUESTS_PER_TURN..REQUESTS_PER_TURN + 2 * GROUP_MAX).collect(), false));
    }
}
