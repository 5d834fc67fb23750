//! The interface that lists need from reservations and orders, and the filter that selects among them.

use bincode::{Decode, Encode};

use super::cursor::ListCursor;
use crate::snapshot::StateSnapshot;
use crate::state::Slot;
use crate::state::order::Order;
use crate::state::pages::PagesSnapshot;
use crate::state::reservation::Reservation;
use crate::types::view::{OrderStatus, OrderView, ReservationStatus};
use crate::types::{BuyerId, GroupId, ProductId, Reference};

/// The fields by which a record is indexed. A `Slot` is a position in the shard's storage.
pub(super) struct IndexKeys {
    pub(super) product: Slot,
    pub(super) buyer: Slot,
    /// The status, as returned by [`Record::status_code`].
    pub(super) status: u8,
    pub(super) cursor: ListCursor,
}

/// A record that can be listed.
pub(super) trait Record: Clone {
    type Status: Copy;

    /// Returns all records of this kind in a snapshot.
    fn all(state: &StateSnapshot) -> &PagesSnapshot<Self>;
    fn status_code(status: Self::Status) -> u8;
    fn index_keys(&self) -> IndexKeys;
    fn reference(&self) -> Option<&Reference>;
}

impl Record for Reservation {
    type Status = ReservationStatus;

    fn all(state: &StateSnapshot) -> &PagesSnapshot<Reservation> {
        &state.reservations
    }

    fn status_code(status: ReservationStatus) -> u8 {
        status as u8
    }

    fn reference(&self) -> Option<&Reference> {
        self.annotations.reference()
    }

    fn index_keys(&self) -> IndexKeys {
        let cursor = ListCursor::new(self.created_at, self.id.random());
        IndexKeys { product: self.product, buyer: self.buyer, status: Self::status_code(self.status), cursor }
    }
}

impl Record for Order {
    type Status = OrderStatus;

    fn all(state: &StateSnapshot) -> &PagesSnapshot<Order> {
        &state.orders
    }

    fn status_code(status: OrderStatus) -> u8 {
        status as u8
    }

    fn reference(&self) -> Option<&Reference> {
        self.annotations.reference()
    }

    fn index_keys(&self) -> IndexKeys {
        let cursor = ListCursor::new(self.created_at, self.id.random());
        IndexKeys { product: self.product, buyer: self.buyer, status: Self::status_code(self.status), cursor }
    }
}

/// Selects the records that match every field that is set. `S` is the status type.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Filter<S> {
    pub product: Option<ProductId>,
    pub group: Option<GroupId>,
    pub reference: Option<Reference>,
    pub buyer: Option<BuyerId>,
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

impl Filter<OrderStatus> {
    /// Returns whether `order` matches every condition, for orders that do not come from a list index.
    pub fn matches_view(&self, order: &OrderView) -> bool {
        self.product.as_ref().is_none_or(|product| order.product == *product)
            && self.group.as_deref().is_none_or(|group| order.product.group() == group)
            && (self.reference.is_none() || order.reference == self.reference)
            && self.buyer.as_ref().is_none_or(|buyer| order.buyer == *buyer)
            && self.status.is_none_or(|status| order.status == status)
    }
}
