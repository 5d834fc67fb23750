//! Product records, addressed by [`Slot`], with their indexes and the timers that open and close sales.

use std::collections::{BTreeMap, BTreeSet};

use super::digest::{DigestSum, Kind, Mixer};
use super::hash_index::HashIndex;
use super::lane::Lane;
use super::pages::{Pages, PagesSnapshot};
use super::stock::{self, Pool};
use super::{InvariantViolation, Slot, hashing};
use crate::codec::Extension;
use crate::lanes::whole_product;
use crate::types::view::ProductView;
use crate::types::{
    ConflictState, Details, GroupId, LogTime, ProductId, ProductStatus, Refusal, SaleTerms, Stock,
};

#[derive(Clone)]
pub(crate) struct Product {
    pub(crate) id: ProductId,
    pub(crate) terms: SaleTerms,
    pub(crate) details: Extension<Details>,
    pub(crate) revision: u64,
    pub(crate) stock: Stock,
    pub(crate) created_at: LogTime,
    pub(crate) paused: bool,
    /// Whether the shard took the product off sale after an invariant violation.
    pub(crate) frozen: bool,
    pub(crate) archived: bool,
    /// When the product was archived, or when rules (state machine) version 2 was activated if that was
    /// later.
    pub(crate) archived_at: Option<LogTime>,
    /// The local number of the product's group (the products whose ids share the part before the first dot).
    pub(crate) group: u32,
    /// The keyed hash of the id.
    pub(crate) hash: u64,
    /// The cached digest of the id, sale terms and details, which rarely change.
    pub(crate) catalog_digest: u64,
    /// Set if the stock is split across shards. A lane is one shard's share. Boxed because it is rare.
    pub(crate) lane: Option<Box<Lane>>,
    pub(crate) tracking: ChangeTracking,
}

/// Change tracking for a product. Not replicated.
#[derive(Clone, Default)]
pub(crate) struct ChangeTracking {
    /// The product's current contribution to the state hash, or 0 before the first
    /// [`Products::flush_digests`].
    flushed_digest: u64,
    /// Whether the product changed since the last [`Products::flush_digests`].
    is_dirty: bool,
    /// Whether the product changed since the last [`Products::take_changed`].
    is_unreported: bool,
    /// Whether the product's group has or had a queue, a draw (lottery) or a waitlist. If not, reservations
    /// skip the checks for those features.
    pub(crate) is_watched: bool,
}

impl Product {
    pub(crate) fn new(id: ProductId, terms: SaleTerms, now: LogTime) -> Product {
        let units = terms.stock;
        Product {
            stock: Stock { total: units, available: units, held: 0, sold: 0, version: 1 },
            catalog_digest: digest_of_catalog_data(&id, &terms, &Extension::default()),
            details: Extension::default(),
            id,
            terms,
            lane: None,
            revision: 1,
            created_at: now,
            paused: false,
            frozen: false,
            archived: false,
            archived_at: None,
            group: 0,
            hash: 0,
            tracking: ChangeTracking::default(),
        }
    }

    /// Returns the index of the lane on this shard, which is 0 for a product without lanes.
    pub(crate) fn lane_index(&self) -> u16 {
        self.lane.as_ref().map_or(0, |lane| lane.index)
    }

    pub(crate) fn with_details(self, details: Details) -> Product {
        let details = Extension(details);
        Product { catalog_digest: digest_of_catalog_data(&self.id, &self.terms, &details), details, ..self }
    }

    pub(crate) fn revise(&mut self, terms: SaleTerms, details: Details) {
        self.details = Extension(details);
        self.catalog_digest = digest_of_catalog_data(&self.id, &terms, &self.details);
        self.terms = terms;
        self.revision += 1;
    }

    /// Replaces the stock counters. Keeps the version, which [`Products::change`] has already incremented.
    pub(crate) fn set_stock(&mut self, stock: Stock) {
        if let Some(lane) = &mut self.lane
            && stock.available > self.stock.available
        {
            lane.gain_count = lane.gain_count.saturating_add(1);
        }
        self.stock = Stock { version: self.stock.version, ..stock };
    }

    pub(crate) fn status(&self, now: LogTime) -> ProductStatus {
        if self.archived {
            ProductStatus::Archived
        } else if self.frozen {
            ProductStatus::Frozen
        } else if self.paused {
            ProductStatus::Paused
        } else if self.terms.closes_at.is_some_and(|closes_at| now >= closes_at) {
            ProductStatus::Closed
        } else if now < self.terms.opens_at {
            ProductStatus::Scheduled
        } else if self.stock.available == 0 {
            ProductStatus::SoldOut
        } else {
            ProductStatus::Open
        }
    }

    /// Returns whether the product was archived at or before `archived_by`, has no held units and is not
    /// frozen.
    pub(crate) fn is_finished(&self, archived_by: LogTime) -> bool {
        self.archived_at.is_some_and(|time| time <= archived_by) && self.stock.held == 0 && !self.frozen
    }

    /// Returns the refusal for a command that the product's payment mode does not support.
    pub(crate) fn payment_mode_mismatch(&self, now: LogTime) -> Refusal {
        Refusal::Conflict(ConflictState::PaymentModeMismatch(self.status(now), self.terms.payment))
    }

    pub(crate) fn view(&self, now: LogTime) -> ProductView {
        ProductView {
            id: self.id.clone(),
            terms: self.terms.clone(),
            details: self.details.clone(),
            revision: self.revision,
            lane: Extension(self.lane.as_deref().map(Lane::share)),
            status: self.status(now),
            stock: self.stock,
            created_at: self.created_at,
        }
    }

    /// Like [`Product::view`], but in lane 0 it includes the other lanes as they were last reported.
    pub(crate) fn whole_view(&self, now: LogTime) -> ProductView {
        whole_product(self.view(now), self.lane.iter().flat_map(|lane| &lane.reports).copied())
    }

    pub(crate) fn digest(&self) -> u64 {
        let Stock { total, available, held, sold, version } = self.stock;
        let flags = u64::from(self.paused) | u64::from(self.frozen) << 1 | u64::from(self.archived) << 2;
        let numbers = [
            self.catalog_digest,
            self.revision,
            total,
            available,
            held,
            sold,
            version,
            self.created_at.0,
            flags,
        ];
        let mix = numbers.into_iter().fold(Mixer::new(Kind::Product), Mixer::word);
        let mix = self.archived_at.map_or(mix, |time| mix.word(time.0));
        self.lane.as_ref().map_or(mix, |lane| lane.digest(mix)).finish()
    }
}

pub(crate) fn digest_of_catalog_data(id: &ProductId, terms: &SaleTerms, details: &Extension<Details>) -> u64 {
    Mixer::new(Kind::Text).text(Some(id)).encoded(&(terms, details)).finish()
}

/// All products of a shard. They are never removed, so slots are in creation order.
#[derive(Default)]
pub(crate) struct Products {
    pages: Pages<Product>,
    index: HashIndex,
    by_id: BTreeMap<ProductId, Slot>,
    /// Each group's number and oldest product.
    groups: BTreeMap<String, (u32, Slot)>,
    sale_timers: BTreeSet<(LogTime, ProductId)>,
    /// The products that changed since the last [`Products::flush_digests`].
    dirty: Vec<Slot>,
    /// The products that changed since the last [`Products::take_changed`].
    unreported: Vec<Slot>,
    /// The groups that have or had a queue, draw or waitlist.
    watched_groups: BTreeSet<u32>,
    groups_with_lanes: BTreeSet<u32>,
    /// The changed products of `watched_groups`. Their queue, draw or waitlist must be checked for new work.
    touched: Vec<Slot>,
    /// The product that changed last. During a flash sale, most lookups are for this product.
    last_changed: Option<Slot>,
}

impl Products {
    pub(crate) fn len(&self) -> usize {
        self.pages.len()
    }

    /// Finds a product by id. Skips hashing and lookup for the product that changed last.
    pub(crate) fn find(&self, secret: &[u8; 16], id: &str) -> Option<Slot> {
        let is_match = |slot| &*self.pages.at(slot).id == id;
        self.last_changed
            .filter(|&slot| is_match(slot))
            .or_else(|| self.index.find(hashing::of_text(secret, id), is_match))
    }

    pub(crate) fn at(&self, slot: Slot) -> &Product {
        self.pages.at(slot)
    }

    /// Returns a product for writing, increments its stock version and marks it as changed.
    pub(crate) fn change(&mut self, slot: Slot) -> &mut Product {
        self.last_changed = Some(slot);
        let product = self.pages.at_mut(slot);
        product.stock.version = product.stock.version.saturating_add(1);
        if !std::mem::replace(&mut product.tracking.is_dirty, true) {
            self.dirty.push(slot);
        }
        if !std::mem::replace(&mut product.tracking.is_unreported, true) {
            self.unreported.push(slot);
        }
        if product.tracking.is_watched {
            self.touched.push(slot);
        }
        product
    }

    /// Like [`Products::change`], for a change that the product's other lanes must copy.
    pub(crate) fn edit(&mut self, slot: Slot) -> &mut Product {
        let product = self.change(slot);
        if let Some(lane) = &mut product.lane {
            lane.terms_version = lane.terms_version.saturating_add(1);
        }
        product
    }

    /// Returns a product for a change that clients do not see, so that it keeps its stock version.
    pub(crate) fn change_silently(&mut self, slot: Slot) -> &mut Product {
        let product = self.pages.at_mut(slot);
        if !std::mem::replace(&mut product.tracking.is_dirty, true) {
            self.dirty.push(slot);
        }
        product
    }

    /// Moves units between available, held and sold. On an error, the product is unchanged.
    pub(crate) fn move_units(
        &mut self,
        slot: Slot,
        from: Pool,
        to: Pool,
        units: u32,
    ) -> Result<(), InvariantViolation> {
        let mut stock = self.at(slot).stock;
        stock::move_units(&mut stock, from, to, units)?;
        self.change(slot).set_stock(stock);
        Ok(())
    }

    /// Adds a product. Its id must be unused.
    pub(crate) fn add(&mut self, secret: &[u8; 16], mut product: Product) -> Slot {
        product.hash = hashing::of_text(secret, &product.id);
        product.group = self.group_number(product.id.group());
        let is_watched = self.watched_groups.contains(&product.group);
        product.tracking =
            ChangeTracking { is_dirty: true, is_unreported: true, flushed_digest: 0, is_watched };
        let (id, hash) = (product.id.clone(), product.hash);
        let slot = self.pages.insert(product);
        self.index.insert(hash, slot);
        self.by_id.insert(id, slot);
        self.dirty.push(slot);
        self.unreported.push(slot);
        self.touched.extend(is_watched.then_some(slot));
        slot
    }

    /// Watches the group of the product in `slot`. [`Products::pop_touched`] then returns each of the group's
    /// products once, and again after every change to it.
    pub(crate) fn watch_group(&mut self, slot: Slot) {
        if self.watched_groups.insert(self.at(slot).group) {
            for member in self.group_members(slot) {
                self.pages.at_mut(member).tracking.is_watched = true;
                self.touched.push(member);
            }
        }
    }

    pub(crate) fn pop_touched(&mut self) -> Option<Slot> {
        self.touched.pop()
    }

    /// Records `now` as the time of archiving, if the product is archived and has no such time yet. Clients
    /// see no change.
    pub(crate) fn date_archiving(&mut self, slot: Slot, now: LogTime) {
        if self.at(slot).archived {
            self.change_silently(slot).archived_at.get_or_insert(now);
        }
    }

    pub(crate) fn set_lane(&mut self, slot: Slot, lane: Lane) {
        self.groups_with_lanes.insert(self.at(slot).group);
        self.change_silently(slot).lane = Some(Box::new(lane));
    }

    pub(crate) fn has_lanes(&self) -> bool {
        !self.groups_with_lanes.is_empty()
    }

    /// Returns whether any product of the group of `slot` has lanes.
    pub(crate) fn has_lanes_in_group_of(&self, slot: Slot) -> bool {
        self.groups_with_lanes.contains(&self.at(slot).group)
    }

    /// Sets timers for the product's future opening and closing times.
    pub(crate) fn schedule(&mut self, slot: Slot, now: LogTime) {
        let product = self.pages.at(slot);
        if product.archived {
            return;
        }
        for time in open_and_close_times(&product.terms).filter(|&time| time > now) {
            self.sale_timers.insert((time, product.id.clone()));
        }
    }

    /// Removes the timers set by [`Products::schedule`].
    pub(crate) fn unschedule(&mut self, slot: Slot) {
        let product = self.pages.at(slot);
        for time in open_and_close_times(&product.terms) {
            self.sale_timers.remove(&(time, product.id.clone()));
        }
    }

    /// Returns the next time at which a sale opens or closes.
    pub(crate) fn next_scheduled_time(&self) -> Option<LogTime> {
        self.sale_timers.first().map(|&(time, _)| time)
    }

    /// Iterates over all opening and closing times in order.
    pub(crate) fn scheduled_times(&self) -> impl Iterator<Item = LogTime> {
        self.sale_timers.iter().map(|&(time, _)| time)
    }

    /// Removes the earliest opening or closing timer if its time equals `due_at`, and returns its product.
    pub(crate) fn pop_sale_timer(&mut self, due_at: LogTime) -> Option<Slot> {
        if self.next_scheduled_time() != Some(due_at) {
            return None;
        }
        let (_, id) = self.sale_timers.pop_first()?;
        self.by_id.get(&id).copied()
    }

    /// Updates the state hash for the products that changed.
    pub(crate) fn flush_digests(&mut self, state_hash: &mut DigestSum) {
        for slot in self.dirty.drain(..) {
            let product = self.pages.at_mut(slot);
            let new_digest = product.digest();
            state_hash.replace(product.tracking.flushed_digest, new_digest);
            product.tracking =
                ChangeTracking { flushed_digest: new_digest, is_dirty: false, ..product.tracking };
        }
    }

    /// Returns the products that changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<Slot> {
        let unreported = std::mem::take(&mut self.unreported);
        unreported.iter().for_each(|&slot| self.pages.at_mut(slot).tracking.is_unreported = false);
        unreported
    }

    pub(crate) fn in_id_order(&self) -> impl Iterator<Item = &Product> {
        self.by_id.values().map(|&slot| self.pages.at(slot))
    }

    /// Returns the products of a group, in id order.
    pub(crate) fn of_group(&self, group: &GroupId) -> Vec<Slot> {
        group.members(&self.by_id, None).copied().collect()
    }

    /// Iterates over the products that share a group with the product in `slot`, including that product.
    pub(crate) fn in_group_of(&self, slot: Slot) -> impl Iterator<Item = &Product> {
        self.group_members(slot).into_iter().map(|slot| self.at(slot))
    }

    fn group_members(&self, slot: Slot) -> Vec<Slot> {
        // An id that starts with a dot has no valid group name.
        let group = GroupId::new(self.at(slot).id.group()).ok();
        group.map_or_else(|| self.slots_in_group(self.at(slot).group), |group| self.of_group(&group))
    }

    /// Returns the group's oldest product.
    pub(crate) fn first_of_group(&self, group: &str) -> Option<Slot> {
        self.groups.get(group).map(|&(_, first)| first)
    }

    /// Returns the products of a group by scanning all products.
    fn slots_in_group(&self, group: u32) -> Vec<Slot> {
        self.snapshot().slots_where(|product| product.group == group)
    }

    pub(crate) fn snapshot(&self) -> PagesSnapshot<Product> {
        self.pages.snapshot()
    }

    /// Returns the number of the group `name`. If the group is new, creates it with the next product to be
    /// added as its oldest.
    fn group_number(&mut self, name: &str) -> u32 {
        if let Some(&(group, _)) = self.groups.get(name) {
            return group;
        }
        let [group, next_slot] =
            [self.groups.len(), self.len()].map(|len| u32::try_from(len).unwrap_or(u32::MAX));
        self.groups.insert(name.to_owned(), (group, next_slot));
        group
    }
}

fn open_and_close_times(terms: &SaleTerms) -> impl Iterator<Item = LogTime> + use<> {
    [Some(terms.opens_at), terms.closes_at].into_iter().flatten()
}
