//! Fences a late payment by its reservation and reference, whatever its idempotency key.
//!
//! A shop refunds a late payment that is refused, so no copy that arrived before the refusal may succeed afterwards.

use engine::command::Confirm;
use engine::{Command, Proposal, Shard, UnixMillis, unkeyed_hash};

use crate::replica::shard::leader::LeaderState;

/// A node does not count a shorter wait in the date of a request.
const UNDATED_WAIT_MS: u64 = 100;

#[inline]
pub(crate) fn late_payment(command: &Command) -> Option<&Confirm> {
    let Command::Confirm(confirm) = command.unrecorded() else { return None };
    confirm.options.as_ref()?.replacement.and(Some(confirm))
}

/// Only a shop can send these, and a collision can only reject a request.
fn fence_key(confirm: &Confirm) -> [u8; 16] {
    u128::from(unkeyed_hash(&format!("{} {}", confirm.reservation, confirm.payment))).to_le_bytes()
}

impl<R> LeaderState<R> {
    pub(crate) fn is_payment_fenced(&self, engine: &Shard, confirm: &Confirm, sent_at: UnixMillis) -> bool {
        engine.awaits_late_payment(confirm.reservation)
            && self
                .refused_key_fence
                .is_fenced(&fence_key(confirm), UnixMillis(sent_at.0.saturating_sub(UNDATED_WAIT_MS)))
    }

    /// Records a committed refusal. Returns whether it is final, which it is not while a copy is already past the fence.
    pub(crate) fn fence_payment(
        &mut self,
        confirm: &Confirm,
        rest_of_batch: &[Proposal],
        now: UnixMillis,
    ) -> bool {
        self.refused_key_fence.record_refusal(fence_key(confirm), now);

        let later = rest_of_batch
            .iter()
            .chain(self.inflight_batches.proposals())
            .chain(self.queued_commands.proposals());
        !later
            .filter_map(|proposal| late_payment(&proposal.command))
            .any(|copy| copy.reservation == confirm.reservation && copy.payment == confirm.payment)
    }
}
