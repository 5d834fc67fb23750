//! The JSON form of a reservation and its payment.

use api_model::{ApiEnum, ChargeJson, PaymentErrorJson, PaymentJson, schemas, time_text};
use axum::http::StatusCode;
use axum::response::Response;
use engine::cart::Line;
use engine::view::{PaymentError, PaymentStatus, PaymentView, ReservationStatus, ReservationView};
use engine::{Currency, OrderId, ProductId, ReservationId};
use serde::Serialize;
use serde_json::{Value, json, to_writer};
use utoipa::ToSchema;

use crate::handler::openapi::{LinkTarget, ResponseObject};
use crate::handler::responses::serialized_json_response;
use crate::handler::stream_ticket::StreamUrlSigner;
use crate::http::identity::ResponseAudience;
use crate::http::json::{
    MetadataJson, SerializeAsString, Timestamp, collect_json, serialize_text, write_id, write_unescaped,
};
use crate::http::problem::ErrorCode;

/// A temporary hold on units for one buyer.
#[derive(Serialize, ToSchema)]
#[schema(as = Reservation)]
pub(crate) struct ReservationJson<'a> {
    #[schema(schema_with = schemas::uuid)]
    id: SerializeAsString<'a, ReservationId>,
    /// The product of the first line.
    product_id: &'a str,
    buyer_id: &'a str,
    /// The units of the first line.
    quantity: u32,
    /// The total to pay: the price of all units plus `charges`, in the smallest currency unit.
    amount: u64,
    #[schema(schema_with = schemas::currency)]
    currency: SerializeAsString<'a, Currency>,
    /// Your own identifier for the reservation, such as a cart ID.
    reference: Option<&'a str>,
    /// `paid`, `expired` and `cancelled` are final.
    #[schema(schema_with = schemas::enum_of::<ReservationStatus>)]
    status: &'static str,
    #[schema(schema_with = schemas::time)]
    created_at: Timestamp,
    #[schema(schema_with = schemas::time)]
    expires_at: Timestamp,
    #[schema(schema_with = schemas::uuid_or_null)]
    order_id: Option<SerializeAsString<'a, OrderId>>,
    #[schema(schema_with = schemas::stream_url)]
    stream_url: Option<String>,
    payment: Option<PaymentJson>,
    #[schema(schema_with = schemas::metadata)]
    metadata: MetadataJson<'a>,
    /// Amounts added to the price of the units. Null until you or the group's rates set them.
    charges: Option<Vec<ChargeJson>>,
    /// The tax within `amount`. Present if the group's prices include tax, or if the shop stated it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    included_tax_amount: Option<u64>,
    /// The percentage from the group's `tax_rates`. Present if it was applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    tax_rate: Option<f64>,
    /// The reserved products. Only a cart has several.
    lines: Vec<ReservationLineJson>,
}

/// The units of one product in a reservation.
#[derive(Serialize, ToSchema)]
#[schema(as = ReservationLine)]
struct ReservationLineJson {
    #[serde(serialize_with = "serialize_text")]
    #[schema(value_type = String)]
    product_id: ProductId,
    quantity: u32,
    /// The price of one unit when it was reserved, in the smallest currency unit.
    unit_amount: u64,
}

impl From<Line> for ReservationLineJson {
    fn from(Line { product, quantity, unit_amount, sku: _, returned_units: _ }: Line) -> ReservationLineJson {
        ReservationLineJson { product_id: product, quantity, unit_amount }
    }
}

impl<'a> ReservationJson<'a> {
    /// Renders a reservation with the fields that `audience` may see.
    pub(crate) fn new(
        reservation: &'a ReservationView,
        audience: ResponseAudience,
        signer: &StreamUrlSigner<'_>,
    ) -> ReservationJson<'a> {
        let &ReservationView {
            ref id,
            ref product,
            more_lines: _,
            ref buyer,
            ref charges,
            quantity,
            tax,
            ref price,
            ref metadata,
            ref reference,
            status,
            created_at,
            expires_at,
            ref order,
            pay_by: _,
            payment: _,
        } = reservation;

        ReservationJson {
            id: SerializeAsString(id),
            product_id: product,
            buyer_id: buyer,
            quantity,
            amount: price.amount,
            currency: SerializeAsString(&price.currency),
            reference: reference.as_deref(),
            status: status.api_name(),
            created_at: Timestamp(created_at),
            expires_at: Timestamp(expires_at),
            order_id: order.as_ref().map(SerializeAsString),
            stream_url: signer.reservation_url(reservation, audience),
            payment: payment_json(reservation, audience, signer.hides_fraud_codes),
            metadata: MetadataJson(metadata),
            charges: charges.as_deref().map(|lines| ChargeJson::from_lines(lines, *tax)),
            included_tax_amount: tax.and_then(|tax| tax.included()),
            tax_rate: tax.and_then(|tax| tax.percent()),
            lines: reservation.lines().into_iter().map(Into::into).collect(),
        }
    }

    /// Writes the bytes of the derived `Serialize`, which spends most of its time looking for characters to escape.
    pub(crate) fn write(&self, json: &mut Vec<u8>) -> serde_json::Result<()> {
        let start = json.len();
        write_id(after(json, r#"{"id":"#), self.id.0.0);
        write_unescaped(after(json, r#","product_id":"#), self.product_id.as_bytes());
        to_writer(after(json, r#","buyer_id":"#), self.buyer_id)?;
        to_writer(after(json, r#","quantity":"#), &self.quantity)?;
        to_writer(after(json, r#","amount":"#), &self.amount)?;
        write_unescaped(after(json, r#","currency":"#), self.currency.0.as_bytes());
        to_writer(after(json, r#","reference":"#), &self.reference)?;
        write_unescaped(after(json, r#","status":"#), self.status.as_bytes());
        self.created_at.write(after(json, r#","created_at":"#));
        self.expires_at.write(after(json, r#","expires_at":"#));
        to_writer(after(json, r#","order_id":"#), &self.order_id)?;
        match &self.stream_url {
            Some(url) => write_unescaped(after(json, r#","stream_url":"#), url.as_bytes()),
            None => json.extend_from_slice(br#","stream_url":null"#),
        }
        to_writer(after(json, r#","payment":"#), &self.payment)?;
        to_writer(after(json, r#","metadata":"#), &self.metadata)?;
        to_writer(after(json, r#","charges":"#), &self.charges)?;
        if let Some(amount) = &self.included_tax_amount {
            to_writer(after(json, r#","included_tax_amount":"#), amount)?;
        }
        if let Some(rate) = &self.tax_rate {
            to_writer(after(json, r#","tax_rate":"#), rate)?;
        }

        json.extend_from_slice(br#","lines":["#);
        for (index, line) in self.lines.iter().enumerate() {
            if index > 0 {
                json.push(b',');
            }
            write_unescaped(after(json, r#"{"product_id":"#), line.product_id.as_bytes());
            to_writer(after(json, r#","quantity":"#), &line.quantity)?;
            to_writer(after(json, r#","unit_amount":"#), &line.unit_amount)?;
            json.push(b'}');
        }
        json.extend_from_slice(b"]}");

        debug_assert!(json[start..] == serde_json::to_vec(self)?, "`write` differs from `Serialize`");
        Ok(())
    }
}

/// Writes `key`, and returns the buffer for its value.
#[inline(always)]
fn after<'j>(json: &'j mut Vec<u8>, key: &str) -> &'j mut Vec<u8> {
    json.extend_from_slice(key.as_bytes());
    json
}

/// Returns the reservation's most recent payment attempt, if any.
fn payment_json(
    reservation: &ReservationView,
    audience: ResponseAudience,
    hides_fraud_codes: bool,
) -> Option<PaymentJson> {
    match &reservation.payment {
        Some(payment) => {
            Some(provider_payment_json(payment, reservation.price.amount, audience, hides_fraud_codes))
        }
        None => (reservation.status == ReservationStatus::Paying).then(|| external_payment_json(reservation)),
    }
}

fn provider_payment_json(
    payment: &PaymentView,
    reservation_total: u64,
    audience: ResponseAudience,
    hides_fraud_codes: bool,
) -> PaymentJson {
    PaymentJson {
        status: payment.status.into(),
        attempt: payment.attempt,
        pay_by: time_text(payment.pay_by),
        next_action: payment.next_action.as_deref().and_then(|action| visible_next_action(action, audience)),
        error: payment.error.as_ref().map(|error| payment_error_json(error, hides_fraud_codes)),
        amount: payment.amount.unwrap_or(reservation_total),
    }
}

/// Returns the payment provider's `next_action` JSON. Anyone who has this JSON can continue the payment, so
/// only the buyer gets all of it. Other readers get only its `type`.
fn visible_next_action(action: &str, audience: ResponseAudience) -> Option<Value> {
    let action: Value = serde_json::from_str(action).ok()?;
    Some(match audience {
        ResponseAudience::Buyer => action,
        ResponseAudience::Observer => json!({ "type": action.get("type") }),
    })
}

fn payment_error_json(error: &PaymentError, hides_fraud_codes: bool) -> PaymentErrorJson {
    let (code, decline_code) = match error {
        PaymentError::Declined(decline) => (ErrorCode::PaymentDeclined, Some(&**decline)),
        // The provider's error code is only logged, not returned, because it concerns the merchant's account
        // or this server.
        PaymentError::RequestFailed(_) => (ErrorCode::PaymentRequestFailed, None),
        PaymentError::TimedOut => (ErrorCode::PaymentTimedOut, None),
        PaymentError::Cancelled => (ErrorCode::PaymentCancelled, None),
        PaymentError::CaptureFailed(decline) => (ErrorCode::CaptureFailed, Some(&**decline)),
    };
    let decline_code = if hides_fraud_codes { decline_code.map(code_for_buyer) } else { decline_code };
    PaymentErrorJson { code: code.as_str().to_string(), decline_code: decline_code.map(String::from) }
}

/// Replaces the codes that <https://docs.stripe.com/declines/codes> says not to report to the customer. They would tell a
/// card tester which cards are known to be stolen.
fn code_for_buyer(decline_code: &str) -> &str {
    match decline_code {
        "fraudulent" | "lost_card" | "merchant_blacklist" | "stolen_card" => "generic_decline",
        "lost_or_stolen_card" => "partner_generic_decline",
        code => code,
    }
}

/// Returns placeholder values for a payment that the merchant collects outside this server.
fn external_payment_json(reservation: &ReservationView) -> PaymentJson {
    PaymentJson {
        status: PaymentStatus::Processing.into(),
        attempt: 1,
        pay_by: time_text(reservation.pay_by.unwrap_or(reservation.expires_at)),
        next_action: None,
        error: None,
        amount: reservation.price.amount,
    }
}

const RESERVATION_PARAMS: &[(&str, &str)] = &[("id", "id"), ("Buyer-Id", "buyer_id")];

impl ResponseObject for ReservationJson<'_> {
    const LINKS: &'static [LinkTarget] = &[
        ("get_reservation", RESERVATION_PARAMS),
        ("update_reservation", RESERVATION_PARAMS),
        ("cancel_reservation", RESERVATION_PARAMS),
        ("pay_reservation", RESERVATION_PARAMS),
        ("abandon_payment", RESERVATION_PARAMS),
        ("checkout_reservation", RESERVATION_PARAMS),
        ("confirm_reservation", RESERVATION_PARAMS),
        ("release_reservation", RESERVATION_PARAMS),
        ("get_order", &[("id", "order_id"), ("Buyer-Id", "buyer_id")]),
    ];
}

/// Returns a reservation response with the fields that `audience` may see.
pub(crate) fn reservation_response(
    status: StatusCode,
    reservation: &ReservationView,
    audience: ResponseAudience,
    signer: &StreamUrlSigner<'_>,
) -> Response {
    let reservation = ReservationJson::new(reservation, audience, signer);
    serialized_json_response(status, collect_json(|json| reservation.write(json)))
}
