//! The short path collects the attempts that will probably be refused, and lets this node's replica decide them
//! together. A leader does that itself, and a follower runs a round.
//!
//! Dropping [`Candidates`] sends their attempts on the full path. Every failure here, such as a full queue or an
//! unknown leader, is handled that way.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use engine::{KeyedAttempt, ProductId};
use smallvec::SmallVec;
use tokio::sync::oneshot::error::RecvError;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::refuser::{RoundResult, is_worth_a_round};
use super::unverified::ask_replica;
use crate::base::handover::{self, Destination};
use crate::replica::product_cache::{ProductCache, RefusalKinds};
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::inbox::InternalWork;
use crate::replica::shard::refusals::candidates::{
    Candidates, HashedAttempts, RequestRefusals, UnsentRefusals,
};
use crate::replica::shard::request::{LeaderTerm, ShardSecret};
use crate::route::forward::{
    CONCURRENT_CALLS_MAX, QUEUE_CAPACITY, REQUESTS_PER_CALL_MAX, wait_for_new_leader,
};
use crate::route::send::{SendTarget, ShardRoute};

/// The short path to one shard.
pub(crate) struct ShortPath {
    route: ShardRoute,
    product_cache: Arc<ProductCache>,
    queue: Arc<Queue>,
}

/// The requests that a thread hands over together. The main thread sends each by itself.
type Requests = SmallVec<Candidates, 1>;

struct Queue {
    /// `queued_count` bounds it.
    sender: mpsc::UnboundedSender<Requests>,
    queued_count: Arc<AtomicUsize>,
}

impl Destination<Candidates> for Queue {
    #[inline]
    fn accept(&self, mut requests: impl ExactSizeIterator<Item = Candidates>) {
        if self.queued_count.load(Ordering::Relaxed) >= QUEUE_CAPACITY {
            return;
        }

        let requests = match requests.len() {
            1 => SmallVec::from([requests.next().expect("there is one")]),
            _ => SmallVec::from_vec(requests.collect()),
        };
        let attempt_count = requests.iter().map(|request| request.attempts.len()).sum();
        self.queued_count.fetch_add(attempt_count, Ordering::Relaxed);
        // The task outlives the sender.
        drop(self.sender.send(requests));
    }
}

impl ShortPath {
    /// Also returns a task, which the caller must run. It ends when the path is dropped.
    pub(crate) fn new(
        route: ShardRoute,
        product_cache: Arc<ProductCache>,
    ) -> (ShortPath, impl Future<Output = ()>) {
        let (sender, requests) = mpsc::unbounded_channel();
        let queued_count = Arc::<AtomicUsize>::default();
        let task = decide_queued(route.clone(), requests, Arc::clone(&queued_count));
        (ShortPath { route, product_cache, queue: Arc::new(Queue { sender, queued_count }) }, task)
    }

    /// Returns the secret for hashing keys, if this node's replica will probably refuse `attempt`.
    pub(crate) fn secret_if_refused(&self, attempt: &KeyedAttempt, now: ClockReading) -> Option<ShardSecret> {
        let is_expected = self.product_cache.refusal_forecast().expects(RefusalKinds::All, &attempt.command);
        if is_expected { self.secret_if_able_to_refuse(now) } else { None }
    }

    /// Like [`ShortPath::secret_if_refused`] for any of `attempts`. Also returns which they are.
    pub(crate) fn find_candidates(
        &self,
        attempts: &[KeyedAttempt],
        now: ClockReading,
    ) -> Option<(Vec<bool>, ShardSecret)> {
        let secret = self.secret_if_able_to_refuse(now)?;
        let forecast = self.product_cache.refusal_forecast();
        let is_candidate =
            Vec::from_iter(attempts.iter().map(|it| forecast.expects(RefusalKinds::All, &it.command)));
        is_candidate.contains(&true).then_some((is_candidate, secret))
    }

    fn secret_if_able_to_refuse(&self, now: ClockReading) -> Option<ShardSecret> {
        let SendTarget { leader, is_local } = self.route.cached_target(now)?;
        let can_refuse = is_local || self.route.forwarder.refuser.has_replica();
        can_refuse.then_some(leader.idempotency_hash_secret)
    }

    /// See [`ShardRouter::is_open_to_all`](crate::route::ShardRouter::is_open_to_all).
    pub(crate) fn is_open_to_all(&self, product: &ProductId) -> Option<bool> {
        let has_replica = self.route.forwarder.refuser.has_replica();
        has_replica.then(|| !self.product_cache.requires_admission(product.group()))
    }

    /// Queues `attempts`, and waits for their confirmed refusals. Fails if there are none.
    pub(crate) fn refuse(
        &self,
        attempts: HashedAttempts,
        now: ClockReading,
        deadline: Instant,
        is_unverified: bool,
    ) -> impl Future<Output = Result<RequestRefusals, RecvError>> + use<> {
        let (reply, refusals) = oneshot::channel();
        handover::send(
            &self.queue,
            Candidates { attempts, queued_at_us: now.since_boot_us, deadline, is_unverified, reply },
        );
        handover::receive(refusals)
    }
}

async fn decide_queued(
    route: ShardRoute,
    mut queue: mpsc::UnboundedReceiver<Requests>,
    queued_count: Arc<AtomicUsize>,
) {
    let route = Arc::new(route);
    let mut rounds = JoinSet::new();
    let mut received = Requests::new().into_iter();
    loop {
        if received.len() == 0 {
            let Some(next) = queue.recv().await else { break };
            received = next.into_iter();
        }

        // Take what has queued up meanwhile, so that a busier node decides more attempts at a time.
        let mut attempt_count = 0;
        let mut requests = Vec::with_capacity(REQUESTS_PER_CALL_MAX.min(received.len() + queue.len()));
        while attempt_count < REQUESTS_PER_CALL_MAX {
            if let Some(request) = received.next() {
                attempt_count += request.attempts.len();
                requests.push(request);
            } else if let Ok(next) = queue.try_recv() {
                received = next.into_iter();
            } else {
                break;
            }
        }
        let count_before = queued_count.fetch_sub(attempt_count, Ordering::Relaxed);
        debug_assert!(count_before >= attempt_count, "attempts are counted before they are queued");

        match route.cached_target(ClockReading::now()) {
            Some(target) if target.is_local => {
                // The actor does internal work before it admits any request. Giving it one list at a time keeps a crowd
                // from starving the buyers on the full path.
                let (done_sender, done) = oneshot::channel();
                route.inbox.push_work(InternalWork::RefuseCandidates(requests, done_sender));
                _ = done.await;
            }
            Some(target) if is_worth_a_round(attempt_count) || requests.iter().any(|it| it.is_unverified) => {
                let route = Arc::clone(&route);
                let leader_term = target.leader.leader_term;
                if route.forwarder.refuser.has_replica() {
                    rounds.spawn(run_short_path_round(route, leader_term, requests));
                } else {
                    rounds.spawn(ask_replica(route, leader_term, requests));
                }
                // A finished round counts until it is joined.
                if rounds.len() == CONCURRENT_CALLS_MAX {
                    rounds.join_next().await;
                }
            }
            _ => drop(requests),
        }
    }

    rounds.join_all().await;
}

async fn run_short_path_round(route: Arc<ShardRoute>, leader_term: LeaderTerm, requests: Vec<Candidates>) {
    let started_at = Instant::now();
    let refuser = &route.forwarder.refuser;

    // The wait estimates how long this node needs to handle an attempt. The newest request shows that best, because
    // older ones have also waited for an earlier round.
    let newest = requests.last().expect("a round has a request");
    let wait_us = ClockReading::now().since_boot_us.saturating_sub(newest.queued_at_us);
    let wait = Duration::from_micros(wait_us);

    let mut leader = route.leader.clone();
    let RoundResult { requests, refusals, is_declined } = tokio::select! {
        biased;
        result = refuser.run_round(leader_term, requests, Some(wait)) => result,
        () = wait_for_new_leader(&mut leader, leader_term.node) => return,
    };

    refuser.record_delay(started_at, &refusals);
    UnsentRefusals::new(requests, refusals, is_declined).send();
}
