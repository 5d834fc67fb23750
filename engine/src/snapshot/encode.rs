//! Encodes a snapshot of a shard's state in chunks.
//!
//! Each chunk holds one [`SnapshotSection`], which is typically a list of rows (encoded records). A row
//! refers to another row by rank: that row's index among the rows of its kind.

use std::iter;
use std::sync::Arc;

use bincode::Encode;

use super::format::{Footer, Header, RecordCounts, SnapshotSection};
use super::records_to_rows::{self, RankMaps};
use super::state_snapshot::StateSnapshot;
use crate::codec;
use crate::containers::StorageSlot;
use crate::containers::page::RECORDS_PER_PAGE;
use crate::containers::paged_slab::SlabSnapshot;
use crate::state::outbox::{JournalState, OutboxPage};
use crate::types::archive::ArchiveFile;
use crate::types::{CommandSuccess, Recovery};

/// Initial capacity of a chunk's buffer. It fits nearly all chunks, which avoids repeated reallocation.
const CHUNK_CAPACITY_BYTES: usize = 96 << 10;
/// Maximum size of the rows in a chunk of records, unless it has only one. With the largest metadata, a chunk would
/// otherwise take many megabytes, which a node that is nearly full does not have.
const ROWS_BYTES_MAX: usize = 256 << 10;

impl StateSnapshot {
    /// Encodes the snapshot in chunks of about 64 KiB, which must be loaded in the same order. Each chunk
    /// covers a fixed number of in-memory pages of records, so it is smaller if those pages are partly empty.
    /// Unusually large records take more chunks. Each chunk is encoded lazily, in a few hundred microseconds.
    pub fn chunks(self) -> impl Iterator<Item = Vec<u8>> + Send {
        let ranks = Arc::new(RankMaps {
            products: self.products.ranks(),
            buyers: self.buyers.ranks(),
            reservations: self.reservations.ranks(),
            orders: self.orders.ranks(),
            refunds: self.refunds.ranks(),
            stored_results: self.stored_results.ranks(),
        });

        let stock_lanes =
            sparse_sections(&self.products, 8, &ranks, SnapshotSection::Lanes, RankMaps::lane_row);
        let provider_payments = sparse_sections(
            &self.orders,
            16,
            &ranks,
            SnapshotSection::ProviderPayments,
            RankMaps::provider_payment_row,
        );
        let provider_refunds = sparse_sections(
            &self.refunds,
            16,
            &ranks,
            SnapshotSection::ProviderRefunds,
            RankMaps::provider_refund_row,
        );

        let consumers = self.consumer_sections();
        let outbox = self.outbox_sections();
        let journal = self.event_journal_section();
        let archive_files = self.archive_file_sections();
        let erased_buyers = self.erased_buyer_sections();
        let archived_units = sparse_sections(
            &self.archived_units,
            128,
            &ranks,
            SnapshotSection::ArchivedUnits,
            |ranks, _, units| Some(ranks.archived_units_row(units)),
        );

        let payment_event_cursors: Vec<_> = self.provider_event_cursors.clone().into_iter().collect();
        let mut sales = Vec::from_iter(self.sales.iter().filter_map(|sale| sale.view.clone()));
        sales.sort_unstable_by(|a, b| a.group.cmp(&b.group));
        let mut cancellations =
            Vec::from_iter(self.sales.iter().filter_map(|sale| sale.cancellation.as_deref().cloned()));
        cancellations.sort_unstable_by(|a, b| a.group.cmp(&b.group));
        let revocations = self.revocations.to_vec();
        let reports = Vec::from_iter(self.reports.iter().cloned());
        let code_sets = self.codes.sets.iter().map(|(&id, set)| (id, (**set).clone())).collect();
        let storefront = Arc::clone(self.storefront.view());
        let image_parts = Vec::from_iter(self.storefront.parts().cloned());

        let header = SnapshotSection::Header(self.header());
        let footer = SnapshotSection::Footer(self.footer());

        let stored_results =
            record_sections(self.stored_results, 8, &ranks, SnapshotSection::StoredResults, |_, result| {
                CommandSuccess::clone(result)
            });
        let idempotency_records = record_sections(
            self.idempotency_records,
            40,
            &ranks,
            SnapshotSection::IdempotencyRecords,
            RankMaps::idempotency_row,
        );

        iter::once(header)
            .chain((self.recovery != Recovery::default()).then_some(SnapshotSection::Recovery(self.recovery)))
            .chain(record_sections(self.products, 8, &ranks, SnapshotSection::Products, |_, product| {
                records_to_rows::product_row(product)
            }))
            .chain(stock_lanes)
            .chain(record_sections(self.buyers, 96, &ranks, SnapshotSection::Buyers, |_, buyer| {
                buyer.clone()
            }))
            .chain(record_sections(self.sagas, 2, &ranks, SnapshotSection::Sagas, |_, saga| saga.clone()))
            .chain(record_sections(
                self.reservations,
                24,
                &ranks,
                SnapshotSection::Reservations,
                RankMaps::reservation_row,
            ))
            .chain(record_sections(self.orders, 16, &ranks, SnapshotSection::Orders, RankMaps::order_row))
            .chain(provider_payments)
            .chain(record_sections(self.refunds, 48, &ranks, SnapshotSection::Refunds, RankMaps::refund_row))
            .chain(provider_refunds)
            .chain(stored_results)
            .chain(idempotency_records.filter(|_| includes_idempotency_records()))
            .chain(consumers)
            .chain(outbox)
            .chain(
                (!payment_event_cursors.is_empty())
                    .then_some(SnapshotSection::ProviderCursors(payment_event_cursors)),
            )
            .chain(journal)
            .chain(archive_files)
            .chain(archived_units)
            .chain(erased_buyers)
            .chain(
                (self.access.next_list_id > 0)
                    .then_some(SnapshotSection::NextAccessList(self.access.next_list_id)),
            )
            .chain(record_sections(self.access.lists, 1, &ranks, SnapshotSection::Access, |_, list| {
                list.clone()
            }))
            .chain(record_sections(
                self.access.entries,
                32,
                &ranks,
                SnapshotSection::AccessEntries,
                |_, entry| entry.clone(),
            ))
            .chain((self.cas_value.version > 0).then_some(SnapshotSection::CasValue(self.cas_value)))
            .chain(sales.into_iter().map(|sale| SnapshotSection::Sale(Box::new(Arc::unwrap_or_clone(sale)))))
            .chain(record_sections(self.sign_ins, 16, &ranks, SnapshotSection::SignIns, |_, sign_in| {
                sign_in.clone()
            }))
            .chain(
                (self.sign_ins_revoked_until.0 > 0)
                    .then_some(SnapshotSection::SignInRevocation(self.sign_ins_revoked_until)),
            )
            .chain(record_sections(self.quotas, 1, &ranks, SnapshotSection::Quotas, |_, quota| quota.clone()))
            .chain(
                (self.codes.next_set_id > 0).then_some(SnapshotSection::NextCodeSet(self.codes.next_set_id)),
            )
            .chain(split_rows(code_sets, 16).map(SnapshotSection::CodeSets))
            .chain(record_sections(self.codes.codes, 96, &ranks, SnapshotSection::Codes, |_, code| *code))
            .chain(split_rows(cancellations, 128).map(SnapshotSection::Cancellations))
            .chain(record_sections(self.activity, 8, &ranks, SnapshotSection::Activity, |_, entry| {
                entry.clone()
            }))
            .chain((!revocations.is_empty()).then_some(SnapshotSection::Revocations(revocations)))
            .chain(
                reports
                    .into_iter()
                    .map(|report| SnapshotSection::Report(Box::new(Arc::unwrap_or_clone(report)))),
            )
            .chain((storefront.revision > 0).then_some(SnapshotSection::Storefront(storefront)))
            .chain(image_parts.into_iter().map(SnapshotSection::ImagePart))
            .chain(split_rows(self.staff_tokens.all().to_vec(), 128).map(SnapshotSection::StaffTokens))
            .chain(record_sections(
                self.account_links,
                16,
                &ranks,
                SnapshotSection::AccountLinks,
                |_, link| link.clone(),
            ))
            .chain(iter::once(footer))
            .map(|section| codec::encode_with_capacity(&section, CHUNK_CAPACITY_BYTES))
    }

    fn consumer_sections(&self) -> impl Iterator<Item = SnapshotSection> + use<> {
        let consumers =
            self.outbox.consumer_cursors().iter().map(|(name, &sequence)| (name.clone(), sequence));
        let consumers: Vec<_> = consumers.collect();
        (!consumers.is_empty()).then_some(SnapshotSection::Consumers(consumers)).into_iter()
    }

    fn outbox_sections(&self) -> impl Iterator<Item = SnapshotSection> + use<> {
        let pages: Vec<_> = self.outbox.pages().cloned().collect();
        pages.into_iter().map(|page| SnapshotSection::Outbox(vec![OutboxPage::clone(&page)]))
    }

    fn event_journal_section(&self) -> Option<SnapshotSection> {
        let journal = self.outbox.journal_state();
        (*journal != JournalState::default()).then(|| SnapshotSection::Journal(journal.clone()))
    }

    fn archive_file_sections(&self) -> impl Iterator<Item = SnapshotSection> + use<> {
        let generation = Some(self.archive.generation()).filter(|&generation| generation > 0);
        let files = self.archive.files().map(|file| ArchiveFile::clone(file)).collect();
        generation
            .map(SnapshotSection::ArchiveGeneration)
            .into_iter()
            .chain(split_rows(files, 512).map(SnapshotSection::ArchiveFiles))
    }

    fn erased_buyer_sections(&self) -> impl Iterator<Item = SnapshotSection> + use<> {
        split_rows(self.erasure_tombstones.iter().copied().collect(), 2_048).map(SnapshotSection::Tombstones)
    }

    fn header(&self) -> Header {
        Header {
            shard: self.id,
            now: self.now,
            state_machine_version: self.state_machine_version,
            hash_key: self.hash_key,
            event_sequence: self.event_sequence,
        }
    }

    fn footer(&self) -> Footer {
        let counts = RecordCounts {
            products: self.products.len(),
            buyers: self.buyers.len(),
            reservations: self.reservations.len(),
            orders: self.orders.len(),
            refunds: self.refunds.len(),
            stored_results: self.stored_results.len(),
            idempotency_records: self.idempotency_records.len(),
        };
        Footer { counts, hash: self.state_hash }
    }
}

/// Splits the records of one kind into sections of at most `pages_per_section` storage pages each. `to_row`
/// converts a record to its stored form, and `to_section` wraps the rows.
fn record_sections<T, Row: Encode, F: Fn(&RankMaps, &T) -> Row>(
    records: SlabSnapshot<T>,
    pages_per_section: usize,
    ranks: &Arc<RankMaps>,
    to_section: fn(Vec<Row>) -> SnapshotSection,
    to_row: F,
) -> impl Iterator<Item = SnapshotSection> + use<T, Row, F> {
    let ranks = Arc::clone(ranks);
    let mut remaining = records.pages.into_pages();
    iter::from_fn(move || {
        let pages = remaining.by_ref().take(pages_per_section).collect::<Vec<_>>();
        (!pages.is_empty()).then_some(pages)
    })
    .flat_map(move |pages| {
        let records = pages.iter().flat_map(|page| page.iter());
        split_by_size(records.map(|record| to_row(&ranks, record)).collect())
    })
    .map(to_section)
}

/// Splits `rows` into groups that fit [`ROWS_BYTES_MAX`].
fn split_by_size<Row: Encode>(mut rows: Vec<Row>) -> Vec<Vec<Row>> {
    let mut groups = Vec::new();
    let mut group_bytes = 0;
    // Working from the end moves each row at most once.
    for index in (0..rows.len()).rev() {
        let row_bytes = codec::encoded_len(&rows[index]);
        if group_bytes > 0 && group_bytes + row_bytes > ROWS_BYTES_MAX {
            groups.push(rows.split_off(index + 1));
            group_bytes = 0;
        }
        group_bytes += row_bytes;
    }

    groups.push(rows);
    groups.reverse();
    groups
}

/// Like [`record_sections`], for data that only some records have. Omits empty sections.
fn sparse_sections<T, Row>(
    records: &SlabSnapshot<T>,
    pages_per_section: usize,
    ranks: &Arc<RankMaps>,
    to_section: fn(Vec<Row>) -> SnapshotSection,
    to_row: fn(&RankMaps, StorageSlot, &T) -> Option<Row>,
) -> impl Iterator<Item = SnapshotSection> + use<T, Row> {
    let ranks = Arc::clone(ranks);
    let mut remaining = records.pages.clone().into_pages().peekable();
    let mut next_slot = 0;
    iter::from_fn(move || {
        remaining.peek()?;
        let rows = remaining.by_ref().take(pages_per_section).flat_map(|page| {
            let first_slot = next_slot;
            next_slot += StorageSlot::try_from(RECORDS_PER_PAGE).unwrap_or(StorageSlot::MAX);
            let rows =
                page.enumerate().filter_map(|(offset, record)| to_row(&ranks, first_slot + offset, record));
            rows.collect::<Vec<_>>()
        });
        Some(rows.collect::<Vec<_>>())
    })
    .filter(|rows| !rows.is_empty())
    .map(to_section)
}

/// Splits `rows` into groups of `len`.
fn split_rows<Row>(rows: Vec<Row>, len: usize) -> impl Iterator<Item = Vec<Row>> {
    let mut rows = rows.into_iter();
    iter::repeat_with(move || rows.by_ref().take(len).collect::<Vec<_>>())
        .take_while(|group| !group.is_empty())
}

/// Returns `true`, unless a test has injected the bug that omits idempotency records from snapshots.
fn includes_idempotency_records() -> bool {
    cfg_select! {
        feature = "injected-bugs" => !crate::injected_bugs::is_active(crate::injected_bugs::Bug::KeysNotInSnapshot),
        _ => true,
    }
}
