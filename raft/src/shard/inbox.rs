//! The two inboxes of a shard's actor: what was decided elsewhere, first and never dropped, and what people want.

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

/// How many requests may wait for the actor; one more is overload, told at once. It takes some tens of milliseconds for so many.
const REQUESTS_MAX: usize = 100_000;
/// After how many requests the actor lets others on its thread have their turn: heartbeats must not wait for a crowd.
pub(super) const REQUESTS_AT_ONCE: usize = 4_096;
/// Up to how many requests that came apart go together: the actor reads ahead, and looks at the clock, once for all of them.
const LOT: usize = 1_024;

/// What must be looked at before any request.
pub enum Work {
    /// Entries were committed. `done` is told once they are applied.
    Committed {
        /// The entries, in the order of the log.
        entries: Vec<Committed>,
        /// How many bytes of log they are.
        bytes: u64,
        /// Told once they are applied.
        done: oneshot::Sender<()>,
    },
    /// The core is to be told something.
    Tell(Message<ReplyTo>),
    /// A state from a snapshot takes the place of this one.
    Install {
        /// The state.
        engine: Box<Shard>,
        /// The newest entry in it.
        applied: LogId,
        /// Told once it is in place.
        done: oneshot::Sender<()>,
    },
    /// The state was saved in a snapshot of so many bytes.
    Saved(u64),
    /// Somebody wants to look at the core.
    Inspect(Inspection),
    /// The actor is to end.
    Stop(oneshot::Sender<()>),
}

/// A look at the core: short, since the shard stands still meanwhile.
pub type Inspection = Box<dyn FnOnce(&Core<ReplyTo>) + Send>;

/// Both inboxes. Senders push and wake the actor once; the actor empties them.
pub struct Inbox {
    work: Mutex<VecDeque<Work>>,
    requests: Mutex<Waiting>,
    woken: AtomicBool,
    wake: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

/// Requests, in the order in which they came.
pub(super) struct Arrivals {
    /// When the first of them came, as [`super::clock::Moment::micros`].
    pub(super) since: u64,
    /// Whether this node was confirmed to lead since they were asked.
    pub(super) confirmed: bool,
    pub(super) requests: Vec<(Request, ReplyTo)>,
}

/// All requests that wait, and their number.
#[derive(Default)]
struct Waiting {
    lots: VecDeque<Arrivals>,
    count: usize,
}

impl Waiting {
    /// Takes as many of `requests` as there is room for.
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
    /// Looks at the core: short, since the shard stands still meanwhile. Nothing if the actor has ended.
    pub async fn look<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Core<ReplyTo>) -> T + Send + 'static,
    ) -> Option<T> {
        let (tell, told) = oneshot::channel();
        // Whoever asked may have gone away.
        self.push(Work::Inspect(Box::new(move |core| drop(tell.send(look(core))))));
        told.await.ok()
    }

    /// Sets how the actor is woken, once, when it starts.
    pub fn on_wake(&self, wake: impl Fn() + Send + Sync + 'static) {
        assert!(self.wake.set(Box::new(wake)).is_ok(), "an inbox belongs to one actor");
        self.wake();
    }

    /// Hands over what must be looked at first. Its number is bounded by those who send it: each waits, or there is one
    /// for each proposal, round, snapshot and state of leadership.
    pub fn push(&self, work: Work) {
        locked(&self.work).push_back(work);
        self.wake();
    }

    /// Hands over a request; gives it back if too many wait.
    ///
    /// # Errors
    /// The reply handle, when the inbox is full.
    pub fn request(&self, request: Request, reply: ReplyTo) -> Result<(), ReplyTo> {
        self.request_all(iter::once((request, reply)), false).next().map_or(Ok(()), |(_, reply)| Err(reply))
    }

    /// Hands over requests that came together, and gives back those for which there is no room. `confirmed` says that this node was
    /// the leader they are for at some moment since they were asked.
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
            // Nobody listens yet; whoever starts to will look.
            self.woken.store(false, Ordering::Release);
        }
    }

    /// The actor was woken: whatever is pushed from now on wakes it again.
    pub(super) fn listen(&self) {
        self.woken.store(false, Ordering::Release);
    }

    pub(super) fn take_work(&self) -> VecDeque<Work> {
        std::mem::take(&mut *locked(&self.work))
    }

    /// The oldest requests, `most` of them and the rest of their lot; and whether others wait.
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

/// Nothing panics while it holds one of these locks, so what a poisoned one guards is whole.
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
        requests.iter().map(|(request, _)| usize::try_from(request.not_after.0).expect("it was one"))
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
        assert_eq!(take(), ((0..REQUESTS_MAX).collect(), false), "what came together goes together");
        for number in 0..REQUESTS_AT_ONCE + 2 * LOT {
            let (request, reply) = request(number);
            assert!(inbox.request(request, reply).is_ok());
        }
        assert_eq!(take(), ((0..REQUESTS_AT_ONCE).collect(), true));
        assert_eq!(take(), ((REQUESTS_AT_ONCE..REQUESTS_AT_ONCE + 2 * LOT).collect(), false));
    }
}
