//! Which records a list has.

use super::record::Record;
use crate::snapshot::Capture;
use crate::vocabulary::text::{BuyerId, GroupId, ProductId, Reference};

/// Which records a list has, of whose status `S` tells; what is `None` does not matter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter<S> {
    /// Only this product's.
    pub product: Option<ProductId>,
    /// Only products of this group.
    pub group: Option<GroupId>,
    /// Only records with exactly this reference.
    pub reference: Option<Reference>,
    /// Only this buyer's.
    pub buyer: Option<BuyerId>,
    /// Only in this status.
    pub status: Option<S>,
}

// Derived, it would ask statuses to have a default.
impl<S> Default for Filter<S> {
    fn default() -> Filter<S> {
        Filter { product: None, group: None, reference: None, buyer: None, status: None }
    }
}

impl<S: Copy> Filter<S> {
    /// Whether a record of the right status matches the other conditions.
    pub(super) fn takes<T: Record>(&self, state: &Capture, record: &T) -> bool {
        let line = record.line();
        self.product.as_ref().is_none_or(|product| state.products.at(line.product).id == *product)
            && self.group.as_deref().is_none_or(|group| state.products.at(line.product).id.group() == group)
            && self.reference.as_ref().is_none_or(|reference| record.reference() == Some(reference))
            && self.buyer.as_ref().is_none_or(|buyer| state.buyers.at(line.buyer) == buyer)
    }
}
