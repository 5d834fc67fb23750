//! Models the queue, waitlists and draw of one product group, and checks the shard against the model. The
//! model is built from the successful commands and the events.

use std::collections::BTreeMap;

use draw::LocalRandomnessBeacon;
use engine::access::{
    AccessCommand, AccessEvent, AccessListName, AccessMode, EntryStatus, JoinRequest, QueueState,
};
use engine::view::{ProductView, ReservationStatus, ReservationView};
use engine::{BuyerId, GroupId, ProductId, ProductStatus, Shard, UnixMillis};

use super::draw::DrawModel;
use super::entry_status_in_shard;
use super::list::{EntryRank, ExpectedAccessList, ExpectedEntry};
use super::queue::QueueModel;

const BYPASS_VIOLATION: &str = "the waitlist let a buyer bypass the queue or the draw";

#[derive(Debug)]
pub(super) struct ProductGroupModel {
    id: GroupId,
    pub(super) queue: Option<QueueModel>,
    /// The latest draw. A finished draw is kept after the product group switches to another [`AccessMode`].
    draw: Option<DrawModel>,
    is_in_draw_mode: bool,
    /// One waitlist for every product of the group.
    pub(super) waitlists: BTreeMap<ProductId, ExpectedAccessList>,
    /// The last sequence number that was assigned to an [`EntryRank`].
    last_rank_number: u64,
}

impl ProductGroupModel {
    pub(super) fn new(id: GroupId) -> ProductGroupModel {
        let waitlists = BTreeMap::new();
        ProductGroupModel {
            id,
            queue: None,
            draw: None,
            is_in_draw_mode: false,
            waitlists,
            last_rank_number: 0,
        }
    }

    pub(super) fn lists(&mut self) -> impl Iterator<Item = (AccessListName, &mut ExpectedAccessList)> {
        let queue =
            self.queue.as_mut().map(|queue| (AccessListName::Queue(self.id.clone()), &mut queue.places));
        let draw = self.draw.as_mut().map(|draw| (AccessListName::Draw(self.id.clone()), &mut draw.entries));
        let waitlists =
            self.waitlists.iter_mut().map(|(id, list)| (AccessListName::Waitlist(id.clone()), list));
        queue.into_iter().chain(draw).chain(waitlists)
    }

    pub(super) fn erase(&mut self, buyer: &BuyerId) {
        for (_, list) in self.lists() {
            list.entries.remove(buyer);
        }
        if let Some(draw) = &mut self.draw {
            draw.excluded.remove(buyer);
        }
    }

    fn require_queue(&mut self) -> Result<&mut QueueModel, &'static str> {
        self.queue.as_mut().ok_or("the group has no queue")
    }

    fn require_draw(&mut self) -> Result<&mut DrawModel, &'static str> {
        self.draw.as_mut().ok_or("the group has no draw")
    }

    fn waitlist(&mut self, product: &ProductId) -> &mut ExpectedAccessList {
        self.waitlists.entry(product.clone()).or_default()
    }

    fn next_rank_number(&mut self) -> u64 {
        self.last_rank_number += 1;
        self.last_rank_number
    }

    fn has_undecided_draw(&self) -> bool {
        self.draw.as_ref().is_some_and(|draw| !draw.is_done())
    }

    fn products(&self, shard: &Shard) -> impl Iterator<Item = ProductView> {
        self.waitlists.keys().filter_map(|id| shard.product(id))
    }

    /// Applies a command that succeeded. `shard` has already executed it.
    pub(super) fn on_command(
        &mut self,
        command: &AccessCommand,
        shard: &Shard,
        randomness_beacon: &LocalRandomnessBeacon,
    ) -> Result<(), String> {
        let now = shard.now();
        match command {
            AccessCommand::SetMode { mode, force, .. } => self.set_mode(mode, *force, shard)?,
            AccessCommand::ChangeQueue(_, patch) => self.require_queue()?.apply_patch(patch),
            AccessCommand::Admit { buyers, expires_at, .. } => {
                for buyer in buyers {
                    let rank_number = self.next_rank_number();
                    self.require_queue()?.admit_by_operator(buyer, *expires_at, shard, rank_number);
                }
            }
            AccessCommand::ExcludeEntrants { buyers, .. } => self.require_draw()?.exclude(buyers, now)?,
            AccessCommand::ClearWaitlist(product) => self.waitlist(product).entries.clear(),
            AccessCommand::Join(buyer, request) => self.join(buyer, request, shard)?,
            AccessCommand::Leave(buyer, name) => {
                if let AccessListName::Draw(_) = name {
                    self.require_draw()?.check_open(now)?;
                }
                let list = self.lists().find(|(other, _)| other == name);
                list.and_then(|(_, list)| list.entries.remove(buyer)).ok_or("the buyer had no entry")?;
            }
            AccessCommand::Shuffle { .. } => self.require_queue()?.shuffle(now)?,
            AccessCommand::CommitDraw { commitment, .. } => {
                let id = self.id.clone();
                self.require_draw()?.on_commitment(&id, *commitment)?;
            }
            AccessCommand::RevealDraw { signature, .. } => {
                self.require_draw()?.on_beacon_signature(randomness_beacon, *signature)?
            }
            AccessCommand::AllocateDraw { .. } | AccessCommand::Gate(..) => {}
        }
        Ok(())
    }

    fn set_mode(&mut self, mode: &AccessMode, force: bool, shard: &Shard) -> Result<(), String> {
        let now = shard.now();
        match (mode, &mut self.queue, &mut self.draw) {
            (AccessMode::Queue(new), Some(queue), _)
                if queue.is_before_opening(now) || new.opens_at <= Some(now) =>
            {
                queue.settings = new.clone();
                return Ok(());
            }
            (AccessMode::Draw(new), _, Some(draw))
                if self.is_in_draw_mode
                    && new.closes_at == draw.settings.closes_at
                    && new.beacon_round == draw.settings.beacon_round
                    && (draw.settings.opens_at > Some(now) || new.opens_at <= Some(now)) =>
            {
                if new.offer_duration != draw.settings.offer_duration
                    && now >= new.closes_at
                    && !draw.is_done()
                {
                    return Err("the winners' time to pay changed during the draw".to_owned());
                }
                draw.settings = new.clone();
                return Ok(());
            }
            (AccessMode::Draw(new), _, Some(draw))
                if shard.state_machine_version() >= 3
                    && draw.check_open(now).is_ok()
                    && new.opens_at <= Some(now)
                    && new.closes_at > draw.settings.closes_at =>
            {
                draw.settings = new.clone();
                return Ok(());
            }
            (_, _, Some(draw))
                if draw.settings.beacon_round.due_at <= now && draw.entries.waiting_entries().count() > 0 =>
            {
                return Err("the draw was cancelled after its round was due".to_owned());
            }
            _ => {}
        }
        let count_waiting = |group: &mut ProductGroupModel| {
            group.lists().map(|(_, list)| list.waiting_entries().count()).sum()
        };
        let waiting_before: usize = count_waiting(self);
        (self.queue, self.is_in_draw_mode) = (None, matches!(mode, AccessMode::Draw(_)));
        self.draw.take_if(|draw| !draw.is_done());
        match mode {
            AccessMode::Open => {}
            AccessMode::Queue(settings) => self.queue = Some(QueueModel::new(settings.clone())),
            AccessMode::Draw(settings) => self.draw = Some(DrawModel::new(settings.clone())),
        }
        if *mode != AccessMode::Open {
            self.waitlists.values_mut().for_each(|list| list.entries.clear());
        }
        if force || count_waiting(self) == waiting_before {
            Ok(())
        } else {
            Err("waiting buyers were discarded without force".to_owned())
        }
    }

    fn join(&mut self, buyer: &BuyerId, request: &JoinRequest, shard: &Shard) -> Result<(), String> {
        let (now, rank_number) = (shard.now(), self.next_rank_number());
        match request {
            JoinRequest::Queue(_) => self.require_queue()?.join(buyer, now, rank_number),
            JoinRequest::Waitlist { product, quantity } => {
                let status = self.waitlist(product).status_of(buyer);
                if !matches!(status, Some(EntryStatus::Waiting | EntryStatus::Offered)) {
                    let rank = self
                        .waitlist_rank(buyer, product, shard)?
                        .unwrap_or(EntryRank::WithoutQueueEntry(rank_number));
                    let entry = ExpectedEntry::waiting(rank, now, Some((product.clone(), *quantity)));
                    self.waitlist(product).entries.insert(buyer.clone(), entry);
                } else if let Some(entry) = self.waitlist(product).entries.get_mut(buyer) {
                    if entry.quantity() < u64::from(*quantity) {
                        return Err(format!("{buyer} raised the quantity of a waitlist entry"));
                    }
                    entry.product_and_quantity = Some((product.clone(), *quantity));
                }
            }
            JoinRequest::Draw { product, quantity, ticket } => {
                let draw = self.require_draw()?;
                if draw.excluded.contains(buyer) {
                    return Err(format!("{buyer} entered again after an exclusion"));
                }
                if draw.entries.status_of(buyer).is_none() {
                    draw.check_open(now)?;
                    let entry =
                        ExpectedEntry::waiting(EntryRank::Random, now, Some((product.clone(), *quantity)));
                    draw.entries
                        .entries
                        .insert(buyer.clone(), ExpectedEntry { draw_ticket: Some(*ticket), ..entry });
                }
            }
        }
        Ok(())
    }

    /// Returns the queue rank that a buyer keeps on joining the waitlist, if any. Fails if joining would let
    /// the buyer bypass the queue or the draw.
    fn waitlist_rank(
        &self,
        buyer: &BuyerId,
        product: &ProductId,
        shard: &Shard,
    ) -> Result<Option<EntryRank>, &'static str> {
        let is_sold_out = || {
            let queue = shard.group_access(&self.id).ok().and_then(|view| view.queue);
            queue.is_some_and(|queue| queue.state == QueueState::SoldOut)
        };
        // An equal rank counts as later, because the model does not know the random order of the buyers who
        // joined before the queue opened. It gives them all the same rank.
        let waitlist_has_later_buyer = |rank| {
            self.waitlists
                .get(product)
                .is_some_and(|list| list.waiting_entries().any(|(_, other)| other.rank >= rank))
        };
        let Some(QueueModel { places, .. }) = &self.queue else {
            return if self.has_undecided_draw() { Err(BYPASS_VIOLATION) } else { Ok(None) };
        };
        match places.entries.get(buyer).map(|place| (place.status, place.rank)).ok_or(BYPASS_VIOLATION)? {
            (EntryStatus::Admitted, rank) => Ok(Some(rank)),
            (EntryStatus::Waiting, rank) if is_sold_out() || waitlist_has_later_buyer(rank) => Ok(Some(rank)),
            _ if is_sold_out() || places.waiting_entries().count() == 0 => Ok(None),
            _ => Err(BYPASS_VIOLATION),
        }
    }

    /// Checks an event that admits a buyer from the queue, offers units to a waitlisted buyer, or decides a
    /// draw entry. Returns the name of the case that occurred, for test coverage statistics.
    /// `available_units` is the number of available units before the event.
    pub(super) fn on_access_event(
        &mut self,
        AccessEvent { list, buyer, entry: view }: &AccessEvent,
        available_units: u64,
        now: UnixMillis,
    ) -> Result<&'static str, String> {
        let (entry, case_name) = match list {
            AccessListName::Queue(_) => {
                return Ok(match self.require_queue()?.on_admission(buyer, now)? {
                    EntryRank::AdmittedByOperator(_) => "admissions by an operator",
                    EntryRank::Random => "admissions in shuffled order",
                    EntryRank::InOrder(_) | EntryRank::WithoutQueueEntry(_) => {
                        "admissions in order of joining"
                    }
                });
            }
            AccessListName::Waitlist(_) if self.has_undecided_draw() => {
                return Err(format!("{buyer} got an offer before the draw was over"));
            }
            AccessListName::Waitlist(product) => {
                for status in [EntryStatus::Waiting, EntryStatus::Admitted] {
                    self.queue.iter_mut().for_each(|queue| queue.mark_done_if_status(buyer, status));
                }
                let list = self.waitlist(product);
                let rank = list.entries.get(buyer).map(|entry| entry.rank);
                let has_skipped = list.waiting_entries().any(|(_, other)| Some(other.rank) < rank);
                let case_name = if has_skipped { "offers past a larger entry" } else { "offers in order" };
                (list.serve(buyer, EntryStatus::Offered, available_units)?, case_name)
            }
            AccessListName::Draw(_) => {
                let case_name = if view.status == EntryStatus::Won { "draw wins" } else { "draw losses" };
                (self.require_draw()?.on_result(buyer, view.status)?, case_name)
            }
        };
        entry.reservation = view.reservation;
        if let (EntryStatus::Lost, Some((product, quantity))) =
            (entry.status, entry.product_and_quantity.clone())
        {
            let entry = ExpectedEntry::waiting(
                EntryRank::WithoutQueueEntry(self.next_rank_number()),
                now,
                Some((product.clone(), quantity)),
            );
            self.waitlist(&product).entries.insert(buyer.clone(), entry);
        }
        Ok(case_name)
    }

    /// Checks that the buyer may reserve units directly. That is never allowed in draw mode. If the product
    /// group has a queue, the queue must have admitted the buyer.
    pub(super) fn check_admitted(&self, buyer: &BuyerId) -> Result<(), String> {
        if self.is_in_draw_mode || self.queue.as_ref().is_some_and(|queue| !queue.is_admitted(buyer)) {
            return Err(format!("{buyer} got units without an admission"));
        }
        Ok(())
    }

    /// Returns whether the buyer has had a turn, and nobody waits for one.
    pub(super) fn may_repeat_turn(&self, buyer: &BuyerId) -> bool {
        self.queue.as_ref().is_some_and(|queue| {
            queue.places.entries.contains_key(buyer) && queue.places.waiting_entries().next().is_none()
        })
    }

    /// If the reservation has reached a final status, ends the waitlist entry that it was created for.
    pub(super) fn on_reservation_ended(&mut self, view: &ReservationView) {
        let status = match view.status {
            ReservationStatus::Held | ReservationStatus::Paying => return,
            ReservationStatus::Paid => EntryStatus::Done,
            ReservationStatus::Expired => EntryStatus::Expired,
            ReservationStatus::Cancelled => EntryStatus::Declined,
        };
        let entry = self.waitlist(&view.product).entries.get_mut(&view.buyer);
        if let Some(entry) = entry.filter(|entry| entry.reservation == Some(view.id)) {
            entry.status = status;
        }
    }

    /// Closes the draw and ends admissions when they are due. Returns the names of the cases that occurred.
    pub(super) fn on_time_advanced(&mut self, shard: &Shard) -> Vec<&'static str> {
        let (now, products) = (shard.now(), || self.waitlists.keys().filter_map(|id| shard.product(id)));
        if let Some(draw) = self.draw.as_mut().filter(|draw| draw.settings.closes_at <= now) {
            let units = |view: ProductView| (view.id.to_string(), view.stock.available);
            draw.stock_at_close.get_or_insert_with(|| products().map(units).collect());
        }
        // Trust the shard when it marks a queue entry as done. A separate test in the `engine` crate checks
        // that the buyer then has a reservation.
        let is_done = |buyer: &BuyerId| {
            entry_status_in_shard(shard, &AccessListName::Queue(self.id.clone()), buyer)
                == Some(EntryStatus::Done)
        };
        let has_ended = || products().all(|view| view.status == ProductStatus::Archived);
        let awaits_stock = || products().all(|view| view.status != ProductStatus::Open) && !has_ended();
        self.queue
            .as_mut()
            .map_or_else(Vec::new, |queue| queue.expire_admissions(now, is_done, awaits_stock, has_ended))
    }

    /// Checks that the shard has exactly the expected entries, and that no waitlist entry still waits
    /// although enough units are available for it.
    pub(super) fn compare_with_shard(&mut self, shard: &Shard) -> Result<(), String> {
        for (name, list) in self.lists() {
            list.compare_with_shard(shard.now(), |buyer| shard.buyer_entry(&name, buyer).ok())?;
        }
        let view = shard.group_access(&self.id).map_err(|refusal| format!("{refusal:?}"))?;
        let queued_count = self.queue.as_ref().map(|queue| queue.places.waiting_entries().count());
        let is_unarchived = |id| shard.product(id).is_some_and(|view| view.status != ProductStatus::Archived);
        let waiting = self.waitlists.iter().flat_map(|(id, list)| list.waiting_entries().map(move |_| id));
        let waitlisted_count = waiting.filter(|id| is_unarchived(id)).count() as u64;
        if (view.queue.as_ref().map(|queue| queue.waiting_count as usize), view.waitlisted_count)
            != (queued_count, waitlisted_count)
        {
            return Err(format!(
                "expected {queued_count:?} queued and {waitlisted_count} waitlisted, found {view:?}"
            ));
        }
        if let Some(buyer) = self.queue.as_ref().and_then(|queue| queue.awaiting_admission_event.first()) {
            return Err(format!("the admission of {buyer} had no event"));
        }
        if waitlisted_count == 0 || self.has_undecided_draw() {
            return Ok(());
        }
        for product in self.products(shard).filter(|product| product.status == ProductStatus::Open) {
            let mut waiting = self.waitlists[&product.id].waiting_entries();
            if let Some((buyer, _)) = waiting.find(|(_, entry)| entry.quantity() <= product.stock.available) {
                return Err(format!("{buyer} still waits, although {} has {:?}", product.id, product.stock));
            }
        }
        Ok(())
    }

    /// Returns whether the draw is over and the queue has nothing more to do.
    pub(super) fn is_idle(&self, shard: &Shard) -> bool {
        let has_open_product = || self.products(shard).any(|product| product.status == ProductStatus::Open);
        let is_busy = |queue: &QueueModel| {
            queue.places.entries_with_status(EntryStatus::Admitted).count() > 0
                || (queue.places.waiting_entries().count() > 0
                    && !queue.settings.paused
                    && has_open_product())
        };
        // A reservation that ends can free units for a buyer on a waitlist or in the queue.
        let may_free_units = || {
            let has_lists = self.queue.is_some()
                || self.waitlists.values().flat_map(ExpectedAccessList::waiting_entries).count() > 0;
            has_lists && self.products(shard).any(|product| product.stock.held > 0)
        };
        !self.has_undecided_draw() && !self.queue.as_ref().is_some_and(is_busy) && !may_free_units()
    }
}
