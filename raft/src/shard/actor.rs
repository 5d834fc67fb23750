//! The actix actor that drains a shard's inbox, runs its core and performs the resulting actions.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::fut::wrap_future;
use actix::{Actor, ActorContext, ActorFutureExt, AsyncContext, Context, Handler, SpawnHandle};
use engine::limits::COMMANDS_PER_BATCH;
use engine::saga::SagaTasks;
use engine::{ProductId, ShardId};
use tokio::sync::{oneshot, watch};
use tracing::{debug, error, warn};

use super::clock::Moment;
use super::core::Core;
use super::estimate::Estimates;
use super::inbox::{Arrivals, Inbox, REQUESTS_AT_ONCE, Work};
use super::machine::Raft;
use super::message::{Action, Message};
use super::pace::Pace;
use super::proposer::{Proposed, Proposer};
use super::reply::ReplyTo;
use super::request::Leadership;
use super::round::Rounds;
use super::standing::Standing;
use super::stats::ShardStats;
use crate::board::Board;
use crate::desk::Desk;

/// Tick intervals while time-dependent work is pending, and while idle.
const TICK: Duration = Duration::from_millis(10);
const IDLE_TICK: Duration = Duration::from_millis(100);
/// Delay before reporting a failed leadership check, to avoid a tight retry loop.
const ROUND_PAUSE: Duration = Duration::from_millis(10);
/// Capacity retained in the action buffer: enough for the replies to a full batch and related actions.
const ACTIONS_KEPT: usize = 2 * COMMANDS_PER_BATCH;

/// Handles that a shard's actor depends on.
pub struct Surroundings {
    /// The shard's id.
    pub shard: ShardId,
    /// The actor's inbox.
    pub inbox: Arc<Inbox>,
    /// The shard's Raft handle, set once the group is running.
    pub raft: Arc<OnceLock<Raft>>,
    /// Client for reading the clocks of other nodes.
    pub estimates: Estimates,
    /// Quorum check that this node is still the leader.
    pub rounds: Arc<Rounds>,
    /// Cache that receives updated products.
    pub board: Arc<Board>,
    /// Queue that receives payment tasks while this node leads.
    pub desk: Arc<Desk>,
    /// Channel that publishes the leader info while this node is ready to serve as leader.
    pub standing: watch::Sender<Option<Standing>>,
    /// The shard's metrics.
    pub stats: Arc<ShardStats>,
    /// Policy for when to take a snapshot.
    pub pace: Pace,
}

/// The actor that owns one shard replica.
pub struct ShardActor {
    core: Core<ReplyTo>,
    around: Surroundings,
    actions: Vec<Action<ReplyTo>>,
    proposer: Proposer,
    /// The `TICK` timer, which runs only while time-dependent work is pending.
    ticks: Option<SpawnHandle>,
    /// Whether a run is already scheduled for the remaining requests.
    goes_on: bool,
}

/// Signal that the inbox is not empty.
struct Wake;

impl actix::Message for Wake {
    type Result = ();
}

/// Signals completion, ignoring a dropped receiver.
fn tell(done: oneshot::Sender<()>) {
    let _gone = done.send(());
}

impl ShardActor {
    /// Creates an actor around `core`.
    pub fn new(core: Core<ReplyTo>, around: Surroundings) -> ShardActor {
        let proposer = Proposer::new(Arc::clone(&around.raft), Arc::clone(&around.inbox));
        ShardActor { core, around, actions: Vec::new(), proposer, ticks: None, goes_on: false }
    }

    fn run(&mut self, ctx: &mut Context<ShardActor>) {
        self.around.inbox.listen();
        let at = Moment::now();
        for work in self.around.inbox.take_work() {
            self.on_work(ctx, at, work);
        }
        if self.admit(REQUESTS_AT_ONCE) && !self.goes_on {
            // Not a message: actix drains the mailbox before it runs other tasks on this thread.
            self.goes_on = true;
            ctx.spawn(wrap_future(tokio::task::yield_now()).map(|(), actor: &mut ShardActor, ctx| {
                actor.goes_on = false;
                actor.run(ctx);
            }));
        }
        self.finish(ctx, Moment::now());
    }

    /// Passes roughly the oldest `limit` requests to the core. Returns whether more are queued.
    fn admit(&mut self, most: usize) -> bool {
        let (lots, is_rest) = self.around.inbox.take_requests(most);
        for Arrivals { since: arrived, confirmed, requests } in lots {
            #[cfg(feature = "simulation")]
            crate::simulation::arrived(self.around.shard, &requests);
            // Read the clock again, because the preceding work may have been slow.
            let message = Message::Requests { arrived, confirmed, requests };
            self.core.on_message(Moment::now(), message, &mut self.actions);
        }
        is_rest
    }

    fn on_work(&mut self, ctx: &mut Context<ShardActor>, at: Moment, work: Work) {
        match work {
            Work::Tell(message) => self.core.on_message(at, message, &mut self.actions),
            Work::Committed { entries, bytes, done } => {
                let began = std::time::Instant::now();
                #[cfg(feature = "simulation")]
                let seen = crate::simulation::Entries::of(&entries);
                self.core.tell_facts(self.around.board.changes().is_asked());
                self.core.on_message(at, Message::Committed(entries), &mut self.actions);
                #[cfg(feature = "simulation")]
                seen.into_iter().for_each(|seen| seen.applied(self.around.shard, self.core.hashes()));
                self.around.stats.applied(began.elapsed(), self.core.applied());
                self.count_log(ctx, bytes);
                tell(done);
            }
            Work::Install { engine, applied, done } => {
                self.core.install(at, *engine, applied, &mut self.actions);
                #[cfg(feature = "simulation")]
                crate::simulation::installed(self.around.shard, applied, self.core.engine().hash());
                self.around.pace.begin_anew();
                self.around.board.replace(self.around.shard, self.core.engine().products());
                tell(done);
            }
            Work::Saved(bytes) => self.around.pace.save(bytes),
            Work::Inspect(look) => look(&self.core),
            Work::Stop(done) => {
                self.core.on_message(at, Message::Leadership(None), &mut self.actions);
                self.admit(usize::MAX);
                ctx.stop();
                tell(done);
            }
        }
    }

    /// Counts applied log bytes and triggers a snapshot when one is due.
    fn count_log(&mut self, ctx: &mut Context<ShardActor>, bytes: u64) {
        if !self.around.pace.log(bytes) {
            return;
        }
        // The handle is unset during log replay at startup; a later entry then triggers the snapshot.
        if let Some(raft) = self.around.raft.get().cloned() {
            self.around.pace.begin_anew();
            let snapshot = async move { raft.trigger().snapshot().await };
            ctx.spawn(wrap_future(snapshot).map(|result, _: &mut ShardActor, _| {
                if let Err(error) = result {
                    debug!(%error, "snapshot skipped: the shard is shutting down");
                }
            }));
        }
    }

    fn finish(&mut self, ctx: &mut Context<ShardActor>, at: Moment) {
        self.core.flush(at, &mut self.actions);
        // Publish state before replying. Otherwise a caller could get `NotLeader` and still see this node as
        // leader, or fail to read its own write.
        self.show();
        let mut actions = std::mem::take(&mut self.actions);
        actions.drain(..).for_each(|action| self.act(ctx, action));
        // Reuse the buffer, but release the excess from a burst.
        actions.shrink_to(ACTIONS_KEPT);
        self.actions = actions;
        self.keep_time(ctx, at);
        self.around.stats.events(self.core.engine().event_sequence());
        self.around.stats.goes_by(self.core.engine().rules());
        self.around.stats.backlog(self.core.backlog());
        self.around.stats.alarms(self.core.engine().alarms());
        self.around.stats.clock_spread(self.core.clock_spread());
    }

    /// Starts the fast timer only when needed, so that idle replicas do not keep the CPU busy.
    fn keep_time(&mut self, ctx: &mut Context<ShardActor>, at: Moment) {
        if self.ticks.is_none() && self.core.needs_time(at) {
            self.ticks = Some(ctx.run_interval(TICK, ShardActor::tick));
        }
    }

    fn tick(&mut self, ctx: &mut Context<ShardActor>) {
        self.core.on_message(Moment::now(), Message::Tick, &mut self.actions);
        self.run(ctx);
        // Stop the timer only on a tick, so that sequential requests do not each restart it.
        if let Some(ticks) = self.ticks.take_if(|_| !self.core.needs_time(Moment::now())) {
            ctx.cancel_future(ticks);
        }
    }

    fn act(&self, ctx: &mut Context<ShardActor>, action: Action<ReplyTo>) {
        match action {
            Action::Reply(to, reply) => to.send(reply),
            Action::Propose { nonce, leadership, entry, commands } => {
                self.around.stats.proposed(commands);
                self.proposer.propose(Proposed { nonce, leadership, payload: entry });
            }
            Action::Confirm { round, leadership } => self.confirm(ctx, round, leadership),
            Action::Estimate => self.estimate(ctx),
            Action::Listen(leadership) => self.listen(ctx, leadership),
            Action::Passed { stage, micros, attempts } => {
                self.around.stats.passed(stage, micros, attempts);
            }
            Action::Publish(Some(events)) => self.around.board.changes().facts(&events),
            Action::Publish(None) => self.around.board.changes().anything(),
        }
    }

    /// Publishes changed products, sales statistics, payment tasks and leader info.
    fn show(&mut self) {
        let touched = self.core.engine_mut().touched();
        self.around.board.show(self.around.shard, touched).iter().for_each(tell_of_frozen);
        self.around.board.count(self.core.engine_mut().take_changed_tallies());
        let changed = self.core.engine_mut().take_changed_tasks();
        let standing = self.core.standing();
        self.lay_out(standing.as_ref().map(|standing| standing.leadership), changed);
        self.around.standing.send_if_modified(|shown| {
            let changed = *shown != standing;
            if changed {
                *shown = standing;
            }
            changed
        });
    }

    /// Updates the payment task queue. `leader_term` is `None` unless this node is a ready leader.
    fn lay_out(&self, leadership: Option<Leadership>, changed: Vec<SagaTasks>) {
        let (shard, desk) = (self.around.shard, &self.around.desk);
        let before = self.around.standing.borrow().as_ref().map(|standing| standing.leadership);
        match leadership {
            Some(_) if leadership == before => desk.lay(shard, changed),
            Some(_) => desk.lay_out(shard, self.core.engine().tasks(None)),
            None if before.is_some() => desk.clear(shard),
            None => {}
        }
    }

    fn confirm(&self, ctx: &mut Context<ShardActor>, round: u64, leadership: Leadership) {
        let (rounds, stats) = (Arc::clone(&self.around.rounds), Arc::clone(&self.around.stats));
        let confirmation = async move {
            let began = std::time::Instant::now();
            let led = rounds.confirm(leadership).await;
            stats.confirmed(began.elapsed());
            if !led {
                tokio::time::sleep(ROUND_PAUSE).await;
            }
            led
        };
        ctx.spawn(wrap_future(confirmation).map(move |led, actor: &mut ShardActor, ctx| {
            actor.tell(ctx, Message::Confirmed { round, leadership, led });
        }));
    }

    fn estimate(&self, ctx: &mut Context<ShardActor>) {
        let estimates = self.around.estimates.clone();
        let at = Moment::now();
        let own = self.core.time(at);
        let asked = async move { estimates.gather(at, own).await };
        ctx.spawn(wrap_future(asked).map(|estimates, actor: &mut ShardActor, ctx| {
            if estimates.is_none() {
                warn!(shard = %actor.around.shard, "cannot read the clocks of a quorum of nodes");
            }
            actor.tell(ctx, Message::Estimates(estimates.unwrap_or_default()));
        }));
    }

    fn listen(&self, ctx: &mut Context<ShardActor>, leadership: Leadership) {
        let estimates = self.around.estimates.clone();
        let asked = async move { estimates.of_leader(leadership).await };
        ctx.spawn(wrap_future(asked).map(move |log, actor: &mut ShardActor, ctx| {
            if let Some(log) = log {
                actor.tell(ctx, Message::Heard { leadership, log });
            }
        }));
    }

    fn tell(&mut self, ctx: &mut Context<ShardActor>, message: Message<ReplyTo>) {
        let at = Moment::now();
        self.core.on_message(at, message, &mut self.actions);
        self.finish(ctx, at);
    }
}

impl Actor for ShardActor {
    type Context = Context<ShardActor>;

    fn started(&mut self, ctx: &mut Context<ShardActor>) {
        self.around.board.replace(self.around.shard, self.core.engine().products());
        #[cfg(feature = "simulation")]
        if let Some(applied) = self.core.applied() {
            crate::simulation::restored(self.around.shard, applied, self.core.engine().hash());
        }
        let address = ctx.address();
        // The mailbox holds at most one wakeup, so it is never full. A closed mailbox needs no wakeup.
        self.around.inbox.on_wake(move || drop(address.try_send(Wake)));
        if let Some(proposing) = self.proposer.take_task() {
            ctx.spawn(wrap_future(proposing.run()));
        }
        // Each tick also drains the inbox, in case a push happened before the waker was set.
        ctx.run_interval(IDLE_TICK, ShardActor::tick);
    }
}

impl Handler<Wake> for ShardActor {
    type Result = ();

    fn handle(&mut self, _: Wake, ctx: &mut Context<ShardActor>) {
        self.run(ctx);
    }
}

/// Logs a newly frozen product. This happens once per node and should page an operator.
fn tell_of_frozen(product: &ProductId) {
    error!(
        %product,
        "product frozen because its accounting is inconsistent: it is no longer sold and can only be \
         archived; run `flashsale audit` for details"
    );
}
