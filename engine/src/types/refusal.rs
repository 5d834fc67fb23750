//! Refusals: the reasons why a command is not executed. They are ordinary results, not errors.
//!
//! A hold is an unpaid reservation. A lane is one shard's share of a product's stock. A draw is a lottery.

use bincode::{Decode, Encode};

use super::id::ReservationId;
use super::money::AmountLimits;
use super::product::{PaymentMode, ProductStatus};
use super::time::UnixMillis;
use super::view::{OrderStatus, ReservationStatus};
use super::waiting_lists::{SaleModeKind, WaitingListConflict, WaitingListField};

/// The reason why a command was refused without effect. Variants are declared in order of precedence: if
/// several apply, the first is returned. The exception is an edit of a hold. There, the total, deadline,
/// metadata and added units are checked last, in that order, once the hold is known to be editable.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Refusal {
    /// The shard is not initialized, or its [state machine version](crate::MAX_STATE_MACHINE_VERSION) is too old for the
    /// command.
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
    /// Before `opens_at`.
    SaleNotStarted { opens_at: UnixMillis },
    /// Paused by an operator, or [frozen](ProductStatus::Frozen).
    SalePaused,
    /// After `closes_at`, or archived.
    SaleEnded,
    /// The reservation request would exceed the per-buyer limit.
    LimitReached {
        limit: u32,
        is_group_limit: bool,
        /// The buyer's reservations that are held or being paid and count against the limit, at most
        /// [`LISTED_HOLDS_MAX`](super::limits::LISTED_HOLDS_MAX).
        live_reservations: Vec<ReservationId>,
    },
    /// Fewer units are available than requested.
    SoldOut {
        available: u64,
        /// Whether any units are held and could become available again.
        may_become_available: bool,
    },
    /// The object's state does not allow the command.
    Conflict(ConflictState),
    /// The adjustment would reduce the total below the held and sold units.
    StockCommitted {
        /// Units in holds.
        held: u64,
        /// Units in orders.
        sold: u64,
    },
    /// The reservation expired before this command was applied.
    ReservationExpired,
    /// The number of sold units is not the expected one. In precedence it directly follows
    /// [`Refusal::RevisionMismatch`], but it is declared last to keep the encoding of the other variants.
    SoldMismatch {
        /// The actual number.
        sold: u64,
    },
    /// The total differs from the payment's `expected_amount`. It has the precedence of `SoldMismatch`.
    AmountMismatch {
        /// The actual total.
        amount: u64,
    },
    /// A buyer tried to make a change that only the shop can make. In precedence it follows `NotFound`.
    EditForbidden,
    /// The group's queue or draw has not given the buyer a turn. In precedence it comes before
    /// `SaleNotStarted`.
    NotAdmitted(SaleModeKind),
    /// A queue, waitlist or draw already has `limit` entries, or all of the shard's lists together have that
    /// many.
    ListFull { limit: u32 },
    /// The buyer's [home lane](crate::lane_count::home_lane), the only lane that the buyer reserves from, is on
    /// another shard. In precedence it directly follows `NotFound`.
    WrongLane {
        /// The product's number of lanes.
        lane_count: u16,
    },
}

/// The state that caused a [`Refusal::Conflict`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ConflictState {
    Product(ProductStatus),
    Reservation(ReservationStatus),
    Order(OrderStatus),
    /// The held reservation has used all [`PAYMENT_ATTEMPTS_MAX`](super::limits::PAYMENT_ATTEMPTS_MAX)
    /// payment attempts. The buyer needs a new reservation.
    PaymentAttemptsExhausted,
    /// The product's payment mode does not support the command.
    PaymentModeMismatch(ProductStatus, PaymentMode),
    /// A different transfer between the two [lanes](super::lane) is in flight, or the transfer number is out
    /// of sequence.
    TransferMismatch {
        /// The number of the last transfer known to this lane.
        last_number: u64,
    },
    /// The product requires the shop to set the hold's charges before it is paid.
    ChargesRequired,
    /// The buyer cannot change the hold, because the shop has set its charges.
    ChargesSet,
    /// The reservation has no provider payment that waits for the buyer.
    NoPendingAction(ReservationStatus),
    /// The order's capture has not finished.
    CapturePending(OrderStatus),
    /// The order has no payment that the provider captured or may still capture.
    NoProviderPayment(OrderStatus),
    /// The buyer has changed the hold [`BUYER_EDITS_MAX`](super::limits::BUYER_EDITS_MAX) times.
    BuyerEditsExhausted,
    /// The command is stale: the order archive, or one of the orders, does not match what the command
    /// expects.
    ArchiveChanged,
    /// The buyer to erase has a reservation that is held or being paid.
    BuyerHasOpenHold,
    /// The buyer to erase has a payment or refund that has not finished at the provider.
    BuyerHasOpenPayment,
    /// The buyer to erase has units that count against a limit of a product that is not closed or archived.
    BuyerCountsAgainstLimit,
    /// The buyer to erase is in a queue, on a waitlist or in an undecided draw.
    BuyerIsWaiting,
    /// The state of a queue, waitlist or draw does not allow the command.
    WaitingList(WaitingListConflict),
    /// The group would have both a product with lanes and a per-buyer group limit. They cannot be combined,
    /// because that limit counts only the units on one shard.
    LanesWithGroupLimit,
    /// The product would have both lanes and a waitlist. They cannot be combined, because a waitlist offers
    /// only the units on one shard.
    LanesWithWaitlist,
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
    /// The limit per buyer and group: at least 1.
    MaxPerBuyerInGroup,
    /// The hold duration: 1 second up to [`PaymentMode::hold_max`].
    HoldSeconds,
    /// The end of the sale: must be after its start.
    ClosesAt,
    /// The number of [lanes](super::lane): 1 to 64. Lane indexes must be in range, a transfer needs two
    /// different lanes, and only lane 0 accepts edits.
    Lanes,
    /// An adjustment or the units of a transfer: non-zero and within the stock limit.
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
    /// The [state machine version](crate::MAX_STATE_MACHINE_VERSION): supported, and not lower than the current one.
    StateMachineVersion,
    /// The shard already has the maximum number of products.
    Products,
    /// The payment method: required to purchase a product that is paid through the provider.
    PaymentMethod,
    /// The shard's event outbox already has the maximum number of consumers.
    Consumers,
    /// The acknowledged sequence number: not beyond the newest event.
    Sequence,
    /// An absolute stock quantity: the resulting total is at most 1,000,000,000.
    Total,
    /// A hold's charges: too many, too large, or with the wrong sign.
    Charges,
    /// A hold's total after a change: negative, or outside the provider's `limits`.
    TotalAmount { total: i64, limits: Option<AmountLimits> },
    /// A hold's new deadline: in the future, and not after `latest`.
    ExpiresAt { latest: UnixMillis },
    /// A hold's metadata after a change: within the limits on keys and size.
    Metadata,
    /// The units to return: at least 1, and at most the number that the buyer still has.
    ReturnQuantity { returnable: u32 },
    /// The shard already has the maximum number of provider cursors (positions in the provider's event list,
    /// one per account).
    ProviderCursors,
    /// The buyer to erase: not the placeholder for erased buyers.
    Buyer,
    /// The shard already has the maximum number of erased buyers.
    Erasures,
    /// A field of a queue, waitlist or draw.
    WaitingList(WaitingListField),
    /// The value for the shard's [`CasRegister`](super::command::CasRegister) is too large.
    CasRegister,
}
