//! The inventory actor, which drains a shard's inbox, passes the messages to the shard's decision logic
//! ([`ShardCore`]) and performs the resulting actions.

mod request_order;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::fut::wrap_future;
use actix::{Actor, ActorContext, ActorFutureExt, AsyncContext, Context, Handler, SpawnHandle};
use engine::lanes::LaneDemand;
use engine::limits::COMMANDS_PER_BATCH;
use engine::saga::SagaTasks;
use engine::{ProductId, ReservationId, ShardId};
use raft::peer::PeerPool;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use tracing::{debug, error, warn};

use super::expiry::DeadlineSender;
use crate::replica::access_tasks::AccessTaskPublisher;
use crate::replica::change_notifications::changed_reservations;
use crate::replica::lane_requests::LanesHandle;
use crate::replica::payment_tasks::PaymentTaskQueue;
use crate::replica::product_cache::{
    AccessUpdate, ProductCache, ReplicaUpdate, ShardSummary, SummaryExtension,
};
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::clock::poller::ClockPoller;
use crate::replica::shard::core::ShardCore;
use crate::replica::shard::duplicates::key_fence::request_ttl;
use crate::replica::shard::inbox::{InternalWork, REQUESTS_BEFORE_YIELD, RequestGroup, ShardInbox};
use crate::replica::shard::leader::info::LeaderInfo;
use crate::replica::shard::leader::proposer::{ProposeRequest, Proposer};
use crate::replica::shard::lineup::Lineup;
use crate::replica::shard::message::{ShardAction, ShardMessage};
use crate::replica::shard::refusals::candidates::{Candidates, UnsentRefusals};
use crate::replica::shard::refusals::leadership_check::LeadershipCheck;
use crate::replica::shard::refusals::round::Obstacle;
use crate::replica::shard::reply::ReplyTo;
use crate::replica::shard::request::LeaderTerm;
use crate::replica::shard::snapshots::postponement::SnapshotPostponement;
use crate::replica::shard::snapshots::trigger::SnapshotTrigger;
use crate::replica::shard::state_machine::Raft;
use crate::replica::shard::stats::{RequestStage, ShardStats};
use crate::storage::event_journal::Journal;

/// Intervals of the timer ticks that drive timeouts and retries: while such work is pending, and while idle.
const FAST_TICK_INTERVAL: Duration = Duration::from_millis(10);
const IDLE_TICK_INTERVAL: Duration = Duration::from_millis(100);
/// Delay before reporting a failed leadership check, to avoid a tight retry loop.
const LEADERSHIP_CHECK_BACKOFF: Duration = Duration::from_millis(10);
/// Capacity that the action buffer keeps after a burst. It fits a reply to each command of a full batch, and
/// as many other actions.
const ACTIONS_CAPACITY: usize = 2 * COMMANDS_PER_BATCH;

pub(crate) struct InventoryDeps {
    pub(crate) shard: ShardId,
    pub(crate) heartbeat: Duration,
    pub(crate) peers: PeerPool,
    pub(crate) inbox: Arc<ShardInbox>,
    /// The shard's Raft handle, set once the Raft group is running.
    pub(crate) raft: Arc<OnceLock<Raft>>,
    /// Client for reading the clocks of other nodes.
    pub(crate) clock_poller: ClockPoller,
    /// Quorum check that this node is still the leader.
    pub(crate) leadership_check: Arc<LeadershipCheck>,
    pub(crate) product_cache: Arc<ProductCache>,
    /// Requests more units for this shard's lane from the other lanes.
    pub(crate) stock_lanes: LanesHandle,
    /// Writer of the files that hold the shard's events.
    pub(crate) event_journal: Journal,
    /// Queue of pending payment provider work, such as captures and refunds. Filled only while this node
    /// leads.
    pub(crate) payment_tasks: Arc<PaymentTaskQueue>,
    /// Publishes the Raft term, the shard's clock and its secret for hashing idempotency keys, while this
    /// node leads and is ready to serve.
    pub(crate) leader_info: watch::Sender<Option<LeaderInfo>>,
    pub(crate) expiry_deadline_sender: DeadlineSender,
    /// Publisher of the pending work for queues and draws.
    pub(crate) access_tasks: AccessTaskPublisher,
    pub(crate) stats: Arc<ShardStats>,
    pub(crate) snapshot_trigger: SnapshotTrigger,
    pub(crate) snapshot_postponement: Option<SnapshotPostponement>,
}

/// The actor that owns one shard replica.
pub(crate) struct InventoryActor {
    core: ShardCore<ReplyTo>,
    deps: InventoryDeps,
    actions: Vec<ShardAction<ReplyTo>>,
    proposer: Proposer,
    /// The `FAST_TICK_INTERVAL` timer, which runs only while time-dependent work is pending.
    fast_tick_timer: Option<SpawnHandle>,
    /// The wait of a snapshot that is due.
    postponed_snapshot: Option<SpawnHandle>,
    /// Whether another call to `drain_inbox` is already scheduled for the remaining requests.
    is_drain_scheduled: bool,
    /// `Some` while this node's own requests wait; see [`ShardCore::take_own_delay`].
    delayed_requests: Option<Vec<RequestGroup>>,
    /// `Some` at the start of this node's term.
    lineup: Option<Lineup<ReplyTo>>,
    /// The applied log index at the last update of the product cache.
    product_cache_applied_index: u64,
    /// Whether another node needs the ids of changed reservations for its server-sent event streams.
    should_share_changed_reservations: bool,
    /// Whether the last poll of the replicas' clocks failed. Only the first failure in a row is logged.
    has_clock_poll_failed: bool,
}

/// Signal that the inbox is not empty.
struct Wake;

impl actix::Message for Wake {
    type Result = ();
}

/// Signals completion, ignoring a dropped receiver.
fn signal_done(done: oneshot::Sender<()>) {
    let _ignored = done.send(());
}

impl InventoryActor {
    pub(crate) fn new(mut core: ShardCore<ReplyTo>, deps: InventoryDeps) -> InventoryActor {
        deps.event_journal.record(core.engine_mut());
        deps.stats.record_snapshot(deps.snapshot_trigger.last_snapshot_bytes());
        let proposer = Proposer::new(Arc::clone(&deps.raft), Arc::clone(&deps.inbox));
        InventoryActor {
            core,
            deps,
            actions: Vec::new(),
            proposer,
            fast_tick_timer: None,
            postponed_snapshot: None,
            is_drain_scheduled: false,
            delayed_requests: None,
            lineup: None,
            product_cache_applied_index: 0,
            should_share_changed_reservations: false,
            has_clock_poll_failed: false,
        }
    }

    fn drain_inbox(&mut self, ctx: &mut Context<InventoryActor>) {
        self.deps.inbox.rearm_waker();
        let queued_work = self.deps.inbox.take_work();
        // Read the clock second. The key fence needs times that are after the arrival of all this work.
        let clock_reading = ClockReading::now();
        for work in queued_work {
            self.on_work(ctx, clock_reading, work);
        }

        let removed_obstacles = self.update_product_cache(false);
        if let Some(delay) = self.core.take_own_delay(clock_reading, &removed_obstacles) {
            self.delay_own_requests(ctx, delay);
        }
        if self.pass_requests_to_core(REQUESTS_BEFORE_YIELD) && !self.is_drain_scheduled {
            // Continue in a spawned future, so that other tasks on this thread can run first. If the actor
            // sent itself a message instead, actix would handle it without yielding.
            self.is_drain_scheduled = true;
            ctx.spawn(wrap_future(tokio::task::yield_now()).map(|(), actor: &mut InventoryActor, ctx| {
                actor.is_drain_scheduled = false;
                actor.drain_inbox(ctx);
            }));
        }
        self.flush(ctx, ClockReading::now());
    }

    fn on_work(
        &mut self,
        ctx: &mut Context<InventoryActor>,
        clock_reading: ClockReading,
        work: InternalWork,
    ) {
        match work {
            InternalWork::Message(message) => self.core.on_message(clock_reading, message, &mut self.actions),
            InternalWork::Committed { entries, payload_bytes, done_sender } => {
                let started_at = std::time::Instant::now();
                #[cfg(feature = "simulation")]
                let observed = crate::replica::simulation::ObservedEntries::copy_if_simulating(&entries);
                let has_event_streams = self.should_share_changed_reservations
                    || self.deps.product_cache.changes().has_consumer();
                self.core.set_collect_events(has_event_streams);
                self.core.on_message(clock_reading, ShardMessage::Committed(entries), &mut self.actions);
                self.deps.event_journal.record(self.core.engine_mut());
                #[cfg(feature = "simulation")]
                if let Some(observed) = observed {
                    observed.report_applied(self.deps.shard, self.core.hash_history());
                }
                self.deps.stats.record_apply(started_at.elapsed(), self.core.last_applied());
                self.deps.stats.add_log_bytes(payload_bytes);
                self.snapshot_if_due(ctx, payload_bytes);
                signal_done(done_sender);
            }
            InternalWork::InstallSnapshot { state, last_applied, done_sender } => {
                self.core.install_snapshot(clock_reading, *state, last_applied, &mut self.actions);
                self.deps.event_journal.record(self.core.engine_mut());
                #[cfg(feature = "simulation")]
                crate::replica::simulation::on_snapshot_installed(
                    self.deps.shard,
                    last_applied,
                    self.core.engine().state_hash(),
                );
                self.reset_snapshot_trigger(ctx);
                self.deps.stats.set_applied(Some(last_applied));
                self.update_product_cache(true);
                signal_done(done_sender);
            }
            InternalWork::SnapshotSaved(bytes) => {
                self.deps.snapshot_trigger.set_snapshot_bytes(bytes);
                // A postponed snapshot is reported as empty, but the state is as large as before.
                if bytes > 0 {
                    self.deps.stats.record_snapshot(bytes);
                }
            }
            InternalWork::Inspect(inspect) => inspect(&self.core),
            InternalWork::RefusalRound(round, sender) => {
                // Read the clock again, because the preceding work may have been slow.
                drop(sender.send(self.core.confirm_round(ClockReading::now(), &round)));
            }
            InternalWork::RefuseCandidates(requests, done_sender) => {
                self.refuse_candidates(requests);
                signal_done(done_sender);
            }
            InternalWork::Stop(done) => {
                self.core.on_message(
                    clock_reading,
                    ShardMessage::LocalLeaderChanged(None),
                    &mut self.actions,
                );
                self.pass_all_requests();
                ctx.stop();
                signal_done(done);
            }
        }
    }

    fn refuse_candidates(&mut self, requests: Vec<Candidates>) {
        // The fence needs a time after the attempts' arrival.
        let reading = ClockReading::now();
        let refusals = self.core.refuse_candidates(reading, &requests);
        let refusal_count = refusals.iter().flatten().count();
        let is_declined = refusals.is_empty();
        if refusal_count == 0 {
            return UnsentRefusals::new(requests, refusals, is_declined).send();
        }

        let waited_us = reading.since_boot_us.saturating_sub(requests[0].queued_at_us);
        self.deps.stats.record_stage(RequestStage::Queue, waited_us, refusal_count);

        let deadline = requests.iter().map(|request| request.deadline).min().expect("one was refused");
        let timeout = request_ttl(deadline.saturating_duration_since(Instant::now()));
        let unsent = UnsentRefusals::new(requests, refusals, is_declined);
        #[cfg(feature = "injected-bugs")]
        if engine::injected_bugs::is_active(engine::injected_bugs::Bug::UnconfirmedShortPath) {
            return unsent.send();
        }

        // One check covers all of them. If it fails or the term ends, they are dropped and take the full path.
        let message = ShardMessage::ConfirmLeadership { reply_to: unsent.send_when_done(), timeout };
        self.core.on_message(reading, message, &mut self.actions);
    }

    /// Counts applied log bytes and triggers a snapshot when one is due.
    fn snapshot_if_due(&mut self, ctx: &mut Context<InventoryActor>, applied_bytes: u64) {
        if !self.deps.snapshot_trigger.record_applied(applied_bytes) {
            return;
        }

        let trigger = &self.deps.snapshot_trigger;
        let Some(postponement) = self.deps.snapshot_postponement.as_ref().filter(|_| !trigger.is_overdue())
        else {
            return self.start_snapshot(ctx);
        };
        if self.postponed_snapshot.is_none() {
            let wait = wrap_future(postponement.clone().wait(trigger));
            self.postponed_snapshot = Some(ctx.spawn(wait.map(|(), actor: &mut InventoryActor, ctx| {
                if actor.postponed_snapshot.take().is_some() {
                    actor.start_snapshot(ctx);
                }
            })));
        }
    }

    fn reset_snapshot_trigger(&mut self, ctx: &mut Context<InventoryActor>) {
        self.deps.snapshot_trigger.reset();
        if let Some(wait) = self.postponed_snapshot.take() {
            ctx.cancel_future(wait);
        }
    }

    fn start_snapshot(&mut self, ctx: &mut Context<InventoryActor>) {
        // The Raft handle is unset during log replay at startup; a later entry then triggers the snapshot.
        if let Some(raft) = self.deps.raft.get().cloned() {
            self.reset_snapshot_trigger(ctx);
            let snapshot = async move { raft.trigger().snapshot().await };
            ctx.spawn(wrap_future(snapshot).map(|result, _: &mut InventoryActor, _| {
                if let Err(error) = result {
                    debug!(%error, "snapshot skipped: the shard is shutting down");
                }
            }));
        }
    }

    fn flush(&mut self, ctx: &mut Context<InventoryActor>, clock_reading: ClockReading) {
        self.core.flush(clock_reading, &mut self.actions);
        // Publish state before replying. Otherwise a caller could get `NotLeader` and still see this node as
        // leader, or fail to read its own write.
        self.publish_state(ctx);
        let mut actions = std::mem::take(&mut self.actions);
        for action in actions.drain(..) {
            self.perform(ctx, action);
        }
        // Reuse the buffer, but release the excess from a burst.
        actions.shrink_to(ACTIONS_CAPACITY);
        self.actions = actions;
        self.start_fast_ticks(ctx, clock_reading);
        self.deps.stats.set_event_sequence(self.core.engine().event_sequence());
        self.deps.stats.set_active_state_machine_version(self.core.engine().state_machine_version());
        self.deps.stats.set_unproposed_command_count(self.core.backlog_len());
        self.deps.stats.set_payment_alarm_counts(self.core.engine().alarms());
        self.deps.stats.set_paused(self.core.engine().is_paused());
        self.deps.stats.set_clock_drift(self.core.clock_drift());
    }

    /// Starts the fast timer only when needed, so that idle replicas do not keep the CPU busy.
    fn start_fast_ticks(&mut self, ctx: &mut Context<InventoryActor>, clock_reading: ClockReading) {
        if self.fast_tick_timer.is_none() && self.core.needs_fast_ticks(clock_reading) {
            self.fast_tick_timer = Some(ctx.run_interval(FAST_TICK_INTERVAL, InventoryActor::tick));
        }
    }

    fn tick(&mut self, ctx: &mut Context<InventoryActor>) {
        self.core.on_message(ClockReading::now(), ShardMessage::Tick, &mut self.actions);
        self.drain_inbox(ctx);
        // Stop the timer only on a tick, so that sequential requests do not each restart it.
        if let Some(fast_ticks) =
            self.fast_tick_timer.take_if(|_| !self.core.needs_fast_ticks(ClockReading::now()))
        {
            ctx.cancel_future(fast_ticks);
        }
    }

    fn perform(&self, ctx: &mut Context<InventoryActor>, action: ShardAction<ReplyTo>) {
        match action {
            ShardAction::Reply(reply_to, reply) => reply_to.send(reply),
            ShardAction::Propose { nonce, leader_term, payload, command_count } => {
                self.deps.stats.record_batch(command_count);
                self.proposer.propose(ProposeRequest { nonce, leader_term, payload });
            }
            ShardAction::CheckLeadership { check_number, leader_term } => {
                self.check_leadership(ctx, check_number, leader_term)
            }
            ShardAction::RequestUnits { product, request_number, demand } => {
                self.request_units(ctx, product, request_number, demand)
            }
            ShardAction::PollNodeTimes => self.poll_node_times(ctx),
            ShardAction::PollLeaderTime(leader_term) => self.poll_leader_time(ctx, leader_term),
            ShardAction::RecordStage { stage, elapsed_us, request_count } => {
                self.deps.stats.record_stage(stage, elapsed_us, request_count);
            }
            ShardAction::PublishEvents(Some(events)) => {
                self.deps.product_cache.changes().record_reservations(changed_reservations(&events));
            }
            ShardAction::PublishEvents(None) => self.deps.product_cache.changes().invalidate(),
        }
    }

    /// Publishes changed products, sales statistics, payment tasks, access tasks, leader info and
    /// expiry deadlines to the node's other tasks.
    fn publish_state(&mut self, ctx: &mut Context<InventoryActor>) {
        self.update_product_cache(false);
        let changed_tasks = self.core.engine_mut().take_changed_tasks();
        let leader_info = self.core.leader_info();
        let leader_term = leader_info.as_ref().map(|leader_info| leader_info.leader_term);
        let previous_term =
            self.deps.leader_info.borrow().as_ref().map(|leader_info| leader_info.leader_term);
        if leader_term.is_some() && leader_term != previous_term {
            self.start_lineup(ctx);
        }

        self.publish_payment_tasks(leader_term, previous_term, changed_tasks);
        self.deps
            .expiry_deadline_sender
            .publish(leader_info.as_ref().and_then(|_| self.core.timer_deadlines()));
        let applied_as_leader = leader_info.as_ref().and(self.core.last_applied());
        self.deps.leader_info.send_if_modified(|published| {
            let is_changed = *published != leader_info;
            if is_changed {
                *published = leader_info;
            }
            is_changed
        });
        self.deps.access_tasks.publish(self.core.engine(), applied_as_leader);
    }

    /// Writes the changes of the applied entries to the product cache, or the whole state if `is_snapshot`.
    /// Returns the obstacles that these entries removed.
    fn update_product_cache(&mut self, is_snapshot: bool) -> Vec<Obstacle> {
        let applied_index = self.core.last_applied().map_or(0, |applied| applied.index);
        if std::mem::replace(&mut self.product_cache_applied_index, applied_index) == applied_index
            && !is_snapshot
        {
            return Vec::new();
        }

        let changed_reservations = if self.should_share_changed_reservations && !is_snapshot {
            self.changed_reservations()
        } else {
            None
        };
        let engine = self.core.engine_mut();
        self.deps.stats.set_record_bytes(engine.record_bytes());
        let summary = ShardSummary {
            applied_index,
            extension: SummaryExtension { last_loss_id: engine.recovery().last_loss_id() },
            event_sequence: engine.event_sequence(),
            alarms: engine.alarms(),
            restore_id: engine::OmittedIfDefault(engine.restore_id()),
            hash_key: engine.hash_key().copied().filter(|_| engine.is_initialized()),
        };

        let product_views = engine.take_changed_products();
        let sales_stats = engine.take_changed_stats();
        let update = ReplicaUpdate {
            summary,
            changed_products: product_views,
            access: AccessUpdate::take_from(engine),
            sales_stats,
            changed_reservations,
            is_snapshot,
        };

        let result = self.deps.product_cache.update(self.deps.shard, update);
        self.should_share_changed_reservations = result.wants_reservations;
        if !is_snapshot {
            for product in result.newly_frozen.iter() {
                log_frozen(product);
            }
        }
        result.removed_obstacles
    }

    /// Returns the reservations changed since the last flush, or `None` if some events were not collected.
    fn changed_reservations(&self) -> Option<Vec<ReservationId>> {
        let mut reservations = Vec::new();
        for action in &self.actions {
            if let ShardAction::PublishEvents(events) = action {
                reservations.extend(changed_reservations(events.as_ref()?));
            }
        }
        Some(reservations)
    }

    /// Updates the payment task queue. `leader_term` is `None` unless this node leads and is ready to serve.
    fn publish_payment_tasks(
        &self,
        leader_term: Option<LeaderTerm>,
        previous_term: Option<LeaderTerm>,
        changed_tasks: Vec<SagaTasks>,
    ) {
        let shard = self.deps.shard;
        let payment_tasks = &self.deps.payment_tasks;
        match leader_term {
            Some(_) if leader_term == previous_term => payment_tasks.update(shard, changed_tasks),
            Some(_) => payment_tasks.reset(shard, self.core.engine().payment_tasks(None)),
            None if previous_term.is_some() => payment_tasks.clear(shard),
            None => {}
        }
    }

    fn check_leadership(
        &self,
        ctx: &mut Context<InventoryActor>,
        check_number: u64,
        leader_term: LeaderTerm,
    ) {
        let leadership_check = Arc::clone(&self.deps.leadership_check);
        let stats = Arc::clone(&self.deps.stats);
        let check = async move {
            let started_at = std::time::Instant::now();
            let is_leader = leadership_check.confirm(leader_term).await;
            stats.record_leadership_check(started_at.elapsed());
            if !is_leader {
                tokio::time::sleep(LEADERSHIP_CHECK_BACKOFF).await;
            }
            is_leader
        };
        ctx.spawn(wrap_future(check).map(move |is_leader, actor: &mut InventoryActor, ctx| {
            actor.handle_message(
                ctx,
                ShardMessage::LeadershipCheckFinished { check_number, leader_term, is_leader },
            );
        }));
    }

    /// Asks the other shards that share the stock of `product` for more units, and passes the answer to the
    /// core.
    fn request_units(
        &self,
        ctx: &mut Context<InventoryActor>,
        product: ProductId,
        request_number: u64,
        demand: LaneDemand,
    ) {
        let lanes = self.deps.stock_lanes.clone();
        let request = async move {
            let stock_bound = lanes.request_units(product.clone(), demand).await;
            ShardMessage::UnitRequestAnswered { product, request_number, stock_bound }
        };
        ctx.spawn(
            wrap_future(request)
                .map(|answer, actor: &mut InventoryActor, ctx| actor.handle_message(ctx, answer)),
        );
    }

    fn poll_node_times(&self, ctx: &mut Context<InventoryActor>) {
        let clock_poller = self.deps.clock_poller.clone();
        let clock_reading = ClockReading::now();
        let own_time = self.core.node_time(clock_reading);
        let poll = async move { clock_poller.poll_quorum(clock_reading, own_time).await };
        ctx.spawn(wrap_future(poll).map(|times, actor: &mut InventoryActor, ctx| {
            if times.is_none() && !actor.has_clock_poll_failed {
                warn!(shard = %actor.deps.shard, "cannot read the clocks of a quorum of replicas");
            }
            actor.has_clock_poll_failed = times.is_none();
            actor.handle_message(ctx, ShardMessage::NodeTimes(times.unwrap_or_default()));
        }));
    }

    fn poll_leader_time(&self, ctx: &mut Context<InventoryActor>, leader_term: LeaderTerm) {
        let clock_poller = self.deps.clock_poller.clone();
        let poll = async move { clock_poller.poll_leader(leader_term).await };
        ctx.spawn(wrap_future(poll).map(move |log_time, actor: &mut InventoryActor, ctx| {
            if let Some(log_time) = log_time {
                actor.handle_message(ctx, ShardMessage::LeaderTime { leader_term, log_time });
            }
        }));
    }

    fn handle_message(&mut self, ctx: &mut Context<InventoryActor>, message: ShardMessage<ReplyTo>) {
        let clock_reading = ClockReading::now();
        self.core.on_message(clock_reading, message, &mut self.actions);
        self.flush(ctx, clock_reading);
    }
}

impl Actor for InventoryActor {
    type Context = Context<InventoryActor>;

    fn started(&mut self, ctx: &mut Context<InventoryActor>) {
        self.update_product_cache(true);
        #[cfg(feature = "simulation")]
        crate::replica::simulation::on_replica_opened(
            self.deps.shard,
            self.core.last_applied(),
            self.core.engine(),
        );
        let address = ctx.address();
        // The mailbox holds at most one wakeup, so it is never full. A closed mailbox needs no wakeup.
        self.deps.inbox.set_waker(move || drop(address.try_send(Wake)));
        if let Some(task) = self.proposer.take_task() {
            ctx.spawn(wrap_future(task.run()));
        }
        // Each tick also drains the inbox, in case a message arrived before the waker was set.
        ctx.run_interval(IDLE_TICK_INTERVAL, InventoryActor::tick);
    }
}

impl Handler<Wake> for InventoryActor {
    type Result = ();

    fn handle(&mut self, _: Wake, ctx: &mut Context<InventoryActor>) {
        self.drain_inbox(ctx);
    }
}

/// Logs that a product was frozen. This happens once per node and should page an operator.
fn log_frozen(product: &ProductId) {
    error!(
        %product,
        "product frozen because its accounting is inconsistent: it is no longer sold and can only be \
         archived; run `flashsale audit` for details"
    );
}
