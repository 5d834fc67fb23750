//! Lists the open alarms: payments that need an operator's attention.

use bincode::{Decode, Encode};

use super::CappedList;
use crate::codec::OmittedIfDefault;
use crate::state::orders::order::Order;
use crate::state::orders::saga::Saga;
use crate::types::view::{AlarmCounts, AlarmCountsExtension};
use crate::types::{IntentId, ProductId, ReservationId};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct OpenAlarm {
    pub reservation: ReservationId,
    /// The payment attempt number, starting at 1.
    pub attempt: u8,
    pub product: ProductId,
    /// The provider's payment intent.
    pub intent: Option<IntentId>,
}

/// The open alarms for each kind in [`AlarmCounts`]. A payment can appear in several lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct OpenAlarms {
    /// Orders with an open dispute.
    pub disputed: OmittedIfDefault<CappedList<OpenAlarm>>,
    /// Payments whose reserved units were released, although the provider has not confirmed that the payment
    /// intent is cancelled.
    pub unsettled: CappedList<OpenAlarm>,
    pub extension: OpenAlarmsExtension,
    /// Payments that were captured although they should have been cancelled, and are not yet refunded.
    pub compensating: CappedList<OpenAlarm>,
    /// Orders whose capture failed.
    pub capture_failed: CappedList<OpenAlarm>,
    /// Orders with a failed refund that staff have neither repeated nor cleared.
    pub refund_returned: CappedList<OpenAlarm>,
}

crate::extension! {
    pub struct OpenAlarmsExtension {
        /// The payment of each refund whose outcome is unknown.
        1 => pub refund_unknown: CappedList<OpenAlarm>,
    }
}

impl OpenAlarm {
    /// Returns `None` unless the provider took the order's payment.
    pub(super) fn for_order(order: &Order, product: &ProductId) -> Option<OpenAlarm> {
        let payment = order.provider_payment.as_ref()?;
        Some(OpenAlarm {
            reservation: order.reservation,
            attempt: payment.attempt_number,
            product: product.clone(),
            intent: Some(payment.intent.clone()),
        })
    }
}

impl OpenAlarms {
    pub fn counts(&self) -> AlarmCounts {
        AlarmCounts {
            disputed: OmittedIfDefault(self.disputed.count),
            unsettled: self.unsettled.count,
            extension: AlarmCountsExtension { refund_unknown: self.extension.refund_unknown.count },
            compensating: self.compensating.count,
            capture_failed: self.capture_failed.count,
            refund_returned: self.refund_returned.count,
        }
    }

    /// Adds the alarms of another shard.
    pub fn append(&mut self, other: OpenAlarms) {
        self.disputed.0.append(other.disputed.0);
        self.unsettled.append(other.unsettled);
        self.extension.refund_unknown.append(other.extension.refund_unknown);
        self.compensating.append(other.compensating);
        self.capture_failed.append(other.capture_failed);
        self.refund_returned.append(other.refund_returned);
    }

    /// Adds one alarm if the order has an open dispute, and one if it has an unpaid refund.
    pub(super) fn add_order_alarms(&mut self, order: &Order, product: &ProductId) {
        let kinds = [
            (order.has_unpaid_refund(), &mut self.refund_returned),
            (order.has_open_dispute(), &mut self.disputed.0),
        ];
        for (_, alarms) in kinds.into_iter().filter(|(is_open, _)| *is_open) {
            if let Some(alarm) = OpenAlarm::for_order(order, product) {
                alarms.add(alarm);
            }
        }
    }

    pub(super) fn add_saga_alarms(&mut self, saga: &Saga, product: &ProductId) {
        for (attempt, payment) in saga.numbered_attempts() {
            // Disputes and failed refunds are left to `add_order_alarms`. They can outlast the payment saga,
            // and the order is kept longer than the saga.
            let AlarmCounts { unsettled, compensating, capture_failed, .. } = payment.alarms();
            let kinds = [
                (unsettled, &mut self.unsettled),
                (compensating, &mut self.compensating),
                (capture_failed, &mut self.capture_failed),
            ];
            for (_, alarms) in kinds.into_iter().filter(|(count, _)| *count > 0) {
                let product = product.clone();
                let intent = payment.intent.clone();
                alarms.add(OpenAlarm { reservation: saga.reservation, attempt, product, intent });
            }
        }
    }
}
