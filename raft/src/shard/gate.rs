//! Admission control for payments, based on the payment provider's rate limit.

use std::sync::Arc;

use engine::limits::PROVIDER_GRACE;
use engine::view::ReservationStatus;
use engine::{AccountName, Answer, Command, LogTime, Query, Shard, Span};

/// Admission control backed by this node's queue of provider calls.
pub trait Gate: Send + Sync {
    /// Tries to reserve capacity to serve a new payment on `account` within `timeout`.
    fn admits(&self, account: &AccountName, within: Span) -> bool;

    /// Releases the capacity reserved for a payment whose command had no effect.
    fn forgoes(&self, account: &AccountName);
}

/// Admits every payment. Used on nodes without a payment provider.
#[derive(Clone, Copy, Debug, Default)]
pub struct Open;

impl Gate for Open {
    fn admits(&self, _account: &AccountName, _within: Span) -> bool {
        true
    }

    fn forgoes(&self, _account: &AccountName) {}
}

/// Payment admission shared by all shards.
pub type SharedGate = Arc<dyn Gate>;

/// Returns the account that `command` pays through and the time until its units are released regardless of
/// the outcome. Queueing time does not count toward the payment's own timeout.
///
/// Returns `None` for other commands, for purchases that the engine would refuse and for reservations that
/// are not held. Those should be refused without reserving capacity or asking the client to retry.
pub(super) fn wanted<'c>(
    engine: &Shard,
    command: &'c Command,
    has_key: bool,
    now: LogTime,
) -> Option<(&'c AccountName, Span)> {
    let (account, left) = match command {
        Command::Pay(pay) => {
            let query = Query::Reservation(pay.reservation, pay.buyer.clone());
            let Ok(Answer::Reservation(reservation)) = engine.query(&query) else { return None };
            let payable = reservation.status == ReservationStatus::Held && now < reservation.expires_at;
            let until = payable.then(|| reservation.expires_at.after(PROVIDER_GRACE))?;
            (&pay.means.account, until.since(now))
        }
        Command::Purchase(purchase) => {
            engine.consider(command.attempt()?, has_key).ok()?;
            let hold = engine.product(&purchase.reserve.product)?.description.hold;
            (&purchase.means.account, Span(hold.0.saturating_add(PROVIDER_GRACE.0)))
        }
        _ => return None,
    };
    Some((account, left))
}

/// Returns the provider account of a payment command.
pub(super) fn account(command: &Command) -> Option<&AccountName> {
    match command {
        Command::Pay(pay) => Some(&pay.means.account),
        Command::Purchase(purchase) => Some(&purchase.means.account),
        _ => None,
    }
}
