//! Admission of requests on the leader, in arrival order.

use engine::command::{Cancel, Checkout, Confirm, Release};
use engine::{AHEAD, Command, Fingerprint, LogTime, Proposal, Query, Refusal, Shard};
use smallvec::{SmallVec, smallvec};

use super::clock::Moment;
use super::flights::{Item, Stake};
use super::gate;
use super::lead::Lead;
use super::message::Context;
use super::request::{Ask, Obstacle, Reply, Request};
use super::stats::Stage;
use super::twins::{Joined, Waiter};

/// Maximum number of commands waiting to be proposed.
const COLLECTED_MAX: usize = 100_000;

impl<R> Lead<R> {
    /// Admits `requests`, the first of which arrived at `arrived_at`.
    ///
    /// `is_confirmed` means that this node was confirmed as leader after the requests were made. Refusals and
    /// reads then need no further check, because the state includes everything acknowledged up to that point.
    pub(super) fn admit_all(
        &mut self,
        engine: &Shard,
        ctx: &mut Context<'_, R>,
        (arrived, confirmed): (u64, bool),
        requests: Vec<(Request, R)>,
    ) {
        let (count, waiting) = (requests.len(), self.backlog());
        self.arriving = arrived;
        // After a lost batch, this node may have been deposed without knowing it, and it no longer tracks
        // that batch's keys.
        self.is_confirmed = confirmed && !self.holds_back;
        self.collecting.reserve(count);
        let mut rest = requests.into_iter();
        while !rest.as_slice().is_empty() {
            let next = &rest.as_slice()[..rest.len().min(AHEAD)];
            // Check the term and deadline first, so that rejected requests skip the prefetch.
            let open: SmallVec<[Result<LogTime, Obstacle>; AHEAD]> =
                next.iter().map(|(request, _)| self.open_to(ctx.at, request)).collect();
            read_ahead(engine, next, &open);
            for (open, (request, reply)) in open.into_iter().zip(rest.by_ref()) {
                match open {
                    Ok(now) => self.admit(engine, ctx, request, now, reply),
                    Err(obstacle) => ctx.reply(reply, Reply::NotDone(obstacle)),
                }
            }
        }
        self.is_confirmed = false;
        // Requests that did not join the backlog were decided or are waiting on an in-flight key.
        let decided = count - (self.backlog() - waiting);
        ctx.passed(Stage::Queue, arrived, decided);
    }

    /// Returns the current log time if `request` is addressed to this ready leader and has not expired.
    fn open_to(&self, at: Moment, request: &Request) -> Result<LogTime, Obstacle> {
        let now = self.now(at).filter(|_| request.leadership == self.leadership);
        let now = now.ok_or(Obstacle::NotLeader)?;
        if request.not_after < now { Err(Obstacle::TooLate) } else { Ok(now) }
    }

    /// Answers, refuses, queues or parks `request`.
    fn admit(&mut self, engine: &Shard, ctx: &mut Context<'_, R>, request: Request, now: LogTime, reply: R) {
        let waiter = Waiter { reply, not_after: request.not_after };
        match request.ask {
            Ask::Query(query) => {
                let reply = match engine.query(&query) {
                    Ok(answer) => Reply::Done { answer, replayed: false },
                    Err(refusal) => Reply::Refused(refusal),
                };
                self.confirm(ctx, waiter, reply);
            }
            Ask::Command(..) if engine.secret().is_none() => {
                ctx.reply(waiter.reply, Reply::NotDone(Obstacle::NotLeader));
            }
            Ask::Command(command, key) if command.rules() > engine.rules() => {
                self.refuse(ctx, key.as_ref(), smallvec![waiter], &Refusal::NotReady);
            }
            Ask::Command(command, key) => {
                if let Some((waiter, pays)) =
                    self.pass(engine, ctx, &command, key.as_ref(), (now, request.sent_at), waiter)
                {
                    let proposal = Proposal { command, key, not_after: waiter.not_after };
                    self.take_in(engine, ctx, proposal, waiter, pays);
                }
            }
        }
    }

    /// Applies deduplication, the key fence and load shedding. If the command passes, returns the waiter and
    /// whether payment capacity was reserved for it.
    fn pass(
        &mut self,
        engine: &Shard,
        ctx: &mut Context<'_, R>,
        command: &Command,
        key: Option<&Fingerprint>,
        (now, sent_at): (LogTime, LogTime),
        waiter: Waiter<R>,
    ) -> Option<(Waiter<R>, bool)> {
        let waiter = match key {
            Some(key) => {
                let waiter = self.known(engine, ctx, key, waiter)?;
                if self.settled.covers(&key.scope, sent_at) {
                    self.turn_away(engine, ctx, command, key, waiter);
                    return None;
                }
                waiter
            }
            None => waiter,
        };
        let is_full = self.collecting.len() >= COLLECTED_MAX || self.parked.is_full();
        let pays = gate::wanted(engine, command, key.is_some(), now);
        if is_full || pays.is_some_and(|(account, within)| !self.gate.admits(account, within)) {
            ctx.reply(waiter.reply, Reply::NotDone(Obstacle::Overloaded));
            return None;
        }
        Some((waiter, pays.is_some()))
    }

    /// Queues a new command. An attempt is parked instead if it does not fit alongside pending claims, or if
    /// others are already parked for its product.
    ///
    /// A command with `has_payment_slot` is never refused here, because payment admission only considers
    /// commands that the state allows.
    fn take_in(
        &mut self,
        engine: &Shard,
        ctx: &mut Context<'_, R>,
        proposal: Proposal,
        waiter: Waiter<R>,
        pays: bool,
    ) {
        let Some(attempt) = proposal.command.attempt() else {
            if is_about_nothing(engine, &proposal.command) {
                return self.refuse(ctx, proposal.key.as_ref(), smallvec![waiter], &Refusal::NotFound);
            }
            let item = self.under_way(proposal, waiter, pays);
            return self.collect(item, None);
        };
        let product = &attempt.reserve.product;
        match engine.consider(attempt, proposal.key.is_some()) {
            Err(refusal) => self.refuse(ctx, proposal.key.as_ref(), smallvec![waiter], &refusal),
            Ok(room) if !self.parked.holds(product) && self.credit.allows(&room) => {
                let item = self.under_way(proposal, waiter, pays);
                self.collect(item, Some(room.claim));
            }
            Ok(_) => {
                let product = product.clone();
                let item = self.under_way(proposal, waiter, pays);
                self.parked.park(product, item);
            }
        }
    }

    /// Handles a key that is already recorded or in flight. Returns the waiter if the key is new.
    fn known(
        &mut self,
        engine: &Shard,
        ctx: &mut Context<'_, R>,
        key: &Fingerprint,
        waiter: Waiter<R>,
    ) -> Option<Waiter<R>> {
        match engine.recall(key) {
            Some(Ok(done)) => {
                ctx.reply(waiter.reply, Reply::Done { answer: engine.answer(&done), replayed: true });
                return None;
            }
            Some(Err(refusal)) => {
                self.confirm(ctx, waiter, Reply::Refused(refusal));
                return None;
            }
            None => {}
        }
        if !self.twins.knows(key) {
            return Some(waiter);
        }
        match self.twins.join(key, waiter) {
            Joined::First | Joined::Waits => {}
            Joined::Reused(waiter) => {
                self.confirm(ctx, waiter, Reply::Refused(Refusal::KeyReused));
            }
            Joined::Full(waiter) => ctx.reply(waiter.reply, Reply::NotDone(Obstacle::Overloaded)),
        }
        None
    }

    /// Rejects a send that a later send of the same key has, or may have, superseded.
    ///
    /// If the state refuses the attempt anyway, that refusal is returned. `Superseded` promises that no send
    /// of the key has taken effect so far, so it needs the same leadership check and fencing as a refusal.
    fn turn_away(
        &mut self,
        engine: &Shard,
        ctx: &mut Context<'_, R>,
        command: &Command,
        key: &Fingerprint,
        waiter: Waiter<R>,
    ) {
        match command.attempt().map(|attempt| engine.consider(attempt, true)) {
            Some(Err(refusal)) => self.refuse(ctx, Some(key), smallvec![waiter], &refusal),
            _ => self.settle(ctx, Some(key), smallvec![waiter], &Reply::NotDone(Obstacle::Settled)),
        }
    }

    /// Registers the waiter: under the proposal's key if it has one, otherwise in the proposal's metadata.
    fn under_way(&mut self, proposal: Proposal, waiter: Waiter<R>, pays: bool) -> Item<R> {
        let mut stake = Stake { waiter: None, claim: None, arrived: self.arriving, pays };
        match &proposal.key {
            Some(key) => {
                let joined = self.twins.join(key, waiter);
                debug_assert!(matches!(joined, Joined::First), "in-flight keys are deduplicated earlier");
            }
            None => stake.waiter = Some(waiter),
        }
        Item { proposal, stake }
    }
}

/// Prefetches the state that the valid commands in `requests` will access.
fn read_ahead<R>(engine: &Shard, requests: &[(Request, R)], open: &[Result<LogTime, Obstacle>]) {
    let commands = requests.iter().zip(open).filter_map(|((request, _), open)| match (&request.ask, open) {
        (Ask::Command(command, key), Ok(_)) => Some((command, key.as_ref())),
        _ => None,
    });
    engine.read_ahead(commands);
}

/// Returns whether `command` refers to a reservation or order that does not exist. Such commands are refused
/// like reads, so that made-up ids cannot fill the log.
fn is_about_nothing(engine: &Shard, command: &Command) -> bool {
    let query = match command {
        Command::Cancel(Cancel { reservation, .. })
        | Command::Checkout(Checkout { reservation, .. })
        | Command::Confirm(Confirm { reservation, .. })
        | Command::Release(Release { reservation, .. }) => Query::Reservation(*reservation, None),
        Command::Pay(pay) => Query::Reservation(pay.reservation, None),
        Command::Refund(refund) => Query::Order(refund.order, None),
        _ => return false,
    };
    matches!(engine.query(&query), Err(Refusal::NotFound))
}
