//! Dispatches the commands for queues, waitlists and draws (lotteries), and handles joining and leaving for
//! all three kinds of list.

use super::{conflict, draw, mode, queue, waitlist};
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, CommandTarget, HandlerResult, OK_NO_RESPONSE};
use crate::state::Slot;
use crate::state::access_list::{Entry, EntryIds, ListKind, Tier};
use crate::types::access::{AccessCommand, AccessConflict, EntryStatus, JoinRequest, ListId, ListName};
use crate::types::{BuyerId, Done, Field, LogTime, Refusal, ShardResponse};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &AccessCommand) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    let product = match command {
        AccessCommand::SetMode { group, mode, force } => mode::set(ctx.shard, group, mode, *force)?,
        AccessCommand::ChangeQueue(group, patch) => mode::change_queue(ctx.shard, group, patch)?,
        AccessCommand::Admit { group, buyers, expires_at } => {
            queue::admit_early(ctx, group, buyers, *expires_at)?
        }
        AccessCommand::ClearWaitlist(product) => {
            return waitlist::clear(ctx.shard, product).and(OK_NO_RESPONSE);
        }
        AccessCommand::Join(buyer, request) => return join(ctx, buyer, request),
        AccessCommand::Leave(buyer, name) => return leave(ctx, buyer, name).and(OK_NO_RESPONSE),
        AccessCommand::Shuffle { queue, seed } => {
            return queue::shuffle(ctx.shard, *queue, *seed).and(OK_NO_RESPONSE);
        }
        AccessCommand::CommitDraw { draw, commitment } => draw::commit(ctx.shard, *draw, *commitment)?,
        AccessCommand::RevealDraw { draw, signature } => draw::reveal(ctx.shard, *draw, *signature)?,
        AccessCommand::AllocateDraw { draw, start, entries } => draw::allocate(ctx, *draw, *start, entries)?,
    };
    ctx.run_due_access_steps();
    let view = ctx.shard.access_view(product).ok_or(Refusal::NotFound)?;
    Ok((Done::Access(Box::new(view)), CommandTarget::Admin))
}

/// What a valid request to join would do.
pub(super) enum Join {
    /// Return the buyer's existing entry.
    Existing(Slot),
    New {
        /// `None` for a waitlist that does not exist yet.
        list: Option<ListId>,
        product: Slot,
        order: Order,
    },
}

/// The position of a new entry.
pub(super) enum Order {
    /// Behind the other entries of this tier. A list is sorted by tier first.
    Next(Tier),
    /// At this sort key, which is copied from the buyer's place in the queue.
    Key(u64),
}

impl Shard {
    /// Returns the result of a buyer's command if it would change nothing, so that the leader can answer
    /// without a log entry.
    pub fn answer_access(&self, command: &AccessCommand) -> Option<Result<ShardResponse, Refusal>> {
        match command {
            AccessCommand::Join(buyer, request) => match self.plan_join(buyer, request) {
                Ok(Join::Existing(slot)) => {
                    Some(Ok(ShardResponse::Entry(Box::new(self.entry_view(self.access.entry(slot))))))
                }
                Ok(Join::New { .. }) => None,
                Err(refusal) => Some(Err(refusal)),
            },
            AccessCommand::Leave(buyer, name) => self.plan_leave(buyer, name).err().map(Err),
            _ => None,
        }
    }

    fn plan_join(&self, buyer: &BuyerId, request: &JoinRequest) -> Result<Join, Refusal> {
        if buyer.is_erased() {
            return Err(Refusal::Invalid(Field::Buyer));
        }
        let join = match request {
            JoinRequest::Queue(group) => queue::plan_join(self, group, buyer),
            JoinRequest::Waitlist { product, quantity } => {
                waitlist::plan_join(self, product, buyer, *quantity)
            }
            JoinRequest::Draw { product, quantity, .. } => draw::plan_entry(self, product, buyer, *quantity),
        }?;
        if let Join::New { list, .. } = join {
            self.check_room(list, 1)?;
        }
        Ok(join)
    }

    fn plan_leave(&self, buyer: &BuyerId, name: &ListName) -> Result<Slot, Refusal> {
        let slot = self.find_named_entry(name, buyer)?;
        match &self.access.list(self.access.entry(slot).list).kind {
            ListKind::Draw(draw) => draw::check_open(self, draw)?,
            ListKind::Waitlist => _ = waitlist::offer_to_cancel(self, slot)?,
            ListKind::Queue(_) | ListKind::Dropped => {}
        }
        Ok(slot)
    }

    /// Adds a waiting entry. It replaces the buyer's ended entry, if there is one.
    pub(super) fn add_waiting(
        &mut self,
        list: ListId,
        buyer: &BuyerId,
        order: Order,
        (product, quantity): (Slot, u32),
        ids: Option<Box<EntryIds>>,
    ) -> Slot {
        if let Some(ended) = self.find_entry(list, buyer) {
            self.remove_entry(ended);
        }
        let key = match order {
            Order::Next(tier) => tier.key(self.take_entry_number(list)),
            Order::Key(key) => key,
        };
        let (status, deadline) = (EntryStatus::Waiting, LogTime::NEVER);
        self.add_entry(Entry { buyer: buyer.clone(), list, key, status, deadline, product, quantity, ids })
    }

    /// Handles a repeated join. Returns the existing entry if the product and quantity are the same, and
    /// otherwise refuses.
    pub(super) fn same_entry(&self, slot: Slot, product: Slot, quantity: u32) -> Result<Join, Refusal> {
        let entry = self.access.entry(slot);
        let is_same = (entry.product, entry.quantity) == (product, quantity);
        if is_same { Ok(Join::Existing(slot)) } else { Err(conflict(AccessConflict::EntryExists)) }
    }
}

fn join(ctx: &mut ApplyContext<'_>, buyer: &BuyerId, request: &JoinRequest) -> HandlerResult {
    let shard = &mut *ctx.shard;
    let slot = match shard.plan_join(buyer, request)? {
        Join::Existing(slot) => slot,
        Join::New { list, product, order } => {
            let list = list.unwrap_or_else(|| shard.create_list(product, ListKind::Waitlist));
            let (quantity, ticket) = match *request {
                JoinRequest::Queue(_) => {
                    // The retention of a sold-out queue restarts, so that the new place is not purged early.
                    let now = shard.now;
                    shard
                        .access
                        .change_queue(list, |queue| queue.finished_at = queue.finished_at.and(Some(now)));
                    (1, None)
                }
                JoinRequest::Waitlist { quantity, .. } => (quantity, None),
                JoinRequest::Draw { quantity, ticket, .. } => (quantity, Some(ticket)),
            };
            let ids = ticket.map(|_| Box::new(EntryIds { ticket, reservation: None }));
            shard.add_waiting(list, buyer, order, (product, quantity), ids)
        }
    };
    let joined = ctx.shard.access.entry(slot).clone();
    // The response includes an immediate admission or offer. Steps never add entries, so the slot cannot be
    // reused, but they may delete this entry.
    ctx.run_due_access_steps();
    let view = ctx.shard.entry_view(ctx.shard.access.get_entry(slot).unwrap_or(&joined));
    Ok((Done::Entry(Box::new(view)), CommandTarget::Admin))
}

fn leave(ctx: &mut ApplyContext<'_>, buyer: &BuyerId, name: &ListName) -> Result<(), Refusal> {
    let slot = ctx.shard.plan_leave(buyer, name)?;
    if let Some(hold) = waitlist::offer_to_cancel(ctx.shard, slot)? {
        crate::shard::commands::cancel::cancel_hold(ctx, hold)?;
    }
    ctx.shard.remove_entry(slot);
    Ok(())
}
