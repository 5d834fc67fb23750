//! Reasons not to ship an order whose money may not stay with the shop.

use bincode::{Decode, Encode};

use super::feature::Feature;
use super::view::{CaptureStatus, OrderView};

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
    }
}

impl PaymentMarks {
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoNotShipReason {
    TestMode,
    RefundPending,
    /// A dispute is open or lost.
    Dispute,
    FraudWarning,
    InReview,
    CapturePending,
}

impl OrderView {
    /// Returns the reasons not to ship the order's remaining units, the most definite first.
    pub fn do_not_ship(&self) -> Vec<DoNotShipReason> {
        let marks = self.extension.marks;
        let dispute = self.dispute.as_deref();
        // An issuer never withdraws a warning, but a dispute that the shop wins settles it.
        let is_warning_settled = dispute.is_some_and(|dispute| &*dispute.status == "won");

        let reasons = [
            (DoNotShipReason::TestMode, marks.is_test_mode),
            (DoNotShipReason::RefundPending, marks.is_refund_pending),
            (DoNotShipReason::Dispute, dispute.is_some_and(|dispute| dispute.is_open() || dispute.is_lost())),
            (DoNotShipReason::FraudWarning, marks.has_fraud_warning && !is_warning_settled),
            (DoNotShipReason::InReview, marks.is_in_review),
            (DoNotShipReason::CapturePending, self.capture == CaptureStatus::Pending),
        ];
        reasons.into_iter().filter_map(|(reason, applies)| applies.then_some(reason)).collect()
    }
}
