//! The thread that builds, caches and pages a node's reservation and order lists.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use engine::lists::{self, Filter, ListCursor, Page, ShardLists};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{ReservationId, ShardId};
use futures_util::future::join_all;
use node::Node;
use node::archive::ArchiveView;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Maximum age of the state that a page shows.
const MAX_STALENESS: Duration = Duration::from_millis(500);
/// Idle time after which the lists are dropped, because they keep an old copy-on-write view of the state in
/// memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) enum ListRequest {
    Reservations(PageRequest<ReservationStatus, ReservationId, Page<ReservationView>>),
    Orders(PageRequest<OrderStatus, ListCursor, LiveOrders>),
}

/// A page of the orders in memory, and the archives of the same states.
pub(super) struct LiveOrders {
    pub(super) page: Page<OrderView>,
    pub(super) archives: Vec<ArchiveView>,
}

/// The parameters and reply channel of a page request.
pub(super) struct PageRequest<S, I, T> {
    pub(super) filter: Filter<S>,
    pub(super) after: Option<I>,
    pub(super) limit: usize,
    pub(super) reply: oneshot::Sender<T>,
}

pub(super) struct ListWorker {
    node: Weak<Node>,
    runtime: Handle,
    is_stale: Arc<AtomicBool>,
    /// Lists for every shard, or empty if none are cached.
    shards: Vec<ShardLists>,
    refreshed_at: Instant,
}

impl ListWorker {
    pub(super) fn new(node: Weak<Node>, runtime: Handle, is_stale: Arc<AtomicBool>) -> ListWorker {
        ListWorker { node, runtime, is_stale, shards: Vec::new(), refreshed_at: Instant::now() }
    }

    /// Serves requests until all senders are dropped.
    pub(super) fn run(mut self, requests: &Receiver<ListRequest>) {
        loop {
            match requests.recv_timeout(IDLE_TIMEOUT) {
                // A panic fails only this request. The lists may be partly refreshed, so discard them.
                Ok(request) => {
                    if catch_unwind(AssertUnwindSafe(|| self.handle(request))).is_err() {
                        self.shards = Vec::new();
                    }
                }
                Err(RecvTimeoutError::Timeout) => self.shards = Vec::new(),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Serves one request. Returns `None`, dropping the reply channel, if the node is stopping or the client
    /// has gone.
    fn handle(&mut self, request: ListRequest) -> Option<()> {
        match request {
            ListRequest::Reservations(PageRequest { filter, after, limit, reply }) => {
                self.refresh_for(&reply)?;
                let cursor = self.resolve_cursor(after)?;
                reply.send(lists::reservations(&self.shards, &filter, cursor, limit)).ok()
            }
            ListRequest::Orders(PageRequest { filter, after, limit, reply }) => {
                self.refresh_for(&reply)?;
                let page = lists::orders(&self.shards, &filter, after, limit);
                let shards = self.shards.iter().zip(0..);
                let archives = shards.map(|(lists, id)| ArchiveView::of_snapshot(ShardId(id), lists.state()));
                reply
                    .send(LiveOrders { page, archives: archives.filter(|view| !view.is_empty()).collect() })
                    .ok()
            }
        }
    }

    /// Refreshes the lists if they are stale. Returns `None` without doing so if the client has gone.
    fn refresh_for<T>(&mut self, reply: &oneshot::Sender<T>) -> Option<()> {
        if reply.is_closed() {
            return None;
        }
        let is_stale = self.is_stale.swap(false, Ordering::Acquire);
        if !is_stale && !self.shards.is_empty() && self.refreshed_at.elapsed() < MAX_STALENESS {
            return Some(());
        }
        let started_at = Instant::now();
        let node = self.node.upgrade()?;
        let snapshots = (0..node.config().shards).map(|shard| node.state_snapshot(ShardId(shard)));
        let snapshots: Option<Vec<_>> = self.runtime.block_on(join_all(snapshots)).into_iter().collect();
        drop(node);
        let mut cached = std::mem::take(&mut self.shards).into_iter();
        let mut shards = Vec::new();
        for snapshot in snapshots? {
            // Indexing millions of records takes seconds, so give up if the node has stopped in the meantime.
            if self.node.strong_count() == 0 {
                return None;
            }
            shards.push(match cached.next() {
                Some(mut lists) => {
                    lists.update(snapshot);
                    lists
                }
                None => ShardLists::new(snapshot),
            });
        }
        (self.shards, self.refreshed_at) = (shards, started_at);
        Some(())
    }

    /// Resolves the `after` id to a cursor. Returns `None` if the node is stopping. An id with a nonexistent
    /// shard is treated like any other unknown id.
    fn resolve_cursor(&self, after: Option<ReservationId>) -> Option<Option<ListCursor>> {
        let Some(after) = after else { return Some(None) };
        let node = self.node.upgrade()?;
        let shard = ShardId(after.shard().0 % node.config().shards);
        self.runtime.block_on(node.inspect(shard, move |engine| engine.reservation_cursor(after))).map(Some)
    }
}
