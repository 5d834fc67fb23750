//! Confirms a Stripe payment intent, which starts the card authorization.

use super::authorize::authorize;
use super::params::{
    ConfirmParams, IntentDetails, check_amount_max, find_card, read_capture_method, read_three_d_secure,
};
use super::status_checks::{embed_intent_in_error, find_intent, is_confirmable, unexpected_state_error};
use crate::api::confirmation_tokens::find_usable_token;
use crate::api::operation::{Operation, TargetIntent};
use crate::card::TestCard;
use crate::currency::AMEX_AMOUNT_MAX;
use crate::expand::{ExpandPaths, ObjectKind};
use crate::form::FormFields;
use crate::object::{AcceptedMethods, ApiError, Intent, IntentStatus};
use crate::store::Transaction;

pub(in crate::api) fn parse_confirm_request(
    intent_id: String,
    mut fields: FormFields,
) -> Result<Operation, ApiError> {
    let (mut confirmation, _) = ConfirmParams::read(&mut fields)?;
    confirmation.payment_method = fields.take_text("payment_method")?;
    let capture_method = read_capture_method(&mut fields)?;
    let three_d_secure = read_three_d_secure(&mut fields)?;
    let details = IntentDetails::read_for_confirm(&mut fields)?;
    let expand_paths = ExpandPaths::read(&mut fields, ObjectKind::Intent)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Intent(intent_id.clone()), move |txn| {
        let mut intent = find_intent(txn, &intent_id)?;
        let card = check_confirmable(txn, &intent, &mut confirmation)?;
        details.apply(&mut intent)?;
        intent.capture_method = capture_method.unwrap_or(intent.capture_method);
        intent.request_three_d_secure = three_d_secure.unwrap_or(intent.request_three_d_secure);
        let intent = authorize(txn, intent, card, confirmation)?;
        Ok(txn.renderer().intent(&intent, &expand_paths))
    }))
}

/// Checks that the intent can be confirmed, and returns the card to charge. If `confirmation` names a Stripe
/// ConfirmationToken, also copies the token's values into the unset fields of `confirmation`.
pub(super) fn check_confirmable(
    txn: &Transaction<'_>,
    intent: &Intent,
    confirmation: &mut ConfirmParams,
) -> Result<&'static TestCard, ApiError> {
    if !is_confirmable(intent.status) {
        return Err(unexpected_state_error(txn, intent, not_confirmable_message(intent)));
    }

    let embed_intent = |error| embed_intent_in_error(txn, intent, error);
    if let Some(token_id) = &confirmation.confirmation_token {
        let token = find_usable_token(txn, token_id, intent).map_err(embed_intent)?;
        confirmation.fill_from_token(token);
    }

    let Some(payment_method) = confirmation.payment_method.as_deref().or(intent.payment_method.as_deref())
    else {
        let message = "You cannot confirm this PaymentIntent because it's missing a payment method. You can \
            either update the PaymentIntent with a payment method and then confirm it again, or confirm it \
            again directly with a payment method or ConfirmationToken.";
        return Err(unexpected_state_error(txn, intent, message));
    };

    let card = find_card(txn, payment_method, intent.customer.as_deref()).map_err(embed_intent)?;
    if card.brand == "amex" {
        check_amount_max(intent.amount, &intent.currency, AMEX_AMOUNT_MAX).map_err(embed_intent)?;
    }

    if intent.accepts == AcceptedMethods::Automatic && confirmation.return_url.is_none() {
        let message = "This PaymentIntent is configured to accept payment methods enabled in your Dashboard. \
            Because some of these payment methods might redirect your customer off of your page, you must \
            provide a `return_url`. If you don't want to accept redirect-based payment methods, set \
            `automatic_payment_methods[enabled]` to `true` and `automatic_payment_methods[allow_redirects]` \
            to `never` when creating Setup Intents and Payment Intents.";
        return Err(embed_intent(ApiError::invalid_request(message)));
    }

    Ok(card)
}

fn not_confirmable_message(intent: &Intent) -> String {
    if intent.status == IntentStatus::Succeeded {
        return "You cannot confirm this PaymentIntent because it has already succeeded after being previously \
                confirmed."
            .into();
    }
    format!(
        "You cannot confirm this PaymentIntent because it has a status of {}. Only a PaymentIntent with one of the \
         following statuses may be confirmed: requires_confirmation, requires_action, requires_payment_method.",
        intent.status.as_str()
    )
}
