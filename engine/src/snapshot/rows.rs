//! Converts records to snapshot rows. Slots (in-memory indexes, which have gaps) are replaced with ranks
//! (consecutive indexes).

use super::format::{
    ArchivedUnitsRow, ChargeRow, IdempotencyRow, LaneRow, OrderRow, ProductRow, ProviderRefundRow, RefundRow,
    ReservationRow,
};
use crate::codec::Extension;
use crate::state::archive::ArchivedUnits;
use crate::state::idempotency::{IdempotencyRecord, Subject};
use crate::state::order::Order;
use crate::state::pages::Ranks;
use crate::state::product::Product;
use crate::state::refund::Refund;
use crate::state::reservation::Reservation;
use crate::state::{NO_SLOT, Slot};

/// Slot-to-rank maps for every kind of record that others refer to.
pub(super) struct RankMaps {
    pub(super) products: Ranks,
    pub(super) buyers: Ranks,
    pub(super) reservations: Ranks,
    pub(super) orders: Ranks,
    pub(super) refunds: Ranks,
    pub(super) stored_results: Ranks,
}

impl RankMaps {
    pub(super) fn reservation(&self, record: &Reservation) -> ReservationRow {
        ReservationRow {
            id: record.id,
            sequence_or_purge_time: record.sequence_or_purge_time,
            created_at: record.created_at,
            price: record.price(),
            metadata: Extension(record.annotations.metadata()),
            reference: record.annotations.reference().cloned(),
            edits: Extension(record.annotations.edits().cloned().unwrap_or_default()),
            product: self.products.of(record.product),
            buyer: self.buyers.of(record.buyer),
            quantity: record.quantity,
            hold_ms: record.hold_ms,
            status: record.status,
        }
    }

    pub(super) fn order(&self, record: &Order) -> OrderRow {
        OrderRow {
            id: record.id,
            reservation: record.reservation,
            metadata: Extension(record.annotations.metadata()),
            reference: record.annotations.reference().cloned(),
            sku: Extension(record.sku.clone()),
            payment: record.payment_reference.clone(),
            created_at: record.created_at,
            price: record.price(),
            refunded: record.refunded,
            edits: Extension(record.annotations.edits().cloned().unwrap_or_default()),
            product: self.products.of(record.product),
            buyer: self.buyers.of(record.buyer),
            quantity: record.quantity,
            returned: Extension(record.returned),
            status: record.status,
            restocked: record.restocked,
        }
    }

    pub(super) fn refund(&self, record: &Refund) -> RefundRow {
        RefundRow {
            id: record.id,
            created_at: record.created_at,
            amount: record.amount,
            order: self.orders.of(record.order),
            restock: record.wants_restock,
        }
    }

    pub(super) fn archived_units(
        &self,
        &ArchivedUnits { buyer, product, units }: &ArchivedUnits,
    ) -> ArchivedUnitsRow {
        ArchivedUnitsRow { buyer: self.buyers.of(buyer), product: self.products.of(product), units }
    }

    /// Returns the row for this shard's share (lane) of the stock, if the product is split across shards.
    pub(super) fn lane(&self, slot: Slot, record: &Product) -> Option<LaneRow> {
        Some(LaneRow { lane: record.lane.as_deref()?.clone(), product: self.products.of(slot) })
    }

    pub(super) fn charge(&self, slot: Slot, record: &Order) -> Option<ChargeRow> {
        Some(ChargeRow { charge: record.charge.as_deref()?.clone(), order: self.orders.of(slot) })
    }

    pub(super) fn provider_refund(&self, slot: Slot, record: &Refund) -> Option<ProviderRefundRow> {
        let provider = record.provider.as_deref()?.clone();
        Some(ProviderRefundRow { refund: self.refunds.of(slot), provider })
    }

    pub(super) fn idempotency_record(&self, record: &IdempotencyRecord) -> IdempotencyRow {
        let ranks = match record.kind.subject() {
            Subject::Stored => &self.stored_results,
            Subject::Refund => &self.refunds,
            Subject::Reservation => &self.reservations,
        };
        IdempotencyRow {
            key: record.key,
            created_at: record.created_at,
            subject: ranks.of(record.subject),
            owner: (record.owner != NO_SLOT).then(|| self.buyers.of(record.owner)),
            kind: record.kind,
        }
    }
}

pub(super) fn product(record: &Product) -> ProductRow {
    ProductRow {
        id: record.id.clone(),
        terms: record.terms.clone(),
        details: record.details.clone(),
        revision: record.revision,
        stock: record.stock,
        created_at: record.created_at,
        paused: record.paused,
        frozen: record.frozen,
        archived: record.archived,
        archived_at: Extension(record.archived_at),
    }
}
