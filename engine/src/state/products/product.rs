//! A shard's product records, their indexes, and the timers that open and close sales.

use std::collections::{BTreeMap, BTreeSet};

use super::reports::Demand;
use super::sales::Sales;
use super::stock::{self, StockCounter};
use super::stock_lane::Lane;
use crate::codec::OmittedIfDefault;
use crate::containers::hash_index::HashIndex;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::{StorageSlot, hashing};
use crate::lanes::whole_product_view;
use crate::state::InvariantViolation;
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::quota::QuotaRoom;
use crate::types::text::products_in_group;
use crate::types::view::ProductView;
use crate::types::{
    ConflictingStatus, GroupId, OwnTerms, ProductDetails, ProductId, ProductStatus, Refusal, SaleTerms,
    Stock, UnixMillis,
};

#[derive(Clone)]
pub(crate) struct Product {
    pub(crate) id: ProductId,
    pub(crate) terms: SaleTerms,
    pub(crate) own_terms: OwnTerms,
    pub(crate) details: OmittedIfDefault<ProductDetails>,
    pub(crate) revision: u64,
    pub(crate) stock: Stock,
    pub(crate) created_at: UnixMillis,
    /// The product's own pause. In a lane other than 0, it includes the sale's.
    pub(crate) paused: bool,
    /// Kept beside the product, so that an attempt need not read its sale.
    pub(crate) is_sale_paused: bool,
    /// Whether the shard took the product off sale after an invariant violation.
    pub(crate) frozen: bool,
    pub(crate) archived: bool,
    /// When the product was archived. State machine version 1 does not record this time. For a product that
    /// was archived under version 1, this is the time of the shard's upgrade to version 2.
    pub(crate) archived_at: Option<UnixMillis>,
    /// This shard's number for the product's group. A group is all products whose ids are equal up to the
    /// first dot.
    pub(crate) group_number: u32,
    /// The keyed hash of the id.
    pub(crate) id_hash: u64,
    /// The cached digest of the id, sale terms and details, which rarely change.
    pub(crate) catalog_digest: u64,
    /// This shard's share of the stock, if the stock is split across shards. Boxed because that is rare.
    pub(crate) lane: Option<Box<Lane>>,
    /// Set if the product is in a quota. A copy from [`Quotas`](super::quotas::Quotas), which can lag within a batch.
    pub(crate) quota_room: Option<QuotaRoom>,
    pub(crate) demand: Demand,
    pub(crate) tracking: ChangeTracking,
}

/// Change tracking for a product. Not replicated.
#[derive(Clone, Default)]
pub(crate) struct ChangeTracking {
    /// The product's current contribution to the state hash that replicas compare. It is 0 before the first
    /// [`Products::flush_digests`].
    flushed_digest: u64,
    /// Whether the product changed since the last [`Products::flush_digests`].
    is_digest_stale: bool,
    /// Whether the product changed since the last [`Products::take_changed`].
    is_unreported: bool,
    /// Whether the product's group has or had a queue, a draw or a waitlist. If not, reservations skip the
    /// checks for those features.
    pub(crate) has_access_lists: bool,
}

impl Product {
    pub(crate) fn new(id: ProductId, terms: SaleTerms, now: UnixMillis) -> Product {
        let units = terms.stock;
        Product {
            stock: Stock {
                total: units,
                available: units,
                held: 0,
                sold: 0,
                version: 1,
                ..Default::default()
            },
            catalog_digest: digest_of_catalog_data(&id, &terms, &OmittedIfDefault::default()),
            details: OmittedIfDefault::default(),
            id,
            terms,
            own_terms: OwnTerms::default(),
            lane: None,
            quota_room: None,
            demand: Demand::default(),
            revision: 1,
            created_at: now,
            paused: false,
            is_sale_paused: false,
            frozen: false,
            archived: false,
            archived_at: None,
            group_number: 0,
            id_hash: 0,
            tracking: ChangeTracking::default(),
        }
    }

    /// Returns the index of the lane on this shard, which is 0 for a product without lanes.
    pub(crate) fn lane_index(&self) -> u16 {
        self.lane.as_ref().map_or(0, |lane| lane.index)
    }

    pub(crate) fn with_details(self, details: ProductDetails) -> Product {
        let details = OmittedIfDefault(details);
        Product { catalog_digest: digest_of_catalog_data(&self.id, &self.terms, &details), details, ..self }
    }

    /// Replaces the stock counters, but keeps the stock version. The caller gets the product from
    /// [`Products::mark_changed_mut`], which has already incremented that version.
    pub(crate) fn set_stock(&mut self, stock: Stock) {
        if let Some(lane) = &mut self.lane
            && stock.available > self.stock.available
        {
            lane.stock_increase_count = lane.stock_increase_count.saturating_add(1);
        }
        self.stock = Stock { version: self.stock.version, ..stock };
    }

    /// Returns the room in both the stock and the quotas.
    #[inline]
    pub(crate) fn room(&self) -> QuotaRoom {
        QuotaRoom::of_product(&self.stock, self.quota_room)
    }

    #[inline(always)]
    pub(crate) fn is_paused(&self) -> bool {
        self.paused || self.is_sale_paused
    }

    /// Returns whether the product's terms can still change.
    pub(crate) fn is_editable(&self) -> bool {
        !self.archived && !self.frozen
    }

    pub(crate) fn status(&self, now: UnixMillis) -> ProductStatus {
        if self.archived {
            ProductStatus::Archived
        } else if self.frozen {
            ProductStatus::Frozen
        } else if self.details.extension.is_draft {
            ProductStatus::Draft
        } else if self.is_paused() {
            ProductStatus::Paused
        } else if self.terms.closes_at.is_some_and(|closes_at| now >= closes_at) {
            ProductStatus::Closed
        } else if now < self.terms.opens_at {
            ProductStatus::Scheduled
        } else if self.room().available == 0 {
            ProductStatus::SoldOut
        } else {
            ProductStatus::Open
        }
    }

    /// Returns whether the product was archived at or before `cutoff`, has no held units and is not
    /// frozen.
    pub(crate) fn is_sale_finished(&self, cutoff: UnixMillis) -> bool {
        self.archived_at.is_some_and(|time| time <= cutoff) && self.stock.held == 0 && !self.frozen
    }

    /// Returns the refusal for a command that the product's payment mode does not support.
    pub(crate) fn payment_mode_mismatch(&self, now: UnixMillis) -> Refusal {
        Refusal::Conflict(ConflictingStatus::PaymentModeMismatch(self.status(now), self.terms.payment_mode))
    }

    pub(crate) fn view(&self, now: UnixMillis) -> ProductView {
        let &Product {
            ref id,
            ref terms,
            own_terms,
            ref details,
            revision,
            stock,
            created_at,
            paused: _,
            is_sale_paused: _,
            frozen: _,
            archived: _,
            archived_at: _,
            group_number: _,
            id_hash: _,
            catalog_digest: _,
            ref lane,
            quota_room,
            demand: _,
            tracking: _,
        } = self;

        ProductView {
            id: id.clone(),
            terms: terms.clone(),
            details: details.clone(),
            revision,
            lane: OmittedIfDefault(lane.as_deref().map(Lane::to_product_view_lane)),
            status: self.status(now),
            quota_room: OmittedIfDefault(quota_room),
            stock,
            own_terms,
            created_at,
        }
    }

    /// Like [`Product::view`], but for the whole product if its stock is split across shards. The first share
    /// (lane 0) adds the stock counts that the other lanes last reported to it.
    pub(crate) fn view_across_lanes(&self, now: UnixMillis) -> ProductView {
        whole_product_view(self.view(now), self.lane.iter().flat_map(|lane| &lane.usage_reports).copied())
    }

    pub(crate) fn digest(&self) -> u64 {
        let &Product {
            id: _,
            terms: _,
            own_terms,
            details: _,
            revision,
            stock,
            created_at,
            paused,
            is_sale_paused: _,
            frozen,
            archived,
            archived_at,
            group_number: _,
            id_hash: _,
            catalog_digest,
            ref lane,
            quota_room: _,
            demand,
            tracking: _,
        } = self;
        let Stock { total, available, held, sold, extension, version } = stock;
        let flags = u64::from(paused) | u64::from(frozen) << 1 | u64::from(archived) << 2;
        let numbers = [catalog_digest, revision, total, available, held, sold, version, created_at.0, flags];
        let mixer = numbers.into_iter().fold(DigestMixer::new(DigestKind::Product), DigestMixer::mix_u64);
        let mixer = archived_at.map_or(mixer, |time| mixer.mix_u64(time.0));
        let mixer = if extension.shortfall > 0 { mixer.mix_encoded(&extension) } else { mixer };
        let mixer = if own_terms == OwnTerms::default() { mixer } else { mixer.mix_encoded(&own_terms) };
        let Demand { refused, extension, sold_out } = demand;
        let mixer = if extension.given_up_units > 0 { mixer.mix_encoded(&extension) } else { mixer };
        let mixer = if refused > 0 { mixer.mix_u64(refused) } else { mixer };
        let mixer = sold_out.map_or(mixer, |(time, sold)| mixer.mix_u64(time.0).mix_u64(sold));
        lane.as_ref().map_or(mixer, |lane| lane.mix_into(mixer)).finish()
    }
}

pub(crate) fn digest_of_catalog_data(
    id: &ProductId,
    terms: &SaleTerms,
    details: &OmittedIfDefault<ProductDetails>,
) -> u64 {
    DigestMixer::new(DigestKind::Text).mix_text(Some(id)).mix_encoded(&(terms, details)).finish()
}

/// All products of a shard. They are never removed, so slots are in creation order.
#[derive(Default)]
pub(crate) struct Products {
    records: PagedSlab<Product>,
    id_hash_index: HashIndex,
    by_id: BTreeMap<ProductId, StorageSlot>,
    /// The [`ProductId::without_case`] of each id that differs from it.
    uppercase_ids: BTreeSet<String>,
    sale_timers: BTreeSet<(UnixMillis, ProductId)>,
    /// The products that changed since the last [`Products::flush_digests`].
    stale_digest_slots: Vec<StorageSlot>,
    /// The products that changed since the last [`Products::take_changed`].
    unreported_slots: Vec<StorageSlot>,
    /// The groups that have or had a queue, a draw or a waitlist.
    groups_with_access_lists: BTreeSet<u32>,
    groups_with_lanes: BTreeSet<u32>,
    /// The group, the limit and the slot of each product with [`SaleTerms::max_per_buyer_in_group`].
    products_with_group_limit: BTreeSet<(u32, u32, StorageSlot)>,
    /// The group and the slot of each product that names an article.
    products_with_article: BTreeSet<(u32, StorageSlot)>,
    /// The products that changed and belong to a group in `groups_with_access_lists`. A change may let
    /// waiting buyers proceed, so the group's queue, draw or waitlist must be checked again.
    access_recheck_slots: Vec<StorageSlot>,
    /// The product that changed last. During a flash sale, most lookups are for this product.
    last_changed: Option<StorageSlot>,
}

impl Products {
    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn next_slot(&self) -> StorageSlot {
        StorageSlot::try_from(self.len()).unwrap_or(StorageSlot::MAX)
    }

    /// Finds a product by id. Skips hashing and lookup for the product that changed last.
    pub(crate) fn find(&self, hash_key: &[u8; 16], id: &str) -> Option<StorageSlot> {
        let is_match = |slot| &*self.records.at(slot).id == id;
        self.last_changed
            .filter(|&slot| is_match(slot))
            .or_else(|| self.id_hash_index.find(hashing::hash_text(hash_key, id), is_match))
    }

    /// Finds a product without the shard's hash key.
    pub(crate) fn slot_of(&self, id: &str) -> Option<StorageSlot> {
        self.by_id.get(id).copied()
    }

    #[inline(always)]
    pub(crate) fn at(&self, slot: StorageSlot) -> &Product {
        self.records.at(slot)
    }

    /// Returns a product for writing, increments its stock version and marks it as changed.
    pub(crate) fn mark_changed_mut(&mut self, slot: StorageSlot) -> &mut Product {
        self.mark_changed_times_mut(slot, 1)
    }

    /// Like `count` calls of [`Products::mark_changed_mut`].
    pub(crate) fn mark_changed_times_mut(&mut self, slot: StorageSlot, count: u64) -> &mut Product {
        self.last_changed = Some(slot);
        let product = self.records.at_mut(slot);
        product.stock.version = product.stock.version.saturating_add(count);
        if !std::mem::replace(&mut product.tracking.is_digest_stale, true) {
            self.stale_digest_slots.push(slot);
        }
        if !std::mem::replace(&mut product.tracking.is_unreported, true) {
            self.unreported_slots.push(slot);
        }
        if product.tracking.has_access_lists {
            self.access_recheck_slots.push(slot);
        }
        product
    }

    /// Like [`Products::mark_changed_mut`], for a change that the other shards with a share of the product's
    /// stock must copy.
    pub(crate) fn mark_for_lane_sync_mut(&mut self, slot: StorageSlot) -> &mut Product {
        let product = self.mark_changed_mut(slot);
        if let Some(lane) = &mut product.lane {
            lane.terms_version = lane.terms_version.saturating_add(1);
        }
        product
    }

    /// Returns a product for a change that clients cannot see. Does not increment the stock version.
    pub(crate) fn mark_digest_stale_mut(&mut self, slot: StorageSlot) -> &mut Product {
        let product = self.records.at_mut(slot);
        if !std::mem::replace(&mut product.tracking.is_digest_stale, true) {
            self.stale_digest_slots.push(slot);
        }
        product
    }

    /// Moves units between available, held and sold. On an error, the product is unchanged.
    pub(crate) fn move_units(
        &mut self,
        slot: StorageSlot,
        from: StockCounter,
        to: StockCounter,
        units: u32,
    ) -> Result<(), InvariantViolation> {
        let mut stock = self.at(slot).stock;
        stock::move_units(&mut stock, from, to, units)?;
        self.mark_changed_mut(slot).set_stock(stock);
        Ok(())
    }

    /// Adds a product, and its sale if it is the first. Its id must be unused.
    pub(crate) fn add(
        &mut self,
        hash_key: &[u8; 16],
        mut product: Product,
        sales: &mut Sales,
    ) -> StorageSlot {
        debug_assert!(self.slot_of(&product.id).is_none(), "a product id is stored once");

        product.id_hash = hashing::hash_text(hash_key, &product.id);
        product.group_number = sales.find_or_add(product.id.group(), self.next_slot());
        product.is_sale_paused = sales.at(product.group_number).schedule().is_paused;
        self.uppercase_ids.extend(Some(product.id.without_case()).filter(|id| **id != *product.id));
        let has_access_lists = self.groups_with_access_lists.contains(&product.group_number);
        product.tracking = ChangeTracking {
            is_digest_stale: true,
            is_unreported: true,
            flushed_digest: 0,
            has_access_lists,
        };
        let id = product.id.clone();
        let hash = product.id_hash;
        let slot = self.records.insert(product);
        self.id_hash_index.insert(hash, slot);
        self.by_id.insert(id, slot);
        self.index_terms(slot);
        self.stale_digest_slots.push(slot);
        self.unreported_slots.push(slot);
        self.access_recheck_slots.extend(has_access_lists.then_some(slot));
        slot
    }

    /// Returns whether a product of the same group has `id` in any letter case.
    pub(crate) fn has_similar_id(&self, id: &ProductId) -> bool {
        let id = id.without_case();
        self.by_id.contains_key(&*id) || self.uppercase_ids.contains(&id)
    }

    /// Replaces a product's terms and details. The caller must mark it as changed.
    pub(crate) fn revise(&mut self, slot: StorageSlot, terms: SaleTerms, details: ProductDetails) {
        let product = self.records.at_mut(slot);
        debug_assert!(product.tracking.is_digest_stale, "the state hash covers the terms");
        if let Some(limit) = product.terms.max_per_buyer_in_group {
            self.products_with_group_limit.remove(&(product.group_number, limit, slot));
        }
        product.details = OmittedIfDefault(details);
        product.catalog_digest = digest_of_catalog_data(&product.id, &terms, &product.details);
        product.terms = terms;
        product.revision += 1;
        self.index_terms(slot);
    }

    fn index_terms(&mut self, slot: StorageSlot) {
        let Product { group_number, ref terms, ref details, .. } = *self.records.at(slot);
        if let Some(limit) = terms.max_per_buyer_in_group {
            self.products_with_group_limit.insert((group_number, limit, slot));
        }
        if details.article.is_some() {
            self.products_with_article.insert((group_number, slot));
        } else {
            self.products_with_article.remove(&(group_number, slot));
        }
    }

    pub(crate) fn has_articles_in_group_of(&self, slot: StorageSlot) -> bool {
        let group = self.at(slot).group_number;
        self.products_with_article.range((group, 0)..=(group, StorageSlot::MAX)).next().is_some()
    }

    /// Returns the highest limit over the group that one of its products has. A buyer who takes that product last
    /// passes the others.
    pub(crate) fn limit_over_group(&self, member: StorageSlot) -> Option<u32> {
        let group = self.at(member).group_number;
        let limits =
            self.products_with_group_limit.range((group, 0, 0)..=(group, u32::MAX, StorageSlot::MAX));
        limits.rev().find_map(|&(_, limit, slot)| (!self.at(slot).archived).then_some(limit))
    }

    /// Marks the group of the product in `slot` as having access lists.
    /// [`Products::pop_access_recheck`] then returns each product of the group once, and again whenever
    /// that product changes.
    pub(crate) fn enable_access_checks(&mut self, slot: StorageSlot) {
        if self.groups_with_access_lists.insert(self.at(slot).group_number) {
            for member in self.same_group_slots(slot) {
                self.records.at_mut(member).tracking.has_access_lists = true;
                self.access_recheck_slots.push(member);
            }
        }
    }

    pub(crate) fn pending_access_rechecks(&self) -> &[StorageSlot] {
        &self.access_recheck_slots
    }

    pub(crate) fn pop_access_recheck(&mut self) -> Option<StorageSlot> {
        self.access_recheck_slots.pop()
    }

    /// Records `now` as the time of archiving, if the product is archived and has no such time yet. Clients
    /// see no change.
    pub(crate) fn record_archive_time(&mut self, slot: StorageSlot, now: UnixMillis) {
        if self.at(slot).archived {
            self.mark_digest_stale_mut(slot).archived_at.get_or_insert(now);
        }
    }

    pub(crate) fn set_lane(&mut self, slot: StorageSlot, lane: Lane) {
        self.groups_with_lanes.insert(self.at(slot).group_number);
        self.mark_digest_stale_mut(slot).lane = Some(Box::new(lane));
    }

    pub(crate) fn has_lanes(&self) -> bool {
        !self.groups_with_lanes.is_empty()
    }

    /// Returns whether any product of the group of `slot` has lanes.
    pub(crate) fn has_lanes_in_group_of(&self, slot: StorageSlot) -> bool {
        self.groups_with_lanes.contains(&self.at(slot).group_number)
    }

    /// Sets timers for the product's future opening and closing times.
    pub(crate) fn set_sale_timers(&mut self, slot: StorageSlot, now: UnixMillis) {
        let product = self.records.at(slot);
        if product.archived {
            return;
        }
        for time in open_and_close_times(&product.terms).filter(|&time| time > now) {
            self.sale_timers.insert((time, product.id.clone()));
        }
    }

    /// Removes the timers set by [`Products::set_sale_timers`].
    pub(crate) fn clear_sale_timers(&mut self, slot: StorageSlot) {
        let product = self.records.at(slot);
        for time in open_and_close_times(&product.terms) {
            self.sale_timers.remove(&(time, product.id.clone()));
        }
    }

    /// Returns the next time at which a sale opens or closes.
    pub(crate) fn next_sale_timer_at(&self) -> Option<UnixMillis> {
        self.sale_timers.first().map(|&(time, _)| time)
    }

    /// Iterates over all opening and closing times in order.
    pub(crate) fn scheduled_times(&self) -> impl Iterator<Item = UnixMillis> {
        self.sale_timers.iter().map(|&(time, _)| time)
    }

    /// Removes the earliest opening or closing timer if its time equals `due_at`, and returns its product.
    pub(crate) fn pop_sale_timer(&mut self, due_at: UnixMillis) -> Option<StorageSlot> {
        if self.next_sale_timer_at() != Some(due_at) {
            return None;
        }
        let (_, id) = self.sale_timers.pop_first()?;
        self.by_id.get(&id).copied()
    }

    /// Updates the state hash for the products that changed.
    pub(crate) fn flush_digests(&mut self, state_hash: &mut DigestSum) {
        for slot in self.stale_digest_slots.drain(..) {
            let product = self.records.at_mut(slot);
            let new_digest = product.digest();
            state_hash.replace(product.tracking.flushed_digest, new_digest);
            product.tracking =
                ChangeTracking { flushed_digest: new_digest, is_digest_stale: false, ..product.tracking };
        }
    }

    /// Returns the products that changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<StorageSlot> {
        let unreported = std::mem::take(&mut self.unreported_slots);
        for &slot in unreported.iter() {
            self.records.at_mut(slot).tracking.is_unreported = false;
        }
        unreported
    }

    pub(crate) fn iter_by_id(&self) -> impl Iterator<Item = &Product> {
        self.by_id.values().map(|&slot| self.records.at(slot))
    }

    /// Returns the products of a group, in id order.
    pub(crate) fn group_slots(&self, group: &GroupId) -> Vec<StorageSlot> {
        group.products_in(&self.by_id, None).copied().collect()
    }

    /// Iterates over the products of a group that can still change, in id order.
    pub(crate) fn editable_in<'a>(
        &'a self,
        group: &'a GroupId,
    ) -> impl Iterator<Item = (StorageSlot, &'a Product)> {
        let products = group.products_in(&self.by_id, None).map(|&slot| (slot, self.at(slot)));
        products.filter(|(_, product)| product.is_editable())
    }

    /// Iterates over the products that share a group with the product in `slot`, including that product.
    pub(crate) fn iter_same_group(&self, slot: StorageSlot) -> impl Iterator<Item = &Product> {
        self.iter_same_group_slots(slot).map(|slot| self.at(slot))
    }

    pub(crate) fn same_group_slots(&self, slot: StorageSlot) -> Vec<StorageSlot> {
        self.iter_same_group_slots(slot).collect()
    }

    fn iter_same_group_slots(&self, slot: StorageSlot) -> impl Iterator<Item = StorageSlot> {
        // An id that starts with a dot has an empty group, which is not a valid `GroupId`.
        let group = self.at(slot).id.group();
        let by_id = (!group.is_empty()).then(|| products_in_group(group, &self.by_id, None).copied());
        let by_slot = group.is_empty().then(|| self.snapshot().slots_where(|it| it.id.group().is_empty()));
        by_id.into_iter().flatten().chain(by_slot.into_iter().flatten())
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<Product> {
        self.records.snapshot()
    }
}

fn open_and_close_times(terms: &SaleTerms) -> impl Iterator<Item = UnixMillis> + use<> {
    [Some(terms.opens_at), terms.closes_at].into_iter().flatten()
}
