//! Read-only views of gates, their passes and their places.

use super::gate_presence::leave_rate;
use super::gate_silence::LISTENED_VISITOR_COUNT;
use super::queue_state::state_for_returning;
use crate::shard::Shard;
use crate::state::access::access_list::{AccessList, GateRecord, QueueRecord};
use crate::state::access::access_store::EntryByDeadline;
use crate::types::access::{AccessListId, EntryStatus};
use crate::types::gate::{GatePlace, GatePlaceExtension, GateView, GateViewExtension, PassClock};
use crate::types::{BuyerId, Feature, GroupId, Refusal, ShardResponse, UnixMillis};

impl Shard {
    pub(super) fn code_pass_count(&self, id: AccessListId) -> u32 {
        let pass_count = u32::try_from(self.access.index(id).admitted.len()).unwrap_or(u32::MAX);
        let slot_pass_count =
            self.access.list(id).queue().map_or(0, |queue| queue.admission_slots.active_count);
        debug_assert!(pass_count >= slot_pass_count, "every occupied slot belongs to a pass");
        pass_count.saturating_sub(slot_pass_count)
    }

    fn pass_clock(&self, id: AccessListId, queue: &QueueRecord, gate: &GateRecord) -> PassClock {
        PassClock {
            epoch: self.restore_id().wrapping_add(id.into()),
            issued_total: queue.admitted_total.saturating_add(gate.code_pass_total),
        }
    }

    pub(in crate::shard) fn gate_place(&self, name: &GroupId, visitor: &BuyerId) -> Option<Box<GatePlace>> {
        let (id, queue, gate) = self.find_gate(name).ok()?;
        let record = self.entry_of(id, visitor)?;
        let mut entry = self.entry_view(record);
        let view = entry.queue.as_mut()?;
        match state_for_returning(self, queue, view.state).filter(|_| record.is_returning()) {
            Some(state) => view.state = state,
            // The estimate of the wait needs the slots that the stock allows.
            None => view.settings.max_active = queue.slot_count().max(1),
        }

        let is_watched =
            record.status == EntryStatus::Waiting && gate.extension.options.keep_place_for.is_some();
        let extension = GatePlaceExtension {
            present_for: is_watched.then(|| record.deadline.since(self.now)),
            was_absent: record.details().extension.was_absent,
            leave_rate: leave_rate(gate),
            reports_every_poll: gate.extension.options.extension.silence_grace.is_some()
                && entry.entries_ahead.is_some_and(|ahead| ahead < LISTENED_VISITOR_COUNT),
        };
        Some(Box::new(GatePlace {
            entry,
            extension,
            number: record.number(),
            clock: self.pass_clock(id, queue, gate),
        }))
    }

    pub(super) fn gate_view(&self, id: AccessListId) -> Option<GateView> {
        let list = self.access.list(id);
        let (queue, gate) = list.queue().zip(list.gate())?;
        Some(GateView {
            name: queue.group.clone(),
            extension: self.gate_view_extension(list, gate),
            revision: gate.revision,
            settings: gate.settings.clone(),
            queue: self.queue_view(list)?,
            is_deleted: gate.is_deleted,
            has_codes: self.codes.sets_of_group(&queue.group).any(|set| set.terms.skips_queue),
            stock: gate.stock.as_ref().map(|(stock, _)| stock.clone()),
            slot_count: queue.slot_count(),
            code_pass_count: self.code_pass_count(id),
            code_pass_total: gate.code_pass_total,
            failed_open_total: gate.failed_open_total,
            clock: self.pass_clock(id, queue, gate),
        })
    }

    fn gate_view_extension(&self, list: &AccessList, gate: &GateRecord) -> GateViewExtension {
        if !self.has(Feature::GateOptions) {
            return GateViewExtension::default();
        }

        let visitors = &self.access.index(list.id).visitors;
        GateViewExtension {
            options: gate.extension.options.clone(),
            absent_count: visitors.absent_count,
            arrived_total: list.next_entry_number.into(),
            unclaimed_count: visitors.unclaimed_count,
            leave_rate: leave_rate(gate),
            largest_addresses: visitors.largest_addresses(),
        }
    }

    pub(in crate::shard) fn gate_views(&self) -> Vec<GateView> {
        self.access.gates.values().filter_map(|&id| self.gate_view(id)).collect()
    }

    pub(in crate::shard) fn gate_with_passes(&self, name: &GroupId) -> Option<ShardResponse> {
        let id = *self.access.gates.get(name)?;
        let passes =
            self.access.index(id).admitted.iter().map(|&EntryByDeadline { deadline, slot, .. }| {
                let entry = self.access.entry(slot);
                let idle_at = match entry.details() {
                    // A node must report the first use at once.
                    details if details.extension.is_unclaimed => UnixMillis(0),
                    details if deadline < details.pass.ends_at => deadline,
                    _ => UnixMillis::NEVER,
                };
                (entry.number(), idle_at)
            });
        Some(ShardResponse::Gate(Box::new(self.gate_view(id)?), passes.collect()))
    }

    pub(super) fn find_gate(
        &self,
        name: &GroupId,
    ) -> Result<(AccessListId, &QueueRecord, &GateRecord), Refusal> {
        let list = self.access.list(*self.access.gates.get(name).ok_or(Refusal::NotFound)?);
        let (queue, gate) =
            list.queue().zip(list.gate().filter(|gate| !gate.is_deleted)).ok_or(Refusal::NotFound)?;
        Ok((list.id, queue, gate))
    }
}
