//! A common interface for listing reservations and orders, and the filter for such lists.

use bincode::{Decode, Encode};

use super::search::OrderSearch;
use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::containers::paged_slab::SlabSnapshot;
use crate::snapshot::StateSnapshot;
use crate::state::optional_fields::OptionalFields;
use crate::state::orders::order::Order;
use crate::state::reservation::Reservation;
use crate::types::cart::Line;
use crate::types::list_cursor::ListCursor;
use crate::types::view::{OrderStatus, OrderView, ReservationStatus};
use crate::types::{BuyerId, GroupId, MerchantReference, ProductId};

/// The fields by which a record is indexed. The product and the buyer are identified by their positions in
/// the shard's storage.
pub(super) struct IndexKeys {
    pub(super) product_slot: StorageSlot,
    pub(super) buyer_slot: StorageSlot,
    /// The status, as returned by [`ListedRecord::status_code`].
    pub(super) status_code: u8,
    pub(super) cursor: ListCursor,
}

/// A record that can be listed.
pub(super) trait ListedRecord: Clone {
    type Status: Copy;

    /// Returns all records of this kind in a snapshot.
    fn records_in(state: &StateSnapshot) -> &SlabSnapshot<Self>;
    fn status_code(status: Self::Status) -> u8;
    fn index_keys(&self) -> IndexKeys;
    fn optional(&self) -> &OptionalFields;
}

impl ListedRecord for Reservation {
    type Status = ReservationStatus;

    fn records_in(state: &StateSnapshot) -> &SlabSnapshot<Reservation> {
        &state.reservations
    }

    fn status_code(status: ReservationStatus) -> u8 {
        status as u8
    }

    fn optional(&self) -> &OptionalFields {
        &self.optional
    }

    fn index_keys(&self) -> IndexKeys {
        let cursor = ListCursor::new(self.created_at, self.id.random_bits());
        IndexKeys {
            product_slot: self.product_slot,
            buyer_slot: self.buyer_slot,
            status_code: Self::status_code(self.status),
            cursor,
        }
    }
}

impl ListedRecord for Order {
    type Status = OrderStatus;

    fn records_in(state: &StateSnapshot) -> &SlabSnapshot<Order> {
        &state.orders
    }

    fn status_code(status: OrderStatus) -> u8 {
        status as u8
    }

    fn optional(&self) -> &OptionalFields {
        &self.optional
    }

    fn index_keys(&self) -> IndexKeys {
        let cursor = ListCursor::new(self.created_at, self.id.random_bits());
        IndexKeys {
            product_slot: self.product,
            buyer_slot: self.buyer,
            status_code: Self::status_code(self.status),
            cursor,
        }
    }
}

/// Selects the records that match every field that is set. `S` is the status type.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListFilter<S> {
    pub product: Option<ProductId>,
    pub group: Option<GroupId>,
    pub reference: Option<MerchantReference>,
    pub buyer: Option<BuyerId>,
    pub status: Option<S>,
    /// Only for orders. Release 0.2.0 cannot decode a filter that has it.
    pub search: OmittedIfDefault<Option<OrderSearch>>,
}

// Not derived, because that would require `S: Default`.
impl<S> Default for ListFilter<S> {
    fn default() -> ListFilter<S> {
        ListFilter {
            product: None,
            group: None,
            reference: None,
            buyer: None,
            status: None,
            search: OmittedIfDefault(None),
        }
    }
}

impl<S: Copy> ListFilter<S> {
    /// Returns whether `record` matches every condition except the status and the search. The caller has
    /// already selected records by status, through the list's index.
    pub(super) fn matches_ignoring_status<T: ListedRecord>(&self, state: &StateSnapshot, record: &T) -> bool {
        let keys = record.index_keys();
        self.product.as_ref().is_none_or(|product| {
            state.products.at(keys.product_slot).id == *product
                || has_line(record.optional().more_lines(), product)
        }) && self
            .group
            .as_deref()
            .is_none_or(|group| state.products.at(keys.product_slot).id.group() == group)
            && self
                .reference
                .as_ref()
                .is_none_or(|reference| record.optional().reference() == Some(reference))
            && self.buyer.as_ref().is_none_or(|buyer| state.buyers.at(keys.buyer_slot) == buyer)
    }
}

impl ListFilter<OrderStatus> {
    /// Returns whether `order` matches every condition, including the status. Use it for orders that were not
    /// selected through an index.
    pub fn matches_order(&self, order: &OrderView) -> bool {
        self.product
            .as_ref()
            .is_none_or(|product| order.product == *product || has_line(&order.more_lines, product))
            && self.group.as_deref().is_none_or(|group| order.product.group() == group)
            && (self.reference.is_none() || order.reference == self.reference)
            && self.buyer.as_ref().is_none_or(|buyer| order.buyer == *buyer)
            && self.status.is_none_or(|status| order.status == status)
            && self.search.as_ref().is_none_or(|search| search.matches(order))
    }
}

fn has_line(lines: &[Line], product: &ProductId) -> bool {
    lines.iter().any(|line| line.product == *product)
}
