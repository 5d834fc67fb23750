//! Creates, retrieves and validates Stripe confirmation tokens. Stripe.js normally creates them, but the
//! simulator uses a test endpoint instead.

use super::operation::{Operation, TargetIntent};
use crate::form::FormFields;
use crate::object::{AcceptedMethods, ApiError, ConfirmationToken, Intent};
use crate::store::{Change, Transaction};

const TOKEN_LIFETIME_SECS: i64 = 12 * 60 * 60;

pub(super) fn create(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let payment_method = fields.take_required_text("payment_method")?;
    let return_url = fields.take_url("return_url")?;
    let setup_future_usage = fields.take_one_of("setup_future_usage", &["off_session", "on_session"])?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        if txn.store.is_live {
            return Err(ApiError::invalid_request("Test helpers are only available in test mode."));
        }
        if txn.store.find_test_card(&payment_method).is_none() {
            return Err(ApiError::resource_missing(400, "PaymentMethod", &payment_method, "payment_method"));
        }
        let (id, serial) = txn.next_id("ctoken");
        let created = txn.now_secs();
        let token = ConfirmationToken {
            id,
            serial,
            created,
            expires_at: created.saturating_add(TOKEN_LIFETIME_SECS),
            payment_method,
            return_url,
            setup_future_usage,
            intent: None,
        };
        let rendered = txn.renderer().confirmation_token(&token);
        txn.put(Change::ConfirmationToken(Box::new(token)));
        Ok(rendered)
    }))
}

pub(super) fn retrieve(id: String, fields: FormFields) -> Result<Operation, ApiError> {
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        Ok(txn.renderer().confirmation_token(find_token(txn, &id, 404)?))
    }))
}

/// Returns the token if `intent` can be confirmed with it.
pub(super) fn find_usable_token<'t>(
    txn: &'t Transaction<'_>,
    id: &str,
    intent: &Intent,
) -> Result<&'t ConfirmationToken, ApiError> {
    let token = find_token(txn, id, 400)?;
    let invalid = |message: &str| {
        ApiError::invalid_request(message)
            .with_code("payment_intent_confirmation_token_invalid")
            .with_param("confirmation_token")
    };
    if token.intent.is_some() {
        return Err(invalid("This ConfirmationToken has already been used. Create a new one."));
    }
    if txn.now_secs() >= token.expires_at {
        return Err(invalid("This ConfirmationToken has expired. Create a new one."));
    }

    // The simulator's intents never have `setup_future_usage`, so a token that has it cannot match.
    if let Some(usage) = &token.setup_future_usage {
        let message = format!(
            "The provided setup_future_usage (null) does not match the expected setup_future_usage ({usage})."
        );
        return Err(ApiError::invalid_request(message).with_param("setup_future_usage"));
    }

    // The simulator treats every token as created by Stripe Elements without `paymentMethodTypes`, the
    // default in Stripe.js. Stripe rejects such a token for an intent that lists its payment method types.
    if matches!(intent.accepts, AcceptedMethods::Named | AcceptedMethods::Allowed) {
        return Err(ApiError::invalid_request(
            "Payment details were collected through Stripe Elements using automatic payment methods and cannot be \
             confirmed through the API configured with payment_method_types or allowed_payment_method_types.",
        ));
    }

    Ok(token)
}

/// Records that the token was used to confirm `intent`.
pub(super) fn mark_token_used(txn: &mut Transaction<'_>, id: &str, intent: &Intent) {
    let Some(token) = txn.store.confirmation_tokens.get(id).cloned() else { return };
    txn.put(Change::ConfirmationToken(Box::new(ConfirmationToken {
        intent: Some(intent.id.clone()),
        ..token
    })));
}

fn find_token<'t>(
    txn: &'t Transaction<'_>,
    id: &str,
    status: u16,
) -> Result<&'t ConfirmationToken, ApiError> {
    let token = txn.store.confirmation_tokens.get(id);
    token.ok_or_else(|| ApiError::resource_missing(status, "confirmation_token", id, "confirmation_token"))
}
