//! The bodies of `POST …/reservations` and `POST …/purchases`.

use engine::{Metadata, Reference, limits};
use serde::Deserialize;
use utoipa::ToSchema;

use super::card::{Card, RETURN_URL};
use super::fields::{METADATA, MetadataForm, integer, validate_metadata};
use super::form::{Field, Form};
use crate::problem::Problem;
use crate::schemas;

const QUANTITY: Field = ("quantity", "an integer from 1 to 1000000");
const REFERENCE: Field = ("reference", "1 to 255 characters of text without control characters, or null");

/// The validated fields that reservations and purchases share.
pub(crate) struct ReservationFields {
    pub(crate) quantity: u32,
    pub(crate) reference: Option<Reference>,
    pub(crate) metadata: Metadata,
}

/// Parameters for creating a reservation.
#[derive(Deserialize, ToSchema)]
#[schema(as = Attempt)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReservationForm {
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(deserialize_with = "integer")]
    quantity: u32,
    #[schema(schema_with = schemas::reference_or_null)]
    reference: Option<String>,
    #[schema(schema_with = schemas::metadata_input)]
    metadata: Option<MetadataForm>,
}

impl Form for ReservationForm {
    const FIELDS: &'static [Field] = &[QUANTITY, REFERENCE, METADATA];
}

impl ReservationForm {
    pub(crate) fn validate(self) -> Result<ReservationFields, Problem> {
        Self::check("quantity", (1..=limits::QUANTITY_MAX).contains(&self.quantity))?;
        let reference = self.reference.map(|text| Self::parse_field("reference", &text)).transpose()?;
        Ok(ReservationFields {
            quantity: self.quantity,
            reference,
            metadata: validate_metadata(self.metadata)?,
        })
    }
}

/// Parameters for reserving and paying in one request.
#[derive(Deserialize, ToSchema)]
#[schema(as = Purchase)]
#[serde(deny_unknown_fields)]
pub(crate) struct PurchaseForm {
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(deserialize_with = "integer")]
    quantity: u32,
    #[schema(schema_with = schemas::reference_or_null)]
    reference: Option<String>,
    #[schema(schema_with = schemas::metadata_input)]
    metadata: Option<MetadataForm>,
    #[schema(schema_with = schemas::payment_method_or_null)]
    payment_method: Option<String>,
    #[schema(schema_with = schemas::url_or_null)]
    return_url: Option<String>,
}

impl Form for PurchaseForm {
    const FIELDS: &'static [Field] = &[
        QUANTITY,
        REFERENCE,
        ("payment_method", "the payment provider's payment method ID for the card, or null"),
        RETURN_URL,
        METADATA,
    ];
}

impl PurchaseForm {
    pub(crate) fn validate(self) -> Result<(ReservationFields, Option<Card>), Problem> {
        let PurchaseForm { quantity, reference, metadata, payment_method, return_url } = self;
        let fields = ReservationForm { quantity, reference, metadata }.validate()?;
        let card =
            payment_method.map(|method| Card::validate::<PurchaseForm>(&method, return_url.as_deref()));
        Ok((fields, card.transpose()?))
    }
}
