//! The model's records.

use engine::view::{CaptureStatus, RefundStatus, ReservationStatus};
use engine::{
    BuyerId, DeclineCode, Description, Details, Done, IdempotencyScope, IntentId, LogTime, Metadata, Money,
    OrderId, PaymentReference, ProductId, ProviderEventId, ProviderRefundId, Reference, ReservationId,
    ShardResponse, Sku,
};

use super::durations::{DAY, PAYMENT_GRACE, add_millis};
use super::payment_attempt::PaymentAttempt;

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
    pub(crate) attempts: Vec<PaymentAttempt>,
    pub(crate) seen_events: Vec<ProviderEventId>,
    /// The time at which a final reservation is purged.
    pub(crate) retained_until: LogTime,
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
    pub(crate) payment: OrderPayment,
    /// Whether the capture failed.
    pub(crate) cancelled: bool,
    /// Whether its units went back on sale.
    pub(crate) is_restocked: bool,
    /// Whether the units go back on sale once the order is fully refunded.
    pub(crate) wants_restock: bool,
    pub(crate) created_at: LogTime,
}

/// How an order was paid.
#[derive(Clone)]
pub(crate) enum OrderPayment {
    Free,
    External(PaymentReference),
    Provider { intent: IntentId, attempt: u8, capture: CaptureStatus },
}

pub(crate) struct Refund {
    pub(crate) order: OrderId,
    pub(crate) amount: u64,
    pub(crate) restock: bool,
    pub(crate) status: RefundStatus,
    /// Whether the refund ever succeeded, even if it failed later.
    pub(crate) has_succeeded: bool,
    pub(crate) error: Option<DeclineCode>,
    pub(crate) provider_id: Option<ProviderRefundId>,
    pub(crate) created_at: LogTime,
}

impl Reservation {
    /// Returns the final deadline for any payment, external or through the provider.
    pub(crate) fn release_by(&self) -> LogTime {
        add_millis(self.expires_at, PAYMENT_GRACE)
    }

    /// Returns the time of the next timeout, if any.
    pub(crate) fn deadline(&self) -> Option<LogTime> {
        match self.status {
            ReservationStatus::Held => Some(self.expires_at),
            ReservationStatus::Paying => match self.attempts.last() {
                Some(last) if last.stage.is_active() => Some(last.pay_by(self.release_by())),
                _ => Some(self.release_by()),
            },
            _ => None,
        }
    }
}

/// The stored result for one idempotency key.
pub(crate) struct IdempotencyRecord {
    pub(crate) scope: IdempotencyScope,
    /// The request in canonical form.
    pub(crate) request: String,
    pub(crate) at: LogTime,
    /// The buyer whose key limit the record counts against, or `None` for an operator's request.
    pub(crate) buyer: Option<BuyerId>,
    pub(crate) done: Done,
    pub(crate) response: ShardResponse,
}

impl IdempotencyRecord {
    pub(crate) fn expires_at(&self) -> LogTime {
        add_millis(self.at, DAY)
    }
}
