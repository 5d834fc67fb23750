//! A shard actor's inbox. Internal work has priority and is never dropped; client requests are bounded.

use std::collections::VecDeque;
use std::iter;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use engine::Shard;
use tokio::sync::oneshot;

use super::clock::micros;
use super::core::Core;
use super::message::{Committed, Message};
use super::reply::ReplyTo;
use super::request::Request;
use crate::types::LogId;

/// Queue length beyond which requests are shed. Draining a full queue takes tens of milliseconds.
const REQUESTS_MAX: usize = 100_000;
/// Number of requests after which the actor yields its thread, so that load does not delay heartbeats.
pub(super) const REQUESTS_AT_ONCE: usize = 4_096;
/// Size up to which separately queued requests are grouped, to amortize prefetching and clock reads.
const LOT: usize = 1_024;

/// Internal work, handled before any client request.
pub enum Work {
    /// Applies committed entries.
    Committed {
        /// The entries, in log order.
        entries: Vec<Committed>,
        /// Total payload size of the entries.
        bytes: u64,
        /// Signaled once the entries are applied.
        done: oneshot::Sender<()>,
    },
    /// Passes a message to the core.
    Tell(Message<ReplyTo>),
    /// Replaces the state with one loaded from a snapshot.
    Install {
        /// The loaded state.
        engine: Box<Shard>,
        /// The last entry that the state includes.
        applied: LogId,
        /// Signaled once the state is installed.
        done: oneshot::Sender<()>,
    },
    /// Reports the size in bytes of a saved snapshot.
    Saved(u64),
    /// Runs a closure on the core.
    Inspect(Inspection),
    /// Stops the actor.
    Stop(oneshot::Sender<()>),
}

/// Closure that reads the core. It must be fast, because it blocks the shard.
pub type Inspection = Box<dyn FnOnce(&Core<ReplyTo>) + Send>;

/// The work and request queues of one actor. Wakeups are coalesced until the actor drains them.
pub struct Inbox {
    work: Mutex<VecDeque<Work>>,
    requests: Mutex<Waiting>,
    woken: AtomicBool,
    wake: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

/// Consecutive requests that the actor admits together.
pub(super) struct Arrivals {
    /// Arrival time of the first request, as [`super::clock::ClockReading::boot_us`].
    pub(super) since: u64,
    /// Whether this node was confirmed as leader after the requests were made.
    pub(super) confirmed: bool,
    pub(super) requests: Vec<(Request, ReplyTo)>,
}

#[derive(Default)]
struct Waiting {
    lots: VecDeque<Arrivals>,
    count: usize,
}

impl Waiting {
    /// Appends as many of `requests` as fit.
    fn take_in(&mut self, requests: impl ExactSizeIterator<Item = (Request, ReplyTo)>, confirmed: bool) {
        let count = requests.len().min(REQUESTS_MAX - self.count);
        if count == 0 {
            return;
        }
        self.count += count;
        let requests = requests.take(count);
        match self
            .lots
            .back_mut()
            .filter(|lot| lot.confirmed == confirmed && lot.requests.len() + count <= LOT)
        {
            Some(lot) => lot.requests.extend(requests),
            None => {
                self.lots.push_back(Arrivals { since: micros(), confirmed, requests: requests.collect() })
            }
        }
    }
}

impl Default for Inbox {
    fn default() -> Inbox {
        Inbox {
            work: Mutex::default(),
            requests: Mutex::default(),
            woken: AtomicBool::new(false),
            wake: OnceLock::new(),
        }
    }
}

impl Inbox {
    /// Runs `read` on the core and returns its result, or `None` if the actor has stopped. `read` must be
    /// fast, because it blocks the shard.
    pub async fn look<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Core<ReplyTo>) -> T + Send + 'static,
    ) -> Option<T> {
        let (tell, told) = oneshot::channel();
        // The caller may have stopped waiting.
        self.push(Work::Inspect(Box::new(move |core| drop(tell.send(look(core))))));
        told.await.ok()
    }

    /// Sets the callback that wakes the actor. Must be called once, when the actor starts.
    pub fn on_wake(&self, wake: impl Fn() + Send + Sync + 'static) {
        assert!(self.wake.set(Box::new(wake)).is_ok(), "an inbox belongs to one actor");
        self.wake();
    }

    /// Queues internal work. The queue is bounded by its senders: each either waits for completion or sends
    /// one item per batch, round, snapshot or leader change.
    pub fn push(&self, work: Work) {
        locked(&self.work).push_back(work);
        self.wake();
    }

    /// Queues a client request.
    ///
    /// # Errors
    /// Returns the reply handle if the queue is full.
    pub fn request(&self, request: Request, reply: ReplyTo) -> Result<(), ReplyTo> {
        self.request_all(iter::once((request, reply)), false).next().map_or(Ok(()), |(_, reply)| Err(reply))
    }

    /// Queues `requests` and returns those that do not fit. `is_confirmed` means that this node was confirmed
    /// as their leader after they were made.
    pub fn request_all<I>(&self, mut requests: I, confirmed: bool) -> I
    where
        I: ExactSizeIterator<Item = (Request, ReplyTo)>,
    {
        locked(&self.requests).take_in(&mut requests, confirmed);
        self.wake();
        requests
    }

    fn wake(&self) {
        if !self.woken.swap(true, Ordering::AcqRel)
            && let Some(wake) = self.wake.get()
        {
            wake();
        } else if self.wake.get().is_none() {
            // No waker yet. Setting one triggers a wakeup.
            self.woken.store(false, Ordering::Release);
        }
    }

    /// Re-enables wakeups. The actor calls this before it drains the queues.
    pub(super) fn listen(&self) {
        self.woken.store(false, Ordering::Release);
    }

    pub(super) fn take_work(&self) -> VecDeque<Work> {
        std::mem::take(&mut *locked(&self.work))
    }

    /// Takes the oldest groups until they total `limit` requests. Also returns whether more are queued.
    pub(super) fn take_requests(&self, most: usize) -> (Vec<Arrivals>, bool) {
        let mut waiting = locked(&self.requests);
        let (mut lots, mut count) = (Vec::new(), 0);
        while let Some(lot) = waiting.lots.pop_front_if(|_| count < most) {
            count += lot.requests.len();
            lots.push(lot);
        }
        waiting.count -= count;
        (lots, !waiting.lots.is_empty())
    }
}

/// Ignores poisoning, since no code panics while it holds these locks.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use engine::{LogTime, Query, ReservationId};

    use super::*;
    use crate::shard::request::{Ask, Leadership};

    fn request(number: usize) -> (Request, ReplyTo) {
        let ask = Ask::Query(Query::Reservation(ReservationId::default(), None));
        let leadership = Leadership { term: 1, node: 1 };
        let not_after = LogTime(number as u64);
        (Request { ask, leadership, sent_at: LogTime(0), not_after }, ReplyTo::caller().0)
    }

    fn numbers(requests: &[(Request, ReplyTo)]) -> impl Iterator<Item = usize> {
        requests.iter().map(|(request, _)| usize::try_from(request.not_after.0).expect("fits in usize"))
    }

    #[test]
    fn small_calls_go_together_but_never_the_confirmed_with_others() {
        let inbox = Inbox::default();
        for (call, confirmed) in [(0..2, true), (2..3, true), (3..4, false), (4..6, false), (6..7, true)] {
            assert_eq!(inbox.request_all(call.map(request), confirmed).len(), 0);
        }
        let (lots, _) = inbox.take_requests(REQUESTS_AT_ONCE);
        let lots: Vec<_> = lots.iter().map(|lot| (numbers(&lot.requests).collect(), lot.confirmed)).collect();
        assert_eq!(lots, [(vec![0, 1, 2], true), (vec![3, 4, 5], false), (vec![6], true)]);
    }

    #[test]
    fn a_crowd_is_taken_in_turns_in_the_order_in_which_it_came_and_up_to_a_bound() {
        let inbox = Inbox::default();
        for number in 0..3_000 {
            let (request, reply) = request(number);
            assert!(inbox.request(request, reply).is_ok());
        }
        let rest: Vec<_> = inbox.request_all((3_000..REQUESTS_MAX + 5).map(request), false).collect();
        assert_eq!(numbers(&rest).collect::<Vec<_>>(), (REQUESTS_MAX..REQUESTS_MAX + 5).collect::<Vec<_>>());
        let (one_more, reply) = request(0);
        assert!(inbox.request(one_more, reply).is_err());
        let take = || {
            let (lots, is_rest) = inbox.take_requests(REQUESTS_AT_ONCE);
            (lots.iter().flat_map(|lot| numbers(&lot.requests)).collect::<Vec<_>>(), is_rest)
        };
        assert_eq!(take(), ((0..REQUESTS_MAX).collect(), false), "a group is never split");
        for number in 0..REQUESTS_AT_ONCE + 2 * LOT {
            let (request, reply) = request(number);
            assert!(inbox.request(request, reply).is_ok());
        }
        assert_eq!(take(), ((0..REQUESTS_AT_ONCE).collect(), true));
        assert_eq!(take(), ((REQUESTS_AT_ONCE..REQUESTS_AT_ONCE + 2 * LOT).collect(), false));
    }
}
