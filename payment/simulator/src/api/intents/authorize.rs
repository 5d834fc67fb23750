//! Simulates a card authorization, which succeeds, is declined or requires authentication.

use super::params::ConfirmParams;
use crate::api::confirmation_tokens::mark_token_used;
use crate::api::disputes::report_test_card;
use crate::api::radar::open_review;
use crate::card::{AUTHENTICATION_REQUIRED, CardBehavior, Decline, TestCard};
use crate::expand::ExpandPaths;
use crate::faults::OutcomeOverride;
use crate::id;
use crate::object::{
    ApiError, CaptureMethod, Charge, ChargeStatus, ErrorType, EventObject, Intent, IntentStatus,
    LastPaymentError, NextAction, PaymentErrorDetails,
};
use crate::store::Transaction;

/// How long an uncaptured authorization stays valid.
const AUTHORIZATION_LIFETIME_SECS: i64 = 7 * 24 * 60 * 60;

/// Authorizes `intent` on `card`. The caller has checked that the intent can be confirmed.
pub(super) fn authorize(
    txn: &mut Transaction<'_>,
    mut intent: Intent,
    card: &TestCard,
    confirmation: ConfirmParams,
) -> Result<Intent, ApiError> {
    if let Some(token) = &confirmation.confirmation_token {
        mark_token_used(txn, token, &intent);
    }
    if let Some(payment_method) = confirmation.payment_method {
        intent.payment_method = Some(payment_method);
    }
    intent.action = None;
    intent.failure = None;

    if let Some(OutcomeOverride::AuthorizationExpiry(seconds)) = txn.context.outcome_override {
        // `hold_seconds` is the time for which the uncaptured authorization stays valid.
        intent.hold_seconds = Some(seconds);
    }
    if let Some(OutcomeOverride::Decline(decline)) = txn.context.outcome_override {
        return Err(decline_payment(txn, intent, decline));
    }
    if let Some(decline) = card.decline_in_mode(txn.store.is_live) {
        return Err(decline_payment(txn, intent, decline));
    }

    let needs_authentication = match card.behavior {
        CardBehavior::RequiresAuthentication | CardBehavior::DeclinesAfterAuthentication(_) => true,
        CardBehavior::AuthenticationOptional => intent.request_three_d_secure != "automatic",
        // A declining card declines before any authentication, even if an injected fault requires one.
        CardBehavior::Declines(_) => false,
        _ => txn.context.outcome_override == Some(OutcomeOverride::Authenticate),
    };

    match card.behavior {
        _ if needs_authentication && confirmation.off_session => {
            Err(decline_payment(txn, intent, AUTHENTICATION_REQUIRED))
        }
        _ if needs_authentication && confirmation.error_on_requires_action => {
            Err(fail_on_requires_action(txn, intent))
        }
        _ if needs_authentication => {
            // A client that handles actions through the SDK must not be redirected.
            let return_url = confirmation.return_url.filter(|_| confirmation.use_stripe_sdk != Some(true));
            Ok(require_action(txn, intent, return_url))
        }
        CardBehavior::Declines(decline) => Err(decline_payment(txn, intent, decline)),
        _ => Ok(approve(txn, intent)),
    }
}

/// Records a successful charge, and captures it unless the capture method is manual.
fn approve(txn: &mut Transaction<'_>, mut intent: Intent) -> Intent {
    let is_manual_capture = intent.capture_method == CaptureMethod::Manual;
    let mut charge = new_charge(txn, &intent);
    let now = txn.now_secs();
    if is_manual_capture {
        charge.capture_before =
            Some(now.saturating_add(intent.hold_seconds.unwrap_or(AUTHORIZATION_LIFETIME_SECS)));
        intent.status = IntentStatus::RequiresCapture;
    } else {
        charge.captured = true;
        charge.amount_captured = charge.amount;
        intent.amount_received = intent.amount;
        intent.status = IntentStatus::Succeeded;
    }

    intent.latest_charge = Some(charge.id.clone());
    intent.action = None;
    intent.failure = None;
    txn.put_intent(intent.clone());
    txn.put_charge(charge.clone());
    let card = txn.store.find_test_card(&charge.payment_method);
    if card.is_some_and(|card| card.behavior == CardBehavior::ElevatedRisk) {
        open_review(txn, &mut charge, "rule");
    }

    txn.emit_event("charge.succeeded", EventObject::Charge(Box::new(charge.clone())));
    if charge.captured {
        report_test_card(txn, charge);
    }

    let event_type = if is_manual_capture {
        "payment_intent.amount_capturable_updated"
    } else {
        "payment_intent.succeeded"
    };
    txn.emit_event(event_type, EventObject::Intent(Box::new(intent.clone())));
    intent
}

/// Records a declined charge, fails the payment and returns the card error.
fn decline_payment(txn: &mut Transaction<'_>, mut intent: Intent, decline: Decline) -> ApiError {
    let mut charge = new_charge(txn, &intent);
    charge.status = ChargeStatus::Failed;
    charge.failure_code = Some(decline.code.to_owned());
    charge.failure_message = Some(decline.message.to_owned());
    charge.decline_code = Some(decline.decline_code.to_owned());
    let failure = LastPaymentError {
        card: true,
        code: decline.code.to_owned(),
        decline_code: Some(decline.decline_code.to_owned()),
        message: decline.message.to_owned(),
        charge: Some(charge.id.clone()),
        payment_method: charge.payment_method.clone(),
    };
    intent.latest_charge = Some(charge.id.clone());
    txn.put_charge(charge.clone());
    txn.emit_event("charge.failed", EventObject::Charge(Box::new(charge)));
    fail_payment(txn, intent, failure)
}

/// Moves the intent back to `requires_payment_method` and returns the error for the response.
fn fail_payment(txn: &mut Transaction<'_>, mut intent: Intent, failure: LastPaymentError) -> ApiError {
    let kind = if failure.card { ErrorType::Card } else { ErrorType::InvalidRequest };
    let error = ApiError::new(402, kind, &failure.message).with_code(&failure.code);
    let mut details = PaymentErrorDetails {
        decline_code: failure.decline_code.clone(),
        charge_id: failure.charge.clone(),
        payment_intent: None,
        payment_method: Some(txn.renderer().payment_method(&failure.payment_method)),
    };
    intent.status = IntentStatus::RequiresPaymentMethod;
    intent.payment_method = None;
    intent.action = None;
    intent.failure = Some(failure);
    txn.put_intent(intent.clone());
    txn.emit_event("payment_intent.payment_failed", EventObject::Intent(Box::new(intent.clone())));
    details.payment_intent = Some(txn.renderer().intent(&intent, &ExpandPaths::default()));
    error.with_details(details)
}

fn require_action(txn: &mut Transaction<'_>, mut intent: Intent, return_url: Option<String>) -> Intent {
    intent.status = IntentStatus::RequiresAction;
    intent.action = Some(NextAction { token: id::random_secret(), return_url });
    txn.put_intent(intent.clone());
    txn.emit_event("payment_intent.requires_action", EventObject::Intent(Box::new(intent.clone())));
    intent
}

fn fail_on_requires_action(txn: &mut Transaction<'_>, intent: Intent) -> ApiError {
    let failure = LastPaymentError {
        card: true,
        code: "authentication_required".into(),
        decline_code: None,
        message: "This payment required an authentication action to complete, but `error_on_requires_action` was set. \
                  When you're ready, you can upgrade your integration to handle actions at \
                  https://stripe.com/docs/payments/payment-intents/upgrade-to-handle-actions."
            .into(),
        charge: None,
        payment_method: intent.payment_method.clone().unwrap_or_default(),
    };
    fail_payment(txn, intent, failure)
}

fn new_charge(txn: &mut Transaction<'_>, intent: &Intent) -> Charge {
    let (id, serial) = txn.next_id("ch");
    Charge {
        id,
        serial,
        intent: intent.id.clone(),
        created: txn.now_secs(),
        amount: intent.amount,
        amount_captured: 0,
        amount_refunded: 0,
        currency: intent.currency.clone(),
        status: ChargeStatus::Succeeded,
        captured: false,
        payment_method: intent.payment_method.clone().unwrap_or_default(),
        customer: intent.customer.clone(),
        capture_before: None,
        expired: false,
        failure_code: None,
        failure_message: None,
        decline_code: None,
        description: intent.description.clone(),
        receipt_email: intent.receipt_email.clone(),
        statement_descriptor: intent.statement_descriptor.clone(),
        statement_descriptor_suffix: intent.statement_descriptor_suffix.clone(),
        transfer_group: intent.transfer_group.clone(),
        metadata: intent.metadata.clone(),
        refunds: Vec::new(),
        disputes: Vec::new(),
        review: None,
        early_fraud_warning: None,
    }
}

/// Applies the result of the 3-D Secure page to an intent in `requires_action`, and returns the updated
/// intent.
pub(crate) fn complete_authentication(txn: &mut Transaction<'_>, intent: Intent, succeeded: bool) -> Intent {
    let intent_id = intent.id.clone();
    let payment_method = intent.payment_method.clone().unwrap_or_default();
    let behavior = txn.store.find_test_card(&payment_method).map(|card| card.behavior);
    match behavior {
        _ if !succeeded => {
            // The client learns of the failure from the intent's `last_payment_error`.
            let _ = fail_payment(txn, intent, authentication_failure(payment_method));
        }
        Some(CardBehavior::DeclinesAfterAuthentication(decline)) => {
            let _ = decline_payment(txn, intent, decline);
        }
        _ => return approve(txn, intent),
    }
    txn.store.intents.get(&intent_id).cloned().expect("intent was just stored")
}

fn authentication_failure(payment_method: String) -> LastPaymentError {
    LastPaymentError {
        card: false,
        code: "payment_intent_authentication_failure".into(),
        decline_code: None,
        message: "We are unable to authenticate your payment method. Please choose a different payment method and try \
                  again."
            .into(),
        charge: None,
        payment_method,
    }
}
