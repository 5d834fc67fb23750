//! The bodies of `POST …/reservations` and `POST …/purchases`.

use engine::{Metadata, Reference, limits};
use serde::Deserialize;
use utoipa::ToSchema;

use super::card::{Card, RETURN_URL};
use super::form::{Field, Form};
use super::integer::integer;
use super::metadata::{self, METADATA, MetadataForm};
use crate::openapi::schemas;
use crate::problem::Problem;

const QUANTITY: Field = ("quantity", "an integer from 1 to 1000000");
const REFERENCE: Field = ("reference", "1 to 255 characters of text without control characters, or null");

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
    pub(crate) fn validate(self) -> Result<(u32, Option<Reference>, Metadata), Problem> {
        let (quantity, reference) =
            validate_shared_fields::<ReservationForm>(self.quantity, self.reference.as_deref())?;
        Ok((quantity, reference, metadata::validate(self.metadata)?))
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

/// The validated fields of a purchase.
pub(crate) struct PurchaseFields {
    pub(crate) quantity: u32,
    pub(crate) reference: Option<Reference>,
    pub(crate) metadata: Metadata,
    pub(crate) card: Option<Card>,
}

impl PurchaseForm {
    pub(crate) fn validate(self) -> Result<PurchaseFields, Problem> {
        let (quantity, reference) =
            validate_shared_fields::<PurchaseForm>(self.quantity, self.reference.as_deref())?;
        let card = |method: String| Card::validate::<PurchaseForm>(&method, self.return_url.as_deref());
        let metadata = metadata::validate(self.metadata)?;
        Ok(PurchaseFields { quantity, reference, metadata, card: self.payment_method.map(card).transpose()? })
    }
}

fn validate_shared_fields<F: Form>(
    quantity: u32,
    reference: Option<&str>,
) -> Result<(u32, Option<Reference>), Problem> {
    F::check("quantity", (1..=limits::QUANTITY_MAX).contains(&quantity))?;
    let reference = reference.map(|reference| F::parse_field("reference", reference)).transpose()?;
    Ok((quantity, reference))
}
