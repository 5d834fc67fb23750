//! Renders stored objects as Stripe API JSON, and applies Stripe's `expand` parameter.

use serde_json::{Map, Value, json};

use crate::card::TEST_CARD_EXPIRY;
use crate::expand::ExpandPaths;
use crate::object::{
    AcceptedMethods, Charge, ChargeStatus, ConfirmationToken, Customer, Dispute, EVIDENCE_FIELDS,
    EarlyFraudWarning, Event, EventObject, Intent, LastPaymentError, NextAction, Refund, Review,
    WebhookEndpoint,
};
use crate::store::AccountStore;

/// Renders the objects of one account.
#[derive(Clone, Copy)]
pub(crate) struct Renderer<'a> {
    pub(crate) store: &'a AccountStore,
    /// Prefix of the URLs that the simulator generates.
    pub(crate) base_url: &'a str,
}

impl Renderer<'_> {
    pub(crate) fn intent(&self, intent: &Intent, expand: &ExpandPaths) -> Value {
        let latest_charge =
            expandable_field(intent.latest_charge.as_deref(), expand, "latest_charge", |id, nested| {
                self.store.charges.get(id).map_or(Value::Null, |charge| self.charge(charge, nested))
            });
        let payment_method =
            expandable_field(intent.payment_method.as_deref(), expand, "payment_method", |id, _| {
                self.payment_method(id)
            });
        let customer = expandable_field(intent.customer.as_deref(), expand, "customer", |id, _| {
            self.store.customers.get(id).map_or(Value::Null, |customer| self.customer(customer))
        });

        json!({
            "id": intent.id,
            "object": "payment_intent",
            "allowed_payment_method_types": (intent.accepts == AcceptedMethods::Allowed).then_some(["card"]),
            "amount": intent.amount,
            "amount_capturable": intent.capturable_amount(),
            "amount_details": { "tip": {} },
            "amount_received": intent.amount_received,
            "application": null,
            "application_fee_amount": null,
            "automatic_payment_methods": automatic_payment_methods(intent.accepts),
            "canceled_at": intent.canceled_at,
            "cancellation_reason": intent.cancellation_reason,
            "capture_method": intent.capture_method,
            "client_secret": intent.client_secret(),
            "confirmation_method": "automatic",
            "created": intent.created,
            "currency": intent.currency,
            "customer": customer,
            "description": intent.description,
            "last_payment_error": intent.failure.as_ref().map(|failure| self.last_payment_error(failure)),
            "latest_charge": latest_charge,
            "livemode": self.store.is_live,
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
            "review": self.review_field(self.store.latest_charge(intent), expand),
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

    /// Renders `next_action`, which links to the 3-D Secure page. Returns `None` if no authentication is
    /// pending.
    fn next_action(&self, intent: &Intent) -> Option<Value> {
        let NextAction { token, return_url } = intent.action.as_ref()?;
        let url =
            format!("{}/redirect/authenticate/{}/{}?token={token}", self.base_url, self.store.id, intent.id);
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

    fn last_payment_error(&self, failure: &LastPaymentError) -> Value {
        let kind = if failure.card { "card_error" } else { "invalid_request_error" };
        let slug = failure.code.replace('_', "-");
        let mut error = json!({
            "code": failure.code,
            "doc_url": format!("https://stripe.com/docs/error-codes/{slug}"),
            "message": failure.message,
            "payment_method": self.payment_method(&failure.payment_method),
            "type": kind,
        });
        for (name, value) in [("charge", &failure.charge), ("decline_code", &failure.decline_code)] {
            if let Some(value) = value {
                error[name] = json!(value);
            }
        }
        error
    }

    pub(crate) fn charge(&self, charge: &Charge, expand: &ExpandPaths) -> Value {
        let payment_intent = self.intent_field(&charge.intent, expand);
        let is_paid = charge.status == ChargeStatus::Succeeded;
        let mut rendered = json!({
            "id": charge.id,
            "object": "charge",
            "amount": charge.amount,
            "amount_captured": charge.amount_captured,
            "amount_refunded": charge.amount_refunded,
            "application": null,
            "application_fee": null,
            "application_fee_amount": null,
            "balance_transaction": null,
            "billing_details": empty_billing_details(),
            "calculated_statement_descriptor": charge.statement_descriptor.as_deref().unwrap_or("FLASHSALE"),
            "captured": charge.captured,
            "created": charge.created,
            "currency": charge.currency,
            "customer": charge.customer,
            "description": charge.description,
            "disputed": !charge.disputes.is_empty(),
            "failure_balance_transaction": null,
            "failure_code": charge.failure_code,
            "failure_message": charge.failure_message,
            "fraud_details": {},
            "livemode": self.store.is_live,
            "metadata": charge.metadata,
            "on_behalf_of": null,
            "outcome": charge_outcome(charge),
            "paid": is_paid,
            "payment_intent": payment_intent,
            "payment_method": charge.payment_method,
            "payment_method_details": self.payment_method_details(charge),
            "receipt_email": charge.receipt_email,
            "receipt_number": null,
            "receipt_url": null,
            // Since API version 2025-03-31.basil, releasing all or part of an authorization does not count as
            // a refund.
            "refunded": charge.captured && charge.amount_refunded >= charge.amount_captured,
            "review": self.review_field(Some(charge), expand),
            "shipping": null,
            "source": null,
            "source_transfer": null,
            "statement_descriptor": charge.statement_descriptor,
            "statement_descriptor_suffix": charge.statement_descriptor_suffix,
            "status": charge.status,
            "transfer_data": null,
            "transfer_group": charge.transfer_group,
        });

        if expand.nested("refunds").is_some() {
            rendered["refunds"] = self.refund_list(charge);
        }
        rendered
    }

    fn refund_list(&self, charge: &Charge) -> Value {
        let newest_first = charge.refunds.iter().rev().filter_map(|id| self.store.refunds.get(id));
        let data: Vec<Value> =
            newest_first.map(|refund| self.refund(refund, &ExpandPaths::default())).collect();
        let url = format!("/v1/charges/{}/refunds", charge.id);
        json!({ "object": "list", "data": data, "has_more": false, "url": url })
    }

    fn payment_method_details(&self, charge: &Charge) -> Value {
        let stored = self.store.payment_methods.get(&charge.payment_method);
        let Some(card) = self.store.find_test_card(&charge.payment_method) else { return Value::Null };
        let mut details = json!({
            "amount_authorized": if charge.status == ChargeStatus::Succeeded { charge.amount } else { 0 },
            "authorization_code": null,
            "brand": card.brand,
            "checks": { "address_line1_check": null, "address_postal_code_check": null, "cvc_check": null },
            "country": "US",
            "exp_month": stored.map_or(TEST_CARD_EXPIRY.0, |method| method.exp_month),
            "exp_year": stored.map_or(TEST_CARD_EXPIRY.1, |method| method.exp_year),
            "extended_authorization": { "status": "disabled" },
            "fingerprint": format!("flashsale{}", card.last4()),
            "funding": if card.payment_method_id.ends_with("debit") { "debit" } else { "credit" },
            "incremental_authorization": { "status": "unavailable" },
            "installments": null,
            "last4": card.last4(),
            "mandate": null,
            "multicapture": { "status": "unavailable" },
            "network": card.brand,
            "network_token": { "used": false },
            "overcapture": { "maximum_amount_capturable": charge.amount, "status": "unavailable" },
            "three_d_secure": null,
            "wallet": null,
        });
        if let Some(capture_before) = charge.capture_before {
            details["capture_before"] = json!(capture_before);
        }
        json!({ "card": details, "type": "card" })
    }

    pub(crate) fn refund(&self, refund: &Refund, expand: &ExpandPaths) -> Value {
        let mut rendered = json!({
            "id": refund.id,
            "object": "refund",
            "amount": refund.amount,
            "balance_transaction": null,
            "charge": self.charge_field(&refund.charge, expand),
            "created": refund.created,
            "currency": refund.currency,
            "destination_details": { "card": { "reference_status": "pending", "reference_type": "acquirer_reference_number", "type": "refund" }, "type": "card" },
            "metadata": refund.metadata,
            "payment_intent": self.intent_field(&refund.intent, expand),
            "reason": refund.reason,
            "receipt_number": null,
            "source_transfer_reversal": null,
            "status": refund.status.as_str(),
            "transfer_reversal": null,
        });
        if let Some(reason) = &refund.failure_reason {
            rendered["failure_reason"] = json!(reason);
        }
        rendered
    }

    pub(crate) fn dispute(&self, dispute: &Dispute, expand: &ExpandPaths) -> Value {
        let charge = self.store.charges.get(&dispute.charge);
        let brand = charge
            .and_then(|charge| self.store.find_test_card(&charge.payment_method))
            .map(|card| card.brand);
        let case_type = if dispute.status.is_inquiry() { "inquiry" } else { "chargeback" };
        let evidence: Map<String, Value> = EVIDENCE_FIELDS
            .iter()
            .map(|&name| (name.to_owned(), json!(dispute.evidence.get(name))))
            .collect();

        json!({
            "id": dispute.id,
            "object": "dispute",
            "amount": dispute.amount,
            "balance_transactions": [],
            "charge": self.charge_field(&dispute.charge, expand),
            "created": dispute.created,
            "currency": dispute.currency,
            "enhanced_eligibility_types": [],
            "evidence": evidence,
            "evidence_details": {
                "due_by": dispute.due_by,
                "enhanced_eligibility": {},
                "has_evidence": !dispute.evidence.is_empty(),
                "past_due": false,
                "submission_count": dispute.submission_count,
            },
            "is_charge_refundable": !dispute.status.is_charged_back(),
            "livemode": self.store.is_live,
            "metadata": dispute.metadata,
            "payment_intent": self.intent_field(&dispute.intent, expand),
            "payment_method_details": {
                "card": { "brand": brand, "case_type": case_type, "network_reason_code": null },
                "type": "card",
            },
            "reason": dispute.reason,
            "status": dispute.status,
        })
    }

    pub(crate) fn review(&self, review: &Review, expand: &ExpandPaths) -> Value {
        json!({
            "id": review.id,
            "object": "review",
            "billing_zip": null,
            "charge": self.charge_field(&review.charge, expand),
            "closed_reason": review.closed_reason,
            "created": review.created,
            "ip_address": null,
            "ip_address_location": null,
            "livemode": self.store.is_live,
            "open": review.closed_reason.is_none(),
            "opened_reason": review.opened_reason,
            "payment_intent": self.intent_field(&review.intent, expand),
            "reason": review.closed_reason.as_ref().unwrap_or(&review.opened_reason),
            "session": null,
        })
    }

    pub(crate) fn early_fraud_warning(&self, warning: &EarlyFraudWarning, expand: &ExpandPaths) -> Value {
        json!({
            "id": warning.id,
            "object": "radar.early_fraud_warning",
            "actionable": warning.actionable,
            "charge": self.charge_field(&warning.charge, expand),
            "created": warning.created,
            "fraud_type": warning.fraud_type,
            "livemode": self.store.is_live,
            "payment_intent": self.intent_field(&warning.intent, expand),
        })
    }

    pub(crate) fn account(&self) -> Value {
        json!({
            "id": self.store.id,
            "object": "account",
            "charges_enabled": self.store.is_activated,
            "country": "US",
            "default_currency": "usd",
            "details_submitted": self.store.is_activated,
            "payouts_enabled": self.store.is_activated,
            "type": "standard",
        })
    }

    /// Renders the expandable `review` field of a charge or of its intent.
    fn review_field(&self, charge: Option<&Charge>, expand: &ExpandPaths) -> Value {
        expandable_field(
            charge.and_then(|charge| charge.review.as_deref()),
            expand,
            "review",
            |id, nested| self.store.reviews.get(id).map_or(Value::Null, |review| self.review(review, nested)),
        )
    }

    /// Renders the expandable `charge` field of another object.
    fn charge_field(&self, id: &str, expand: &ExpandPaths) -> Value {
        expandable_field(Some(id), expand, "charge", |id, nested| {
            self.store.charges.get(id).map_or(Value::Null, |charge| self.charge(charge, nested))
        })
    }

    /// Renders the expandable `payment_intent` field of another object.
    fn intent_field(&self, id: &str, expand: &ExpandPaths) -> Value {
        expandable_field(Some(id), expand, "payment_intent", |id, nested| {
            self.store.intents.get(id).map_or(Value::Null, |intent| self.intent(intent, nested))
        })
    }

    pub(crate) fn confirmation_token(&self, token: &ConfirmationToken) -> Value {
        let mut preview = self.payment_method(&token.payment_method);
        if let Some(json_fields) = preview.as_object_mut() {
            json_fields.retain(|name, _| {
                !["id", "object", "created", "livemode", "metadata"].contains(&name.as_str())
            });
        }
        json!({
            "id": token.id,
            "object": "confirmation_token",
            "created": token.created,
            "expires_at": token.expires_at,
            "livemode": self.store.is_live,
            "mandate_data": null,
            "payment_intent": token.intent,
            "payment_method_options": null,
            "payment_method_preview": preview,
            "return_url": token.return_url,
            "setup_future_usage": token.setup_future_usage,
            "setup_intent": null,
            "shipping": null,
            "use_stripe_sdk": true,
        })
    }

    /// Renders a tokenized payment method or a built-in test card. Returns null for an unknown id.
    pub(crate) fn payment_method(&self, id: &str) -> Value {
        let stored = self.store.payment_methods.get(id);
        let Some(card) = self.store.find_test_card(id) else { return Value::Null };
        json!({
            "id": id,
            "object": "payment_method",
            "allow_redisplay": "unspecified",
            "billing_details": empty_billing_details(),
            "card": {
                "brand": card.brand,
                "checks": { "address_line1_check": null, "address_postal_code_check": null, "cvc_check": "pass" },
                "country": "US",
                "display_brand": card.brand,
                "exp_month": stored.map_or(TEST_CARD_EXPIRY.0, |method| method.exp_month),
                "exp_year": stored.map_or(TEST_CARD_EXPIRY.1, |method| method.exp_year),
                "fingerprint": format!("flashsale{}", card.last4()),
                "funding": if card.payment_method_id.ends_with("debit") { "debit" } else { "credit" },
                "generated_from": null,
                "last4": card.last4(),
                "networks": { "available": [card.brand], "preferred": null },
                "three_d_secure_usage": { "supported": true },
                "wallet": null,
            },
            "created": stored.map_or(0, |method| method.created),
            "customer": stored.and_then(|method| method.customer.as_ref()),
            "livemode": self.store.is_live,
            "metadata": {},
            "type": "card",
        })
    }

    /// Renders an event in the API version that it was created with.
    pub(crate) fn event(&self, event: &Event) -> Value {
        self.event_for_version(&event.api_version, event)
    }

    /// Renders an event for an endpoint that uses `version`.
    pub(crate) fn event_for_version(&self, version: &str, event: &Event) -> Value {
        let unexpanded = ExpandPaths::default();
        let object = match &event.object {
            EventObject::Intent(intent) => self.intent(intent, &unexpanded),
            EventObject::Charge(charge) => self.charge(charge, &unexpanded),
            EventObject::Refund(refund) => self.refund(refund, &unexpanded),
            EventObject::Dispute(dispute) => self.dispute(dispute, &unexpanded),
            EventObject::Review(review) => self.review(review, &unexpanded),
            EventObject::EarlyFraudWarning(warning) => self.early_fraud_warning(warning, &unexpanded),
        };
        json!({
            "id": event.id,
            "object": "event",
            "api_version": version,
            "created": event.created,
            "data": { "object": object },
            "livemode": self.store.is_live,
            "pending_webhooks": self.store.pending_webhook_count(&event.id),
            "request": { "id": event.request, "idempotency_key": event.idempotency_key },
            "type": event.event_type,
        })
    }

    pub(crate) fn customer(&self, customer: &Customer) -> Value {
        json!({
            "id": customer.id,
            "object": "customer",
            "created": customer.created,
            "default_source": null,
            "description": customer.description,
            "email": customer.email,
            "livemode": self.store.is_live,
            "metadata": customer.metadata,
            "name": customer.name,
            "shipping": null,
        })
    }

    /// Renders a webhook endpoint. Callers include the signing secret only when it has just been created or
    /// rotated.
    pub(crate) fn webhook_endpoint(&self, endpoint: &WebhookEndpoint, should_include_secret: bool) -> Value {
        if endpoint.deleted {
            return json!({ "id": endpoint.id, "object": "webhook_endpoint", "deleted": true });
        }
        let mut rendered = json!({
            "id": endpoint.id,
            "object": "webhook_endpoint",
            "api_version": endpoint.api_version,
            "application": null,
            "created": endpoint.created,
            "description": endpoint.description,
            "enabled_events": endpoint.enabled_events,
            "livemode": self.store.is_live,
            "metadata": endpoint.metadata,
            "status": if endpoint.disabled { "disabled" } else { "enabled" },
            "url": endpoint.url,
        });
        if should_include_secret {
            rendered["secret"] = json!(endpoint.secret.0);
        }
        rendered
    }
}

/// Renders an expandable field: the id, or the full object if `name` is expanded.
fn expandable_field(
    id: Option<&str>,
    expand: &ExpandPaths,
    name: &str,
    render_object: impl FnOnce(&str, &ExpandPaths) -> Value,
) -> Value {
    match (id, expand.nested(name)) {
        (None, _) => Value::Null,
        (Some(id), None) => Value::from(id),
        (Some(id), Some(nested)) => render_object(id, &nested),
    }
}

fn automatic_payment_methods(accepted_methods: AcceptedMethods) -> Value {
    match accepted_methods {
        AcceptedMethods::Named | AcceptedMethods::Allowed => Value::Null,
        AcceptedMethods::Automatic => json!({ "allow_redirects": "always", "enabled": true }),
        AcceptedMethods::AutomaticWithoutRedirects => json!({ "allow_redirects": "never", "enabled": true }),
    }
}

fn charge_outcome(charge: &Charge) -> Value {
    let is_reviewed = charge.review.is_some();
    let (kind, network_status, seller_message) = match charge.status {
        ChargeStatus::Succeeded if is_reviewed => {
            ("manual_review", "approved_by_network", "Stripe evaluated this payment as having elevated risk.")
        }
        ChargeStatus::Succeeded => ("authorized", "approved_by_network", "Payment complete."),
        ChargeStatus::Failed => (
            "issuer_declined",
            "declined_by_network",
            "The bank did not return any further details with this decline.",
        ),
    };
    json!({
        "advice_code": null,
        "network_advice_code": null,
        "network_decline_code": null,
        "network_status": network_status,
        "reason": if is_reviewed { Some("elevated_risk_level") } else { charge.decline_code.as_deref() },
        "risk_level": if is_reviewed { "elevated" } else { "normal" },
        "risk_score": if is_reviewed { 70 } else { 20 },
        "seller_message": seller_message,
        "type": kind,
    })
}

fn empty_billing_details() -> Value {
    json!({
        "address": { "city": null, "country": null, "line1": null, "line2": null, "postal_code": null, "state": null },
        "email": null, "name": null, "phone": null, "tax_id": null,
    })
}
