//! Fences a late payment by its reservation and reference, whatever its idempotency key.
//!
//! A shop refunds a late payment that is refused, so no copy that arrived before the refusal may succeed afterwards.

use engine::command::Confirm;
use engine::{Command, Proposal, Shard, UnixMillis, unkeyed_hash};

use super::key_fence::IdempotencyKeyFence;
use crate::replica::shard::request::SentAt;

/// A request that waited less than this in a socket is dated when it was read (ADR 44), so its [`SentAt`] can be this
/// much too late.
const UNDATED_WAIT_MS: u64 = 100;

/// Returns the confirmation in `command`, if it may replace a hold that has expired.
#[inline]
pub(crate) fn late_payment(command: &Command) -> Option<&Confirm> {
    let Command::Confirm(confirm) = command.unrecorded() else { return None };
    confirm.options.as_ref()?.replacement.and(Some(confirm))
}

/// The hash needs no secret: only a shop can send a late payment, and a collision can only reject a request.
fn fence_key(confirm: &Confirm) -> [u8; 16] {
    u128::from(unkeyed_hash(&format!("{} {}", confirm.reservation, confirm.payment))).to_le_bytes()
}

impl IdempotencyKeyFence {
    pub(crate) fn is_payment_fenced(
        &self,
        engine: &Shard,
        confirm: &Confirm,
        SentAt(sent_at): SentAt,
    ) -> bool {
        let earliest = SentAt(UnixMillis(sent_at.0.saturating_sub(UNDATED_WAIT_MS)));
        engine.awaits_late_payment(confirm.reservation) && self.is_fenced(&fence_key(confirm), earliest)
    }

    pub(crate) fn record_payment_refusal(&mut self, confirm: &Confirm, now: UnixMillis) {
        self.record_refusal(fence_key(confirm), now);
    }
}

/// Returns whether `proposals` has a copy of `confirm`, with any idempotency key.
pub(crate) fn has_copy<'a>(proposals: impl Iterator<Item = &'a Proposal>, confirm: &Confirm) -> bool {
    proposals
        .filter_map(|proposal| late_payment(&proposal.command))
        .any(|copy| copy.reservation == confirm.reservation && copy.payment == confirm.payment)
}
