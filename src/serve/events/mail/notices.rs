//! Selects the events that buyers or the seller are mailed about, and sends or defers their mail.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use async_trait::async_trait;
use engine::view::{CaptureStatus, OrderStatus, OrderView, RefundStatus, ReservationStatus};
use engine::{BuyerId, DurationMillis, Event, EventPayload, OrderId, ProductId, ShardId};
use futures_util::{StreamExt, stream};
use gateway::EventType;
use node::Node;
use node::jobs::delivery::{ConsumerPosition, DeliveryError, EventBatch, EventDestination};
use sinks::mail::{Kind, REPLY_TIMEOUT, SendError};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::field::{DisplayValue, display};
use tracing::warn;

use super::compose::{Composer, Notice};
use super::deferred::{Deferred, Entry, RETRY_DELAY_MIN, Recipient};
use super::mailer::{Channel, Letter, Mailer};
use super::shard_reader::{ShardReader, product_or_group, unavailable};

/// Bounds the memory for mailing a buyer with several entries only once.
const TOLD_BUYERS_MAX: usize = 1_000_000;

pub(super) struct Notifier {
    pub(super) recipient: Recipient,
    pub(super) node: Weak<Node>,
    pub(super) composer: Arc<Composer>,
    pub(super) mailer: Arc<Mailer>,
    pub(super) deferred: Deferred,
    pub(super) told_buyers: Mutex<ToldBuyers>,
}

/// For a hash of each group and waiting buyer, the event that tells them of the cancellation.
#[derive(Default)]
pub(super) struct ToldBuyers {
    hasher: RandomState,
    sequences: HashMap<u64, u64>,
}

impl ToldBuyers {
    fn is_first(&mut self, product: &ProductId, buyer: &BuyerId, sequence: u64) -> bool {
        if self.sequences.len() >= TOLD_BUYERS_MAX {
            self.sequences.clear();
        }
        *self.sequences.entry(self.hasher.hash_one((product.group(), &**buyer))).or_insert(sequence)
            == sequence
    }
}

/// Nothing was collected for such an order, so no money is on its way back.
fn is_unpaid(order: &OrderView) -> bool {
    order.capture == CaptureStatus::External && order.payment.is_none()
}

/// Returns the order that `event` is about, for the log. The log has no addresses, because no erasure reaches it.
fn order_of(event: &Event) -> Option<DisplayValue<OrderId>> {
    Some(display(match &event.payload {
        EventPayload::Order(order)
        | EventPayload::OrderCorrection(order)
        | EventPayload::Withdrawal(order)
        | EventPayload::SaleCancellation(order) => order.id,
        EventPayload::Refund(refund) => refund.order,
        EventPayload::ConfirmationRequest(order) => *order,
        _ => return None,
    }))
}

impl Notifier {
    /// Returns the kind of mail that `event` causes, judging by the event alone.
    fn kind(&self, event: &Event) -> Option<Kind> {
        let is_verified = |buyer| self.composer.may_have_address(buyer);
        let kind = match &event.payload {
            payload if matches!(self.recipient, Recipient::Seller) => {
                matches!(payload, EventPayload::Withdrawal(_)).then_some(Kind::WithdrawalNotice)?
            }
            EventPayload::Order(order) => {
                let is_final = matches!(order.capture, CaptureStatus::External | CaptureStatus::Captured);
                (is_final && order.status == OrderStatus::Confirmed).then_some(Kind::Confirmation)?
            }
            EventPayload::Refund(refund) if refund.status == RefundStatus::Succeeded => {
                if refund.price.amount > 0 { Kind::Refund } else { Kind::OrderCancellation }
            }
            EventPayload::OrderCorrection(order) => {
                let exchange = order.extension.exchanges.last()?;
                (exchange.created_at == event.occurred_at).then_some(Kind::Exchange)?
            }
            // An operator's request overrides `mail.disabled`.
            EventPayload::ConfirmationRequest(_) => return Some(Kind::Confirmation),
            EventPayload::WaitCancellation(_, buyer) if is_verified(buyer) => Kind::WaitCancellation,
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

    async fn letter(&self, shard: ShardId, event: &Event, kind: Kind) -> Result<Option<Letter>, SendError> {
        let node = self.node.upgrade().ok_or_else(|| unavailable("the node is stopping"))?;
        if let (EventPayload::Access(change), Kind::Turn) = (&event.payload, kind) {
            // A presale list has unverified addresses, and would delay real turns.
            let list = change.list.clone();
            let buyer = change.buyer.clone();
            let is_admitted =
                node.replicas.inspect_shard(shard, move |shard| shard.is_admitted_by_operator(&list, &buyer));
            if is_admitted.await == Some(true) {
                return Ok(None);
            }
        }
        if let EventPayload::WaitCancellation(product, buyer) = &event.payload
            && !self.told_buyers.lock().unwrap_or_else(PoisonError::into_inner).is_first(
                product,
                buyer,
                event.sequence,
            )
        {
            return Ok(None);
        }

        if let EventPayload::Access(change) = &event.payload {
            let product = product_or_group(change);
            if self.composer.verified_address(&node, shard, &product, &change.buyer).await.is_none() {
                self.mailer.count(kind, "skipped");
                return Ok(None);
            }
            if let Some(deadline) = change.entry.expires_at.filter(|_| kind != Kind::DrawLoss)
                && self.mailer.has_passed(deadline).await
            {
                self.mailer.report_late(kind);
                return Ok(None);
            }
        }

        // The cluster that made the backup has mailed its own events.
        let is_history = event.predates_restore(node.product_cache.restore_id(shard));
        let notice = if is_history {
            None
        } else {
            (ShardReader { node: &node, shard }).current_notice(event, kind).await?
        };
        let kind = match &notice {
            Some(Notice::Order { order, refund: Some(refund), .. })
                if is_unpaid(order)
                    && (!refund.lines.is_empty() || order.status == OrderStatus::Refunded) =>
            {
                Kind::OrderCancellation
            }
            _ => kind,
        };

        let is_wanted = kind != Kind::OrderCancellation || self.composer.is_enabled(kind);
        let letter = match notice.filter(|_| is_wanted) {
            Some(notice) => self.composer.notice(&node, shard, kind, &notice).await,
            None => None,
        };
        if letter.is_none() {
            self.mailer.count(kind, "skipped");
        }
        Ok(letter)
    }

    /// Returns `Ok` once the mail is sent, dropped or on this node's disk.
    async fn mail_or_defer(
        self: &Arc<Self>,
        shard: ShardId,
        event: &Event,
        kind: Kind,
    ) -> Result<(), SendError> {
        let Some(letter) = self.letter(shard, event, kind).await? else { return Ok(()) };

        let (slow_sender, is_slow) = oneshot::channel();
        let mailer = Arc::clone(&self.mailer);
        let mut send = Box::pin(async move { mailer.send(&letter, || _ = slow_sender.send(())).await });
        let result = tokio::select! {
            result = &mut send => result,
            Ok(()) = is_slow => {
                let delay = DurationMillis::from_secs(REPLY_TIMEOUT.as_secs()).0 + RETRY_DELAY_MIN.0;
                if self.deferred.add(shard, event, DurationMillis(delay), false).await {
                    tokio::spawn(Arc::clone(self).await_slow_reply(shard, event.sequence, send));
                    return Ok(());
                }
                send.await
            }
        };

        match result {
            Err(SendError::Doubtful(cause))
                if self
                    .deferred
                    .add(shard, event, RETRY_DELAY_MIN, self.mailer.refuses_everything())
                    .await =>
            {
                warn!(
                    kind = kind.name(),
                    order = order_of(event),
                    cause,
                    "a mail was refused and will be tried again"
                );
                Ok(())
            }
            result => result,
        }
    }

    async fn await_slow_reply(
        self: Arc<Self>,
        shard: ShardId,
        sequence: u64,
        send: impl Future<Output = Result<(), SendError>>,
    ) {
        match send.await {
            Ok(()) => self.deferred.remove(shard, sequence).await,
            Err(error) => {
                warn!(%error, "a mail was refused and will be tried again");
                self.deferred.retry_later(shard, sequence).await;
            }
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn retry_deferred(self: Arc<Self>) {
        // The pools' limit on slow replies bounds these.
        let mut retries = JoinSet::new();
        loop {
            sleep(Duration::from_secs(1)).await;
            while let Some(entry) = self.deferred.next_due().await {
                let (slow_sender, is_slow_or_done) = oneshot::channel();
                retries.spawn(Arc::clone(&self).retry_and_record(entry, slow_sender));
                _ = is_slow_or_done.await;
                while retries.try_join_next().is_some() {}
            }
        }
    }

    async fn retry_and_record(self: Arc<Self>, entry: Entry, slow_sender: oneshot::Sender<()>) {
        let is_last_try = self.mailer.has_passed(entry.gives_up_at()).await;
        match self.retry(&entry, || _ = slow_sender.send(())).await {
            Err(error) if !is_last_try => {
                warn!(%error, "a deferred mail failed again");
                return self.deferred.retry_later(entry.shard, entry.sequence).await;
            }
            Err(error) => {
                let order = entry.event.as_ref().and_then(order_of);
                warn!(%error, order, "a deferred mail has failed for days and is not sent again");
            }
            Ok(()) => {}
        }
        self.deferred.remove(entry.shard, entry.sequence).await;
    }

    async fn retry(&self, entry: &Entry, on_slow_reply: impl FnOnce()) -> Result<(), SendError> {
        let event = self.current_event(entry).await?;
        let Some(kind) = self.kind(&event) else { return Ok(()) };
        match self.letter(entry.shard, &event, kind).await? {
            Some(letter) => self.mailer.send(&Letter { is_retry: true, ..letter }, on_slow_reply).await,
            None => Ok(()),
        }
    }

    /// Returns the entry's event, without its buyer if they have been erased since.
    async fn current_event(&self, entry: &Entry) -> Result<Event, SendError> {
        let node = self.node.upgrade().ok_or_else(|| unavailable("the node is stopping"))?;
        let Some(mut event) = entry.event.clone() else {
            let mut events =
                node.events.read_events(entry.shard, entry.sequence - 1, 1).await.unwrap_or_default();
            return events.pop().ok_or_else(|| unavailable("the mail's event is unavailable"));
        };
        // Mail about an order takes its address from the order, so it also works after the shard has moved away.
        if matches!(
            event.payload,
            EventPayload::Reservation(_) | EventPayload::Access(_) | EventPayload::WaitCancellation(..)
        ) {
            let erased = node.replicas.inspect_shard(entry.shard, engine::Shard::erased_buyers).await;
            erased.ok_or_else(|| unavailable("the replica has stopped"))?.redact_event(&mut event);
        }
        Ok(event)
    }
}

/// Mails the events of one channel.
pub(super) struct NoticeDestination {
    channel: Channel,
    notifiers: [Arc<Notifier>; 2],
    connections: usize,
    /// The events of each shard's current batch that are done, so that a retry of the batch skips them.
    done: Mutex<HashMap<ShardId, BTreeSet<u64>>>,
}

impl NoticeDestination {
    pub(super) fn new(
        channel: Channel,
        notifiers: [Arc<Notifier>; 2],
        connections: usize,
    ) -> NoticeDestination {
        NoticeDestination { channel, notifiers, connections, done: Mutex::default() }
    }

    fn done(&self) -> MutexGuard<'_, HashMap<ShardId, BTreeSet<u64>>> {
        self.done.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn mail_for(&self, event: &Event) -> Option<(&Arc<Notifier>, Kind)> {
        let mut mails = self.notifiers.iter().filter_map(|notifier| Some((notifier, notifier.kind(event)?)));
        mails.find(|&(_, kind)| Channel::of(kind) == self.channel)
    }
}

#[async_trait]
impl EventDestination for NoticeDestination {
    /// Small, because a failover repeats the batch.
    fn batch_events_max(&self) -> usize {
        4 * self.connections
    }

    fn wants(&self, event: &Event) -> bool {
        self.mail_for(event).is_some()
    }

    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError> {
        let shard = batch.shard;
        let done = self.done().get(&shard).cloned().unwrap_or_default();
        let mut sends = Vec::new();
        for event in batch.events.iter().filter(|event| !done.contains(&event.sequence)) {
            sends.extend(self.mail_for(event).map(|(notifier, kind)| async move {
                let result = notifier.mail_or_defer(shard, event, kind).await;
                result.map_err(|error| DeliveryError::Unreachable(error.to_string()))?;
                self.done().entry(shard).or_default().insert(event.sequence);
                Ok(())
            }));
        }
        // Every send runs to its end, because the server may already have a mail whose send is cancelled.
        let results: Vec<Result<(), DeliveryError>> =
            stream::iter(sends).buffer_unordered(self.connections).collect().await;
        results.into_iter().collect::<Result<(), _>>()?;
        self.done().remove(&shard);
        Ok(())
    }

    async fn report_missed(&self, _: ShardId, _: ConsumerPosition, _: u64) -> Result<bool, DeliveryError> {
        Ok(true)
    }
}
