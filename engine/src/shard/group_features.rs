//! Keeps a group's quotas, carts and access codes apart from lanes and draws.

use std::collections::BTreeSet;

use super::Shard;
use crate::containers::StorageSlot;
use crate::state::products::sales::Sale;
use crate::types::{ConflictingStatus, GroupFeature, InvalidField, ProductId, Refusal};

impl Shard {
    /// Refuses to give a group `feature` if it has lanes, even of an archived product, or is sold by a draw.
    pub(super) fn check_feature_allowed(&self, group: &str, feature: GroupFeature) -> Result<(), Refusal> {
        let Some(&Sale { first_product: product, .. }) = self.sales.find(group) else { return Ok(()) };
        if self.products.has_lanes_in_group_of(product) {
            Err(Refusal::Conflict(ConflictingStatus::LanesWith(feature)))
        } else if feature != GroupFeature::Codes && self.is_sold_by_draw(product) {
            Err(Refusal::Conflict(ConflictingStatus::DrawWith(feature)))
        } else {
            Ok(())
        }
    }

    /// Returns the first feature, in the order of declaration, that the group uses. Cost: O(its products).
    pub(super) fn feature_in_use(&self, group: &str) -> Option<GroupFeature> {
        let mut products = self.products.iter_same_group(self.sales.find(group)?.first_product);
        let features = [
            (self.quotas.of_group(group).next().is_some(), GroupFeature::Quotas),
            (self.allows_carts(group), GroupFeature::Carts),
            (products.any(|it| *it.details.requires_code && !it.archived), GroupFeature::HiddenProducts),
            (self.codes.sets_of_group(group).next().is_some(), GroupFeature::Codes),
        ];
        features.into_iter().find_map(|(is_used, feature)| is_used.then_some(feature))
    }

    pub(super) fn allows_carts(&self, group: &str) -> bool {
        self.sales.find(group).and_then(Sale::settings).is_some_and(|settings| settings.allows_carts)
    }

    /// Finds the products that a quota or a set of codes lists.
    pub(super) fn find_listed_products(
        &self,
        group: &str,
        ids: &[ProductId],
    ) -> Result<Vec<StorageSlot>, Refusal> {
        let mut seen = BTreeSet::new();
        let find = |(index, id): (u16, &ProductId)| {
            let slot = self.products.slot_of(id).filter(|&slot| id.group() == group && seen.insert(slot));
            slot.ok_or(Refusal::Invalid(InvalidField::ListedProduct(index)))
        };
        (0..=u16::MAX).zip(ids).map(find).collect()
    }

    /// Returns the product that stands for all whose attempts compete with those for `product`, so that a leader
    /// can serve them in one order.
    pub fn competing_product<'a>(&'a self, product: &'a ProductId) -> &'a ProductId {
        let group = product.group();
        let is_shared = self.quotas.of_group(group).next().is_some() || self.allows_carts(group);
        let sale = is_shared.then(|| self.sales.find(group)).flatten();
        sale.map_or(product, |sale| &self.products.at(sale.first_product).id)
    }
}
