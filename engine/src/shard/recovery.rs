//! Restores: the shard's new identity, the pause for the operator's review, and the repair of lanes. Also losses, after
//! which a shard reuses the numbers of events as it does after a restore.
//!
//! A backup is stale: its units may have been sold since, and its payments completed. While a shard is paused,
//! no buyer gets units, no reservation times out, and the payment provider is only read.

use super::Shard;
use super::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use super::shared::activation::activate;
use super::shared::product::{add_lane, copy_terms};
use crate::containers::hashing;
use crate::lanes::LaneReset;
use crate::state::orders::saga::PaymentAttempt;
use crate::state::products::stock_lane::Lane;
use crate::state::state_hash::recovery_digest;
use crate::types::access::AccessCommand;
use crate::types::command::{CasRegister, InitShard, RecordLoss};
use crate::types::idempotency::keyed_hash;
use crate::types::limits::{DUE_TIMERS_MAX, LOSSES_MAX, RESTORED_PAYMENT_GRACE};
use crate::types::recovery::Loss;
use crate::types::saga::{PaymentTask, PaymentTaskStep, ShopId};
use crate::types::{
    Batch, BuyerId, Command, EventPayload, Feature, InvalidField, OLDEST_SERVED_VERSION, Recovery, Refusal,
    Stock, UnixMillis,
};

/// The state machine version that every build supports which can load a restored shard.
const RESTORED_VERSION: u16 = Feature::Recovery.version();

impl Shard {
    /// Returns a random number that differs for each founding and each restore, or `None` until the shard
    /// [is initialized](Shard::is_initialized).
    pub fn identity(&self) -> Option<u64> {
        let hash_key = self.hash_key.as_ref().filter(|_| self.is_initialized())?;
        Some(if self.recovery.backup_time.is_some() { self.restore_id() } else { derive_id(hash_key) })
    }

    /// Returns the id that new payments carry. Unlike the [identity](Shard::identity), it survives a restore, which
    /// keeps the hash key.
    pub(super) fn shop_id(&self) -> Option<ShopId> {
        let hash = keyed_hash(self.hash_key.as_ref()?, b"shop");
        Some(ShopId(u64::from_le_bytes(hash.as_chunks().0[0])))
    }

    /// Returns `false` for a new or restored shard that has yet to apply [`Command::InitShard`].
    pub fn is_initialized(&self) -> bool {
        self.hash_key.is_some() && !self.recovery.awaits_init
    }

    /// Returns whether the shard is initialized, and has rules under which it may take requests.
    pub fn can_serve(&self) -> bool {
        self.is_initialized() && self.state_machine_version >= OLDEST_SERVED_VERSION
    }

    /// Returns the shard's identity if a restore chose it, and otherwise 0. What derives from it therefore
    /// stays the same through an upgrade.
    pub fn restore_id(&self) -> u64 {
        self.recovery.restore_id
    }

    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// Returns the [`Event::restore_id`](crate::Event::restore_id) of a new event.
    #[inline]
    pub(super) fn event_id_offset(&self) -> u64 {
        self.restore_id().wrapping_add(self.recovery.last_loss_id().into())
    }

    /// Returns whether the shard waits for the operator after a restore.
    pub fn is_paused(&self) -> bool {
        self.recovery.is_paused
    }

    /// Turns the state of a backup into the initial state of a new cluster.
    pub fn mark_restored(&mut self, is_paused: bool) {
        // A snapshot of version 1 has undelivered events, which the upgrade drops. It is upgraded only after
        // the node has loaded them.
        if self.has(Feature::Journal) {
            activate(self, RESTORED_VERSION);
        }
        // The register describes the old cluster's nodes, and the new cluster may reuse an earlier name.
        self.set_cas_value(CasRegister::default());
        let now = self.now;
        self.change_recovery(|recovery| {
            recovery.is_paused = is_paused;
            recovery.restore_id = 0;
            recovery.awaits_init = true;
            recovery.backup_time = Some(now);
        });
    }

    /// Applies `reset` to the lane `index`, which belongs on this shard, and creates the lane if it is
    /// missing. Call it only on the state of a backup, and for every lane of the product.
    pub fn reset_lane(&mut self, index: u16, reset: &LaneReset) {
        let Some(hash_key) = self.hash_key else { return };
        let LaneReset { shared_state, other_lanes } = reset;
        let slot = self.products.find(&hash_key, &shared_state.product);
        let slot = slot.unwrap_or_else(|| add_lane(self, &hash_key, index, shared_state));
        let stock = self.products.at(slot).stock;
        let total = stock.held + stock.sold;
        let mut lane = Lane::new(index, shared_state.terms.lane_count);
        if index == 0 {
            lane.net_exported_units =
                other_lanes.iter().map(|lane| (lane.held + lane.sold).cast_signed()).sum();
            for &usage in other_lanes.iter() {
                lane.record_usage(usage);
            }
        } else {
            lane.net_exported_units = -total.cast_signed();
        }
        self.products.set_lane(slot, lane);
        self.products.mark_changed_mut(slot).set_stock(Stock { total, available: 0, ..stock });
        copy_terms(self, slot, shared_state);
        self.products.flush_digests(&mut self.digest);
    }

    /// Returns the first commands of a new or restored shard's leader. Nodes may have been restored with different
    /// options, so the log decides whether the shard stays paused, and which `repeats` of later backups come before that.
    ///
    /// No staff token outlasts a restore, because the backup cannot know which ones were revoked since.
    pub fn init_commands(&self, secret: [u8; 16], repeats: &[Command]) -> Vec<Command> {
        let mut commands = vec![Command::InitShard(InitShard { secret })];
        if self.recovery.awaits_init {
            commands.extend(self.valid_staff_tokens().map(|token| Command::Revoke(token.credential, None)));
            let is_supported =
                |it: &&Command| it.required_state_machine_version() <= self.state_machine_version;
            commands.extend(repeats.iter().filter(is_supported).cloned());
            commands.extend((!self.is_paused()).then_some(Command::ResumeShard));
        }
        commands
    }

    /// Returns the time of the last sign-out of all buyers, or 0.
    pub fn signed_out_at(&self) -> UnixMillis {
        self.sign_ins.revoked_until()
    }

    /// Returns the buyers that an erasure would find in memory, some of them several times. It costs a copy of each id.
    pub fn known_buyers(&self) -> Vec<BuyerId> {
        let mut buyers = Vec::from_iter(self.buyers.snapshot().iter().cloned());
        buyers.extend(self.access.snapshot().entries.iter().map(|entry| entry.buyer.clone()));
        buyers.extend(self.sign_ins.snapshot().iter().map(|sign_in| sign_in.request.buyer.clone()));
        for link in self.accounts.snapshot().iter() {
            buyers.extend([link.account.subject.clone(), link.account.email.clone()]);
        }
        buyers
    }

    /// Returns whether the buyer has reserved something since the last restore. It scans the reservations.
    pub fn has_reserved_since_restore(&self, buyer: &BuyerId) -> bool {
        let (Some(hash_key), Some(backup_time)) = (&self.hash_key, self.recovery.backup_time) else {
            return false;
        };
        let Some(slot) = self.buyers.find(hashing::hash_text(hash_key, buyer), buyer) else { return false };

        // An order outlasts its reservation, but can also come from a payment that the backup had in progress.
        self.reservations
            .snapshot()
            .iter()
            .any(|hold| hold.buyer_slot == slot && hold.created_at > backup_time)
            || self
                .orders
                .of_buyer(slot)
                .any(|order| self.orders.at(order).reservation.timestamp_ms() > backup_time.0)
    }

    /// Gives a restored shard its identity if `batch` initializes the shard, and returns whether it does.
    /// This precedes the batch's timers, so that their events carry the new identity.
    pub(super) fn init_after_restore(&mut self, batch: &Batch) -> bool {
        let secret = batch.proposals.iter().find_map(|proposal| match &proposal.command {
            Command::InitShard(init) => Some(init.secret),
            _ => None,
        });
        let Some(secret) = secret else { return false };
        activate(self, RESTORED_VERSION);
        let due_at = batch.now.max(self.now).after(RESTORED_PAYMENT_GRACE);
        self.change_recovery(|recovery| {
            recovery.restore_id = derive_id(&secret);
            recovery.is_paused = true;
            recovery.is_resuming =
                batch.proposals.iter().any(|each| matches!(each.command, Command::ResumeShard));
            recovery.awaits_init = false;
            recovery.payments_due_at = due_at;
        });
        true
    }

    pub(crate) fn set_recovery(&mut self, recovery: Recovery) {
        self.digest.replace(recovery_digest(&self.recovery), recovery_digest(&recovery));
        self.recovery = recovery;
    }

    /// Like [`Shard::set_recovery`], and updates what derives from it: the timers and tasks of payments, and
    /// the schedules of access lists.
    fn change_recovery(&mut self, change: impl FnOnce(&mut Recovery)) {
        let with_tasks: Vec<_> = self.pending_payment_tasks.reservations_with_tasks(None).collect();
        let slots = with_tasks.iter().filter_map(|&id| self.reservations.find(id));
        let timers: Vec<_> =
            slots.filter_map(|slot| Some((slot, self.reservation_deadline(slot)?))).collect();
        let mut recovery = self.recovery.clone();
        change(&mut recovery);
        self.set_recovery(recovery);
        for (slot, old_deadline) in timers {
            self.disarm_timer(old_deadline, slot);
            self.arm_timer(self.reservation_deadline(slot).unwrap_or(old_deadline), slot);
        }
        self.pending_payment_tasks.mark_changed(with_tasks);
        self.reschedule_all_access_lists();
    }

    /// Postpones `deadline` if the old cluster may have completed `payment` after the backup. A timeout would
    /// cancel the payment, find it captured and refund it, so the provider gets time to report its result.
    pub(super) fn postpone_if_restored(&self, payment: &PaymentAttempt, deadline: UnixMillis) -> UnixMillis {
        let is_in_doubt =
            Some(payment.requested_at) <= self.recovery.backup_time && payment.can_be_authorized();
        if is_in_doubt { deadline.max(self.recovery.payments_due_at) } else { deadline }
    }

    /// Returns the part of `task` that may run now. A paused shard only reads from the provider, which already
    /// gives completed purchases their orders before the operator counts the stock.
    pub(super) fn runnable_task(&self, task: PaymentTask) -> Option<PaymentTask> {
        match task.step {
            _ if !self.is_paused() => Some(task),
            PaymentTaskStep::Poll { .. }
            | PaymentTaskStep::Recheck { .. }
            | PaymentTaskStep::Sync { .. }
            | PaymentTaskStep::FindRefund { .. } => Some(task),
            PaymentTaskStep::Confirm { intent, .. } => {
                Some(PaymentTask { step: PaymentTaskStep::Poll { intent }, ..task })
            }
            _ => None,
        }
    }
}

fn derive_id(secret: &[u8; 16]) -> u64 {
    let hash = keyed_hash(secret, b"identity");
    u64::from_le_bytes(hash.as_chunks().0[0])
}

/// Returns whether a paused shard refuses `command`. Commands that take units are refused where they check
/// that the sale is open.
pub(super) fn waits_for_resume(command: &Command) -> bool {
    use AccessCommand::{Admit, AllocateDraw, CommitDraw, RevealDraw};
    match command {
        Command::Pay(_) | Command::Checkout(_) | Command::AbandonPayment(_) => true,
        Command::Access(command) => {
            matches!(**command, Admit { .. } | CommitDraw { .. } | RevealDraw { .. } | AllocateDraw { .. })
        }
        _ => false,
    }
}

pub(super) fn resume(ctx: &mut ApplyContext<'_>) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    if ctx.shard.is_paused() && !ctx.shard.recovery.is_resuming {
        let due_at = ctx.now().after(RESTORED_PAYMENT_GRACE);
        ctx.shard.change_recovery(|recovery| {
            recovery.is_resuming = true;
            recovery.payments_due_at = due_at;
        });
        continue_resume(ctx);
    }
    OK_NO_RESPONSE
}

pub(super) fn record_loss(ctx: &mut ApplyContext<'_>, command: RecordLoss) -> HandlerResult {
    let RecordLoss { id, intact_through } = command;
    ctx.check_operator_idempotency_key_limit()?;
    if id == 0 {
        return Err(Refusal::Invalid(InvalidField::Sequence));
    }
    ctx.check_idempotency_key_unused()?;
    if ctx.shard.recovery.losses().iter().any(|loss| loss.id == id) {
        return OK_NO_RESPONSE;
    }

    // A second loss may have taken events that were intact after this one.
    let intact_through = intact_through.min(ctx.shard.event_sequence);
    let mut recovery = ctx.shard.recovery.clone();
    let losses = &mut recovery.extension.losses;
    losses.push(Loss { id, intact_through, notice_sequence: ctx.shard.event_sequence + 1 });
    if losses.len() > LOSSES_MAX {
        // A reader from before the oldest loss must still learn of it.
        let oldest = losses.remove(0);
        losses[0].intact_through = losses[0].intact_through.min(oldest.intact_through);
    }

    ctx.shard.set_recovery(recovery);
    ctx.emit(|_| EventPayload::Loss(id));
    OK_NO_RESPONSE
}

/// Expires a batch's share of the overdue holds. Ends the pause once none is left, so that no buyer can pay for
/// one.
pub(super) fn continue_resume(ctx: &mut ApplyContext<'_>) {
    let mut fired_count = 0;
    while let Some(deadline) = ctx.shard.timers.next_deadline().filter(|&deadline| deadline <= ctx.now()) {
        if fired_count >= DUE_TIMERS_MAX {
            return;
        }
        fired_count += ctx.fire_reservation_timers(deadline, ctx.shard.paced(DUE_TIMERS_MAX - fired_count));
    }
    ctx.shard.change_recovery(|recovery| {
        recovery.is_paused = false;
        recovery.is_resuming = false;
    });
}
