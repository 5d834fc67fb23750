//! A reservation in JSON.

use engine::view::{ReservationStatus, ReservationView};
use engine::{BuyerId, Currency, OrderId, ReservationId};
use serde::Serialize;
use utoipa::ToSchema;

use super::payment::PaymentJson;
use super::{ApiEnum, AsString, MetadataJson, Timestamp};
use crate::openapi::schemas;
use crate::streams::UrlSigner;

/// A temporary hold on units of a product for one buyer.
#[derive(Serialize, ToSchema)]
#[schema(as = Reservation)]
pub(crate) struct ReservationJson<'a> {
    #[schema(schema_with = schemas::id)]
    id: AsString<'a, ReservationId>,
    product_id: &'a str,
    buyer_id: &'a str,
    quantity: u32,
    /// The total price of all units, in the smallest currency unit.
    amount: u64,
    #[schema(schema_with = schemas::currency)]
    currency: AsString<'a, Currency>,
    /// Your own identifier for the reservation, such as a cart ID.
    reference: Option<&'a str>,
    /// `paid`, `expired` and `cancelled` are final.
    #[schema(schema_with = schemas::enum_of::<ReservationStatus>)]
    status: &'static str,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
    #[schema(schema_with = schemas::time)]
    expires_at: Timestamp,
    #[schema(schema_with = schemas::id_or_null)]
    order_id: Option<AsString<'a, OrderId>>,
    #[schema(schema_with = schemas::stream_url)]
    stream_url: Option<String>,
    payment: Option<PaymentJson<'a>>,
    #[schema(schema_with = schemas::metadata)]
    metadata: MetadataJson<'a>,
}

impl<'a> ReservationJson<'a> {
    /// Renders a reservation with the fields that `audience` may see.
    pub(crate) fn new(
        reservation: &'a ReservationView,
        audience: Audience,
        signer: &UrlSigner<'_>,
    ) -> ReservationJson<'a> {
        ReservationJson {
            id: AsString(&reservation.id),
            product_id: &reservation.product,
            buyer_id: &reservation.buyer,
            quantity: reservation.quantity,
            amount: reservation.price.amount,
            currency: AsString(&reservation.price.currency),
            reference: reservation.reference.as_deref(),
            status: reservation.status.api_name(),
            created_at: Timestamp(reservation.created_at),
            expires_at: Timestamp(reservation.expires_at),
            order_id: reservation.order.as_ref().map(AsString),
            stream_url: signer.reservation_url(reservation, audience),
            payment: PaymentJson::from_reservation(reservation, audience),
            metadata: MetadataJson(&reservation.metadata),
        }
    }
}

/// The recipient of a rendered reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// The buyer, or a shop acting for the buyer.
    Buyer,
    /// An operator or service that is not acting for the buyer.
    Observer,
}

impl Audience {
    /// Returns the audience of a caller that acts for `buyer`, if any.
    pub(crate) fn for_buyer(buyer: Option<&BuyerId>) -> Audience {
        if buyer.is_some() { Audience::Buyer } else { Audience::Observer }
    }
}
