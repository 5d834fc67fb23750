//! Volatile state of a shard's leader, dropped when its term ends.

use std::collections::VecDeque;
use std::sync::Arc;

use engine::{Batch, Claim, Fingerprint, LogTime, Proposal, Refusal, Shard, Span, limits};

use super::clock::{LogClock, Moment, NodeTime};
use super::confirm::{Confirm, Decision};
use super::credit::Credit;
#[cfg(feature = "planted")]
use super::flights;
use super::flights::{Flights, Item, Stake};
use super::gate::{self, SharedGate};
use super::message::{Action, Context};
use super::parked::Parked;
use super::request::{Leadership, Obstacle, Reply};
use super::settled::Settled;
use super::twins::{Twins, Waiter, Waiters};
use crate::entry::{self, Numbered};
use crate::types::Payload;

/// Time before an engine deadline at which fast ticks start. Must exceed the idle tick interval.
const SOON: Span = Span(250);
/// Maximum time without a batch to advance log time while a deadline is pending.
const TICK_EVERY: Span = Span(1_000);

/// State of one leader term.
pub(super) struct Lead<R> {
    pub(super) leadership: Leadership,
    /// Whether this term's first entry is applied. Until then the state may be stale.
    pub(super) ready: bool,
    /// Clock that timestamps batches, once anchored.
    pub(super) clock: Option<LogClock>,
    /// Spread of the nodes' wall clocks at the last steering.
    pub(super) spread: Span,
    /// Node times and when they were received. Held until the leader is ready, because the log's newest time
    /// is unknown before then.
    estimates: Option<(Moment, Vec<NodeTime>)>,
    /// Commands waiting for the next batch.
    pub(super) collecting: VecDeque<Item<R>>,
    pub(super) flights: Flights<R>,
    pub(super) parked: Parked<R>,
    pub(super) credit: Credit,
    pub(super) twins: Twins<R>,
    pub(super) confirm: Confirm<R>,
    pub(super) settled: Settled,
    pub(super) gate: SharedGate,
    /// Arrival time of the requests being admitted.
    pub(super) arriving: u64,
    /// Whether the requests being admitted are already covered by a leadership check.
    pub(super) is_confirmed: bool,
    proposed: LogTime,
    /// Set when a batch is lost, which suggests that leadership is too. Suspends proposing until the next
    /// tick, to avoid a tight loop of lost batches.
    pub(super) holds_back: bool,
    batch_max: usize,
}

impl<R> Lead<R> {
    /// Creates the state for a new term. Batches are numbered from `nonce` and weigh at most `batch_max`.
    pub(super) fn new(
        leadership: Leadership,
        ready: bool,
        nonce: u64,
        batch_max: usize,
        gate: SharedGate,
    ) -> Lead<R> {
        Lead {
            leadership,
            ready,
            clock: None,
            spread: Span(0),
            estimates: None,
            collecting: VecDeque::new(),
            flights: Flights::new(nonce),
            parked: Parked::default(),
            credit: Credit::default(),
            twins: Twins::default(),
            confirm: Confirm::default(),
            settled: Settled::default(),
            gate,
            arriving: 0,
            is_confirmed: false,
            proposed: LogTime(0),
            holds_back: false,
            batch_max,
        }
    }

    /// Resumes proposing after a lost batch.
    pub(super) fn tick(&mut self) {
        self.holds_back = false;
    }

    /// Returns whether any work is pending or an engine deadline is near.
    pub(super) fn needs_time(&self, engine: &Shard, at: Moment) -> bool {
        let is_at_rest =
            !self.holds_back && self.flights.is_empty() && self.backlog() == 0 && self.confirm.is_empty();
        let Some(now) = self.now(at).filter(|_| is_at_rest) else { return true };
        engine.next_deadline().is_some_and(|deadline| deadline <= now.after(SOON))
    }

    /// Returns the number of queued or parked commands.
    pub(super) fn backlog(&self) -> usize {
        self.collecting.len() + self.parked.len()
    }

    /// Returns the log time, or `None` until the leader is ready and its clock is anchored.
    pub(super) fn now(&self, at: Moment) -> Option<LogTime> {
        #[cfg(feature = "planted")]
        if engine::planted::has(engine::planted::Bug::WallClock) {
            return self.ready.then_some(LogTime(at.wall));
        }
        if self.ready { self.clock.as_ref().map(|clock| clock.now(at)) } else { None }
    }

    /// Steers or anchors the clock with `times`, which is empty if no quorum responded. Returns the wall
    /// clock spread if the clock was already anchored.
    pub(super) fn estimated(&mut self, at: Moment, newest: LogTime, times: Vec<NodeTime>) -> Option<Span> {
        if let Some(clock) = &mut self.clock {
            return Some(clock.steer(at, &times));
        }
        if !times.is_empty() {
            self.estimates = Some((at, times));
            self.anchor(at, newest);
        }
        None
    }

    /// Anchors the clock once the leader is ready and node times have arrived. `newest` is the log time of
    /// the applied state.
    pub(super) fn anchor(&mut self, at: Moment, newest: LogTime) {
        let Some((said, times)) = self.estimates.take_if(|_| self.ready) else { return };
        let since = Span(at.boot.saturating_sub(said.boot));
        let times: Vec<NodeTime> = times.into_iter().map(|time| time.after(since)).collect();
        let clock = LogClock::anchored(at, newest, &times);
        self.settled.begin(clock.now(at));
        self.clock = Some(clock);
    }

    /// Sends `reply` after the next successful leadership check, or now if already confirmed.
    pub(super) fn confirm(&mut self, ctx: &mut Context<'_, R>, waiter: Waiter<R>, reply: Reply) {
        #[cfg(feature = "planted")]
        if engine::planted::has(engine::planted::Bug::NoConfirmation) {
            return ctx.reply(waiter.reply, reply);
        }
        if self.is_confirmed {
            return ctx.reply(waiter.reply, reply);
        }
        if self.confirm.is_full() {
            return ctx.reply(waiter.reply, Reply::NotDone(Obstacle::Overloaded));
        }
        self.confirm.add(Decision { waiter, reply });
    }

    /// Refuses `waiters` and fences earlier sends of `key`.
    pub(super) fn refuse(
        &mut self,
        ctx: &mut Context<'_, R>,
        key: Option<&Fingerprint>,
        waiters: Waiters<R>,
        refusal: &Refusal,
    ) {
        self.settle(ctx, key, waiters, &Reply::Refused(refusal.clone()));
    }

    /// Fences earlier sends of `key` and sends `reply` to `waiters` once leadership is confirmed.
    pub(super) fn settle(
        &mut self,
        ctx: &mut Context<'_, R>,
        key: Option<&Fingerprint>,
        waiters: Waiters<R>,
        reply: &Reply,
    ) {
        if let (Some(key), Some(now)) = (key, self.now(ctx.at)) {
            self.settled.refused(key.scope, now);
        }
        for waiter in waiters {
            self.confirm(ctx, waiter, reply.clone());
        }
    }

    /// Removes and returns all waiters of `proposal`.
    pub(super) fn waiters_of(&mut self, proposal: &Proposal, stake: Stake<R>) -> Waiters<R> {
        match &proposal.key {
            Some(key) => self.twins.settle(key),
            None => stake.waiter.into_iter().collect(),
        }
    }

    /// Queues `pending` for the next batch and acquires its claim.
    pub(super) fn collect(&mut self, mut item: Item<R>, claim: Option<Claim>) {
        claim.iter().for_each(|claim| self.credit.take(claim));
        item.stake.claim = claim;
        self.collecting.push_back(item);
    }

    pub(super) fn give_back(&mut self, stake: &Stake<R>) {
        stake.claim.iter().for_each(|claim| self.credit.give_back(claim));
    }

    /// Releases the payment capacity reserved for `proposal`, if any. Do not call this for an unknown
    /// outcome: the payment may still start, and payment admission has its own bound for that case.
    pub(super) fn forgo(&self, proposal: &Proposal, stake: &Stake<R>) {
        if let Some(account) = gate::account(&proposal.command).filter(|_| stake.pays) {
            self.gate.forgoes(account);
        }
    }

    /// Queues or refuses each product's parked attempts in order, until one must still wait.
    pub(super) fn unpark(&mut self, engine: &Shard, ctx: &mut Context<'_, R>) {
        let mut refused = Vec::new();
        for product in self.parked.products() {
            while let Some(item) = self.parked.head(&product) {
                let has_key = item.proposal.key.is_some();
                let Some(attempt) = item.proposal.command.attempt() else { break };
                match engine.consider(attempt, has_key) {
                    Ok(room) if self.credit.allows(&room) => {
                        let item = self.parked.pop(&product).expect("queue has a head");
                        self.collect(item, Some(room.claim));
                    }
                    Ok(_) => break,
                    Err(refusal) => {
                        let Item { proposal, stake } = self.parked.pop(&product).expect("queue has a head");
                        self.forgo(&proposal, &stake);
                        refused.push(stake.arrived);
                        let waiters = self.waiters_of(&proposal, stake);
                        self.refuse(ctx, proposal.key.as_ref(), waiters, &refusal);
                    }
                }
            }
        }
        ctx.dequeued(&refused);
    }

    /// Starts a leadership check if replies are waiting for one, and proposes the queued commands.
    pub(super) fn flush(&mut self, engine: &Shard, ctx: &mut Context<'_, R>) {
        if let Some(round) = self.confirm.begin() {
            ctx.actions.push(Action::Confirm { round, leadership: self.leadership });
        }
        if self.holds_back {
            return;
        }
        let Some(now) = self.now(ctx.at) else { return };
        let capped = engine.due_cap(now, limits::DUE_MAX);
        if capped < now {
            // Too many timers are due for one batch. Advance log time in steps with empty batches, so that no
            // command gets a lagging timestamp.
            if self.flights.is_empty() {
                self.propose(engine, ctx, capped, 0);
            }
            return;
        }
        while !self.collecting.is_empty() && self.flights.has_room() {
            let count = self.batch_len();
            #[cfg(feature = "planted")]
            flights::planted_order(&mut self.collecting.make_contiguous()[..count]);
            self.propose(engine, ctx, now, count);
        }
        if self.flights.is_empty() && self.tick_is_due(engine, now) {
            self.propose(engine, ctx, now, 0);
        }
    }

    /// Returns how many queued commands fit in one batch, at least one.
    fn batch_len(&self) -> usize {
        let mut weight = 0;
        let fits = self.collecting.iter().take_while(|item| {
            weight += entry::weight(&item.proposal.command);
            weight <= self.batch_max
        });
        fits.count().max(1)
    }

    fn tick_is_due(&self, engine: &Shard, now: LogTime) -> bool {
        engine
            .next_deadline()
            .is_some_and(|deadline| deadline <= now || now.since(self.proposed) >= TICK_EVERY)
    }

    /// Proposes the first `count` queued commands as one batch.
    fn propose(&mut self, engine: &Shard, ctx: &mut Context<'_, R>, now: LogTime, count: usize) {
        let nonce = self.flights.next_nonce();
        let (proposals, stakes): (Vec<Proposal>, Vec<Stake<R>>) =
            self.collecting.drain(..count).map(|item| (item.proposal, item.stake)).unzip();
        let arrivals: Vec<u64> = stakes.iter().map(|stake| stake.arrived).collect();
        ctx.dequeued(&arrivals);
        let commands = proposals.len();
        // Use the active rules version. Other nodes may not support this node's newest one yet.
        let batch = Arc::new(Numbered { nonce, batch: Batch { now, rules: engine.rules(), proposals } });
        let entry = Payload::of(&batch);
        self.proposed = now;
        self.flights.go(batch, stakes, ctx.at.micros);
        ctx.actions.push(Action::Propose { nonce, leadership: self.leadership, entry, commands });
    }

    /// Replies to expired waiters and drops expired commands that were not proposed yet.
    pub(super) fn expire(&mut self, ctx: &mut Context<'_, R>) {
        let Some(now) = self.now(ctx.at) else { return };
        let mut late = self.take_collected(|item| item.proposal.not_after < now);
        late.append(&mut self.parked.overdue(now));
        ctx.dequeued(&late.iter().map(|item| item.stake.arrived).collect::<Vec<_>>());
        for Item { proposal, stake } in late {
            self.forgo(&proposal, &stake);
            let waiters = self.waiters_of(&proposal, stake);
            waiters.into_iter().for_each(|waiter| ctx.reply(waiter.reply, Reply::NotDone(Obstacle::TooLate)));
        }
        for decision in self.confirm.overdue(now) {
            ctx.reply(decision.waiter.reply, Reply::NotDone(Obstacle::TooLate));
        }
        for waiter in self.flights.overdue(now).into_iter().chain(self.twins.overdue(now)) {
            ctx.reply(waiter.reply, Reply::Unknown);
        }
    }

    fn take_collected(&mut self, out: impl Fn(&Item<R>) -> bool) -> Vec<Item<R>> {
        if !self.collecting.iter().any(&out) {
            return Vec::new();
        }
        let (collected, rest): (Vec<Item<R>>, _) =
            std::mem::take(&mut self.collecting).into_iter().partition(out);
        self.collecting = rest.into();
        collected.iter().for_each(|item| self.give_back(&item.stake));
        collected
    }

    /// Ends the term. Waiters on in-flight batches get `Unknown`, and all others get `NotLeader`.
    pub(super) fn end(mut self, ctx: &mut Context<'_, R>) {
        let collected = self.take_collected(|_| true);
        for Item { proposal, stake } in collected.into_iter().chain(self.parked.drain()) {
            self.forgo(&proposal, &stake);
            let waiters = self.waiters_of(&proposal, stake);
            waiters
                .into_iter()
                .for_each(|waiter| ctx.reply(waiter.reply, Reply::NotDone(Obstacle::NotLeader)));
        }
        for decision in self.confirm.drain() {
            ctx.reply(decision.waiter.reply, Reply::NotDone(Obstacle::NotLeader));
        }
        for waiter in self.flights.drain().into_iter().chain(self.twins.drain()) {
            ctx.reply(waiter.reply, Reply::Unknown);
        }
    }
}
