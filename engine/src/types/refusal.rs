//! Refusals: the reasons why a command is not executed. They are ordinary results, not errors.

use bincode::{Decode, Encode};

use super::access::{AccessConflict, AccessField, AccessModeKind};
use super::access_code::CodeProblem;
use super::id::ReservationId;
use super::money::{AmountLimits, Currency};
use super::product::{PaymentMode, ProductStatus};
use super::sale::AddressProblem;
use super::sign_in::SignInConflict;
use super::text::ProductId;
use super::time::UnixMillis;
use super::view::{OrderStatus, ReservationStatus};
use crate::codec::OmittedIfDefault;

/// The reason why a command was refused without effect.
///
/// If several reasons apply, the one declared first is returned, unless a variant's comment says otherwise. A
/// command that edits a hold uses a different order: it first checks that the hold is editable, and then
/// checks the new total, deadline, metadata and added units.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Refusal {
    /// The shard is not initialized, or its [state machine version](crate::MAX_STATE_MACHINE_VERSION) is too
    /// old for the command, or its result must wait for [overdue holds](crate::Shard::has_overdue_holds).
    NotReady,
    /// The command's deadline passed before it was applied.
    TooLate,
    /// The limit on idempotency keys was reached. Each buyer has a limit, and all operators share one limit.
    TooManyKeys,
    /// A field has an invalid value.
    Invalid(InvalidField),
    /// The object does not exist or belongs to another buyer.
    NotFound,
    /// The idempotency key was already used for a different request.
    KeyReused,
    /// The product is not at the required revision.
    RevisionMismatch {
        /// The actual revision, or 0 if the product does not exist.
        revision: u64,
    },
    /// The sale has not opened yet.
    SaleNotStarted { opens_at: UnixMillis },
    /// An operator paused the sale, or the product is [frozen](ProductStatus::Frozen) because an invariant
    /// was violated. A shard that is paused after a restore also refuses payments and admissions with this,
    /// right after `TooLate`.
    SalePaused,
    /// The sale has closed, or the product is archived.
    SaleEnded,
    /// The reservation request would exceed the per-buyer limit.
    LimitReached {
        limit: u32,
        /// Whether other variants of the product's article count against `limit`.
        is_article_limit: OmittedIfDefault<bool>,
        /// Whether `limit` applies to the whole product group rather than to one product.
        is_group_limit: bool,
        /// The buyer's reservations that count against the limit and are still held or being paid. At most
        /// [`LISTED_HOLDS_MAX`](super::limits::LISTED_HOLDS_MAX) are listed.
        live_reservations: Vec<ReservationId>,
    },
    /// Fewer units are available than requested.
    SoldOut {
        available: u64,
        /// Whether any units are held and could become available again.
        may_become_available: bool,
    },
    /// The object's state does not allow the command.
    Conflict(ConflictingStatus),
    /// The stock adjustment would reduce the total stock below the number of held and sold units.
    StockCommitted {
        /// Units in holds.
        held: u64,
        /// Units in orders.
        sold: u64,
    },
    /// The reservation expired before this command was applied.
    ReservationExpired,
    /// The number of sold units differs from the number that the command expects. This is checked right after
    /// [`Refusal::RevisionMismatch`]. It is declared here so that the earlier variants keep their encoding.
    SoldMismatch {
        /// The actual number.
        sold: u64,
    },
    /// The hold's total differs from the payment's `expected_amount`. This is checked right after
    /// `RevisionMismatch`.
    AmountMismatch {
        /// The actual total.
        amount: u64,
    },
    /// A buyer tried to make a change that only the merchant can make. This is checked after `NotFound`.
    EditForbidden,
    /// The product is sold through a queue or a draw, which has not given the buyer a turn. This is checked
    /// before `SaleNotStarted`.
    NotAdmitted(AccessModeKind),
    /// A queue, waitlist or draw already has `limit` entries, or all such lists on the shard together have
    /// that many.
    ListFull { limit: u32 },
    /// The product's stock is split into lanes, and the buyer's [assigned lane](crate::lanes::home_lane) is
    /// on another shard. This is checked right after `NotFound`.
    WrongLane {
        /// The product's number of lanes.
        lane_count: u16,
    },
    /// The request needs its access code, which cannot be used. This is checked with `NotAdmitted`.
    Code(CodeProblem),
    /// A line of a cart was refused. Lines are checked in order.
    Line(Box<LineRefusal>),
}

impl Refusal {
    /// Returns whether the expiry of a hold could lift the refusal.
    pub fn depends_on_holds(&self) -> bool {
        match self {
            Refusal::SoldOut { may_become_available, .. } => *may_become_available,
            Refusal::LimitReached { live_reservations, .. } => !live_reservations.is_empty(),
            Refusal::StockCommitted { held, .. } => *held > 0,
            Refusal::Code(CodeProblem::UsedUp) | Refusal::Conflict(ConflictingStatus::BuyerHasOpenHold) => {
                true
            }
            Refusal::Line(line) => line.refusal.depends_on_holds(),
            _ => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LineRefusal {
    /// The line's position, from 0.
    pub index: u8,
    pub product: ProductId,
    pub refusal: Refusal,
}

/// A feature that needs all units of a group on one shard, and that a draw does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum GroupFeature {
    Quotas,
    Carts,
    HiddenProducts,
    /// Only lanes exclude these.
    Codes,
}

/// The state that caused a [`Refusal::Conflict`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ConflictingStatus {
    Product(ProductStatus),
    Reservation(ReservationStatus),
    Order(OrderStatus),
    /// The held reservation has used all [`PAYMENT_ATTEMPTS_MAX`](super::limits::PAYMENT_ATTEMPTS_MAX)
    /// payment attempts. The buyer needs a new reservation.
    PaymentAttemptsExhausted,
    /// The product's payment mode does not support the command.
    PaymentModeMismatch(ProductStatus, PaymentMode),
    /// A transfer of stock between two [lanes](super::lane) conflicts with another transfer in flight between
    /// them, or its number is out of sequence.
    TransferMismatch {
        /// The number of the last transfer known to this lane.
        last_number: u64,
    },
    /// The merchant must set the hold's extra charges, such as shipping and tax, before the buyer can pay.
    ChargesRequired,
    /// The buyer cannot change the hold, because the merchant has set its extra charges.
    ChargesSet,
    /// The reservation has no payment that is waiting for an action by the buyer, such as 3-D Secure.
    NoPendingAction(ReservationStatus),
    /// The capture of the order's payment has not finished.
    CapturePending(OrderStatus),
    /// The order has no payment that the provider captured or may still capture.
    NoProviderPayment(OrderStatus),
    /// The buyer has changed the hold [`BUYER_EDITS_MAX`](super::limits::BUYER_EDITS_MAX) times.
    BuyerEditsExhausted,
    /// The command would change the on-disk archive of old orders, but the archive or one of the orders has
    /// changed since the command was built.
    ArchiveChanged,
    /// The buyer to erase has a reservation that is held or being paid.
    BuyerHasOpenHold,
    /// The buyer to erase has a payment or refund that has not finished at the provider.
    BuyerHasOpenPayment,
    /// The buyer to erase has units that count against a per-buyer limit, and the product is not yet closed
    /// or archived.
    BuyerCountsAgainstLimit,
    /// The buyer to erase is in a queue, on a waitlist or in an undecided draw.
    BuyerIsWaiting,
    /// The state of a queue, waitlist or draw does not allow the command.
    Access(AccessConflict),
    /// A product group cannot have both a group-wide per-buyer limit and a product with several lanes,
    /// because that limit counts only the units on one shard.
    LanesWithGroupLimit,
    /// The product would have both lanes and a waitlist. They cannot be combined, because a waitlist can
    /// reserve only the units on one shard.
    LanesWithWaitlist,
    /// The group would have both a product with lanes and shipping, tax or a limit per card. Only one shard
    /// has those settings.
    LanesWithSaleSettings,
    /// A product of the group would differ from the currency of its shipping and tax.
    SaleCurrency(Currency),
    /// The group has shipping or tax, which the reservation's metadata does not allow to compute.
    Address(AddressProblem),
    SignIn(SignInConflict),
    LanesWith(GroupFeature),
    DrawWith(GroupFeature),
    /// A product would both be hidden and have a waitlist, whose offers use no code.
    HiddenWithWaitlist,
    CartsDisabled,
    /// A line differs from the others in currency or, unless it is free, in payment mode.
    MixedCart,
    /// An edit would change the quantity of a reservation with several lines.
    LinesFixed,
    /// The code at this position of the command is in another set.
    CodeInOtherSet(u16),
    /// A product would be added to a group whose sale was cancelled, or one of its orders confirmed again.
    SaleCancelled,
    /// The order is not free, or its group does not let buyers cancel.
    OrderNotCancellable,
    /// The order's buyer is erased. No erasure could find new metadata, and no mail can be sent.
    BuyerErased,
    TooManyRevocations,
    /// The buyer has [`CANCELLED_FREE_ORDERS_MAX`](super::limits::CANCELLED_FREE_ORDERS_MAX) cancelled orders in the
    /// group.
    TooManyCancellations,
    /// The payment has bought the same product through a hold that replaced this one, or that this one replaced.
    PaymentUsed,
    /// An image to use is not complete, or a part does not continue an upload.
    ImageMissing,
    ImagesFull,
    TokenNameTaken,
    TooManyTokens,
    /// The refund to abandon is queued, or the provider has made or refused it.
    RefundOutcomeKnown(super::view::RefundStatus),
    /// The group to create already has a product.
    GroupExists,
    /// A refund of the order has failed, and no read of the payment has confirmed that yet.
    RefundFailureUnconfirmed,
    /// The id of a new product differs from another in its sale only by case.
    SimilarId,
    /// A product would become a draft while its sale's draw has undecided entries.
    DraftInDraw,
    /// An edit would change the units or the destination for which the shop has set charges, and states no new ones.
    ChargesOutdated,
    /// An edit would add units at a price that is below the product's.
    PriceRaised,
    Exchange(super::exchange::ExchangeConflict),
    /// The person takes part in the sale under their other buyer id.
    OtherBuyerId,
}

/// The invalid field in a [`Refusal::Invalid`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum InvalidField {
    /// The requested units: 1 to 1,000,000.
    Quantity,
    /// The initial stock: 0 to 1,000,000,000.
    Stock,
    /// The price: 0 to 5,000,000,000 minor units.
    Price,
    /// The limit per buyer: at least 1.
    MaxPerBuyer,
    /// The limit per buyer across a product group: at least 1.
    MaxPerBuyerInGroup,
    /// The hold duration: 1 second up to [`PaymentMode::hold_duration_max`].
    HoldSeconds,
    /// The end of the sale: must be after its start.
    ClosesAt,
    /// The number of [lanes](super::lane): 1 to 64. Also returned for a lane index that is out of range, for
    /// a transfer from a lane to itself, and for a product edit sent to any lane but lane 0.
    Lanes,
    /// The size of a stock adjustment or of a transfer between lanes: non-zero and within the stock limit.
    Delta,
    /// The amount paid or refunded.
    Amount {
        /// The required amount of a payment, or the maximum amount of a refund.
        expected: u64,
    },
    /// The payment's currency.
    Currency,
    /// The restock flag: allowed only if the refund covers the whole remaining amount.
    Restock,
    /// The [state machine version](crate::MAX_STATE_MACHINE_VERSION): supported, and not lower than the
    /// current one.
    StateMachineVersion,
    /// The shard already has the maximum number of products.
    Products,
    /// The payment method: required to purchase a product that is paid through the provider.
    PaymentMethod,
    /// The shard's event outbox already has the maximum number of consumers.
    Consumers,
    /// The event sequence number that a consumer acknowledges: not beyond the newest event.
    Sequence,
    /// The stock quantity to set: the resulting total stock is at most 1,000,000,000.
    Total,
    /// A hold has too many extra charges, or one of them is too large or has the wrong sign.
    Charges,
    /// A change would make a hold's total negative, or put it outside the payment provider's `limits`.
    TotalAmount { total: i64, limits: Option<AmountLimits> },
    /// A hold's new deadline: in the future, and not after `latest`.
    ExpiresAt { latest: UnixMillis },
    /// A hold's metadata after a change: within the limits on keys and size.
    Metadata,
    /// The units to return: at least 1, and at most the number that the buyer still has.
    ReturnQuantity { returnable: u32 },
    /// The shard already has the maximum number of cursors into the payment provider's event lists. It keeps
    /// one cursor per provider account.
    ProviderCursors,
    /// The id of the buyer to erase: must not be the placeholder id that replaces the ids of erased buyers.
    Buyer,
    /// The shard already has the maximum number of erased buyers.
    Erasures,
    /// A field of a queue, waitlist or draw.
    Access(AccessField),
    /// The shard's [compare-and-set value](super::command::CasRegister) would be too large.
    CasRegister,
    /// A rate or limit of a sale's settings.
    SaleSettings,
    /// A cart has too many lines or units, a product twice, or products of several groups.
    Lines,
    /// A return names no line of an order with several, or a product that the order does not have.
    ReturnLine,
    /// The product at this position of a list is repeated, or is not in the group.
    ListedProduct(u16),
    /// A quota has no products or too large a capacity, or the group's quotas exceed their limits.
    Quota,
    /// A set's codes would do nothing or never be valid, or the group's sets exceed their limits.
    CodeSet,
    /// The command or the shard would have too many codes.
    Codes,
    /// The code at this position of the command is not in the group.
    UnknownCode(u16),
    /// The included tax: at most the total.
    IncludedTax { total: u64 },
    /// The product at this position of a refund is repeated, or is not in the order.
    RefundLine(u8),
    /// The total is below the least that the provider can charge.
    TotalTooSmall { total: u64, min: u64 },
    /// The units at this position of a refund: at least 1, and at most those that are not refunded yet.
    RefundQuantity { index: u8, refundable: u32 },
    /// The units to restock at this position of a refund: at most its units, and only those that are still sold.
    RestockQuantity { index: u8, restockable: u32 },
    /// The line at this position of an edit is repeated, or has more units than the reservation holds of its product.
    KeptLine { index: u8, held: u32 },
    /// An edit would leave a reservation no line that is paid as the reservation is.
    NoPaidLine,
    /// A new sale has 1 to [`NEW_SALE_PRODUCTS_MAX`](super::limits::NEW_SALE_PRODUCTS_MAX) products.
    SaleProducts,
    /// A product and its sale would leave no time between the later opening and the earlier closing.
    NeverOnSale { opens_at: UnixMillis, closes_at: UnixMillis },
    /// A draw's entries would close before its sale opens.
    DrawBeforeSale { sale_opens_at: UnixMillis, draw_closes_at: UnixMillis },
    /// A sale would close before its queue opens, or before its draw's entries close.
    SaleClosesFirst { sale_closes_at: UnixMillis, mode: AccessModeKind, list_time: UnixMillis },
    /// An exchange names no line of an order with several, or a product that the order does not have.
    ExchangedLine,
    /// The new product of an exchange: another one of the same sale.
    ExchangeProduct,
    /// The units to exchange: at least 1, and at most those that are not refunded.
    ExchangeQuantity { exchangeable: u32 },
}
