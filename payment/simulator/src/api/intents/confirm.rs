//! Confirms an intent, which starts the card authorization.

use serde_json::Value;

use super::authorize::authorize;
use super::params::{IntentDetails, find_card, read_capture_method, read_three_d_secure};
use super::status::{find_intent, is_confirmable, unexpected_state_error, with_intent};
use crate::api::operation::{Operation, TargetIntent};
use crate::card::TestCard;
use crate::form::Fields;
use crate::object::error::ApiError;
use crate::object::intent::{AcceptedMethods, CaptureMethod, Intent};
use crate::render::{Expand, ObjectKind};
use crate::store::Transaction;

/// Confirmation parameters, shared by the confirm call and by create with `confirm=true`.
#[derive(Debug, Default)]
pub(super) struct ConfirmParams {
    pub(super) payment_method: Option<String>,
    pub(super) return_url: Option<String>,
    /// Whether the cardholder is absent. If so, a card that requires authentication is declined.
    pub(super) off_session: bool,
    pub(super) error_on_requires_action: bool,
}

impl ConfirmParams {
    /// Reads all confirmation parameters except the payment method. Also returns the name of the first one
    /// that was present.
    pub(super) fn read(fields: &mut Fields) -> Result<(ConfirmParams, Option<&'static str>), ApiError> {
        let return_url = fields.text_max("return_url", 2_048)?;
        let off_session = read_off_session(fields)?;
        let error_on_requires_action = fields.boolean("error_on_requires_action")?;
        let use_stripe_sdk = fields.boolean("use_stripe_sdk")?;
        let present = [
            (return_url.is_some(), "return_url"),
            (off_session.is_some(), "off_session"),
            (error_on_requires_action.is_some(), "error_on_requires_action"),
            (use_stripe_sdk.is_some(), "use_stripe_sdk"),
        ];
        let confirmation = ConfirmParams {
            payment_method: None,
            // A client that handles actions through the SDK must not be redirected.
            return_url: return_url.filter(|_| use_stripe_sdk != Some(true)),
            off_session: off_session.unwrap_or(false),
            error_on_requires_action: error_on_requires_action.unwrap_or(false),
        };
        Ok((confirmation, present.into_iter().find(|(present, _)| *present).map(|(_, name)| name)))
    }

    /// Checks that the intent can be confirmed and returns the card to charge.
    pub(super) fn check(
        &self,
        txn: &Transaction<'_>,
        intent: &Intent,
    ) -> Result<&'static TestCard, ApiError> {
        if !is_confirmable(intent.status) {
            return Err(unexpected_state_error(txn, intent, not_confirmable_message(intent)));
        }
        let method = self.payment_method.as_deref().or(intent.payment_method.as_deref()).ok_or_else(|| {
            unexpected_state_error(
                txn,
                intent,
                "You cannot confirm this PaymentIntent because it's missing a payment method. You can either update \
                 the PaymentIntent with a payment method and then confirm it again, or confirm it again directly with \
                 a payment method or ConfirmationToken.",
            )
        })?;
        let card = find_card(txn, method)?;
        if intent.accepts == AcceptedMethods::Automatic && self.return_url.is_none() {
            return Err(with_intent(
                txn,
                intent,
                ApiError::invalid(
                    "This PaymentIntent is configured to accept payment methods enabled in your Dashboard. Because some of \
                 these payment methods might redirect your customer off of your page, you must provide a `return_url`. \
                 If you don't want to accept redirect-based payment methods, set `automatic_payment_methods[enabled]` \
                 to `true` and `automatic_payment_methods[allow_redirects]` to `never` when creating Setup Intents and \
                 Payment Intents.",
                ),
            ));
        }
        Ok(card)
    }
}

fn not_confirmable_message(intent: &Intent) -> String {
    use crate::object::intent::IntentStatus::Succeeded;
    if intent.status == Succeeded {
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

/// Reads `off_session`. The values `one_off` and `recurring` count as `true`.
fn read_off_session(fields: &mut Fields) -> Result<Option<bool>, ApiError> {
    let value = fields.one_of("off_session", &["true", "false", "one_off", "recurring"])?;
    Ok(value.map(|value| value != "false"))
}

struct Confirm {
    id: String,
    confirmation: ConfirmParams,
    capture_method: Option<CaptureMethod>,
    three_d_secure: Option<String>,
    details: IntentDetails,
    expand: Expand,
}

pub(in crate::api) fn confirm(id: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let (mut confirmation, _) = ConfirmParams::read(&mut fields)?;
    confirmation.payment_method = fields.text("payment_method")?;
    let confirm = Confirm {
        id: id.to_owned(),
        confirmation,
        capture_method: read_capture_method(&mut fields)?,
        three_d_secure: read_three_d_secure(&mut fields)?,
        details: IntentDetails::default().with_receipt_email(&mut fields)?,
        expand: Expand::read(&mut fields, ObjectKind::Intent)?,
    };
    fields.finish()?;
    Ok(Box::new(confirm))
}

impl Operation for Confirm {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let mut intent = find_intent(txn, &self.id)?;
        let card = self.confirmation.check(txn, &intent)?;
        self.details.apply(&mut intent)?;
        intent.capture_method = self.capture_method.unwrap_or(intent.capture_method);
        intent.request_three_d_secure = self.three_d_secure.unwrap_or(intent.request_three_d_secure);
        let intent = authorize(txn, intent, card, self.confirmation)?;
        Ok(txn.renderer().intent(&intent, &self.expand))
    }

    fn target_intent(&self) -> TargetIntent {
        TargetIntent::Intent(self.id.clone())
    }
}
