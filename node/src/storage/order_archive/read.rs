//! Finds and lists archived orders.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::archive::{ArchiveFile, ArchivedOrder, RestoreOrder};
use engine::record_lists::{ListCursor, ListFilter, ListPage};
use engine::view::{OrderStatus, OrderView};
use engine::{ArchiveManifest, ErasedBuyers, Shard, ShardId, StateSnapshot};
use tokio::time::timeout;

use super::format::FileOrders;
use super::index::{ArchiveIndex, OrderKey, PositionsByFile};
use super::store::OrderReader;
use super::{Archive, ArchiveUnavailable, ShardArchive, format};

/// How long a read waits for the background maintenance task to fetch or index missing files.
const MAINTENANCE_WAIT: Duration = Duration::from_secs(1);

/// A shard's list of archive files at one moment. Each order that existed then is either in memory or in
/// these files, never both. Once one of the files is replaced, reads fail and must be repeated with a newer
/// view.
#[derive(Clone)]
pub struct ArchiveView {
    pub(super) shard: ShardId,
    pub(crate) manifest: ArchiveManifest,
    pub(crate) erased_buyers: ErasedBuyers,
}

impl ArchiveView {
    pub fn from_shard(shard: &Shard) -> ArchiveView {
        ArchiveView {
            shard: shard.id(),
            manifest: shard.archive_manifest().clone(),
            erased_buyers: shard.erased_buyers(),
        }
    }

    pub fn from_snapshot(shard: ShardId, state: &StateSnapshot) -> ArchiveView {
        ArchiveView {
            shard,
            manifest: state.archive_manifest().clone(),
            erased_buyers: state.erased_buyers(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.manifest.files().len() == 0
    }

    /// Returns the command that moves `order` back into memory. If the buyer's personal data was erased, the
    /// order is redacted first, so that the erased data does not enter the Raft log again.
    pub(crate) fn restore_command(
        &self,
        file: &ArchiveFile,
        position: u16,
        mut order: ArchivedOrder,
    ) -> RestoreOrder {
        self.erased_buyers.redact_order(file.id.number, &mut order);
        RestoreOrder { file: file.id, position, order }
    }

    /// Finds the orders in `content` that still contain the id of a buyer whose personal data was erased.
    /// Returns commands that restore redacted copies of these orders.
    pub(crate) fn commands_to_finish_erasures(
        &self,
        file: &ArchiveFile,
        content: &FileOrders,
    ) -> Vec<RestoreOrder> {
        let orders = format::unrestored_orders(file, content).filter(|(_, order)| !order.buyer().is_erased());
        let commands = orders.map(|(position, order)| self.restore_command(file, position, order.clone()));
        commands.filter(|command| command.order.buyer().is_erased()).collect()
    }
}

/// The parameters of one page of a list. `S` is the status type.
#[derive(Clone, Encode, Decode)]
pub struct PageQuery<S> {
    pub filter: ListFilter<S>,
    pub after: Option<ListCursor>,
    pub limit: usize,
}

type OrderPageQuery = PageQuery<OrderStatus>;

impl OrderPageQuery {
    /// Returns keys of which every matching order has one, or `None` if the index does not help.
    fn index_keys(&self) -> Option<Vec<OrderKey>> {
        match &self.filter {
            ListFilter { buyer: Some(buyer), .. } => Some(vec![OrderKey::Buyer(buyer.clone())]),
            ListFilter { reference: Some(reference), .. } => {
                Some(vec![OrderKey::Reference(reference.clone())])
            }
            filter => Some(filter.search.as_ref()?.index_terms().map(OrderKey::SearchTerm).collect()),
        }
    }

    /// Returns whether `file` may have a matching order, judging by its metadata without reading it.
    fn may_match(&self, file: &ArchiveFile) -> bool {
        self.filter.product.as_ref().is_none_or(|product| file.has_product(product))
            && self.filter.group.as_deref().is_none_or(|group| file.product.group() == group)
            && file.totals.order_count(self.filter.status) > 0
            && self.after.is_none_or(|after| file.oldest_at <= after.created_at())
    }
}

impl Archive {
    /// Returns up to `limit` archived orders that matched `key` when they were archived. Each order is
    /// wrapped in the command that would move it back into memory. Erased personal data is redacted.
    pub(crate) async fn find(
        &self,
        view: &ArchiveView,
        key: &OrderKey,
        limit: usize,
    ) -> io::Result<Vec<RestoreOrder>> {
        if view.is_empty() {
            return Ok(Vec::new());
        }
        let key = key.clone();
        self.read_with_retry(view, move |shard, index, view| shard.find(index, view, &key, limit)).await
    }

    /// Runs `read` on a blocking thread. If it fails, waits for the maintenance task to store and index the
    /// files of `view`, and tries once more.
    async fn read_with_retry<T: Send + 'static>(
        &self,
        view: &ArchiveView,
        read: impl FnOnce(&ShardArchive, &ArchiveIndex, &ArchiveView) -> io::Result<T> + Clone + Send + 'static,
    ) -> io::Result<T> {
        if let Ok(value) = self.read_once(view.clone(), read.clone()).await {
            return Ok(value);
        }
        self.maintenance_wakeup.notify_one();
        let mut synced_generation = self.shard(view.shard).synced_generation.subscribe();
        let is_synced = |synced: &u64| *synced >= view.manifest.generation();
        let _timed_out = timeout(MAINTENANCE_WAIT, synced_generation.wait_for(is_synced)).await.is_err();
        self.read_once(view.clone(), read).await
    }

    async fn read_once<T: Send + 'static>(
        &self,
        view: ArchiveView,
        read: impl FnOnce(&ShardArchive, &ArchiveIndex, &ArchiveView) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let permit = Arc::clone(&self.reader_permits).acquire_owned().await.map_err(io::Error::other)?;
        let shard = view.shard;
        let read = move |shard: &ShardArchive, index: &ArchiveIndex| {
            let _permit = permit;
            read(shard, index, &view)
        };
        self.run_blocking(shard, read).await
    }

    /// Merges archived orders into `in_memory_page`. That page and `views` must have been read from the same
    /// state of each shard.
    pub async fn merge_archived_orders(
        &self,
        views: &[ArchiveView],
        filter: &ListFilter<OrderStatus>,
        after: Option<ListCursor>,
        limit: usize,
        in_memory_page: ListPage<OrderView>,
    ) -> Result<ListPage<OrderView>, ArchiveUnavailable> {
        // Read one extra order to learn whether another page follows.
        let query = OrderPageQuery { filter: filter.clone(), after, limit: limit.saturating_add(1) };
        let mut merged_orders = in_memory_page.items;
        for view in views.iter().filter(|view| view.manifest.files().any(|file| query.may_match(file))) {
            let query = query.clone();
            let merge = move |shard: &ShardArchive, index: &ArchiveIndex, view: &ArchiveView| {
                let mut page = merged_orders;
                shard.merge_into(index, view, &query, &mut page).map(|()| page)
            };
            merged_orders = self.read_with_retry(view, merge).await?;
        }
        let has_more = in_memory_page.has_more || merged_orders.len() > limit;
        merged_orders.truncate(limit);
        Ok(ListPage { items: merged_orders, has_more })
    }
}

impl ShardArchive {
    fn candidate_positions(
        &self,
        index: &ArchiveIndex,
        view: &ArchiveView,
        key: &OrderKey,
    ) -> io::Result<PositionsByFile> {
        let entry_builder =
            self.entry_builder.get().ok_or_else(|| io::Error::other("the node is starting"))?;
        index.find(*entry_builder, &view.manifest, key)
    }

    fn find(
        &self,
        index: &ArchiveIndex,
        view: &ArchiveView,
        key: &OrderKey,
        limit: usize,
    ) -> io::Result<Vec<RestoreOrder>> {
        let mut matching_orders = Vec::new();
        for (file_number, positions) in self.candidate_positions(index, view, key)? {
            let Some(file) = view.manifest.file(file_number) else { continue };
            let reader = self.files.open_reader(file)?;
            for position in positions.into_iter().filter(|&position| is_archived(file, &reader, position)) {
                let order = reader.read(position)?;
                if OrderKey::all_for_order(&order).any(|order_key| order_key == *key) {
                    matching_orders.push(view.restore_command(file, position, order));
                }
                if matching_orders.len() == limit {
                    return Ok(matching_orders);
                }
            }
        }
        Ok(matching_orders)
    }

    /// Merges the matching orders into `page`, which is sorted and stays within the query's limit.
    fn merge_into(
        &self,
        index: &ArchiveIndex,
        view: &ArchiveView,
        query: &OrderPageQuery,
        page: &mut Vec<OrderView>,
    ) -> io::Result<()> {
        let mut files: Vec<(&Arc<ArchiveFile>, Option<Vec<u16>>)> = match query.index_keys() {
            Some(keys) => {
                let mut candidates = BTreeMap::<u64, BTreeSet<u16>>::new();
                for key in &keys {
                    for (number, positions) in self.candidate_positions(index, view, key)? {
                        candidates.entry(number).or_default().extend(positions);
                    }
                }
                let file_with_positions = |(number, positions)| {
                    Some((view.manifest.file(number)?, Some(Vec::from_iter(positions))))
                };
                candidates.into_iter().filter_map(file_with_positions).collect()
            }
            None => view.manifest.files().map(|file| (file, None)).collect(),
        };
        files.retain(|(file, _)| query.may_match(file));
        files.sort_by_key(|(file, _)| Reverse(file.newest_at));

        for (file, positions) in files {
            if page.get(query.limit - 1).is_some_and(|last| file.newest_at < last.created_at) {
                break;
            }

            let reader = self.files.open_reader(file)?;
            let mut positions = positions.unwrap_or_else(|| (0..file.position_count).collect());
            positions.retain(|&position| is_archived(file, &reader, position));
            for &position in positions_after(&reader, &positions, query.after)? {
                let mut order = reader.read(position)?;
                view.erased_buyers.redact_order(file.id.number, &mut order);
                let order = order.view();
                let cursor = ListCursor::of_order(&order);
                let rank = page.partition_point(|other| ListCursor::of_order(other) < cursor);
                if rank >= query.limit {
                    break;
                }
                if query.filter.matches_order(&order) {
                    page.insert(rank, order);
                    page.truncate(query.limit);
                }
            }
        }
        Ok(())
    }
}

/// Returns whether `position` holds an order that has not been moved back into memory.
fn is_archived(file: &ArchiveFile, reader: &OrderReader<'_>, position: u16) -> bool {
    reader.has_record(position) && !file.restored_positions.contains(&position)
}

/// Returns the positions of the orders that come after the cursor `after`. Uses binary search.
fn positions_after<'a>(
    reader: &OrderReader<'_>,
    positions: &'a [u16],
    after: Option<ListCursor>,
) -> io::Result<&'a [u16]> {
    let Some(after) = after else { return Ok(positions) };
    let mut low = 0;
    let mut high = positions.len();
    while low < high {
        let middle = low.midpoint(high);
        if ListCursor::of_order(&reader.read(positions[middle])?.view()) <= after {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(&positions[low..])
}
