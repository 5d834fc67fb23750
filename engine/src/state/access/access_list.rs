//! The stored state of queues, waitlists and draws. Each of them is one [`AccessList`], with one
//! [`AccessEntry`] per buyer.
//!
//! Snapshots store both types without conversion. Both refer to a product by its `StorageSlot`. That index is
//! the same on every replica, because products are never removed.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::extension;
use crate::state::state_hash::{self, DigestKind, DigestMixer};
use crate::types::access::{
    AccessListId, DrawExtension, DrawProgress, DrawSettings, DrawTicket, EntryStatus, QueueSettings,
};
use crate::types::gate::{GateSettings, GateStock, VisitorAddress};
use crate::types::gate_options::GateOptions;
use crate::types::view::ReservationStatus;
use crate::types::{BuyerId, DurationMillis, GroupId, ReservationId, UnixMillis};

#[derive(Clone, Encode, Decode)]
pub(crate) struct AccessList {
    pub(crate) id: AccessListId,
    /// For a waitlist, its product. A queue or a draw covers a product group, and stores any product of that
    /// group. A gate has `NO_SLOT`.
    pub(crate) product: StorageSlot,
    /// The number of entries ever added.
    pub(crate) next_entry_number: u32,
    pub(crate) kind: AccessKind,
}

#[derive(Clone, Encode, Decode)]
pub(crate) enum AccessKind {
    Queue(Box<QueueRecord>),
    Waitlist,
    Draw(Box<DrawRecord>),
    /// A list that is no longer visible. Its entries are deleted gradually, over several command batches.
    Dropped,
    /// Like `Dropped`, for a list whose sale was cancelled. Deleting an entry tells its buyer.
    Cancelled,
}

impl AccessList {
    pub(crate) fn digest(&self) -> u64 {
        DigestMixer::new(DigestKind::AccessList).mix_encoded(self).finish()
    }

    pub(crate) fn queue(&self) -> Option<&QueueRecord> {
        if let AccessKind::Queue(queue) = &self.kind { Some(queue) } else { None }
    }

    pub(crate) fn gate(&self) -> Option<&GateRecord> {
        self.queue()?.gate.as_deref()
    }

    pub(crate) fn draw(&self) -> Option<&DrawRecord> {
        if let AccessKind::Draw(draw) = &self.kind { Some(draw) } else { None }
    }
}

#[derive(Clone, Encode, Decode)]
pub(crate) struct QueueRecord {
    pub(crate) group: GroupId,
    pub(crate) settings: QueueSettings,
    /// Set if the queue is a gate, whose name is then `group`.
    pub(crate) gate: OmittedIfDefault<Option<Box<GateRecord>>>,
    pub(crate) shuffle_seed: Option<[u8; 16]>,
    pub(crate) extension: QueueExtension,
    /// Whether the queue has opened. The shard sets this flag at the opening time. The leader then proposes
    /// `shuffle_seed`, which puts the buyers who joined before the opening in random order.
    pub(crate) has_opened: bool,
    /// The earliest time, in microseconds, at which the queue's rate limit allows admitting the next buyer.
    pub(crate) next_admission_us: u64,
    /// When the product group sold out or its sale ended. If a buyer joins after that, this becomes the time
    /// of the join.
    pub(crate) finished_at: Option<UnixMillis>,
    pub(crate) admission_slots: AdmissionSlotUsage,
    pub(crate) admitted_total: u64,
    /// The number of admitted buyers whose turn ended without a reservation or an order, although units were
    /// free.
    pub(crate) no_show_total: u64,
}

extension! {
    pub(crate) struct QueueExtension {
        /// Recorded from rules 5, and not for a gate.
        1 => pub(crate) created_at: UnixMillis,
        /// Whether the queue was given no opening of its own. `settings.opens_at` is then the sale's.
        2 => pub(crate) follows_sale: bool,
    }
}

impl QueueRecord {
    pub(crate) fn new(group: GroupId, settings: QueueSettings) -> QueueRecord {
        QueueRecord {
            group,
            settings,
            gate: OmittedIfDefault(None),
            shuffle_seed: None,
            extension: QueueExtension::default(),
            has_opened: false,
            next_admission_us: 0,
            finished_at: None,
            admission_slots: AdmissionSlotUsage::default(),
            admitted_total: 0,
            no_show_total: 0,
        }
    }

    pub(crate) fn slot_count(&self) -> u32 {
        let for_stock = self.gate.as_ref().and_then(|gate| {
            let (stock, _) = gate.stock.as_ref()?;
            u32::try_from(stock.units).ok()?.checked_mul(gate.settings.visitors_per_unit)
        });
        for_stock.unwrap_or(u32::MAX).min(self.settings.max_active)
    }

    /// Returns the mean time for which a slot is kept, capped at the time allowed.
    pub(crate) fn mean_slot_duration(&self, now: UnixMillis) -> DurationMillis {
        let slots = &self.admission_slots;
        let first_duration = self.settings.admission_duration;
        let allowed = self.gate.as_ref().map_or(first_duration, |gate| gate.settings.pass_duration_max);
        slots
            .busy_ms_at(now)
            .checked_div(slots.release_count)
            .map_or(first_duration, DurationMillis)
            .min(allowed)
    }

    /// Like [`QueueRecord::mean_slot_duration`], for a gate. Its passes can last many times their mean, so the first
    /// exits say little. The result moves from a guess to the measurement while each slot is freed once.
    pub(crate) fn smoothed_slot_duration(&self, gate: &GateRecord, now: UnixMillis) -> DurationMillis {
        let slots = &self.admission_slots;
        let busy_ms = slots.busy_ms_at(now);
        let active_count = u64::from(slots.active_count.max(1));

        let idle_ms = self.settings.admission_duration.0;
        let expected_ms = if gate.settings.exit_paths.is_empty() { idle_ms } else { idle_ms / 2 };
        let guessed_ms = expected_ms.max(busy_ms / slots.release_count.saturating_add(active_count));
        // A visit in progress is half over, on average.
        let measured_ms = busy_ms / slots.release_count.saturating_add(active_count / 2).max(1);

        let full_weight = active_count.max(8);
        let weight = slots.release_count.min(full_weight);
        let sum = measured_ms
            .saturating_mul(weight)
            .saturating_add(guessed_ms.saturating_mul(full_weight - weight));
        DurationMillis(sum / full_weight).min(gate.settings.pass_duration_max)
    }
}

#[derive(Clone, Default, PartialEq, Encode, Decode)]
pub(crate) struct GateRecord {
    pub(crate) settings: GateSettings,
    pub(crate) extension: GateRecordExtension,
    pub(crate) revision: u64,
    pub(crate) is_deleted: bool,
    /// The last report, and its time.
    pub(crate) stock: Option<(GateStock, UnixMillis)>,
    pub(crate) code_pass_total: u64,
    pub(crate) failed_open_total: u64,
}

extension! {
    pub(crate) struct GateRecordExtension {
        1 => pub(crate) options: GateOptions,
        2 => pub(crate) roll_call: RollCall,
        /// The addresses whose entries are being removed.
        3 => pub(crate) evictions: Vec<VisitorAddress>,
        4 => pub(crate) silence: Silence,
    }
}

/// What a gate knows of the times when it heard of no visitor. It is recorded only while the gate grants a grace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Silence {
    pub(crate) heard_at: Option<UnixMillis>,
    /// After a silence, the visitors with a number below `excused_numbers_end` have until this time to come back.
    pub(crate) excused_until: UnixMillis,
    pub(crate) excused_numbers_end: u32,
}

/// A step that a gate takes each second while anyone waits. One that is late reveals an outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RollCall {
    pub(crate) last_at: Option<UnixMillis>,
    /// Nobody becomes absent before this time.
    pub(crate) excused_until: UnixMillis,
    /// Decaying sums, in thousandths: the seconds that visitors have waited, and how many have left.
    pub(crate) waited: u64,
    pub(crate) left: u64,
}

extension! {
    #[derive(Copy)]
    pub(crate) struct EntryExtension {
        1 => pub(crate) address: Option<VisitorAddress>,
        /// Whether the visitor's turn has come, and no node has reported them since.
        2 => pub(crate) is_unclaimed: bool,
        3 => pub(crate) was_absent: bool,
        /// What became of the hold of a draw's entrant. The entry outlives the reservation's record.
        4 => pub(crate) outcome: Option<ReservationStatus>,
        /// Counted only while the gate limits missed turns.
        5 => pub(crate) missed_turn_count: u32,
        /// Set when a silence first extends the visitor's time. No later one extends it beyond this.
        6 => pub(crate) grace_ends_at: Option<UnixMillis>,
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PassRecord {
    /// When the pass ends despite activity.
    pub(crate) ends_at: UnixMillis,
    /// Whether the idle time is over, and the deadline only waits for reports.
    pub(crate) is_idle: bool,
}

impl PassRecord {
    /// Returns `None` before the visitor's first pass.
    pub(crate) fn end(self) -> Option<UnixMillis> {
        (self.ends_at.0 > 0).then_some(self.ends_at)
    }
}

/// Tracks a queue's admission slots. The queue has `max_active` slots, and an admitted buyer occupies one.
///
/// The mean time for which a buyer keeps a slot is estimated as `busy_ms / release_count`. `busy_ms` includes
/// the slots that are still occupied. Without them the mean would be too low, because fast buyers finish
/// first.
#[derive(Clone, Copy, Default, Encode, Decode)]
pub(crate) struct AdmissionSlotUsage {
    pub(crate) active_count: u32,
    busy_ms: u64,
    release_count: u64,
    pub(crate) updated_at: UnixMillis,
}

impl AdmissionSlotUsage {
    pub(crate) fn acquire(&mut self, now: UnixMillis) {
        self.busy_ms = self.busy_ms_at(now);
        self.updated_at = now;
        self.active_count = self.active_count.saturating_add(1);
    }

    /// Frees a slot whose visitor never came. Counting that as a short visit would make the line seem fast.
    pub(crate) fn release_unused(&mut self, now: UnixMillis) {
        debug_assert!(
            self.active_count > 0,
            "an admission slot is released only once, after it was acquired"
        );

        self.busy_ms = self.busy_ms_at(now);
        self.updated_at = now;
        self.active_count = self.active_count.saturating_sub(1);
    }

    pub(crate) fn release(&mut self, now: UnixMillis, max_active: u32) {
        self.release_unused(now);
        self.release_count = self.release_count.saturating_add(1);
        // Halve both totals to give recent admissions more weight. Up to `max_active` unused admissions can
        // expire at once. The threshold is several times that number, so that one such wave does not dominate
        // the mean.
        if self.release_count >= 8 * u64::from(max_active.max(32)) {
            self.busy_ms /= 2;
            self.release_count /= 2;
        }
    }

    fn busy_ms_at(&self, now: UnixMillis) -> u64 {
        self.busy_ms.saturating_add(now.since(self.updated_at).0.saturating_mul(self.active_count.into()))
    }
}

#[derive(Clone, Encode, Decode)]
pub(crate) struct DrawRecord {
    pub(crate) group: GroupId,
    pub(crate) settings: DrawSettings,
    pub(crate) progress: DrawProgress,
    /// The closing times that were moved later, oldest first.
    pub(crate) earlier_closing_times: OmittedIfDefault<Vec<UnixMillis>>,
    pub(crate) extension: DrawExtension,
    /// Whether the product group is still sold through this draw. Otherwise the draw is over and is kept so
    /// that its result can be verified.
    pub(crate) is_current_access_mode: bool,
    /// For each product: (units available when the draw closed to new entries, units not yet won).
    pub(crate) stock: BTreeMap<StorageSlot, (u64, u64)>,
    pub(crate) done_at: Option<UnixMillis>,
}

/// An entry's priority class, stored in the top two bits of its sort key. The key's low 32 bits are the
/// entry's number, which makes keys unique.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PriorityTier {
    /// Joined a queue before it opened and is not shuffled yet, or was admitted by an operator. Draw entries
    /// also use this tier. Its bits are zero, so a draw entry's sort key equals its number.
    Early,
    /// Joined a queue before the opening and was shuffled. The key has 30 random bits above the number.
    Shuffled,
    /// Joined a queue after the opening.
    AfterOpening,
    /// Joined a waitlist, with no earlier queue position to carry over.
    Last,
}

impl PriorityTier {
    pub(crate) fn sort_key(self, low_bits: u64) -> u64 {
        (self as u64) << 62 | (low_bits & (u64::MAX >> 2))
    }

    pub(crate) fn contains_key(self, key: u64) -> bool {
        key >> 62 == self as u64
    }
}

#[derive(Clone, Encode, Decode)]
pub(crate) struct AccessEntry {
    pub(crate) buyer: BuyerId,
    pub(crate) list: AccessListId,
    /// The entry's order in its list. See [`PriorityTier`].
    pub(crate) sort_key: u64,
    pub(crate) status: EntryStatus,
    /// For an admitted entry, when its admission ends. For an ended entry, when it is deleted. For a visitor who waits at
    /// a gate, when they are absent. [`UnixMillis::NEVER`] for other entries.
    pub(crate) deadline: UnixMillis,
    pub(crate) product: StorageSlot,
    pub(crate) quantity: u32,
    /// Boxed to save memory, because an entry that waits in a queue or waitlist has none.
    pub(crate) details: Option<Box<EntryDetails>>,
}

const _: () = assert!(size_of::<Option<AccessEntry>>() <= 64);

#[derive(Clone, Copy, Default, Encode, Decode)]
pub(crate) struct EntryDetails {
    /// The sort key at which the buyer was waiting when an operator admitted them.
    pub(crate) kept_place: OmittedIfDefault<Option<u64>>,
    pub(crate) ticket: Option<DrawTicket>,
    pub(crate) pass: OmittedIfDefault<PassRecord>,
    pub(crate) extension: EntryExtension,
    pub(crate) reservation: Option<ReservationId>,
}

impl AccessEntry {
    pub(crate) fn details(&self) -> EntryDetails {
        self.details.as_deref().copied().unwrap_or_default()
    }

    pub(crate) fn set_reservation(&mut self, reservation: ReservationId) {
        self.details.get_or_insert_default().reservation = Some(reservation);
    }

    #[expect(clippy::cast_possible_truncation, reason = "the number is the low half of the key")]
    pub(crate) fn number(&self) -> u32 {
        self.sort_key as u32
    }

    /// Returns whether the entry counts against its queue's `max_active`.
    pub(crate) fn has_admission_slot(&self) -> bool {
        self.status == EntryStatus::Admitted && !PriorityTier::Early.contains_key(self.sort_key)
    }

    /// Returns whether a gate's visitor waits again after their pass went idle.
    pub(crate) fn is_returning(&self) -> bool {
        self.status == EntryStatus::Waiting && self.details().pass.end().is_some()
    }

    pub(crate) fn digest(&self) -> u64 {
        let mixer = DigestMixer::new(DigestKind::AccessEntry)
            .mix_bytes(self.buyer.as_bytes())
            .mix_u32_pair(self.list, self.status as u32)
            .mix_u64(self.sort_key)
            .mix_u64(self.deadline.0)
            .mix_u32_pair(self.product, self.quantity);
        let EntryDetails { kept_place, ticket, pass, extension, reservation } = self.details();
        let mixer =
            if extension == EntryExtension::default() { mixer } else { mixer.mix_encoded(&extension) };
        let mixer = if pass.ends_at.0 > 0 {
            mixer.mix_u64(pass.ends_at.0).mix_u64(pass.is_idle.into())
        } else {
            mixer
        };
        let mixer = kept_place.map_or(mixer, |sort_key| mixer.mix_u64(sort_key));
        let mixer = ticket.map_or(mixer, |ticket| mixer.mix_bytes(&ticket));
        reservation.map_or(mixer, |id| mixer.mix_u64(state_hash::id_digest(id.0))).finish()
    }
}
