//! The request bodies of `POST /v1/products/{id}/reservations` and `POST /v1/products/{id}/purchases`.

use api_model::schemas;
use engine::cart::ReserveExtras;
use engine::{MerchantReference, Metadata, limits};
use serde::Deserialize;
use utoipa::ToSchema;

use super::payment_body::{self, PaymentDetails, PaymentDetailsBody};
use crate::handler::access_code::AccessCode;
use crate::handler::shared_fields::{
    METADATA_FIELD, MetadataInput, QUANTITY_FIELD, deserialize_integer, deserialize_integer_or_null,
    validate_metadata,
};
use crate::http::body::json_body::{FieldSpec, JsonBody};
use crate::http::problem::Problem;

pub(super) const REFERENCE_FIELD: FieldSpec =
    ("reference", "1 to 255 characters of text without control characters, or null");

pub(super) const ACCESS_CODE_FIELD: FieldSpec =
    ("access_code", "a code of up to 64 characters, not counting spaces and hyphens, or null");

/// The validated fields that reservations and purchases share.
pub(crate) struct ReservationFields {
    pub(crate) quantity: u32,
    pub(crate) reference: Option<MerchantReference>,
    pub(crate) metadata: Metadata,
    /// It has no `code` until `access_code` is hashed.
    pub(crate) extras: Option<Box<ReserveExtras>>,
    pub(crate) access_code: Option<AccessCode>,
}

impl ReservationFields {
    /// Parses a [`ReservationBody`]. The most common one needs no parser.
    #[inline]
    pub(crate) fn parse(json: &[u8]) -> Result<ReservationFields, Problem> {
        if let Some(&[digit @ b'1'..=b'9', b'}']) = json.strip_prefix(br#"{"quantity":"#)
            && let Some(fields) = ReservationFields::of_quantity((digit - b'0').into())
        {
            return Ok(fields);
        }
        crate::http::body::parse::<ReservationBody>(json)?.validate()
    }

    #[inline]
    pub(super) fn of_quantity(quantity: u32) -> Option<ReservationFields> {
        (1..=limits::QUANTITY_MAX).contains(&quantity).then(|| ReservationFields {
            quantity,
            reference: None,
            metadata: Metadata::default(),
            extras: None,
            access_code: None,
        })
    }
}

/// Parameters for creating a reservation.
#[derive(Deserialize, ToSchema)]
#[schema(as = Attempt)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReservationBody {
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(deserialize_with = "deserialize_integer")]
    pub(super) quantity: u32,
    #[schema(schema_with = schemas::reference_or_null)]
    pub(super) reference: Option<String>,
    #[schema(schema_with = schemas::metadata_input)]
    pub(super) metadata: Option<MetadataInput>,
    pub(super) access_code: Option<String>,
}

impl JsonBody for ReservationBody {
    const FIELDS: &'static [FieldSpec] =
        &[QUANTITY_FIELD, REFERENCE_FIELD, METADATA_FIELD, ACCESS_CODE_FIELD];
}

impl ReservationBody {
    #[inline(always)]
    pub(crate) fn validate(self) -> Result<ReservationFields, Problem> {
        Self::check_field("quantity", (1..=limits::QUANTITY_MAX).contains(&self.quantity))?;
        let reference = Self::parse_optional_field("reference", self.reference.as_deref())?;
        Ok(ReservationFields {
            quantity: self.quantity,
            reference,
            metadata: validate_metadata(self.metadata)?,
            extras: None,
            // A form sends a field that was left blank.
            access_code: Self::parse_optional_field(
                "access_code",
                self.access_code.as_deref().filter(|it| !it.trim().is_empty()),
            )?,
        })
    }
}

/// Parameters for reserving and paying in one request.
#[derive(Deserialize, ToSchema)]
#[schema(as = Purchase)]
#[serde(deny_unknown_fields)]
pub(crate) struct PurchaseBody {
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(deserialize_with = "deserialize_integer")]
    quantity: u32,
    #[schema(schema_with = schemas::reference_or_null)]
    reference: Option<String>,
    #[schema(schema_with = schemas::metadata_input)]
    metadata: Option<MetadataInput>,
    access_code: Option<String>,
    #[schema(schema_with = schemas::payment_method_or_null)]
    payment_method: Option<String>,
    #[schema(schema_with = schemas::provider_object_id_or_null)]
    confirmation_token: Option<String>,
    #[schema(schema_with = schemas::return_url_or_null)]
    return_url: Option<String>,
    #[schema(schema_with = schemas::email_or_null)]
    receipt_email: Option<String>,
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    expected_amount: Option<u64>,
    #[schema(schema_with = schemas::provider_object_id_or_null)]
    customer: Option<String>,
    account: Option<String>,
}

impl JsonBody for PurchaseBody {
    const FIELDS: &'static [FieldSpec] = &[
        QUANTITY_FIELD,
        REFERENCE_FIELD,
        METADATA_FIELD,
        ACCESS_CODE_FIELD,
        payment_body::PAYMENT_METHOD_FIELD,
        payment_body::CONFIRMATION_TOKEN_FIELD,
        payment_body::RETURN_URL_FIELD,
        payment_body::RECEIPT_EMAIL_FIELD,
        payment_body::EXPECTED_AMOUNT_FIELD,
        payment_body::CUSTOMER_FIELD,
        payment_body::ACCOUNT_FIELD,
    ];
}

impl PurchaseBody {
    pub(crate) fn validate(self) -> Result<(ReservationFields, Option<PaymentDetails>), Problem> {
        // `PurchaseBody` repeats the fields of `ReservationBody` and `PaymentDetailsBody`. Embedding them
        // with serde's `flatten` would stop unknown fields from being rejected.
        let reservation = ReservationBody {
            quantity: self.quantity,
            reference: self.reference,
            metadata: self.metadata,
            access_code: self.access_code,
        };
        let payment = PaymentDetailsBody {
            payment_method: self.payment_method,
            confirmation_token: self.confirmation_token,
            return_url: self.return_url,
            receipt_email: self.receipt_email,
            expected_amount: self.expected_amount,
            customer: self.customer,
            account: self.account,
        };
        Ok((reservation.validate()?, payment.validate_optional()?))
    }
}
