//! The model of queues, waitlists and draws (lotteries), which control buyers' access to stock. Each is a
//! list of entries in the order in which they are served, so a buyer's position is an index, and the entry to
//! serve is found by a scan from the front.

mod draw;
mod mode;
mod queue;
mod waitlist;

use draw::Draw;
use engine::access::{
    AccessCommand, AccessConflict, AccessEvent, AccessField, AccessTask, AccessView, EntryStatus, EntryView,
    JoinRequest, ListId, ListName, ModeKind, QueueState,
};
use engine::command::Reserve;
use engine::view::ReservationStatus;
use engine::{
    BuyerId, ConflictState, Done, EventPayload, Field, GroupId, LogDuration, LogTime, ProductId, Refusal,
    ReservationId,
};
use queue::Queue;
use waitlist::Waitlist;

use super::products::longest_hold;
use super::records::{DAY, add_millis};
use super::refusals::Refusals;
use super::shop::Shop;
use crate::fixtures::{one_unit, text};

/// Retention period of a finished draw, and of entries that are still waiting after a sale has ended or a
/// queue's group has sold out.
const LIST_RETENTION: u64 = 30 * DAY;

type Checked<T = ()> = Result<T, Refusal>;

#[derive(Default)]
pub(crate) struct Lists {
    pub(crate) queues: Vec<Queue>,
    /// In order of creation.
    waitlists: Vec<Waitlist>,
    pub(crate) draws: Vec<Draw>,
    /// The number of lists ever created, which is the id of the next one.
    pub(crate) created: ListId,
    /// The admissions, offers, wins and losses since the last comparison.
    pub(crate) events: Vec<AccessEvent>,
}

impl Lists {
    fn next_id(&mut self) -> ListId {
        self.created += 1;
        self.created - 1
    }
}

/// A buyer's turn in a queue or on a waitlist, earliest first. The last field of each variant is the number
/// of earlier joins of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// Admitted by an operator.
    Presale(u32),
    /// Joined before the queue opened, and is not shuffled yet.
    Unshuffled(u32),
    /// The first field is the random position from the shuffle.
    Shuffled(u32, u32),
    AfterOpening(u32),
    /// On a waitlist, without a turn in the queue.
    Last(u32),
}

fn conflict(conflict: AccessConflict) -> Refusal {
    Refusal::Conflict(ConflictState::Access(conflict))
}

fn invalid(field: AccessField) -> Refusal {
    Refusal::Invalid(Field::Access(field))
}

fn require(condition: bool, refusal: Refusal) -> Checked {
    if condition { Ok(()) } else { Err(refusal) }
}

fn first_refusal(check: impl FnOnce(&mut Refusals)) -> Checked {
    let mut refusals = Refusals::default();
    check(&mut refusals);
    refusals.first().map_or(Ok(()), Err)
}

fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).expect("the lists are short")
}

fn entry_view(status: EntryStatus) -> EntryView {
    EntryView {
        status,
        ahead: None,
        expires_at: None,
        units: None,
        reservation: None,
        ticket: None,
        queue: None,
    }
}

impl Shop {
    pub(crate) fn check_access(&self, command: &AccessCommand) -> Checked {
        match command {
            AccessCommand::SetMode { group, mode, force } => self.check_set_mode(group, mode, *force),
            AccessCommand::ChangeQueue(group, patch) => self.patched_settings(group, patch).map(drop),
            AccessCommand::Admit { group, buyers, expires_at } => {
                self.check_presale(group, buyers, *expires_at)
            }
            AccessCommand::ClearWaitlist(product) => {
                require(self.products.contains_key(product), Refusal::NotFound)?;
                first_refusal(|refusals| self.check_not_frozen(product, refusals))
            }
            AccessCommand::Join(buyer, _) if buyer.is_erased() => Err(Refusal::Invalid(Field::Buyer)),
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
                    ListName::Queue(_) => Ok(()),
                    ListName::Waitlist(_) => self.check_decline(&entry),
                    ListName::Draw(group) => self.check_entries_open(group),
                }
            }
            AccessCommand::Shuffle { queue, .. } => self.check_shuffle(*queue),
            AccessCommand::CommitDraw { draw, .. } => self.check_commit(*draw),
            AccessCommand::RevealDraw { draw, .. } => self.check_reveal(*draw),
            AccessCommand::AllocateDraw { draw, start, entries } => {
                self.check_allocate(*draw, *start, entries)
            }
        }
    }

    /// Executes a command. Its result includes the admissions and offers that it causes.
    pub(crate) fn access(&mut self, command: &AccessCommand) -> Done {
        let group = match command {
            AccessCommand::SetMode { group, mode, .. } => {
                self.set_mode(group, mode);
                group.clone()
            }
            AccessCommand::ChangeQueue(group, patch) => {
                self.set_queue_settings(
                    group,
                    self.patched_settings(group, patch).expect("it was validated"),
                );
                group.clone()
            }
            AccessCommand::Admit { group, buyers, expires_at } => {
                buyers.iter().for_each(|buyer| self.admit_to_presale(group, buyer, *expires_at));
                group.clone()
            }
            AccessCommand::ClearWaitlist(product) => {
                self.lists.waitlists.retain(|list| list.product != *product);
                return Done::Internal;
            }
            AccessCommand::Join(buyer, request) => return self.join(buyer, request),
            AccessCommand::Leave(buyer, list) => {
                match list {
                    ListName::Queue(group) => self.leave_queue(group, buyer),
                    ListName::Waitlist(product) => self.leave_waitlist(product, buyer),
                    ListName::Draw(group) => self.withdraw(group, buyer),
                }
                return Done::Internal;
            }
            AccessCommand::Shuffle { queue, seed } => {
                self.shuffle(*queue, *seed);
                return Done::Internal;
            }
            AccessCommand::CommitDraw { draw, commitment } => self.commit(*draw, *commitment),
            AccessCommand::RevealDraw { draw, signature } => self.reveal(*draw, *signature),
            AccessCommand::AllocateDraw { draw, entries, .. } => self.allocate(*draw, entries),
        };
        self.serve_lists();
        Done::Access(Box::new(self.access_view(&group).expect("existence was checked earlier")))
    }

    fn join(&mut self, buyer: &BuyerId, request: &JoinRequest) -> Done {
        let list = match request {
            JoinRequest::Queue(group) => {
                self.join_queue(group, buyer);
                ListName::Queue(group.clone())
            }
            JoinRequest::Waitlist { product, quantity } => {
                self.join_waitlist(product, buyer, *quantity);
                ListName::Waitlist(product.clone())
            }
            JoinRequest::Draw { product, quantity, ticket } => {
                self.enter_draw(product, buyer, *quantity, *ticket);
                ListName::Draw(text(product.group()))
            }
        };
        self.serve_lists();
        Done::Entry(Box::new(self.entry(&list, buyer).expect("the buyer has just joined")))
    }

    /// Makes all offers, admissions and draw phase changes that are due. Waitlists go first, so that a queue
    /// sees only the units that they leave.
    pub(crate) fn serve_lists(&mut self) {
        self.serve_waitlists();
        self.serve_queues();
        self.advance_draws();
    }

    /// Returns the times at which a list changes without a command.
    pub(crate) fn list_deadlines(&self) -> impl Iterator<Item = LogTime> {
        let queues = self.lists.queues.iter().flat_map(|queue| self.queue_deadlines(queue));
        queues.chain(self.lists.draws.iter().flat_map(Draw::deadlines)).filter(|&at| at > self.now)
    }

    /// Returns the work that waits for the leader, oldest list first.
    pub(crate) fn access_tasks(&self) -> Vec<AccessTask> {
        let shuffles = self.lists.queues.iter().filter(|queue| self.check_shuffle(queue.id).is_ok());
        let shuffles = shuffles
            .map(|queue| (queue.id, AccessTask::Shuffle { queue: queue.id, group: queue.group.clone() }));
        let draws = self.lists.draws.iter().filter(|draw| draw.is_frozen());
        let draws = draws.map(|draw| (draw.id, AccessTask::Draw(Box::new(draw.view()))));
        let mut tasks: Vec<_> = shuffles.chain(draws).collect();
        tasks.sort_by_key(|&(id, _)| id);
        tasks.into_iter().map(|(_, task)| task).collect()
    }

    pub(crate) fn access_view(&self, group: &GroupId) -> Checked<AccessView> {
        self.check_group_exists(group)?;
        Ok(AccessView {
            group: group.clone(),
            mode: self.mode(group),
            queue: self.queue(group).map(|queue| self.queue_view(queue)),
            draw: self.draw(group).map(Draw::view),
            waitlisted: self.waitlisted(group),
        })
    }

    pub(crate) fn has_lists(&self, group: &str) -> bool {
        self.queue(group).is_some()
            || self.draw(group).is_some()
            || self.lists.waitlists.iter().any(|list| list.product.group() == group)
    }

    pub(crate) fn entry(&self, list: &ListName, buyer: &BuyerId) -> Checked<EntryView> {
        let entry = match list {
            ListName::Queue(group) => self.place_view(self.require_queue(group)?, buyer),
            ListName::Waitlist(product) => self.waitlist_entry_view(product, buyer),
            ListName::Draw(group) => {
                self.check_group_exists(group)?;
                self.draw_entry_view(self.draw(group).ok_or_else(|| self.wrong_mode(group))?, buyer)
            }
        };
        entry.ok_or(Refusal::NotFound)
    }

    /// Returns the list and the buyer of every entry.
    pub(crate) fn entries(&self) -> Vec<(ListName, BuyerId)> {
        let Lists { queues, waitlists, draws, .. } = &self.lists;
        let places = queues.iter().flat_map(Queue::buyers);
        places
            .chain(waitlists.iter().flat_map(Waitlist::buyers))
            .chain(draws.iter().flat_map(Draw::buyers))
            .collect()
    }

    /// Refuses a buyer who may not take units under the mode of the product's group.
    pub(crate) fn check_admitted(&self, product: &ProductId, buyer: &BuyerId, refusals: &mut Refusals) {
        let mode = self.mode(product.group());
        let status = self.queue(product.group()).and_then(|queue| queue.status_of(buyer));
        refusals.add_if(
            mode != ModeKind::Open && status != Some(EntryStatus::Admitted),
            Refusal::NotAdmitted(mode),
        );
    }

    /// Returns whether one of the buyer's entries can still lead to units.
    pub(crate) fn is_waiting(&self, buyer: &BuyerId) -> bool {
        let entries = self.entries().into_iter().filter(|(_, owner)| owner == buyer);
        entries.filter_map(|(list, _)| self.entry(&list, buyer).ok()).any(|entry| {
            let has_ended = entry.queue.is_some_and(|queue| queue.state == QueueState::Ended);
            entry.status == EntryStatus::Admitted || (entry.status == EntryStatus::Waiting && !has_ended)
        })
    }

    pub(crate) fn erase_entries(&mut self, buyer: &BuyerId) {
        for (list, _) in self.entries().into_iter().filter(|(_, owner)| owner == buyer) {
            match list {
                ListName::Queue(group) => self.leave_queue(&group, buyer),
                ListName::Waitlist(product) => self.leave_waitlist(&product, buyer),
                ListName::Draw(group) => self.anonymize_draw_entry(&group, buyer),
            }
            self.edge_cases.push("erasure changes an entry".into());
        }
    }

    /// Updates the entries of a buyer whose hold has just ended.
    pub(crate) fn end_entries_of_hold(&mut self, id: ReservationId) {
        self.end_offer(id);
        let hold = &self.reservations[&id];
        if hold.status == ReservationStatus::Paid {
            let (product, buyer) = (hold.product.clone(), hold.buyer.clone());
            self.finish_place(&product, &buyer, EntryStatus::Admitted);
        }
    }

    fn mode(&self, group: &str) -> ModeKind {
        match (self.queue(group), self.draw(group)) {
            (Some(_), _) => ModeKind::Queue,
            (_, Some(draw)) if draw.is_enforced => ModeKind::Draw,
            _ => ModeKind::Open,
        }
    }

    fn wrong_mode(&self, group: &str) -> Refusal {
        conflict(AccessConflict::Mode(self.mode(group)))
    }

    fn check_group_exists(&self, group: &str) -> Checked {
        require(self.products.keys().any(|product| product.group() == group), Refusal::NotFound)
    }

    fn check_wanted_units(&self, product: &ProductId, quantity: u32) -> Checked {
        require((1..=1_000_000).contains(&quantity), Refusal::Invalid(Field::Quantity))?;
        require(self.products.contains_key(product), Refusal::NotFound)
    }

    fn check_can_buy(&self, product: &ProductId, buyer: &BuyerId, quantity: u32) -> Checked {
        require(self.sale_end(product).is_none(), Refusal::SaleEnded)?;
        first_refusal(|refusals| self.check_limits(product, buyer, quantity, refusals))
    }

    fn is_on_sale(&self, product: &ProductId) -> bool {
        first_refusal(|refusals| self.check_window(product, refusals)).is_ok()
    }

    /// Returns when the product was archived or closed.
    fn sale_end(&self, product: &ProductId) -> Option<LogTime> {
        let product = &self.products[product];
        product.archived_at.or(product.terms.closes_at.filter(|&at| at <= self.now))
    }

    /// Returns the end of a hold while it is live.
    fn hold_end(&self, id: Option<ReservationId>) -> Option<LogTime> {
        self.reservations.get(&id?).filter(|hold| hold.status.is_live()).map(|hold| hold.expires_at)
    }

    /// Reserves units for an offer or a win, under the reservation and order ids that the engine generated.
    /// If the engine made no such reservation, the comparison of the events fails.
    fn grant(
        &mut self,
        (product, quantity): (&ProductId, u32),
        buyer: &BuyerId,
        duration: Option<LogDuration>,
    ) -> ReservationId {
        let mut reserve = Reserve { quantity, ..one_unit(0, product, buyer) };
        for payload in &self.published {
            if let EventPayload::Reservation(hold) = payload
                && (&hold.product, &hold.buyer) == (product, buyer)
                && !self.reservations.contains_key(&hold.id)
            {
                (reserve.reservation, reserve.order) = (hold.id, hold.order.unwrap_or_default());
            }
        }
        self.reserve(&reserve, false);
        let product = &self.products[product];
        let duration = duration.or(product.details.offer).unwrap_or(product.terms.hold);
        let hold = self.reservations.get_mut(&reserve.reservation).expect("it was just created");
        if hold.status.is_live() {
            hold.expires_at = add_millis(self.now, duration.0.min(longest_hold(product.terms.payment)));
        }
        reserve.reservation
    }

    fn publish(&mut self, list: ListName, buyer: &BuyerId) {
        let entry = self.entry(&list, buyer).expect("the entry has just changed");
        self.lists.events.push(AccessEvent { list, buyer: buyer.clone(), entry });
    }
}
