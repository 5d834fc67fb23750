//! Admission control for payments, based on the payment provider's rate limit.

use std::sync::Arc;

use engine::limits::PROVIDER_GRACE;
use engine::view::ReservationStatus;
use engine::{AccountName, Command, LogDuration, LogTime, Query, Shard, ShardResponse};

/// Admission control backed by this node's queue of provider calls.
pub trait PaymentAdmission: Send + Sync {
    /// Tries to reserve capacity to serve a new payment on `account` within `timeout`.
    fn try_admit(&self, account: &AccountName, timeout: LogDuration) -> bool;

    /// Releases the capacity reserved for a payment whose command had no effect.
    fn release(&self, account: &AccountName);
}

/// Admits every payment. Used on nodes without a payment provider.
#[derive(Clone, Copy, Debug, Default)]
pub struct AdmitAll;

impl PaymentAdmission for AdmitAll {
    fn try_admit(&self, _account: &AccountName, _timeout: LogDuration) -> bool {
        true
    }

    fn release(&self, _account: &AccountName) {}
}

/// Payment admission shared by all shards.
pub type SharedPaymentAdmission = Arc<dyn PaymentAdmission>;

/// Returns the account that `command` pays through and the time until its units are released regardless of
/// the outcome. Queueing time does not count toward the payment's own timeout.
///
/// Returns `None` for other commands, for purchases that the engine would refuse and for reservations that
/// are not held. Those should be refused without reserving capacity or asking the client to retry.
pub(super) fn required_slot<'c>(
    engine: &Shard,
    command: &'c Command,
    has_key: bool,
    now: LogTime,
) -> Option<(&'c AccountName, LogDuration)> {
    let (account, remaining) = match command {
        Command::Pay(pay) => {
            let query = Query::Reservation(pay.reservation, pay.buyer.clone());
            let Ok(ShardResponse::Reservation(reservation)) = engine.query(&query) else { return None };
            let payable = reservation.status == ReservationStatus::Held && now < reservation.expires_at;
            let until = payable.then(|| reservation.expires_at.after(PROVIDER_GRACE))?;
            (&pay.params.account, until.since(now))
        }
        Command::Purchase(purchase) => {
            engine.check_attempt(command.attempt()?, has_key).ok()?;
            let hold = engine.product(&purchase.reserve.product)?.description.hold;
            (&purchase.params.account, LogDuration(hold.0.saturating_add(PROVIDER_GRACE.0)))
        }
        _ => return None,
    };
    Some((account, remaining))
}

/// Returns the provider account of a payment command.
pub(super) fn account(command: &Command) -> Option<&AccountName> {
    match command {
        Command::Pay(pay) => Some(&pay.params.account),
        Command::Purchase(purchase) => Some(&purchase.params.account),
        _ => None,
    }
}
