//! Loads a shard's state from a snapshot, chunk by chunk.

use super::error::Error;
use super::format::{Footer, Header, RecordCounts, SnapshotSection};
use crate::codec;
use crate::containers::hash_index::DuplicateKey;
use crate::containers::{NO_SLOT, StorageSlot};
use crate::shard::Shard;
use crate::types::ShardId;
use crate::types::view::ReservationStatus;

/// Rebuilds a shard from snapshot chunks. Memory use is proportional to the input.
pub struct SnapshotLoader {
    pub(super) shard: Shard,
    /// The [`SnapshotSection::write_order`] of the last section loaded.
    last_section_write_order: Option<u16>,
    /// Live reservations (held or being paid), each with the sequence number of its creation event.
    pub(super) live_reservations: Vec<(u64, StorageSlot)>,
    /// Paid, expired and cancelled reservations, each with the time at which it will be purged.
    pub(super) finished_reservations: Vec<(u64, StorageSlot)>,
    /// The number of loaded reservations that refer to a payment saga. It must equal the number of sagas.
    pub(super) linked_saga_count: usize,
    footer: Option<Footer>,
}

impl SnapshotLoader {
    pub fn new(shard: ShardId) -> SnapshotLoader {
        SnapshotLoader {
            shard: Shard::new(shard),
            last_section_write_order: None,
            live_reservations: Vec::new(),
            finished_reservations: Vec::new(),
            linked_saga_count: 0,
            footer: None,
        }
    }

    /// Sets the newest [state machine version](crate::MAX_STATE_MACHINE_VERSION) that the loader accepts. See
    /// [`Shard::with_max_state_machine_version`].
    #[must_use]
    pub fn with_max_state_machine_version(self, version: u16) -> SnapshotLoader {
        SnapshotLoader { shard: self.shard.with_max_state_machine_version(version), ..self }
    }

    /// Loads the next chunk. The loader must not be used after an error.
    ///
    /// # Errors
    /// Returns an [`Error`] if `chunk` is not a valid next chunk for this shard, or if earlier chunks held
    /// a record twice.
    pub fn feed(&mut self, chunk: &[u8]) -> Result<(), Error> {
        self.load_section(codec::decode(chunk)?)
    }

    pub(super) fn load_section(&mut self, section: SnapshotSection) -> Result<(), Error> {
        let is_new_section_kind = self.last_section_write_order != Some(section.write_order());
        self.check_section_order(section.write_order())?;
        if is_new_section_kind {
            self.finish_bulk_inserts().map_err(|DuplicateKey| Error::DuplicateId)?;
            self.start_bulk_insert(&section);
        }

        match section {
            SnapshotSection::Header(header) => self.load_header(&header),
            SnapshotSection::Products(rows) => rows.into_iter().try_for_each(|row| self.restore_product(row)),
            SnapshotSection::Lanes(rows) => rows.into_iter().try_for_each(|row| self.restore_lane(row)),
            SnapshotSection::Buyers(rows) => {
                for row in rows.iter() {
                    self.restore_buyer(row);
                }
                Ok(())
            }
            SnapshotSection::Sagas(rows) => rows.into_iter().try_for_each(|row| self.restore_saga(row)),
            SnapshotSection::ProviderPayments(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_provider_payment(row))
            }
            SnapshotSection::ProviderRefunds(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_provider_refund(row))
            }
            SnapshotSection::Reservations(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_reservation(row))
            }
            SnapshotSection::Orders(rows) => self.restore_orders(rows),
            SnapshotSection::Refunds(rows) => rows.into_iter().try_for_each(|row| self.restore_refund(&row)),
            SnapshotSection::StoredResults(rows) => {
                for stored_result in rows {
                    self.shard.idempotency.store_result(stored_result);
                }
                Ok(())
            }
            SnapshotSection::IdempotencyRecords(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_idempotency_record(&row))
            }
            SnapshotSection::Consumers(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_event_consumer(row))
            }
            SnapshotSection::Outbox(pages) => {
                pages.into_iter().try_for_each(|page| self.restore_outbox_page(page))
            }
            SnapshotSection::ProviderCursors(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_payment_provider_cursor(row))
            }
            SnapshotSection::Journal(journal) => self.restore_journal_state(journal),
            SnapshotSection::ArchiveGeneration(generation) => {
                self.shard.archive_manifest.set_generation(generation, &mut self.shard.digest);
                Ok(())
            }
            SnapshotSection::ArchiveFiles(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_archive_file(row))
            }
            SnapshotSection::ArchivedUnits(rows) => {
                rows.iter().try_for_each(|row| self.restore_archived_units(row))
            }
            SnapshotSection::Tombstones(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_erasure_tombstone(row))
            }
            SnapshotSection::NextAccessList(id) => {
                self.shard.access.set_next_list_id(id, &mut self.shard.digest);
                Ok(())
            }
            SnapshotSection::Access(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_access_list(row))
            }
            SnapshotSection::AccessEntries(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_access_entry(row))
            }
            SnapshotSection::CasValue(cas_value) => {
                self.shard.set_cas_value(cas_value);
                Ok(())
            }
            SnapshotSection::Recovery(recovery) => {
                self.shard.set_recovery(recovery);
                Ok(())
            }
            SnapshotSection::Sale(sale) => self.restore_sale(*sale),
            SnapshotSection::SignIns(rows) => {
                let has_duplicate =
                    rows.into_iter().any(|row| self.shard.sign_ins.put(row, &mut self.shard.digest));
                if has_duplicate { Err(Error::DuplicateId) } else { Ok(()) }
            }
            SnapshotSection::AccountLinks(rows) => {
                let hash_key = self.shard.hash_key.unwrap_or_default();
                let has_duplicate = rows
                    .into_iter()
                    .any(|row| self.shard.accounts.put(&hash_key, row, &mut self.shard.digest));
                if has_duplicate { Err(Error::DuplicateId) } else { Ok(()) }
            }
            SnapshotSection::SignInRevocation(time) => {
                self.shard.sign_ins.revoke_until(time, &mut self.shard.digest);
                Ok(())
            }
            SnapshotSection::Quotas(rows) => rows.into_iter().try_for_each(|row| self.restore_quota(row)),
            SnapshotSection::NextCodeSet(id) => {
                self.shard.codes.set_next_set_id(id, &mut self.shard.digest);
                Ok(())
            }
            SnapshotSection::CodeSets(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_code_set(row))
            }
            SnapshotSection::Codes(rows) => rows.into_iter().try_for_each(|row| self.restore_code(row)),
            SnapshotSection::Cancellations(rows) => {
                rows.into_iter().try_for_each(|row| self.restore_cancellation(row))
            }
            SnapshotSection::Activity(rows) => {
                let are_new =
                    rows.into_iter().all(|row| self.shard.activity.add(row, &mut self.shard.digest));
                if are_new { Ok(()) } else { Err(Error::DuplicateId) }
            }
            SnapshotSection::Revocations(rows) => {
                self.shard.revocations.set(rows, &mut self.shard.digest);
                Ok(())
            }
            SnapshotSection::Storefront(view) => {
                self.shard.storefront.set_view(view, &mut self.shard.digest);
                Ok(())
            }
            SnapshotSection::ImagePart(part) => {
                self.shard.storefront.put_part(part, &mut self.shard.digest);
                Ok(())
            }
            SnapshotSection::StaffTokens(tokens) => {
                for token in tokens {
                    self.shard.staff_tokens.push(token, &mut self.shard.digest);
                }
                Ok(())
            }
            SnapshotSection::Report(report) => {
                if self.shard.reports.add(*report, &mut self.shard.digest) {
                    Err(Error::DuplicateId)
                } else {
                    Ok(())
                }
            }
            SnapshotSection::Footer(footer) => {
                self.footer = Some(footer);
                Ok(())
            }
        }
    }

    /// Like [`SnapshotLoader::feed`], but keeps only what a backup must know about a snapshot, so that memory
    /// does not grow with the reservations and orders.
    pub fn feed_outline(&mut self, chunk: &[u8]) -> Result<(), Error> {
        use SnapshotSection::{
            ArchiveFiles, Consumers, Header, Lanes, Products, Recovery, Revocations, SignInRevocation,
            StaffTokens, Tombstones,
        };
        match codec::decode(chunk)? {
            Header(_) | Recovery(_) | Products(_) | Lanes(_) | Consumers(_) | ArchiveFiles(_)
            | Tombstones(_) | Revocations(_) | SignInRevocation(_) | StaffTokens(_) => self.feed(chunk),
            _ => Ok(()),
        }
    }

    /// Returns the partial, unverified shard that [`SnapshotLoader::feed_outline`] built. It is only for reading.
    pub fn into_outline(self) -> Shard {
        self.shard
    }

    /// Verifies the loaded state and returns the shard. This sorts all reservations, so it costs O(n log n).
    pub fn finish(self) -> Result<Shard, Error> {
        let expected = self.footer.as_ref().ok_or(Error::OutOfOrder)?.hash;
        let shard = self.finish_changed()?;

        let found = shard.state_hash();
        if found == expected { Ok(shard) } else { Err(Error::HashMismatch { found, expected }) }
    }

    /// Like [`SnapshotLoader::finish`], for sections that were changed and no longer have the footer's hash.
    pub(super) fn finish_changed(mut self) -> Result<Shard, Error> {
        let footer = self.footer.take().ok_or(Error::OutOfOrder)?;
        if footer.counts != self.record_counts() {
            return Err(Error::CountMismatch);
        }
        if self.linked_saga_count != self.shard.sagas.len() || !self.lanes_match_split_products() {
            return Err(Error::DanglingReference);
        }
        self.link_live_reservations_to_buyers();
        self.schedule_reservation_purges()?;
        let mut shard = self.shard;
        shard.products.flush_digests(&mut shard.digest);
        shard.access.flush_digests(&mut shard.digest);
        shard.update_access_schedules();
        shard.index_cancellations(|_| true);
        Ok(shard)
    }

    /// Enforces the section order: one header, then the other kinds of section in write order, then one
    /// footer.
    fn check_section_order(&mut self, write_order: u16) -> Result<(), Error> {
        let is_in_order = match self.last_section_write_order {
            None => write_order == 0,
            Some(previous) => write_order > 0 && write_order >= previous && self.footer.is_none(),
        };
        if !is_in_order {
            return Err(Error::OutOfOrder);
        }
        self.last_section_write_order = Some(write_order);
        Ok(())
    }

    /// Defers indexing if `section` is of a kind that can have millions of rows. The index is built when a
    /// section of another kind follows.
    fn start_bulk_insert(&mut self, section: &SnapshotSection) {
        match section {
            SnapshotSection::Buyers(_) => self.shard.buyers.start_bulk_insert(),
            SnapshotSection::Reservations(_) => self.shard.reservations.start_bulk_insert(),
            SnapshotSection::Orders(_) | SnapshotSection::ProviderPayments(_) => {
                self.shard.orders.start_bulk_insert()
            }
            SnapshotSection::IdempotencyRecords(_) => self.shard.idempotency.start_bulk_insert(),
            _ => {}
        }
    }

    fn finish_bulk_inserts(&mut self) -> Result<(), DuplicateKey> {
        self.shard.buyers.finish_bulk_insert()?;
        self.shard.reservations.finish_bulk_insert()?;
        self.shard.orders.finish_bulk_insert()?;
        self.shard.idempotency.finish_bulk_insert()
    }

    fn load_header(&mut self, header: &Header) -> Result<(), Error> {
        if header.shard != self.shard.id {
            return Err(Error::WrongShard { found: header.shard, expected: self.shard.id });
        }
        let max_state_machine_version = self.shard.max_state_machine_version;
        if !(1..=max_state_machine_version).contains(&header.state_machine_version) {
            return Err(Error::UnsupportedStateMachineVersion {
                found: header.state_machine_version,
                max_supported: max_state_machine_version,
            });
        }
        self.shard.now = header.now;
        self.shard.state_machine_version = header.state_machine_version;
        self.shard.hash_key = header.hash_key;
        self.shard.event_sequence = header.event_sequence;
        Ok(())
    }

    fn record_counts(&self) -> RecordCounts {
        RecordCounts {
            products: self.shard.products.len() as u64,
            buyers: self.shard.buyers.len() as u64,
            reservations: self.shard.reservations.len() as u64,
            orders: self.shard.orders.len() as u64,
            refunds: self.shard.refunds.len() as u64,
            stored_results: self.shard.idempotency.stored_results_len() as u64,
            idempotency_records: u64::from(self.shard.idempotency.len()),
        }
    }

    /// Returns whether each product that is split across shards has a lane, and no other product has a lane.
    fn lanes_match_split_products(&self) -> bool {
        let mut products = self.shard.products.iter_by_id();
        products.all(|product| (product.terms.lane_count > 1) == product.lane.is_some())
    }

    fn link_live_reservations_to_buyers(&mut self) {
        self.live_reservations.sort_unstable();
        for &(_, slot) in &self.live_reservations {
            let reservation = self.shard.reservations.at(slot);
            let buyer = reservation.buyer_slot;
            let product = reservation.product_slot;
            let purchase_limit_key = self.shard.purchase_limit_key(product);
            self.shard.buyers.link_live_reservation(buyer, purchase_limit_key, slot);
        }
    }

    fn schedule_reservation_purges(&mut self) -> Result<(), Error> {
        self.finished_reservations.sort_unstable();
        for &(_, slot) in &self.finished_reservations {
            let reservation = self.shard.reservations.at(slot);
            if reservation.status == ReservationStatus::Paid && reservation.order_slot == NO_SLOT {
                return Err(Error::DanglingReference);
            }
            self.shard.timers.start_retention(slot);
        }
        Ok(())
    }
}
