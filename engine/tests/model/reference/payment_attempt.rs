//! The model of a provider payment attempt.

use engine::view::{PaymentError, PaymentStatus};
use engine::{IntentId, LogTime, NextAction, OrderId, ProviderRefundId};

use super::durations::{PAYMENT_WINDOW, add_millis};

/// The stage of a payment attempt: a row of the table in `engine/src/shard/saga/mod.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Queued,
    Begun,
    Created,
    Processing,
    RequiresAction,
    Authorized,
    Captured,
    Cancelling,
    Declined,
    Unsettled,
    Compensating,
    Dead,
}

impl Stage {
    /// Returns whether the attempt can still be authorized.
    pub(crate) fn is_active(self) -> bool {
        self <= Stage::RequiresAction
    }
}

#[derive(Clone, Debug)]
pub(crate) struct PaymentAttempt {
    pub(crate) stage: Stage,
    pub(crate) order: OrderId,
    pub(crate) started_at: Option<LogTime>,
    pub(crate) intent: Option<IntentId>,
    pub(crate) action: Option<NextAction>,
    pub(crate) error: Option<PaymentError>,
    /// The provider's id of the compensating refund.
    pub(crate) compensation: Option<ProviderRefundId>,
    /// The time at which the compensating refund succeeded.
    pub(crate) compensated_at: LogTime,
    /// The number of provider events received, and how many of them a reported poll has covered.
    pub(crate) events_received: u64,
    pub(crate) events_polled: u64,
}

impl PaymentAttempt {
    pub(crate) fn new(order: OrderId) -> PaymentAttempt {
        PaymentAttempt {
            stage: Stage::Queued,
            order,
            started_at: None,
            intent: None,
            action: None,
            error: None,
            compensation: None,
            compensated_at: LogTime::default(),
            events_received: 0,
            events_polled: 0,
        }
    }

    pub(crate) fn set_stage(&mut self, stage: Stage) {
        (self.stage, self.action) = (stage, None);
    }

    /// Records the error unless an earlier one is already recorded.
    pub(crate) fn record_error(&mut self, error: PaymentError) {
        self.error.get_or_insert(error);
    }

    /// Returns the deadline for the authorization.
    pub(crate) fn pay_by(&self, release_by: LogTime) -> LogTime {
        self.started_at
            .map_or(release_by, |started_at| add_millis(started_at, PAYMENT_WINDOW).min(release_by))
    }

    /// Returns the status that clients see. `is_paying` says whether the reservation is `paying`.
    pub(crate) fn status(&self, is_paying: bool) -> PaymentStatus {
        match self.stage {
            Stage::Queued => PaymentStatus::Queued,
            Stage::Begun | Stage::Created | Stage::Processing => PaymentStatus::Processing,
            Stage::RequiresAction => PaymentStatus::RequiresAction,
            Stage::Authorized | Stage::Captured => PaymentStatus::Authorized,
            Stage::Cancelling => PaymentStatus::Cancelling,
            Stage::Compensating if is_paying => PaymentStatus::Cancelling,
            Stage::Unsettled | Stage::Compensating => PaymentStatus::Unsettled,
            Stage::Declined | Stage::Dead => PaymentStatus::Declined,
        }
    }
}
