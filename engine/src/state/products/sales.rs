//! The record of each sale: what the products of one group have in common.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::cancellations::Cancellation;
use crate::containers::StorageSlot;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::GroupId;
use crate::types::sale::{SaleSchedule, SaleSettings, SaleView};

/// A sale exists from its first product on. Only `view` and `cancellation` are stored in a snapshot.
#[derive(Clone)]
pub(crate) struct Sale {
    /// The [`Product::group_number`](super::product::Product::group_number) of its products.
    pub(crate) number: u32,
    /// Stands for the sale in its queue and its draw.
    pub(crate) first_product: StorageSlot,
    /// `None` until the settings or the schedule are set.
    pub(crate) view: Option<Arc<SaleView>>,
    pub(crate) cancellation: Option<Box<Cancellation>>,
}

impl Sale {
    #[inline(always)]
    pub(crate) fn settings(&self) -> Option<&SaleSettings> {
        self.view.as_ref().map(|view| &view.settings)
    }

    pub(crate) fn schedule(&self) -> SaleSchedule {
        self.view.as_ref().map(|view| view.schedule).unwrap_or_default()
    }

    #[inline(always)]
    pub(crate) fn max_per_buyer(&self) -> Option<u32> {
        self.settings()?.extension.max_per_buyer
    }

    pub(crate) fn digest(&self) -> u64 {
        let view = self.view.as_deref().map_or(0, view_digest);
        view.wrapping_add(self.cancellation.as_deref().map_or(0, Cancellation::digest))
    }
}

/// All sales of a shard. They are never removed.
#[derive(Default)]
pub(crate) struct Sales {
    records: PagedSlab<Sale>,
    numbers: BTreeMap<String, u32>,
    /// The sales that have a view. Most groups of a large catalog have none.
    numbers_with_view: BTreeMap<GroupId, u32>,
}

impl Sales {
    #[inline(always)]
    pub(crate) fn at(&self, number: u32) -> &Sale {
        self.records.at(number)
    }

    pub(crate) fn find(&self, group: &str) -> Option<&Sale> {
        self.numbers.get(group).map(|&number| self.at(number))
    }

    /// Returns the number of the group's sale, and creates it if `product` is its first.
    pub(crate) fn find_or_add(&mut self, group: &str, product: StorageSlot) -> u32 {
        if let Some(sale) = self.find(group) {
            return sale.number;
        }
        let number = u32::try_from(self.records.len()).unwrap_or(u32::MAX);
        let slot =
            self.records.insert(Sale { number, first_product: product, view: None, cancellation: None });
        debug_assert_eq!(slot, number, "no slot is ever freed");
        self.numbers.insert(group.to_owned(), number);
        number
    }

    /// Iterates over the views in the order of their groups.
    pub(crate) fn views_after(&self, group: Option<&GroupId>) -> impl Iterator<Item = &SaleView> {
        let start = group.map_or(Bound::Unbounded, Bound::Excluded);
        let numbers = self.numbers_with_view.range::<GroupId, _>((start, Bound::Unbounded));
        numbers.filter_map(|(_, &number)| self.at(number).view.as_deref())
    }

    pub(crate) fn set_view(&mut self, number: u32, view: SaleView, state_hash: &mut DigestSum) {
        self.numbers_with_view.insert(view.group.clone(), number);
        state_hash.add(view_digest(&view));
        let old = self.records.at_mut(number).view.replace(Arc::new(view));
        state_hash.subtract(old.as_deref().map_or(0, view_digest));
    }

    pub(crate) fn set_cancellation(&mut self, number: u32, new: Cancellation, state_hash: &mut DigestSum) {
        state_hash.add(new.digest());
        let old = self.records.at_mut(number).cancellation.replace(Box::new(new));
        state_hash.subtract(old.as_deref().map_or(0, Cancellation::digest));
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<Sale> {
        self.records.snapshot()
    }
}

fn view_digest(view: &SaleView) -> u64 {
    DigestMixer::new(DigestKind::Sale).mix_encoded(view).finish()
}
