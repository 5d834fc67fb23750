//! A reservation in JSON.

use engine::view::{ReservationStatus, ReservationView};
use engine::{Currency, OrderId, ReservationId};
use serde::Serialize;
use utoipa::ToSchema;

use super::payment::PaymentJson;
use super::{Audience, MetadataJson, Shown, Timestamp, Word};
use crate::openapi::text;
use crate::streams::Signer;

/// A temporary hold on units of a product for one buyer.
#[derive(Serialize, ToSchema)]
#[schema(as = Reservation)]
pub(crate) struct ReservationJson<'a> {
    #[schema(schema_with = text::id)]
    id: Shown<'a, ReservationId>,
    product_id: &'a str,
    buyer_id: &'a str,
    quantity: u32,
    /// The total price of all units, in the smallest currency unit.
    amount: u64,
    #[schema(schema_with = text::currency)]
    currency: Shown<'a, Currency>,
    /// Your own identifier for the reservation, such as a cart ID.
    reference: Option<&'a str>,
    /// `paid`, `expired` and `cancelled` are final.
    #[schema(schema_with = text::word::<ReservationStatus>)]
    status: &'static str,
    #[schema(schema_with = text::time)]
    created_at: Timestamp,
    #[schema(schema_with = text::time)]
    expires_at: Timestamp,
    #[schema(schema_with = text::id_or_null)]
    order_id: Option<Shown<'a, OrderId>>,
    #[schema(schema_with = text::stream_url)]
    stream_url: Option<String>,
    payment: Option<PaymentJson<'a>>,
    #[schema(schema_with = text::metadata)]
    metadata: MetadataJson<'a>,
}

impl<'a> ReservationJson<'a> {
    /// Renders a reservation with the fields that `audience` may see.
    pub(crate) fn of(
        reservation: &'a ReservationView,
        audience: Audience,
        signer: &Signer<'_>,
    ) -> ReservationJson<'a> {
        ReservationJson {
            id: Shown(&reservation.id),
            product_id: &reservation.product,
            buyer_id: &reservation.buyer,
            quantity: reservation.quantity,
            amount: reservation.price.amount,
            currency: Shown(&reservation.price.currency),
            reference: reservation.reference.as_deref(),
            status: reservation.status.word(),
            created_at: Timestamp(reservation.created_at),
            expires_at: Timestamp(reservation.expires_at),
            order_id: reservation.order.as_ref().map(Shown),
            stream_url: signer.reservation_url(reservation, audience),
            payment: PaymentJson::of(reservation, audience),
            metadata: MetadataJson(&reservation.metadata),
        }
    }
}
