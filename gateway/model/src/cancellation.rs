//! The cancellation of a group's sale.

use engine::cancellation::{AttentionReason, CancellationView};
use engine::view::{OrderStatus, ReservationStatus};
use engine::{GroupId, SalesStats};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{CancellationStatus, OrderJson, Word, schemas, time_text};

/// The cancellation of a group's sale.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Cancellation)]
pub struct CancellationJson {
    #[schema(schema_with = schemas::product_group_id)]
    pub group: String,
    #[schema(schema_with = schemas::enum_of::<CancellationStatus>)]
    pub status: Word<CancellationStatus>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub cancelled_at: Option<String>,
    /// Reservations that are held or being paid.
    pub holds: u64,
    /// All orders, except those whose capture failed. It is the sum of the next three.
    pub orders: u64,
    pub orders_remaining: u64,
    pub orders_refunded: u64,
    /// Orders that the cluster cannot refund.
    pub needs_attention: u64,
    pub amounts: Vec<AmountsJson>,
}

/// A sale's money in one currency, in its smallest unit.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = CancellationAmounts)]
pub struct AmountsJson {
    #[schema(schema_with = schemas::currency)]
    pub currency: String,
    pub paid_amount: u64,
    pub refunded_amount: u64,
    pub remaining_amount: u64,
}

/// An order of a cancelled sale that the cluster cannot refund.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = UnrefundedOrder)]
pub struct AttentionJson {
    #[schema(schema_with = schemas::enum_of::<AttentionReason>)]
    pub reason: Word<AttentionReason>,
    pub order: OrderJson,
}

impl CancellationJson {
    /// `lanes` starts with the shard of lane 0.
    pub fn new(group: &GroupId, lanes: &[CancellationView]) -> CancellationJson {
        let mut stats = SalesStats::default();
        for lane in lanes.iter() {
            stats.add(&lane.stats);
        }

        let holds = stats.reservation_count(ReservationStatus::Held)
            + stats.reservation_count(ReservationStatus::Paying);
        let unrefunded =
            stats.order_count(OrderStatus::Confirmed) + stats.order_count(OrderStatus::PartiallyRefunded);
        let orders_refunded = stats.order_count(OrderStatus::Refunded);
        let cancelled_at = lanes[0].cancelled_at;
        let needs_attention = lanes.iter().map(|lane| lane.attention_count).sum();
        let orders_remaining = unrefunded.saturating_sub(needs_attention);
        let status = if cancelled_at.is_none() {
            CancellationStatus::NotCancelled
        } else if holds + orders_remaining > 0 || lanes.iter().any(|lane| lane.cancelled_at.is_none()) {
            CancellationStatus::Running
        } else {
            CancellationStatus::Finished
        };

        let amounts = stats.revenues().iter().map(|revenue| AmountsJson {
            currency: revenue.currency.to_string(),
            paid_amount: revenue.ordered_amount,
            refunded_amount: revenue.refunded_amount,
            remaining_amount: revenue.ordered_amount.saturating_sub(revenue.refunded_amount),
        });
        CancellationJson {
            group: group.to_string(),
            status: status.into(),
            cancelled_at: cancelled_at.map(time_text),
            holds,
            orders: unrefunded + orders_refunded,
            orders_remaining,
            orders_refunded,
            needs_attention,
            amounts: amounts.collect(),
        }
    }
}
