//! Read-only checks that the leader runs before proposing a command. They share their code with
//! [`Shard::apply`]. An [`ReservationAttempt`] is a request to reserve or purchase.

use super::Shard;
use super::commands::attempt::{self, Availability};
use crate::state::StorageSlot;
use crate::state::idempotency::{IdempotencyRecord, ResultKind};
use crate::types::command::{Command, ReservationAttempt};
use crate::types::limits::{IDEMPOTENCY_KEYS_PER_BUYER, PROVIDER_PAYMENT_GRACE};
use crate::types::policy::{PaymentStart, TargetObject};
use crate::types::view::ReservationStatus;
use crate::types::{
    AccountName, CommandSuccess, DurationMillis, INITIAL_STATE_MACHINE_VERSION, IdempotencyFingerprint,
    Query, Refusal, ShardResponse, UnixMillis,
};

impl Shard {
    /// Returns the result recorded for an idempotency key, or [`Refusal::KeyReused`] if the key was used for
    /// a different request. The leader may return that refusal at once. Applying the command might find an
    /// invalid field or an unknown object first, but either refusal is correct.
    pub fn lookup_idempotency_key(
        &self,
        key: &IdempotencyFingerprint,
    ) -> Option<Result<CommandSuccess, Refusal>> {
        let record = self.idempotency.find(&key.scope_hash)?;
        let is_same_request = record.key.request_hash == key.request_hash;
        Some(if is_same_request { Ok(self.recorded_result(record)) } else { Err(Refusal::KeyReused) })
    }

    /// Checks a reservation request against the applied state. Returns the available stock and how much more
    /// the buyer may reserve. `has_key` means that the request has an idempotency key that is not recorded
    /// yet.
    pub fn check_attempt<'a>(
        &self,
        attempt: impl Into<ReservationAttempt<'a>>,
        has_key: bool,
    ) -> Result<Availability, Refusal> {
        let attempt = attempt.into();
        let secret = self.secret.as_ref().ok_or(Refusal::NotReady)?;
        let buyer = attempt::find_buyer(self, secret, attempt.reserve, None);
        self.check_buyer_key_limit(has_key, buyer.slot)?;
        let product = attempt::find_product(self, secret, &attempt)?;
        attempt::check_reservable(self, &attempt, product, buyer)
    }

    /// Refuses a new key if the buyer has reached the limit on idempotency records.
    pub(super) fn check_buyer_key_limit(
        &self,
        has_key: bool,
        buyer: Option<StorageSlot>,
    ) -> Result<(), Refusal> {
        let key_count = buyer.map_or(0, |buyer| self.buyers.idempotency_key_count(buyer));
        // One placeholder buyer replaces all erased buyers. It is exempt from the limit, because it owns all
        // their keys and the keys of all refunds of their orders.
        let is_placeholder = |buyer| {
            self.state_machine_version > INITIAL_STATE_MACHINE_VERSION && self.buyers.id(buyer).is_erased()
        };
        if has_key && key_count >= IDEMPOTENCY_KEYS_PER_BUYER && !buyer.is_some_and(is_placeholder) {
            Err(Refusal::TooManyKeys)
        } else {
            Ok(())
        }
    }

    /// Returns the next time at which a timer fires, or a queue, waitlist or draw (lottery) has work to do.
    /// Purges of old records do not count: they can wait for the next batch, so an idle shard need not wake
    /// up.
    pub fn next_deadline(&self) -> Option<UnixMillis> {
        self.next_timer().into_iter().chain(self.waiting_lists.next_step_time()).min()
    }

    /// Returns the next time at which a reservation or payment times out, or a sale opens or closes.
    pub(super) fn next_timer(&self) -> Option<UnixMillis> {
        let (timeout, sale_change) = (self.timers.next_deadline(), self.products.next_scheduled_time());
        timeout.into_iter().chain(sale_change).min()
    }

    /// Returns a timestamp for the next batch that limits how many timers the batch fires. It is `now`, or
    /// the earliest time at which `max_timers` timers of one kind are due if that is sooner. Timers with the
    /// same deadline always fire together, which can exceed the limit. Cost: O(max_timers), or O(1) if
    /// nothing is due.
    pub fn capped_batch_time(&self, now: UnixMillis, max_timers: usize) -> UnixMillis {
        let is_due = |&(time, _): &(UnixMillis, usize)| time <= now;
        let timeouts = time_when_count_reaches(self.timers.deadline_counts().take_while(is_due), max_timers);
        let sale_changes = time_when_count_reaches(
            self.products.scheduled_times().map(|time| (time, 1)).take_while(is_due),
            max_timers,
        );
        let purge_times =
            self.timers.retained_slots().map(|slot| (self.reservations.at(slot).retained_until(), 1));
        let purge_times = time_when_count_reaches(purge_times.take_while(is_due), max_timers);
        let key_expiries = self.idempotency.nth_expiry(max_timers.saturating_sub(1));
        let recheck_ends = time_when_count_reaches(
            self.pending_tasks.refund_poll_expiries().map(|time| (time, 1)).take_while(is_due),
            max_timers,
        );
        [timeouts, sale_changes, purge_times, key_expiries, recheck_ends]
            .into_iter()
            .flatten()
            .fold(now, UnixMillis::min)
    }

    fn recorded_result(&self, record: &IdempotencyRecord) -> CommandSuccess {
        let reservation = || self.reservations.at(record.subject);
        match record.kind {
            ResultKind::Reserved => CommandSuccess::Reserved(reservation().id),
            ResultKind::Ordered => CommandSuccess::Ordered(reservation().id),
            ResultKind::Cancelled => CommandSuccess::Cancelled(reservation().id),
            ResultKind::CheckedOut => CommandSuccess::CheckedOut {
                reservation: reservation().id,
                pay_by: reservation().before_edits().confirm_by(),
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
            ResultKind::Stored => {
                self.idempotency.stored_result(record.subject).cloned().unwrap_or(CommandSuccess::Internal)
            }
        }
    }

    /// Returns whether the reservation or order that `command` changes does not exist.
    pub fn is_target_missing(&self, command: &Command) -> bool {
        let query = match command.policy().target {
            Some(TargetObject::Reservation(id)) => Query::Reservation(id, None),
            Some(TargetObject::Order(id)) => Query::Order(id, None),
            None => return false,
        };
        matches!(self.query(&query), Err(Refusal::NotFound))
    }

    /// Returns the provider account of the payment that `command` would start, and the time left to finish
    /// it.
    ///
    /// Returns `None` if the command would start no payment, for example because its reservation is not held.
    /// The leader then need not check that the account has capacity.
    pub fn payment_time_left<'c>(
        &self,
        command: &'c Command,
        has_key: bool,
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
                self.check_attempt(command.reservation_attempt()?, has_key).ok()?;
                let hold = self.product(&purchase.reserve.product)?.terms.hold_duration;
                DurationMillis(hold.0.saturating_add(PROVIDER_PAYMENT_GRACE.0))
            }
        };
        Some((payment.account(), remaining))
    }
}

/// Returns the first time at which the running total of the counts reaches `max`.
fn time_when_count_reaches(
    instants: impl Iterator<Item = (UnixMillis, usize)>,
    max: usize,
) -> Option<UnixMillis> {
    let mut total = 0_usize;
    let mut instants = instants.take(max.max(1));
    instants.find_map(|(time, count)| {
        total = total.saturating_add(count);
        (total >= max).then_some(time)
    })
}
