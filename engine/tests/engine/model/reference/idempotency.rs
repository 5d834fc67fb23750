//! Idempotency records: the result of a request with a key is replayed for a day.

use engine::{AccountName, BuyerId, Command, Done, IdempotencyScope, ShardResponse};

use super::records::{DAY, IdempotencyRecord, add_millis};
use super::shop::Shop;

/// The maximum number of idempotency records per buyer.
const KEYS_PER_BUYER: usize = 1_000;

impl Shop {
    pub(crate) fn lookup_key(&self, scope: &IdempotencyScope) -> Option<&IdempotencyRecord> {
        self.idempotency_records.iter().find(|record| record.scope == *scope)
    }

    pub(crate) fn is_below_key_limit(&self, buyer: &BuyerId) -> bool {
        let records = self.idempotency_records.iter().filter(|record| record.buyer.as_ref() == Some(buyer));
        buyer.is_erased() || records.count() < KEYS_PER_BUYER
    }

    /// Records a result under its key. If the buyer is at the key limit, the result is not recorded: commands
    /// that end or confirm a hold still execute at the limit.
    pub(crate) fn record_result(
        &mut self,
        scope: &IdempotencyScope,
        command: &Command,
        done: &Done,
        response: &ShardResponse,
    ) {
        let buyer = self.buyer_of(done);
        if buyer.as_ref().is_some_and(|buyer| !self.is_below_key_limit(buyer)) {
            return self.edge_cases.push("result not recorded at the key limit".into());
        }
        if let Some(reservation) = reservation_of(done).and_then(|id| self.reservations.get_mut(&id))
            && !reservation.status.is_live()
        {
            reservation.retained_until = add_millis(self.now, DAY);
        }
        self.idempotency_records.push(IdempotencyRecord {
            scope: scope.clone(),
            request: canonical_request(command),
            recorded_at: self.now,
            buyer,
            done: done.clone(),
            response: response.clone(),
        });
    }

    fn buyer_of(&self, done: &Done) -> Option<BuyerId> {
        let order = match done {
            Done::Refunded(id) | Done::RefundStarted(id) => Some(self.refunds[id].order),
            _ => None,
        };
        let order_buyer = order.map(|id| self.orders[&id].buyer.clone());
        order_buyer.or_else(|| Some(self.reservations[&reservation_of(done)?].buyer.clone()))
    }
}

pub(crate) fn reservation_of(done: &Done) -> Option<engine::ReservationId> {
    match done {
        Done::Reserved(id)
        | Done::Ordered(id)
        | Done::Cancelled(id)
        | Done::Confirmed(id)
        | Done::Released(id)
        | Done::ReleasedToExpired(id)
        | Done::CheckedOut { reservation: id, .. }
        | Done::PaymentStarted { reservation: id, .. } => Some(*id),
        Done::Reservation(view) => Some(view.id),
        Done::Internal
        | Done::Returned(_)
        | Done::SyncRequested(_)
        | Done::Product { .. }
        | Done::Group(_)
        | Done::Access(_)
        | Done::Entry(_)
        | Done::Adjusted(_)
        | Done::Refunded(_)
        | Done::RefundStarted(_) => None,
    }
}

/// Returns a request's canonical form, without the fields that the gateway adds: generated ids, and the
/// provider's account and limits.
pub(crate) fn canonical_request(command: &Command) -> String {
    let placeholder_account = || AccountName::new("any").expect("well formed");
    let mut command = command.clone();
    match &mut command {
        Command::Reserve(reserve) => (reserve.reservation, reserve.order) = Default::default(),
        Command::Purchase(purchase) => {
            purchase.params.account = placeholder_account();
            (purchase.reserve.reservation, purchase.reserve.order) = Default::default();
        }
        Command::Pay(pay) => (pay.order, pay.params.account) = (Default::default(), placeholder_account()),
        Command::Confirm(confirm) => confirm.order = Default::default(),
        Command::AdjustStock(adjust) => adjust.id = Default::default(),
        Command::ChangeStock(change) => change.id = Default::default(),
        Command::Refund(refund) => refund.id = Default::default(),
        Command::ReturnUnits(units) => units.id = Default::default(),
        Command::EditReservation(edit) => edit.provider_limits = None,
        _ => {}
    }
    format!("{command:?}")
}
