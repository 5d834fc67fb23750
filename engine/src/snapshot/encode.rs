//! Encodes a snapshot in chunks.

use std::iter;
use std::sync::Arc;

use super::format::{ChargeRow, Counts, End, Header, LaneRow, ProviderRefundRow, Section};
use super::rows::{self, RankMaps};
use super::state_snapshot::StateSnapshot;
use crate::codec;
use crate::state::Slot;
use crate::state::directory::PageDirectory;
use crate::state::order::Order;
use crate::state::outbox::Page as OutboxPage;
use crate::state::page::{PAGE_LEN, Page};
use crate::state::pages::PagesSnapshot;
use crate::state::product::Product;
use crate::state::refund::Refund;

/// Large enough for nearly all chunks, which avoids repeated reallocation.
const CHUNK_BYTES: usize = 96 << 10;

impl StateSnapshot {
    /// Encodes the snapshot in chunks of about 64 KiB, which must be loaded in the same order. Sparse pages
    /// give smaller chunks. Each chunk is encoded lazily, in a few hundred microseconds.
    pub fn chunks(self) -> impl Iterator<Item = Vec<u8>> + Send {
        let ranks = Arc::new(RankMaps {
            products: self.products.ranks(),
            buyers: self.buyers.ranks(),
            reservations: self.reservations.ranks(),
            orders: self.orders.ranks(),
            refunds: self.refunds.ranks(),
            stored_results: self.stored_results.ranks(),
        });
        let [p, q, r, s] = [(); 4].map(|()| Arc::clone(&ranks));
        let (lanes, charges, provider_refunds) =
            (self.lanes(&ranks), self.charges(&ranks), self.provider_refunds(&ranks));
        let (consumers, outbox) = (self.consumers(), self.outbox());
        let (header, end) = (Section::Header(self.header()), Section::End(self.end()));
        iter::once(header)
            .chain(sections(self.products, 8, Section::Products, rows::product))
            .chain(lanes)
            .chain(sections(self.buyers, 96, Section::Buyers, Clone::clone))
            .chain(sections(self.sagas, 2, Section::Sagas, Clone::clone))
            .chain(sections(self.reservations, 24, Section::Reservations, move |record| {
                p.reservation(record)
            }))
            .chain(sections(self.orders, 16, Section::Orders, move |record| q.order(record)))
            .chain(charges)
            .chain(sections(self.refunds, 48, Section::Refunds, move |record| r.refund(record)))
            .chain(provider_refunds)
            .chain(sections(self.stored_results, 8, Section::StoredResults, |done| done.as_ref().clone()))
            .chain(
                sections(self.idempotency_records, 40, Section::IdempotencyRecords, move |record| {
                    s.idempotency_record(record)
                })
                .filter(|_| includes_idempotency_records()),
            )
            .chain(consumers)
            .chain(outbox)
            .chain(iter::once(end))
            .map(|section| codec::encode_with_capacity(&section, CHUNK_BYTES))
    }

    fn consumers(&self) -> impl Iterator<Item = Section> + use<> {
        let consumers = self.outbox.consumers().iter().map(|(name, &sequence)| (name.clone(), sequence));
        let consumers: Vec<_> = consumers.collect();
        (!consumers.is_empty()).then_some(Section::Consumers(consumers)).into_iter()
    }

    /// Returns one section per outbox page.
    fn outbox(&self) -> impl Iterator<Item = Section> + use<> {
        let pages: Vec<_> = self.outbox.pages().cloned().collect();
        pages.into_iter().map(|page| Section::Outbox(vec![OutboxPage::clone(&page)]))
    }

    fn lanes(&self, ranks: &Arc<RankMaps>) -> impl Iterator<Item = Section> + use<> {
        let ranks = Arc::clone(ranks);
        sparse_sections(self.products.pages.clone(), 8, Section::Lanes, move |slot, product: &Product| {
            let lane = product.lane.as_deref()?.clone();
            Some(LaneRow { product: ranks.products.of(slot), lane })
        })
    }

    fn charges(&self, ranks: &Arc<RankMaps>) -> impl Iterator<Item = Section> + use<> {
        let ranks = Arc::clone(ranks);
        sparse_sections(self.orders.pages.clone(), 16, Section::Charges, move |slot, order: &Order| {
            let charge = order.charge.as_deref()?.clone();
            Some(ChargeRow { order: ranks.orders.of(slot), charge })
        })
    }

    fn provider_refunds(&self, ranks: &Arc<RankMaps>) -> impl Iterator<Item = Section> + use<> {
        let ranks = Arc::clone(ranks);
        sparse_sections(
            self.refunds.pages.clone(),
            16,
            Section::ProviderRefunds,
            move |slot, refund: &Refund| {
                let provider = refund.provider.as_deref()?.clone();
                Some(ProviderRefundRow { refund: ranks.refunds.of(slot), provider })
            },
        )
    }

    fn header(&self) -> Header {
        Header {
            shard: self.id,
            now: self.now,
            rules: self.rules,
            secret: self.secret,
            sequence: self.sequence,
        }
    }

    fn end(&self) -> End {
        let counts = Counts {
            products: self.products.len(),
            buyers: self.buyers.len(),
            reservations: self.reservations.len(),
            orders: self.orders.len(),
            refunds: self.refunds.len(),
            stored_results: self.stored_results.len(),
            idempotency_records: self.idempotency_records.len(),
        };
        End { counts, hash: self.hash }
    }
}

/// Splits the records of one kind into sections of `pages` pages each.
fn sections<T, Row>(
    records: PagesSnapshot<T>,
    pages: usize,
    section: impl Fn(Vec<Row>) -> Section,
    row: impl Fn(&T) -> Row,
) -> impl Iterator<Item = Section> {
    let mut rest = records.pages.into_pages();
    iter::from_fn(move || {
        let batch = rest.by_ref().take(pages).collect::<Vec<Arc<Page<T>>>>();
        (!batch.is_empty()).then_some(batch)
    })
    .map(move |pages| section(pages.iter().flat_map(|page| page.iter()).map(&row).collect()))
}

/// Like [`sections`], for data that only some records have. Omits empty sections.
fn sparse_sections<T, Row>(
    pages: PageDirectory<T>,
    pages_per_section: usize,
    section: impl Fn(Vec<Row>) -> Section,
    row: impl Fn(Slot, &T) -> Option<Row>,
) -> impl Iterator<Item = Section> {
    let mut rest = pages.into_pages().peekable();
    let mut next = 0;
    iter::from_fn(move || {
        rest.peek()?;
        let rows = rest.by_ref().take(pages_per_section).flat_map(|page| {
            let first = next;
            next += Slot::try_from(PAGE_LEN).unwrap_or(Slot::MAX);
            let rows = page.enumerate().filter_map(|(offset, record)| row(first + offset, record));
            rows.collect::<Vec<_>>()
        });
        Some(rows.collect::<Vec<_>>())
    })
    .filter(|rows| !rows.is_empty())
    .map(section)
}

/// Returns `true` unless the bug that omits these records is injected.
fn includes_idempotency_records() -> bool {
    #[cfg(feature = "injected-bugs")]
    if crate::injected_bugs::is_active(crate::injected_bugs::Bug::KeysNotInSnapshot) {
        return false;
    }
    true
}
