//! Volatile progress of one task. It lasts for one leader term; a new leader rebuilds it from the provider's
//! responses.

use engine::LogTime;
use engine::vocabulary::saga::Task;
use engine::vocabulary::text::DeclineCode;

use super::rhythm::KEYS_LAST;
use crate::client::Refund;

/// Whether the provider's object must be fetched before the next write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Look {
    /// Fetch only if the idempotency keys may have expired.
    #[default]
    AsNeeded,
    /// Fetch first, for example to learn the object's state after a refusal or a stored failure.
    First,
    /// The object was just fetched, and the write is still needed.
    Done,
    /// The compensating refund succeeded for less than the price. List all refunds of the intent next.
    Refunds,
    /// The refunds were listed and some are active. Fetch the intent next to learn the captured amount.
    Taken,
}

/// A step that the provider refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Refusal {
    /// The provider's error code.
    pub(super) code: DeclineCode,
    /// Whether every retry would be refused too.
    pub(super) is_final: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Course {
    /// Number of this step's idempotency keys to skip, because the provider only replays a failure for them.
    pub(super) spent: u32,
    /// Number of consecutive failures.
    pub(super) failures: u32,
    /// Whether to back off before the next write, even if the fetched state allows it.
    pub(super) wait: bool,
    /// Number of consecutive polls since the last webhook event.
    pub(super) looks: u32,
    pub(super) look: Look,
    /// Most recent refusal, kept until the object has been fetched.
    pub(super) refusal: Option<Refusal>,
    /// Refunds of the intent that have been listed so far.
    pub(super) refunds: Vec<Refund>,
}

impl Course {
    /// Returns whether to fetch the object before writing to it. After 23 hours every write needs a fetch,
    /// because the provider may have expired the key and would execute a repeated request again.
    pub(super) fn must_look(&self, task: &Task, now: LogTime) -> bool {
        match self.look {
            Look::First | Look::Refunds | Look::Taken => true,
            Look::Done => false,
            Look::AsNeeded => keys_are_old(task, now),
        }
    }

    /// Forces a fetch and discards any refunds listed so far.
    pub(super) fn look_first(&mut self) {
        self.look = Look::First;
        self.refunds.clear();
    }

    /// Returns whether the next read continues a fetch that takes several requests.
    pub(super) fn is_midway(&self) -> bool {
        matches!(self.look, Look::Refunds | Look::Taken) || !self.refunds.is_empty()
    }

    /// Marks the fetched state as stale.
    pub(super) fn forget_look(&mut self) {
        if matches!(self.look, Look::Done | Look::Refunds | Look::Taken) {
            self.look = Look::AsNeeded;
            self.refunds.clear();
        }
    }
}

/// Returns whether the provider may have expired the task's idempotency keys.
pub(super) fn keys_are_old(task: &Task, now: LogTime) -> bool {
    now.since(task.since) >= KEYS_LAST
}
