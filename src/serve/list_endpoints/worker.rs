//! A thread that serves the pages of one kind of list. It builds and caches that list's index for each shard that has a
//! replica on this node.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use engine::ShardId;
use engine::record_lists::{self, ListKind, ListPage, ShardListIndex};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use futures_util::future::join_all;
use node::Node;
use node::storage::order_archive::{ArchiveView, PageQuery};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Maximum age of the state that a page shows.
const MAX_STALENESS: Duration = Duration::from_millis(500);
/// A shard's lists are dropped or refreshed after this long without use, because they keep an old copy-on-write view
/// of the shard's state in memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often the worker checks whether idle lists must make room.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) enum ListRequest {
    Reservations(PageRequest<ReservationStatus, ListPage<ReservationView>>),
    Orders(PageRequest<OrderStatus, InMemoryOrdersPage>),
}

impl ListRequest {
    pub(super) fn kind(&self) -> ListKind {
        match self {
            ListRequest::Reservations(_) => ListKind::Reservations,
            ListRequest::Orders(request) => ListKind::of_orders(&request.query.filter),
        }
    }
}

/// A page of the orders that are still in memory. `archives` gives access to the older orders, which have
/// moved to files. Both come from the same state of each shard.
pub(super) struct InMemoryOrdersPage {
    pub(super) page: ListPage<OrderView>,
    pub(super) archives: Vec<ArchiveView>,
}

/// The local shards that a page covers.
#[derive(Clone)]
pub(super) struct PageScope {
    pub(super) shards: Vec<ShardId>,
    /// The lists must reflect the shard's events up to at least this sequence number. It is 0 unless the
    /// request is for a single shard.
    pub(super) event_sequence_min: u64,
}

/// The parameters and reply channel of a page request.
pub(super) struct PageRequest<S, T> {
    pub(super) scope: PageScope,
    pub(super) query: PageQuery<S>,
    pub(super) reply: oneshot::Sender<T>,
}

struct CachedLists {
    lists: ShardListIndex,
    refreshed_at: Instant,
    used_at: Instant,
    is_stale: bool,
}

pub(super) struct ListWorker {
    kind: ListKind,
    node: Weak<Node>,
    runtime: Handle,
    is_cache_invalidated: Arc<AtomicBool>,
    lists_by_shard: BTreeMap<ShardId, CachedLists>,
}

impl ListWorker {
    pub(super) fn new(
        kind: ListKind,
        node: Weak<Node>,
        runtime: Handle,
        is_cache_invalidated: Arc<AtomicBool>,
    ) -> ListWorker {
        ListWorker { kind, node, runtime, is_cache_invalidated, lists_by_shard: BTreeMap::new() }
    }

    /// Serves requests until all senders are dropped.
    pub(super) fn run(mut self, requests: &Receiver<ListRequest>) {
        loop {
            let request = match requests.recv_timeout(IDLE_CHECK_INTERVAL) {
                Err(RecvTimeoutError::Disconnected) => return,
                received => received.ok(),
            };
            let work = AssertUnwindSafe(|| {
                if let Some(request) = request {
                    self.handle(request);
                }
                self.drop_or_refresh_idle_lists(Instant::now());
            });
            // A panic fails only this request. The lists may be partly refreshed, so discard them.
            if catch_unwind(work).is_err() {
                self.lists_by_shard.clear();
            }
        }
    }

    /// Keeps idle lists only for their search index, which takes seconds to build.
    fn drop_or_refresh_idle_lists(&mut self, now: Instant) {
        self.lists_by_shard.retain(|_, cached| {
            now - cached.used_at < IDLE_TIMEOUT
                || (self.kind == ListKind::OrderSearch && has_spare_memory(&self.node))
        });
        let old = self.lists_by_shard.iter().filter(|(_, cached)| now - cached.refreshed_at >= IDLE_TIMEOUT);
        self.refresh(old.map(|(&shard, _)| shard).collect());
    }

    /// Serves one request. If a replica has closed or the client has gone, drops the reply channel and
    /// returns `None`.
    fn handle(&mut self, request: ListRequest) -> Option<()> {
        debug_assert_eq!(request.kind(), self.kind);

        match request {
            ListRequest::Reservations(PageRequest { scope, query, reply }) => {
                self.refresh_stale_lists(&scope, &reply)?;
                let shard_lists = scope.shards.iter().map(|shard| &self.lists_by_shard[shard].lists);
                reply
                    .send(record_lists::list_reservations(
                        shard_lists,
                        &query.filter,
                        query.after,
                        query.limit,
                    ))
                    .ok()
            }
            ListRequest::Orders(PageRequest { scope, query, reply }) => {
                self.refresh_stale_lists(&scope, &reply)?;
                let shard_lists = scope.shards.iter().map(|shard| &self.lists_by_shard[shard].lists);
                let page = record_lists::list_orders(shard_lists, &query.filter, query.after, query.limit);
                let archive = |shard: &ShardId| {
                    ArchiveView::from_snapshot(*shard, self.lists_by_shard[shard].lists.state())
                };
                let archives = scope.shards.iter().map(archive).filter(|view| !view.is_empty()).collect();
                reply.send(InMemoryOrdersPage { page, archives }).ok()
            }
        }
    }

    /// Refreshes the stale lists of `scope`. Returns `None` without doing so if the client has gone.
    fn refresh_stale_lists<T>(&mut self, scope: &PageScope, reply: &oneshot::Sender<T>) -> Option<()> {
        if reply.is_closed() {
            return None;
        }
        if self.is_cache_invalidated.swap(false, Ordering::Acquire) {
            for cached in self.lists_by_shard.values_mut() {
                cached.is_stale = true;
            }
        }

        let is_fresh = |cached: &CachedLists| {
            !cached.is_stale
                && cached.refreshed_at.elapsed() < MAX_STALENESS
                && cached.lists.state().event_sequence() >= scope.event_sequence_min
        };
        let mut stale_shards = scope.shards.clone();
        stale_shards.retain(|shard| !self.lists_by_shard.get(shard).is_some_and(is_fresh));
        self.refresh(stale_shards)?;

        for shard in &scope.shards {
            self.lists_by_shard.get_mut(shard)?.used_at = Instant::now();
        }
        Some(())
    }

    fn refresh(&mut self, stale_shards: Vec<ShardId>) -> Option<()> {
        if stale_shards.is_empty() {
            return Some(());
        }

        let refreshed_at = Instant::now();
        let node = self.node.upgrade()?;
        let snapshots = self
            .runtime
            .block_on(join_all(stale_shards.iter().map(|&shard| node.replicas.state_snapshot(shard))));
        drop(node);

        for (shard, snapshot) in stale_shards.into_iter().zip(snapshots) {
            let cached = self.lists_by_shard.remove(&shard);
            // Indexing millions of records takes seconds, so give up if the node has stopped in the meantime.
            let snapshot = snapshot.filter(|_| self.node.strong_count() > 0)?;
            let used_at = cached.as_ref().map_or(refreshed_at, |cached| cached.used_at);
            let lists = match cached {
                Some(CachedLists { mut lists, .. }) => {
                    lists.update(snapshot);
                    lists
                }
                None => ShardListIndex::new(snapshot),
            };
            lists.build(self.kind);
            self.lists_by_shard.insert(shard, CachedLists { lists, refreshed_at, used_at, is_stale: false });
        }
        Some(())
    }
}

/// Returns whether the node could grow by half. That leaves room for the pages that an old view makes a shard copy,
/// so that idle lists are gone long before a shortage stops holds.
fn has_spare_memory(node: &Weak<Node>) -> bool {
    let room = node.upgrade().map_or(0, |node| node.memory_room.get());
    platform::current().memory_used().is_ok_and(|used| room > used / 2)
}

#[cfg(test)]
mod tests {
    use engine::OmittedIfDefault;
    use engine::record_lists::{ListFilter, OrderSearch};

    use super::*;
    use crate::test_node::start_cluster;

    const SHARD: ShardId = ShardId(0);

    fn list_orders(worker: &mut ListWorker, search: Option<OrderSearch>) {
        let (reply, _page) = oneshot::channel();
        let scope = PageScope { shards: vec![SHARD], event_sequence_min: 0 };
        let filter = ListFilter { search: OmittedIfDefault(search), ..ListFilter::default() };
        let query = PageQuery { filter, after: None, limit: 1 };
        worker.handle(ListRequest::Orders(PageRequest { scope, query, reply })).expect("a page");
    }

    fn built_indexes(worker: &ListWorker) -> Vec<ListKind> {
        ListKind::ALL.into_iter().filter(|&kind| worker.lists_by_shard[&SHARD].lists.is_built(kind)).collect()
    }

    #[tokio::test(flavor = "local")]
    async fn idle_lists_stay_only_with_a_search_index_and_spare_memory() {
        let data_dir = tempfile::tempdir().expect("a directory");
        let node = start_cluster(1, data_dir.path()).await.remove(0);
        let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
        let query = node::replica::shard::request::ShardOp::Query(engine::Query::EventSequence);
        node.router.request(SHARD, query, deadline).await.expect("the shard serves");
        let new_worker =
            |kind| ListWorker::new(kind, Arc::downgrade(&node), Handle::current(), Arc::default());
        let mut orders_worker = new_worker(ListKind::Orders);
        let mut worker = new_worker(ListKind::OrderSearch);
        let check = move || {
            list_orders(&mut orders_worker, None);
            assert_eq!(built_indexes(&orders_worker), [ListKind::Orders]);
            orders_worker.drop_or_refresh_idle_lists(Instant::now() + IDLE_TIMEOUT);
            assert!(orders_worker.lists_by_shard.is_empty());

            list_orders(&mut worker, OrderSearch::parse("ann", None));
            let searched_at = worker.lists_by_shard[&SHARD].refreshed_at;
            worker.drop_or_refresh_idle_lists(Instant::now() + IDLE_TIMEOUT);
            assert_eq!(built_indexes(&worker), [ListKind::OrderSearch]);
            assert!(worker.lists_by_shard[&SHARD].refreshed_at > searched_at);

            node.memory_room.set(1);
            worker.drop_or_refresh_idle_lists(Instant::now() + IDLE_TIMEOUT);
            assert!(worker.lists_by_shard.is_empty());
            node
        };
        tokio::task::spawn_blocking(check).await.expect("no panic");
    }
}
