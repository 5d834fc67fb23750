//! Builds read-only views of the shard's reservations, orders, refunds and stock lanes. A lane is one shard's
//! share of a product's stock.

use super::Shard;
use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::state::products::product::Product;
use crate::state::reservation::Reservation;
use crate::types::lane::{LaneTransfer, LaneView, SharedProductState};
use crate::types::view::{OrderView, PaymentView, RefundView, ReservationStatus, ReservationView};
use crate::types::{OrderId, ProductId};

impl Shard {
    pub(crate) fn reservation_view(&self, slot: StorageSlot) -> ReservationView {
        let reservation = self.reservations.at(slot);
        let status = reservation.status;
        let saga = self.sagas.find(reservation.id);
        self.reservation_view_with(
            reservation,
            status,
            saga.and_then(|saga| saga.view(reservation.release_by(), status)),
        )
    }

    /// Returns a view of a reservation with the given `status` and `payment`, which may be past values.
    pub(crate) fn reservation_view_with(
        &self,
        reservation: &Reservation,
        status: ReservationStatus,
        payment: Option<PaymentView>,
    ) -> ReservationView {
        let order = self.orders.get(reservation.order_slot).map(|order| order.id);
        let product = &self.products.at(reservation.product_slot).id;
        reservation.view(product, self.buyers.id(reservation.buyer_slot), order, status, payment)
    }

    pub(crate) fn order_view(&self, slot: StorageSlot) -> OrderView {
        let order = self.orders.at(slot);
        order.view(self.products.at(order.product), self.buyers.id(order.buyer), self.state_machine_version)
    }

    /// Returns whether the shop itself gave the `email` of a free order that is in memory.
    pub fn is_email_trusted(&self, order: OrderId) -> bool {
        self.orders.find(order).is_some_and(|slot| *self.orders.at(slot).optional.sale().is_email_trusted)
    }

    pub(crate) fn refund_view(&self, slot: StorageSlot) -> RefundView {
        let refund = self.refunds.at(slot);
        let order = self.orders.at(refund.order);
        refund.view(order.id, order.currency)
    }

    /// Returns this shard's lane of a product in O(lanes), or `None` if the product is unknown or not split
    /// into lanes.
    pub fn lane_view(&self, product: &ProductId) -> Option<LaneView> {
        let slot = self.products.find(self.hash_key.as_ref()?, product)?;
        let product = self.products.at(slot);
        Some(product.lane.as_ref()?.view(product.stock))
    }

    /// Like [`Shard::lane_view`], but returns the lane's copy of the product's sale terms.
    pub fn lane_terms(&self, product: &ProductId) -> Option<SharedProductState> {
        let product = self.products.at(self.products.find(self.hash_key.as_ref()?, product)?);
        Some(SharedProductState {
            sync_version: product.lane.as_ref()?.terms_version,
            product: product.id.clone(),
            terms: product.terms.clone(),
            details: product.details.0.clone(),
            revision: product.revision,
            paused: product.is_paused(),
            archived: product.archived,
            cancellation_round: OmittedIfDefault(
                self.sales
                    .at(product.group_number)
                    .cancellation
                    .as_ref()
                    .map_or(0, |cancellation| cancellation.round),
            ),
            created_at: product.created_at,
        })
    }

    /// Returns whether this shard has a lane of any product, in O(1).
    pub fn has_lanes(&self) -> bool {
        self.products.has_lanes()
    }

    /// Returns the product's number of lanes, or 1 if the product is unknown. Needs no lookup if the shard
    /// has no lanes.
    pub fn lane_count(&self, product: &ProductId) -> u16 {
        let secret = self.hash_key.as_ref().filter(|_| self.has_lanes());
        let slot = secret.and_then(|secret| self.products.find(secret, product));
        slot.map_or(1, |slot| self.products.at(slot).terms.lane_count)
    }

    /// Iterates over this shard's lanes in product id order. Cost: O(products).
    pub fn lane_views(&self) -> impl Iterator<Item = (ProductId, LaneView)> {
        let view = |product: &Product| Some((product.id.clone(), product.lane.as_ref()?.view(product.stock)));
        self.products.iter_by_id().filter_map(view)
    }

    /// Returns the unfinished transfers of units from this shard's lanes to other lanes, so that a new leader
    /// can send them again. Resending is safe, because a lane ignores duplicates. Cost: O(products).
    pub fn unsettled_transfers(&self) -> Vec<LaneTransfer> {
        self.products.iter_by_id().flat_map(unsettled_transfers_of).collect()
    }
}

fn unsettled_transfers_of(product: &Product) -> Vec<LaneTransfer> {
    let Some(lane) = &product.lane else { return Vec::new() };
    let unsettled = (0..).zip(&lane.transfer_states).filter(|(_, link)| link.units_in_transit > 0);
    unsettled
        .map(|(to, link)| LaneTransfer {
            product: product.id.clone(),
            from: lane.index,
            to,
            number: link.last_sent_number,
            units: link.units_in_transit,
        })
        .collect()
}
