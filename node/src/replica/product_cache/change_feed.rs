//! Copies one shard's products from this node's product cache to another node. The copy is sent as pages of
//! the products that changed after a given log index.
//!
//! Log indexes and product ids mean the same on every replica. The sending node (the source) therefore keeps
//! no state for the receiving node (the reader), and a reader can switch to another source between any two
//! pages.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::view::AlarmCounts;
use engine::{ProductId, ReservationId, ShardId, codec};
use tokio::sync::watch;
use tokio::time::Instant;

use super::entry::ShardProductPart;
use super::{ProductCache, UpdateResult, range_after};
use crate::replica::change_notifications::CHANGED_RESERVATIONS_MAX;

/// Maximum recently changed products that are remembered per shard. For a reader that is further behind, the
/// source scans all products.
const RECENT_PRODUCTS_MAX: usize = 4_096;
/// Maximum products examined for one page. This limits how long the cache's lock is held.
const PAGE_SCANNED_PRODUCTS_MAX: usize = 8_192;
const PAGE_PRODUCTS_MAX: usize = 2_048;
/// Approximate maximum size of a page. The product that reaches this size is the last on the page.
const PAGE_BYTES: usize = 1 << 20;
/// How long the source keeps collecting the ids of changed reservations after a reader last asked for them.
const RESERVATION_COLLECTION_PERIOD: Duration = Duration::from_secs(5);

/// A shard's values that do not belong to any product, as of one log index.
#[derive(Clone, Copy, Default, Encode, Decode)]
pub(crate) struct ShardSummary {
    pub(crate) applied_index: u64,
    pub(crate) extension: SummaryExtension,
    pub(crate) event_sequence: u64,
    pub(crate) alarms: AlarmCounts,
    /// See [`engine::Shard::restore_id`]. Valid once `hash_key` is set.
    pub(crate) restore_id: engine::OmittedIfDefault<u64>,
    /// The shard's secret key for hashing, for example of idempotency keys. `None` until the shard is
    /// initialized.
    pub(crate) hash_key: Option<[u8; 16]>,
}

engine::extension! {
    #[derive(Copy)]
    pub(crate) struct SummaryExtension {
        /// See [`engine::Recovery::last_loss_id`].
        1 => pub(crate) last_loss_id: u32,
    }
}

#[derive(Encode, Decode)]
pub(crate) struct ChangesRequest {
    /// The reader has every change up to this log index.
    pub(crate) since_index: u64,
    /// The cursor from the previous page.
    pub(crate) after_product: Option<ProductId>,
    pub(crate) wants_reservations: bool,
}

#[derive(Encode, Decode)]
pub(crate) struct ChangesPage {
    /// The source's state when it read the page.
    pub(crate) summary: ShardSummary,
    changed_products: Vec<ShardProductPart>,
    /// The cursor for the next page, or `None` on the last.
    pub(crate) next_cursor: Option<ProductId>,
    /// The reservations that changed. `None` if they were not requested or the source does not know them all.
    pub(crate) changed_reservations: Option<Vec<ReservationId>>,
}

/// The log index up to which the cache reflects a shard, and the shard's latest changes.
#[derive(Default)]
pub(super) struct ShardChangeFeed {
    /// The cache has every change up to this summary's index.
    summary: watch::Sender<ShardSummary>,
    /// The highest [`ShardProductPart::as_of_log_index`] of the shard.
    last_changed_index: u64,
    /// `None` until another node first requests changes. That never happens if every node has a replica of
    /// every shard.
    recent_products: Option<RecentProducts>,
    /// Every reservation that changed after `reservations_since_index`, with the log index, oldest first.
    changed_reservations: VecDeque<(u64, ReservationId)>,
    reservations_since_index: u64,
    collect_reservations_until: Option<Instant>,
}

/// Every product whose [`ShardProductPart::as_of_log_index`] is after `since_index`.
struct RecentProducts {
    since_index: u64,
    change_index_by_product: BTreeMap<ProductId, u64>,
}

impl ShardChangeFeed {
    pub(super) fn record_product(&mut self, product: &ProductId, index: u64) {
        self.last_changed_index = self.last_changed_index.max(index);
        let Some(recent) = self.recent_products.as_mut().filter(|recent| index > recent.since_index) else {
            return;
        };
        recent.change_index_by_product.insert(product.clone(), index);
        if recent.change_index_by_product.len() > RECENT_PRODUCTS_MAX {
            let mut indexes: Vec<u64> = recent.change_index_by_product.values().copied().collect();
            let median = *indexes.select_nth_unstable(RECENT_PRODUCTS_MAX / 2).1;
            recent.change_index_by_product.retain(|_, changed_at| *changed_at > median);
            recent.since_index = median;
        }
    }

    /// Records that the cache has every change up to `summary`. Does nothing unless `summary` is newer than
    /// the current one.
    pub(super) fn advance(&mut self, summary: ShardSummary, reservations: Option<Vec<ReservationId>>) {
        let previous = *self.summary.borrow();
        let index = summary.applied_index;
        if index <= previous.applied_index {
            return;
        }
        match reservations {
            Some(reservations) => {
                self.changed_reservations.extend(reservations.into_iter().map(|id| (index, id)));
                let excess = self.changed_reservations.len().saturating_sub(CHANGED_RESERVATIONS_MAX);
                if let Some((dropped_at, _)) = self.changed_reservations.drain(..excess).next_back() {
                    self.reservations_since_index = dropped_at;
                }
            }
            None if summary.event_sequence == previous.event_sequence => {}
            None => {
                self.changed_reservations = VecDeque::new();
                self.reservations_since_index = index;
            }
        }
        // Skip the cost of a notification if there is no subscriber. None can appear meanwhile, because
        // subscribing takes the cache's lock, which the caller holds.
        let has_subscribers = self.summary.receiver_count() > 0;
        self.summary.send_if_modified(|current| {
            *current = summary;
            has_subscribers
        });
    }

    pub(super) fn wants_reservations(&mut self) -> bool {
        self.collect_reservations_until.take_if(|until| *until <= Instant::now());
        self.collect_reservations_until.is_some()
    }

    fn reservations_after(&self, since: u64) -> Option<Vec<ReservationId>> {
        (since >= self.reservations_since_index).then(|| {
            let start = self.changed_reservations.partition_point(|(index, _)| *index <= since);
            self.changed_reservations.range(start..).map(|(_, id)| *id).collect()
        })
    }
}

impl ProductCache {
    /// Returns the summary of `shard` at the log index up to which the cache has every change.
    pub(crate) fn summary(&self, shard: ShardId) -> ShardSummary {
        self.read().change_feeds.get(&shard).map(|feed| *feed.summary.borrow()).unwrap_or_default()
    }

    /// Waits until [`ProductCache::summary`] satisfies `condition`.
    pub(crate) async fn wait_for_summary(&self, shard: ShardId, condition: impl Fn(&ShardSummary) -> bool) {
        if !condition(&self.summary(shard)) {
            let mut summary = self.write().feed(shard).summary.subscribe();
            assert!(summary.wait_for(condition).await.is_ok(), "the cache owns the sender");
        }
    }

    /// Starts or continues to record the changes of `shard` that are needed to answer requests like
    /// `request`.
    pub(crate) fn start_recording_changes(&self, shard: ShardId, request: &ChangesRequest) {
        let mut state = self.write();
        let feed = state.feed(shard);
        let since_index = feed.last_changed_index;
        feed.recent_products
            .get_or_insert_with(|| RecentProducts { since_index, change_index_by_product: BTreeMap::new() });
        if request.wants_reservations {
            feed.collect_reservations_until = Some(Instant::now() + RESERVATION_COLLECTION_PERIOD);
        }
    }

    /// Returns a page of the products of `shard` that changed, in id order. It can include unchanged ones.
    pub(crate) fn read_changes(&self, shard: ShardId, request: &ChangesRequest) -> ChangesPage {
        let mut page = self.collect_changes(shard, request);
        let mut bytes = 0;
        let fills_page = |part: &ShardProductPart| {
            bytes += codec::encoded_len(part);
            bytes >= PAGE_BYTES
        };
        if let Some(last) = page.changed_products.iter().position(fills_page) {
            page.next_cursor = Some(page.changed_products[last].view.id.clone());
            page.changed_products.truncate(last + 1);
        }
        page
    }

    fn collect_changes(&self, shard: ShardId, request: &ChangesRequest) -> ChangesPage {
        let mut page = ChangesPage {
            summary: ShardSummary::default(),
            changed_products: Vec::new(),
            next_cursor: None,
            changed_reservations: None,
        };

        let state = self.read();
        let Some(feed) = state.change_feeds.get(&shard) else { return page };
        let since = request.since_index;
        let after = request.after_product.as_ref();
        page.summary = *feed.summary.borrow();
        if request.wants_reservations {
            page.changed_reservations = feed.reservations_after(since);
        }

        let candidates: Box<dyn Iterator<Item = _>> = match &feed.recent_products {
            Some(recent) if recent.since_index <= since => Box::new(
                range_after(&recent.change_index_by_product, after)
                    .filter(|(_, changed_at)| **changed_at > since)
                    .filter_map(|(id, _)| state.products.get_key_value(id)),
            ),
            _ => Box::new(range_after(&state.products, after)),
        };

        for (scanned_count, (id, entry)) in (1..).zip(candidates) {
            let changed =
                entry.shard_parts.iter().find(|part| part.shard == shard && part.as_of_log_index > since);
            page.changed_products.extend(changed.cloned());
            if scanned_count == PAGE_SCANNED_PRODUCTS_MAX || page.changed_products.len() == PAGE_PRODUCTS_MAX
            {
                page.next_cursor = Some(id.clone());
                break;
            }
        }
        page
    }

    /// Stores the products in a page from another node. Pass `completed_summary` only with the last page of a
    /// transfer. It must be the oldest summary among the transfer's pages, because a product can change after
    /// its page was read.
    pub(crate) fn apply_changes(
        &self,
        shard: ShardId,
        page: ChangesPage,
        completed_summary: Option<ShardSummary>,
    ) {
        let has_parts = !page.changed_products.is_empty();
        let mut state = self.write();
        for part in page.changed_products {
            // `insert` reports a product that was just frozen. Ignore that result, because the nodes with a
            // replica of the shard already log it.
            state.insert(part, false, &mut UpdateResult::default());
        }
        if let Some(summary) = completed_summary {
            state.feed(shard).advance(summary, None);
        }
        self.finish_write(state, has_parts);
    }
}
