//! Delivery loop for one shard and one endpoint.

use std::convert::Infallible;
use std::sync::Arc;

use engine::ShardId;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::endpoint::{Endpoint, Patience};
use crate::metrics::Metrics;
use crate::outbox::{Lot, Outbox};
use crate::post::{Client, Untaken, post};

/// State shared by all delivery loops of one endpoint.
pub(crate) struct Shop<O> {
    pub(crate) endpoint: Endpoint,
    pub(crate) client: Client,
    pub(crate) outbox: O,
    pub(crate) patience: Patience,
    pub(crate) metrics: Metrics,
}

/// Delivers the events of `shard` whenever this node leads it.
pub(crate) async fn go<O: Outbox>(shop: Arc<Shop<O>>, shard: ShardId) -> Infallible {
    loop {
        let begin = shop.outbox.begin(shard).await;
        let taken = watch::Sender::new(begin);
        tokio::select! {
            () = shop.outbox.end(shard) => {}
            never = shop.deliver(shard, &taken) => match never {},
            never = shop.acknowledge(shard, begin, taken.subscribe()) => match never {},
        }
        // The new leader reports failures from now on.
        shop.metrics.failed(&shop.endpoint.name, shard, 0);
    }
}

impl<O: Outbox> Shop<O> {
    /// Delivers batches in order, starting after the `delivered` cursor.
    async fn deliver(&self, shard: ShardId, taken: &watch::Sender<u64>) -> Infallible {
        loop {
            let last = *taken.borrow();
            let lot = self.outbox.next(shard, last).await;
            self.hand_over(shard, &lot).await;
            taken.send_replace(lot.last);
        }
    }

    /// Persists the `delivered` cursor, at most once per acknowledge interval.
    async fn acknowledge(
        &self,
        shard: ShardId,
        mut acknowledged: u64,
        mut taken: watch::Receiver<u64>,
    ) -> Infallible {
        loop {
            let newest = taken.wait_for(|taken| *taken != acknowledged).await;
            let newest = *newest.expect("the sender outlives this future");
            if self.outbox.acknowledge(shard, newest).await {
                acknowledged = newest;
            }
            sleep(self.patience.acknowledged_every).await;
        }
    }

    /// Retries `batch` until the endpoint accepts it.
    async fn hand_over(&self, shard: ShardId, lot: &Lot) {
        let webhook = &*self.endpoint.name;
        if lot.missed > 0 {
            warn!(webhook, %shard, missed = lot.missed, "webhook fell too far behind: events were dropped");
            self.metrics.missed(webhook, lot.missed);
        }
        let Some(body) = &lot.body else { return };
        let (mut failed, mut reason) = (0, String::new());
        loop {
            let tried =
                timeout(self.patience.answer, post(&self.client, &self.endpoint, &lot.id, body.clone()));
            let Err(why) = tried.await.unwrap_or(Err(Untaken::Silent)) else { break };
            failed += 1;
            self.metrics.tried(webhook, why.outcome());
            self.metrics.failed(webhook, shard, failed);
            let why = why.to_string();
            if why != reason {
                let at = self.endpoint.address();
                warn!(webhook, %shard, at, why, "webhook delivery failed, retrying");
                reason = why;
            }
            sleep(self.patience.pause(failed)).await;
        }
        self.metrics.tried(webhook, "taken");
        if failed > 0 {
            self.metrics.failed(webhook, shard, 0);
            info!(webhook, %shard, failed, "webhook delivery recovered");
        }
    }
}
