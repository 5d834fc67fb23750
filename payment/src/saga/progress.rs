//! In-memory progress of one payment task. It lasts for one leader term; a new leader rebuilds it from the
//! provider's responses.
//!
//! A fetch reads the current state of the task's intent or refunds, and may take several requests.

use engine::types::saga::PaymentTask;
use engine::types::text::DeclineCode;
use engine::{DurationMillis, UnixMillis};

use crate::client::Refund;

/// Task age after which an idempotency key is not reused without fetching the object first. The provider
/// keeps keys for 24 hours; the one-hour margin covers clock skew and delayed requests.
const KEY_REUSE_AGE_MAX: DurationMillis = DurationMillis::from_secs(23 * 3_600);

/// Whether the provider's object must be fetched before the next write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum FetchState {
    /// Fetch only if the idempotency keys may have expired.
    #[default]
    AsNeeded,
    /// Fetch first, for example to learn the object's state after a refusal or a stored failure.
    Required,
    /// The object was just fetched, and the write is still needed.
    Fresh,
    /// List all refunds of the intent next.
    ListRefunds,
    /// The refunds were listed and some have not failed. Fetch the intent next to learn the captured amount.
    GetIntent,
    /// List the disputes of the intent next.
    ListDisputes,
}

/// A step that the provider refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StepRefusal {
    /// The provider's error code.
    pub(super) code: DeclineCode,
    /// Whether every retry would be refused too.
    pub(super) is_final: bool,
    /// Whether a payment was refused because of this server's request or the shop's account, rather than the
    /// buyer's input.
    pub(super) is_request_failure: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct TaskProgress {
    /// Number of this step's idempotency keys to skip, because the provider only replays a failure for them.
    pub(super) exhausted_key_count: u32,
    /// Number of consecutive failures.
    pub(super) failure_count: u32,
    /// Whether to back off before the next write, even if the fetched state allows it.
    pub(super) must_back_off: bool,
    /// Number of consecutive polls since the last webhook event.
    pub(super) poll_count: u32,
    pub(super) fetch_state: FetchState,
    /// Most recent refusal, kept until the object has been fetched.
    pub(super) refusal: Option<StepRefusal>,
    /// Refunds of the intent that have been listed so far.
    pub(super) listed_refunds: Vec<Refund>,
    /// The intent's captured amount, read earlier in the current fetch.
    pub(super) captured_amount: u64,
    /// Whether the intent's charge is disputed, read together with `captured_amount`.
    pub(super) is_disputed: bool,
    /// When the latest read was requested.
    pub(super) last_read_at: UnixMillis,
}

impl TaskProgress {
    /// Returns whether to fetch the object before writing to it. After 23 hours every write needs a fetch,
    /// because the provider may have expired the key and would execute a repeated request again.
    pub(super) fn must_fetch(&self, task: &PaymentTask, now: UnixMillis) -> bool {
        match self.fetch_state {
            FetchState::Required
            | FetchState::ListRefunds
            | FetchState::GetIntent
            | FetchState::ListDisputes => true,
            FetchState::Fresh => false,
            FetchState::AsNeeded => keys_may_have_expired(task, now),
        }
    }

    /// Forces a fetch and discards any refunds listed so far.
    pub(super) fn require_fetch(&mut self) {
        self.fetch_state = FetchState::Required;
        self.listed_refunds.clear();
    }

    /// Returns whether the next read continues a fetch that takes several requests.
    pub(super) fn is_mid_fetch(&self) -> bool {
        matches!(self.fetch_state, FetchState::ListRefunds | FetchState::GetIntent | FetchState::ListDisputes)
            || !self.listed_refunds.is_empty()
    }

    /// Marks the fetched state as stale.
    pub(super) fn invalidate_fetch(&mut self) {
        if matches!(
            self.fetch_state,
            FetchState::Fresh | FetchState::ListRefunds | FetchState::GetIntent | FetchState::ListDisputes
        ) {
            self.fetch_state = FetchState::AsNeeded;
            self.listed_refunds.clear();
        }
    }
}

pub(super) fn keys_may_have_expired(task: &PaymentTask, now: UnixMillis) -> bool {
    now.since(task.step_started_at) >= KEY_REUSE_AGE_MAX
}
