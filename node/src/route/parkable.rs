//! Forwards the requests that a leader may park until another shard sends units, which can take seconds.
//!
//! A call is answered as a whole, and only a few run at a time, so a parked request delays the rest of its
//! call and the queue behind it. Each product with lanes therefore has a queue and calls of its own.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use engine::{Command, ProductId, ReservationId};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{Semaphore, mpsc};

use super::forward::{
    CONCURRENT_CALLS_MAX, LeaderClient, QUEUE_CAPACITY, QueuedRequest, REQUESTS_PER_CALL_MAX,
    split_into_calls,
};
use crate::replica::product_cache::ProductCache;
use crate::replica::shard::request::{LeaderRequest, ShardOp};

/// Maximum concurrent calls of all queues of a node. It is half of what one peer connection allows, so that
/// other calls always have room.
const NODE_CALLS_MAX: usize = 512;
/// The part of [`NODE_CALLS_MAX`] that is kept for queues without a call in flight.
const FIRST_CALLS_RESERVE: usize = 384;

/// Identifies the requests that wait for the same units.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum QueueKey {
    Product(ProductId),
    /// An edit of a hold's quantity. Only the leader knows its product.
    Hold(ReservationId),
}

#[derive(Default)]
struct Queue {
    requests: VecDeque<QueuedRequest>,
    call_count: usize,
}

/// What the forwarders of a node share.
#[derive(Clone)]
pub(super) struct ParkableCalls {
    product_cache: Arc<ProductCache>,
    permits: Arc<Semaphore>,
}

impl ParkableCalls {
    pub(super) fn new(product_cache: Arc<ProductCache>) -> ParkableCalls {
        ParkableCalls { product_cache, permits: Arc::new(Semaphore::new(NODE_CALLS_MAX)) }
    }

    /// Returns the queue of `request`, or `None` if it never waits for another shard.
    pub(super) fn queue_key(&self, request: &LeaderRequest) -> Option<QueueKey> {
        let ShardOp::Command(command, _) = &request.op else { return None };
        if let Command::EditReservation(edit) = command {
            return edit.quantity.map(|_| QueueKey::Hold(edit.reservation));
        }
        let product = &command.reservation_attempt()?.reserve.product;
        (self.product_cache.lane_count(product) > 1).then(|| QueueKey::Product(product.clone()))
    }

    /// Forwards one shard's requests until `incoming` is closed and all of them are answered.
    pub(super) async fn run(
        &self,
        client: &LeaderClient,
        mut incoming: mpsc::Receiver<(QueueKey, QueuedRequest)>,
    ) {
        let mut queues = BTreeMap::<QueueKey, Queue>::new();
        let mut queued_count = 0;
        let mut calls = FuturesUnordered::new();
        let mut received = Vec::new();
        let mut changed = BTreeSet::new();

        loop {
            let has_room = queued_count < QUEUE_CAPACITY && calls.len() < NODE_CALLS_MAX;
            tokio::select! {
                biased;
                Some(key) = calls.next() => {
                    queues.entry(QueueKey::clone(&key)).or_default().call_count -= 1;
                    changed.insert(key);
                }
                1.. = incoming.recv_many(&mut received, REQUESTS_PER_CALL_MAX), if has_room => {}
                else => return,
            }

            queued_count += received.len();
            for (key, request) in received.drain(..) {
                queues.entry(key.clone()).or_default().requests.push_back(request);
                changed.insert(key);
            }

            while let Some(key) = changed.pop_first() {
                let queue = queues.get_mut(&key).expect("a changed queue exists");
                let has_spare_calls = self.permits.available_permits() > FIRST_CALLS_RESERVE;
                let calls_max = if has_spare_calls { CONCURRENT_CALLS_MAX } else { 1 };
                while !queue.requests.is_empty() && queue.call_count < calls_max {
                    let count = queue.requests.len().min(REQUESTS_PER_CALL_MAX);
                    queued_count -= count;
                    for batch in split_into_calls(queue.requests.drain(..count).collect()) {
                        queue.call_count += 1;
                        calls.push(self.call(client.clone(), key.clone(), batch));
                    }
                }
                if queue.call_count == 0 {
                    queues.remove(&key);
                }
            }
        }
    }

    async fn call(&self, client: LeaderClient, key: QueueKey, batch: Vec<QueuedRequest>) -> QueueKey {
        let permit = Arc::clone(&self.permits).acquire_owned().await.expect("the semaphore is never closed");
        client.send(batch, Arc::new(permit)).await;
        key
    }
}
