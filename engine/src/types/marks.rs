//! Reasons not to ship an order whose money may not stay with the shop.

use bincode::{Decode, Encode};

use super::UnixMillis;
use super::feature::Feature;
use super::view::{CaptureStatus, Dispute, OrderView, OrderViewExtension};

/// The error of a refund that a live key cannot make. No real money was paid, so none is owed.
pub const PAID_IN_TEST_MODE_CODE: &str = "paid_in_test_mode";

/// A hash of the provider's id of a review. It only has to tell the reviews of one payment apart.
pub type ReviewHash = [u8; 4];

crate::extension! {
    /// What the provider has said about a payment. A report or an event carries the part that it knows of, and the
    /// order keeps their sum.
    pub struct PaymentMarks {
        /// `false` does not mean live mode: orders from before rules 7 have no record of their mode.
        1 => pub is_test_mode: bool,
        2 => pub open_review: Option<ReviewHash>,
        /// The review that was closed last.
        3 => pub closed_review: Option<ReviewHash>,
        4 => pub has_fraud_warning: bool,
        /// Only an order has it. It is boxed, because it would otherwise enlarge every command.
        5 => pub shipping: Option<Box<ShippingState>>,
    }
}

/// What has become of an order's reasons not to ship under rules 8.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ShippingState {
    pub(crate) is_warning_cleared: bool,
    /// The amount in failed refunds that no later refund has made up for. `None` until a refund fails or staff clear one.
    pub(crate) failed_refund_amount: Option<u64>,
    pub(crate) clearance: Clearance,
}

impl PaymentMarks {
    pub(crate) fn shipping(&self) -> ShippingState {
        self.shipping.as_deref().copied().unwrap_or_default()
    }

    pub(crate) fn shipping_mut(&mut self) -> &mut ShippingState {
        self.shipping.get_or_insert_default()
    }

    /// Adds `other`. A closed review never opens again, so a late event or an old read cannot bring its mark back.
    pub(crate) fn merge(&mut self, other: &PaymentMarks) {
        self.is_test_mode |= other.is_test_mode;
        self.has_fraud_warning |= other.has_fraud_warning;

        if other.open_review.is_some() && other.open_review != self.closed_review {
            self.open_review = other.open_review;
        }
        self.closed_review = other.closed_review.or(self.closed_review);
        if self.open_review == self.closed_review {
            self.open_review = None;
        }
    }

    pub(crate) fn close_review(&mut self) {
        self.closed_review = self.open_review.take().or(self.closed_review);
    }

    pub(super) fn required_state_machine_version(&self) -> u16 {
        Feature::OrderMarks.version_if(*self != PaymentMarks::default())
    }
}

/// The reasons not to ship that do not follow from the other fields of an [`OrderView`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct OrderMarks {
    pub is_test_mode: bool,
    pub is_in_review: bool,
    pub has_fraud_warning: bool,
    /// Whether the order will be `refunded` once its pending refunds succeed.
    pub is_refund_pending: bool,
}

/// When the last reason not to ship an order ended. A packing list that starts at some time needs it, because
/// earlier lists have left the order out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum Clearance {
    /// The order may have been on a packing list since it was made.
    #[default]
    Unneeded,
    /// The order has had a reason since it was made.
    Awaited,
    First(UnixMillis),
    /// The order had been free to ship before, so it may have left already.
    Repeated(UnixMillis),
}

impl Clearance {
    pub(crate) fn granted(self, now: UnixMillis) -> Clearance {
        if self == Clearance::Awaited { Clearance::First(now) } else { Clearance::Repeated(now) }
    }

    pub fn time(self) -> Option<UnixMillis> {
        match self {
            Clearance::Unneeded | Clearance::Awaited => None,
            Clearance::First(time) | Clearance::Repeated(time) => Some(time),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoNotShipReason {
    TestMode,
    RefundPending,
    RefundFailed,
    /// A dispute is open or lost.
    Dispute,
    FraudWarning,
    InReview,
    CapturePending,
}

/// The reasons that nothing at the provider has to end, so that staff must be able to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ClearableReason {
    RefundFailed,
    FraudWarning,
}

/// Returns the reasons not to ship an order's remaining units, the most definite first.
pub(crate) fn reasons_not_to_ship(
    marks: OrderMarks,
    is_refund_failed: bool,
    dispute: Option<&Dispute>,
    capture: CaptureStatus,
) -> impl Iterator<Item = DoNotShipReason> {
    // An issuer never withdraws a warning, but a dispute that the shop wins settles it.
    let is_warning_settled = dispute.is_some_and(|dispute| &*dispute.status == "won");

    let reasons = [
        (DoNotShipReason::TestMode, marks.is_test_mode),
        (DoNotShipReason::RefundPending, marks.is_refund_pending),
        (DoNotShipReason::RefundFailed, is_refund_failed),
        (DoNotShipReason::Dispute, dispute.is_some_and(|dispute| dispute.is_open() || dispute.is_lost())),
        (DoNotShipReason::FraudWarning, marks.has_fraud_warning && !is_warning_settled),
        (DoNotShipReason::InReview, marks.is_in_review),
        (DoNotShipReason::CapturePending, capture == CaptureStatus::Pending),
    ];
    reasons.into_iter().filter_map(|(reason, applies)| applies.then_some(reason))
}

impl OrderView {
    pub fn do_not_ship(&self) -> Vec<DoNotShipReason> {
        let OrderViewExtension { marks, is_refund_failed, .. } = self.extension;
        reasons_not_to_ship(marks, is_refund_failed, self.dispute.as_deref(), self.capture).collect()
    }
}
