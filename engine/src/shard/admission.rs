//! Read-only checks that the leader runs before proposing. They share their rules with apply.

use super::Shard;
use super::commands::attempt;
use super::room::Room;
use crate::state::Slot;
use crate::state::memory::{Act, Record};
use crate::vocabulary::command::Attempt;
use crate::vocabulary::idempotency::Fingerprint;
use crate::vocabulary::limits::KEYS_PER_BUYER;
use crate::vocabulary::outcome::Done;
use crate::vocabulary::refusal::Refusal;
use crate::vocabulary::time::LogTime;

impl Shard {
    /// Looks up an idempotency key. Returns the original result, or [`Refusal::KeyReused`] if the key was
    /// used for a different request. In apply, that refusal ranks below invalid fields and unknown objects.
    /// The leader may return it immediately, because it is equally valid.
    pub fn recall(&self, key: &Fingerprint) -> Option<Result<Done, Refusal>> {
        let record = self.memory.find(&key.scope)?;
        let same = record.key.request == key.request;
        Some(if same { Ok(self.done_again(record)) } else { Err(Refusal::KeyReused) })
    }

    /// Checks a reservation attempt against the applied state and returns the remaining stock and quota.
    /// `has_key` means that the attempt has an idempotency key that is not recorded yet.
    ///
    /// # Errors
    /// Returns the refusal that the attempt would get even if all in-flight proposals failed.
    pub fn consider<'a>(&self, attempt: impl Into<Attempt<'a>>, has_key: bool) -> Result<Room, Refusal> {
        let attempt = attempt.into();
        let secret = self.secret.as_ref().ok_or(Refusal::NotReady)?;
        let buyer = attempt::find_buyer(self, secret, attempt.reserve, None);
        self.key_fits_buyer(has_key, buyer.slot)?;
        let product = attempt::find_product(self, secret, &attempt)?;
        attempt::admit(self, &attempt, product, buyer)
    }

    /// Refuses a new key if the buyer has reached the limit on idempotency records.
    pub(super) fn key_fits_buyer(&self, has_key: bool, buyer: Option<Slot>) -> Result<(), Refusal> {
        let keys = buyer.map_or(0, |buyer| self.buyers.keys(buyer));
        if has_key && keys >= KEYS_PER_BUYER { Err(Refusal::TooManyKeys) } else { Ok(()) }
    }

    /// Returns the next time at which a hold or payment times out, or a sale opens or closes. Retention sets
    /// no deadline, so an idle shard has none: expired records are purged by the next batch.
    pub fn next_deadline(&self) -> Option<LogTime> {
        let (hold, window) = (self.timers.first(), self.products.next_window());
        hold.into_iter().chain(window).min()
    }

    /// Returns the latest time up to `now` to which the shard can advance while about `max` timers of each
    /// kind fire. At least one instant is always included. Cost: O(max), or O(1) if nothing is due.
    pub fn due_cap(&self, now: LogTime, max: usize) -> LogTime {
        let is_due = |&(at, _): &(LogTime, usize)| at <= now;
        let holds = cap(self.timers.instants().take_while(is_due), max);
        let windows = cap(self.products.windows().map(|at| (at, 1)).take_while(is_due), max);
        let retained = self.timers.retained().map(|slot| (self.reservations.at(slot).kept_until(), 1));
        let retained = cap(retained.take_while(is_due), max);
        let records = self.memory.end_of_nth(max.saturating_sub(1));
        let rechecks = cap(self.agenda.ends().map(|at| (at, 1)).take_while(is_due), max);
        [holds, windows, retained, records, rechecks].into_iter().flatten().fold(now, LogTime::min)
    }

    fn done_again(&self, record: &Record) -> Done {
        let reservation = || self.reservations.at(record.subject);
        match record.act {
            Act::Reserved => Done::Reserved(reservation().id),
            Act::Ordered => Done::Ordered(reservation().id),
            Act::Cancelled => Done::Cancelled(reservation().id),
            Act::CheckedOut => {
                Done::CheckedOut { reservation: reservation().id, pay_by: reservation().release_by() }
            }
            Act::Confirmed => Done::Confirmed(reservation().id),
            Act::Released => Done::Released(reservation().id),
            Act::ReleasedToExpired => Done::ReleasedToExpired(reservation().id),
            Act::Refunded => Done::Refunded(self.refunds.at(record.subject).id),
            Act::PaymentBegun(attempt) => Done::PaymentBegun { reservation: reservation().id, attempt },
            Act::RefundBegun => Done::RefundBegun(self.refunds.at(record.subject).id),
            Act::Kept => self.memory.kept(record.subject).cloned().unwrap_or(Done::Internal),
        }
    }
}

/// Returns the instant at which the cumulative count reaches `max`.
fn cap(instants: impl Iterator<Item = (LogTime, usize)>, max: usize) -> Option<LogTime> {
    let mut due = 0_usize;
    let mut instants = instants.take(max.max(1));
    instants.find_map(|(at, count)| {
        due = due.saturating_add(count);
        (due >= max).then_some(at)
    })
}
