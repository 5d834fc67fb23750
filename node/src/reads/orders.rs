//! Runs queries and commands whose order may have been archived, and erases buyers' personal data.
//!
//! A command can change an archived order only after the order is restored, that is, moved back into memory.

use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::archive::{ArchivedOrder, RestoreOrder};
use engine::{
    BuyerId, Command, CommandResult, ConflictingStatus, IntentId, OrderId, Query, RefundId, Refusal,
    ReservationId, Shard, ShardId, ShardResponse, SubmitError,
};
use futures_util::future::{BoxFuture, join_all};
use tokio::time::{Instant, sleep, timeout_at};
use tracing::debug;

use crate::base::config::Config;
use crate::reads::remote::{RemoteRead, RemoteReadState};
use crate::replica::replicas::Replicas;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::request::ShardOp;
use crate::route::ShardRouter;
use crate::storage::order_archive::index::OrderKey;
use crate::storage::order_archive::{Archive, ArchiveView};

/// Pause before the local replica or archive is read again, or a command is retried. After refusing a
/// command, the leader accepts the same idempotency key only in a command that arrived after the refusal. The
/// pause makes a retry arrive late enough.
const RETRY_INTERVAL: Duration = Duration::from_millis(RETRY_INTERVAL_MS);
const RETRY_INTERVAL_MS: u64 = 20;
/// How long before the deadline a lookup gives up. The client then learns that the request had no effect. At
/// the deadline itself, the outcome would be reported as unknown.
const DEADLINE_MARGIN: Duration = Duration::from_millis(50);
/// Maximum number of archived orders that are restored at once while a buyer is erased or a sale is cancelled.
pub(crate) const CONCURRENT_RESTORES_MAX: usize = 64;
/// Timeout for looking up an order on another node. It is short enough that the command can still run after a
/// failed lookup.
const REMOTE_LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
const NOT_FOUND: CommandResult = CommandResult::Refused(Refusal::NotFound);

/// The id by which an operation refers to its order.
#[derive(Clone, Encode, Decode)]
pub(crate) enum OrderRef {
    Order(OrderId),
    Refund(RefundId),
    Payment(ReservationId, IntentId),
}

impl OrderRef {
    fn from_op(op: &ShardOp) -> Option<OrderRef> {
        match op {
            ShardOp::Query(
                Query::Order(order, _)
                | Query::Refunds { order, .. }
                | Query::OrderActivity(order)
                | Query::OrderNote(order),
            ) => Some(OrderRef::Order(*order)),
            ShardOp::Query(Query::Refund(refund)) => Some(OrderRef::Refund(*refund)),
            ShardOp::Command(Command::ProviderEvent(event), _) => event.refund.map(OrderRef::Refund),
            ShardOp::Command(Command::PaymentChanged(event), _) => {
                Some(OrderRef::Payment(event.reservation, event.intent.clone()))
            }
            ShardOp::Command(command, _) => command.order().map(OrderRef::Order),
            ShardOp::Query(_) => None,
        }
    }

    fn index_key(&self) -> OrderKey {
        match *self {
            OrderRef::Order(id) => OrderKey::Order(id),
            OrderRef::Refund(id) => OrderKey::Refund(id),
            OrderRef::Payment(reservation, _) => OrderKey::Payment(reservation),
        }
    }

    fn is_in_memory(&self, shard: &Shard) -> bool {
        match self {
            OrderRef::Order(id) => shard.query(&Query::Order(*id, None)).is_ok(),
            OrderRef::Refund(id) => shard.query(&Query::Refund(*id)).is_ok(),
            OrderRef::Payment(reservation, intent) => shard.has_order_with_payment(*reservation, intent),
        }
    }
}

/// Where a replica stores an order at the time of a lookup.
#[derive(Encode, Decode)]
pub(crate) enum OrderLocation {
    Memory,
    Archive(Box<RestoreOrder>),
    NotFound,
}

/// Reads and changes orders, whether they are in memory, in the archive or on another node.
pub struct Orders {
    pub(crate) config: Arc<Config>,
    pub(crate) replicas: Replicas,
    pub(crate) router: ShardRouter,
    pub(crate) archive: Archive,
    pub(crate) remote_reads: RemoteReadState,
}

impl Orders {
    /// Like [`ShardRouter::request`], but also finds archived orders. A query reads the order from disk, and
    /// a command restores the order before changing it. For `date_us`, see
    /// [`ShardRouter::request_without_timeout`].
    pub fn request_with_archive(
        &self,
        shard: ShardId,
        op: ShardOp,
        date_us: Option<u64>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<CommandResult, SubmitError>> {
        Box::pin(async move {
            match OrderRef::from_op(&op) {
                Some(target) => self.request_for_order(shard, op, &target, date_us, deadline).await,
                None => self.router.dated_request(shard, op, date_us, deadline).await,
            }
        })
    }

    async fn request_for_order(
        &self,
        shard: ShardId,
        op: ShardOp,
        target: &OrderRef,
        date_us: Option<u64>,
        deadline: Instant,
    ) -> Result<CommandResult, SubmitError> {
        // Create the request before restoring the order, because creating it records its arrival time. During
        // the restore, the leader may refuse a client's retry with the same idempotency key. This request
        // must then not run either, and the leader ensures that by rejecting requests that predate the
        // refusal.
        let request = self.router.dated_request(shard, op.clone(), date_us, deadline);
        if matches!(op, ShardOp::Command(..))
            && let Ok(Some((_, OrderLocation::Archive(order)))) =
                timeout_at(deadline, self.locate_order(shard, target, 0)).await
        {
            restore_order(&self.router, shard, *order, deadline).await.or(Err(SubmitError::Unavailable))?;
        }
        let mut result = request.await?;

        let mut previous_generation = None;
        while result == NOT_FOUND {
            // The repeat must be younger than its own refusal, but older than any refusal of a client's retry
            // during the restore.
            let date_us = (ClockReading::now().since_boot_ms + RETRY_INTERVAL_MS) * 1_000;
            let lookup = self.locate_order_linearizably(shard, target, deadline);
            let located = timeout_at(deadline - DEADLINE_MARGIN, lookup).await;
            match (located.or(Err(SubmitError::Unavailable))??, &op) {
                ((_, OrderLocation::NotFound), _) => break,
                ((_, OrderLocation::Archive(found)), ShardOp::Query(query)) => {
                    return Ok(answer_from_archive(query, &found.order));
                }
                ((_, OrderLocation::Archive(order)), ShardOp::Command(..)) => {
                    restore_order(&self.router, shard, *order, deadline)
                        .await
                        .or(Err(SubmitError::Unavailable))?;
                }
                ((generation, OrderLocation::Memory), _) => {
                    // The generation counts changes to the archive. If it is the same as in the previous
                    // lookup, the order was in memory throughout the last try. Archiving then did not cause
                    // the `NotFound` refusal, so the refusal is final.
                    if previous_generation.replace(generation) == Some(generation) {
                        break;
                    }
                }
            }
            sleep(RETRY_INTERVAL).await;
            result = self.router.dated_request(shard, op.clone(), Some(date_us), deadline).await?;
        }
        Ok(result)
    }

    /// Like [`Self::locate_order`], but sees every change to the archive that completed before the call.
    /// Retries until the future is dropped.
    async fn locate_order_linearizably(
        &self,
        shard: ShardId,
        target: &OrderRef,
        deadline: Instant,
    ) -> Result<(u64, OrderLocation), SubmitError> {
        let generation = self.archive_generation(shard, deadline).await?;
        if generation == 0 {
            return Ok((0, OrderLocation::NotFound));
        }
        loop {
            if let Some(located) = self.locate_order(shard, target, generation).await {
                return Ok(located);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Looks up an order in one replica. Returns the replica's archive generation (the number of commands
    /// that have changed the archive) and the order's location. Returns `None` if the generation is below
    /// `archive_generation_min` or the archive is not readable.
    pub(crate) async fn locate_order(
        &self,
        shard: ShardId,
        target: &OrderRef,
        archive_generation_min: u64,
    ) -> Option<(u64, OrderLocation)> {
        let owned_target = target.clone();
        if !self.replicas.serves_shard(shard) {
            let read =
                |reply| RemoteRead::LocateOrder { target: owned_target, archive_generation_min, reply };
            return self.remote_reads.read_remote(shard, read, REMOTE_LOOKUP_TIMEOUT).await.ok();
        }

        let inspection = self.replicas.inspect_shard(shard, move |shard| {
            (ArchiveView::from_shard(shard), owned_target.is_in_memory(shard))
        });
        let (view, is_in_memory) = inspection.await?;
        let generation = Some(view.manifest.generation()).filter(|&local| local >= archive_generation_min)?;
        if is_in_memory {
            return Some((generation, OrderLocation::Memory));
        }

        let found = self.archive.find(&view, &target.index_key(), 1).await;
        let found = found.inspect_err(|error| debug!(%shard, %error, "archive lookup failed")).ok()?.pop();
        let is_target = |found: &RestoreOrder| match target {
            OrderRef::Payment(reservation, intent) => {
                found.order.provider_payment_ids() == Some((*reservation, intent))
            }
            OrderRef::Order(_) | OrderRef::Refund(_) => true,
        };
        Some((
            generation,
            found.filter(is_target).map(Box::new).map_or(OrderLocation::NotFound, OrderLocation::Archive),
        ))
    }

    /// Returns a generation that includes every change of the archive that completed before the call.
    async fn archive_generation(&self, shard: ShardId, deadline: Instant) -> Result<u64, SubmitError> {
        match self.router.request(shard, ShardOp::Query(Query::ArchiveGeneration), deadline).await {
            Ok(CommandResult::Done { response: ShardResponse::ArchiveGeneration(generation), .. }) => {
                Ok(generation)
            }
            _ => Err(SubmitError::Unavailable),
        }
    }

    /// Erases a buyer's personal data from the state and archive of every shard. After an error, call it
    /// again.
    ///
    /// Once this returns, reads no longer show the buyer. The leaders then rewrite the affected archive
    /// files.
    pub async fn erase_buyer(
        &self,
        buyer: &BuyerId,
        gives_up_limit: bool,
        deadline: Instant,
    ) -> Result<Result<(), Refusal>, SubmitError> {
        let shards = || (0..self.config.shard_count).map(ShardId);
        // Check all shards first, so that a refusal normally changes nothing.
        let can_erase_query = ShardOp::Query(Query::CanErase(buyer.clone()));
        let erase = if gives_up_limit { Command::ForceEraseBuyer } else { Command::EraseBuyer };
        for op in [can_erase_query, ShardOp::Command(erase(buyer.clone()), None)] {
            for result in
                join_all(shards().map(|shard| self.router.request(shard, op.clone(), deadline))).await
            {
                // Other shards may have erased the buyer, so the error must not claim that nothing happened.
                let is_command = matches!(op, ShardOp::Command(..));
                let result =
                    result.map_err(|error| if is_command { SubmitError::OutcomeUnknown } else { error });
                match result? {
                    CommandResult::Refused(Refusal::Conflict(ConflictingStatus::BuyerCountsAgainstLimit))
                        if gives_up_limit => {}
                    CommandResult::Refused(refusal) => return Ok(Err(refusal)),
                    CommandResult::Done { .. } => {}
                }
            }
        }
        let restores = join_all(shards().map(|shard| self.restore_erased_orders(shard, buyer, deadline)));
        let results = timeout_at(deadline, restores).await.or(Err(SubmitError::OutcomeUnknown))?;
        results.into_iter().collect::<Result<(), _>>().map(Ok).or(Err(SubmitError::OutcomeUnknown))
    }

    /// Restores the archived orders of a buyer who was just erased. Restoring an order removes the buyer's
    /// data from it, and makes the leader rewrite its archive file. Retries until the future is dropped.
    pub(crate) async fn restore_erased_orders(
        &self,
        shard: ShardId,
        buyer: &BuyerId,
        deadline: Instant,
    ) -> Result<(), SubmitError> {
        if !self.replicas.serves_shard(shard) {
            // Later reads may go to any replica and must not show the buyer. So require a replica that has
            // applied the shard's newest event.
            self.remote_reads
                .require_event_sequence(shard, self.router.newest_event_sequence(shard, deadline).await?);
            let timeout = deadline.saturating_duration_since(Instant::now());
            let read = |reply| RemoteRead::RestoreErasedOrders(buyer.clone(), reply);
            return self.remote_reads.read_remote(shard, read, timeout).await;
        }

        let generation = self.archive_generation(shard, deadline).await?;
        let key = OrderKey::Buyer(buyer.clone());
        loop {
            let inspection = self.replicas.inspect_shard(shard, ArchiveView::from_shard);
            let view = inspection.await.ok_or(SubmitError::Unavailable)?;
            if view.manifest.generation() >= generation
                && let Ok(mut orders) = self.archive.find(&view, &key, CONCURRENT_RESTORES_MAX).await
            {
                // Skip orders that still show the buyer: they were placed with the same buyer id after the
                // erasure.
                orders.retain(|found| found.order.buyer().is_erased());
                if orders.is_empty() {
                    return Ok(());
                }
                let restores =
                    orders.into_iter().map(|order| restore_order(&self.router, shard, order, deadline));
                join_all(restores).await.into_iter().collect::<Result<(), _>>()?;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Submits the command that restores `order`. A refusal is ignored, because it only means that the archive
/// has changed. The caller's next lookup sees that change.
pub(crate) async fn restore_order(
    router: &ShardRouter,
    shard: ShardId,
    order: RestoreOrder,
    deadline: Instant,
) -> Result<(), SubmitError> {
    router
        .request(shard, ShardOp::Command(Command::RestoreOrder(Box::new(order)), None), deadline)
        .await
        .map(drop)
}

/// Answers a query about `order` as the shard would if the order were in memory.
fn answer_from_archive(query: &Query, order: &ArchivedOrder) -> CommandResult {
    let mut refunds = order.refund_views().into_iter();
    let response = match query {
        Query::Order(_, buyer) if buyer.as_ref().is_none_or(|buyer| buyer == order.buyer()) => {
            Some(ShardResponse::Order(Box::new(order.view())))
        }
        Query::OrderActivity(_) => Some(ShardResponse::Activity(order.activity())),
        Query::OrderNote(_) => Some(ShardResponse::OrderNote(order.note())),
        Query::Refund(id) => refunds.find(|refund| refund.id == *id).map(Box::new).map(ShardResponse::Refund),
        Query::Refunds { after, limit, .. } => {
            let has_cursor = after.is_none_or(|after| refunds.any(|refund| refund.id == after));
            has_cursor.then(|| ShardResponse::Refunds(refunds.take(usize::from(*limit)).collect()))
        }
        _ => None,
    };
    response.map_or(NOT_FOUND, |response| CommandResult::Done { response, replayed: false })
}
