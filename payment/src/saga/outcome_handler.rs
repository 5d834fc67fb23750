//! Decides what a payment task does after a call to the payment provider, and which alarms to raise. This is
//! the handling that payment intents and refunds share.
//!
//! A fetch reads the current state of the task's object (its intent or refund). A write is a call that
//! creates or changes that object.

use std::time::Duration;

use engine::types::saga::{PaymentTask, PaymentTaskStep, ProviderResult};
use engine::{RefundId, ReservationId, UnixMillis};

use super::progress::{FetchState, StepRefusal, TaskProgress};
use super::sanitize;
use crate::client::{RefusedRequest, Retry};

/// Context for handling one call outcome. Does no I/O; it updates the task's progress and collects alarms.
#[derive(Debug)]
pub(super) struct OutcomeHandler<'a> {
    pub(super) task: &'a PaymentTask,
    pub(super) progress: &'a mut TaskProgress,
    pub(super) now: UnixMillis,
    pub(super) alarms: Vec<AlarmCause>,
}

impl OutcomeHandler<'_> {
    pub(super) fn on_retryable_error(&mut self, retry: &Retry) -> TaskDecision {
        if let Some(refused) = &retry.refused {
            self.alarms.push(AlarmCause::KeyRefused(refused.clone()));
        } else if retry.reason.needs_operator() {
            self.alarms.push(AlarmCause::Misconfigured(retry.reason.name()));
        }
        self.progress.invalidate_fetch();
        TaskDecision::Retry(retry.delay_min)
    }

    /// Handles an idempotency key that can no longer succeed, by switching to a new key. The earlier write
    /// may have taken effect, so the object is fetched first. The exception is a write that creates the
    /// intent, which is simply retried.
    ///
    /// After a server error, the provider can also complete the write later. A second intent is never confirmed, and
    /// the provider refuses a second confirmation, capture or cancellation. Refunds have their own check before the
    /// new key is used.
    pub(super) fn on_key_exhausted(&mut self, is_fetch: bool, status: u16) -> TaskDecision {
        if status < 500 {
            self.alarms.push(AlarmCause::Refused("idempotency_error".to_owned()));
        }
        if is_fetch {
            return TaskDecision::Retry(None);
        }
        self.progress.exhausted_key_count = self.progress.exhausted_key_count.saturating_add(1);
        self.progress.require_fetch();
        if matches!(self.task.step, PaymentTaskStep::Create { .. }) {
            return TaskDecision::Retry(None);
        }
        self.progress.must_back_off = true;
        TaskDecision::Continue
    }

    /// Handles a refused fetch by raising an alarm and retrying. The object is known to exist, so the refusal
    /// suggests a wrong API key and says nothing about the payment.
    pub(super) fn on_fetch_refused(&mut self, code: &str) -> TaskDecision {
        self.alarms.push(AlarmCause::Refused(code.to_owned()));
        self.progress.invalidate_fetch();
        TaskDecision::Retry(None)
    }

    /// Raises an alarm for an invalid response and retries, starting with a fetch.
    pub(super) fn on_invalid_response(&mut self, detail: &'static str) -> TaskDecision {
        self.alarms.push(AlarmCause::InvalidResponse(detail));
        self.progress.require_fetch();
        TaskDecision::Retry(None)
    }

    /// Remembers a refusal and fetches the object to learn its state. `is_final` means no retry can succeed.
    pub(super) fn fetch_after_refusal(&mut self, code: &str, is_final: bool) -> TaskDecision {
        self.progress.refusal = Some(StepRefusal {
            code: sanitize::sanitize_error_code(code),
            is_final,
            is_merchant_side_error: false,
        });
        self.progress.require_fetch();
        TaskDecision::Continue
    }

    /// Proceeds with the write after a fetch has shown that it is needed. Backs off first if the previous
    /// write failed.
    pub(super) fn proceed_to_write(&mut self) -> TaskDecision {
        self.progress.fetch_state = FetchState::Fresh;
        self.progress.refusal = None;
        if std::mem::take(&mut self.progress.must_back_off) {
            TaskDecision::Retry(None)
        } else {
            TaskDecision::Continue
        }
    }
}

/// A task's next action after a call.
#[derive(Debug, PartialEq)]
pub(super) enum TaskDecision {
    /// Report these results to the shard, in order.
    Report(Vec<ProviderResult>),
    /// Run the next planned step immediately: a fetch, the next page, or the write.
    Continue,
    /// Retry with backoff, waiting at least this long.
    Retry(Option<Duration>),
    /// Poll later, because the object has not reached a final status.
    PollLater,
}

/// A problem that an operator should investigate, in one payment attempt of a reservation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alarm {
    pub reservation: ReservationId,
    pub attempt_number: u8,
    pub cause: AlarmCause,
    /// Whether the task's previous alarm had the same cause.
    pub is_repeat: bool,
    /// Whether a payment or refund cannot go on until an operator corrects the keys or the account.
    pub is_request_failure: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AlarmCause {
    /// An object has a status that this release does not know. It is polled until the status changes.
    #[error("the provider returned the unknown status {0:?}")]
    UnknownStatus(String),
    /// The provider account's API key or name is wrong, or the network route to the provider is
    /// misconfigured.
    #[error("the provider cannot be called: {0}; check the account's key and the base URL")]
    Misconfigured(&'static str),
    #[error("the provider refused the account's key ({0}); correct the key or its permissions")]
    KeyRefused(Box<RefusedRequest>),
    /// The provider refused a request that normally succeeds.
    #[error("the provider refused a request with {0:?}; retrying")]
    Refused(String),
    #[error("the provider's object {0:?} does not match this payment")]
    ObjectMismatch(String),
    /// The response has an invalid id, an oversized list or an unexpected object.
    #[error("invalid response from the provider: {0}")]
    InvalidResponse(&'static str),
    #[error("capture failed: {0}")]
    CaptureFailed(String),
    #[error("refund failed: {0}")]
    RefundFailed(String),
    #[error(
        "the payment has at least {0} disputes, more than its order records; find the others in the provider's dashboard"
    )]
    TooManyDisputes(usize),
    /// A payment failed, and the buyer's card is not the cause.
    #[error(
        "the provider refused a payment request ({0}); check the request in the provider's logs, and the account's settings"
    )]
    RequestFailed(Box<RefusedRequest>),
    #[error(
        "the provider does not know the buyer's payment method; if that happens to many buyers, `publishable_key` and `secret_key` belong to different accounts or modes"
    )]
    UnknownPaymentMethod,
    #[error(
        "a buyer used a real card, but the account has test keys; change to live keys before a real sale"
    )]
    RealCardInTestMode,
    #[error(
        "the provider may still make refund {0}, so it is not sent again; see docs/operate/alerts.md#refund-of-unknown-outcome"
    )]
    RefundUnknown(RefundId),
}

impl AlarmCause {
    /// Returns whether the provider refused a call because of the request or the shop's account.
    pub(super) fn is_request_failure(&self) -> bool {
        matches!(
            self,
            AlarmCause::RequestFailed(_)
                | AlarmCause::KeyRefused(_)
                | AlarmCause::Misconfigured(_)
                | AlarmCause::Refused(_)
        )
    }

    /// Returns whether a payment was declined in the way that wrong keys cause.
    pub fn suggests_wrong_keys(&self) -> bool {
        matches!(self, AlarmCause::UnknownPaymentMethod | AlarmCause::RealCardInTestMode)
    }

    /// Compares causes, except for the ids of requests.
    pub(super) fn repeats(&self, previous: &AlarmCause) -> bool {
        match (self, previous) {
            (AlarmCause::KeyRefused(new), AlarmCause::KeyRefused(old)) => new.message == old.message,
            _ => self == previous,
        }
    }
}
