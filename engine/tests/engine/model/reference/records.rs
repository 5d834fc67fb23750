//! The records and timeouts of the reference model, a simplified engine that tests compare with the real one.

use engine::view::{CaptureStatus, Dispute, PaymentError, PaymentStatus, RefundStatus, ReservationStatus};
use engine::{
    BuyerId, Command, CommandSuccess, ExtraChargeLine, IntentId, MerchantReference, Metadata, Money,
    NextAction, OrderId, PaymentReference, ProductDetails, ProductId, ProviderErrorCode, ProviderEventId,
    ProviderRefundId, ReservationId, SaleTerms, ScopedIdempotencyKey, ShardResponse, Sku, UnixMillis,
};

/// How long idempotency records and finished reservations are kept.
pub(crate) const DAY_MS: u64 = 24 * 3_600_000;
/// How long a started payment may continue after its hold expires.
pub(crate) const PAYMENT_GRACE_MS: u64 = 15 * 60_000;
/// How long a payment may take after its first request to the provider.
pub(crate) const PAYMENT_WINDOW_MS: u64 = 120_000;
/// Extra time after a payment's deadline for one last check of whether the provider authorized the payment.
const FINAL_CHECK_GRACE_MS: u64 = 30_000;
/// A payment that took money without creating an order is refunded. This is how long that refund is still
/// polled after it succeeds, because the buyer's bank can still reject it.
pub(crate) const REFUND_RECHECK_PERIOD_MS: u64 = 30 * DAY_MS;

pub(crate) fn add_millis(at: UnixMillis, millis: u64) -> UnixMillis {
    UnixMillis(at.0 + millis)
}

pub(crate) struct Product {
    pub(crate) terms: SaleTerms,
    pub(crate) details: ProductDetails,
    pub(crate) revision: u64,
    /// The initial stock plus all adjustments.
    pub(crate) total_units: u64,
    pub(crate) is_paused: bool,
    pub(crate) is_archived: bool,
    pub(crate) archived_at: Option<UnixMillis>,
    pub(crate) created_at: UnixMillis,
}

pub(crate) struct Reservation {
    pub(crate) product: ProductId,
    pub(crate) buyer: BuyerId,
    pub(crate) quantity: u32,
    pub(crate) unit_price: u64,
    pub(crate) extra_charges: Option<Vec<ExtraChargeLine>>,
    /// The total price, including `extra_charges`.
    pub(crate) price: Money,
    pub(crate) is_edited: bool,
    pub(crate) metadata: Metadata,
    pub(crate) reference: Option<MerchantReference>,
    pub(crate) status: ReservationStatus,
    pub(crate) created_at: UnixMillis,
    pub(crate) expires_at: UnixMillis,
    pub(crate) order: Option<OrderId>,
    pub(crate) payment_attempts: Vec<PaymentAttempt>,
    /// Whether it has returned to `Held` under rules 6.
    pub(crate) was_paying: bool,
    pub(crate) recent_webhook_event_ids: Vec<ProviderEventId>,
    /// The time at which the reservation is purged, once its status is final.
    pub(crate) retained_until: UnixMillis,
}

#[derive(Debug)]
pub(crate) struct Order {
    pub(crate) reservation: ReservationId,
    pub(crate) product: ProductId,
    pub(crate) buyer: BuyerId,
    pub(crate) quantity: u32,
    pub(crate) price: Money,
    pub(crate) metadata: Metadata,
    pub(crate) reference: Option<MerchantReference>,
    pub(crate) sku: Option<Sku>,
    pub(crate) extra_charges: Option<Vec<ExtraChargeLine>>,
    /// The order's total price, or less after a partial capture.
    pub(crate) paid_amount: u64,
    /// The quantities of the order's returns.
    pub(crate) return_quantities: Vec<u32>,
    pub(crate) disputes: Vec<Dispute>,
    /// The number of requests to read the order's payment from the payment provider.
    pub(crate) sync_request_count: u64,
    /// How many of those requests a completed read has answered.
    pub(crate) answered_sync_request_count: u64,
    pub(crate) recent_webhook_event_ids: Vec<ProviderEventId>,
    pub(crate) payment: OrderPayment,
    /// Whether the capture failed.
    pub(crate) is_cancelled: bool,
    pub(crate) is_restocked: bool,
    pub(crate) created_at: UnixMillis,
}

#[derive(Clone, Debug)]
pub(crate) enum OrderPayment {
    Free,
    External(PaymentReference),
    Provider { intent: IntentId, attempt: u8, capture: CaptureStatus },
}

impl Order {
    /// Returns the units that the buyer still has.
    pub(crate) fn kept_units(&self) -> u32 {
        if self.is_restocked { 0 } else { self.quantity - self.return_quantities.iter().sum::<u32>() }
    }

    pub(crate) fn capture_status(&self) -> CaptureStatus {
        match self.payment {
            OrderPayment::Provider { capture, .. } => capture,
            OrderPayment::Free | OrderPayment::External(_) => CaptureStatus::External,
        }
    }

    pub(crate) fn newest_open_dispute(&self) -> Option<&Dispute> {
        let closed_statuses = ["won", "lost", "warning_closed", "prevented"];
        self.disputes.iter().rfind(|dispute| !closed_statuses.contains(&&*dispute.status))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Refund {
    pub(crate) order: OrderId,
    /// Whether the refund was made directly at the payment provider, for example in its dashboard.
    pub(crate) is_made_at_provider: bool,
    /// For a refund of an order's whole remaining amount, the amount first requested. The provider may report
    /// that less remains, which reduces `amount`.
    pub(crate) initially_requested_amount: Option<u64>,
    pub(crate) recent_webhook_event_ids: Vec<ProviderEventId>,
    /// The number of webhook events received from the payment provider about this refund.
    pub(crate) received_event_count: u64,
    /// How many of those events have been handled by polling the provider for the refund.
    pub(crate) handled_event_count: u64,
    pub(crate) amount: u64,
    pub(crate) restock: bool,
    pub(crate) status: RefundStatus,
    /// Whether the refund ever succeeded, even if it failed later.
    pub(crate) has_succeeded: bool,
    pub(crate) error: Option<ProviderErrorCode>,
    pub(crate) provider_refund_id: Option<ProviderRefundId>,
    pub(crate) created_at: UnixMillis,
}

impl Reservation {
    /// Returns the final deadline for any payment, external or through the provider.
    pub(crate) fn final_payment_deadline(&self) -> UnixMillis {
        add_millis(self.expires_at, PAYMENT_GRACE_MS)
    }

    /// Returns the time of the next timeout, if any.
    pub(crate) fn deadline(&self) -> Option<UnixMillis> {
        match self.status {
            ReservationStatus::Held => Some(self.expires_at),
            ReservationStatus::Paying => match self.payment_attempts.last() {
                Some(last) if last.stage.can_be_authorized() => {
                    let has_grace = last.authorization_window_ms.is_some() && last.intent.is_some();
                    let grace = if has_grace { FINAL_CHECK_GRACE_MS } else { 0 };
                    let deadline =
                        add_millis(last.authorization_deadline(self.final_payment_deadline()), grace)
                            .min(self.final_payment_deadline());
                    Some(deadline).max(last.restored_grace_ends_at)
                }
                _ => Some(self.final_payment_deadline()),
            },
            _ => None,
        }
    }
}

/// The stored result for one idempotency key.
pub(crate) struct IdempotencyRecord {
    pub(crate) scoped_key: ScopedIdempotencyKey,
    /// The request in canonical form.
    pub(crate) request: Command,
    pub(crate) recorded_at: UnixMillis,
    /// The buyer whose limit on idempotency keys this record counts against, or `None` for an operator's
    /// request.
    pub(crate) buyer: Option<BuyerId>,
    pub(crate) success: CommandSuccess,
    pub(crate) response: ShardResponse,
}

impl IdempotencyRecord {
    pub(crate) fn expires_at(&self) -> UnixMillis {
        add_millis(self.recorded_at, DAY_MS)
    }
}

/// The stage of a payment attempt. The table in `engine/src/shard/saga/mod.rs` describes each stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PaymentStage {
    Queued,
    Started,
    Created,
    Processing,
    RequiresAction,
    Authorized,
    Captured,
    Cancelling,
    Declined,
    Unsettled,
    Compensating,
    Closed,
}

impl PaymentStage {
    /// Returns whether the attempt can still be authorized.
    pub(crate) fn can_be_authorized(self) -> bool {
        self <= PaymentStage::RequiresAction
    }
}

#[derive(Clone, Debug)]
pub(crate) struct PaymentAttempt {
    pub(crate) stage: PaymentStage,
    pub(crate) order: OrderId,
    /// The total to charge. State machine version 1 does not store it.
    pub(crate) amount: Option<u64>,
    /// The time that the buyer has to authorize the payment. `None` means [`PAYMENT_WINDOW_MS`].
    pub(crate) authorization_window_ms: Option<u64>,
    pub(crate) started_at: Option<UnixMillis>,
    /// Set if the attempt comes from a backup. The old cluster may have completed it, so it does not time out
    /// before this time.
    pub(crate) restored_grace_ends_at: Option<UnixMillis>,
    pub(crate) intent: Option<IntentId>,
    pub(crate) next_action: Option<NextAction>,
    pub(crate) error: Option<PaymentError>,
    /// The provider's id of the refund that pays back this attempt, if the attempt took money without
    /// creating an order.
    pub(crate) compensating_refund_id: Option<ProviderRefundId>,
    /// The time at which the compensating refund succeeded.
    pub(crate) compensated_at: UnixMillis,
    /// The number of webhook events received from the payment provider about this attempt.
    pub(crate) received_event_count: u64,
    /// How many of those events have been handled by polling the provider for the payment.
    pub(crate) handled_event_count: u64,
}

impl PaymentAttempt {
    pub(crate) fn new(order: OrderId) -> PaymentAttempt {
        PaymentAttempt {
            stage: PaymentStage::Queued,
            order,
            amount: None,
            authorization_window_ms: None,
            started_at: None,
            restored_grace_ends_at: None,
            intent: None,
            next_action: None,
            error: None,
            compensating_refund_id: None,
            compensated_at: UnixMillis::default(),
            received_event_count: 0,
            handled_event_count: 0,
        }
    }

    pub(crate) fn set_stage(&mut self, stage: PaymentStage) {
        (self.stage, self.next_action) = (stage, None);
    }

    /// Records the error unless an earlier one is already recorded.
    pub(crate) fn record_error(&mut self, error: PaymentError) {
        self.error.get_or_insert(error);
    }

    /// Returns the deadline for the authorization.
    pub(crate) fn authorization_deadline(&self, final_payment_deadline: UnixMillis) -> UnixMillis {
        self.started_at.map_or(final_payment_deadline, |started_at| {
            add_millis(started_at, self.authorization_window_ms.unwrap_or(PAYMENT_WINDOW_MS))
                .min(final_payment_deadline)
        })
    }

    /// Returns the status that clients see. `is_paying` says whether the reservation is `paying`.
    pub(crate) fn status(&self, is_paying: bool) -> PaymentStatus {
        match self.stage {
            PaymentStage::Queued => PaymentStatus::Queued,
            PaymentStage::Started | PaymentStage::Created | PaymentStage::Processing => {
                PaymentStatus::Processing
            }
            PaymentStage::RequiresAction => PaymentStatus::RequiresAction,
            PaymentStage::Authorized | PaymentStage::Captured => PaymentStatus::Authorized,
            PaymentStage::Cancelling => PaymentStatus::Cancelling,
            PaymentStage::Compensating if is_paying => PaymentStatus::Cancelling,
            PaymentStage::Unsettled | PaymentStage::Compensating => PaymentStatus::Unsettled,
            PaymentStage::Declined | PaymentStage::Closed => PaymentStatus::Declined,
        }
    }
}
