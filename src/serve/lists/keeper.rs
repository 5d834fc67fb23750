//! The thread that builds, caches and pages a node's lists.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use engine::lists::{self, Filter, Page, Place, ShardLists};
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{OrderId, ReservationId, Shard, ShardId};
use futures_util::future::join_all;
use raft::node::Node;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Maximum age of the state that a page shows.
const FRESH_FOR: Duration = Duration::from_millis(500);
/// Idle time after which the lists are dropped, because they keep an old snapshot of the state in memory.
const KEPT_FOR: Duration = Duration::from_secs(60);

/// A request to the list worker.
pub(super) enum Ask {
    Reservations(Wanted<ReservationStatus, ReservationId, ReservationView>),
    Orders(Wanted<OrderStatus, OrderId, OrderView>),
}

/// The parameters and reply channel of a page request.
pub(super) struct Wanted<S, I, T> {
    pub(super) filter: Filter<S>,
    pub(super) after: Option<I>,
    pub(super) limit: usize,
    pub(super) reply: oneshot::Sender<Page<T>>,
}

pub(super) struct Keeper {
    node: Weak<Node>,
    runtime: Handle,
    is_outdated: Arc<AtomicBool>,
    /// Lists for every shard, or empty if none are cached.
    shards: Vec<ShardLists>,
    renewed_at: Instant,
}

impl Keeper {
    pub(super) fn new(node: Weak<Node>, runtime: Handle, is_outdated: Arc<AtomicBool>) -> Keeper {
        Keeper { node, runtime, is_outdated, shards: Vec::new(), renewed_at: Instant::now() }
    }

    /// Serves requests until all senders are dropped.
    pub(super) fn run(mut self, asks: &Receiver<Ask>) {
        loop {
            match asks.recv_timeout(KEPT_FOR) {
                // A panic fails only this request. The lists may be partly refreshed, so discard them.
                Ok(ask) => match catch_unwind(AssertUnwindSafe(|| self.answer(ask))) {
                    Ok(_answered) => {}
                    Err(_panic) => self.shards = Vec::new(),
                },
                Err(RecvTimeoutError::Timeout) => self.shards = Vec::new(),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Serves one request. Returns `None`, dropping the reply channel, if the node is stopping or the client
    /// has gone.
    fn answer(&mut self, ask: Ask) -> Option<()> {
        match ask {
            Ask::Reservations(Wanted { filter, after, limit, reply }) => {
                self.renew_for(&reply)?;
                let place = self.place(after, |id| id.shard(), Shard::place_of_reservation)?;
                reply.send(lists::reservations(&self.shards, &filter, place, limit)).ok()
            }
            Ask::Orders(Wanted { filter, after, limit, reply }) => {
                self.renew_for(&reply)?;
                let place = self.place(after, |id| id.shard(), Shard::place_of_order)?;
                reply.send(lists::orders(&self.shards, &filter, place, limit)).ok()
            }
        }
    }

    /// Refreshes the lists if they are stale. Returns `None` without doing so if the client has gone.
    fn renew_for<T>(&mut self, reply: &oneshot::Sender<T>) -> Option<()> {
        if reply.is_closed() {
            return None;
        }
        let is_outdated = self.is_outdated.swap(false, Ordering::Acquire);
        if !is_outdated && !self.shards.is_empty() && self.renewed_at.elapsed() < FRESH_FOR {
            return Some(());
        }
        let now = Instant::now();
        let node = self.node.upgrade()?;
        let captures = (0..node.config().shards).map(|shard| node.capture(ShardId(shard)));
        let captures: Option<Vec<_>> = self.runtime.block_on(join_all(captures)).into_iter().collect();
        drop(node);
        let mut known = std::mem::take(&mut self.shards).into_iter();
        let mut shards = Vec::new();
        for capture in captures? {
            // Millions of records take seconds. The node can stop in the meantime, and then the work is
            // abandoned.
            if self.node.strong_count() == 0 {
                return None;
            }
            shards.push(match known.next() {
                Some(mut lists) => {
                    lists.renew(capture);
                    lists
                }
                None => ShardLists::of(capture),
            });
        }
        (self.shards, self.renewed_at) = (shards, now);
        Some(())
    }

    /// Resolves the `after` id to a cursor. An id with a nonexistent shard is treated like any other unknown
    /// id.
    fn place<I: Copy + Send + 'static>(
        &self,
        after: Option<I>,
        shard: fn(I) -> ShardId,
        place: fn(&Shard, I) -> Place,
    ) -> Option<Option<Place>> {
        let Some(after) = after else { return Some(None) };
        let node = self.node.upgrade()?;
        let shard = ShardId(shard(after).0 % node.config().shards);
        self.runtime.block_on(node.look(shard, move |engine| place(engine, after))).map(Some)
    }
}
