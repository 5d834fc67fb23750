//! Selects the events that buyers are mailed about, and skips those that are outdated.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use engine::access::{AccessEvent, AccessListName, EntryStatus};
use engine::view::{CaptureStatus, OrderStatus, OrderView, RefundStatus, ReservationStatus};
use engine::{
    BuyerId, CommandResult, DurationMillis, Event, EventPayload, OrderId, ProductId, Query, Refusal, ShardId,
    ShardResponse,
};
use futures_util::{StreamExt, stream};
use gateway::EventType;
use node::Node;
use node::delivery::{ConsumerPosition, DeliveryError, EventBatch, EventDestination};
use node::shard::request::ShardOp;
use sinks::mail::{Kind, SendError};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::compose::{Composer, Notice};
use super::deferred::{Deferred, Entry};
use super::mailer::{Channel, Mailer};
use super::now;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// A hold that was found expired this much too late comes from a backup, or outlasted an outage of the cluster.
const EXPIRY_DELAY_MAX: DurationMillis = DurationMillis::from_secs(60);
const EXPIRED_NOTICE_AGE_MAX: DurationMillis = DurationMillis::from_secs(3_600);

pub(super) struct Notifier {
    pub(super) node: Weak<Node>,
    pub(super) composer: Arc<Composer>,
    pub(super) mailer: Arc<Mailer>,
    pub(super) deferred: Deferred,
}

impl Notifier {
    /// Returns the kind of mail that `event` causes, judging by the event alone.
    fn kind(&self, event: &Event) -> Option<Kind> {
        let is_verified = |buyer| self.composer.verified_address(buyer).is_some();
        let kind = match &event.payload {
            EventPayload::Order(order) => {
                let is_final = matches!(order.capture, CaptureStatus::External | CaptureStatus::Captured);
                (is_final && order.status == OrderStatus::Confirmed).then_some(Kind::Confirmation)?
            }
            EventPayload::Refund(refund)
                if refund.status == RefundStatus::Succeeded && refund.price.amount > 0 =>
            {
                Kind::Refund
            }
            EventPayload::Withdrawal(_) => Kind::Withdrawal,
            EventPayload::SaleCancellation(_) => Kind::SaleCancellation,
            EventPayload::Reservation(hold)
                if hold.status == ReservationStatus::Expired && is_verified(&hold.buyer) =>
            {
                Kind::Expired
            }
            EventPayload::Access(change) if is_verified(&change.buyer) => {
                match EventType::from_payload(&event.payload)? {
                    EventType::Admission => Kind::Turn,
                    EventType::Offer => Kind::Offer,
                    EventType::DrawWin => Kind::DrawWin,
                    _ => Kind::DrawLoss,
                }
            }
            _ => return None,
        };
        self.composer.is_enabled(kind).then_some(kind)
    }

    async fn mail(&self, shard: ShardId, event: &Event, kind: Kind) -> Result<(), SendError> {
        let node = self.node.upgrade().ok_or_else(|| unavailable("the node is stopping"))?;
        if let (EventPayload::Access(change), Kind::Turn) = (&event.payload, kind) {
            // A presale list has unverified addresses, and would delay real turns.
            let (list, buyer) = (change.list.clone(), change.buyer.clone());
            if node.inspect_shard(shard, move |shard| shard.is_admitted_by_operator(&list, &buyer)).await
                == Some(true)
            {
                return Ok(());
            }
        }
        let deadline = match &event.payload {
            EventPayload::Access(change) if kind != Kind::DrawLoss => change.entry.expires_at,
            _ => None,
        };
        if deadline.is_some_and(|deadline| deadline <= now()) {
            self.mailer.report_late(kind);
            return Ok(());
        }
        // The cluster that made the backup has mailed its own events.
        let is_history = *event.restore_id != node.restore_id(shard);
        let notice = if is_history {
            None
        } else {
            (ShardReader { node: &node, shard }).current_notice(event, kind).await?
        };
        let letter = match notice {
            Some(notice) => self.composer.notice(&node, kind, &notice).await,
            None => None,
        };
        match letter {
            Some(letter) => self.mailer.send(&letter).await,
            None => {
                self.mailer.count(kind, "skipped");
                Ok(())
            }
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn retry_deferred(&self) {
        loop {
            sleep(Duration::from_secs(1)).await;
            while let Some(entry) = self.deferred.next_due().await {
                match self.retry(entry).await {
                    Err(error) if !entry.is_last_try() => {
                        warn!(%error, "a deferred mail failed again");
                        continue;
                    }
                    Err(error) => warn!(%error, "a deferred mail has failed for days and is not sent again"),
                    Ok(()) => {}
                }
                self.deferred.remove(entry).await;
            }
        }
    }

    async fn retry(&self, Entry { shard, sequence, .. }: Entry) -> Result<(), SendError> {
        let node = self.node.upgrade().ok_or_else(|| unavailable("the node is stopping"))?;
        let events = node.read_events(shard, sequence - 1, 1).await.unwrap_or_default();
        let event = events.first().ok_or_else(|| unavailable("the mail's event is unavailable"))?;
        match self.kind(event) {
            Some(kind) => self.mail(shard, event, kind).await,
            None => Ok(()),
        }
    }
}

/// Mails the events of one channel.
pub(super) struct NoticeDestination {
    channel: Channel,
    notifier: Arc<Notifier>,
    /// The events of each shard's current batch that are done, so that a retry of the batch skips them.
    done: Mutex<HashMap<ShardId, BTreeSet<u64>>>,
}

impl NoticeDestination {
    pub(super) fn new(channel: Channel, notifier: &Arc<Notifier>) -> NoticeDestination {
        NoticeDestination { channel, notifier: Arc::clone(notifier), done: Mutex::default() }
    }

    fn done(&self) -> MutexGuard<'_, HashMap<ShardId, BTreeSet<u64>>> {
        self.done.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn kind(&self, event: &Event) -> Option<Kind> {
        self.notifier.kind(event).filter(|&kind| Channel::of(kind) == self.channel)
    }

    async fn mail_or_defer(&self, shard: ShardId, event: &Event, kind: Kind) -> Result<(), DeliveryError> {
        let Notifier { mailer, deferred, .. } = &*self.notifier;
        match self.notifier.mail(shard, event, kind).await {
            Err(SendError::Doubtful(cause))
                if deferred.add(shard, event.sequence, mailer.doubts_in_a_row()).await =>
            {
                warn!(kind = kind.name(), cause, "a mail was refused and will be tried again");
                Ok(())
            }
            result => result.map_err(|error| DeliveryError::Unreachable(error.to_string())),
        }
    }
}

impl EventDestination for NoticeDestination {
    /// Small, because a failover repeats the batch.
    fn batch_events_max(&self) -> usize {
        4 * self.notifier.mailer.connections
    }

    fn wants(&self, event: &Event) -> bool {
        self.kind(event).is_some()
    }

    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError> {
        let shard = batch.shard;
        let done = self.done().get(&shard).cloned().unwrap_or_default();
        let mut sends = Vec::new();
        for event in batch.events.iter().filter(|event| !done.contains(&event.sequence)) {
            sends.extend(self.kind(event).map(|kind| async move {
                self.mail_or_defer(shard, event, kind).await?;
                self.done().entry(shard).or_default().insert(event.sequence);
                Ok(())
            }));
        }
        // Every send runs to its end, because the server may already have a mail whose send is cancelled.
        let results: Vec<Result<(), DeliveryError>> =
            stream::iter(sends).buffer_unordered(self.notifier.mailer.connections).collect().await;
        results.into_iter().collect::<Result<(), _>>()?;
        self.done().remove(&shard);
        Ok(())
    }

    async fn report_missed(&self, _: ShardId, _: ConsumerPosition, _: u64) -> Result<bool, DeliveryError> {
        Ok(true)
    }
}

struct ShardReader<'a> {
    node: &'a Node,
    shard: ShardId,
}

impl ShardReader<'_> {
    /// Returns what to tell the buyer, or `None` if the event no longer matters.
    async fn current_notice(&self, event: &Event, kind: Kind) -> Result<Option<Notice>, SendError> {
        let id = event.id(self.shard).to_string();
        Ok(match &event.payload {
            EventPayload::Order(order) => {
                // An order is `confirmed` again when its refund has failed.
                let refunds =
                    self.query(Query::Refunds { order: order.id, after: None, limit: u8::MAX }).await?;
                let is_repeat = matches!(refunds, Some(ShardResponse::Refunds(refunds)) if refunds.iter().any(|refund| refund.created_at <= event.occurred_at));
                let is_due = |order: &OrderView| {
                    !is_repeat
                        && matches!(order.status, OrderStatus::Confirmed | OrderStatus::PartiallyRefunded)
                };
                self.order(order.id).await?.filter(|order| is_due(order)).map(Notice::Order)
            }
            EventPayload::Withdrawal(order) | EventPayload::SaleCancellation(order) => {
                self.order(order.id).await?.map(Notice::Order)
            }
            EventPayload::Refund(refund) => match self.query(Query::Refund(refund.id)).await? {
                Some(ShardResponse::Refund(refund)) if refund.status == RefundStatus::Succeeded => {
                    self.order(refund.order).await?.map(|order| Notice::Refund(order, refund))
                }
                _ => None,
            },
            EventPayload::Reservation(hold) => {
                let is_recent =
                    event.occurred_at.since(hold.pay_by.unwrap_or(hold.expires_at).max(hold.expires_at))
                        < EXPIRY_DELAY_MAX
                        && now().since(event.occurred_at) < EXPIRED_NOTICE_AGE_MAX;
                (is_recent && !self.has_units(&hold.buyer, &hold.product).await?).then(|| Notice::Step {
                    id: hold.id.to_string(),
                    buyer: hold.buyer.clone(),
                    product_or_group: hold.product.clone(),
                    deadline: None,
                })
            }
            EventPayload::Access(change) => self.access_notice(id, change, kind).await?,
            _ => None,
        })
    }

    async fn access_notice(
        &self,
        id: String,
        change: &AccessEvent,
        kind: Kind,
    ) -> Result<Option<Notice>, SendError> {
        let AccessEvent { list, buyer, entry } = change;
        let product_or_group = match (&entry.product_and_quantity, list) {
            (Some((product, _)), _) | (None, AccessListName::Waitlist(product)) => product.clone(),
            (None, AccessListName::Queue(group) | AccessListName::Draw(group)) => ProductId::from(group),
        };
        let (is_current, deadline) = match (kind, entry.reservation) {
            (Kind::DrawLoss, _) => (!self.has_units(buyer, &product_or_group).await?, None),
            (Kind::Turn, _) | (_, None) => match self.query(Query::Entry(list.clone(), buyer.clone())).await?
            {
                Some(ShardResponse::Entry(current)) => (
                    current.status == EntryStatus::Admitted && current.expires_at == entry.expires_at,
                    entry.expires_at,
                ),
                _ => (false, None),
            },
            (_, Some(hold)) => match self.query(Query::Reservation(hold, None)).await? {
                Some(ShardResponse::Reservation(hold)) => {
                    (hold.status == ReservationStatus::Held, Some(hold.expires_at))
                }
                _ => (false, None),
            },
        };
        Ok(is_current.then(|| Notice::Step { id, buyer: buyer.clone(), product_or_group, deadline }))
    }

    async fn has_units(&self, buyer: &BuyerId, product: &ProductId) -> Result<bool, SendError> {
        let (buyer, product) = (buyer.clone(), product.clone());
        let has_units =
            self.node.inspect_shard(self.shard, move |shard| shard.has_units_in_group(&buyer, &product));
        has_units.await.ok_or_else(|| unavailable("the replica has stopped"))
    }

    /// Reads the order again, because its buyer may have been erased since the event.
    async fn order(&self, id: OrderId) -> Result<Option<Box<OrderView>>, SendError> {
        match self.query(Query::Order(id, None)).await? {
            Some(ShardResponse::Order(order)) => Ok(Some(order)),
            _ => Ok(None),
        }
    }

    /// Returns `None` if the object no longer exists.
    async fn query(&self, query: Query) -> Result<Option<ShardResponse>, SendError> {
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        match self.node.request_with_archive(self.shard, ShardOp::Query(query), None, deadline).await {
            Ok(CommandResult::Done { response, .. }) => Ok(Some(response)),
            Ok(CommandResult::Refused(Refusal::NotReady | Refusal::TooLate)) => {
                Err(unavailable("it is not ready"))
            }
            Ok(CommandResult::Refused(_)) => Ok(None),
            Err(error) => Err(unavailable(&error.to_string())),
        }
    }
}

fn unavailable(cause: &str) -> SendError {
    SendError::Outage(format!("cannot read the shard ({cause}); check `flashsale cluster status`"))
}
