//! Point-in-time copies of a shard's products, reservations, orders and refunds, for use outside the engine.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};

use super::ExtraChargeKind;
use super::cart::Line;
use super::command::units_of_line;
use super::id::{AdjustmentId, OrderId, RefundId, ReservationId, ReturnId};
use super::lane::ProductViewLane;
use super::marks::{Clearance, OrderMarks};
use super::metadata::Metadata;
use super::money::{Money, nearest_share, share};
use super::product::{OwnTerms, ProductDetails, ProductStatus, SaleTerms, Stock};
use super::quota::QuotaRoom;
use super::reservation_edit::ExtraChargeLine;
use super::sale::Tax;
use super::text::{
    AdjustmentReason, BuyerId, CodeSetName, DisputeCode, DisputeId, MerchantReference, NextAction,
    PaymentReference, ProductId, ProviderErrorCode, Sku,
};
use super::time::UnixMillis;
use crate::codec::{AlsoOmitted, OmittedIfDefault};

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProductView {
    pub id: ProductId,
    pub terms: SaleTerms,
    /// The SKU, description, image and other optional settings.
    pub details: OmittedIfDefault<ProductDetails>,
    /// The revision of the sale terms and details, starting at 1.
    pub revision: u64,
    /// Set if `status` and `stock` describe only one lane.
    /// [`merge_lane_views`](crate::lanes::merge_lane_views) combines the lanes' views into a view of the
    /// whole product.
    pub lane: OmittedIfDefault<Option<ProductViewLane>>,
    pub status: ProductStatus,
    /// Set if the product is in a quota.
    pub quota_room: OmittedIfDefault<Option<QuotaRoom>>,
    pub stock: Stock,
    /// Only lane 0 has them.
    pub own_terms: OwnTerms,
    pub created_at: UnixMillis,
}

impl ProductView {
    /// Returns the room in both the product's stock and its quotas.
    pub fn room(&self) -> QuotaRoom {
        QuotaRoom::of_product(&self.stock, *self.quota_room)
    }

    /// Returns the index of the stock lane that this view shows, or 0 for a view of the whole product.
    pub fn lane_index(&self) -> u16 {
        self.lane.0.map_or(0, |lane| lane.index)
    }
}

/// The result of pausing, resuming or scheduling a product group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct GroupSummary {
    /// The number of products in the group.
    pub product_count: u32,
    /// Whether any product of the group keeps part of its stock on other shards. If so, the pause, resumption
    /// or schedule must still be copied to those shards.
    pub has_lanes: OmittedIfDefault<bool>,
    /// The number of products that changed.
    pub changed_count: u32,
    /// The number of products skipped because they are archived, or [frozen](ProductStatus::Frozen) after an
    /// invariant violation.
    pub skipped_count: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum ReservationStatus {
    /// Units are held, with no payment in progress.
    Held,
    /// A payment is in progress.
    Paying,
    /// Final: the reservation became an order.
    Paid,
    /// Final: the reservation was not paid in time.
    Expired,
    /// Final: the buyer cancelled the reservation.
    Cancelled,
}

impl ReservationStatus {
    /// Returns whether the reservation still holds its units.
    pub fn is_live(self) -> bool {
        matches!(self, ReservationStatus::Held | ReservationStatus::Paying)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReservationView {
    pub id: ReservationId,
    pub product: ProductId,
    /// A cart's lines after the first, which is `product` and `quantity`.
    pub more_lines: OmittedIfDefault<Vec<Line>>,
    pub buyer: BuyerId,
    /// The amounts that the merchant added, such as shipping or tax, or `None` if none were set.
    pub charges: OmittedIfDefault<Option<Vec<ExtraChargeLine>>>,
    pub quantity: u32,
    /// Set if the group's rates determined `charges`, or if the total includes tax.
    pub tax: OmittedIfDefault<Option<Tax>>,
    /// The total: the price of all lines at the time of the reservation, plus `charges`.
    pub price: Money,
    /// Contact and shipping data supplied with the reservation.
    pub metadata: OmittedIfDefault<Metadata>,
    /// The merchant's own id for the reservation.
    pub reference: Option<MerchantReference>,
    pub status: ReservationStatus,
    pub created_at: UnixMillis,
    /// The time at which the reservation expires if it is unpaid.
    pub expires_at: UnixMillis,
    /// The order that was created when the reservation was paid.
    pub order: Option<OrderId>,
    /// The deadline for confirming or authorizing the payment in progress.
    pub pay_by: Option<UnixMillis>,
    /// The latest attempt to pay through the payment provider. Boxed because most reservations have none.
    pub payment: Option<Box<PaymentView>>,
}

impl ProductView {
    /// Returns the name that a buyer saw at `time`.
    pub fn name_at(&self, time: UnixMillis) -> &super::text::ProductName {
        let former = self.details.extension.former_names.iter().find(|&&(until, _)| time <= until);
        former.map_or(&self.terms.name, |(_, name)| name)
    }
}

impl ReservationView {
    pub fn lines(&self) -> Vec<Line> {
        let product = self.product.clone();
        let quantity = self.quantity;
        let first = Line { product, sku: None, quantity, unit_amount: 0, returned_units: 0 };
        Line::all(first, &self.more_lines, self.price.amount, self.charges.as_deref())
    }
}

/// The least that the sender of a granted attempt needs to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Grant {
    Hold { reservation: ReservationId, expires_at: UnixMillis },
    Order { reservation: ReservationId, order: OrderId },
}

impl From<&ReservationView> for Grant {
    fn from(view: &ReservationView) -> Grant {
        match view.order {
            Some(order) => Grant::Order { reservation: view.id, order },
            None => Grant::Hold { reservation: view.id, expires_at: view.expires_at },
        }
    }
}

/// An attempt to pay through the payment provider.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaymentView {
    pub status: PaymentStatus,
    /// The attempt number, starting at 1.
    pub attempt: u8,
    /// The total that this attempt charges. `None` means the reservation's current total.
    pub amount: OmittedIfDefault<Option<u64>>,
    /// The authorization deadline.
    pub pay_by: UnixMillis,
    /// The action that the buyer must complete, such as 3-D Secure authentication.
    pub next_action: Option<NextAction>,
    pub error: Option<PaymentError>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum PaymentStatus {
    /// No request has been sent to the provider yet.
    Queued,
    Processing,
    /// The buyer must complete an action first.
    RequiresAction,
    /// The amount is authorized and the order exists.
    Authorized,
    /// The attempt failed; see [`PaymentView::error`]. The buyer may try again until the reservation expires.
    Declined,
    /// The payment is being cancelled and can no longer succeed. The units are still held.
    Cancelling,
    /// The units were released, but the payment's outcome is unknown or its refund is still pending.
    Unsettled,
}

/// The reason why a payment attempt failed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PaymentError {
    /// The provider or the bank declined the payment.
    Declined(ProviderErrorCode),
    /// The payment was not authorized in time.
    TimedOut,
    /// The payment was cancelled at the provider, or because the order could not be created.
    Cancelled,
    /// The amount was authorized but could not be captured.
    CaptureFailed(ProviderErrorCode),
    /// The provider refused this server's request, or the merchant's provider account cannot take the
    /// payment.
    RequestFailed(ProviderErrorCode),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum OrderStatus {
    /// The order is confirmed, with nothing refunded.
    Confirmed,
    PartiallyRefunded,
    /// The full amount was refunded.
    Refunded,
    /// The capture failed, and the units went back on sale.
    Cancelled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CaptureStatus {
    /// The payment does not go through the provider.
    External,
    /// Authorized by the provider and awaiting capture.
    Pending,
    /// Captured by the provider.
    Captured,
    /// The provider could not capture the amount.
    Failed,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OrderView {
    pub id: OrderId,
    /// The originating reservation.
    pub reservation: ReservationId,
    /// The product's SKU when the order was created or, if it had none then, its current SKU.
    pub sku: OmittedIfDefault<Option<Sku>>,
    pub product: ProductId,
    /// A cart's lines after the first, which is `product` and `quantity`.
    pub more_lines: OmittedIfDefault<Vec<Line>>,
    pub buyer: BuyerId,
    /// The amounts that the merchant added, such as shipping or tax, or `None` if none were set.
    pub charges: OmittedIfDefault<Option<Vec<ExtraChargeLine>>>,
    pub quantity: u32,
    /// The number of units that went back on sale after a return, a refund or a failed capture.
    pub returned_units: OmittedIfDefault<u32>,
    /// For each line, the units in refunds that have not failed. Empty unless a refund has named lines.
    pub refunded_units: AlsoOmitted<Vec<u32>>,
    pub extension: OrderViewExtension,
    /// The total price.
    pub price: Money,
    /// Contact and shipping data supplied with the reservation.
    pub metadata: OmittedIfDefault<Metadata>,
    /// The merchant's own id for the reservation.
    pub reference: Option<MerchantReference>,
    /// Set if the group's rates determined `charges`, or if the total includes tax.
    pub tax: OmittedIfDefault<Option<Tax>>,
    /// The payment's id in the system that collected it.
    pub payment: Option<PaymentReference>,
    pub withdrawal_requested_at: OmittedIfDefault<Option<UnixMillis>>,
    pub status: OrderStatus,
    /// The part of the total that a partial capture left uncollected, in the smallest currency unit.
    pub uncaptured_amount: OmittedIfDefault<u64>,
    pub capture: CaptureStatus,
    /// The newest open dispute or, if none is open, the newest closed dispute.
    pub dispute: OmittedIfDefault<Option<Box<Dispute>>>,
    /// The refunded amount, in the smallest currency unit.
    pub refunded_amount: u64,
    pub is_sale_cancelled: OmittedIfDefault<bool>,
    pub code_set: AlsoOmitted<Option<CodeSetName>>,
    pub created_at: UnixMillis,
}

impl OrderView {
    pub fn lines(&self) -> Vec<Line> {
        let product = self.product.clone();
        let sku = self.sku.0.clone();
        let returned_units = *self.returned_units;
        let first = Line { product, sku, quantity: self.quantity, unit_amount: 0, returned_units };
        Line::all(first, &self.more_lines, self.price.amount, self.charges.as_deref())
    }

    pub fn refunded_units_of(&self, line: usize) -> u32 {
        self.refunded_units.get(line).copied().unwrap_or(0)
    }

    /// Returns the product of the first line when the order was made.
    pub fn original_product(&self) -> &ProductId {
        let exchange = self.extension.exchanges.iter().find(|exchange| exchange.replaced_first_line);
        exchange.map_or(&self.product, |exchange| &exchange.from)
    }

    /// Returns when `product` was bought, or received in an exchange.
    pub fn bought_at(&self, product: &ProductId) -> UnixMillis {
        let exchange = self.extension.exchanges.iter().rfind(|exchange| exchange.to == *product);
        exchange.map_or(self.created_at, |exchange| exchange.created_at)
    }

    /// Returns the tax within a refund of `amount` that follows refunds of `earlier_amount`. It is a difference of two
    /// sums, so that the refunds of an order add up to what its report has.
    pub fn refunded_tax(&self, earlier_amount: u64, amount: u64) -> u64 {
        let tax = super::sale::whole_tax(self.charges.as_deref(), *self.tax);
        let tax_in = |part| share(tax, part, self.price.amount);
        tax_in(earlier_amount.saturating_add(amount)) - tax_in(earlier_amount)
    }

    /// Returns what each line costs with its share of the discounts and of the added tax. The rest of the total is
    /// shipping and fees, with their tax.
    pub fn line_amounts(&self) -> Vec<u64> {
        let sum = |kind| {
            let charges = self.charges.iter().flatten().filter(|charge| charge.kind == kind);
            charges.map(|charge| charge.amount.unsigned_abs()).fold(0, u64::saturating_add)
        };
        let subtotal = super::cart::subtotal(self.price.amount, self.charges.as_deref());
        let before_tax = self.price.amount.saturating_sub(sum(ExtraChargeKind::Tax));
        let discounted = subtotal.saturating_sub(sum(ExtraChargeKind::Discount));
        // Rounding the rest down leaves a split cent with the lines.
        let mut left = match discounted {
            0 => 0,
            _ => {
                self.price.amount
                    - share(self.price.amount, before_tax.saturating_sub(discounted), before_tax)
            }
        };
        let mut prices_left = subtotal;
        let take = |line: &Line| {
            let amount = nearest_share(left, line.amount(), prices_left).min(left);
            left -= amount;
            prices_left = prices_left.saturating_sub(line.amount());
            amount
        };
        self.lines().iter().map(take).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RefundView {
    pub id: RefundId,
    pub order: OrderId,
    /// The refunded products and their units. Empty for a refund of only an amount.
    pub lines: OmittedIfDefault<Vec<(ProductId, u32)>>,
    pub price: Money,
    /// Whether the refund was made outside this server, directly at the provider (for example, in its
    /// dashboard).
    pub is_made_at_provider: OmittedIfDefault<bool>,
    pub extension: RefundViewExtension,
    /// Whether units go back on sale: those of `lines`, or else all once the order is fully refunded.
    pub restock: bool,
    pub status: RefundStatus,
    pub error: Option<ProviderErrorCode>,
    pub created_at: UnixMillis,
}

crate::extension! {
    /// Its first fields are those of [`RestockOptions`](super::command::RestockOptions), which is what earlier releases send.
    pub struct RefundViewExtension {
        1 => pub exact_units: Vec<u32>,
        2 => pub ignores_write_offs: bool,
        /// Whether the refund is pending, and the provider has neither made nor refused it. It stays so until the
        /// provider lists it, or an operator abandons it.
        3 => pub is_outcome_unknown: bool,
    }
}

impl RefundViewExtension {
    /// `lines` are those of the refund.
    pub fn exact_units_of(&self, lines: &[(ProductId, u32)], product: &ProductId) -> Option<u32> {
        units_of_line(&self.exact_units, lines, product)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RefundStatus {
    Succeeded,
    /// The refund is queued or in progress.
    Pending,
    /// The refund failed, so the amount can be refunded again.
    Failed,
}

/// A buyer's claim, through their bank, against a captured payment.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Dispute {
    pub id: DisputeId,
    /// The provider's status, such as `needs_response`, `won` or `lost`.
    pub status: DisputeCode,
    pub reason: DisputeCode,
    /// The disputed amount, in the smallest currency unit.
    pub amount: u64,
    /// The deadline for submitting evidence to the provider.
    pub evidence_due_by: Option<UnixMillis>,
    pub created_at: UnixMillis,
}

impl Dispute {
    /// Returns whether the outcome is still undecided. An unknown status counts as open.
    pub fn is_open(&self) -> bool {
        !matches!(&*self.status, "won" | "lost" | "warning_closed" | "prevented")
    }

    pub fn is_lost(&self) -> bool {
        &*self.status == "lost"
    }
}

/// A dispute and its order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DisputeView {
    pub dispute: Dispute,
    pub order: OrderView,
}

/// A return that put some of an order's units back on sale. `order` is the order's state after the return.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReturnView {
    pub id: ReturnId,
    /// Set unless the units are of the order's first line.
    pub other_product: OmittedIfDefault<Option<ProductId>>,
    /// The units that this return has put on sale.
    pub quantity: u32,
    pub extension: ReturnViewExtension,
    pub created_at: UnixMillis,
    pub order: OrderView,
}

crate::extension! {
    #[derive(Copy)]
    pub struct ReturnViewExtension {
        /// The further returned units, which are taken to be those that a refund restocks.
        1 => pub matched_units: u32,
    }
}

impl ReturnView {
    pub fn product(&self) -> &ProductId {
        self.other_product.as_ref().unwrap_or(&self.order.product)
    }
}

/// Counts of unresolved payment problems that need an operator's attention.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AlarmCounts {
    /// Orders with an open dispute.
    pub disputed: OmittedIfDefault<u64>,
    /// Payments whose units were released, although the provider has not confirmed the cancellation.
    pub unsettled: u64,
    pub extension: AlarmCountsExtension,
    /// Payments that were captured although they should have been cancelled, and are not yet refunded.
    pub compensating: u64,
    /// Orders whose capture failed. Each is counted for a day.
    pub capture_failed: u64,
    /// Orders with a failed refund that staff have neither repeated nor cleared.
    pub refund_returned: u64,
}

crate::extension! {
    #[derive(Copy)]
    pub struct AlarmCountsExtension {
        /// Refunds whose outcome is unknown.
        1 => pub refund_unknown: u64,
    }
}

impl AlarmCounts {
    /// Returns the field-wise saturating sum.
    pub fn saturating_add(self, other: AlarmCounts) -> AlarmCounts {
        AlarmCounts {
            disputed: OmittedIfDefault(self.disputed.saturating_add(*other.disputed)),
            unsettled: self.unsettled.saturating_add(other.unsettled),
            extension: AlarmCountsExtension {
                refund_unknown: self.extension.refund_unknown.saturating_add(other.extension.refund_unknown),
            },
            compensating: self.compensating.saturating_add(other.compensating),
            capture_failed: self.capture_failed.saturating_add(other.capture_failed),
            refund_returned: self.refund_returned.saturating_add(other.refund_returned),
        }
    }
}

/// An adjustment of a product's stock.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Adjustment {
    pub id: AdjustmentId,
    pub product: ProductId,
    /// The units added, or removed if negative.
    pub delta: i64,
    /// The operator's reason.
    pub reason: AdjustmentReason,
    /// The stock after the adjustment.
    pub stock: Stock,
    pub created_at: UnixMillis,
}

crate::extension! {
    pub struct OrderViewExtension {
        /// For each line, the units that were refunded without restock while a return had no refund. They are taken to
        /// be other units than the returned ones. Trailing zeros are left out. Only rules 5 to 7 use it.
        1 => pub written_off_units: Vec<u32>,
        2 => pub marks: OrderMarks,
        /// Whether a refund has failed, and staff have neither repeated nor cleared it.
        3 => pub is_refund_failed: bool,
        /// The default unless the order is free to ship now.
        4 => pub clearance: Clearance,
        /// Oldest first.
        5 => pub exchanges: Vec<super::exchange::Exchange>,
    }
}

/// What the passing of time would do to a shard, up to some time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DueWork {
    /// The reservations that would expire, or whose payment would time out.
    pub reservation_count: u64,
    /// The turns in queues and the passes of gates that would end.
    pub admission_count: u64,
    /// The groups with a product, queue or draw that would open, and the gates. At most [`DueWork::NAMES_MAX`].
    pub opening: BTreeSet<String>,
    /// The groups with a product or draw that would close. At most as many.
    pub closing: BTreeSet<String>,
}

impl DueWork {
    pub const NAMES_MAX: usize = 100;
}
