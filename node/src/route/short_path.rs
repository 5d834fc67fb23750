//! Collects the attempts that will probably be refused, and lets this node's replica decide them together. A leader
//! does that itself, and a follower runs a round. `docs/adr/0005-refusals.md` has the argument.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use engine::{KeyedAttempt, ProductId, ProductStatus};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::forward::{CONCURRENT_CALLS_MAX, QUEUE_CAPACITY, REQUESTS_PER_CALL_MAX, wait_for_new_leader};
use super::refuser::{can_draft, is_worth_a_round};
use super::send::{SendTarget, ShardRoute};
use crate::replica::product_cache::ProductCache;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::inbox::InternalWork;
use crate::replica::shard::request::{LeaderTerm, ShardSecret};
use crate::replica::shard::short_path::{Candidates, HashedAttempts, RequestRefusals, UnsentRefusals};

/// The short path to one shard.
pub(super) struct ShortPath {
    route: ShardRoute,
    product_cache: Arc<ProductCache>,
    /// `queued_count` bounds it.
    queue: mpsc::UnboundedSender<Candidates>,
    queued_count: Arc<AtomicUsize>,
}

impl ShortPath {
    /// Also returns a task, which the caller must run. It ends when the path is dropped.
    pub(super) fn new(
        route: ShardRoute,
        product_cache: Arc<ProductCache>,
    ) -> (ShortPath, impl Future<Output = ()>) {
        let (queue, requests) = mpsc::unbounded_channel();
        let queued_count = Arc::<AtomicUsize>::default();
        let task = decide_queued(route.clone(), requests, Arc::clone(&queued_count));
        (ShortPath { route, product_cache, queue, queued_count }, task)
    }

    /// Returns the secret for hashing keys, if this node's replica will probably refuse the attempts for `product`.
    pub(super) fn secret_if_refused(&self, product: &ProductId, now: ClockReading) -> Option<ShardSecret> {
        let status = self.product_cache.status_without_lanes(product);
        if matches!(status, None | Some(ProductStatus::Open)) {
            return None;
        }
        let SendTarget { leader, is_local } = self.route.cached_target(now)?;
        let can_refuse = is_local || (can_draft(status) && self.route.forwarder.refuser.has_replica());
        can_refuse.then_some(leader.idempotency_hash_secret)
    }

    /// Queues `attempts`, and returns a channel for their confirmed refusals. It closes if there are none.
    pub(super) fn refuse(
        &self,
        attempts: HashedAttempts,
        now: ClockReading,
        deadline: Instant,
    ) -> oneshot::Receiver<RequestRefusals> {
        let (reply, refusals) = oneshot::channel();
        if self.queued_count.load(Ordering::Relaxed) < QUEUE_CAPACITY {
            self.queued_count.fetch_add(attempts.len(), Ordering::Relaxed);
            // The task outlives the sender.
            drop(self.queue.send(Candidates { attempts, queued_at_us: now.since_boot_us, deadline, reply }));
        }
        refusals
    }
}

/// Returns the product of an attempt, unless it is a cart.
pub(super) fn only_product(attempt: &KeyedAttempt) -> Option<&ProductId> {
    let reserve = attempt.command.reservation_attempt()?.reserve;
    (!reserve.is_cart()).then_some(&reserve.product)
}

async fn decide_queued(
    route: ShardRoute,
    mut queue: mpsc::UnboundedReceiver<Candidates>,
    queued_count: Arc<AtomicUsize>,
) {
    let route = Arc::new(route);
    let mut rounds = JoinSet::new();
    while let Some(first) = queue.recv().await {
        let mut attempt_count = first.attempts.len();
        let mut requests = Vec::with_capacity(REQUESTS_PER_CALL_MAX.min(1 + queue.len()));
        requests.push(first);
        while attempt_count < REQUESTS_PER_CALL_MAX
            && let Ok(request) = queue.try_recv()
        {
            attempt_count += request.attempts.len();
            requests.push(request);
        }
        queued_count.fetch_sub(attempt_count, Ordering::Relaxed);

        match route.cached_target(ClockReading::now()) {
            Some(target) if target.is_local => {
                // Internal work has priority, so the actor gets one list at a time.
                let (done_sender, done) = oneshot::channel();
                route.inbox.push_work(InternalWork::RefuseAttempts(requests, done_sender));
                _ = done.await;
            }
            Some(target) if is_worth_a_round(attempt_count) => {
                rounds.spawn(run_round(Arc::clone(&route), target.leader.leader_term, requests));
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

async fn run_round(route: Arc<ShardRoute>, leader_term: LeaderTerm, requests: Vec<Candidates>) {
    let started_at = Instant::now();
    // The oldest may have waited for an earlier round, which is no work of this node.
    let newest = requests.last().expect("a round has a request");
    let wait_us = ClockReading::now().since_boot_us.saturating_sub(newest.queued_at_us);
    let wait = Duration::from_micros(wait_us);
    let mut leader = route.leader.clone();
    let (requests, refusals) = tokio::select! {
        biased;
        refused = route.forwarder.refuser.run_round(leader_term, requests, Some(wait)) => refused,
        () = wait_for_new_leader(&mut leader, leader_term.node) => return,
    };
    let refusal_count = refusals.iter().flatten().count();
    if refusal_count > 0 {
        route.stats.record_forward(started_at.elapsed(), refusal_count);
    }
    UnsentRefusals::new(requests, refusals).send();
}
