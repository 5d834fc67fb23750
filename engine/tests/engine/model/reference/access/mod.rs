//! The reference model of queues, waitlists and draws, against which tests compare the engine. These access
//! lists decide which buyers may reserve. Each list keeps its entries in serving order, so a buyer's position
//! is an index.

mod draw;
mod mode;
mod queue;
mod waitlist;

use draw::Draw;
use engine::access::{
    AccessCommand, AccessConflict, AccessEvent, AccessField, AccessListId, AccessListName, AccessModeKind,
    AccessTask, AccessView, EntryStatus, EntryView, JoinRequest, QueueState,
};
use engine::command::Reserve;
use engine::view::ReservationStatus;
use engine::{
    BuyerId, CommandSuccess, ConflictingStatus, DurationMillis, EventPayload, GroupId, InvalidField,
    ProductId, Refusal, ReservationId, UnixMillis,
};
use queue::Queue;
use waitlist::Waitlist;

use super::model_shard::ModelShard;
use super::products::hold_ms_max;
use super::records::{DAY_MS, add_millis};
use super::refusals::Refusals;
use crate::fixtures::{parse_valid, reserve_one_unit};

/// How long a finished draw is kept. Entries that are still waiting are kept equally long after their sale
/// has ended, or after all products behind their queue have sold out.
const LIST_RETENTION_MS: u64 = 30 * DAY_MS;

type RefusalOr<T = ()> = Result<T, Refusal>;

#[derive(Default)]
pub(crate) struct Access {
    pub(crate) queues: Vec<Queue>,
    /// In order of creation.
    waitlists: Vec<Waitlist>,
    pub(crate) draws: Vec<Draw>,
    /// The number of lists ever created, which is the id of the next one.
    pub(crate) created_count: AccessListId,
    /// The events that the lists have emitted since the model was last compared with the engine.
    pub(crate) events: Vec<AccessEvent>,
}

impl Access {
    fn next_id(&mut self) -> AccessListId {
        self.created_count += 1;
        self.created_count - 1
    }
}

/// A buyer's turn in a queue or on a waitlist, earliest first. The last field of each variant counts the
/// buyers who joined the list earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ServeOrder {
    /// Admitted by an operator.
    Presale(u32),
    /// Joined before the queue opened, and is not shuffled yet.
    Unshuffled(u32),
    /// The first field is the random position from the shuffle.
    Shuffled(u32, u32),
    AfterOpening(u32),
    /// On a product's waitlist, but has no place in a queue. Such buyers are served last.
    WaitlistOnly(u32),
}

fn list_conflict(conflict: AccessConflict) -> Refusal {
    Refusal::Conflict(ConflictingStatus::Access(conflict))
}

fn invalid_list_field(field: AccessField) -> Refusal {
    Refusal::Invalid(InvalidField::Access(field))
}

fn require(condition: bool, refusal: Refusal) -> RefusalOr {
    if condition { Ok(()) } else { Err(refusal) }
}

fn highest_precedence_refusal(check: impl FnOnce(&mut Refusals)) -> RefusalOr {
    let mut refusals = Refusals::default();
    check(&mut refusals);
    refusals.highest_precedence().map_or(Ok(()), Err)
}

fn count_u32<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).expect("the lists are short")
}

fn entry_view_with_status(status: EntryStatus) -> EntryView {
    EntryView {
        status,
        entries_ahead: None,
        expires_at: None,
        product_and_quantity: None,
        reservation: None,
        ticket: None,
        queue: None,
    }
}

impl ModelShard {
    pub(crate) fn check_access_command(&self, command: &AccessCommand) -> RefusalOr {
        match command {
            AccessCommand::SetMode { group, mode, force } => self.check_set_mode(group, mode, *force),
            AccessCommand::ChangeQueue(group, patch) => self.patched_queue_settings(group, patch).map(drop),
            AccessCommand::Admit { group, buyers, expires_at } => {
                self.check_presale(group, buyers, *expires_at)
            }
            AccessCommand::ClearWaitlist(product) => {
                require(self.products.contains_key(product), Refusal::NotFound)?;
                highest_precedence_refusal(|refusals| self.check_not_frozen(product, refusals))
            }
            AccessCommand::Join(buyer, _) if buyer.is_erased() => Err(Refusal::Invalid(InvalidField::Buyer)),
            AccessCommand::Join(buyer, JoinRequest::Queue(group)) => self.check_join_queue(group, buyer),
            AccessCommand::Join(buyer, JoinRequest::Waitlist { product, quantity }) => {
                self.check_join_waitlist(product, buyer, *quantity)
            }
            AccessCommand::Join(buyer, JoinRequest::Draw { product, quantity, .. }) => {
                self.check_enter_draw(product, buyer, *quantity)
            }
            AccessCommand::Leave(buyer, list) => {
                let entry = self.entry(list, buyer)?;
                match list {
                    AccessListName::Queue(_) => Ok(()),
                    AccessListName::Waitlist(_) => self.check_leave_waitlist(&entry),
                    AccessListName::Draw(group) => self.check_entries_open(group),
                }
            }
            AccessCommand::Gate(..) => unreachable!("gates have their own model"),
            AccessCommand::ExcludeEntrants { .. } => unreachable!("exclusions have their own model"),
            AccessCommand::Shuffle { queue, .. } => self.check_shuffle(*queue),
            AccessCommand::CommitDraw { draw, .. } => self.check_commit_draw(*draw),
            AccessCommand::RevealDraw { draw, .. } => self.check_reveal_draw(*draw),
            AccessCommand::AllocateDraw { draw, start, entries } => {
                self.check_allocate_draw(*draw, *start, entries)
            }
        }
    }

    /// Executes a command, then serves the buyers whose turn has come. The result shows the state after both.
    pub(crate) fn execute_access_command(&mut self, command: &AccessCommand) -> CommandSuccess {
        let group = match command {
            AccessCommand::SetMode { group, mode, .. } => {
                self.set_mode(group, mode);
                group.clone()
            }
            AccessCommand::ChangeQueue(group, patch) => {
                self.set_queue_settings(
                    group,
                    self.patched_queue_settings(group, patch).expect("it was validated"),
                );
                group.clone()
            }
            AccessCommand::Admit { group, buyers, expires_at } => {
                buyers.iter().for_each(|buyer| self.admit_to_presale(group, buyer, *expires_at));
                group.clone()
            }
            AccessCommand::ClearWaitlist(product) => {
                self.access.waitlists.retain(|list| list.product != *product);
                return CommandSuccess::NoResponse;
            }
            AccessCommand::Join(buyer, request) => return self.join(buyer, request),
            AccessCommand::Leave(buyer, list) => {
                match list {
                    AccessListName::Queue(group) => self.leave_queue(group, buyer),
                    AccessListName::Waitlist(product) => self.leave_waitlist(product, buyer),
                    AccessListName::Draw(group) => self.leave_draw(group, buyer),
                }
                return CommandSuccess::NoResponse;
            }
            AccessCommand::Gate(..) => unreachable!("gates have their own model"),
            AccessCommand::ExcludeEntrants { .. } => unreachable!("exclusions have their own model"),
            AccessCommand::Shuffle { queue, seed } => {
                self.shuffle(*queue, *seed);
                return CommandSuccess::NoResponse;
            }
            AccessCommand::CommitDraw { draw, commitment } => self.commit_draw(*draw, *commitment),
            AccessCommand::RevealDraw { draw, signature } => self.reveal_draw(*draw, *signature),
            AccessCommand::AllocateDraw { draw, entries, .. } => self.allocate_draw(*draw, entries),
        };
        self.advance_access();
        CommandSuccess::Access(Box::new(self.access_view(&group).expect("existence was checked earlier")))
    }

    fn join(&mut self, buyer: &BuyerId, request: &JoinRequest) -> CommandSuccess {
        let list = match request {
            JoinRequest::Queue(group) => {
                self.join_queue(group, buyer);
                AccessListName::Queue(group.clone())
            }
            JoinRequest::Waitlist { product, quantity } => {
                self.join_waitlist(product, buyer, *quantity);
                AccessListName::Waitlist(product.clone())
            }
            JoinRequest::Draw { product, quantity, ticket } => {
                self.enter_draw(product, buyer, *quantity, *ticket);
                AccessListName::Draw(parse_valid(product.group()))
            }
        };
        self.advance_access();
        CommandSuccess::Entry(Box::new(self.entry(&list, buyer).expect("the buyer has just joined")))
    }

    /// Serves all buyers whose turn has come, and advances the draws. Waitlists go first, so that a queue
    /// sees only the units that the waitlists leave.
    pub(crate) fn advance_access(&mut self) {
        self.advance_waitlists();
        self.advance_queues();
        if !self.is_paused {
            self.advance_draws();
        }
    }

    fn running_draws(&self) -> impl Iterator<Item = &Draw> {
        self.access.draws.iter().filter(|_| !self.is_paused)
    }

    /// Returns the times at which a list changes without a command.
    pub(crate) fn list_deadlines(&self) -> impl Iterator<Item = UnixMillis> {
        let queues = self.access.queues.iter().flat_map(|queue| self.queue_deadlines(queue));
        queues.chain(self.running_draws().flat_map(Draw::deadlines)).filter(|&at| at > self.now)
    }

    /// Returns the queue shuffles and draws that the shard's leader must advance, oldest list first.
    pub(crate) fn access_tasks(&self) -> Vec<AccessTask> {
        let shuffles = self.access.queues.iter().filter(|queue| self.check_shuffle(queue.id).is_ok());
        let shuffles = shuffles
            .map(|queue| (queue.id, AccessTask::Shuffle { queue: queue.id, group: queue.group.clone() }));
        let draws = self.running_draws().filter(|draw| draw.freezes_products());
        let draws = draws.map(|draw| (draw.id, AccessTask::Draw(Box::new(draw.view()))));
        let mut tasks: Vec<_> = shuffles.chain(draws).collect();
        tasks.sort_by_key(|&(id, _)| id);
        tasks.into_iter().map(|(_, task)| task).collect()
    }

    pub(crate) fn access_view(&self, group: &GroupId) -> RefusalOr<AccessView> {
        self.check_group_exists(group)?;
        Ok(AccessView {
            group: group.clone(),
            mode: self.access_mode(group),
            queue: self.queue(group).map(|queue| self.queue_view(queue)),
            draw: self.draw(group).map(Draw::view),
            waitlisted_count: self.waitlisted_count(group),
        })
    }

    pub(crate) fn has_access_lists(&self, group: &str) -> bool {
        self.queue(group).is_some()
            || self.draw(group).is_some()
            || self.access.waitlists.iter().any(|list| list.product.group() == group)
    }

    pub(crate) fn entry(&self, list: &AccessListName, buyer: &BuyerId) -> RefusalOr<EntryView> {
        let entry = match list {
            AccessListName::Queue(group) => self.queue_entry_view(self.require_queue(group)?, buyer),
            AccessListName::Waitlist(product) => self.waitlist_entry_view(product, buyer),
            AccessListName::Draw(group) => {
                self.check_group_exists(group)?;
                self.draw_entry_view(self.draw(group).ok_or_else(|| self.wrong_mode_refusal(group))?, buyer)
            }
        };
        entry.ok_or(Refusal::NotFound)
    }

    /// Returns the list and the buyer of every entry.
    pub(crate) fn entries(&self) -> Vec<(AccessListName, BuyerId)> {
        let Access { queues, waitlists, draws, .. } = &self.access;
        let queue_entries = queues.iter().flat_map(Queue::buyers);
        queue_entries
            .chain(waitlists.iter().flat_map(Waitlist::buyers))
            .chain(draws.iter().flat_map(Draw::buyers))
            .collect()
    }

    /// Adds a refusal if the product is sold by queue or draw and the buyer has not been admitted.
    pub(crate) fn check_admitted(&self, product: &ProductId, buyer: &BuyerId, refusals: &mut Refusals) {
        let mode = self.access_mode(product.group());
        let status = self.queue(product.group()).and_then(|queue| queue.status_of(buyer));
        refusals.add_if(
            mode != AccessModeKind::Open && status != Some(EntryStatus::Admitted),
            Refusal::NotAdmitted(mode),
        );
    }

    /// Returns whether the buyer is admitted, or is waiting in a list whose sale has not ended.
    pub(crate) fn is_waiting_or_admitted(&self, buyer: &BuyerId) -> bool {
        let entries = self.entries().into_iter().filter(|(_, owner)| owner == buyer);
        entries.filter_map(|(list, _)| self.entry(&list, buyer).ok()).any(|entry| {
            let has_ended = entry.queue.is_some_and(|queue| queue.state == QueueState::Ended);
            entry.status == EntryStatus::Admitted || (entry.status == EntryStatus::Waiting && !has_ended)
        })
    }

    pub(crate) fn erase_entries(&mut self, buyer: &BuyerId) {
        for (list, _) in self.entries().into_iter().filter(|(_, owner)| owner == buyer) {
            match list {
                AccessListName::Queue(group) => self.leave_queue(&group, buyer),
                AccessListName::Waitlist(product) => self.leave_waitlist(&product, buyer),
                AccessListName::Draw(group) => self.anonymize_draw_entry(&group, buyer),
            }
            self.edge_cases.push("erasure changes an entry".into());
        }
    }

    /// Updates the access list entries of the buyer whose reservation has just been paid, cancelled or
    /// expired.
    pub(crate) fn end_entries_of_hold(&mut self, id: ReservationId) {
        self.end_offer(id);
        let hold = &self.reservations[&id];
        if hold.status == ReservationStatus::Paid {
            let (product, buyer) = (hold.product.clone(), hold.buyer.clone());
            self.finish_queue_entry(&product, &buyer, EntryStatus::Admitted);
        }
    }

    fn access_mode(&self, group: &str) -> AccessModeKind {
        match (self.queue(group), self.draw(group)) {
            (Some(_), _) => AccessModeKind::Queue,
            (_, Some(draw)) if draw.is_current_mode => AccessModeKind::Draw,
            _ => AccessModeKind::Open,
        }
    }

    fn wrong_mode_refusal(&self, group: &str) -> Refusal {
        list_conflict(AccessConflict::Mode(self.access_mode(group)))
    }

    fn check_group_exists(&self, group: &str) -> RefusalOr {
        require(self.products.keys().any(|product| product.group() == group), Refusal::NotFound)
    }

    fn check_product_and_quantity(&self, product: &ProductId, quantity: u32) -> RefusalOr {
        require((1..=1_000_000).contains(&quantity), Refusal::Invalid(InvalidField::Quantity))?;
        require(self.products.contains_key(product), Refusal::NotFound)
    }

    fn check_can_buy(&self, product: &ProductId, buyer: &BuyerId, quantity: u32) -> RefusalOr {
        require(self.sale_ended_at(product).is_none(), Refusal::SaleEnded)?;
        highest_precedence_refusal(|refusals| self.check_buyer_limits(product, buyer, quantity, refusals))
    }

    fn is_on_sale(&self, product: &ProductId) -> bool {
        highest_precedence_refusal(|refusals| self.check_sale_window(product, refusals)).is_ok()
    }

    /// Returns when the product was archived or closed.
    fn sale_ended_at(&self, product: &ProductId) -> Option<UnixMillis> {
        let product = &self.products[product];
        product.archived_at.or(product.terms.closes_at.filter(|&at| at <= self.now))
    }

    /// Returns the reservation's expiry time, or `None` if it is no longer held or being paid.
    fn hold_expires_at(&self, id: Option<ReservationId>) -> Option<UnixMillis> {
        self.reservations.get(&id?).filter(|hold| hold.status.is_live()).map(|hold| hold.expires_at)
    }

    /// Reserves units for a buyer whom a waitlist serves or who won a draw. Uses the reservation and order
    /// ids that the engine generated. If the engine made no such reservation, the test fails later, when it
    /// compares the model's events with the engine's.
    fn reserve_for_entry(
        &mut self,
        (product, quantity): (&ProductId, u32),
        buyer: &BuyerId,
        duration: Option<DurationMillis>,
    ) -> ReservationId {
        let mut reserve = Reserve { quantity, ..reserve_one_unit(0, product, buyer) };
        for payload in &self.engine_events {
            if let EventPayload::Reservation(hold) = payload
                && (&hold.product, &hold.buyer) == (product, buyer)
                && !self.reservations.contains_key(&hold.id)
            {
                (reserve.reservation, reserve.order) = (hold.id, hold.order.unwrap_or_default());
            }
        }
        self.reserve(&reserve, false);
        let product = &self.products[product];
        let duration = duration.or(product.details.offer_duration).unwrap_or(product.terms.hold_duration);
        let hold = self.reservations.get_mut(&reserve.reservation).expect("it was just created");
        if hold.status.is_live() {
            hold.expires_at = add_millis(self.now, duration.0.min(hold_ms_max(product.terms.payment_mode)));
        }
        reserve.reservation
    }

    fn publish_entry_event(&mut self, list: AccessListName, buyer: &BuyerId) {
        let entry = self.entry(&list, buyer).expect("the entry has just changed");
        self.access.events.push(AccessEvent { list, buyer: buyer.clone(), entry });
    }
}
