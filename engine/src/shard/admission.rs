//! Read-only checks that the leader runs before proposing a command. They share their code with
//! [`Shard::apply`].
//!
//! They see only the applied state. Apply repeats them, so passing them promises nothing: commands that are ahead in the
//! log can still take the units.

use super::Shard;
use super::shared::claims::Availability;
use super::shared::reservation_checks;
use crate::containers::StorageSlot;
use crate::state::idempotency::{IdempotencyRecord, ResultKind};
use crate::state::products::product::Product;
use crate::types::command::{Command, ReservationAttempt};
use crate::types::command_policy::{PaymentStart, RequiredObject};
use crate::types::limits::{IDEMPOTENCY_KEYS_PER_BUYER, PROVIDER_PAYMENT_GRACE};
use crate::types::view::ReservationStatus;
use crate::types::{
    AccountName, CommandSuccess, DurationMillis, Feature, IdempotencyFingerprint, Query, Refusal,
    ShardResponse, UnixMillis,
};

impl Shard {
    /// Returns the result recorded for an idempotency key, or [`Refusal::KeyReused`] if the key was used for
    /// a different request. The leader may return `KeyReused` without proposing the command. Applying the
    /// command might give another refusal first, such as an invalid field, but either answer is correct.
    #[inline(always)]
    pub fn lookup_idempotency_key(
        &self,
        key: &IdempotencyFingerprint,
    ) -> Option<Result<CommandSuccess, Refusal>> {
        let record = self.idempotency.find(&key.scope_hash)?;
        let is_same_request = record.key_fingerprint.request_hash == key.request_hash;
        Some(if is_same_request { Ok(self.recorded_result(record)) } else { Err(Refusal::KeyReused) })
    }

    /// Checks a request to reserve or purchase against the applied state. Returns the available stock and how
    /// much more the buyer may reserve. `has_idempotency_key` is true if the request has an idempotency key
    /// that is not recorded yet.
    pub fn check_reservation_attempt<'a>(
        &self,
        attempt: impl Into<ReservationAttempt<'a>>,
        has_idempotency_key: bool,
    ) -> Result<Availability, Refusal> {
        let attempt = attempt.into();
        let hash_key = self.hash_key.as_ref().ok_or(Refusal::NotReady)?;

        // The checks have the same order as in apply, so that an attempt gets the same refusal on either path.
        let buyer = reservation_checks::find_buyer(self, hash_key, attempt.reserve, None);
        self.check_buyer_idempotency_key_limit(has_idempotency_key, buyer.slot)?;
        let product = reservation_checks::find_product(self, hash_key, &attempt)?;
        reservation_checks::check_reservable(self, &attempt, product, buyer)
    }

    /// Returns the refusal that is true for every buyer without a trial code, if the product's sale has not opened or has
    /// no room for a unit. A product with lanes has none, because another lane may have units.
    pub fn refusal_for_everyone(&self, product: &str) -> Option<Refusal> {
        let slot = self.products.find(self.hash_key.as_ref()?, product)?;
        let product @ Product { lane: None, .. } = self.products.at(slot) else { return None };

        match reservation_checks::check_sale_open(self, slot) {
            Err(refusal @ Refusal::SaleNotStarted { .. }) => Some(refusal),
            Ok(()) => reservation_checks::check_room(product.room(), 1).err(),
            _ => None,
        }
    }

    /// Refuses a new idempotency key if the buyer already has the maximum number of recorded keys.
    pub(super) fn check_buyer_idempotency_key_limit(
        &self,
        has_idempotency_key: bool,
        buyer: Option<StorageSlot>,
    ) -> Result<(), Refusal> {
        let key_count = buyer.map_or(0, |buyer| self.buyers.idempotency_key_count(buyer));

        // The placeholder buyer is exempt from the limit, because it collects the keys of all buyers whose
        // personal data was erased, including the keys of their orders' refunds.
        let is_placeholder = |buyer| self.has(Feature::Erasure) && self.buyers.id(buyer).is_erased();

        if has_idempotency_key
            && key_count >= IDEMPOTENCY_KEYS_PER_BUYER
            && !buyer.is_some_and(is_placeholder)
        {
            Err(Refusal::TooManyKeys)
        } else {
            Ok(())
        }
    }

    /// Returns the next time at which a timer fires, or a queue, waitlist or draw has work to do. The
    /// deletion of old records does not count: it can wait for the next batch of commands, so an idle shard
    /// need not wake up.
    pub fn next_deadline(&self) -> Option<UnixMillis> {
        // Both are done in bounded steps, and only another batch takes the next ones.
        if self.recovery.is_resuming || self.has_due_cancellation_step() {
            return Some(self.now);
        }

        self.next_timer_deadline().into_iter().chain(self.access.next_step_time()).min()
    }

    /// Returns the next time at which a reservation or payment times out, or a sale opens or closes.
    pub(super) fn next_timer_deadline(&self) -> Option<UnixMillis> {
        let timeout = self.timers.next_deadline();
        let sale_change = self.products.next_sale_timer_at();
        // No hold expires on a paused shard. Its deadline would stay due, and the leader would propose empty batches
        // without end.
        timeout.filter(|_| !self.is_paused()).into_iter().chain(sale_change).min()
    }

    /// Returns a timestamp for the next batch of commands that limits how many timers fire at once. Applying
    /// a batch fires all timers that are due by its timestamp, except that rules 5 pace those of reservations.
    ///
    /// The result is `now`, or the first time at which `max_timers` timers of one kind are due, whichever is
    /// earlier. Timers with the same deadline always fire together, which can exceed the limit. The cost is
    /// O(max_timers), or O(1) if nothing is due.
    pub fn capped_batch_time(&self, now: UnixMillis, max_timers: usize) -> UnixMillis {
        // The grace period of restored payments starts at the time of a batch, which therefore must not lag.
        if self.is_paused() || self.recovery.awaits_init {
            return now;
        }

        let is_due = |&(time, _): &(UnixMillis, usize)| time <= now;
        // With paced expiry, apply itself limits the timers of reservations, so they need not hold back log time.
        let timeouts =
            self.timers.deadline_counts().take_while(|it| is_due(it) && !self.has(Feature::PacedExpiry));
        let timeout_cutoff = time_when_count_reaches(timeouts, max_timers);

        let sale_change_cutoff = time_when_count_reaches(
            self.products.scheduled_times().map(|time| (time, 1)).take_while(is_due),
            max_timers,
        );

        let purge_times =
            self.timers.retained_slots().map(|slot| (self.reservations.at(slot).retained_until(), 1));
        let purge_cutoff = time_when_count_reaches(purge_times.take_while(is_due), max_timers);

        let key_expiry_cutoff = self.idempotency.nth_expiry(max_timers.saturating_sub(1));
        let refund_poll_cutoff = time_when_count_reaches(
            self.pending_payment_tasks.refund_poll_expiries().map(|time| (time, 1)).take_while(is_due),
            max_timers,
        );

        [timeout_cutoff, sale_change_cutoff, purge_cutoff, key_expiry_cutoff, refund_poll_cutoff]
            .into_iter()
            .flatten()
            .fold(now, UnixMillis::min)
    }

    /// Rebuilds a result from the record's subject. Most keys store only a slot, which keeps their records small.
    fn recorded_result(&self, record: &IdempotencyRecord) -> CommandSuccess {
        let reservation = || self.reservations.at(record.subject);
        match record.kind {
            ResultKind::Reserved => CommandSuccess::Reserved(reservation().id),
            ResultKind::Ordered => CommandSuccess::Ordered(reservation().id),
            ResultKind::Cancelled => CommandSuccess::Cancelled(reservation().id),
            ResultKind::CheckedOut => CommandSuccess::CheckedOut {
                reservation: reservation().id,
                // A retry must get the original response, even if the hold's deadline was edited since.
                pay_by: reservation().before_edits(&self.products).confirm_by(),
            },
            ResultKind::Confirmed => CommandSuccess::Confirmed(reservation().id),
            ResultKind::CheckoutAbandoned => CommandSuccess::CheckoutAbandoned(reservation().id),
            ResultKind::CheckoutAbandonedAndExpired => {
                CommandSuccess::CheckoutAbandonedAndExpired(reservation().id)
            }
            ResultKind::Refunded => CommandSuccess::Refunded(self.refunds.at(record.subject).id),
            ResultKind::PaymentStarted(attempt) => {
                CommandSuccess::PaymentStarted { reservation: reservation().id, attempt }
            }
            ResultKind::RefundStarted => CommandSuccess::RefundStarted(self.refunds.at(record.subject).id),
            ResultKind::StoredInFull => {
                self.idempotency.stored_result(record.subject).cloned().unwrap_or(CommandSuccess::NoResponse)
            }
        }
    }

    /// Returns whether `command` targets a reservation, order or sign-in that does not exist. The leader refuses such a
    /// command without a log entry, so that made-up ids cost no writes.
    pub fn is_target_missing(&self, command: &Command) -> bool {
        let query = match command.policy().required_object {
            Some(RequiredObject::Reservation(id)) => Query::Reservation(id, None),
            Some(RequiredObject::Order(id)) => Query::Order(id, None),
            Some(RequiredObject::SignIn(id)) => return self.sign_ins.get(id).is_none(),
            None => return false,
        };
        matches!(self.query(&query), Err(Refusal::NotFound))
    }

    /// If `command` would start a payment, returns the payment provider account that it would use and the
    /// time left to finish the payment. The leader uses both to check that the account has capacity.
    ///
    /// Returns `None` if no payment would start, for example because the reservation is no longer held.
    pub fn payment_time_left<'c>(
        &self,
        command: &'c Command,
        has_idempotency_key: bool,
        now: UnixMillis,
    ) -> Option<(&'c AccountName, DurationMillis)> {
        let payment = command.policy().payment?;
        let remaining = match payment {
            PaymentStart::Pay(pay) => {
                let query = Query::Reservation(pay.reservation, pay.buyer.clone());
                let Ok(ShardResponse::Reservation(reservation)) = self.query(&query) else { return None };
                let is_payable =
                    reservation.status == ReservationStatus::Held && now < reservation.expires_at;
                is_payable.then(|| reservation.expires_at.after(PROVIDER_PAYMENT_GRACE))?.since(now)
            }
            PaymentStart::Purchase(purchase) => {
                self.check_reservation_attempt(command.reservation_attempt()?, has_idempotency_key).ok()?;
                let hold_duration = self.product(&purchase.reserve.product)?.terms.hold_duration;
                DurationMillis(hold_duration.0.saturating_add(PROVIDER_PAYMENT_GRACE.0))
            }
        };

        Some((payment.account(), remaining))
    }
}

/// Adds up the counts of the `(time, count)` pairs in order, and returns the time at which the sum reaches
/// `max`.
fn time_when_count_reaches(
    counts_by_time: impl Iterator<Item = (UnixMillis, usize)>,
    max: usize,
) -> Option<UnixMillis> {
    let mut total = 0_usize;
    let mut instants = counts_by_time.take(max.max(1));
    instants.find_map(|(time, count)| {
        total = total.saturating_add(count);
        (total >= max).then_some(time)
    })
}
