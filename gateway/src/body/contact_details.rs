//! The body of `PUT /v1/reservations/{id}/contact`.

use engine::{EmailAddress, MetadataPatch};
use serde::Deserialize;
use utoipa::ToSchema;

use super::json_body::{FieldSpec, JsonBody};
use super::payment_details::is_email_address;
use super::shared_fields::validate_metadata;
use crate::problem::Problem;
use crate::sale_page::ContactDetails;
use crate::schemas;

const TEXT_FIELD_REQUIREMENT: &str = "up to 255 characters of text without control characters, or null";
const FIELD_CHARACTERS_MAX: usize = 255;

/// A buyer's contact details. A field that is omitted, null or empty is deleted.
#[derive(Deserialize, ToSchema)]
#[schema(as = ContactRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct ContactBody {
    #[schema(schema_with = schemas::contact_field_or_null)]
    name: Option<String>,
    #[schema(schema_with = schemas::email_or_null)]
    email: Option<String>,
    #[schema(schema_with = schemas::contact_field_or_null)]
    phone: Option<String>,
    #[schema(schema_with = schemas::contact_field_or_null)]
    line1: Option<String>,
    #[schema(schema_with = schemas::contact_field_or_null)]
    line2: Option<String>,
    #[schema(schema_with = schemas::contact_field_or_null)]
    city: Option<String>,
    #[schema(schema_with = schemas::contact_field_or_null)]
    postal_code: Option<String>,
    #[schema(schema_with = schemas::contact_field_or_null)]
    state: Option<String>,
    #[schema(schema_with = schemas::contact_field_or_null)]
    country: Option<String>,
}

impl JsonBody for ContactBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("name", TEXT_FIELD_REQUIREMENT),
        ("email", "an email address of at most 254 characters, or null"),
        ("phone", TEXT_FIELD_REQUIREMENT),
        ("line1", TEXT_FIELD_REQUIREMENT),
        ("line2", TEXT_FIELD_REQUIREMENT),
        ("city", TEXT_FIELD_REQUIREMENT),
        ("postal_code", TEXT_FIELD_REQUIREMENT),
        ("state", TEXT_FIELD_REQUIREMENT),
        ("country", TEXT_FIELD_REQUIREMENT),
    ];
}

impl ContactBody {
    /// Validates the fields and returns them as a patch of the reservation's metadata. The patch covers only
    /// the fields that the hosted sale page asks for (`collected`), because the merchant's application owns
    /// all other metadata keys.
    pub(crate) fn validate(self, collected: ContactDetails) -> Result<MetadataPatch, Problem> {
        let ContactBody { name, email, phone, line1, line2, city, postal_code, state, country } = self;
        let values = [name, email, phone, line1, line2, city, postal_code, state, country];
        let mut changes = Vec::new();
        for (&(key, _), value) in Self::FIELDS.iter().zip(&values) {
            let text = value.as_deref().unwrap_or_default();
            Self::check_field(
                key,
                text.chars().count() <= FIELD_CHARACTERS_MAX && !text.contains(char::is_control),
            )?;
            let text = text.trim();
            if key == "email" && !text.is_empty() {
                // The sale page also uses this address as the payment's `receipt_email`, so it must pass the
                // same checks.
                Self::check_field(key, text.parse::<EmailAddress>().is_ok() && is_email_address(text))?;
            }
            match (collected, key) {
                // An empty value in the patch deletes that metadata key.
                (ContactDetails::Shipping, _) | (ContactDetails::Email, "email") => {
                    changes.push((key.to_owned(), Some(text.to_owned())));
                }
                _ if text.is_empty() => {}
                _ => {
                    return Err(Problem::invalid_request(format!(
                        "the sale page does not collect `{key}`; omit it, or change `shop.contact` in the \
                         configuration"
                    )));
                }
            }
        }
        validate_metadata(Some(changes.into_iter().collect())).map(MetadataPatch::Merge)
    }
}
