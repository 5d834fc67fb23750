//! Retrieves and lists intents.

use serde_json::Value;
use subtle::ConstantTimeEq;

use super::status::find_intent;
use crate::api::operation::{Operation, TargetIntent};
use crate::api::page::PageParams;
use crate::form::Fields;
use crate::object::error::ApiError;
use crate::render::{Expand, ObjectKind};
use crate::store::Transaction;

/// Fields that Stripe's API reference marks as retrievable with a publishable key.
const PUBLIC_FIELDS: &[&str] = &[
    "id",
    "object",
    "amount",
    "amount_details",
    "automatic_payment_methods",
    "canceled_at",
    "cancellation_reason",
    "capture_method",
    "client_secret",
    "confirmation_method",
    "created",
    "currency",
    "description",
    "last_payment_error",
    "livemode",
    "next_action",
    "payment_method",
    "payment_method_configuration_details",
    "payment_method_types",
    "processing",
    "receipt_email",
    "setup_future_usage",
    "shipping",
    "source",
    "status",
];

struct Retrieve {
    id: String,
    client_secret: Option<String>,
    expand: Expand,
    /// Whether the request used a publishable key.
    is_public: bool,
}

pub(in crate::api) fn retrieve(id: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let retrieve = Retrieve {
        id: id.to_owned(),
        client_secret: fields.text("client_secret")?,
        expand: Expand::read(&mut fields, ObjectKind::Intent)?,
        is_public: false,
    };
    fields.finish()?;
    Ok(Box::new(retrieve))
}

/// Parses a retrieve request made with a publishable key, which requires the intent's client secret.
pub(in crate::api) fn retrieve_publishable(
    id: &str,
    mut fields: Fields,
) -> Result<Box<dyn Operation>, ApiError> {
    let client_secret = fields.text("client_secret")?.ok_or_else(ApiError::secret_key_required)?;
    fields.finish()?;
    let (client_secret, expand) = (Some(client_secret), Expand::default());
    Ok(Box::new(Retrieve { id: id.to_owned(), client_secret, expand, is_public: true }))
}

impl Operation for Retrieve {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let intent = find_intent(txn, &self.id)?;
        if self
            .client_secret
            .as_ref()
            .is_some_and(|secret| !constant_time_eq(secret, &intent.client_secret()))
        {
            return Err(ApiError::invalid(
                "The client_secret provided does not match the PaymentIntent's client_secret.",
            )
            .code("payment_intent_client_secret_mismatch")
            .param("client_secret"));
        }
        let mut rendered = txn.renderer().intent(&intent, &self.expand);
        if let Some(members) = rendered.as_object_mut().filter(|_| self.is_public) {
            members.retain(|name, _| PUBLIC_FIELDS.contains(&name.as_str()));
        }
        Ok(rendered)
    }

    fn target_intent(&self) -> TargetIntent {
        TargetIntent::Intent(self.id.clone())
    }
}

fn constant_time_eq(given: &str, known: &str) -> bool {
    given.as_bytes().ct_eq(known.as_bytes()).into()
}

struct List {
    page: PageParams,
    expand: Expand,
}

pub(in crate::api) fn list(_: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let list = List {
        page: PageParams::read_with_created(&mut fields)?,
        expand: Expand::read_list(&mut fields, ObjectKind::Intent)?,
    };
    fields.finish()?;
    Ok(Box::new(list))
}

impl Operation for List {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let renderer = txn.renderer();
        let to_json = |intent: &_| renderer.intent(intent, &self.expand);
        self.page.list(&renderer.store.intents, "/v1/payment_intents", "payment_intent", |_| true, to_json)
    }
}
