//! The model's records.

use engine::view::{Capture, RefundStatus, ReservationStatus};
use engine::{
    Answer, BuyerId, DeclineCode, Description, Details, Done, IntentId, LogTime, Metadata, Money, OrderId,
    PaymentReference, ProductId, ProviderEventId, ProviderRefundId, Reference, ReservationId, Scope, Sku,
};

use super::spans::{DAY, GRACE, later};
use super::tries::Try;

pub(crate) struct Product {
    pub(crate) description: Description,
    pub(crate) details: Details,
    pub(crate) revision: u64,
    /// The initial stock plus all adjustments.
    pub(crate) total: u64,
    pub(crate) paused: bool,
    pub(crate) archived: bool,
    pub(crate) created_at: LogTime,
}

pub(crate) struct Reservation {
    pub(crate) product: ProductId,
    pub(crate) buyer: BuyerId,
    pub(crate) quantity: u32,
    pub(crate) price: Money,
    pub(crate) metadata: Metadata,
    pub(crate) reference: Option<Reference>,
    pub(crate) status: ReservationStatus,
    pub(crate) created_at: LogTime,
    pub(crate) expires_at: LogTime,
    pub(crate) order: Option<OrderId>,
    pub(crate) tries: Vec<Try>,
    pub(crate) seen: Vec<ProviderEventId>,
    /// The time at which a final reservation is purged.
    pub(crate) kept_until: LogTime,
}

pub(crate) struct Order {
    pub(crate) reservation: ReservationId,
    pub(crate) product: ProductId,
    pub(crate) buyer: BuyerId,
    pub(crate) quantity: u32,
    pub(crate) price: Money,
    pub(crate) metadata: Metadata,
    pub(crate) reference: Option<Reference>,
    pub(crate) sku: Option<Sku>,
    pub(crate) paid: Paid,
    /// Whether the capture failed.
    pub(crate) cancelled: bool,
    /// Whether its units went back on sale.
    pub(crate) returned: bool,
    /// Whether the units go back on sale once the order is fully refunded.
    pub(crate) restocks: bool,
    pub(crate) created_at: LogTime,
}

/// How an order was paid.
#[derive(Clone)]
pub(crate) enum Paid {
    Nothing,
    Outside(PaymentReference),
    Provider { intent: IntentId, attempt: u8, capture: Capture },
}

pub(crate) struct Refund {
    pub(crate) order: OrderId,
    pub(crate) amount: u64,
    pub(crate) restock: bool,
    pub(crate) status: RefundStatus,
    /// Whether the refund ever succeeded, even if it failed later.
    pub(crate) arrived: bool,
    pub(crate) error: Option<DeclineCode>,
    pub(crate) made: Option<ProviderRefundId>,
    pub(crate) created_at: LogTime,
}

impl Reservation {
    /// Returns the final deadline for any payment, external or through the provider.
    pub(crate) fn release_by(&self) -> LogTime {
        later(self.expires_at, GRACE)
    }

    /// Returns the time of the next timeout, if any.
    pub(crate) fn ends_at(&self) -> Option<LogTime> {
        match self.status {
            ReservationStatus::Held => Some(self.expires_at),
            ReservationStatus::Paying => match self.tries.last() {
                Some(last) if last.stage.is_active() => Some(last.pay_by(self.release_by())),
                _ => Some(self.release_by()),
            },
            _ => None,
        }
    }
}

/// The stored result for one idempotency key.
pub(crate) struct Remembered {
    pub(crate) scope: Scope,
    /// The request in canonical form.
    pub(crate) meaning: String,
    pub(crate) at: LogTime,
    /// The buyer whose key limit the record counts against, or `None` for an operator's request.
    pub(crate) buyer: Option<BuyerId>,
    pub(crate) done: Done,
    pub(crate) answer: Answer,
}

impl Remembered {
    pub(crate) fn ends_at(&self) -> LogTime {
        later(self.at, DAY)
    }
}
