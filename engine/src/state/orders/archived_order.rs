//! The form in which archive files store the orders of finished sales. It is self-contained: it refers to no
//! record in memory.

use bincode::{Decode, Encode};

use super::order::{Order, ProviderPayment};
use super::refund::{ProviderRefund, Refund};
use crate::codec::OmittedIfDefault;
use crate::containers::{NO_SLOT, StorageSlot};
use crate::state::optional_fields::{OptionalFields, PurchaseDetails};
use crate::state::products::product::Product;
use crate::state::state_hash::{DigestKind, DigestMixer};
use crate::types::archive::ArchiveTotals;
use crate::types::cart::LineTotals;
use crate::types::command::RestockOptions;
use crate::types::limits::{ARCHIVED_REFUNDS_MAX, RECORD_RETENTION};
use crate::types::operator::Activity;
use crate::types::view::{CaptureStatus, OrderStatus, OrderView, RefundStatus, RefundView};
use crate::types::{
    BuyerId, IntentId, MAX_STATE_MACHINE_VERSION, MerchantReference, Metadata, Money, OrderId, OrderNote,
    PaymentReference, ProductId, RefundId, ReservationId, Sku, UnixMillis,
};

/// An archived order with its refunds. Its encoding is stored in archive files and in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ArchivedOrder {
    id: OrderId,
    reservation: ReservationId,
    pub(crate) product: ProductId,
    buyer: BuyerId,
    sku: Option<Sku>,
    reference: Option<MerchantReference>,
    metadata: Metadata,
    details: PurchaseDetails,
    payment_reference: Option<PaymentReference>,
    pub(crate) created_at: UnixMillis,
    pub(crate) price: Money,
    refunded_amount: u64,
    quantity: u32,
    returned_units: u32,
    status: OrderStatus,
    restocked: bool,
    provider_payment: Option<Box<ProviderPayment>>,
    /// Oldest first.
    refunds: Vec<ArchivedRefund>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct ArchivedRefund {
    id: RefundId,
    created_at: UnixMillis,
    amount: u64,
    lines: OmittedIfDefault<Vec<(ProductId, u32)>>,
    extension: RestockOptions,
    wants_restock: bool,
    provider_refund: Option<Box<ProviderRefund>>,
}

impl ArchivedOrder {
    /// `refunds` must be oldest first.
    pub(crate) fn new(
        order: &Order,
        product: &Product,
        buyer: &BuyerId,
        refunds: &[&Refund],
    ) -> ArchivedOrder {
        let &Order {
            id,
            reservation,
            ref sku,
            ref optional,
            ref payment_reference,
            created_at,
            amount: _,
            refunded_amount,
            product: _,
            buyer: _,
            quantity,
            returned_units,
            currency: _,
            status,
            restocked,
            ref provider_payment,
        } = order;

        let archived_refund = |refund: &&Refund| ArchivedRefund {
            id: refund.id,
            created_at: refund.created_at,
            amount: refund.amount,
            lines: OmittedIfDefault(refund.lines.clone()),
            extension: refund.restock_options.clone(),
            wants_restock: refund.wants_restock,
            provider_refund: refund.provider_refund.clone(),
        };

        ArchivedOrder {
            id,
            reservation,
            product: product.id.clone(),
            buyer: buyer.clone(),
            sku: sku.as_ref().or(product.details.sku.as_ref()).cloned(),
            reference: optional.reference().cloned(),
            metadata: optional.metadata(),
            details: optional.details().cloned().unwrap_or_default(),
            payment_reference: payment_reference.clone(),
            created_at,
            price: order.price(),
            refunded_amount,
            quantity,
            returned_units,
            status,
            restocked,
            provider_payment: provider_payment.clone(),
            refunds: refunds.iter().map(archived_refund).collect(),
        }
    }

    pub fn id(&self) -> OrderId {
        self.id
    }

    pub fn buyer(&self) -> &BuyerId {
        &self.buyer
    }

    pub fn reference(&self) -> Option<&MerchantReference> {
        self.reference.as_ref()
    }

    /// Returns the ids by which the payment provider's events identify the order, if it was paid through the
    /// provider.
    pub fn provider_payment_ids(&self) -> Option<(ReservationId, &IntentId)> {
        self.provider_payment.as_ref().map(|payment| (self.reservation, &payment.intent))
    }

    pub fn refund_ids(&self) -> impl Iterator<Item = RefundId> {
        self.refunds.iter().map(|refund| refund.id)
    }

    pub fn view(&self) -> OrderView {
        self.to_order(NO_SLOT, NO_SLOT).view_with_product_id(
            &self.product,
            None,
            &self.buyer,
            MAX_STATE_MACHINE_VERSION,
        )
    }

    /// Returns the operators' changes, newest first.
    pub fn activity(&self) -> Vec<Activity> {
        self.details.history.as_ref().map(|history| history.activity.clone()).unwrap_or_default()
    }

    pub fn note(&self) -> Option<OrderNote> {
        self.details.history.as_ref()?.note.0.clone()
    }

    /// Returns the order's refunds, newest first.
    pub fn refund_views(&self) -> Vec<RefundView> {
        self.to_refunds(NO_SLOT).rev().map(|refund| refund.view(self.id, self.price.currency)).collect()
    }

    /// Converts to an in-memory order.
    pub(crate) fn to_order(&self, product_slot: StorageSlot, buyer_slot: StorageSlot) -> Order {
        Order {
            id: self.id,
            reservation: self.reservation,
            sku: self.sku.clone(),
            optional: OptionalFields::new(
                self.reference.clone(),
                self.metadata.clone(),
                self.details.clone(),
            ),
            payment_reference: self.payment_reference.clone(),
            created_at: self.created_at,
            amount: self.price.amount,
            refunded_amount: self.refunded_amount,
            product: product_slot,
            buyer: buyer_slot,
            quantity: self.quantity,
            returned_units: self.returned_units,
            currency: self.price.currency,
            status: self.status,
            restocked: self.restocked,
            provider_payment: self.provider_payment.clone(),
        }
    }

    /// Converts the refunds to in-memory records, oldest first.
    pub(crate) fn to_refunds(&self, order_slot: StorageSlot) -> impl DoubleEndedIterator<Item = Refund> {
        self.refunds.iter().cloned().map(
            move |ArchivedRefund {
                      id,
                      created_at,
                      amount,
                      lines,
                      extension,
                      wants_restock,
                      provider_refund,
                  }| Refund {
                id,
                created_at,
                amount,
                order: order_slot,
                lines: lines.0,
                restock_options: extension,
                wants_restock,
                provider_refund,
            },
        )
    }

    /// Returns whether this order meets the conditions of [`can_archive_order`]. Every order in an archive
    /// file meets them, so `false` shows that the order did not come from such a file.
    pub(crate) fn is_archivable(&self, now: UnixMillis) -> bool {
        let refunds: Vec<Refund> = self.to_refunds(NO_SLOT).collect();
        can_archive_order(&self.to_order(NO_SLOT, NO_SLOT), &refunds.iter().collect::<Vec<_>>(), now)
    }

    pub(crate) fn erase_buyer(&mut self) {
        self.buyer = BuyerId::erased();
        self.metadata = Metadata::default();
        self.details.erase_buyer();
    }

    pub(crate) fn digest(&self) -> u64 {
        DigestMixer::new(DigestKind::Order).mix_encoded(self).finish()
    }

    pub(crate) fn line_totals(&self) -> Vec<(ProductId, LineTotals)> {
        if self.details.more_lines.is_empty() && self.details.history.is_none() {
            return Vec::new();
        }
        self.to_order(NO_SLOT, NO_SLOT).line_totals().collect()
    }

    /// Returns this order's contribution to the totals of its archive file.
    pub(crate) fn totals(&self) -> ArchiveTotals {
        let order = self.to_order(NO_SLOT, NO_SLOT);
        let is_active = order.status != OrderStatus::Cancelled;
        let capture = order.capture_status();
        let amount_if = |is_counted: bool, amount: u64| if is_counted { amount } else { 0 };
        let failed_refunds =
            self.to_refunds(NO_SLOT).filter(|refund| refund.status() == RefundStatus::Failed);
        ArchiveTotals {
            order_counts: std::array::from_fn(|status| u64::from(status == order.status as usize)),
            sold_units: order.sold_units().into(),
            ordered_amount: amount_if(is_active, order.paid_amount()),
            refunded_amount: amount_if(is_active, order.refunded_amount),
            capture_count: u64::from(capture == CaptureStatus::Captured),
            failed_captures: u64::from(capture == CaptureStatus::Failed),
            failed_refunds: failed_refunds.count() as u64,
            captured_amount: amount_if(capture == CaptureStatus::Captured, order.paid_amount()),
            provider_refunded_amount: amount_if(order.provider_payment.is_some(), order.refunded_amount),
        }
    }
}

/// Returns whether an order can move from memory to an archive file. The order must need neither a call to
/// the payment provider nor an operator's attention, and the idempotency records of its refunds must have
/// expired. The caller must check that the order's reservation has already been purged.
pub(crate) fn can_archive_order(order: &Order, refunds: &[&Refund], now: UnixMillis) -> bool {
    let is_refund_settled = |refund: &&Refund| {
        refund.status() != RefundStatus::Pending
            && !refund.is_open(now)
            && refund.created_at.after(RECORD_RETENTION) <= now
    };
    order.capture_status() != CaptureStatus::Pending
        && order.pending_sync_request().is_none()
        && !order.has_open_dispute()
        && !order.has_unpaid_refund()
        && refunds.len() <= ARCHIVED_REFUNDS_MAX
        && refunds.iter().all(is_refund_settled)
}
