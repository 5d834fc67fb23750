//! List filters.

use super::record::Record;
use crate::snapshot::StateSnapshot;
use crate::types::text::{BuyerId, GroupId, ProductId, Reference};

/// Selects records for a list. `S` is the status type, and `None` matches every record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter<S> {
    /// Only records of this product.
    pub product: Option<ProductId>,
    /// Only records of products in this group.
    pub group: Option<GroupId>,
    /// Only records with exactly this reference.
    pub reference: Option<Reference>,
    /// Only records of this buyer.
    pub buyer: Option<BuyerId>,
    /// Only records with this status.
    pub status: Option<S>,
}

// Not derived, because that would require `S: Default`.
impl<S> Default for Filter<S> {
    fn default() -> Filter<S> {
        Filter { product: None, group: None, reference: None, buyer: None, status: None }
    }
}

impl<S: Copy> Filter<S> {
    /// Returns whether `record` matches every condition except the status, which the index already covers.
    pub(super) fn matches<T: Record>(&self, state: &StateSnapshot, record: &T) -> bool {
        let keys = record.index_keys();
        self.product.as_ref().is_none_or(|product| state.products.at(keys.product).id == *product)
            && self.group.as_deref().is_none_or(|group| state.products.at(keys.product).id.group() == group)
            && self.reference.as_ref().is_none_or(|reference| record.reference() == Some(reference))
            && self.buyer.as_ref().is_none_or(|buyer| state.buyers.at(keys.buyer) == buyer)
    }
}
