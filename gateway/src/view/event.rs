//! An event in JSON.

use engine::{Event, EventPayload, ShardId};
use serde::Serialize;
use utoipa::ToSchema;

use super::{AdjustmentJson, Audience, OrderJson, ProductJson, RefundJson, ReservationJson, Timestamp};
use crate::openapi::schemas;
use crate::streams::UrlSigner;

/// A change to a product, its stock, a reservation, an order or a refund.
#[derive(Serialize, ToSchema)]
#[schema(as = Event)]
pub(crate) struct EventJson<'a> {
    /// Unique identifier of the event. It is the same on every node and in every delivery.
    #[schema(schema_with = schemas::id)]
    id: String,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
    #[serde(flatten)]
    fact: FactJson<'a>,
}

/// The affected object, as it was immediately after the event.
#[derive(Serialize, ToSchema)]
#[schema(as = Fact)]
#[serde(tag = "type", content = "data", rename_all = "snake_case")]
enum FactJson<'a> {
    Product(ProductJson<'a>),
    Adjustment(AdjustmentJson<'a>),
    Reservation(ReservationJson<'a>),
    Order(OrderJson<'a>),
    Refund(RefundJson<'a>),
}

impl<'a> EventJson<'a> {
    /// Renders an event for an observer. Stream URLs are omitted so that the output is always the same.
    pub(crate) fn new(shard: ShardId, event: &'a Event) -> EventJson<'a> {
        let signer = &UrlSigner::NONE;
        let fact = match &event.payload {
            EventPayload::Product(product) => FactJson::Product(ProductJson::new(product, signer)),
            EventPayload::Adjustment(adjustment) => FactJson::Adjustment((&**adjustment).into()),
            EventPayload::Reservation(reservation) => {
                FactJson::Reservation(ReservationJson::new(reservation, Audience::Observer, signer))
            }
            EventPayload::Order(order) => FactJson::Order((&**order).into()),
            EventPayload::Refund(refund) => FactJson::Refund((&**refund).into()),
        };
        EventJson { id: event.id(shard).to_string(), created_at: Timestamp(event.at), fact }
    }
}
