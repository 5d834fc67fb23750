//! Outcomes of applied commands, and the results that callers receive.

use bincode::{Decode, Encode};

use super::access::{AccessView, EntryView};
use super::access_code::CodeChange;
use super::gate::{GatePlace, GateView};
use super::id::{RefundId, ReservationId};
use super::query::ShardResponse;
use super::quota::QuotaView;
use super::refusal::Refusal;
use super::sale::SaleView;
use super::sign_in::SignInOutcome;
use super::time::UnixMillis;
use super::view::{Adjustment, GroupSummary, OrderView, ProductView, ReservationView, ReturnView};

/// The outcome of applying a command.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ApplyOutcome {
    Done(CommandSuccess),
    /// The idempotency key was already used for this request. Contains the original result.
    Replayed(CommandSuccess),
    /// The command was refused and changed nothing.
    Refused(Refusal),
}

/// The result of a successful command, with enough data to rebuild the original response for a retry.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CommandSuccess {
    /// An internal command, which has no response.
    NoResponse,
    /// A product was created, changed, paused, resumed or archived.
    Product {
        created: bool,
        /// The product after the change.
        product: Box<ProductView>,
    },
    Adjusted(Box<Adjustment>),
    /// Units are held for the buyer until the reservation is paid, is cancelled or expires.
    Reserved(ReservationId),
    /// Units were reserved and immediately became an order.
    Ordered(ReservationId),
    /// The reservation was cancelled, by this command or an earlier one. A request to pay or check out gets this if
    /// the reservation's units do not exist.
    Cancelled(ReservationId),
    /// An external payment started: one that the merchant collects without this server.
    CheckedOut {
        reservation: ReservationId,
        /// The deadline for confirming the payment.
        pay_by: UnixMillis,
    },
    /// The reservation was paid and became an order.
    Confirmed(ReservationId),
    /// The external payment was abandoned. The units stay reserved for the buyer.
    CheckoutAbandoned(ReservationId),
    /// The external payment was abandoned after the reservation's expiry time, so the reservation expired.
    CheckoutAbandonedAndExpired(ReservationId),
    /// A refund that the merchant made itself was recorded.
    Refunded(RefundId),
    /// A payment through the payment provider started.
    PaymentStarted {
        reservation: ReservationId,
        /// The payment attempt number, starting at 1.
        attempt: u8,
    },
    /// A refund through the payment provider started.
    RefundStarted(RefundId),
    /// The sale of a product group was paused, resumed or scheduled.
    Group(GroupSummary),
    /// A copy of the reservation as it was right after the command. The reservation may change before a retry
    /// arrives, so commands return this copy if their response depends on what may change.
    Reservation(Box<ReservationView>),
    /// Some units of an order were returned and put back on sale.
    Returned(Box<ReturnView>),
    /// A request to re-read this order's payment from the payment provider was recorded.
    SyncRequested(Box<OrderView>),
    /// The state of a product group after the command: how it sells (open sale, queue or draw), and its
    /// access lists.
    Access(Box<AccessView>),
    /// A buyer joined a queue, waitlist or draw, by this command or an earlier one.
    Entry(Box<EntryView>),
    Sale(Box<SaleView>),
    /// An order after a request to withdraw, a correction or a cancellation.
    Order(Box<OrderView>),
    SignIn(Box<SignInOutcome>),
    /// A quota after it was set, or before it was deleted.
    Quota(Box<QuotaView>),
    CodeChange(Box<CodeChange>),
    Gate(Box<GateView>),
    GatePlace(Box<GatePlace>),
    Account(Box<super::account::AccountLink>),
}

/// The known result of a command or query: it either succeeded or was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandResult {
    Done {
        response: ShardResponse,
        /// Whether this replays an earlier request with the same idempotency key.
        replayed: bool,
    },
    /// The request was refused and changed nothing.
    Refused(Refusal),
}

/// The reason why a request has no [`CommandResult`]: it was not executed, or its outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    #[error("overloaded; the request was not executed")]
    Overloaded,
    #[error("shard unavailable; the request was not executed")]
    Unavailable,
    #[error("timed out waiting for a response; the request may have been executed")]
    OutcomeUnknown,
}

/// What a shard says about an attempt whose buyer has not been verified. Such an attempt is never executed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum UnverifiedResult {
    Refused(Refusal),
    /// The shard's state, the buyer or the key keeps the attempt from the crowd's refusal.
    NotRefused,
    /// The shard cannot say, for a cause that depends on neither the buyer nor the key.
    Undecided,
}
