//! Converts the rows of a shard's snapshot to in-memory records, and rebuilds derived data such as indexes.
//!
//! A row refers to another row by its index among the rows of that kind. In memory, records refer to each
//! other by storage slot. A new shard assigns slots consecutively, so each row's index equals its slot.
//!
//! The methods that restore buyers, reservations, orders and idempotency records do not check for duplicates.
//! Duplicates are detected later, when the lookup table for that kind of record is built.

use super::error::Error;
use super::format::{
    ArchivedUnitsRow, IdempotencyRow, LaneRow, OrderRow, ProductRow, ProviderPaymentRow, ProviderRefundRow,
    RefundRow, ReservationRow,
};
use super::load::SnapshotLoader;
use crate::containers::hash_index::PREFETCH_LOOKUP_COUNT;
use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::shard::Shard;
use crate::state::access::access_codes::{Code, CodeSetId};
use crate::state::access::access_list::{AccessEntry, AccessKind, AccessList};
use crate::state::buyers::buyer_erasures::Tombstone;
use crate::state::idempotency::{IdempotencyRecord, ResultObjectKind};
use crate::state::optional_fields::OptionalFields;
use crate::state::orders::order::Order;
use crate::state::orders::refund::Refund;
use crate::state::orders::saga::Saga;
use crate::state::outbox::{JournalState, OutboxPage};
use crate::state::products::cancellations::Cancellation;
use crate::state::products::product::Product;
use crate::state::products::quotas::Quota;
use crate::state::reservation::Reservation;
use crate::types::access::EntryStatus;
use crate::types::access_code::CodeSetView;
use crate::types::archive::ArchiveFile;
use crate::types::cart::Line;
use crate::types::limits::EVENT_CONSUMERS_MAX;
use crate::types::sale::SaleView;
use crate::types::view::ReservationStatus;
use crate::types::{AccountName, BuyerId, ConsumerName, EventBlock, ReservationId, UnixMillis};

impl SnapshotLoader {
    pub(super) fn restore_product(&mut self, row: ProductRow) -> Result<(), Error> {
        let hash_key = self.hash_key();
        check_absent(self.shard.products.find(&hash_key, &row.id))?;
        let product = Product {
            revision: row.revision,
            stock: row.stock,
            demand: *row.demand,
            own_terms: row.own_terms,
            paused: row.paused,
            frozen: row.frozen,
            archived: row.archived,
            archived_at: *row.archived_at,
            ..Product::new(row.id, row.terms, row.created_at).with_details(row.details.0)
        };
        let slot = self.shard.products.add(&hash_key, product, &mut self.shard.sales);
        self.shard.products.set_sale_timers(slot, self.shard.now);
        Ok(())
    }

    pub(super) fn restore_sale(&mut self, view: SaleView) -> Result<(), Error> {
        let shard = &mut self.shard;
        let sale = shard.sales.find(&view.group).ok_or(Error::DanglingReference)?;
        check_absent(sale.view.as_ref())?;
        // Apply divides by a value that only validation keeps above zero.
        if !view.settings.is_valid() {
            return Err(Error::DuplicateId);
        }

        if view.schedule.is_paused {
            let slots = Vec::from_iter(shard.products.editable_in(&view.group).map(|(slot, _)| slot));
            for slot in slots {
                shard.products.mark_digest_stale_mut(slot).is_sale_paused = true;
            }
        }
        shard.sales.set_view(sale.number, view, &mut shard.digest);
        Ok(())
    }

    pub(super) fn restore_cancellation(&mut self, row: Cancellation) -> Result<(), Error> {
        let sale = self.shard.sales.find(&row.group).ok_or(Error::DanglingReference)?;
        check_absent(sale.cancellation.as_ref())?;
        self.shard.sales.set_cancellation(sale.number, row, &mut self.shard.digest);
        Ok(())
    }

    /// Restores a lane: this shard's share of a product whose stock is split across shards.
    pub(super) fn restore_lane(&mut self, row: LaneRow) -> Result<(), Error> {
        check_in_range(row.product, self.shard.products.len())?;
        let product = self.shard.products.at(row.product);
        check_absent(product.lane.as_ref())?;
        let lane_count = product.terms.lane_count;
        if row.lane.index >= lane_count || row.lane.transfer_states.len() != usize::from(lane_count) {
            return Err(Error::DanglingReference);
        }
        self.shard.products.set_lane(row.product, row.lane);
        Ok(())
    }

    pub(super) fn restore_buyer(&mut self, id: &BuyerId) {
        let hash = hashing::hash_text(&self.hash_key(), id);
        self.shard.buyers.add(hash, id);
    }

    pub(super) fn restore_reservation(&mut self, row: ReservationRow) -> Result<(), Error> {
        check_in_range(row.product, self.shard.products.len())?;
        check_in_range(row.buyer, self.shard.buyers.len())?;
        self.check_products_exist(&row.details.more_lines)?;

        let reservation = Reservation {
            id: row.id,
            sequence_or_purge_time: row.sequence_or_purge_time,
            created_at: row.created_at,
            amount: row.price.amount,
            optional: OptionalFields::new(row.reference, row.metadata.0, row.details.0),
            product_slot: row.product,
            buyer_slot: row.buyer,
            quantity: row.quantity,
            order_slot: NO_SLOT,
            hold_ms: row.hold_ms,
            currency: row.price.currency,
            status: row.status,
        };

        let deadline = self.shard.deadline_of_reservation(&reservation);
        self.linked_saga_count += usize::from(self.shard.sagas.find(row.id).is_some());
        let slot = self.shard.add_reservation(reservation);
        match deadline {
            None => self.finished_reservations.push((row.sequence_or_purge_time, slot)),
            Some(deadline) => {
                self.live_reservations.push((row.sequence_or_purge_time, slot));
                self.shard.arm_timer(deadline, slot);
                self.shard.count_paying_units(slot, u64::saturating_add);
                self.shard
                    .add_buyer_units(row.buyer, &self.shard.held_lines(self.shard.reservations.at(slot)));
            }
        }

        Ok(())
    }

    pub(super) fn restore_orders(&mut self, rows: Vec<OrderRow>) -> Result<(), Error> {
        let mut rows = rows.into_iter();
        while rows.len() > 0 {
            // Prefetch the reservations, because each order looks up its reservation and would miss the CPU
            // cache.
            self.shard.reservations.prefetch(rows.as_slice().iter().map(|row| row.reservation));
            rows.by_ref().take(PREFETCH_LOOKUP_COUNT).try_for_each(|row| self.restore_order(row))?;
        }
        Ok(())
    }

    fn restore_order(&mut self, row: OrderRow) -> Result<(), Error> {
        check_in_range(row.product, self.shard.products.len())?;
        check_in_range(row.buyer, self.shard.buyers.len())?;
        self.check_products_exist(&row.details.more_lines)?;
        // Reuse the product's SKU string if it is equal, to avoid one allocation per order.
        let product_sku = &self.shard.products.at(row.product).details.sku;
        let sku = if *row.sku == *product_sku { product_sku.clone() } else { row.sku.0 };
        let order_slot = self.shard.add_order(Order {
            id: row.id,
            reservation: row.reservation,
            sku,
            optional: OptionalFields::new(row.reference, row.metadata.0, row.details.0),
            payment_reference: row.payment,
            created_at: row.created_at,
            amount: row.price.amount,
            refunded_amount: row.refunded_amount,
            product: row.product,
            buyer: row.buyer,
            quantity: row.quantity,
            currency: row.price.currency,
            returned_units: *row.returned_units,
            status: row.status,
            restocked: row.restocked,
            provider_payment: None,
        });
        self.shard.add_buyer_units(row.buyer, &self.shard.sold_lines(self.shard.orders.at(order_slot)));
        self.link_order(row.reservation, order_slot);
        Ok(())
    }

    /// Links an order to its reservation. An order can outlive its reservation, so `id` may since have been
    /// reused for a newer reservation. In that case, nothing is linked.
    fn link_order(&mut self, id: ReservationId, order_slot: StorageSlot) {
        let Some(reservation_slot) = self.shard.reservations.find(id) else { return };
        let reservation = self.shard.reservations.at(reservation_slot);
        let is_own_order = self.shard.orders.at(order_slot).created_at >= reservation.created_at;
        if is_own_order && reservation.status == ReservationStatus::Paid {
            self.shard.reservations.at_mut(reservation_slot).order_slot = order_slot;
        }
    }

    pub(super) fn restore_refund(&mut self, row: &RefundRow) -> Result<(), Error> {
        check_in_range(row.order, self.shard.orders.len())?;
        check_absent(self.shard.refunds.find(row.id))?;
        self.shard.add_refund(Refund {
            id: row.id,
            created_at: row.created_at,
            amount: row.amount,
            order: row.order,
            lines: row.lines.to_vec(),
            restock_options: row.extension.clone(),
            wants_restock: row.restock,
            provider_refund: None,
        });
        Ok(())
    }

    /// Restores a saga. Sagas load before reservations, because a reservation's deadline depends on its saga.
    pub(super) fn restore_saga(&mut self, saga: Saga) -> Result<(), Error> {
        check_absent(self.shard.sagas.find(saga.reservation))?;
        self.shard.add_saga(saga);
        Ok(())
    }

    pub(super) fn restore_provider_payment(&mut self, row: ProviderPaymentRow) -> Result<(), Error> {
        check_in_range(row.order, self.shard.orders.len())?;
        check_absent(self.shard.orders.at(row.order).provider_payment.as_ref())?;
        self.shard.edit_order_record(row.order, |order| order.provider_payment = Some(Box::new(row.payment)));
        Ok(())
    }

    pub(super) fn restore_provider_refund(&mut self, row: ProviderRefundRow) -> Result<(), Error> {
        check_in_range(row.refund, self.shard.refunds.len())?;
        check_absent(self.shard.refunds.at(row.refund).provider_refund.as_ref())?;
        self.shard
            .change_refund(row.refund, |refund| refund.provider_refund = Some(Box::new(row.provider_refund)));
        Ok(())
    }

    pub(super) fn restore_event_consumer(
        &mut self,
        (name, sequence): (ConsumerName, u64),
    ) -> Result<(), Error> {
        check_absent(self.shard.consumer_cursor(&name))?;
        if sequence > self.shard.event_sequence || self.shard.consumers().count() >= EVENT_CONSUMERS_MAX {
            return Err(Error::DanglingReference);
        }
        self.shard.set_consumer_cursor(&name, sequence);
        Ok(())
    }

    pub(super) fn restore_payment_provider_cursor(
        &mut self,
        (account, cursor): (AccountName, UnixMillis),
    ) -> Result<(), Error> {
        check_absent(self.shard.payment_event_cursor(&account))?;
        self.shard.set_provider_cursor(account, cursor);
        Ok(())
    }

    pub(super) fn restore_outbox_page(&mut self, page: OutboxPage) -> Result<(), Error> {
        let is_expected = self.shard.outbox.can_append_page(&page) && self.shard.outbox.has_consumers();
        let events = page.decode().filter(|_| is_expected).ok_or(Error::DanglingReference)?;
        for event in events.iter() {
            EventBlock::append(&mut self.shard.event_blocks, event);
        }
        self.shard.digest.add(self.shard.outbox.restore_page(page));
        if self.shard.outbox.newest_sequence().is_some_and(|newest| newest > self.shard.event_sequence) {
            return Err(Error::DanglingReference);
        }
        Ok(())
    }

    /// Restores where the stored event history starts, and each event consumer's replay count.
    pub(super) fn restore_journal_state(&mut self, journal: JournalState) -> Result<(), Error> {
        let is_consumer = |name| self.shard.consumer_cursor(name).is_some();
        if journal.start_sequence > self.shard.event_sequence
            || !journal.replay_counts.keys().all(is_consumer)
        {
            return Err(Error::DanglingReference);
        }
        self.shard.outbox.change_journal_state(&mut self.shard.digest, |state| *state = journal);
        Ok(())
    }

    pub(super) fn restore_archive_file(&mut self, file: ArchiveFile) -> Result<(), Error> {
        check_absent(self.shard.archive_manifest.file(file.id.number))?;
        let product =
            self.shard.products.find(&self.hash_key(), &file.product).ok_or(Error::DanglingReference)?;
        self.shard.stats.add_archive_file(product, &file, &self.shard.products);
        self.shard.archive_manifest.put(file, &mut self.shard.digest);
        Ok(())
    }

    pub(super) fn restore_archived_units(&mut self, row: &ArchivedUnitsRow) -> Result<(), Error> {
        check_in_range(row.product, self.shard.products.len())?;
        check_in_range(row.buyer, self.shard.buyers.len())?;
        if self.shard.archived_units.get(row.buyer, row.product) > 0 {
            return Err(Error::DuplicateId);
        }
        self.shard.set_archived_units(row.buyer, row.product, row.units);
        Ok(())
    }

    /// Restores the record that a buyer's personal data was erased.
    pub(super) fn restore_erasure_tombstone(&mut self, tombstone: Tombstone) -> Result<(), Error> {
        check_absent(self.shard.erasure_tombstones.put(tombstone, &mut self.shard.digest))
    }

    /// Restores a queue, waitlist or draw.
    pub(super) fn restore_access_list(&mut self, list: AccessList) -> Result<(), Error> {
        check_in_range(list.id, self.shard.access.next_list_id() as usize)?;
        let is_gate =
            list.product == NO_SLOT && (list.gate().is_some() || matches!(list.kind, AccessKind::Dropped));
        let own_product = (!is_gate).then_some(&list.product);
        for &product in list.draw().into_iter().flat_map(|draw| draw.stock.keys()).chain(own_product) {
            check_in_range(product, self.shard.products.len())?;
        }
        check_absent(self.shard.access.get_list(list.id))?;
        check_absent(self.shard.register_list(list))
    }

    /// Restores a buyer's entry in a queue, waitlist or draw.
    pub(super) fn restore_access_entry(&mut self, entry: AccessEntry) -> Result<(), Error> {
        let access = &self.shard.access;
        if access.get_list(entry.list).ok_or(Error::DanglingReference)?.product != NO_SLOT {
            check_in_range(entry.product, self.shard.products.len())?;
        }
        check_absent(access.find_entry(&self.hash_key(), entry.list, &entry.buyer))?;
        check_absent(
            access
                .index(entry.list)
                .waiting
                .get(entry.sort_key)
                .filter(|_| entry.status == EntryStatus::Waiting),
        )?;
        self.shard.add_entry(entry);
        Ok(())
    }

    pub(super) fn restore_idempotency_record(&mut self, row: &IdempotencyRow) -> Result<(), Error> {
        let subject_count = match row.kind.subject_kind() {
            ResultObjectKind::StoredResult => self.shard.idempotency.stored_results_len(),
            ResultObjectKind::Refund => self.shard.refunds.len(),
            ResultObjectKind::Reservation => self.shard.reservations.len(),
        };
        check_in_range(row.subject, subject_count)?;
        if let Some(owner) = row.owner {
            check_in_range(owner, self.shard.buyers.len())?;
        }
        if self.shard.idempotency.newest_created_at().is_some_and(|newest| newest > row.created_at) {
            return Err(Error::IdempotencyOutOfOrder);
        }
        let owner = row.owner.unwrap_or(NO_SLOT);
        let record = IdempotencyRecord {
            key_fingerprint: row.key,
            created_at: row.created_at,
            subject: row.subject,
            owner,
            kind: row.kind,
        };
        self.shard.add_idempotency_record(record);
        Ok(())
    }

    pub(super) fn restore_quota(&mut self, quota: Quota) -> Result<(), Error> {
        let Shard { quotas, products, digest, .. } = &mut self.shard;
        quota.products.iter().try_for_each(|&product| check_in_range(product, products.len()))?;
        check_absent(quotas.get(&quota.group, &quota.name))?;
        let members = quota.products.clone();
        quotas.add(quota, products, digest);
        for slot in members {
            products.mark_digest_stale_mut(slot).quota_room = quotas.room_for(slot);
        }
        Ok(())
    }

    pub(super) fn restore_code_set(&mut self, (id, set): (CodeSetId, CodeSetView)) -> Result<(), Error> {
        let Shard { codes, digest, .. } = &mut self.shard;
        if id >= codes.next_set_id() {
            return Err(Error::DanglingReference);
        }
        check_absent(codes.set(id))?;
        check_absent(codes.set_id(&set.group, &set.name))?;
        codes.add_set(id, set, digest);
        Ok(())
    }

    pub(super) fn restore_code(&mut self, code: Code) -> Result<(), Error> {
        self.shard.codes.set(code.set).ok_or(Error::DanglingReference)?;
        check_absent(self.shard.codes.code(&code.hash))?;
        self.shard.codes.add_code(code, &mut self.shard.digest);
        Ok(())
    }

    #[inline]
    fn check_products_exist(&self, lines: &[Line]) -> Result<(), Error> {
        let all_exist = lines.iter().all(|line| self.shard.products.slot_of(&line.product).is_some());
        if all_exist { Ok(()) } else { Err(Error::DanglingReference) }
    }

    /// Returns the shard's hash key. The default is never used: an uninitialized shard has nothing to hash.
    fn hash_key(&self) -> [u8; 16] {
        self.shard.hash_key.unwrap_or_default()
    }
}

fn check_in_range(row_index: u32, len: usize) -> Result<(), Error> {
    if (row_index as usize) < len { Ok(()) } else { Err(Error::DanglingReference) }
}

fn check_absent<T>(existing: Option<T>) -> Result<(), Error> {
    if existing.is_none() { Ok(()) } else { Err(Error::DuplicateId) }
}
