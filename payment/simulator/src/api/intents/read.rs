//! The simulated Stripe endpoints that retrieve and list PaymentIntents.

use subtle::ConstantTimeEq;

use super::status_checks::find_intent;
use crate::api::operation::{Operation, TargetIntent};
use crate::api::pagination::PageParams;
use crate::expand::{ExpandPaths, ObjectKind};
use crate::form::FormFields;
use crate::object::{ApiError, Intent};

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

pub(in crate::api) fn retrieve(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let client_secret = fields.take_text("client_secret")?;
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Intent)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Intent(id.clone()), move |txn| {
        let intent = find_intent(txn, &id)?;
        if let Some(client_secret) = client_secret {
            check_client_secret(&intent, &client_secret)?;
        }
        Ok(txn.renderer().intent(&intent, &expand))
    }))
}

/// Parses a retrieve request made with a publishable key, which requires the intent's client secret.
pub(in crate::api) fn retrieve_with_publishable_key(
    id: String,
    mut fields: FormFields,
) -> Result<Operation, ApiError> {
    let client_secret = fields.take_text("client_secret")?.ok_or_else(ApiError::secret_key_required)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Intent(id.clone()), move |txn| {
        let intent = find_intent(txn, &id)?;
        check_client_secret(&intent, &client_secret)?;
        let mut rendered = txn.renderer().intent(&intent, &ExpandPaths::default());
        if let Some(json_fields) = rendered.as_object_mut() {
            json_fields.retain(|name, _| PUBLIC_FIELDS.contains(&name.as_str()));
        }
        Ok(rendered)
    }))
}

fn check_client_secret(intent: &Intent, provided_secret: &str) -> Result<(), ApiError> {
    if bool::from(provided_secret.as_bytes().ct_eq(intent.client_secret().as_bytes())) {
        return Ok(());
    }
    Err(ApiError::invalid_request(
        "The client_secret provided does not match the PaymentIntent's client_secret.",
    )
    .with_code("payment_intent_client_secret_mismatch")
    .with_param("client_secret"))
}

pub(in crate::api) fn list(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let page = PageParams::from_form_with_created_filter(&mut fields)?;
    let expand = ExpandPaths::read_list(&mut fields, ObjectKind::Intent)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let to_json = |intent: &Intent| txn.renderer().intent(intent, &expand);
        page.render_list(&txn.store.intents, "/v1/payment_intents", "payment_intent", |_| true, to_json)
    }))
}
