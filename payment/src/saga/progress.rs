//! In-memory progress of one payment task. A task carries out one step of a payment, such as a capture or a
//! refund, at the payment provider. The progress lasts for one leader term. A new leader rebuilds it from the
//! provider's responses.

use engine::marks::PaymentMarks;
use engine::types::saga::{PaymentTask, PaymentTaskReport, ProviderResult};
use engine::types::text::ProviderErrorCode;
use engine::{DurationMillis, UnixMillis};

use crate::client::Refund;

/// Once a step is this old, its idempotency keys may have expired at the provider. The provider keeps keys
/// for 24 hours. The one-hour margin covers clock skew and delayed requests.
const IDEMPOTENCY_KEY_AGE_MAX: DurationMillis = DurationMillis::from_secs(23 * 3_600);

/// Whether the task must fetch (read) the payment intent or its refunds from the provider before the next
/// write. One fetch may take several requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum FetchState {
    /// Fetch only if the idempotency keys may have expired.
    #[default]
    AsNeeded,
    /// Fetch first, for example to learn whether a write took effect although the provider returned an error.
    Required,
    /// A fetch has just finished and showed that the write is still needed.
    Fresh,
    /// List all refunds of the intent next.
    ListRefunds,
    /// Get the intent next, to compare its captured amount with the listed refunds that have not failed.
    GetIntent,
    /// List the disputes of the intent next.
    ListDisputes,
    /// Get the intent with its review next.
    GetReview,
    /// List the early fraud warnings of the intent next.
    ListFraudWarnings,
}

impl FetchState {
    fn continues_fetch(self) -> bool {
        !matches!(self, FetchState::AsNeeded | FetchState::Required | FetchState::Fresh)
    }
}

/// A step that the provider refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StepRefusal {
    /// The provider's error code.
    pub(super) code: ProviderErrorCode,
    /// Whether every retry would be refused too.
    pub(super) is_final: bool,
    /// Whether the cause is this server's request or the merchant's account at the provider, rather than the
    /// buyer's input.
    pub(super) is_merchant_side_error: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct TaskProgress {
    /// Number of this step's idempotency keys to skip. A step takes a new key when the provider has stored a
    /// failure under the current key, because a retry with that key would only replay the failure.
    pub(super) exhausted_key_count: u32,
    /// Number of consecutive failures.
    pub(super) failure_count: u32,
    /// Whether to back off before the next write, even if a fetch has just shown that the write is needed.
    pub(super) must_back_off: bool,
    /// Number of times that the task has polled the provider since the provider's last webhook event.
    pub(super) poll_count: u32,
    pub(super) fetch_state: FetchState,
    /// The provider's most recent refusal. It is kept until the next fetch has finished.
    pub(super) refusal: Option<StepRefusal>,
    /// Refunds of the intent that have been listed so far.
    pub(super) listed_refunds: Vec<Refund>,
    /// The intent's captured amount, read earlier in the current fetch.
    pub(super) captured_amount: u64,
    /// Whether the intent's charge is disputed, read together with `captured_amount`.
    pub(super) is_disputed: bool,
    /// What the provider said about the payment when it was authorized, or in the current sync.
    pub(super) marks: PaymentMarks,
    /// When the task last sent a read request to the provider.
    pub(super) last_read_at: UnixMillis,
}

impl TaskProgress {
    pub(super) fn report(
        &self,
        task: &PaymentTask,
        last_seen_event: u64,
        result: ProviderResult,
    ) -> PaymentTaskReport {
        let PaymentTask { reservation, attempt, .. } = *task;
        PaymentTaskReport { reservation, attempt, marks: self.marks.clone(), last_seen_event, result }
    }

    /// Returns whether the task must fetch before its next write. Once the step is older than
    /// `IDEMPOTENCY_KEY_AGE_MAX`, every write needs a fetch. The provider may have forgotten the idempotency
    /// key, and would then execute a retried write a second time.
    pub(super) fn must_fetch(&self, task: &PaymentTask, now: UnixMillis) -> bool {
        match self.fetch_state {
            FetchState::Required
            | FetchState::ListRefunds
            | FetchState::GetIntent
            | FetchState::ListDisputes
            | FetchState::GetReview
            | FetchState::ListFraudWarnings => true,
            FetchState::Fresh => false,
            FetchState::AsNeeded => idempotency_keys_may_have_expired(task, now),
        }
    }

    /// Forces a fetch and discards any refunds listed so far.
    pub(super) fn require_fetch(&mut self) {
        self.fetch_state = FetchState::Required;
        self.listed_refunds.clear();
    }

    /// Returns whether the next read continues a fetch that takes several requests.
    pub(super) fn is_mid_fetch(&self) -> bool {
        self.fetch_state.continues_fetch() || !self.listed_refunds.is_empty()
    }

    /// Marks the fetched state as stale.
    pub(super) fn invalidate_fetch(&mut self) {
        if self.fetch_state == FetchState::Fresh || self.fetch_state.continues_fetch() {
            self.fetch_state = FetchState::AsNeeded;
            self.listed_refunds.clear();
        }
    }
}

pub(super) fn idempotency_keys_may_have_expired(task: &PaymentTask, now: UnixMillis) -> bool {
    now.since(task.step_started_at) >= IDEMPOTENCY_KEY_AGE_MAX
}
