//! Dispatches the commands for the three kinds of access list: queues, waitlists and draws. Also handles a
//! buyer's request to join or leave a list.

use super::entries::{JoinPlan, must_remember};
use super::lists::check_draw_open;
use super::{access_mode, draw, draw_entrants, gate, queue, sale_times, waitlist};
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget, OK_NO_RESPONSE};
use crate::shard::shared::cancel::cancel_hold;
use crate::state::access::access_list::{AccessKind, EntryDetails};
use crate::types::access::{AccessCommand, AccessListName, EntryStatus, JoinRequest};
use crate::types::gate::GateAction;
use crate::types::{BuyerId, CommandSuccess, Feature, InvalidField, Refusal, ShardResponse};

pub(in crate::shard) fn run_command(ctx: &mut ApplyContext<'_>, command: &AccessCommand) -> HandlerResult {
    let Some(buyer) =
        command.buyer().filter(|_| ctx.idempotency_key.is_some() && ctx.shard.has(Feature::KeyedJoins))
    else {
        ctx.check_operator_idempotency_key_limit()?;
        return dispatch(ctx, command);
    };
    let hash_key = ctx.shard.hash_key.ok_or(Refusal::NotReady)?;
    // A buyer at the limit can still leave, or be removed, without a record.
    if matches!(command, AccessCommand::Join(..)) {
        ctx.check_buyer_idempotency_key_limit(ctx.shard.find_buyer(buyer))?;
    }
    let (success, _) = dispatch(ctx, command)?;
    Ok((success, IdempotencyTarget::Buyer(ctx.shard.buyers.find_or_add(&hash_key, buyer))))
}

fn dispatch(ctx: &mut ApplyContext<'_>, command: &AccessCommand) -> HandlerResult {
    ctx.check_idempotency_key_unused()?;

    let product = match command {
        AccessCommand::SetMode { group, mode, force } => {
            sale_times::set_mode(ctx.shard, group, mode, *force)?
        }
        AccessCommand::ChangeQueue(group, patch) => access_mode::change_queue(ctx.shard, group, patch)?,
        AccessCommand::Admit { group, buyers, expires_at } => {
            queue::admit_by_operator(ctx, group, buyers, *expires_at)?
        }
        AccessCommand::ExcludeEntrants { group, extension, buyers } => {
            draw_entrants::exclude(ctx.shard, group, buyers, &extension.domains)?
        }
        AccessCommand::ClearWaitlist(product) => {
            return waitlist::clear_waitlist(ctx.shard, product).and(OK_NO_RESPONSE);
        }
        AccessCommand::Gate(name, action) => return gate::run(ctx, name, action),
        AccessCommand::Join(buyer, request) => return join(ctx, buyer, request),
        AccessCommand::Leave(buyer, name) => return leave(ctx, buyer, name).and(OK_NO_RESPONSE),
        AccessCommand::Shuffle { queue, seed } => {
            return queue::set_shuffle_seed(ctx.shard, *queue, *seed).and(OK_NO_RESPONSE);
        }
        AccessCommand::CommitDraw { draw, commitment } => {
            draw::record_commitment(ctx.shard, *draw, *commitment)?
        }
        AccessCommand::RevealDraw { draw, signature } => {
            draw::record_beacon_signature(ctx.shard, *draw, *signature)?
        }
        AccessCommand::AllocateDraw { draw, start, entries } => {
            draw::allocate_units(ctx, *draw, *start, entries)?
        }
    };

    ctx.run_due_access_steps();
    let view = ctx.shard.access_view(product).ok_or(Refusal::NotFound)?;
    Ok((CommandSuccess::Access(Box::new(view)), IdempotencyTarget::Admin))
}

impl Shard {
    /// Returns the result of a buyer's command if it would change nothing, so that the leader can answer
    /// without a log entry.
    pub fn answer_without_log_entry(
        &self,
        command: &AccessCommand,
    ) -> Option<Result<ShardResponse, Refusal>> {
        match command {
            AccessCommand::Join(buyer, request) => match self.plan_join(buyer, request) {
                Ok(JoinPlan::ExistingEntry(slot)) => {
                    Some(Ok(ShardResponse::Entry(Box::new(self.entry_view(self.access.entry(slot))))))
                }
                Ok(JoinPlan::New { .. } | JoinPlan::LowerQuantity(..)) => None,
                Err(refusal) => Some(Err(refusal)),
            },
            AccessCommand::Gate(name, GateAction::Join(visitor, extension, entrance)) => {
                self.answer_gate_join(name, visitor, extension.address, *entrance)
            }
            AccessCommand::Leave(buyer, name) => self.plan_leave(buyer, name).err().map(Err),
            _ => None,
        }
    }

    fn plan_join(&self, buyer: &BuyerId, request: &JoinRequest) -> Result<JoinPlan, Refusal> {
        if buyer.is_erased() {
            return Err(Refusal::Invalid(InvalidField::Buyer));
        }
        let plan = match request {
            JoinRequest::Queue(group) => queue::plan_join(self, group, buyer),
            JoinRequest::Waitlist { product, quantity } => {
                waitlist::plan_join(self, product, buyer, *quantity)
            }
            JoinRequest::Draw { product, quantity, .. } => draw::plan_join(self, product, buyer, *quantity),
        }?;
        if let JoinPlan::New { list, product, .. } = plan {
            self.check_entry_capacity(list, 1)?;
            if self.has_linked_accounts(product) {
                self.check_own_id(product, buyer)?;
            }
        }
        Ok(plan)
    }

    fn plan_leave(&self, buyer: &BuyerId, name: &AccessListName) -> Result<StorageSlot, Refusal> {
        let slot = self.find_named_entry(name, buyer)?;
        match &self.access.list(self.access.entry(slot).list).kind {
            AccessKind::Draw(draw) => check_draw_open(self, draw)?,
            AccessKind::Waitlist => _ = waitlist::offer_to_cancel(self, slot)?,
            AccessKind::Queue(_) | AccessKind::Dropped | AccessKind::Cancelled => {}
        }
        Ok(slot)
    }
}

fn join(ctx: &mut ApplyContext<'_>, buyer: &BuyerId, request: &JoinRequest) -> HandlerResult {
    let shard = &mut *ctx.shard;
    let slot = match shard.plan_join(buyer, request)? {
        JoinPlan::ExistingEntry(slot) => slot,
        JoinPlan::LowerQuantity(slot, quantity) => {
            shard.change_entry(slot, |entry| entry.quantity = quantity);
            slot
        }
        JoinPlan::New { list, product, position } => {
            let list = list.unwrap_or_else(|| shard.create_list(product, AccessKind::Waitlist));
            let (quantity, ticket) = match *request {
                JoinRequest::Queue(_) => {
                    queue::postpone_purge(shard, list);
                    (1, None)
                }
                JoinRequest::Waitlist { quantity, .. } => (quantity, None),
                JoinRequest::Draw { quantity, ticket, .. } => (quantity, Some(ticket)),
            };
            let ids = ticket.map(|_| Box::new(EntryDetails { ticket, ..EntryDetails::default() }));
            shard.add_waiting_entry(list, buyer, position, (product, quantity), ids)
        }
    };
    let joined_entry = ctx.shard.access.entry(slot).clone();
    // Process the lists first, so that the response shows whether the buyer was admitted or offered units at
    // once. Processing may delete this entry, but it adds no entries, so `slot` cannot hold another one.
    ctx.run_due_access_steps();
    let view = ctx.shard.entry_view(ctx.shard.access.get_entry(slot).unwrap_or(&joined_entry));
    Ok((CommandSuccess::Entry(Box::new(view)), IdempotencyTarget::Admin))
}

fn leave(ctx: &mut ApplyContext<'_>, buyer: &BuyerId, name: &AccessListName) -> Result<(), Refusal> {
    let slot = ctx.shard.plan_leave(buyer, name)?;
    if let Some(hold) = waitlist::offer_to_cancel(ctx.shard, slot)? {
        cancel_hold(ctx, hold)?;
    }

    if must_remember(ctx.shard, slot) {
        ctx.shard.end_entry(slot, EntryStatus::Done);
    } else {
        ctx.shard.remove_entry(slot);
    }
    Ok(())
}
