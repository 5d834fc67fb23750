//! Admits requests on a shard's leader, in arrival order. Each request is answered, refused, queued for the
//! next batch of proposals, or parked.
//!
//! A queued reservation request claims its units until it commits ([`super::stock_claims`]). A request that
//! needs claimed units is parked until the claim commits or fails ([`super::parked_requests`]). A request is
//! also parked if its lane has too few units ([`super::stock_lane_shortage`]).

use engine::{
    AttemptCheck, Command, IdempotencyFingerprint, PREFETCH_LOOKUP_COUNT, ProductId, Proposal, Refusal,
    Shard, ShardResponse, UncommittedStockClaim, UnixMillis,
};
use smallvec::SmallVec;

use super::LeaderState;
use super::inflight_batches::{PendingProposal, ProposalMeta};
use super::stock_lane_shortage::{is_lane_short, outgoing_claim};
use crate::replica::shard::duplicates::inflight_keys::{JoinResult, Waiter};
use crate::replica::shard::duplicates::late_payment_fence::late_payment;
use crate::replica::shard::message::CoreContext;
use crate::replica::shard::request::{LeaderReply, LeaderRequest, NotExecutedReason, SentAt, ShardOp};
use crate::replica::shard::stats::RequestStage;

/// Maximum number of commands waiting to be proposed.
const QUEUED_COMMANDS_MAX: usize = 100_000;

/// How a group of requests reached the leader.
#[derive(Clone, Copy)]
pub(crate) struct Arrival {
    /// When the first one arrived, in microseconds since boot.
    pub(crate) at_us: u64,
    /// Whether a quorum confirmed this node as leader after the requests were made. The state then includes every
    /// write that was acknowledged before the requests, so refusals and query results can be sent at once.
    pub(crate) is_leadership_confirmed: bool,
}

/// The result of [`LeaderState::check_load`].
enum Load {
    Admitted {
        /// Whether capacity for one payment is now reserved at the payment provider.
        has_payment_slot: bool,
    },
    Overloaded,
}

/// Where a new command waits.
enum Place {
    Queue(Option<UncommittedStockClaim>),
    /// Among the requests for this product's units.
    Parked(ProductId),
}

impl<R> LeaderState<R> {
    /// Admits `requests` in order.
    pub(crate) fn admit_all(
        &mut self,
        engine: &Shard,
        ctx: &mut CoreContext<'_, R>,
        arrival: Arrival,
        requests: Vec<(LeaderRequest, R)>,
    ) {
        let request_count = requests.len();
        let backlog_before = self.backlog_len();
        let now = self.now(ctx.clock_reading);
        self.current_arrived_at_us = arrival.at_us;
        self.refusals.check_overdue_timers(engine, now);

        // Ignore the confirmation just after Raft failed to commit a batch, because this node may have been
        // deposed without knowing it. The `duplicates` module says why the keys of that batch need no tracking.
        self.refusals.is_leadership_confirmed =
            arrival.is_leadership_confirmed && !self.pipeline.is_backing_off;

        let mut check = AttemptCheck::new(engine);
        let mut remaining_requests = requests.into_iter();
        while !remaining_requests.as_slice().is_empty() {
            // With a million buyers, each lookup of a buyer or key misses the CPU's cache. Starting those of several
            // requests together overlaps the waits.
            let window =
                &remaining_requests.as_slice()[..remaining_requests.len().min(PREFETCH_LOOKUP_COUNT)];
            let commands = window.iter().filter_map(|(request, _)| keyed_command(request));
            let mut buyer_hashes = engine.prefetch(commands).into_iter();

            for _ in 0..window.len() {
                // A request is large, so it is read in place and moved once.
                let (request, _) = &remaining_requests.as_slice()[0];
                let buyer_hash = keyed_command(request).and_then(|_| buyer_hashes.next()?);
                let validated = self.validate(now, request);
                let (request, reply_to) = remaining_requests.next().expect("it is in the window");
                match validated {
                    Ok(now) => self.admit(&mut check, ctx, request, buyer_hash, now, reply_to),
                    Err(reason) => ctx.reply(reply_to, LeaderReply::NotExecuted(reason)),
                }
            }
        }
        self.refusals.is_leadership_confirmed = false;

        // A request that was neither queued nor parked has been decided, or will get the result of an
        // in-flight duplicate.
        let decided_count = request_count - (self.backlog_len() - backlog_before);
        ctx.record_stage(RequestStage::Queue, arrival.at_us, decided_count);
    }

    /// Checks that this leader is ready, and that `request` is addressed to its term and has not expired.
    /// Returns the current time on the leader's clock.
    fn validate(
        &self,
        now: Option<UnixMillis>,
        request: &LeaderRequest,
    ) -> Result<UnixMillis, NotExecutedReason> {
        // The request's times come from the clock of the term that it names, and mean nothing in another.
        let now = now.filter(|_| request.leader_term == self.leader_term);
        let now = now.ok_or(NotExecutedReason::NotLeader)?;
        if request.not_after < now { Err(NotExecutedReason::Expired) } else { Ok(now) }
    }

    /// Answers, refuses, queues or parks `request`.
    fn admit(
        &mut self,
        check: &mut AttemptCheck<'_>,
        ctx: &mut CoreContext<'_, R>,
        request: LeaderRequest,
        buyer_hash: Option<u64>,
        now: UnixMillis,
        reply_to: R,
    ) {
        let engine = check.shard();
        let waiter = Waiter { reply_to, deadline: request.not_after, is_minimal: *request.is_minimal };
        if !engine.can_serve() {
            return ctx.reply(waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::NotLeader));
        }

        let (command, key) = match &request.op {
            // The other lanes would take this lane's stock as proof that the product is sold out.
            ShardOp::Query(engine::Query::Lane(_)) if self.refusals.has_overdue_timers() => {
                return ctx.reply(waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::Expired));
            }
            ShardOp::Query(query) => {
                return self.refusals.reply_when_confirmed(ctx, waiter, query_reply(engine.query(query)));
            }
            ShardOp::Command(command, key) => (command, key.as_ref()),
        };

        if command.required_state_machine_version() > engine.state_machine_version() {
            return self.refuse(ctx, key, SmallVec::from([waiter]), &Refusal::NotReady);
        }

        // A command on a queue, waitlist or draw may change nothing, for example if the buyer has already joined.
        // Such a command is answered like a query.
        if let (Command::Access(access_command), None) = (command.unrecorded(), key)
            && let Some(result) = engine.answer_without_log_entry(access_command)
        {
            return self.refusals.reply_when_confirmed(ctx, waiter, query_reply(result));
        }

        // Duplicates come before the load. A winner's retry must get its result even when the shard is overloaded.
        let Some(waiter) = self.check_duplicates(engine, ctx, command, key, request.sent_at, waiter) else {
            return;
        };
        let Load::Admitted { has_payment_slot } = self.check_load(engine, command, key, now) else {
            return ctx.reply(waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::Overloaded));
        };

        let place = match self.find_place(check, ctx, command, key.is_some(), buyer_hash) {
            Ok(place) => place,
            // Another lane serves this buyer and will decide the request, so do not record the idempotency
            // key as refused here.
            Err(refusal @ Refusal::WrongLane { .. }) => {
                return self.refuse(ctx, None, SmallVec::from([waiter]), &refusal);
            }
            Err(refusal) => return self.refuse(ctx, key, SmallVec::from([waiter]), &refusal),
        };
        let mut meta = self.register_waiter(key, waiter, has_payment_slot);

        // A command is large, so it stays in the request until here.
        let ShardOp::Command(command, key_fingerprint) = request.op else {
            unreachable!("a query has returned")
        };
        let proposal = Proposal { command, key_fingerprint, not_after: request.not_after };
        match place {
            Place::Queue(claim) => {
                meta.claim = claim;
                self.enqueue(proposal, meta);
            }
            Place::Parked(product) => self.parked_requests.park(product, PendingProposal { proposal, meta }),
        }
    }

    /// Handles a request that is a copy of another; see [`crate::replica::shard::duplicates`]. Returns the waiter if
    /// the command is new.
    fn check_duplicates(
        &mut self,
        engine: &Shard,
        ctx: &mut CoreContext<'_, R>,
        command: &Command,
        key: Option<&IdempotencyFingerprint>,
        sent_at: SentAt,
        waiter: Waiter<R>,
    ) -> Option<Waiter<R>> {
        let waiter = match key {
            Some(key) => {
                // The fence comes last. After an election it can cover an old request that was granted.
                let waiter = self.deduplicate(engine, ctx, command, key, waiter)?;
                let fence = &self.refusals.key_fence;
                let reading = ctx.clock_reading;
                let may_pass =
                    |now| fence.was_never_refused(engine, command, &key.scope_hash, sent_at, (now, reading));
                if fence.is_fenced(&key.scope_hash, sent_at) && !self.now(reading).is_some_and(may_pass) {
                    self.reject_fenced_request(engine, ctx, command, key, waiter);
                    return None;
                }
                waiter
            }
            None => waiter,
        };

        let fence = &self.refusals.key_fence;
        if late_payment(command).is_some_and(|confirm| fence.is_payment_fenced(engine, confirm, sent_at)) {
            let reply = LeaderReply::NotExecuted(NotExecutedReason::KeyFenced);
            self.fence_and_reply(ctx, key, SmallVec::from([waiter]), &reply);
            return None;
        }
        Some(waiter)
    }

    /// Decides whether the leader's queues, the nodes' memory and the payment provider have room for `command`.
    fn check_load(
        &self,
        engine: &Shard,
        command: &Command,
        key: Option<&IdempotencyFingerprint>,
        now: UnixMillis,
    ) -> Load {
        // During a memory shortage, shed only the reservation requests that would succeed. A refused request
        // uses no memory, so it gets its usual refusal.
        let would_succeed = |attempt| engine.check_reservation_attempt(attempt, key.is_some()).is_ok();
        let is_overloaded = self.pipeline.queued.proposals().len() >= QUEUED_COMMANDS_MAX
            || (self.parked_requests.is_full() && command.reservation_attempt().is_some())
            || (self.memory_allowance.is_used_up()
                && (command.reservation_attempt().is_some_and(would_succeed) || is_access_join(command)));
        if is_overloaded {
            return Load::Overloaded;
        }

        // The slot is taken last, so that no other check has to release it.
        match engine.payment_time_left(command, key.is_some(), now) {
            Some((account, timeout)) if !self.payment_admission.try_admit(account, timeout) => {
                Load::Overloaded
            }
            payment => Load::Admitted { has_payment_slot: payment.is_some() },
        }
    }

    /// A new command is queued. A reservation request is parked instead if uncommitted requests have claimed the
    /// units that it needs, if its lane is short of units, or if others are already parked for its product.
    ///
    /// A refusal here does not need to release a payment slot. Only commands that the shard's current state
    /// accepts get a slot, and this function refuses only commands that the same state rejects.
    fn find_place(
        &self,
        check: &mut AttemptCheck<'_>,
        ctx: &CoreContext<'_, R>,
        command: &Command,
        has_key: bool,
        buyer_hash: Option<u64>,
    ) -> Result<Place, Refusal> {
        let engine = check.shard();
        let Some(reservation_attempt) = command.reservation_attempt() else {
            if engine.is_target_missing(command) {
                return Err(Refusal::NotFound);
            }
            if has_key && let Command::Access(command) = command.unrecorded() {
                engine.answer_without_log_entry(command).transpose()?;
            }
            engine.check_draw_change(command, UnixMillis(ctx.clock_reading.wall_ms))?;
            return Ok(Place::Queue(outgoing_claim(engine, command)));
        };

        let product = &reservation_attempt.reserve.product;
        match check.check(reservation_attempt, has_key, buyer_hash) {
            Err(refusal) if !is_lane_short(engine, product, &refusal) => Err(refusal),
            // A request that fits must still not overtake one that is parked for the same units.
            Ok(availability)
                if (self.parked_requests.len() == 0
                    || !self.parked_requests.has_product(engine.competing_product(product)))
                    && self.stock_claims.allows(&availability) =>
            {
                Ok(Place::Queue(Some(availability.claim)))
            }
            // The units are claimed by commands that may yet fail, or another lane may have some.
            Ok(_) | Err(_) => Ok(Place::Parked(engine.competing_product(product).clone())),
        }
    }

    /// Handles an idempotency key that is already stored or in flight. Returns the waiter if the key is new.
    fn deduplicate(
        &mut self,
        engine: &Shard,
        ctx: &mut CoreContext<'_, R>,
        command: &Command,
        key: &IdempotencyFingerprint,
        waiter: Waiter<R>,
    ) -> Option<Waiter<R>> {
        match engine.lookup_idempotency_key(key) {
            // A stored result is committed, so even a deposed leader may send it.
            Some(Ok(result)) => {
                ctx.reply(
                    waiter.reply_to,
                    LeaderReply::Done { response: engine.response(&result), replayed: true },
                );
                return None;
            }
            Some(Err(refusal)) => {
                self.refusals.reply_when_confirmed(ctx, waiter, LeaderReply::Refused(refusal));
                return None;
            }
            None => {}
        }

        if !self.inflight_keys.contains(&key.scope_hash) {
            return Some(waiter);
        }
        match self.inflight_keys.join(key, waiter) {
            JoinResult::First | JoinResult::Joined => self.record_duplicate(engine, command, key),
            JoinResult::KeyReused(waiter) => {
                self.refusals.reply_when_confirmed(ctx, waiter, LeaderReply::Refused(Refusal::KeyReused));
            }
            JoinResult::Full(waiter) => {
                ctx.reply(waiter.reply_to, LeaderReply::NotExecuted(NotExecutedReason::Overloaded))
            }
        }
        None
    }

    /// Rejects a delayed request whose idempotency key was, or may have been, refused since it was sent.
    ///
    /// If the shard's state refuses the request anyway, the reply is that refusal. Otherwise the reply is
    /// `KeyFenced`, which promises that no request with the key has taken effect so far. Before it sends
    /// that reply, the leader fences the key (rejects all requests with it that were sent earlier) and
    /// confirms its leadership.
    ///
    /// The reply is never `WrongLane`, which would redirect the request to the lane that serves the buyer.
    /// That lane does not know which keys this shard has refused, for example before the product existed. It
    /// could therefore accept a request that the client has already seen refused.
    fn reject_fenced_request(
        &mut self,
        engine: &Shard,
        ctx: &mut CoreContext<'_, R>,
        command: &Command,
        key: &IdempotencyFingerprint,
        waiter: Waiter<R>,
    ) {
        debug_assert!(
            !self.inflight_keys.contains(&key.scope_hash),
            "the reply promises that no copy takes effect"
        );

        match command
            .reservation_attempt()
            .map(|attempt| (attempt.reserve, engine.check_reservation_attempt(attempt, true)))
        {
            Some((reserve, Err(refusal)))
                if !is_lane_short(engine, &reserve.product, &refusal)
                    && !matches!(refusal, Refusal::WrongLane { .. }) =>
            {
                self.refuse(ctx, Some(key), SmallVec::from([waiter]), &refusal);
            }
            _ => self.fence_and_reply(
                ctx,
                Some(key),
                SmallVec::from([waiter]),
                &LeaderReply::NotExecuted(NotExecutedReason::KeyFenced),
            ),
        }
    }

    /// Stores the waiter under the proposal's idempotency key, or in the proposal's metadata if it has no
    /// key.
    #[inline(always)]
    fn register_waiter(
        &mut self,
        key: Option<&IdempotencyFingerprint>,
        waiter: Waiter<R>,
        has_payment_slot: bool,
    ) -> ProposalMeta<R> {
        let mut meta = ProposalMeta {
            waiter: None,
            claim: None,
            arrived_at_us: self.current_arrived_at_us,
            has_payment_slot,
        };
        match key {
            Some(key) => {
                let join_result = self.inflight_keys.join(key, waiter);
                debug_assert!(
                    matches!(join_result, JoinResult::First),
                    "in-flight keys are deduplicated earlier"
                );
            }
            None => meta.waiter = Some(waiter),
        }
        meta
    }
}

fn query_reply(result: Result<ShardResponse, Refusal>) -> LeaderReply {
    result.map_or_else(LeaderReply::Refused, |response| LeaderReply::Done { response, replayed: false })
}

/// Returns whether `command` adds a buyer to a queue, waitlist or draw.
fn is_access_join(command: &Command) -> bool {
    matches!(command, Command::Access(list_command) if list_command.is_join())
}

fn keyed_command(request: &LeaderRequest) -> Option<(&Command, Option<&[u8; 16]>)> {
    match &request.op {
        ShardOp::Command(command, key) => Some((command, key.as_ref().map(|key| &key.scope_hash))),
        ShardOp::Query(_) => None,
    }
}
