//! What a gate adds to a queue. An admission is a pass, which activity renews. A gate emits no events, and keeps no
//! entry after its pass.

use super::commands::EntryPosition;
use super::{access_mode, conflict_refusal, queue};
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget, OK_NO_RESPONSE};
use crate::state::access_codes::CodeUse;
use crate::state::access_list::{AccessKind, GateRecord, PassRecord, PriorityTier, QueueRecord};
use crate::state::access_store::StockSupply;
use crate::state::{NO_SLOT, StorageSlot};
use crate::types::access::{
    AccessConflict, AccessField, AccessListId, AccessModeKind, EntryStatus, QueueSettings, QueueState,
};
use crate::types::access_code::CodeProblem;
use crate::types::gate::{
    EXIT_GRACE, Entrance, GATES_PER_SHARD, GateAction, GatePlace, GateReport, GateSettings, GateView,
    PASSES_MAX, PassClock, URL_PARTS_MAX, VISITS_PER_REPORT,
};
use crate::types::limits::{HOLD_DURATION_MAX, HOLD_DURATION_MIN};
use crate::types::{
    BuyerId, CommandSuccess, DurationMillis, GroupId, InvalidField, Refusal, ShardResponse, UnixMillis,
};

const INVALID: Refusal = Refusal::Invalid(InvalidField::Access(AccessField::Gate));
/// A deadline that is noticed this late fell into an outage, during which no node could report activity.
const OUTAGE_MIN: DurationMillis = DurationMillis::from_secs(3);
/// The time in which a running node reports what it has seen.
const REPORT_DELAY_MAX: DurationMillis = DurationMillis::from_secs(5);

pub(super) fn run(ctx: &mut ApplyContext<'_>, name: &GroupId, action: &GateAction) -> HandlerResult {
    let id = match action {
        GateAction::Put { queue, settings, if_revision, force } => {
            put(ctx.shard, name, (queue, settings), *if_revision, *force)?
        }
        GateAction::Delete => {
            let (_, queue, gate) = ctx.shard.find_gate(name)?;
            let queue = queue.settings.clone();
            let deleted = GateRecord {
                settings: gate.settings.clone(),
                revision: gate.revision,
                is_deleted: true,
                ..GateRecord::default()
            };
            create(ctx.shard, name, queue, deleted)
        }
        GateAction::Join(visitor, entrance) => return join(ctx, name, visitor, *entrance),
        GateAction::Report(report) => return apply_report(ctx.shard, name, report).and(OK_NO_RESPONSE),
    };
    ctx.run_due_access_steps();
    let view = ctx.shard.gate_view(id).ok_or(Refusal::NotFound)?;
    Ok((CommandSuccess::Gate(Box::new(view)), IdempotencyTarget::Admin))
}

fn put(
    shard: &mut Shard,
    name: &GroupId,
    (queue, settings): (&QueueSettings, &GateSettings),
    if_revision: Option<u64>,
    force: bool,
) -> Result<AccessListId, Refusal> {
    access_mode::validate_queue(queue)?;
    let lists =
        [&settings.origins, &settings.protected_paths, &settings.bypassed_paths, &settings.exit_paths];
    if queue.max_active > PASSES_MAX
        || lists.iter().any(|list| list.len() > URL_PARTS_MAX)
        || !(HOLD_DURATION_MIN..=HOLD_DURATION_MAX).contains(&settings.pass_duration_max)
    {
        return Err(INVALID);
    }

    let old = shard.find_gate(name).ok();
    let revision = old.map_or(0, |(.., gate)| gate.revision);
    if if_revision.is_some_and(|expected| expected != revision) {
        return Err(Refusal::RevisionMismatch { revision });
    }

    let id = match old {
        Some((id, old, _)) if queue::is_before_opening(shard, old) || queue.opens_at <= Some(shard.now) => {
            access_mode::set_queue_settings(shard, id, queue.clone());
            id
        }
        _ => {
            let index = old.map(|(id, ..)| shard.access.index(id));
            let visitor_count = index.map_or(0, |it| u64::from(it.waiting.len()) + it.admitted.len() as u64);
            if visitor_count > 0 && !force {
                return Err(conflict_refusal(AccessConflict::BuyersWaiting(visitor_count)));
            }
            make_room_for(shard, name)?;
            create(shard, name, queue.clone(), GateRecord::default())
        }
    };

    shard.access.change_gate(id, |gate| {
        gate.stock.take_if(|_| gate.settings.group != settings.group);
        gate.settings = settings.clone();
        gate.revision = revision.saturating_add(1);
    });
    Ok(id)
}

/// Forgets the gate that was deleted first, if the shard is full.
fn make_room_for(shard: &mut Shard, name: &GroupId) -> Result<(), Refusal> {
    let access = &mut shard.access;
    if access.gates.len() >= GATES_PER_SHARD && !access.gates.contains_key(name) {
        let is_deleted = |&id: &_| access.list(id).gate().is_some_and(|gate| gate.is_deleted);
        let oldest = access.gates.values().copied().filter(is_deleted).min().ok_or(INVALID)?;
        access.gates.retain(|_, id| *id != oldest);
        access.change_list(oldest).kind = AccessKind::Dropped;
    }
    Ok(())
}

/// Replaces any gate of this name, with all its places and passes.
fn create(shard: &mut Shard, name: &GroupId, settings: QueueSettings, gate: GateRecord) -> AccessListId {
    let mut queue = QueueRecord::new(name.clone(), settings);
    queue.gate.0 = Some(Box::new(gate));
    shard.create_list(NO_SLOT, AccessKind::Queue(Box::new(queue)))
}

struct NewEntry {
    list: AccessListId,
    position: EntryPosition,
    code: Option<CodeUse>,
}

fn join(ctx: &mut ApplyContext<'_>, name: &GroupId, visitor: &BuyerId, entrance: Entrance) -> HandlerResult {
    let shard = &mut *ctx.shard;
    if let Some(NewEntry { list, position, code }) = shard.plan_gate_join(name, visitor, entrance)? {
        queue::postpone_purge(shard, list);
        let slot = shard.add_waiting_entry(list, visitor, position, (NO_SLOT, 1), None);
        if let Some(code) = code {
            shard.codes.count_use(code, 1, &mut shard.digest);
            shard
                .access
                .change_gate(list, |gate| gate.code_pass_total = gate.code_pass_total.saturating_add(1));
            start_pass(shard, slot);
        }
        ctx.run_due_access_steps();
    }
    let place = ctx.shard.gate_place(name, visitor).ok_or(Refusal::NotFound)?;
    Ok((CommandSuccess::GatePlace(place), IdempotencyTarget::Admin))
}

pub(super) fn start_pass(shard: &mut Shard, slot: StorageSlot) {
    let list = shard.access.list(shard.access.entry(slot).list);
    let Some((queue, gate)) = list.queue().zip(list.gate()) else { return };
    let ends_at = shard.now.after(gate.settings.pass_duration_max);
    let deadline = shard.now.after(queue.settings.admission_duration).min(ends_at);
    shard.change_entry(slot, |entry| {
        entry.status = EntryStatus::Admitted;
        entry.deadline = deadline;
        entry.details.get_or_insert_default().pass.0.ends_at = ends_at;
    });
}

/// An idle pass ends only after the nodes have had a quorum for long enough to report its use.
pub(super) fn end_pass(shard: &mut Shard, slot: StorageSlot) {
    let entry = shard.access.entry(slot);
    let extended = shard.now.after(REPORT_DELAY_MAX).min(entry.details().pass.ends_at);
    let could_report = entry.details().pass.is_idle && shard.now.since(entry.deadline) < OUTAGE_MIN;
    if !could_report && extended > shard.now {
        shard.change_entry(slot, |entry| {
            entry.deadline = extended;
            entry.details.get_or_insert_default().pass.0.is_idle = true;
        });
    } else {
        shard.remove_entry(slot);
    }
}

fn apply_report(shard: &mut Shard, name: &GroupId, report: &GateReport) -> Result<(), Refusal> {
    if report.visits.len() > VISITS_PER_REPORT {
        return Err(INVALID);
    }

    let (id, queue, _) = shard.find_gate(name)?;
    let idle = queue.settings.admission_duration;
    let now = shard.now;
    for visit in &report.visits {
        let Some(slot) = shard.find_entry(id, &visit.visitor) else { continue };
        let entry = shard.access.entry(slot);
        if entry.status != EntryStatus::Admitted || visit.number.is_some_and(|it| it != entry.number()) {
            continue;
        }

        let after_visit =
            |duration: DurationMillis| now.after(DurationMillis(duration.0.saturating_sub(visit.age.0)));
        shard.change_entry(slot, |entry| {
            let PassRecord { ends_at, is_idle } = &mut entry.details.get_or_insert_default().pass.0;
            *is_idle &= visit.age >= idle;
            if visit.is_exit {
                *ends_at = after_visit(EXIT_GRACE).min(*ends_at);
            }
            entry.deadline = after_visit(idle).max(entry.deadline).min(*ends_at);
        });
    }

    shard.access.change_gate(id, |gate| {
        gate.failed_open_total = gate.failed_open_total.saturating_add(report.failed_open_count);
        let Some(stock) = report.stock.as_ref().filter(|it| gate.settings.group.as_ref() == Some(&it.group))
        else {
            return;
        };
        // A lower version comes from a node that lags or, if it persists, from a restored group.
        if gate
            .stock
            .as_ref()
            .is_none_or(|(old, time)| old.version <= stock.version || now.since(*time) > REPORT_DELAY_MAX)
        {
            gate.stock = Some((stock.clone(), now));
        }
    });

    Ok(())
}

pub(super) fn supply(gate: &GateRecord) -> StockSupply {
    match &gate.stock {
        Some((stock, _)) if stock.is_sold_out => StockSupply::SoldOut,
        Some((stock, _)) if stock.units > 0 => StockSupply::Available,
        None if gate.settings.group.is_none() => StockSupply::Available,
        _ => StockSupply::AvailableLater,
    }
}

impl Shard {
    fn find_gate(&self, name: &GroupId) -> Result<(AccessListId, &QueueRecord, &GateRecord), Refusal> {
        let list = self.access.list(*self.access.gates.get(name).ok_or(Refusal::NotFound)?);
        let (queue, gate) =
            list.queue().zip(list.gate().filter(|gate| !gate.is_deleted)).ok_or(Refusal::NotFound)?;
        Ok((list.id, queue, gate))
    }

    /// Returns `None` if the visitor keeps the entry that they have.
    fn plan_gate_join(
        &self,
        name: &GroupId,
        visitor: &BuyerId,
        entrance: Entrance,
    ) -> Result<Option<NewEntry>, Refusal> {
        if visitor.is_erased() {
            return Err(Refusal::Invalid(InvalidField::Buyer));
        }

        let (list, queue, _) = self.find_gate(name)?;
        let (position, code) = match (entrance, self.entry_of(list, visitor).map(|entry| entry.status)) {
            (Entrance::Code(hash), None | Some(EntryStatus::Waiting)) => {
                let code = self.find_code(name, &hash).filter(|(_, set)| set.terms.skips_queue);
                let (code, set) = code.ok_or(Refusal::Code(CodeProblem::Unknown))?;
                if let Some(problem) = self.code_problem(code, &set.terms) {
                    return Err(Refusal::Code(problem));
                }
                if self.is_paused() {
                    return Err(Refusal::SalePaused);
                }
                if self.code_pass_count(list, queue) >= PASSES_MAX {
                    return Err(Refusal::ListFull { limit: PASSES_MAX });
                }
                (EntryPosition::EndOfTier(PriorityTier::Early), Some(CodeUse { hash, set: code.set }))
            }
            (_, Some(_)) => return Ok(None),
            (Entrance::IfRoom, None) if !self.has_room(list, queue) => {
                return Err(Refusal::NotAdmitted(AccessModeKind::Queue));
            }
            (_, None) => (queue::last_position(self, list, queue)?, None),
        };

        self.check_entry_capacity(Some(list), 1)?;
        Ok(Some(NewEntry { list, position, code }))
    }

    /// Ignores the rate, because log time stands still on an idle shard. One visitor can therefore wait for it.
    fn has_room(&self, id: AccessListId, queue: &QueueRecord) -> bool {
        self.queue_state(self.access.list(id), queue) == QueueState::Admitting
            && self.access.index(id).waiting.len() == 0
            && queue.admission_slots.active_count < queue.slot_count()
    }

    pub(super) fn answer_gate_join(
        &self,
        name: &GroupId,
        visitor: &BuyerId,
        entrance: Entrance,
    ) -> Option<Result<ShardResponse, Refusal>> {
        match self.plan_gate_join(name, visitor, entrance) {
            // Log time may not have reached the code's start yet.
            Ok(Some(_)) | Err(Refusal::Code(CodeProblem::NotYetValid)) => None,
            Ok(None) => self.gate_place(name, visitor).map(|place| Ok(ShardResponse::GatePlace(place))),
            Err(refusal) => Some(Err(refusal)),
        }
    }

    fn code_pass_count(&self, id: AccessListId, queue: &QueueRecord) -> u32 {
        let pass_count = u32::try_from(self.access.index(id).admitted.len()).unwrap_or(u32::MAX);
        pass_count.saturating_sub(queue.admission_slots.active_count)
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
        // The estimate of the wait needs the slots that the stock allows.
        entry.queue.as_mut()?.settings.max_active = queue.slot_count().max(1);
        Some(Box::new(GatePlace { entry, number: record.number(), clock: self.pass_clock(id, queue, gate) }))
    }

    fn gate_view(&self, id: AccessListId) -> Option<GateView> {
        let list = self.access.list(id);
        let (queue, gate) = list.queue().zip(list.gate())?;
        Some(GateView {
            name: queue.group.clone(),
            revision: gate.revision,
            settings: gate.settings.clone(),
            queue: self.queue_view(list)?,
            is_deleted: gate.is_deleted,
            has_codes: self.codes.sets_of_group(&queue.group).any(|set| set.terms.skips_queue),
            stock: gate.stock.as_ref().map(|(stock, _)| stock.clone()),
            slot_count: queue.slot_count(),
            code_pass_count: self.code_pass_count(id, queue),
            code_pass_total: gate.code_pass_total,
            failed_open_total: gate.failed_open_total,
            clock: self.pass_clock(id, queue, gate),
        })
    }

    pub(in crate::shard) fn gate_views(&self) -> Vec<GateView> {
        self.access.gates.values().filter_map(|&id| self.gate_view(id)).collect()
    }

    pub(in crate::shard) fn gate_with_passes(&self, name: &GroupId) -> Option<ShardResponse> {
        let id = *self.access.gates.get(name)?;
        let passes = self.access.index(id).admitted.iter().map(|&(deadline, _, slot)| {
            let entry = self.access.entry(slot);
            (
                entry.number(),
                if deadline < entry.details().pass.ends_at { deadline } else { UnixMillis::NEVER },
            )
        });
        Some(ShardResponse::Gate(Box::new(self.gate_view(id)?), passes.collect()))
    }
}
