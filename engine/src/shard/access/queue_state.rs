//! Derives what a queue or a gate is doing.

use super::lists::conflict_refusal;
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::state::access::access_list::{AccessList, PriorityTier, QueueRecord};
use crate::state::access::access_store::StockSupply;
use crate::types::access::{AccessConflict, AccessListId, QueueSettings, QueueState};
use crate::types::{Feature, Refusal};

impl Shard {
    pub(super) fn require_queue(
        &self,
        product_slot: StorageSlot,
    ) -> Result<(AccessListId, &QueueRecord), Refusal> {
        self.queue_of(product_slot)
            .ok_or_else(|| conflict_refusal(AccessConflict::Mode(self.access_mode_of(product_slot))))
    }

    pub(super) fn queue_state(&self, list: &AccessList, queue: &QueueRecord) -> QueueState {
        match self.supply_of_queue(list) {
            StockSupply::SaleEnded => QueueState::Ended,
            _ if is_before_opening(self, queue) => QueueState::Scheduled,
            _ if self.has_unshuffled_entries(list.id) => QueueState::Shuffling,
            StockSupply::SoldOut => QueueState::SoldOut,
            _ if queue.settings.paused || (queue.gate.is_some() && self.is_paused()) => QueueState::Paused,
            StockSupply::AvailableLater => QueueState::WaitingForStock,
            StockSupply::Available => QueueState::Admitting,
        }
    }

    /// Ignores the rate, because log time stands still on an idle shard. One visitor can therefore wait for it.
    pub(super) fn has_room(&self, id: AccessListId, queue: &QueueRecord) -> bool {
        self.queue_state(self.access.list(id), queue) == QueueState::Admitting
            && self.access.index(id).waiting.len() == 0
            && queue.admission_slots.active_count < queue.slot_count()
    }

    /// Returns whether any buyer who joined before the opening has yet to get a random position.
    pub(super) fn has_unshuffled_entries(&self, queue: AccessListId) -> bool {
        self.access
            .index(queue)
            .waiting
            .first()
            .is_some_and(|first| PriorityTier::Early.contains_key(first.sort_key))
    }
}

pub(super) fn is_before_opening(shard: &Shard, queue: &QueueRecord) -> bool {
    queue.settings.opens_at.is_some_and(|opens_at| shard.now < opens_at)
}

/// Returns the time between admissions under the rate limit, or 0 if there is no limit.
pub(super) fn admission_interval_us(settings: &QueueSettings) -> u64 {
    settings.admit_per_minute.map_or(0, |rate| 60_000_000_u64.div_ceil(rate.max(1).into()))
}

/// The most visitors whom the rate admits at once after a lull.
const BURST_MAX: u32 = 10;

/// Returns how far a gate may catch up on the admissions that its rate has allowed. Visitors arrive at random, so with
/// even intervals, some would wait at a site that is far below its rate.
pub(super) fn burst_catch_up_us(shard: &Shard, queue: &QueueRecord) -> u64 {
    if queue.gate.is_none() || !shard.has(Feature::GateTurns) {
        return 0;
    }

    let burst = (queue.settings.admit_per_minute.unwrap_or_default() / 2).clamp(1, BURST_MAX);
    u64::from(burst - 1) * admission_interval_us(&queue.settings)
}

/// Returns the state of a gate for a visitor whose pass went idle, or `None` if it is the same as for everyone. The
/// stock does not apply to them, because they may have bought its last unit while they were away.
pub(super) fn state_for_returning(
    shard: &Shard,
    queue: &QueueRecord,
    state: QueueState,
) -> Option<QueueState> {
    let is_open = matches!(
        state,
        QueueState::Admitting | QueueState::Paused | QueueState::WaitingForStock | QueueState::SoldOut
    );
    let is_paused = queue.settings.paused || shard.is_paused();
    let own_state = if is_paused { QueueState::Paused } else { QueueState::Admitting };
    (is_open && shard.has(Feature::GateTurns)).then_some(own_state)
}
