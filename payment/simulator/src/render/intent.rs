//! Renders payment intents.

use serde_json::{Value, json};

use super::{Expand, Renderer, expandable};
use crate::object::intent::{AcceptedMethods, Intent, LastPaymentError};

impl Renderer<'_> {
    pub(crate) fn intent(&self, intent: &Intent, expand: &Expand) -> Value {
        let latest_charge =
            expandable(intent.latest_charge.as_deref(), expand, "latest_charge", |id, inner| {
                self.store.charges.get(id).map_or(Value::Null, |charge| self.charge(charge, inner))
            });
        let payment_method =
            expandable(intent.payment_method.as_deref(), expand, "payment_method", |id, _| self.method(id));
        json!({
            "id": intent.id,
            "object": "payment_intent",
            "allowed_payment_method_types": (intent.accepts == AcceptedMethods::Allowed).then_some(["card"]),
            "amount": intent.amount,
            "amount_capturable": intent.capturable(),
            "amount_details": { "tip": {} },
            "amount_received": intent.amount_received,
            "application": null,
            "application_fee_amount": null,
            "automatic_payment_methods": automatic_payment_methods(intent.accepts),
            "canceled_at": intent.canceled_at,
            "cancellation_reason": intent.cancellation_reason,
            "capture_method": intent.capture_method.as_str(),
            "client_secret": intent.client_secret(),
            "confirmation_method": "automatic",
            "created": intent.created,
            "currency": intent.currency,
            "customer": null,
            "description": intent.description,
            "last_payment_error": intent.failure.as_ref().map(|failure| self.last_payment_error(failure)),
            "latest_charge": latest_charge,
            "livemode": false,
            "metadata": intent.metadata,
            "next_action": self.next_action(intent),
            "on_behalf_of": null,
            "payment_method": payment_method,
            "payment_method_configuration_details": null,
            "payment_method_options": { "card": {
                "installments": null,
                "mandate_options": null,
                "network": null,
                "request_three_d_secure": intent.request_three_d_secure,
            }},
            "payment_method_types": ["card"],
            "processing": null,
            "receipt_email": intent.receipt_email,
            "review": null,
            "setup_future_usage": null,
            "shipping": null,
            "source": null,
            "statement_descriptor": intent.statement_descriptor,
            "statement_descriptor_suffix": intent.statement_descriptor_suffix,
            "status": intent.status.as_str(),
            "transfer_data": null,
            "transfer_group": intent.transfer_group,
        })
    }

    /// Returns the URL of the 3-D Secure page, if authentication is pending.
    pub(crate) fn authentication_url(&self, intent: &Intent) -> Option<String> {
        let action = intent.action.as_ref()?;
        Some(format!(
            "{}/redirect/authenticate/{}/{}?token={}",
            self.base_url, self.store.id, intent.id, action.token
        ))
    }

    fn next_action(&self, intent: &Intent) -> Option<Value> {
        let url = self.authentication_url(intent)?;
        let return_url = intent.action.as_ref().and_then(|action| action.return_url.as_deref());
        Some(match return_url {
            Some(return_url) => json!({
                "type": "redirect_to_url",
                "redirect_to_url": { "return_url": return_url, "url": url },
            }),
            None => json!({
                "type": "use_stripe_sdk",
                "use_stripe_sdk": { "type": "three_d_secure_redirect", "stripe_js": url },
            }),
        })
    }

    fn last_payment_error(&self, last_payment_error: &LastPaymentError) -> Value {
        let kind = if last_payment_error.card { "card_error" } else { "invalid_request_error" };
        let slug = last_payment_error.code.replace('_', "-");
        let mut error = json!({
            "code": last_payment_error.code,
            "doc_url": format!("https://stripe.com/docs/error-codes/{slug}"),
            "message": last_payment_error.message,
            "payment_method": self.method(&last_payment_error.payment_method),
            "type": kind,
        });
        for (name, value) in
            [("charge", &last_payment_error.charge), ("decline_code", &last_payment_error.decline_code)]
        {
            if let (Some(value), Some(error)) = (value, error.as_object_mut()) {
                error.insert(name.to_owned(), json!(value));
            }
        }
        error
    }
}

fn automatic_payment_methods(accepts: AcceptedMethods) -> Value {
    match accepts {
        AcceptedMethods::Named | AcceptedMethods::Allowed => Value::Null,
        AcceptedMethods::Automatic => json!({ "allow_redirects": "always", "enabled": true }),
        AcceptedMethods::AutomaticWithoutRedirects => json!({ "allow_redirects": "never", "enabled": true }),
    }
}
