//! Converts in-memory records to snapshot rows. In memory, a record refers to another by its slot (storage
//! index), and some slots are empty. A row refers to it by rank: its index among the occupied slots.

use super::format::{
    ArchivedUnitsRow, IdempotencyRow, LaneRow, OrderRow, ProductRow, ProviderPaymentRow, ProviderRefundRow,
    RefundRow, ReservationRow,
};
use crate::codec::OmittedIfDefault;
use crate::containers::paged_slab::SlotRanks;
use crate::containers::{NO_SLOT, StorageSlot};
use crate::state::idempotency::{IdempotencyRecord, ResultObjectKind};
use crate::state::orders::archive::ArchivedPurchaseUnits;
use crate::state::orders::order::Order;
use crate::state::orders::refund::Refund;
use crate::state::products::product::Product;
use crate::state::reservation::Reservation;

/// Slot-to-rank maps for every kind of record that others refer to.
pub(super) struct RankMaps {
    pub(super) products: SlotRanks,
    pub(super) buyers: SlotRanks,
    pub(super) reservations: SlotRanks,
    pub(super) orders: SlotRanks,
    pub(super) refunds: SlotRanks,
    pub(super) stored_results: SlotRanks,
}

impl RankMaps {
    pub(super) fn reservation_row(&self, record: &Reservation) -> ReservationRow {
        let &Reservation {
            id,
            sequence_or_purge_time,
            created_at,
            amount: _,
            ref optional,
            product_slot,
            buyer_slot,
            quantity,
            order_slot: _,
            hold_ms,
            currency: _,
            status,
        } = record;
        ReservationRow {
            id,
            sequence_or_purge_time,
            created_at,
            price: record.price(),
            metadata: OmittedIfDefault(optional.metadata()),
            reference: optional.reference().cloned(),
            details: OmittedIfDefault(optional.details().cloned().unwrap_or_default()),
            product: self.products.rank_of(product_slot),
            buyer: self.buyers.rank_of(buyer_slot),
            quantity,
            hold_ms,
            status,
        }
    }

    pub(super) fn order_row(&self, record: &Order) -> OrderRow {
        let &Order {
            id,
            reservation,
            ref sku,
            ref optional,
            ref payment_reference,
            created_at,
            amount: _,
            refunded_amount,
            product,
            buyer,
            quantity,
            returned_units,
            currency: _,
            status,
            restocked,
            provider_payment: _,
        } = record;

        OrderRow {
            id,
            reservation,
            metadata: OmittedIfDefault(optional.metadata()),
            reference: optional.reference().cloned(),
            sku: OmittedIfDefault(sku.clone()),
            payment: payment_reference.clone(),
            created_at,
            price: record.price(),
            refunded_amount,
            details: OmittedIfDefault(optional.details().cloned().unwrap_or_default()),
            product: self.products.rank_of(product),
            buyer: self.buyers.rank_of(buyer),
            quantity,
            returned_units: OmittedIfDefault(returned_units),
            status,
            restocked,
        }
    }

    pub(super) fn refund_row(&self, record: &Refund) -> RefundRow {
        RefundRow {
            id: record.id,
            created_at: record.created_at,
            amount: record.amount,
            order: self.orders.rank_of(record.order),
            lines: OmittedIfDefault(record.lines.clone()),
            extension: record.restock_options.clone(),
            restock: record.wants_restock,
        }
    }

    pub(super) fn archived_units_row(
        &self,
        &ArchivedPurchaseUnits { buyer, product, units }: &ArchivedPurchaseUnits,
    ) -> ArchivedUnitsRow {
        ArchivedUnitsRow { buyer: self.buyers.rank_of(buyer), product: self.products.rank_of(product), units }
    }

    /// Returns the row for the product's stock lane, or `None` if the stock is not split across shards.
    pub(super) fn lane_row(&self, slot: StorageSlot, record: &Product) -> Option<LaneRow> {
        Some(LaneRow { lane: record.lane.as_deref()?.clone(), product: self.products.rank_of(slot) })
    }

    pub(super) fn provider_payment_row(
        &self,
        slot: StorageSlot,
        record: &Order,
    ) -> Option<ProviderPaymentRow> {
        Some(ProviderPaymentRow {
            payment: record.provider_payment.as_deref()?.clone(),
            order: self.orders.rank_of(slot),
        })
    }

    pub(super) fn provider_refund_row(
        &self,
        slot: StorageSlot,
        record: &Refund,
    ) -> Option<ProviderRefundRow> {
        let provider_refund = record.provider_refund.as_deref()?.clone();
        Some(ProviderRefundRow { refund: self.refunds.rank_of(slot), provider_refund })
    }

    pub(super) fn idempotency_row(&self, record: &IdempotencyRecord) -> IdempotencyRow {
        let ranks = match record.kind.subject_kind() {
            ResultObjectKind::StoredResult => &self.stored_results,
            ResultObjectKind::Refund => &self.refunds,
            ResultObjectKind::Reservation => &self.reservations,
        };
        IdempotencyRow {
            key: record.key_fingerprint,
            created_at: record.created_at,
            subject: ranks.rank_of(record.subject),
            owner: (record.owner != NO_SLOT).then(|| self.buyers.rank_of(record.owner)),
            kind: record.kind,
        }
    }
}

pub(super) fn product_row(record: &Product) -> ProductRow {
    let &Product {
        ref id,
        ref terms,
        own_terms,
        ref details,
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
        catalog_digest: _,
        lane: _,
        quota_room: _,
        demand,
        tracking: _,
    } = record;

    ProductRow {
        id: id.clone(),
        terms: terms.clone(),
        details: details.clone(),
        revision,
        stock,
        demand: OmittedIfDefault(demand),
        created_at,
        own_terms,
        paused,
        frozen,
        archived,
        archived_at: OmittedIfDefault(archived_at),
    }
}
