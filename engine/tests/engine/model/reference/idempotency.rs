//! Idempotency records in the reference model, a simple shard implementation that tests compare with the real
//! one. For one day, a retry with the same idempotency key gets the recorded result.

use engine::access::AccessCommand;
use engine::{AccountName, BuyerId, Command, CommandSuccess, ScopedIdempotencyKey, ShardResponse};

use super::model_shard::ModelShard;
use super::records::{DAY_MS, IdempotencyRecord, add_millis};

/// The maximum number of idempotency records per buyer.
const IDEMPOTENCY_KEYS_PER_BUYER_MAX: usize = 1_000;

impl ModelShard {
    pub(crate) fn find_idempotency_record(
        &self,
        scoped_key: &ScopedIdempotencyKey,
    ) -> Option<&IdempotencyRecord> {
        self.idempotency_records.iter().find(|record| record.scoped_key == *scoped_key)
    }

    pub(crate) fn is_below_key_limit(&self, buyer: &BuyerId) -> bool {
        let records = self.idempotency_records.iter().filter(|record| record.buyer.as_ref() == Some(buyer));
        buyer.is_erased() || records.count() < IDEMPOTENCY_KEYS_PER_BUYER_MAX
    }

    /// Records a result under its idempotency key. If the buyer has reached the key limit, commands that end
    /// or confirm a reservation still execute, but their results are not recorded.
    pub(crate) fn record_result(
        &mut self,
        scoped_key: &ScopedIdempotencyKey,
        command: &Command,
        success: &CommandSuccess,
        response: &ShardResponse,
    ) {
        let buyer = match command {
            Command::Access(command) if self.is_state_machine_v3 => match &**command {
                AccessCommand::Join(buyer, _) | AccessCommand::Leave(buyer, _) => Some(buyer.clone()),
                _ => None,
            },
            _ => self.buyer_of(success),
        };
        if buyer.as_ref().is_some_and(|buyer| !self.is_below_key_limit(buyer)) {
            return self.edge_cases.push("result not recorded at the key limit".into());
        }
        if let Some(reservation) = reservation_id_of(success).and_then(|id| self.reservations.get_mut(&id))
            && !reservation.status.is_live()
        {
            reservation.retained_until = add_millis(self.now, DAY_MS);
        }
        self.idempotency_records.push(IdempotencyRecord {
            scoped_key: scoped_key.clone(),
            request: canonical_request(command),
            recorded_at: self.now,
            buyer,
            success: success.clone(),
            response: response.clone(),
        });
    }

    fn buyer_of(&self, success: &CommandSuccess) -> Option<BuyerId> {
        let order = match success {
            CommandSuccess::Refunded(id) | CommandSuccess::RefundStarted(id) => Some(self.refunds[id].order),
            _ => None,
        };
        let order_buyer = order.map(|id| self.orders[&id].buyer.clone());
        order_buyer.or_else(|| Some(self.reservations[&reservation_id_of(success)?].buyer.clone()))
    }
}

pub(crate) fn reservation_id_of(success: &CommandSuccess) -> Option<engine::ReservationId> {
    match success {
        CommandSuccess::Reserved(id)
        | CommandSuccess::Ordered(id)
        | CommandSuccess::Cancelled(id)
        | CommandSuccess::Confirmed(id)
        | CommandSuccess::CheckoutAbandoned(id)
        | CommandSuccess::CheckoutAbandonedAndExpired(id)
        | CommandSuccess::CheckedOut { reservation: id, .. }
        | CommandSuccess::PaymentStarted { reservation: id, .. } => Some(*id),
        CommandSuccess::Reservation(view) => Some(view.id),
        CommandSuccess::NoResponse
        | CommandSuccess::Returned(_)
        | CommandSuccess::SyncRequested(_)
        | CommandSuccess::Sale(_)
        | CommandSuccess::Order(_)
        | CommandSuccess::SignIn(_)
        | CommandSuccess::Quota(_)
        | CommandSuccess::CodeChange(_)
        | CommandSuccess::Gate(_)
        | CommandSuccess::GatePlace(_)
        | CommandSuccess::Account(_)
        | CommandSuccess::Product { .. }
        | CommandSuccess::Group(_)
        | CommandSuccess::Access(_)
        | CommandSuccess::Entry(_)
        | CommandSuccess::Adjusted(_)
        | CommandSuccess::Refunded(_)
        | CommandSuccess::RefundStarted(_) => None,
    }
}

/// Returns a form of the request for comparing retries. It omits the fields that the HTTP gateway adds:
/// generated ids, the payment provider account and the provider's amount limits.
pub(crate) fn canonical_request(command: &Command) -> Command {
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
    command
}
