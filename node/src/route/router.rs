//! Sends operations to their shard's leader and retries until they are applied or refused.

use std::sync::Arc;
use std::time::Duration;

use engine::{AttemptKey, CommandResult, KeyScope, Query, Refusal, ShardId, ShardResponse, SubmitError};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use raft::fatal_exit::abort_on_panic;
use raft::peer::PeerPool;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::attempts::AttemptOptions;
use super::forward::{Forwarder, RESPONSE_GRACE};
use super::leader_cache::LeaderCache;
use super::parkable::ParkableCalls;
use super::pause_detector::PauseDetector;
use super::refusals::counts::{RefusalCounts, refused_command};
use super::refusals::refuser::Refuser;
use super::refusals::short_path::ShortPath;
use super::send::{EarlierSends, Receipt, SendOutcome, SendTimes, ShardRoute, TimeLeft, classify_reply};
use super::stock_lane_redirect::{self, NextStep};
use crate::replica::product_cache::ProductCache;
use crate::replica::replicas::{ReplicaSlot, Replicas};
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::request::ShardOp;

/// Initial and maximum retry backoff.
const BACKOFF_MIN: Duration = Duration::from_millis(2);
pub(super) const BACKOFF_MAX: Duration = Duration::from_millis(20);
/// Maximum wait for a shard to activate the state machine version that a request needs. A new or restored
/// shard activates the newest version just after it elects a leader.
const STATE_MACHINE_UPGRADE_WAIT_MS: u64 = 1_000;

#[derive(Clone)]
pub struct ShardRouter {
    pub(crate) shard_count: u16,
    routes: Arc<[ShardRoute]>,
    /// A second route to each shard, used by [`ShardRouter::for_lane_refills`].
    lane_refill_routes: Arc<[ShardRoute]>,
    short_paths: Arc<[ShortPath]>,
    pause_detector: Arc<PauseDetector>,
    pub(super) refusal_counts: Arc<RefusalCounts>,
}

impl ShardRouter {
    /// Creates a router to all shards. Its tasks finish once `stop` is cancelled and the router is dropped.
    pub(crate) fn start(
        replicas: &Replicas,
        peers: &PeerPool,
        product_cache: &Arc<ProductCache>,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> ShardRouter {
        let pause_detector = Arc::new(PauseDetector::new(ClockReading::now()));
        let detector = Arc::clone(&pause_detector);
        let stop = stop.clone();
        tasks.spawn(abort_on_panic(async move { detector.run(stop).await }));

        let parkable_calls = ParkableCalls::new(Arc::clone(product_cache));
        let build_both_routes = |slot: &ReplicaSlot| {
            let leader_cache =
                Arc::new(LeaderCache::new(slot.shard, slot.leader_info.clone(), peers.clone()));
            let refuser = Arc::new(Refuser::new(
                slot,
                peers.clone(),
                Arc::clone(&leader_cache),
                Arc::clone(product_cache),
            ));

            let build_route = || {
                let (forwarder, forward_task) = Forwarder::new(
                    slot,
                    peers.clone(),
                    Arc::clone(&leader_cache),
                    Arc::clone(&refuser),
                    parkable_calls.clone(),
                );
                tasks.spawn(abort_on_panic(forward_task));
                ShardRoute {
                    inbox: Arc::clone(&slot.inbox),
                    leader: slot.leader.subscribe(),
                    leader_cache: Arc::clone(&leader_cache),
                    forwarder: Arc::new(forwarder),
                    stats: Arc::clone(&slot.stats),
                }
            };
            (build_route(), build_route())
        };

        let (routes, lane_refill_routes): (Vec<ShardRoute>, Vec<ShardRoute>) =
            replicas.slots().iter().map(build_both_routes).unzip();

        let start_short_path = |route: &ShardRoute| {
            let (short_path, task) = ShortPath::new(route.clone(), Arc::clone(product_cache));
            tasks.spawn(abort_on_panic(task));
            short_path
        };
        ShardRouter {
            shard_count: routes.len().try_into().expect("shard ids have 16 bits"),
            short_paths: routes.iter().map(start_short_path).collect(),
            routes: routes.into(),
            lane_refill_routes: lane_refill_routes.into(),
            pause_detector,
            refusal_counts: Arc::default(),
        }
    }

    /// Returns a router for the reads and stock transfers that refill a stock lane.
    ///
    /// Reservation requests can wait for a refill, so the refill must not queue behind them. This router
    /// therefore has its own queues for forwarding to leaders. A shared queue could block the refill, because
    /// a queue limits its calls in flight and answers each batch as a whole.
    pub(crate) fn for_lane_refills(&self) -> ShardRouter {
        ShardRouter { routes: Arc::clone(&self.lane_refill_routes), ..self.clone() }
    }

    pub(crate) fn refuser(&self, shard: ShardId) -> &Refuser {
        &self.route(shard).forwarder.refuser
    }

    pub(super) fn route(&self, shard: ShardId) -> &ShardRoute {
        &self.routes[usize::from(shard.0)]
    }

    pub(super) fn short_path(&self, shard: ShardId) -> &ShortPath {
        &self.short_paths[usize::from(shard.0)]
    }

    /// Returns whether this process has just resumed from a pause. Requests then count as having arrived at
    /// the start of the pause (see [`PauseDetector`]). A leader that was elected later can reject such a request
    /// if the request has an idempotency key.
    pub fn was_recently_paused(&self) -> bool {
        self.pause_detector.is_backdating(ClockReading::now())
    }

    /// Sends `op` to the leader of `shard`, retrying until it is applied or refused, or `deadline` passes.
    /// After an unknown outcome, only idempotent operations are retried.
    ///
    /// # Errors
    /// [`SubmitError`] indicates whether the operation may have taken effect.
    pub fn request(
        &self,
        shard: ShardId,
        op: ShardOp,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommandResult, SubmitError>> {
        // `dated_request` reads the clock when it is called. The async block postpones that until the first poll.
        Box::pin(async move { self.dated_request(shard, op, None, deadline).await })
    }

    /// Fetches the sequence number of the newest event from the shard's leader.
    pub(crate) async fn newest_event_sequence(
        &self,
        shard: ShardId,
        deadline: Instant,
    ) -> Result<u64, SubmitError> {
        match self.request(shard, ShardOp::Query(Query::EventSequence), deadline).await? {
            CommandResult::Done { response: ShardResponse::EventSequence(newest), .. } => Ok(newest),
            CommandResult::Done { .. } | CommandResult::Refused(_) => Err(SubmitError::Unavailable),
        }
    }

    /// Like [`ShardRouter::request`], with the `date_us` of [`ShardRouter::request_without_timeout`].
    pub(crate) fn dated_request(
        &self,
        shard: ShardId,
        op: ShardOp,
        date_us: Option<u64>,
        deadline: Instant,
    ) -> impl Future<Output = Result<CommandResult, SubmitError>> {
        timeout_at(deadline + RESPONSE_GRACE, self.request_without_timeout(shard, op, date_us, deadline))
            .map(|result| result.unwrap_or(Err(SubmitError::OutcomeUnknown)))
    }

    /// Like [`ShardRouter::request`], for callers that enforce the deadline with their own timer, as the gateway
    /// does for reservation requests. The result may arrive as late as that of the slowest request in the
    /// same forwarded batch.
    ///
    /// `date_us` is the [`ClockReading::since_boot_us`] at which the request may have arrived, if it has waited.
    /// The leader rejects the request if it has refused the same idempotency key since.
    pub fn request_without_timeout(
        &self,
        shard: ShardId,
        op: ShardOp<impl KeyScope>,
        date_us: Option<u64>,
        deadline: Instant,
    ) -> impl Future<Output = Result<CommandResult, SubmitError>> {
        let now = ClockReading::now();
        let times = SendTimes { receipt: self.receipt(now, date_us, None), now };
        self.send_with_retries(shard, op, times, EarlierSends::NoEffect, deadline)
    }

    pub(super) fn receipt(
        &self,
        now: ClockReading,
        date_us: Option<u64>,
        read_at_us: Option<u64>,
    ) -> Receipt {
        let date_ms = date_us.unwrap_or(u64::MAX) / 1_000;
        Receipt {
            arrived_at_ms: self.pause_detector.earliest_arrival(now).since_boot_ms.min(date_ms),
            read_at_ms: read_at_us.map_or(now.since_boot_ms, |time| time / 1_000),
        }
    }

    /// Like [`ShardRouter::request`] for many operations, whose results are returned in order.
    ///
    /// They are first sent together. Only those that must be sent again get a future of their own.
    pub(super) async fn request_all(
        &self,
        mut ops: Vec<ShardOp<AttemptKey>>,
        AttemptOptions { shard, deadline, is_minimal, .. }: AttemptOptions,
        receipt: Receipt,
    ) -> Vec<Result<CommandResult, SubmitError>> {
        let times = SendTimes { receipt, now: ClockReading::now() };
        let route = self.routes.get(usize::from(shard.0));
        let target = route
            .and_then(|route| Some((route, route.cached_target(times.now)?, TimeLeft::until(deadline)?)));
        let mut replies = Vec::new().into_iter();
        if let Some((route, target, time_left)) = target
            && ops.iter().all(|op| route.state_machine_supports(op))
        {
            replies = route.send_all(&ops, is_minimal, target, times, time_left).await.into_iter();
        }

        let mut results = Vec::with_capacity(ops.len());
        let mut pending_retries = FuturesUnordered::new();
        for op in &mut ops {
            let outcome = replies.next().map_or(SendOutcome::NotExecuted, classify_reply);
            let mut earlier = EarlierSends::NoEffect;
            let shard = match self.after_send(shard, op, outcome, &mut earlier) {
                NextStep::Reply(result) => {
                    results.push(result);
                    continue;
                }
                NextStep::Resend(shard) => shard,
            };

            let index = results.len();
            let op = op.clone();
            results.push(Err(SubmitError::OutcomeUnknown));
            pending_retries.push(async move {
                let times = SendTimes { receipt, now: ClockReading::now() };
                (index, self.send_with_retries(shard, op, times, earlier, deadline).await)
            });
        }

        // A retry counts its own result.
        self.refusal_counts.count(ops.iter().zip(&results).filter_map(refused_command));
        // At the timeout, still return the results that are known. The others remain `OutcomeUnknown`.
        while let Ok(Some((index, result))) =
            timeout_at(deadline + RESPONSE_GRACE, pending_retries.next()).await
        {
            results[index] = result;
        }
        results
    }

    /// Decides whether to reply or to resend after one send of `op` to `shard`.
    #[inline]
    fn after_send(
        &self,
        shard: ShardId,
        op: &mut ShardOp<AttemptKey>,
        outcome: SendOutcome,
        earlier: &mut EarlierSends,
    ) -> NextStep {
        match outcome.into_final_result(op, earlier) {
            Some(result) => stock_lane_redirect::redirect_or_reply(op, result, self.routes.len()),
            None => NextStep::Resend(shard),
        }
    }

    /// Sends `op` until it has a result or `deadline` passes.
    #[expect(
        clippy::manual_async_fn,
        reason = "an `async fn` would store `op` twice in every request's future"
    )]
    pub(super) fn send_with_retries(
        &self,
        shard: ShardId,
        mut op: ShardOp<impl KeyScope>,
        mut times: SendTimes,
        mut earlier: EarlierSends,
        deadline: Instant,
    ) -> impl Future<Output = Result<CommandResult, SubmitError>> {
        async move {
            let mut route = self.routes.get(usize::from(shard.0)).ok_or(SubmitError::Unavailable)?;

            // Count the wait from `times.now`. The arrival may be backdated after a process pause, so
            // counting from it would shorten the wait.
            let wait_until_ms = times.now.since_boot_ms + STATE_MACHINE_UPGRADE_WAIT_MS;
            while !route.state_machine_supports(&op) {
                // Without a leader, this node may only have missed the upgrade.
                let is_settled = route.stats.can_serve() && route.leader.borrow().is_some();
                if is_settled && times.now.since_boot_ms >= wait_until_ms {
                    return Ok(CommandResult::Refused(Refusal::NotReady));
                }
                if Instant::now() >= deadline || route.leader_cache.peers.is_shut_out() {
                    return Err(SubmitError::Unavailable);
                }
                sleep(BACKOFF_MAX).await;
                times.now = ClockReading::now();
            }

            let mut backoff = BACKOFF_MIN;
            // The leader can change during a send. The first send does not note it, because its backoff is short.
            let mut tried_leader = None;
            while let Some(time_left) = TimeLeft::until(deadline) {
                let outcome = route.send(&op, times, time_left).await;
                if let Some(result) = outcome.into_final_result(&op, &mut earlier) {
                    match stock_lane_redirect::redirect_or_reply(&mut op, result, self.routes.len()) {
                        NextStep::Reply(result) => {
                            self.refusal_counts.count(refused_command((&op, &result)));
                            return result;
                        }
                        NextStep::Resend(shard) => route = &self.routes[usize::from(shard.0)],
                    }
                }

                // The client can try another node at once, and this one can stop or rejoin sooner.
                if route.leader_cache.peers.is_shut_out() {
                    break;
                }

                let old_leader = tried_leader.unwrap_or_else(|| *route.leader.borrow());
                route.wait_for_retry(deadline.min(Instant::now() + backoff), old_leader).await;
                tried_leader = Some(*route.leader.borrow());
                backoff = (backoff * 2).min(BACKOFF_MAX);
                times.now = ClockReading::now();
            }

            Err(match earlier {
                EarlierSends::NoEffect => SubmitError::Unavailable,
                EarlierSends::MayHaveExecuted => SubmitError::OutcomeUnknown,
            })
        }
    }
}
