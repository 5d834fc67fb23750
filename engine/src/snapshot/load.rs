//! Loads a snapshot chunk by chunk. A slot is a record's position in the shard's storage.

use super::error::Error;
use super::format::{Counts, End, Header, Section};
use crate::codec;
use crate::shard::Shard;
use crate::state::hash_index::DuplicateKey;
use crate::state::{NO_SLOT, Slot};
use crate::types::ShardId;
use crate::types::view::ReservationStatus;

/// Rebuilds a shard from snapshot chunks. Memory use is proportional to the input.
pub struct Loader {
    pub(super) shard: Shard,
    /// The [`Section::position`] of the last section loaded.
    last_position: Option<u8>,
    /// Live reservations (held or being paid), each with the sequence number of its creation event.
    pub(super) live: Vec<(u64, Slot)>,
    /// Paid, expired and cancelled reservations, each with the time at which it will be purged.
    pub(super) finished: Vec<(u64, Slot)>,
    /// The number of loaded reservations that have a saga (a record of payment attempts).
    pub(super) sagas_linked: usize,
    end: Option<End>,
}

impl Loader {
    pub fn new(shard: ShardId) -> Loader {
        Loader {
            shard: Shard::new(shard),
            last_position: None,
            live: Vec::new(),
            finished: Vec::new(),
            sagas_linked: 0,
            end: None,
        }
    }

    /// Sets the newest supported [rules version](crate::MAX_RULES_VERSION). See [`Shard::with_max_rules`].
    #[must_use]
    pub fn with_max_rules(self, version: u16) -> Loader {
        Loader { shard: self.shard.with_max_rules(version), ..self }
    }

    /// Loads the next chunk. The loader must not be used after an error.
    ///
    /// # Errors
    /// Returns an [`Error`] if `chunk` is not a valid next chunk for this shard, or if earlier chunks held
    /// a record twice.
    pub fn feed(&mut self, chunk: &[u8]) -> Result<(), Error> {
        let section = codec::decode::<Section>(chunk)?;
        let is_new_kind = self.last_position != Some(section.position());
        self.check_section_order(section.position())?;
        if is_new_kind {
            self.finish_bulk_inserts().map_err(|DuplicateKey| Error::Duplicate)?;
            self.start_bulk_insert(&section);
        }
        match section {
            Section::Header(header) => self.load_header(&header),
            Section::Products(rows) => rows.into_iter().try_for_each(|row| self.product(row)),
            Section::Lanes(rows) => rows.into_iter().try_for_each(|row| self.lane(row)),
            Section::Buyers(rows) => {
                rows.iter().for_each(|row| self.buyer(row));
                Ok(())
            }
            Section::Sagas(rows) => rows.into_iter().try_for_each(|row| self.saga(row)),
            Section::Charges(rows) => rows.into_iter().try_for_each(|row| self.charge(row)),
            Section::ProviderRefunds(rows) => rows.into_iter().try_for_each(|row| self.provider_refund(row)),
            Section::Reservations(rows) => rows.into_iter().try_for_each(|row| self.reservation(row)),
            Section::Orders(rows) => self.orders(rows),
            Section::Refunds(rows) => rows.into_iter().try_for_each(|row| self.refund(&row)),
            Section::StoredResults(rows) => {
                rows.into_iter().for_each(|done| {
                    self.shard.idempotency.store_result(done);
                });
                Ok(())
            }
            Section::IdempotencyRecords(rows) => {
                rows.into_iter().try_for_each(|row| self.idempotency_record(&row))
            }
            Section::Consumers(rows) => rows.into_iter().try_for_each(|row| self.consumer(row)),
            Section::Outbox(pages) => pages.into_iter().try_for_each(|page| self.outbox_page(page)),
            Section::ProviderCursors(rows) => rows.into_iter().try_for_each(|row| self.provider_cursor(row)),
            Section::Journal(journal) => self.journal(journal),
            Section::ArchiveGeneration(generation) => {
                self.shard.archive.set_generation(generation, &mut self.shard.digest);
                Ok(())
            }
            Section::ArchiveFiles(rows) => rows.into_iter().try_for_each(|row| self.archive_file(row)),
            Section::ArchivedUnits(rows) => rows.iter().try_for_each(|row| self.archived_units(row)),
            Section::Tombstones(rows) => rows.into_iter().try_for_each(|row| self.tombstone(row)),
            Section::NextAccessList(id) => {
                self.shard.access.set_next_list(id, &mut self.shard.digest);
                Ok(())
            }
            Section::AccessLists(rows) => rows.into_iter().try_for_each(|row| self.access_list(row)),
            Section::AccessEntries(rows) => rows.into_iter().try_for_each(|row| self.access_entry(row)),
            Section::Register(register) => {
                self.shard.set_register(register);
                Ok(())
            }
            Section::End(end) => {
                self.end = Some(end);
                Ok(())
            }
        }
    }

    /// Verifies the loaded state and returns the shard. This sorts all reservations, so it costs O(n log n).
    pub fn finish(mut self) -> Result<Shard, Error> {
        let end = self.end.take().ok_or(Error::OutOfOrder)?;
        if end.counts != self.counts() {
            return Err(Error::CountMismatch);
        }
        if self.sagas_linked != self.shard.sagas.len() || !self.are_lanes_complete() {
            return Err(Error::DanglingReference);
        }
        self.link_live_to_buyers();
        self.start_retention()?;
        let mut shard = self.shard;
        shard.products.flush_digests(&mut shard.digest);
        shard.access.flush_digests(&mut shard.digest);
        shard.schedule_access();
        let found = shard.hash();
        if found == end.hash { Ok(shard) } else { Err(Error::HashMismatch { found, expected: end.hash }) }
    }

    /// Enforces the section order: one header first, one end last, and the other kinds in order between them.
    fn check_section_order(&mut self, position: u8) -> Result<(), Error> {
        let is_in_order = match self.last_position {
            None => position == 0,
            Some(previous) => position > 0 && position >= previous && self.end.is_none(),
        };
        if !is_in_order {
            return Err(Error::OutOfOrder);
        }
        self.last_position = Some(position);
        Ok(())
    }

    /// Defers indexing for the kinds that can have millions of rows, until a section of another kind follows.
    fn start_bulk_insert(&mut self, section: &Section) {
        match section {
            Section::Buyers(_) => self.shard.buyers.start_bulk_insert(),
            Section::Reservations(_) => self.shard.reservations.start_bulk_insert(),
            Section::Orders(_) | Section::Charges(_) => self.shard.orders.start_bulk_insert(),
            Section::IdempotencyRecords(_) => self.shard.idempotency.start_bulk_insert(),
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
        let max_rules_version = self.shard.max_rules_version;
        if !(1..=max_rules_version).contains(&header.rules_version) {
            return Err(Error::UnknownRules { found: header.rules_version, known: max_rules_version });
        }
        self.shard.now = header.now;
        self.shard.rules_version = header.rules_version;
        self.shard.secret = header.secret;
        self.shard.event_sequence = header.event_sequence;
        Ok(())
    }

    fn counts(&self) -> Counts {
        Counts {
            products: self.shard.products.len() as u64,
            buyers: self.shard.buyers.len() as u64,
            reservations: self.shard.reservations.len() as u64,
            orders: self.shard.orders.len() as u64,
            refunds: self.shard.refunds.len() as u64,
            stored_results: self.shard.idempotency.stored_results_len() as u64,
            idempotency_records: u64::from(self.shard.idempotency.len()),
        }
    }

    /// Returns whether exactly the products that are split across shards have a lane (this shard's share of
    /// the stock).
    fn are_lanes_complete(&self) -> bool {
        let mut products = self.shard.products.in_id_order();
        products.all(|product| (product.terms.lanes > 1) == product.lane.is_some())
    }

    fn link_live_to_buyers(&mut self) {
        self.live.sort_unstable();
        for &(_, slot) in &self.live {
            let reservation = self.shard.reservations.at(slot);
            let (buyer, product) = (reservation.buyer, reservation.product);
            let usage_key = self.shard.usage_key(product);
            self.shard.buyers.link_live(buyer, usage_key, slot);
        }
    }

    fn start_retention(&mut self) -> Result<(), Error> {
        self.finished.sort_unstable();
        for &(_, slot) in &self.finished {
            let reservation = self.shard.reservations.at(slot);
            if reservation.status == ReservationStatus::Paid && reservation.order == NO_SLOT {
                return Err(Error::DanglingReference);
            }
            self.shard.timers.start_retention(slot);
        }
        Ok(())
    }
}
