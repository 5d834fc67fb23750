//! The shell of a shard's core: an actix actor that empties the inboxes, lets the core decide, and does what it wants.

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

/// How often the core is told that time went by: where something depends on it, and where nothing does.
const TICK: Duration = Duration::from_millis(10);
const IDLE_TICK: Duration = Duration::from_millis(100);
/// After a round that failed, how long until its end is told: so that a failing one is not repeated in a tight loop.
const ROUND_PAUSE: Duration = Duration::from_millis(10);
/// For how many actions there stays room: for the replies to a full batch, and what goes with them.
const ACTIONS_KEPT: usize = 2 * COMMANDS_PER_BATCH;

/// What a shard's actor is tied to.
pub struct Surroundings {
    /// The shard.
    pub shard: ShardId,
    /// Its inboxes.
    pub inbox: Arc<Inbox>,
    /// Its Raft group, from the moment that it runs.
    pub raft: Arc<OnceLock<Raft>>,
    /// Whom to ask what time it is.
    pub estimates: Estimates,
    /// Whom to ask whether this node still leads.
    pub rounds: Arc<Rounds>,
    /// Where products are shown.
    pub board: Arc<Board>,
    /// Where is laid out what is to be done outside, while this node leads.
    pub desk: Arc<Desk>,
    /// Where it is told in which leadership this node can answer.
    pub standing: watch::Sender<Option<Standing>>,
    /// What is counted.
    pub stats: Arc<ShardStats>,
    /// When a snapshot is taken.
    pub pace: Pace,
}

/// The actor.
pub struct ShardActor {
    core: Core<ReplyTo>,
    around: Surroundings,
    actions: Vec<Action<ReplyTo>>,
    proposer: Proposer,
    /// Its frequent ticks, while something depends on them.
    ticks: Option<SpawnHandle>,
    /// It goes on with requests that wait once others had their turn.
    goes_on: bool,
}

/// Something is in the inboxes.
struct Wake;

impl actix::Message for Wake {
    type Result = ();
}

/// Whoever waits may have gone away; then there is nobody to tell.
fn tell(done: oneshot::Sender<()>) {
    let _gone = done.send(());
}

impl ShardActor {
    /// The shell of `core`.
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
            // Not by way of the mailbox: actix empties that before it lets anybody else on this thread do anything.
            self.goes_on = true;
            ctx.spawn(wrap_future(tokio::task::yield_now()).map(|(), actor: &mut ShardActor, ctx| {
                actor.goes_on = false;
                actor.run(ctx);
            }));
        }
        self.finish(ctx, Moment::now());
    }

    /// Lets the core look at the oldest requests, about `most` of them. Whether others wait.
    fn admit(&mut self, most: usize) -> bool {
        let (lots, is_rest) = self.around.inbox.take_requests(most);
        for Arrivals { since: arrived, confirmed, requests } in lots {
            #[cfg(feature = "simulation")]
            crate::simulation::arrived(self.around.shard, &requests);
            // What was applied just now may have taken its time.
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

    /// Has a snapshot taken when it is time for one.
    fn count_log(&mut self, ctx: &mut Context<ShardActor>, bytes: u64) {
        if !self.around.pace.log(bytes) {
            return;
        }
        // There is none yet while what the log had at the start is applied; then the next entry has it taken.
        if let Some(raft) = self.around.raft.get().cloned() {
            self.around.pace.begin_anew();
            let snapshot = async move { raft.trigger().snapshot().await };
            ctx.spawn(wrap_future(snapshot).map(|result, _: &mut ShardActor, _| {
                if let Err(error) = result {
                    debug!(%error, "no snapshot: the shard is ending");
                }
            }));
        }
    }

    fn finish(&mut self, ctx: &mut Context<ShardActor>, at: Moment) {
        self.core.flush(at, &mut self.actions);
        // First, lest those who are told of the end of a leadership hear that it goes on, or look for what they did in vain.
        self.show();
        let mut actions = std::mem::take(&mut self.actions);
        actions.drain(..).for_each(|action| self.act(ctx, action));
        // The room is kept for the next turn, but not that of a burst.
        actions.shrink_to(ACTIONS_KEPT);
        self.actions = actions;
        self.keep_time(ctx, at);
        self.around.stats.events(self.core.engine().event_sequence());
        self.around.stats.goes_by(self.core.engine().rules());
        self.around.stats.backlog(self.core.backlog());
        self.around.stats.alarms(self.core.engine().alarms());
        self.around.stats.clock_spread(self.core.clock_spread());
    }

    /// Ticks often while something depends on it, and only then: all replicas of all shards would keep an idle machine busy.
    fn keep_time(&mut self, ctx: &mut Context<ShardActor>, at: Moment) {
        if self.ticks.is_none() && self.core.needs_time(at) {
            self.ticks = Some(ctx.run_interval(TICK, ShardActor::tick));
        }
    }

    fn tick(&mut self, ctx: &mut Context<ShardActor>) {
        self.core.on_message(Moment::now(), Message::Tick, &mut self.actions);
        self.run(ctx);
        // Not earlier: one request after the other would begin and end them each time.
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

    /// Shows what changed: products on the board, and in which leadership this node can answer.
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

    /// Lays out what is to be done outside, in the leadership in which this node can answer.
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
                warn!(shard = %actor.around.shard, "no quorum tells its time");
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
        // At most one wake-up is in the mailbox at a time, so it is never full; a closed one needs no wake-up.
        self.around.inbox.on_wake(move || drop(address.try_send(Wake)));
        if let Some(proposing) = self.proposer.take_task() {
            ctx.spawn(wrap_future(proposing.run()));
        }
        // The inboxes are looked into as well: a push may have come before there was anyone to wake.
        ctx.run_interval(IDLE_TICK, ShardActor::tick);
    }
}

impl Handler<Wake> for ShardActor {
    type Result = ();

    fn handle(&mut self, _: Wake, ctx: &mut Context<ShardActor>) {
        self.run(ctx);
    }
}

/// A product that becomes frozen is worth a page to somebody, once on each node.
fn tell_of_frozen(product: &ProductId) {
    error!(
        %product,
        "a product is frozen, since its books do not add up: nothing of it is sold any more; `flashsale audit` \
         shows what is wrong, and archiving it is all that can be done with it"
    );
}
