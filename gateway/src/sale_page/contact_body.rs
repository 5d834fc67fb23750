//! The body of `PUT /v1/reservations/{id}/contact`.

use api_model::schemas;
use catalog::email::parse_address;
use engine::sale::{AddressProblem, DELIVERY_KEY, PICKUP};
use engine::{Metadata, MetadataPatch, Refusal};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa::openapi::Object;

use crate::handler::sale_page_config::{ContactDetails, ShopProfile};
use crate::handler::shared_fields::validate_metadata;
use crate::http::body::json_body::{FieldSpec, JsonBody};
use crate::http::json::Timestamp;
use crate::http::problem::Problem;
use crate::http::time;

const TEXT_FIELD_REQUIREMENT: &str = "up to 255 characters of text without control characters, or null";
const FIELD_CHARACTERS_MAX: usize = 255;

/// A buyer's contact details. A field that is omitted, null or empty is deleted.
#[derive(Deserialize, ToSchema)]
#[schema(as = ContactRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct ContactBody {
    #[schema(schema_with = contact_field_or_null_schema)]
    name: Option<String>,
    #[schema(schema_with = schemas::email_or_null)]
    email: Option<String>,
    #[schema(schema_with = contact_field_or_null_schema)]
    phone: Option<String>,
    #[schema(schema_with = contact_field_or_null_schema)]
    line1: Option<String>,
    #[schema(schema_with = contact_field_or_null_schema)]
    line2: Option<String>,
    #[schema(schema_with = contact_field_or_null_schema)]
    city: Option<String>,
    #[schema(schema_with = contact_field_or_null_schema)]
    postal_code: Option<String>,
    #[schema(schema_with = contact_field_or_null_schema)]
    state: Option<String>,
    #[schema(schema_with = contact_field_or_null_schema)]
    country: Option<String>,
    #[schema(inline)]
    delivery: Option<Delivery>,
    accept_terms: Option<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Delivery {
    Shipping,
    Pickup,
}

/// Contact details whose fields are valid.
pub(crate) struct Contact {
    /// An empty value deletes the metadata key.
    fields: Vec<(&'static str, String)>,
    delivery: Option<Delivery>,
    accepts_terms: bool,
}

impl JsonBody for ContactBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("name", TEXT_FIELD_REQUIREMENT),
        ("email", "an email address of at most 254 characters, with only ASCII before the @, or null"),
        ("phone", TEXT_FIELD_REQUIREMENT),
        ("line1", TEXT_FIELD_REQUIREMENT),
        ("line2", TEXT_FIELD_REQUIREMENT),
        ("city", TEXT_FIELD_REQUIREMENT),
        ("postal_code", TEXT_FIELD_REQUIREMENT),
        ("state", TEXT_FIELD_REQUIREMENT),
        ("country", TEXT_FIELD_REQUIREMENT),
        ("delivery", "\"shipping\" or \"pickup\", or null"),
        ("accept_terms", "true if the buyer has accepted the terms at `shop.terms_url`"),
    ];
}

impl ContactBody {
    pub(crate) fn validate(self) -> Result<Contact, Problem> {
        let ContactBody {
            name,
            email,
            phone,
            line1,
            line2,
            city,
            postal_code,
            state,
            country,
            delivery,
            accept_terms,
        } = self;
        let values = [name, email, phone, line1, line2, city, postal_code, state, country];
        let mut fields = Vec::new();
        for (&(key, _), value) in Self::FIELDS.iter().zip(&values) {
            let text = value.as_deref().unwrap_or_default();
            Self::check_field(
                key,
                text.chars().count() <= FIELD_CHARACTERS_MAX && !text.contains(char::is_control),
            )?;
            let text = text.trim();
            if key == "email" && !text.is_empty() {
                Self::check_field(key, parse_address(text).is_some())?;
            }
            fields.push((key, text.to_owned()));
        }
        Ok(Contact { fields, delivery, accepts_terms: accept_terms.unwrap_or_default() })
    }
}

impl Contact {
    /// Returns a patch of the reservation's `metadata`. It covers only the fields that the sale page asks for,
    /// because the merchant's application owns all other keys. A sale with rates may need any field.
    pub(crate) fn into_patch(
        self,
        shop: &ShopProfile,
        has_rates: bool,
        metadata: &Metadata,
    ) -> Result<MetadataPatch, Problem> {
        let mut changes = Vec::new();
        let is_pickup = self.delivery == Some(Delivery::Pickup);
        let delivery = (DELIVERY_KEY, if is_pickup { PICKUP } else { "" }.to_owned());
        for (key, text) in self.fields.into_iter().chain((has_rates || is_pickup).then_some(delivery)) {
            match (shop.contact, key) {
                _ if has_rates => changes.push((key, text)),
                (_, DELIVERY_KEY) => return Err(Refusal::from(AddressProblem::NoPickup).into()),
                (ContactDetails::Shipping, _) | (ContactDetails::Email, "email") => changes.push((key, text)),
                _ if text.is_empty() => {}
                _ => {
                    return Err(Problem::invalid_request(format!(
                        "the sale page does not collect `{key}`; omit it, or change `shop.contact` in the \
                         configuration"
                    )));
                }
            }
        }

        if self.accepts_terms {
            let detail =
                "the shop has no terms; omit `accept_terms`, or set `shop.terms_url` in the configuration";
            let url = shop.terms_url.as_deref().ok_or_else(|| Problem::invalid_request(detail))?;
            if metadata.get("terms_url") != Some(url) || metadata.get("terms_accepted_at").is_none() {
                changes.extend([
                    ("terms_url", url.to_owned()),
                    ("terms_accepted_at", Timestamp(time::now()).to_string()),
                ]);
            }
        }

        let changes = changes.into_iter().map(|(key, text)| (key.to_owned(), Some(text)));
        validate_metadata(Some(changes.collect())).map(MetadataPatch::Merge)
    }
}

fn contact_field_or_null_schema() -> Object {
    schemas::clearable_string(schemas::SINGLE_LINE_PATTERN, 255)
}
