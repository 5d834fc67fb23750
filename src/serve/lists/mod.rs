//! Serves the list endpoints for reservations and orders from this node's replicas (ADR 22).

mod worker;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::lists::ListCursor;
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{BuyerId, OrderId, ReservationId, ShardId};
use futures_util::future::join_all;
use gateway::port::{Filter, Lists, ListsUnavailable, Page};
use node::Node;
use node::archive::{ArchiveUnavailable, ArchiveView};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep};
use worker::{ListRequest, ListWorker, LiveOrders, PageRequest};

/// Maximum queued page requests. A page takes tens of microseconds, plus a shard lookup if it has a cursor.
const QUEUE_MAX: usize = 1_024;
/// Maximum orders of one buyer that a shard's actor returns. A buyer with more is listed from the index.
const BUYER_ORDERS_MAX: usize = 1_000;
/// How long and how often a page is retried while the archive is not readable.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(5);
const ARCHIVE_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A handle to the list worker thread.
#[derive(Clone)]
pub(super) struct NodeLists {
    requests: SyncSender<ListRequest>,
    is_stale: Arc<AtomicBool>,
    node: Weak<Node>,
    /// Bounds the order pages in progress, because not all of them pass through the worker's queue.
    order_pages: Arc<Semaphore>,
}

impl NodeLists {
    /// Starts the worker thread, which exits when the last handle is dropped.
    pub(super) fn start(node: &Arc<Node>) -> (NodeLists, JoinHandle<()>) {
        let (requests, receiver) = sync_channel(QUEUE_MAX);
        let is_stale = Arc::new(AtomicBool::new(false));
        let worker = ListWorker::new(Arc::downgrade(node), Handle::current(), Arc::clone(&is_stale));
        let (node, order_pages) = (Arc::downgrade(node), Arc::new(Semaphore::new(QUEUE_MAX)));
        (NodeLists { requests, is_stale, node, order_pages }, spawn_blocking(move || worker.run(&receiver)))
    }

    /// Makes the next page request reflect everything that this node has applied so far.
    pub(super) fn invalidate(&self) {
        self.is_stale.store(true, Ordering::Release);
    }

    async fn request_page<S, I, T>(
        &self,
        filter: Filter<S>,
        after: Option<I>,
        limit: usize,
        wrap: fn(PageRequest<S, I, T>) -> ListRequest,
    ) -> Result<T, ListsUnavailable> {
        let (reply, page) = oneshot::channel();
        let request = PageRequest { filter, after, limit, reply };
        self.requests
            .try_send(wrap(request))
            .map_err(|_| unavailable("too many list requests are queued"))?;
        page.await.map_err(|_| unavailable("the lists could not be built"))
    }

    /// Merges the orders in memory with the archived ones. The inner error may be gone in a newer state.
    async fn order_page(
        &self,
        filter: &Filter<OrderStatus>,
        after: Option<OrderId>,
        limit: usize,
    ) -> Result<Result<Page<OrderView>, ArchiveUnavailable>, ListsUnavailable> {
        // No reference is held while the worker builds its index, so that the node can stop meanwhile.
        let node = || self.node.upgrade().ok_or_else(|| unavailable("the node is stopping"));
        let after = match after {
            Some(id) => match node()?.order_cursor(id).await {
                Ok(cursor) => Some(cursor),
                Err(error) => return Ok(Err(error)),
            },
            None => None,
        };
        let of_buyer = match &filter.buyer {
            Some(buyer) => live_orders_of_buyer(&*node()?, buyer, filter, after, limit).await,
            None => None,
        };
        let LiveOrders { page, archives } = match of_buyer {
            Some(live) => live,
            None => self.request_page(filter.clone(), after, limit, ListRequest::Orders).await?,
        };
        Ok(node()?.merge_archived_orders(&archives, filter, after, limit, page).await)
    }
}

/// Reads a buyer's orders from the shards, which needs no list index. Returns `None` if a shard has too many, or
/// if the node is stopping.
async fn live_orders_of_buyer(
    node: &Node,
    buyer: &BuyerId,
    filter: &Filter<OrderStatus>,
    after: Option<ListCursor>,
    limit: usize,
) -> Option<LiveOrders> {
    let inspections = (0..node.config().shards).map(|shard| {
        let buyer = buyer.clone();
        node.inspect(ShardId(shard), move |shard| {
            Some((shard.orders_of_buyer(&buyer, BUYER_ORDERS_MAX)?, ArchiveView::of(shard)))
        })
    });
    let shards = join_all(inspections).await.into_iter().map(Option::flatten);
    let (orders, archives): (Vec<_>, Vec<_>) = shards.collect::<Option<_>>()?;
    let is_listed = |order: &OrderView| {
        filter.matches_view(order) && after.is_none_or(|after| ListCursor::of_order(order) > after)
    };
    let mut items: Vec<_> = orders.into_iter().flatten().filter(is_listed).collect();
    items.sort_unstable_by_key(ListCursor::of_order);
    let has_more = items.len() > limit;
    items.truncate(limit);
    Some(LiveOrders { page: Page { items, has_more }, archives })
}

fn unavailable(reason: &str) -> ListsUnavailable {
    ListsUnavailable { reason: reason.to_owned() }
}

impl Lists for NodeLists {
    async fn reservations(
        &self,
        filter: Filter<ReservationStatus>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> Result<Page<ReservationView>, ListsUnavailable> {
        self.request_page(filter, after, limit, ListRequest::Reservations).await
    }

    async fn orders(
        &self,
        filter: Filter<OrderStatus>,
        after: Option<OrderId>,
        limit: usize,
    ) -> Result<Page<OrderView>, ListsUnavailable> {
        let _permit =
            self.order_pages.try_acquire().map_err(|_| unavailable("too many list requests are queued"))?;
        let deadline = Instant::now() + ARCHIVE_TIMEOUT;
        loop {
            match self.order_page(&filter, after, limit).await? {
                Ok(page) => return Ok(page),
                Err(error) if Instant::now() >= deadline => return Err(unavailable(&error.0)),
                // The cached states may list a file that was replaced since.
                Err(_) => self.invalidate(),
            }
            sleep(ARCHIVE_RETRY_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use engine::command::{PutProduct, Reserve};
    use engine::{Command, CommandResult};
    use node::shard::request;

    use super::*;
    use crate::serve::test_node::{sale_terms, start_cluster};

    async fn command(node: &Node, command: Command) {
        let deadline = Instant::now() + Duration::from_secs(60);
        let result = node.request(ShardId(0), request::ShardOp::Command(command, None), deadline).await;
        assert!(matches!(result, Ok(CommandResult::Done { .. })), "{result:?}");
    }

    fn put() -> Command {
        let product = "shoe".parse().expect("valid product id");
        Command::PutProduct(Box::new(PutProduct { product, terms: sale_terms(), if_revision: None }))
    }

    fn reserve(reservation: ReservationId) -> Command {
        Command::Reserve(Reserve {
            reservation,
            order: OrderId::default(),
            product: "shoe".parse().expect("valid product id"),
            buyer: "ann".parse().expect("valid buyer id"),
            quantity: 1,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
        })
    }

    async fn list_ids(lists: &NodeLists, after: Option<ReservationId>) -> Vec<ReservationId> {
        let page = lists.reservations(Filter::default(), after, 10).await.expect("the node is running");
        page.items.iter().map(|reservation| reservation.id).collect()
    }

    #[tokio::test(flavor = "local")]
    async fn lists_track_node_state_and_fail_after_stop() {
        let data = tempfile::tempdir().expect("a directory");
        let node = start_cluster(1, data.path()).await.remove(0);
        let (lists, worker) = NodeLists::start(&node);
        command(&node, put()).await;
        assert_eq!(list_ids(&lists, None).await, []);

        let [first, second] = [1, 2].map(|random| ReservationId::new(ShardId(0), 1, random));
        command(&node, reserve(first)).await;
        lists.invalidate();
        assert_eq!(list_ids(&lists, None).await, [first], "invalidation exposes earlier writes");
        assert_eq!(list_ids(&lists, Some(first)).await, []);

        command(&node, reserve(second)).await;
        let deadline = Instant::now() + Duration::from_secs(60);
        let both = loop {
            let ids = list_ids(&lists, None).await;
            if ids.len() > 1 {
                break ids;
            }
            assert!(ids == [first] && Instant::now() < deadline, "lists are at most 500 ms stale: {ids:?}");
        };
        assert!(both.contains(&second));
        assert_eq!(list_ids(&lists, Some(both[0])).await, both[1..]);

        let node = loop {
            // The worker holds a reference to the node during each query.
            match Arc::strong_count(&node) {
                1 => break Arc::into_inner(node).expect("no other references"),
                _ => tokio::task::yield_now().await,
            }
        };
        node.stop().await;
        lists.invalidate();
        assert!(lists.orders(Filter::default(), None, 10).await.is_err(), "the node has stopped");
        drop(lists);
        worker.await.expect("the worker exits when its handles are dropped");
    }
}
