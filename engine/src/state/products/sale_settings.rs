//! The settings of the groups that have any.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::GroupId;
use crate::types::sale::{Rates, SaleView};

/// Shared copy-on-write with snapshots.
#[derive(Clone, Default)]
pub(crate) struct Sales(Arc<BTreeMap<GroupId, Arc<SaleView>>>);

impl Sales {
    pub(crate) fn get(&self, group: &str) -> Option<&SaleView> {
        self.0.get(group).map(|sale| &**sale)
    }

    /// Returns the rates of a product's group. `group` is not called on a shard without settings.
    #[inline]
    pub(crate) fn rates<'a>(&self, group: impl FnOnce() -> &'a str) -> Option<&Rates> {
        if self.0.is_empty() { None } else { self.get(group())?.settings.rates.as_ref() }
    }

    /// Like [`Sales::rates`], for the group's limit per buyer.
    #[inline]
    pub(crate) fn max_per_buyer<'a>(&self, group: impl FnOnce() -> &'a str) -> Option<u32> {
        if self.0.is_empty() { None } else { self.get(group())?.settings.extension.max_per_buyer }
    }

    pub(crate) fn iter_after(&self, group: Option<&GroupId>) -> impl Iterator<Item = &Arc<SaleView>> {
        let start = group.map_or(Bound::Unbounded, Bound::Excluded);
        self.0.range::<GroupId, _>((start, Bound::Unbounded)).map(|(_, sale)| sale)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<SaleView>> {
        self.0.values()
    }

    /// Adds or replaces a group's settings, and returns whether it replaced any.
    pub(crate) fn put(&mut self, sale: SaleView, state_hash: &mut DigestSum) -> bool {
        let new_digest = digest(&sale);
        let old = Arc::make_mut(&mut self.0).insert(sale.group.clone(), Arc::new(sale));
        state_hash.replace(old.as_deref().map_or(0, digest), new_digest);
        old.is_some()
    }
}

pub(crate) fn digest(sale: &SaleView) -> u64 {
    DigestMixer::new(DigestKind::Sale).mix_encoded(sale).finish()
}
