//! Converts the body of `PUT /v1/reservations/{id}/contact`.

use api_model::request::{Body, ContactBody, Delivery, OrderPatch, Valid};
use catalog::email::parse_address;
use engine::sale::{AddressProblem, DELIVERY_KEY, PICKUP};
use engine::{Metadata, MetadataPatch, Refusal};

use crate::handler::sale_page_config::{ContactDetails, ShopProfile};
use crate::http::json::Timestamp;
use crate::http::problem::Problem;
use crate::http::time;

/// Contact details whose fields are valid.
pub(crate) struct Contact {
    /// An empty value deletes the metadata key.
    fields: [(&'static str, String); 9],
    delivery: Option<Delivery>,
    accepts_terms: bool,
}

impl Contact {
    pub(crate) fn new(body: Valid<ContactBody>) -> Result<Contact, Problem> {
        let is_email_valid =
            body.email.as_ref().is_none_or(|text| text.is_empty() || parse_address(text).is_some());
        ContactBody::check_field("email", is_email_valid)?;

        let fields = [
            ("name", body.name),
            ("email", body.email),
            ("phone", body.phone),
            ("line1", body.line1),
            ("line2", body.line2),
            ("city", body.city),
            ("postal_code", body.postal_code),
            ("state", body.state),
            ("country", body.country),
        ];
        let fields = fields.map(|(key, text)| (key, text.unwrap_or_default()));
        Ok(Contact { fields, delivery: body.delivery, accepts_terms: body.accept_terms })
    }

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
        Ok(OrderPatch { metadata: Some(Some(changes.collect())) }.check()?.metadata)
    }
}
