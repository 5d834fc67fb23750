//! Reads what a mail should say now. Its event may be old, and its buyer erased.

use std::time::Duration;

use engine::access::{AccessEvent, AccessListName, EntryStatus};
use engine::view::{CaptureStatus, OrderStatus, OrderView, RefundStatus, RefundView, ReservationStatus};
use engine::{
    BuyerId, CommandResult, DurationMillis, Event, EventPayload, OrderId, ProductId, Query, Refusal, ShardId,
    ShardResponse,
};
use node::Node;
use node::replica::shard::request::ShardOp;
use sinks::mail::{Kind, SendError};
use tokio::time::Instant;

use super::compose::Notice;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// A hold that was found expired this much too late comes from a backup, or outlasted an outage of the cluster.
const EXPIRY_DELAY_MAX: DurationMillis = DurationMillis::from_secs(60);
const EXPIRED_NOTICE_AGE_MAX: DurationMillis = DurationMillis::from_secs(3_600);

pub(super) struct ShardReader<'a> {
    pub(super) node: &'a Node,
    pub(super) shard: ShardId,
}

impl ShardReader<'_> {
    /// Returns what to tell the buyer, or `None` if the event no longer matters.
    pub(super) async fn current_notice(
        &self,
        event: &Event,
        kind: Kind,
    ) -> Result<Option<Notice>, SendError> {
        let id = event.id(self.shard).to_string();
        Ok(match &event.payload {
            EventPayload::Order(order) if self.follows_failed_refund(event, order.id).await? => None,
            EventPayload::Order(order) => self.order_notice(order.id, None, is_confirmed).await?,
            // An operator has looked at the address. The id is new, because a mailbox hides a mail whose id it has seen.
            EventPayload::ConfirmationRequest(order) => {
                let order = self.order(*order).await?.filter(|order| is_confirmed(order));
                order.map(|order| Notice::Order { id, order, refund: None, is_email_trusted: true })
            }
            EventPayload::OrderCorrection(changed) => {
                let mut notice = self.order_notice(changed.id, None, is_confirmed).await?;
                // The mail is about the event's exchange, even if another has followed.
                if let Some(Notice::Order { id, order, .. }) = &mut notice {
                    order.extension.exchanges.clone_from(&changed.extension.exchanges);
                    *id += &format!(".{}", changed.extension.exchanges.len());
                }
                notice
            }
            EventPayload::Withdrawal(order) | EventPayload::SaleCancellation(order) => {
                self.order_notice(order.id, None, |_| true).await?
            }
            EventPayload::Refund(refund) => match self.query(Query::Refund(refund.id)).await? {
                Some(ShardResponse::Refund(refund)) if refund.status == RefundStatus::Succeeded => {
                    // A cancelled sale has its own mail.
                    let is_due = |order: &OrderView| kind == Kind::Refund || !*order.is_sale_cancelled;
                    self.order_notice(refund.order, Some(refund), is_due).await?
                }
                _ => None,
            },
            // A buyer with an order is told of its cancellation instead.
            EventPayload::WaitCancellation(product, buyer) => {
                (!self.has_units(buyer, product).await?).then(|| Notice::Step {
                    id,
                    buyer: buyer.clone(),
                    product_or_group: product.clone(),
                    more_products: Vec::new(),
                    deadline: None,
                })
            }
            EventPayload::Reservation(hold) => {
                let is_recent = event
                    .occurred_at
                    .since(hold.pay_by.unwrap_or(hold.expires_at).max(hold.expires_at))
                    < EXPIRY_DELAY_MAX
                    && !self.node.replicas.has_passed(event.occurred_at.after(EXPIRED_NOTICE_AGE_MAX)).await;
                (is_recent && !self.has_units(&hold.buyer, &hold.product).await?).then(|| Notice::Step {
                    id: hold.id.to_string(),
                    buyer: hold.buyer.clone(),
                    product_or_group: hold.product.clone(),
                    more_products: hold.more_lines.iter().map(|line| line.product.clone()).collect(),
                    deadline: None,
                })
            }
            EventPayload::Access(change) => self.access_notice(id, change, kind).await?,
            _ => None,
        })
    }

    /// Returns whether the event shows an order that is `confirmed` again, because its refund has failed.
    async fn follows_failed_refund(&self, event: &Event, id: OrderId) -> Result<bool, SendError> {
        let response = self.query(Query::Refunds { order: id, after: None, limit: u8::MAX }).await?;
        let Some(ShardResponse::Refunds(refunds)) = response else { return Ok(false) };
        if !refunds.iter().any(|it| it.status == RefundStatus::Failed && it.created_at <= event.occurred_at) {
            return Ok(false);
        }
        // The refund may have waited for the capture, and failed after this event. Otherwise its failure directly
        // precedes the event.
        let read = self.node.events.read_events(self.shard, event.sequence.saturating_sub(2), 1);
        let previous = read.await.unwrap_or_default();
        Ok(previous.first().is_none_or(|previous| match &previous.payload {
            EventPayload::Refund(refund) => refund.order == id && refund.status != RefundStatus::Pending,
            EventPayload::Order(order) => order.id == id && order.capture == CaptureStatus::Captured,
            _ => false,
        }))
    }

    async fn order_notice(
        &self,
        id: OrderId,
        refund: Option<Box<RefundView>>,
        is_due: impl Fn(&OrderView) -> bool,
    ) -> Result<Option<Notice>, SendError> {
        let Some(order) = self.order(id).await?.filter(|order| is_due(order)) else { return Ok(None) };
        // A payment means that the buyer has paid, or that the shop has confirmed the order.
        let is_email_trusted = order.payment.is_some()
            || self.node.replicas.inspect_shard(self.shard, move |shard| shard.is_email_trusted(id)).await
                == Some(true);
        let id = refund.as_ref().map_or_else(|| id.to_string(), |refund| refund.id.to_string());
        Ok(Some(Notice::Order { id, order, refund, is_email_trusted }))
    }

    async fn access_notice(
        &self,
        id: String,
        change: &AccessEvent,
        kind: Kind,
    ) -> Result<Option<Notice>, SendError> {
        let AccessEvent { list, buyer, entry } = change;
        let product_or_group = product_or_group(change);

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

        Ok(is_current.then(|| Notice::Step {
            id,
            buyer: buyer.clone(),
            product_or_group,
            more_products: Vec::new(),
            deadline,
        }))
    }

    async fn has_units(&self, buyer: &BuyerId, product: &ProductId) -> Result<bool, SendError> {
        let buyer = buyer.clone();
        let product = product.clone();
        let has_units = self
            .node
            .replicas
            .inspect_shard(self.shard, move |shard| shard.has_units_in_group(&buyer, &product));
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
        match self.node.orders.request_with_archive(self.shard, ShardOp::Query(query), None, deadline).await {
            Ok(CommandResult::Done { response, .. }) => Ok(Some(response)),
            Ok(CommandResult::Refused(Refusal::NotReady | Refusal::TooLate)) => {
                Err(unavailable("it is not ready"))
            }
            Ok(CommandResult::Refused(_)) => Ok(None),
            Err(error) => Err(unavailable(&error.to_string())),
        }
    }
}

pub(super) fn product_or_group(AccessEvent { list, entry, .. }: &AccessEvent) -> ProductId {
    match (&entry.product_and_quantity, list) {
        (Some((product, _)), _) | (None, AccessListName::Waitlist(product)) => product.clone(),
        (None, AccessListName::Queue(group) | AccessListName::Draw(group)) => ProductId::from(group),
    }
}

fn is_confirmed(order: &OrderView) -> bool {
    matches!(order.status, OrderStatus::Confirmed | OrderStatus::PartiallyRefunded)
        && !*order.is_sale_cancelled
}

pub(super) fn unavailable(cause: &str) -> SendError {
    SendError::Outage(format!("cannot read the shard ({cause}); check `flashsale cluster status`"))
}
