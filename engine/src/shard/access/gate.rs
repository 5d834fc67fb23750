//! What a gate adds to a queue. An admission is a pass, which activity renews. A gate emits no events.

use super::entries::EntryPosition;
use super::lists::conflict_refusal;
use super::queue_state::is_before_opening;
use super::{access_mode, gate_presence, gate_silence, queue};
use crate::containers::{NO_SLOT, StorageSlot};
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget, OK_NO_RESPONSE};
use crate::state::access::access_codes::CodeUse;
use crate::state::access::access_list::{
    AccessKind, EntryDetails, GateRecord, PassRecord, PriorityTier, QueueRecord,
};
use crate::types::access::{
    AccessConflict, AccessField, AccessListId, AccessModeKind, EntryStatus, QueueSettings,
};
use crate::types::access_code::CodeProblem;
use crate::types::gate::{
    EXIT_GRACE, Entrance, GATES_PER_SHARD, GateAction, GatePutExtension, GateReport, GateSettings,
    PASSES_MAX, REPORT_DELAY_MAX, URL_PARTS_MAX, VISITS_PER_REPORT, VisitorAddress,
};
use crate::types::gate_options::{GateOptions, NETWORKS_MAX};
use crate::types::limits::{HOLD_DURATION_MAX, HOLD_DURATION_MIN};
use crate::types::{
    BuyerId, CommandSuccess, DurationMillis, Feature, GroupId, InvalidField, Refusal, ShardResponse,
    UnixMillis,
};

const INVALID: Refusal = Refusal::Invalid(InvalidField::Access(AccessField::Gate));

pub(super) fn run(ctx: &mut ApplyContext<'_>, name: &GroupId, action: &GateAction) -> HandlerResult {
    let id = match action {
        GateAction::Put { queue, settings, extension, if_revision, force } => {
            put(ctx.shard, name, (queue, settings, extension), *if_revision, *force)?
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
        GateAction::Join(visitor, extension, entrance) => {
            return join(ctx, name, visitor, extension.address, *entrance);
        }
        GateAction::Evict(address) => evict(ctx.shard, name, *address)?,
        GateAction::Report(report) => return apply_report(ctx.shard, name, report).and(OK_NO_RESPONSE),
    };
    ctx.run_due_access_steps();
    let view = ctx.shard.gate_view(id).ok_or(Refusal::NotFound)?;
    Ok((CommandSuccess::Gate(Box::new(view)), IdempotencyTarget::Admin))
}

fn put(
    shard: &mut Shard,
    name: &GroupId,
    (queue, settings, extension): (&QueueSettings, &GateSettings, &GatePutExtension),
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

    let mut options = match old {
        Some((.., gate)) => gate.extension.options.clone(),
        None if shard.has(Feature::GateOptions) && !extension.skips_default_options => {
            GateOptions::of_new_gate(shard.state_machine_version())
        }
        None => GateOptions::default(),
    };
    for change in &extension.options {
        options.set(change.clone());
    }
    // An earlier opening takes the start with it. Otherwise the crowd would meet a gate that is still off.
    if let Some((_, old_queue, gate)) = old
        && queue.opens_at != old_queue.settings.opens_at
        && options.waiting_starts_at == gate.extension.options.waiting_starts_at
    {
        options.waiting_starts_at = options.waiting_starts_at.min(queue.opens_at);
    }
    if !options.is_valid() {
        return Err(INVALID);
    }

    let id = match old {
        Some((id, old, _)) if is_before_opening(shard, old) || queue.opens_at <= Some(shard.now) => {
            access_mode::set_queue_settings(shard, id, queue.clone());
            id
        }
        _ => {
            let index = old.map(|(id, ..)| shard.access.index(id));
            // Nobody misses their pass while everyone passes.
            let is_off = options.waiting_starts_at > Some(shard.now);
            let pass_count = index.filter(|_| !is_off).map_or(0, |it| it.admitted.len() as u64);
            let visitor_count = pass_count
                + index.map_or(0, |it| u64::from(it.waiting.len()) + u64::from(it.visitors.absent_count));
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
        gate.extension.options = options;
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

/// The gate's steps remove the entries, because there can be many.
fn evict(shard: &mut Shard, name: &GroupId, address: VisitorAddress) -> Result<AccessListId, Refusal> {
    let (id, _, gate) = shard.find_gate(name)?;
    if gate.extension.evictions.len() >= NETWORKS_MAX {
        return Err(INVALID);
    }

    shard.access.change_gate(id, |gate| gate.extension.evictions.push(address));
    Ok(id)
}

enum GateJoin {
    /// The visitor keeps the entry that they have.
    Unchanged,
    Return(StorageSlot),
    New {
        position: EntryPosition,
        code: Option<CodeUse>,
    },
}

fn join(
    ctx: &mut ApplyContext<'_>,
    name: &GroupId,
    visitor: &BuyerId,
    address: Option<VisitorAddress>,
    entrance: Entrance,
) -> HandlerResult {
    let shard = &mut *ctx.shard;
    let plan = shard.plan_gate_join(name, visitor, address, entrance)?;
    let (list, ..) = shard.find_gate(name)?;
    let is_changed = !matches!(plan, GateJoin::Unchanged);
    if is_changed {
        gate_silence::hear(shard, list);
    }

    match plan {
        GateJoin::Unchanged => {}
        GateJoin::Return(slot) if gate_presence::had_code(shard, slot) => start_code_pass(shard, list, slot),
        GateJoin::Return(slot) => gate_presence::mark_present(shard, slot, UnixMillis::NEVER),
        GateJoin::New { position, code } => {
            let mut details = EntryDetails::default();
            details.extension.address = address;
            let details = address.map(|_| Box::new(details));
            let slot = shard.add_waiting_entry(list, visitor, position, (NO_SLOT, 1), details);
            if let Some(code) = code {
                shard.codes.count_use(code, 1, &mut shard.digest);
                start_code_pass(shard, list, slot);
            }
        }
    }

    if is_changed {
        queue::postpone_purge(shard, list);
        ctx.run_due_access_steps();
        count_join_as_poll(ctx.shard, list, name, visitor);
    }

    let place = ctx.shard.gate_place(name, visitor).ok_or(Refusal::NotFound)?;
    Ok((CommandSuccess::GatePlace(place), IdempotencyTarget::Admin))
}

/// The response tells the visitor of their pass, or when to poll.
fn count_join_as_poll(shard: &mut Shard, list: AccessListId, name: &GroupId, visitor: &BuyerId) {
    let Some(slot) = shard.find_entry(list, visitor) else { return };
    if shard.access.entry(slot).details().extension.is_unclaimed {
        gate_presence::start_pass(shard, slot);
    } else if let Some(presence) = shard.gate_place(name, visitor).and_then(|it| it.presence_to_report()) {
        gate_presence::mark_present(shard, slot, shard.now.after(presence));
    }

    // A visitor who entered at once needs no roll call, which would be another log entry.
    gate_presence::stop_needless_roll_call(shard, list);
}

fn start_code_pass(shard: &mut Shard, list: AccessListId, slot: StorageSlot) {
    shard.access.change_gate(list, |gate| gate.code_pass_total = gate.code_pass_total.saturating_add(1));
    gate_presence::start_pass(shard, slot);
}

fn apply_report(shard: &mut Shard, name: &GroupId, report: &GateReport) -> Result<(), Refusal> {
    if report.visits.len().max(report.extension.polls.len()) > VISITS_PER_REPORT {
        return Err(INVALID);
    }

    let (id, queue, _) = shard.find_gate(name)?;
    let idle = queue.settings.admission_duration;
    let now = shard.now;
    if !report.visits.is_empty() || !report.extension.polls.is_empty() {
        gate_silence::hear(shard, id);
    }

    for visit in &report.visits {
        let Some(slot) = shard.find_entry(id, &visit.visitor) else { continue };
        let entry = shard.access.entry(slot);
        if entry.status != EntryStatus::Admitted || visit.number.is_some_and(|it| it != entry.number()) {
            continue;
        }

        if entry.details().extension.is_unclaimed {
            gate_presence::start_pass(shard, slot);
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

    for (visitor, presence) in &report.extension.polls {
        let Some(slot) = shard.find_entry(id, visitor) else { continue };
        let status = shard.access.entry(slot).status;
        if status == EntryStatus::Waiting
            || (status == EntryStatus::Expired && shard.check_return(slot).is_ok())
        {
            gate_presence::mark_present(shard, slot, now.after(*presence));
        }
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

impl Shard {
    fn plan_gate_join(
        &self,
        name: &GroupId,
        visitor: &BuyerId,
        address: Option<VisitorAddress>,
        entrance: Entrance,
    ) -> Result<GateJoin, Refusal> {
        if visitor.is_erased() {
            return Err(Refusal::Invalid(InvalidField::Buyer));
        }

        let (list, queue, gate) = self.find_gate(name)?;
        let slot = self.find_entry(list, visitor);
        let usage = self.access.index(list).visitors.usage(address);
        let is_over_share = usage.pass_count.saturating_add(usage.idle_count)
            >= gate.extension.options.unchallenged_passes_max(queue.slot_count());
        let (position, code) = match (entrance, slot.map(|slot| (slot, self.access.entry(slot).status))) {
            (_, Some((_, EntryStatus::Admitted))) => return Ok(GateJoin::Unchanged),
            (Entrance::Code(hash), _) => {
                let code = self.find_code(name, &hash).filter(|(_, set)| set.terms.skips_queue);
                let (code, set) = code.ok_or(Refusal::Code(CodeProblem::Unknown))?;
                if let Some(problem) = self.code_problem(code, &set.terms) {
                    return Err(Refusal::Code(problem));
                }
                self.check_code_pass(list)?;
                (EntryPosition::EndOfTier(PriorityTier::Early), Some(CodeUse { hash, set: code.set }))
            }
            (_, Some((_, EntryStatus::Waiting))) => return Ok(GateJoin::Unchanged),
            (_, Some((slot, _))) => return self.check_return(slot).map(|()| GateJoin::Return(slot)),
            (Entrance::IfRoom, None) if is_over_share || !self.has_room(list, queue) => {
                return Err(Refusal::NotAdmitted(AccessModeKind::Queue));
            }
            (_, None) => {
                self.check_address_limit(list, address)?;
                if gate.extension.options.extension.counts_absent {
                    self.check_limits_with_absent(list, queue, gate, address)?;
                }
                (queue::last_position(self, list, queue)?, None)
            }
        };

        self.check_entry_capacity(Some(list), 1)?;
        Ok(GateJoin::New { position, code })
    }

    fn check_code_pass(&self, list: AccessListId) -> Result<(), Refusal> {
        if self.is_paused() {
            return Err(Refusal::SalePaused);
        }
        if self.code_pass_count(list) >= PASSES_MAX {
            return Err(Refusal::ListFull { limit: PASSES_MAX });
        }
        Ok(())
    }

    fn check_address_limit(
        &self,
        list: AccessListId,
        address: Option<VisitorAddress>,
    ) -> Result<(), Refusal> {
        let limit =
            self.access.list(list).gate().and_then(|gate| gate.extension.options.visitors_per_address_max);
        match limit {
            Some(limit) if self.access.index(list).visitors.usage(address).total() >= limit => {
                Err(Refusal::ListFull { limit })
            }
            _ => Ok(()),
        }
    }

    /// An absent visitor can return at any time. If they did not count, one address could collect any number of early
    /// positions by leaving them in turn.
    fn check_limits_with_absent(
        &self,
        list: AccessListId,
        queue: &QueueRecord,
        gate: &GateRecord,
        address: Option<VisitorAddress>,
    ) -> Result<(), Refusal> {
        let index = self.access.index(list);
        let own_count =
            index.visitors.usage(address).total().saturating_add(index.visitors.absent_count_of(address));
        if let Some(limit) =
            gate.extension.options.visitors_per_address_max.filter(|&limit| own_count >= limit)
        {
            return Err(Refusal::ListFull { limit });
        }

        // Those who have left must not keep a newcomer out of a site that has room.
        let limit = queue.settings.max_waiting;
        if index.waiting.len().saturating_add(index.visitors.absent_count) >= limit
            && !self.has_room(list, queue)
        {
            return Err(Refusal::ListFull { limit });
        }
        Ok(())
    }

    fn check_return(&self, slot: StorageSlot) -> Result<(), Refusal> {
        let entry = self.access.entry(slot);
        if gate_presence::had_code(self, slot) {
            self.check_code_pass(entry.list)
        } else {
            self.check_address_limit(entry.list, entry.details().extension.address)
        }
    }

    pub(super) fn answer_gate_join(
        &self,
        name: &GroupId,
        visitor: &BuyerId,
        address: Option<VisitorAddress>,
        entrance: Entrance,
    ) -> Option<Result<ShardResponse, Refusal>> {
        match self.plan_gate_join(name, visitor, address, entrance) {
            // Log time may not have reached the code's start yet.
            Ok(GateJoin::New { .. } | GateJoin::Return(_)) | Err(Refusal::Code(CodeProblem::NotYetValid)) => {
                None
            }
            Ok(GateJoin::Unchanged) => {
                self.gate_place(name, visitor).map(|place| Ok(ShardResponse::GatePlace(place)))
            }
            Err(refusal) => Some(Err(refusal)),
        }
    }
}
