//! The public interface of the payment saga: tasks to run at the payment provider, and their results.
//!
//! The saga's state is replicated with the reservation. Pending [`PaymentTask`]s are derived from that state,
//! so a new leader needs no handover. Each result is proposed as a [`PaymentTaskReport`] and validated
//! against the state when it is applied, so it is safe for two leaders to run the same task.

use std::fmt;

use bincode::{Decode, Encode};

use super::feature::{Feature, INITIAL_STATE_MACHINE_VERSION};
use super::id::{OrderId, RefundId, ReservationId};
use super::marks::PaymentMarks;
use super::money::Money;
use super::sale::CardHash;
use super::text::{
    AccountName, BuyerId, CustomerId, EmailAddress, IntentId, MerchantReference, NextAction, PaymentMethod,
    ProductId, ProductName, ProviderErrorCode, ProviderRefundId, ReturnUrl,
};
use super::time::{DurationMillis, UnixMillis};
use super::view::{Dispute, RefundStatus};
use crate::codec::OmittedIfDefault;

/// A buyer's parameters for a payment through the provider.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaymentParams {
    /// The provider account that the card was tokenized for. A merchant can have several accounts, and a hash
    /// of the buyer's id selects one.
    pub account: AccountName,
    pub options: OmittedIfDefault<PaymentOptions>,
    /// The provider's id of the payment method, or of a confirmation token if `options` says so.
    pub method: PaymentMethod,
    /// The URL that the provider redirects the buyer to after a required action.
    pub return_url: Option<ReturnUrl>,
}

impl PaymentParams {
    pub(super) fn required_state_machine_version(&self) -> u16 {
        Feature::PaymentOptions.version_if(*self.options != PaymentOptions::default())
    }
}

/// The optional parameters of a provider payment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PaymentOptions {
    /// Whether the payment method is given as a confirmation token from Stripe.js.
    pub is_confirmation_token: bool,
    /// The customer that owns a saved payment method.
    pub customer: Option<CustomerId>,
    pub receipt_email: Option<EmailAddress>,
    /// If set, the payment is refused unless the total is exactly this amount.
    pub expected_amount: Option<u64>,
}

/// The inputs of a payment intent besides its amount and payment method.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct IntentOptions {
    pub payment: PaymentOptions,
    /// The product and quantity of a cart's lines after the first. Empty before state machine version 4.
    pub more_lines: OmittedIfDefault<Vec<(ProductId, u32)>>,
    /// The id that the merchant's application gave the reservation.
    pub reference: Option<MerchantReference>,
    /// The quantity and the product's name. `None` for a payment that started before state machine version 3,
    /// whose request bodies must not change.
    pub item: OmittedIfDefault<Option<(u32, ProductName)>>,
    pub extension: IntentOptionsExtension,
    pub has_return_url: bool,
}

crate::extension! {
    pub struct IntentOptionsExtension {
        /// `None` for a payment that started before state machine version 7.
        1 => pub shop: Option<ShopId>,
    }
}

/// Tells a shop's payments from those of another shop on the same provider account. Each shard has its own, so that a
/// payment depends on no other shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ShopId(pub u64);

impl fmt::Display for ShopId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// An operation to run at the provider. It holds every input of the provider request, so retries on any node
/// send identical requests.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaymentTask {
    pub reservation: ReservationId,
    /// The payment attempt number, starting at 1.
    pub attempt: u8,
    pub account: AccountName,
    pub product: ProductId,
    pub buyer: BuyerId,
    /// The total price.
    pub price: Money,
    /// The earliest time at which the provider may have seen this step's idempotency key. The provider
    /// forgets old keys, so the key is not sent again once 23 hours have passed since this time.
    pub step_started_at: UnixMillis,
    /// The deadline. The task with the earliest deadline runs first, and [`UnixMillis::NEVER`] means retry
    /// indefinitely.
    pub deadline: UnixMillis,
    /// The sequence number of the latest webhook event for this payment attempt or refund, or `None` if the
    /// provider was polled after that event. If set, the leader must poll the provider immediately and return
    /// the number in [`PaymentTaskReport::last_seen_event`].
    pub pending_event: Option<u64>,
    /// Set until the intent is confirmed. Always `None` for a payment that started under version 1 of the
    /// shard's state machine. Such a payment must keep sending the request bodies of version 1, because the
    /// provider binds each idempotency key to its request body.
    pub intent_options: Option<Box<IntentOptions>>,
    pub extension: PaymentTaskExtension,
    pub step: PaymentTaskStep,
}

crate::extension! {
    pub struct PaymentTaskExtension {
        /// Whether the task is for an order that is known to have been paid with test keys.
        1 => pub is_test_order: bool,
    }
}

impl PaymentTask {
    /// Returns whether the step's payment method is a confirmation token.
    pub fn has_confirmation_token(&self) -> bool {
        self.intent_options.as_ref().is_some_and(|options| options.payment.is_confirmation_token)
    }
}

/// The provider operation that a [`PaymentTask`] requires.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PaymentTaskStep {
    /// Report [`ProviderResult::Started`] before the first request to the provider. The buyer's time to
    /// authorize the payment starts with that report.
    Start,
    /// Create the intent, with manual capture.
    Create { method: PaymentMethod },
    /// Confirm the intent, which authorizes the amount on the card.
    Confirm { intent: IntentId, method: PaymentMethod, return_url: Option<ReturnUrl> },
    /// Poll the intent while it waits for the buyer or the provider.
    Poll { intent: IntentId },
    /// Capture the authorized amount for the order.
    Capture { intent: IntentId, order: OrderId },
    /// Cancel the intent, retrying until its status is `canceled`.
    Cancel { intent: IntentId },
    /// Refund an intent that was captured although it should have been cancelled. Before creating a refund,
    /// check whether the provider already has a refund that did not fail. After a failed refund, the next
    /// task has a later `step_started_at`.
    Compensate {
        intent: IntentId,
        /// The provider's refund, once it exists. If set, poll it instead of creating a second refund.
        provider_refund: Option<ProviderRefundId>,
    },
    /// Run a refund that an operator requested.
    Refund {
        refund: RefundId,
        /// The intent whose charge is refunded.
        intent: IntentId,
        /// The amount in minor units.
        amount: u64,
        /// The captured amount, if the operator asked to refund whatever remains of it. Less than `amount`
        /// may remain, for example after a refund in the provider's dashboard. If the provider refuses
        /// `amount` for that reason, report [`ProviderResult::RefundReduced`].
        remainder_of: Option<u64>,
        /// The provider's refund, once it exists.
        provider_refund: Option<ProviderRefundId>,
    },
    /// Poll a succeeded refund until the task's deadline. The buyer's bank can still reject the refund, and
    /// the webhook event for that may be lost. No report is needed while the refund is unchanged.
    Recheck {
        provider_refund: ProviderRefundId,
        /// The refund that an operator requested, or `None` if [`PaymentTaskStep::Compensate`] made it.
        refund: Option<RefundId>,
    },
    /// Read the captured amount, refunds and disputes of an order's intent, which can change in the
    /// provider's dashboard or at the buyer's bank. Report them as [`ProviderResult::PaymentObserved`].
    Sync { intent: IntentId, order: OrderId },
    /// Look for a refund whose outcome is unknown among the intent's refunds. It must not be sent again.
    FindRefund { refund: RefundId, intent: IntentId },
}

/// The pending tasks of one reservation and its order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SagaTasks {
    pub reservation: ReservationId,
    /// The complete set of pending tasks, one per payment attempt or refund. It replaces any earlier set.
    pub tasks: Vec<PaymentTask>,
}

/// The result of a task, proposed to the log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaymentTaskReport {
    pub reservation: ReservationId,
    /// The payment attempt number.
    pub attempt: u8,
    /// What the provider said about the payment. It counts only if the result places an order or ends a sync.
    pub marks: PaymentMarks,
    /// The sequence number of the latest webhook event that was known when the provider request was sent, or
    /// 0. Events up to this number count as handled.
    pub last_seen_event: u64,
    pub result: ProviderResult,
}

/// The observed state of an intent or refund at the provider. If the outcome of a call is unknown, the task is
/// retried instead of reported, for as long as that is safe.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ProviderResult {
    /// The first request of this payment attempt is about to be sent.
    Started,
    /// The intent was created with this id.
    Created(IntentId),
    /// The provider rejected the payment attempt. Either no intent exists, or the intent is unconfirmed.
    Rejected(ProviderErrorCode),
    /// The buyer must complete an action first.
    ActionRequired(NextAction),
    Processing,
    /// The amount is authorized on the card.
    Authorized {
        /// The deadline for the capture.
        capture_before: Option<UnixMillis>,
    },
    /// The card was declined. The intent now waits for another card and must be cancelled.
    Declined(ProviderErrorCode),
    /// The intent is cancelled, with nothing authorized or captured.
    Cancelled,
    Captured,
    /// The amount can no longer be captured.
    CaptureFailed(ProviderErrorCode),
    /// The refund for [`PaymentTaskStep::Compensate`] was created with this id.
    CompensationCreated(ProviderRefundId),
    /// The compensating refund succeeded.
    Compensated,
    /// The compensating refund failed, so a new refund is needed.
    CompensationFailed(ProviderErrorCode),
    /// A refund was created with this provider id.
    RefundCreated(RefundId, ProviderRefundId),
    RefundSucceeded(RefundId),
    /// A refund failed permanently.
    RefundFailed(RefundId, ProviderErrorCode),
    /// The intent was polled and has not changed.
    Unchanged,
    /// A refund was polled and has not changed.
    RefundUnchanged(RefundId),
    /// Like `Started`, with the time that the buyer has to authorize the payment.
    StartedWithWindow(DurationMillis),
    /// Like `Rejected`, but the cause is this server's request or the merchant's provider account, not the
    /// buyer's input.
    RequestFailed(ProviderErrorCode),
    /// The intent was read after the authorization deadline and is still not authorized.
    TimedOut,
    /// Like `Captured`, but someone captured only this amount, using the provider's dashboard.
    PartiallyCaptured(u64),
    /// A refund of the remaining amount was refused, because only this amount remains at the provider.
    RefundReduced(RefundId, u64),
    /// The result of a [`PaymentTaskStep::Sync`].
    PaymentObserved(Box<ObservedPayment>),
    /// Like `Authorized`, for a card that the provider can recognize again.
    CardAuthorized {
        capture_before: Option<UnixMillis>,
        /// A hash of the card's fingerprint.
        card: CardHash,
    },
    /// The provider does not list the refund but may still make it, and a second request could pay it twice.
    RefundUnknown(RefundId),
    /// The result of a [`PaymentTaskStep::Sync`] whose payment is in test mode, which a live key cannot read.
    PaidInTestMode(OrderId),
}

impl ProviderResult {
    pub(super) fn required_state_machine_version(&self) -> u16 {
        use ProviderResult::{
            PartiallyCaptured, PaymentObserved, RefundReduced, RequestFailed, StartedWithWindow, TimedOut,
        };
        match self {
            StartedWithWindow(_) | RequestFailed(_) | TimedOut => Feature::PaymentOptions.version(),
            PartiallyCaptured(_) | RefundReduced(..) | PaymentObserved(_) => Feature::PaymentSync.version(),
            ProviderResult::CardAuthorized { .. } => Feature::CardLimits.version(),
            ProviderResult::PaidInTestMode(_) => Feature::OrderMarks.version(),
            ProviderResult::RefundUnknown(_) => Feature::UnknownRefunds.version(),
            _ => INITIAL_STATE_MACHINE_VERSION,
        }
    }
}

/// An order's payment as the provider reports it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ObservedPayment {
    pub order: OrderId,
    /// The captured amount, in minor units.
    pub captured_amount: u64,
    /// All refunds, oldest first.
    pub refunds: Vec<ObservedRefund>,
    /// The disputes, oldest first.
    pub disputes: Vec<Dispute>,
}

/// A refund as the provider reports it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ObservedRefund {
    pub id: ProviderRefundId,
    /// The id that this server gave the refund, read from the refund's metadata. `None` for a refund made
    /// elsewhere.
    pub own_refund_id: Option<RefundId>,
    /// The amount, in minor units.
    pub amount: u64,
    pub status: RefundStatus,
    /// The reason why the refund failed.
    pub error: Option<ProviderErrorCode>,
}
