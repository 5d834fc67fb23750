//! Sets a backup's log time back, for a restore. ADR 8 lists what becomes of each stored time.
//!
//! The state is rewritten between its encoding and its loading, so that the loader rebuilds every timer and index.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::format::{ReservationRow, SnapshotSection};
use super::{Error, SnapshotLoader, StateSnapshot};
use crate::codec;
use crate::containers::NO_SLOT;
use crate::shard::Shard;
use crate::state::access::access_list::{AccessEntry, AccessKind, AccessList, PriorityTier, QueueRecord};
use crate::state::optional_fields::PurchaseDetails;
use crate::types::access::{AccessListId, EntryStatus};
use crate::types::limits::RECORD_RETENTION;
use crate::types::marks::Clearance;
use crate::types::view::RefundStatus;
use crate::types::{DurationMillis, UnixMillis};

impl StateSnapshot {
    /// Returns the state with a log time of at most `target`. Every sign-in ends, even if the time stays.
    ///
    /// # Errors
    /// Fails only if the state is inconsistent.
    pub fn rewind(self, target: UnixMillis) -> Result<Shard, Error> {
        let mut rewind = Rewind {
            target,
            excess: self.now.since(target),
            floor: UnixMillis(0),
            unsent_refunds: BTreeSet::new(),
            refund_count: 0,
            early_queues: BTreeMap::new(),
        };

        // The first pass only finds `floor` and `unsent_refunds`.
        for chunk in self.clone().chunks() {
            rewind.change_section(&mut codec::decode(&chunk)?);
        }
        rewind.refund_count = 0;

        let mut loader = SnapshotLoader::new(self.id);
        let rewound_from = self.now;
        for chunk in self.chunks() {
            let mut section = codec::decode(&chunk)?;
            rewind.change_section(&mut section);
            loader.load_section(section)?;
        }

        let mut shard = loader.finish_changed()?;
        let mut recovery = shard.recovery.clone();
        recovery.extension.rewound_from = Some(rewound_from);
        shard.set_recovery(recovery);
        Ok(shard)
    }
}

struct Rewind {
    target: UnixMillis,
    /// By how much the backup's log time is after `target`.
    excess: DurationMillis,
    /// The latest stored time that stays. No other moves before it, because the engine relies on their order.
    floor: UnixMillis,
    /// The ranks of the refunds that the provider may or may not have.
    unsent_refunds: BTreeSet<u32>,
    refund_count: u32,
    /// The queues that open after `target`.
    early_queues: BTreeMap<AccessListId, QueueRecord>,
}

impl Rewind {
    /// Moves a time that came from log time, if it is after the target.
    fn correct(&mut self, time: &mut UnixMillis) {
        if *time <= self.target {
            self.floor = self.floor.max(*time);
        } else if *time != UnixMillis::NEVER {
            self.keep_age(time);
            *time = self.floor.max(*time);
        }
    }

    fn correct_all<'a>(&mut self, times: impl IntoIterator<Item = &'a mut UnixMillis>) {
        for time in times {
            self.correct(time);
        }
    }

    /// Moves a time by the whole excess. The provider forgets an idempotency key after a day, so a request to it must
    /// never look younger than it is.
    fn keep_age(&self, time: &mut UnixMillis) {
        time.0 = time.0.saturating_sub(self.excess.0);
    }

    /// Moves the end of a retention with its start, so that a record outlives the idempotency keys that refer to it.
    fn correct_retention(&mut self, end_ms: &mut u64) {
        let mut start = UnixMillis(end_ms.saturating_sub(RECORD_RETENTION.0));
        let before = start;
        self.correct(&mut start);
        *end_ms -= before.since(start).0;
    }

    fn change_section(&mut self, section: &mut SnapshotSection) {
        use SnapshotSection as S;
        match section {
            S::Header(header) => header.now = header.now.min(self.target),
            S::Recovery(recovery) => {
                self.correct_all(&mut recovery.backup_time);
                self.correct(&mut recovery.payments_due_at);
            }
            S::Products(rows) => {
                for row in rows {
                    self.correct(&mut row.created_at);
                    self.correct_all(&mut row.archived_at.0);
                    self.correct_all(row.demand.0.sold_out.as_mut().map(|(at, _)| at));
                }
            }
            S::Sagas(sagas) => {
                for attempt in sagas.iter_mut().flat_map(|saga| &mut saga.attempts) {
                    let times = [&mut attempt.requested_at, &mut attempt.step_started_at];
                    for time in times.into_iter().chain(&mut attempt.started_at) {
                        self.keep_age(time);
                    }
                }
            }
            S::Reservations(rows) => {
                for row in rows {
                    self.change_reservation(row);
                }
            }
            S::Orders(rows) => {
                for row in rows {
                    self.correct(&mut row.created_at);
                    self.change_purchase(&mut row.details.0);
                }
            }
            S::Refunds(rows) => {
                for row in rows {
                    if self.unsent_refunds.contains(&self.refund_count) {
                        self.keep_age(&mut row.created_at);
                    } else {
                        self.correct(&mut row.created_at);
                    }
                    self.refund_count += 1;
                }
            }
            S::ProviderRefunds(rows) => {
                let pending = rows.iter().filter(|row| row.provider_refund.status == RefundStatus::Pending);
                let unsent = pending.filter(|row| row.provider_refund.id.is_none());
                self.unsent_refunds.extend(unsent.map(|row| row.refund));
            }
            S::IdempotencyRecords(rows) => self.correct_all(rows.iter_mut().map(|row| &mut row.created_at)),
            S::Access(lists) => {
                for list in lists {
                    self.change_list(list);
                }
            }
            S::AccessEntries(entries) => {
                for entry in entries {
                    self.change_entry(entry);
                }
            }
            S::Cancellations(rows) => self.correct_all(rows.iter_mut().map(|row| &mut row.cancelled_at)),
            S::Report(report) => {
                self.correct(&mut report.since);
                self.correct_all(report.timeline.iter_mut().map(|point| &mut point.at));
            }
            S::Storefront(view) => {
                self.correct_all(Arc::make_mut(view).images.values_mut().map(|image| &mut image.uploaded_at));
            }
            S::ProviderPayments(rows) => {
                for shipping in rows.iter_mut().filter_map(|row| row.payment.marks.shipping.as_mut()) {
                    if let Clearance::First(time) | Clearance::Repeated(time) = &mut shipping.clearance {
                        self.correct(time);
                    }
                }
            }
            S::Revocations(rows) => self.correct_all(rows.iter_mut().map(|row| &mut row.revoked_at)),
            // A cursor that was ahead has skipped events, so the poller must list all that the provider still has.
            S::ProviderCursors(cursors) => cursors.clear(),
            // Buyers' tokens carry the wrong times and cannot be changed, so `rewound_from` gives them a new key.
            S::SignIns(sign_ins) => sign_ins.clear(),
            S::SignInRevocation(time) => self.correct(time),
            S::AccountLinks(links) => self.correct_all(links.iter_mut().map(|link| &mut link.kept_until)),
            // These have no log time, or record what was sent or shown.
            S::Activity(_)
            | S::ArchiveFiles(_)
            | S::ArchiveGeneration(_)
            | S::ArchivedUnits(_)
            | S::Buyers(_)
            | S::CasValue(_)
            | S::CodeSets(_)
            | S::Codes(_)
            | S::Consumers(_)
            | S::Footer(_)
            | S::ImagePart(_)
            | S::Journal(_)
            | S::Lanes(_)
            | S::NextAccessList(_)
            | S::NextCodeSet(_)
            | S::Outbox(_)
            | S::Quotas(_)
            | S::Sale(_)
            | S::StaffTokens(_)
            | S::StoredResults(_)
            | S::Tombstones(_) => {}
        }
    }

    fn change_reservation(&mut self, row: &mut ReservationRow) {
        let stamped_at = row.created_at;
        self.correct(&mut row.created_at);
        self.change_purchase(&mut row.details.0);

        if !row.status.is_live() {
            self.correct_retention(&mut row.sequence_or_purge_time);
        } else if stamped_at > self.target {
            // If `floor` kept the start from moving by the whole excess, the hold would gain the rest.
            let gain_ms = self.excess.0.saturating_sub(stamped_at.since(row.created_at).0);
            row.hold_ms = row.hold_ms.saturating_sub(u32::try_from(gain_ms).unwrap_or(u32::MAX));
        }
    }

    fn change_purchase(&mut self, details: &mut PurchaseDetails) {
        let sale = &mut details.sale.0;
        self.correct_all(&mut sale.withdrawal_requested_at);
        self.correct_all(&mut sale.extension.replaced_hold_expired_at);
        self.correct_all(&mut sale.extension.replaced_hold_created_at);
    }

    fn change_list(&mut self, list: &mut AccessList) {
        match &mut list.kind {
            AccessKind::Queue(queue) => self.change_queue(list.id, queue),
            AccessKind::Draw(draw) => self.correct_all(&mut draw.done_at),
            AccessKind::Waitlist | AccessKind::Dropped | AccessKind::Cancelled => {}
        }
    }

    fn change_queue(&mut self, id: AccessListId, queue: &mut QueueRecord) {
        self.correct(&mut queue.extension.created_at);
        self.correct(&mut queue.admission_slots.updated_at);
        self.correct_all(&mut queue.finished_at);
        queue.next_admission_us = queue.next_admission_us.saturating_sub(self.excess.0.saturating_mul(1_000));

        if let Some(gate) = &mut queue.gate.0 {
            self.correct_all(gate.stock.as_mut().map(|(_, reported_at)| reported_at));
            self.correct_all(&mut gate.extension.roll_call.last_at);
            self.correct(&mut gate.extension.roll_call.excused_until);
            self.correct_all(&mut gate.extension.silence.heard_at);
            self.correct(&mut gate.extension.silence.excused_until);
        }

        // The opening is in the future again. Everyone who waits has thus joined before it, and is shuffled when it comes.
        if queue.settings.opens_at > Some(self.target) {
            queue.has_opened = false;
            queue.shuffle_seed = None;
            self.early_queues.insert(id, queue.clone());
        }
    }

    fn change_entry(&mut self, entry: &mut AccessEntry) {
        let is_open = matches!(entry.status, EntryStatus::Waiting | EntryStatus::Admitted);
        if !is_open && entry.product != NO_SLOT && entry.deadline != UnixMillis::NEVER {
            return self.correct_retention(&mut entry.deadline.0);
        }

        if entry.status == EntryStatus::Waiting && self.early_queues.contains_key(&entry.list) {
            entry.sort_key = PriorityTier::Early.sort_key(entry.number().into());
        }

        // A turn that is given before the opening counts from the opening, which does not move.
        let (turn_end, pass_end) =
            self.early_queues.get(&entry.list).map_or_else(Default::default, |queue| {
                let opens_at = queue.settings.opens_at.unwrap_or_default();
                let pass_duration = queue.gate.as_ref().map(|gate| gate.settings.pass_duration_max);
                (
                    opens_at.after(queue.settings.admission_duration),
                    opens_at.after(pass_duration.unwrap_or_default()),
                )
            });
        self.correct_end(&mut entry.deadline, turn_end);
        if let Some(details) = &mut entry.details {
            self.correct_end(&mut details.pass.0.ends_at, pass_end);
            self.correct_all(&mut details.extension.grace_ends_at);
        }
    }

    /// Like [`Rewind::correct`], but does not move `end` to before `earliest`.
    fn correct_end(&mut self, end: &mut UnixMillis, earliest: UnixMillis) {
        let limit = earliest.min(*end);
        self.correct(end);
        *end = limit.max(*end);
    }
}
