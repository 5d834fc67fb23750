//! The shard actor's inbox. Internal work has priority, and its queue is unbounded. The queue of client
//! requests is bounded.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine::Shard;
use raft::types::LogId;
use tokio::sync::oneshot;

use super::clock::micros_since_boot;
use super::core::ShardCore;
use super::message::{CommittedEntry, ShardMessage};
use super::refusals::candidates::Candidates;
use super::refusals::round::{RefusalRound, Verdict};
use super::reply::ReplyTo;
use super::request::{LeaderReply, LeaderRequest, NotExecutedReason};
use crate::base::handover::{self, Destination};

/// Queue length beyond which requests are shed. Draining a full queue takes tens of milliseconds.
const QUEUED_REQUESTS_MAX: usize = 100_000;
/// Number of requests after which the actor yields its thread, so that load does not delay heartbeats.
pub(crate) const REQUESTS_BEFORE_YIELD: usize = 4_096;
/// New requests join the last [`RequestGroup`] only if it stays within this size. Grouping saves work,
/// because the requests of a group share one clock read and one pass of memory prefetching.
const REQUESTS_PER_GROUP_MAX: usize = 1_024;

/// Internal work, handled before any client request.
pub enum InternalWork {
    /// Applies committed entries.
    Committed {
        /// The entries, in log order.
        entries: Vec<CommittedEntry>,
        /// Total payload size of the entries.
        payload_bytes: u64,
        /// Signaled once the entries are applied.
        done_sender: oneshot::Sender<()>,
    },
    Message(ShardMessage<ReplyTo>),
    /// Replaces the state with one loaded from a snapshot.
    InstallSnapshot {
        state: Box<Shard>,
        /// The last entry that the state includes.
        last_applied: LogId,
        /// Signaled once the state is installed.
        done_sender: oneshot::Sender<()>,
    },
    /// Reports the size in bytes of a saved snapshot.
    SnapshotSaved(u64),
    /// Runs a closure on the shard's [`ShardCore`].
    Inspect(InspectFn),
    /// See [`ShardCore::confirm_round`].
    RefusalRound(RefusalRound, oneshot::Sender<Verdict>),
    /// See [`ShardCore::refuse_candidates`]. The sender is signaled once they are decided.
    RefuseCandidates(Vec<Candidates>, oneshot::Sender<()>),
    Stop(oneshot::Sender<()>),
}

/// Closure that reads a [`ShardCore`]. It must be fast, because it blocks the shard.
pub type InspectFn = Box<dyn FnOnce(&ShardCore<ReplyTo>) + Send>;

/// The work and request queues of one actor. Wakeups are coalesced until the actor drains them.
#[derive(Default)]
pub struct ShardInbox {
    work: Mutex<VecDeque<InternalWork>>,
    requests: Mutex<RequestQueue>,
    is_woken: AtomicBool,
    /// Set while no actor drains the queues. Changed only while both queues are locked.
    is_closed: AtomicBool,
    waker: Mutex<Option<Box<dyn Fn() + Send + Sync>>>,
}

/// The node that received a request from its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    ThisNode,
    Peer,
    /// A peer that confirmed this node as leader after the request was made, and that forms a quorum with it.
    ConfirmingPeer,
}

/// Consecutive requests that the actor handles together.
pub(crate) struct RequestGroup {
    /// Arrival time of the first request, in microseconds on the
    /// [`super::clock::ClockReading::since_boot_us`] clock.
    pub(crate) arrived_at_us: u64,
    pub(crate) origin: Origin,
    pub(crate) requests: Vec<(LeaderRequest, ReplyTo)>,
}

#[derive(Default)]
struct RequestQueue {
    groups: VecDeque<RequestGroup>,
    request_count: usize,
}

impl RequestQueue {
    /// Appends as many of `requests` as fit.
    fn extend(&mut self, requests: impl ExactSizeIterator<Item = (LeaderRequest, ReplyTo)>, origin: Origin) {
        let count = requests.len().min(QUEUED_REQUESTS_MAX - self.request_count);
        if count == 0 {
            return;
        }
        self.request_count += count;
        let requests = requests.take(count);
        match self
            .groups
            .back_mut()
            .filter(|group| group.origin == origin && group.requests.len() + count <= REQUESTS_PER_GROUP_MAX)
        {
            Some(group) => group.requests.extend(requests),
            None => self.groups.push_back(RequestGroup {
                arrived_at_us: micros_since_boot(),
                origin,
                requests: requests.collect(),
            }),
        }
    }
}

impl ShardInbox {
    /// Runs `read` on the actor's [`ShardCore`] and returns its result, or `None` if the actor has stopped.
    /// `read` must be fast, because it blocks the shard.
    pub async fn inspect<T: Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&ShardCore<ReplyTo>) -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, receiver) = oneshot::channel();
        // The caller may have stopped waiting.
        handover::send(self, InternalWork::Inspect(Box::new(move |core| drop(sender.send(read(core))))));
        handover::receive(receiver).await.ok()
    }

    /// Declines everything if this node does not lead.
    pub(crate) async fn confirm_round(&self, round: RefusalRound) -> Verdict {
        let (sender, receiver) = oneshot::channel();
        self.push_work(InternalWork::RefusalRound(round, sender));
        receiver.await.unwrap_or_default()
    }

    /// Sets the callback that wakes the actor. Must be called when the actor starts.
    pub fn set_waker(&self, waker: impl Fn() + Send + Sync + 'static) {
        *lock_ignoring_poison(&self.waker) = Some(Box::new(waker));
        self.rearm_waker();
        self.wake();
    }

    /// Accepts work and requests again, for a new actor.
    pub(crate) fn open(&self) {
        let _queues = (lock_ignoring_poison(&self.work), lock_ignoring_poison(&self.requests));
        self.is_closed.store(false, Ordering::Relaxed);
    }

    /// Drops all queued work and replies `NotLeader` to all queued requests. New work and requests are
    /// treated the same way until [`ShardInbox::open`] is called.
    pub(crate) fn close(&self) {
        let (_work, queue) = {
            let mut work = lock_ignoring_poison(&self.work);
            let mut requests = lock_ignoring_poison(&self.requests);
            self.is_closed.store(true, Ordering::Relaxed);
            (std::mem::take(&mut *work), std::mem::take(&mut *requests))
        };
        *lock_ignoring_poison(&self.waker) = None;
        reply_not_leader(queue.groups.into_iter().flat_map(|group| group.requests));
    }

    /// Queues internal work. The queue needs no limit, because no sender can flood it. A sender either waits
    /// until its work is done, or sends only one item per command batch, leadership check, snapshot, leader
    /// change or poll for expired reservations.
    pub fn push_work(&self, work: InternalWork) {
        self.accept(std::iter::once(work));
    }

    /// Queues `requests`, and replies `Overloaded` to those that do not fit.
    pub fn push_requests<I>(&self, mut requests: I, origin: Origin)
    where
        I: ExactSizeIterator<Item = (LeaderRequest, ReplyTo)>,
    {
        let mut queue = lock_ignoring_poison(&self.requests);
        if self.is_closed.load(Ordering::Relaxed) {
            drop(queue);
            return reply_not_leader(requests);
        }
        queue.extend(&mut requests, origin);
        drop(queue);
        self.wake();
        for (_, reply_to) in requests {
            reply_to.send(LeaderReply::NotExecuted(NotExecutedReason::Overloaded));
        }
    }

    /// Like [`ShardInbox::push_requests`], but a batch that fits becomes a group without being copied.
    pub(crate) fn push_own_batch(&self, requests: Vec<(LeaderRequest, ReplyTo)>) {
        let mut queue = lock_ignoring_poison(&self.requests);
        if self.is_closed.load(Ordering::Relaxed)
            || queue.request_count + requests.len() > QUEUED_REQUESTS_MAX
        {
            drop(queue);
            return self.push_requests(requests.into_iter(), Origin::ThisNode);
        }
        queue.request_count += requests.len();
        queue.groups.push_back(RequestGroup {
            arrived_at_us: micros_since_boot(),
            origin: Origin::ThisNode,
            requests,
        });
        drop(queue);
        self.wake();
    }

    fn wake(&self) {
        if !self.is_woken.swap(true, Ordering::AcqRel)
            && let Some(waker) = &*lock_ignoring_poison(&self.waker)
        {
            waker();
        }
    }

    /// Re-enables wakeups. The actor calls this before it drains the queues.
    pub(crate) fn rearm_waker(&self) {
        self.is_woken.store(false, Ordering::Release);
    }

    pub(crate) fn take_work(&self) -> VecDeque<InternalWork> {
        std::mem::take(&mut *lock_ignoring_poison(&self.work))
    }

    /// Takes the oldest groups until they hold at least `limit` requests. Also returns whether any remain.
    pub(crate) fn take_requests(&self, limit: usize) -> (Vec<RequestGroup>, bool) {
        let mut queue = lock_ignoring_poison(&self.requests);
        let mut groups = Vec::new();
        let mut count = 0;
        while let Some(group) = queue.groups.pop_front_if(|_| count < limit) {
            count += group.requests.len();
            groups.push(group);
        }
        queue.request_count -= count;
        (groups, !queue.groups.is_empty())
    }
}

impl Destination<InternalWork> for ShardInbox {
    fn accept(&self, work: impl ExactSizeIterator<Item = InternalWork>) {
        let mut queue = lock_ignoring_poison(&self.work);
        if self.is_closed.load(Ordering::Relaxed) {
            return;
        }
        queue.extend(work);
        drop(queue);
        self.wake();
    }
}

impl Destination<(LeaderRequest, ReplyTo)> for ShardInbox {
    #[inline]
    fn accept(&self, requests: impl ExactSizeIterator<Item = (LeaderRequest, ReplyTo)>) {
        self.push_requests(requests, Origin::ThisNode);
    }
}

#[cold]
fn reply_not_leader(requests: impl Iterator<Item = (LeaderRequest, ReplyTo)>) {
    for (_, reply_to) in requests {
        reply_to.send(LeaderReply::NotExecuted(NotExecutedReason::NotLeader));
    }
}

/// Ignores poisoning, since no code panics while it holds these locks.
fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::iter::once;

    use engine::{Query, ReservationId, UnixMillis};

    use super::*;
    use crate::replica::shard::request::{LeaderTerm, SentAt, ShardOp};

    fn numbered_request(number: usize) -> (LeaderRequest, ReplyTo) {
        let op = ShardOp::Query(Query::Reservation(ReservationId::default(), None));
        let leader_term = LeaderTerm { term: 1, node: 1 };
        let not_after = UnixMillis(number as u64);
        (
            LeaderRequest {
                op,
                leader_term,
                is_minimal: Default::default(),
                extension: Default::default(),
                sent_at: SentAt(UnixMillis(0)),
                not_after,
            },
            ReplyTo::local().0,
        )
    }

    fn request_numbers(requests: &[(LeaderRequest, ReplyTo)]) -> impl Iterator<Item = usize> {
        requests.iter().map(|(request, _)| usize::try_from(request.not_after.0).expect("fits in usize"))
    }

    #[test]
    fn requests_merge_only_if_origin_matches() {
        use Origin::{ConfirmingPeer, Peer};
        let inbox = ShardInbox::default();
        for (range, origin) in [
            (0..2, ConfirmingPeer),
            (2..3, ConfirmingPeer),
            (3..4, Peer),
            (4..6, Peer),
            (6..7, ConfirmingPeer),
        ] {
            inbox.push_requests(range.map(numbered_request), origin);
        }
        let (groups, _) = inbox.take_requests(REQUESTS_BEFORE_YIELD);
        let groups: Vec<_> =
            groups.iter().map(|group| (request_numbers(&group.requests).collect(), group.origin)).collect();
        assert_eq!(
            groups,
            [(vec![0, 1, 2], ConfirmingPeer), (vec![3, 4, 5], Peer), (vec![6], ConfirmingPeer)]
        );
    }

    #[tokio::test]
    async fn closed_inbox_keeps_nothing_for_the_next_actor() {
        let inbox = Arc::<ShardInbox>::default();
        let push_request_and_work = || {
            let (reply_to, reply) = ReplyTo::local();
            inbox.push_requests(once((numbered_request(0).0, reply_to)), Origin::ThisNode);
            inbox.push_work(InternalWork::SnapshotSaved(0));
            reply
        };
        let queued_reply = push_request_and_work();
        inbox.close();
        for mut reply in [queued_reply, push_request_and_work()] {
            assert_eq!(reply.try_recv(), Ok(LeaderReply::NotExecuted(NotExecutedReason::NotLeader)));
        }
        assert_eq!(inbox.inspect(|_| ()).await, None);
        inbox.open();
        push_request_and_work();
        assert_eq!((inbox.take_work().len(), inbox.take_requests(usize::MAX).0[0].requests.len()), (1, 1));
    }

    #[test]
    fn request_queue_is_bounded_and_drains_in_order() {
        let inbox = ShardInbox::default();
        (0..3_000).for_each(|number| inbox.push_requests(once(numbered_request(number)), Origin::Peer));
        inbox.push_requests((3_000..QUEUED_REQUESTS_MAX + 5).map(numbered_request), Origin::Peer);
        let (reply_to, mut reply) = ReplyTo::local();
        inbox.push_requests(once((numbered_request(0).0, reply_to)), Origin::Peer);
        assert_eq!(reply.try_recv(), Ok(LeaderReply::NotExecuted(NotExecutedReason::Overloaded)));
        let take = || {
            let (groups, has_more) = inbox.take_requests(REQUESTS_BEFORE_YIELD);
            (groups.iter().flat_map(|group| request_numbers(&group.requests)).collect::<Vec<_>>(), has_more)
        };
        assert_eq!(take(), ((0..QUEUED_REQUESTS_MAX).collect(), false), "a group is never split");
        for number in 0..REQUESTS_BEFORE_YIELD + 2 * REQUESTS_PER_GROUP_MAX {
            inbox.push_requests(once(numbered_request(number)), Origin::Peer);
        }
        assert_eq!(take(), ((0..REQUESTS_BEFORE_YIELD).collect(), true));
        assert_eq!(
            take(),
            ((REQUESTS_BEFORE_YIELD..REQUESTS_BEFORE_YIELD + 2 * REQUESTS_PER_GROUP_MAX).collect(), false)
        );
    }
}
