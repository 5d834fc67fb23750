//! Serves the list endpoints for reservations and orders.
//!
//! A response merges one page from this node's shards with one page from each shard that this node does not
//! store. Other nodes compute those remote pages. Worker threads keep the indexes for the local pages. An
//! index can take seconds to build, so each kind of list has its own worker.

mod worker;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use engine::lanes::lane_shard;
use engine::record_lists::{ListCursor, ListKind};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{BuyerId, OrderId, ReservationId, ShardId};
use futures_util::TryFutureExt;
use futures_util::future::{TryJoinAll, join_all, try_join, try_join_all};
use gateway::backend_api::{ListFilter, ListPage, ListQueryUnavailable, ReservationAndOrderLister};
use node::storage::order_archive::{ArchiveUnavailable, ArchiveView, PageQuery};
use node::{LocalReservationsAndOrders, Node};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep};
use worker::{InMemoryOrdersPage, ListRequest, ListWorker, PageRequest, PageScope};

/// Maximum queued page requests. A page takes tens of microseconds.
const QUEUED_REQUESTS_MAX: usize = 1_024;
const QUEUE_FULL_MESSAGE: &str = "too many list requests are queued";
/// Maximum number of one buyer's orders that are read directly from a shard. If the buyer has more, the page
/// comes from the worker thread's index.
const BUYER_ORDERS_MAX: usize = 1_000;
/// How long a page is retried while the on-disk archive of old orders is not readable.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(5);
const ARCHIVE_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Completes when all workers have exited.
pub(super) type ListWorkers = TryJoinAll<JoinHandle<()>>;

/// A handle to the list workers.
#[derive(Clone)]
pub(super) struct ListCache {
    workers: Arc<[WorkerHandle]>,
    node: Weak<Node>,
    /// Limits the number of pages in progress. The workers' bounded queues are not enough, because some pages
    /// bypass them.
    page_permits: Arc<Semaphore>,
}

struct WorkerHandle {
    kind: ListKind,
    requests: SyncSender<ListRequest>,
    is_stale: Arc<AtomicBool>,
}

impl ListCache {
    /// Starts the worker threads, which exit when the last handle is dropped.
    pub(super) fn start(node: &Arc<Node>) -> (ListCache, ListWorkers) {
        let (cache, workers) = ListCache::with_idle_workers(node);
        let threads =
            workers.into_iter().map(|(worker, requests)| spawn_blocking(move || worker.run(&requests)));
        (cache, try_join_all(threads))
    }

    /// Returns the workers with their queues, in the order of [`ListKind::ALL`].
    fn with_idle_workers(node: &Arc<Node>) -> (ListCache, Vec<(ListWorker, Receiver<ListRequest>)>) {
        let node = Arc::downgrade(node);
        let mut handles = Vec::new();
        let mut workers = Vec::new();
        for kind in ListKind::ALL {
            let (requests, receiver) = sync_channel(QUEUED_REQUESTS_MAX);
            let is_stale = Arc::new(AtomicBool::new(false));
            workers.push((
                ListWorker::new(kind, node.clone(), Handle::current(), Arc::clone(&is_stale)),
                receiver,
            ));
            handles.push(WorkerHandle { kind, requests, is_stale });
        }

        let page_permits = Arc::new(Semaphore::new(QUEUED_REQUESTS_MAX));
        (ListCache { workers: handles.into(), node, page_permits }, workers)
    }

    /// Makes the next page request reflect everything that this node has applied so far.
    pub(super) fn invalidate(&self) {
        for worker in &*self.workers {
            worker.is_stale.store(true, Ordering::Release);
        }
    }

    /// Returns the node. Callers must drop this reference before they wait for the worker. The worker may be
    /// busy building its index, and the node cannot stop while a reference exists.
    fn node(&self) -> Result<Arc<Node>, ListQueryUnavailable> {
        self.node.upgrade().ok_or_else(|| unavailable("the node is stopping"))
    }

    /// Returns the shards that can have matches, split into local and remote shards.
    fn split_local_and_remote_shards<S>(
        &self,
        filter: &ListFilter<S>,
        skipped_shards: &[ShardId],
    ) -> Result<(PageScope, Vec<ShardId>), ListQueryUnavailable> {
        let node = self.node()?;
        let shard_count = node.config.shard_count;
        // The cached product may be stale. That is harmless, because the number of shards that share its
        // stock (`lane_count`) never changes.
        let mut shards: Vec<ShardId> =
            match filter.product.as_ref().and_then(|id| node.product_cache.product(id)) {
                Some(product) => (0..product.terms.lane_count)
                    .map(|lane| lane_shard(&product.id, lane, shard_count))
                    .collect(),
                None => (0..shard_count).map(ShardId).collect(),
            };
        shards.retain(|shard| !skipped_shards.contains(shard));
        let (shards, remote_shards) =
            shards.into_iter().partition(|&shard| node.replicas.serves_shard(shard));
        Ok((PageScope { shards, event_sequence_min: 0 }, remote_shards))
    }

    async fn request_page<S, T>(
        &self,
        scope: PageScope,
        query: PageQuery<S>,
        into_list_request: fn(PageRequest<S, T>) -> ListRequest,
    ) -> Result<T, ListQueryUnavailable> {
        let (reply, page_receiver) = oneshot::channel();
        let request = into_list_request(PageRequest { scope, query, reply });
        let worker = self.workers.iter().find(|worker| worker.kind == request.kind());
        let worker = worker.expect("each kind has a worker");

        worker.requests.try_send(request).map_err(|_| unavailable(QUEUE_FULL_MESSAGE))?;
        page_receiver.await.map_err(|_| unavailable("the lists could not be built"))
    }

    /// Merges the local shards' in-memory orders with their archived orders. After `ArchiveUnavailable`, a
    /// retry may succeed, because the retry reads a newer state of the shards.
    async fn try_local_orders(
        &self,
        scope: &PageScope,
        query: &PageQuery<OrderStatus>,
    ) -> Result<Result<ListPage<OrderView>, ArchiveUnavailable>, ListQueryUnavailable> {
        let buyer_orders = match &query.filter.buyer {
            Some(buyer) => in_memory_orders_of_buyer(&*self.node()?, &scope.shards, buyer, query).await,
            None => None,
        };
        let InMemoryOrdersPage { page, archives } = match buyer_orders {
            Some(in_memory_page) => in_memory_page,
            None => self.request_page(scope.clone(), query.clone(), ListRequest::Orders).await?,
        };
        Ok(self
            .node()?
            .archive
            .merge_archived_orders(&archives, &query.filter, query.after, query.limit, page)
            .await)
    }

    async fn local_orders(
        &self,
        scope: PageScope,
        query: &PageQuery<OrderStatus>,
    ) -> Result<ListPage<OrderView>, ListQueryUnavailable> {
        let deadline = Instant::now() + ARCHIVE_TIMEOUT;
        loop {
            match self.try_local_orders(&scope, query).await? {
                Ok(page) => return Ok(page),
                Err(error) => self.wait_for_archive(&error, deadline).await?,
            }
        }
    }

    async fn order_cursor(&self, id: OrderId) -> Result<ListCursor, ListQueryUnavailable> {
        let deadline = Instant::now() + ARCHIVE_TIMEOUT;
        loop {
            let cursor = self.node()?.orders.order_cursor(id).await;
            match cursor {
                Ok(cursor) => return Ok(cursor),
                Err(error) => self.wait_for_archive(&error, deadline).await?,
            }
        }
    }

    /// Waits before a retry after `error`. Returns the error instead if `deadline` has passed.
    async fn wait_for_archive(
        &self,
        error: &ArchiveUnavailable,
        deadline: Instant,
    ) -> Result<(), ListQueryUnavailable> {
        if Instant::now() >= deadline {
            return Err(unavailable(error));
        }
        // The worker's cached shard states may refer to an archive file that has been replaced.
        self.invalidate();
        sleep(ARCHIVE_RETRY_INTERVAL).await;
        Ok(())
    }
}

/// Reads a buyer's in-memory orders directly from the shards, without the worker's index. Returns `None` if a
/// shard has more than [`BUYER_ORDERS_MAX`] of them, or if a shard's replica has closed.
async fn in_memory_orders_of_buyer(
    node: &Node,
    shards: &[ShardId],
    buyer: &BuyerId,
    query: &PageQuery<OrderStatus>,
) -> Option<InMemoryOrdersPage> {
    let inspect = |shard: ShardId| {
        let buyer = buyer.clone();
        node.replicas.inspect_shard(shard, move |shard| {
            Some((shard.orders_of_buyer(&buyer, BUYER_ORDERS_MAX)?, ArchiveView::from_shard(shard)))
        })
    };
    let shard_results = join_all(shards.iter().copied().map(inspect)).await.into_iter().map(Option::flatten);
    let (orders, archives): (Vec<_>, Vec<_>) = shard_results.collect::<Option<_>>()?;
    let is_listed = |order: &OrderView| {
        query.filter.matches_order(order)
            && query.after.is_none_or(|after| ListCursor::of_order(order) > after)
    };
    let mut items: Vec<_> = orders.into_iter().flatten().filter(is_listed).collect();
    items.sort_unstable_by_key(ListCursor::of_order);
    let has_more = items.len() > query.limit;
    items.truncate(query.limit);
    Some(InMemoryOrdersPage { page: ListPage { items, has_more }, archives })
}

fn unavailable(reason: impl ToString) -> ListQueryUnavailable {
    ListQueryUnavailable { reason: reason.to_string() }
}

#[async_trait]
impl ReservationAndOrderLister for ListCache {
    async fn list_reservations(
        &self,
        filter: ListFilter<ReservationStatus>,
        skipped_shards: Vec<ShardId>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> Result<ListPage<ReservationView>, ListQueryUnavailable> {
        let _permit = self.page_permits.try_acquire().map_err(|_| unavailable(QUEUE_FULL_MESSAGE))?;
        let after = match after {
            Some(id) => Some(self.node()?.orders.reservation_cursor(id).await.map_err(unavailable)?),
            None => None,
        };
        let (local_scope, remote_shards) = self.split_local_and_remote_shards(&filter, &skipped_shards)?;
        let query = &PageQuery { filter, after, limit };
        let fetch = |shard| async move {
            self.node()?.orders.fetch_remote_reservations(shard, query.clone()).map_err(unavailable).await
        };
        let remote_pages = try_join_all(remote_shards.into_iter().map(fetch));
        let local = self.request_page(local_scope, query.clone(), ListRequest::Reservations);
        let (mut pages, local) = try_join(remote_pages, local).await?;
        pages.push(local);
        Ok(ListPage::merge(pages, limit, ListCursor::of_reservation))
    }

    async fn list_orders(
        &self,
        filter: ListFilter<OrderStatus>,
        skipped_shards: Vec<ShardId>,
        after: Option<OrderId>,
        limit: usize,
    ) -> Result<ListPage<OrderView>, ListQueryUnavailable> {
        let _permit = self.page_permits.try_acquire().map_err(|_| unavailable(QUEUE_FULL_MESSAGE))?;
        let after = match after {
            Some(id) => Some(self.order_cursor(id).await?),
            None => None,
        };
        let (local_scope, remote_shards) = self.split_local_and_remote_shards(&filter, &skipped_shards)?;
        let query = &PageQuery { filter, after, limit };
        let fetch = |shard| async move {
            self.node()?.orders.fetch_remote_orders(shard, query.clone()).map_err(unavailable).await
        };
        let remote_pages = try_join_all(remote_shards.into_iter().map(fetch));
        let (mut pages, local) = try_join(remote_pages, self.local_orders(local_scope, query)).await?;
        pages.push(local);
        Ok(ListPage::merge(pages, limit, ListCursor::of_order))
    }
}

impl LocalReservationsAndOrders for ListCache {
    async fn shard_reservations(
        &self,
        shard: ShardId,
        event_sequence_min: u64,
        query: PageQuery<ReservationStatus>,
    ) -> Option<ListPage<ReservationView>> {
        self.request_page(
            PageScope { shards: vec![shard], event_sequence_min },
            query,
            ListRequest::Reservations,
        )
        .await
        .ok()
    }

    async fn shard_orders(
        &self,
        shard: ShardId,
        event_sequence_min: u64,
        query: PageQuery<OrderStatus>,
    ) -> Option<ListPage<OrderView>> {
        self.local_orders(PageScope { shards: vec![shard], event_sequence_min }, &query).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use engine::command::{PutProduct, Reserve};
    use engine::record_lists::OrderSearch;
    use engine::{Command, CommandResult, OmittedIfDefault};
    use futures_util::FutureExt;
    use node::replica::shard::request;

    use super::*;
    use crate::test_node::{sample_sale_terms, start_cluster};

    async fn submit_command(node: &Node, command: Command) {
        let deadline = Instant::now() + Duration::from_secs(60);
        let result =
            node.router.request(ShardId(0), request::ShardOp::Command(command, None), deadline).await;
        assert!(matches!(result, Ok(CommandResult::Done { .. })), "{result:?}");
    }

    fn put_product_command() -> Command {
        let product = "shoe".parse().expect("valid product id");
        Command::PutProduct(Box::new(PutProduct { product, terms: sample_sale_terms(), if_revision: None }))
    }

    fn reserve_command(reservation: ReservationId) -> Command {
        Command::Reserve(Reserve {
            reservation,
            order: OrderId::default(),
            product: "shoe".parse().expect("valid product id"),
            buyer: "ann".parse().expect("valid buyer id"),
            quantity: 1,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
            extras: Default::default(),
        })
    }

    async fn list_reservation_ids(
        list_cache: &ListCache,
        after: Option<ReservationId>,
    ) -> Vec<ReservationId> {
        let page = list_cache
            .list_reservations(ListFilter::default(), Vec::new(), after, 10)
            .await
            .expect("the node is running");
        page.items.iter().map(|reservation| reservation.id).collect()
    }

    #[tokio::test(flavor = "local")]
    async fn orders_are_listed_while_a_search_and_a_list_of_reservations_wait_for_their_indexes() {
        let data_dir = tempfile::tempdir().expect("a directory");
        let node = start_cluster(1, data_dir.path()).await.remove(0);
        submit_command(&node, put_product_command()).await;
        let (list_cache, mut workers) = ListCache::with_idle_workers(&node);
        let (orders_worker, requests) = workers.remove(1);
        spawn_blocking(move || orders_worker.run(&requests));

        let search = OmittedIfDefault(OrderSearch::parse("ann", None));
        let mut searching =
            list_cache.list_orders(ListFilter { search, ..ListFilter::default() }, Vec::new(), None, 10);
        let mut reservations = list_cache.list_reservations(ListFilter::default(), Vec::new(), None, 10);
        assert!((&mut searching).now_or_never().is_none());
        assert!((&mut reservations).now_or_never().is_none());

        let orders = list_cache.list_orders(ListFilter::default(), Vec::new(), None, 10);
        let orders = tokio::time::timeout(Duration::from_secs(60), orders).await.expect("no wait");
        assert_eq!(orders.expect("a page").items, []);
        for (_, requests) in &workers {
            assert_eq!(requests.try_iter().count(), 1, "the other workers have not answered");
        }
    }

    #[tokio::test(flavor = "local")]
    async fn lists_track_node_state_and_fail_after_stop() {
        let data_dir = tempfile::tempdir().expect("a directory");
        let node = start_cluster(1, data_dir.path()).await.remove(0);
        let (list_cache, workers) = ListCache::start(&node);
        submit_command(&node, put_product_command()).await;
        assert_eq!(list_reservation_ids(&list_cache, None).await, []);

        let [first, second] = [1, 2].map(|random| ReservationId::new(ShardId(0), 1, random));
        submit_command(&node, reserve_command(first)).await;
        list_cache.invalidate();
        assert_eq!(
            list_reservation_ids(&list_cache, None).await,
            [first],
            "invalidation exposes earlier writes"
        );
        assert_eq!(list_reservation_ids(&list_cache, Some(first)).await, []);

        submit_command(&node, reserve_command(second)).await;
        let deadline = Instant::now() + Duration::from_secs(60);
        let both = loop {
            let ids = list_reservation_ids(&list_cache, None).await;
            if ids.len() > 1 {
                break ids;
            }
            assert!(ids == [first] && Instant::now() < deadline, "lists are at most 500 ms stale: {ids:?}");
        };
        assert!(both.contains(&second));
        assert_eq!(list_reservation_ids(&list_cache, Some(both[0])).await, both[1..]);

        let node = loop {
            // The worker holds a reference to the node during each query.
            match Arc::strong_count(&node) {
                1 => break Arc::into_inner(node).expect("no other references"),
                _ => tokio::task::yield_now().await,
            }
        };
        node.stop().await;
        list_cache.invalidate();
        assert!(
            list_cache.list_orders(ListFilter::default(), Vec::new(), None, 10).await.is_err(),
            "the node has stopped"
        );
        drop(list_cache);
        workers.await.expect("the workers exit when their handles are dropped");
    }
}
