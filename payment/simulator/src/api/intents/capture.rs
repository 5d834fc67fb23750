//! Captures all or part of an authorization and releases the remainder.

use serde_json::Value;

use super::params::IntentDetails;
use super::status::{find_intent, unexpected_state_error, with_intent};
use crate::api::operation::{Operation, TargetIntent};
use crate::currency::format_amount;
use crate::form::Fields;
use crate::object::error::ApiError;
use crate::object::event::EventObject;
use crate::object::intent::{Intent, IntentStatus};
use crate::render::{Expand, ObjectKind};
use crate::store::Transaction;

struct Capture {
    id: String,
    amount: Option<i64>,
    details: IntentDetails,
    expand: Expand,
}

pub(in crate::api) fn capture(id: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let capture = Capture {
        id: id.to_owned(),
        amount: fields.integer_min("amount_to_capture", 1)?,
        details: IntentDetails::for_capture(&mut fields)?,
        expand: Expand::read(&mut fields, ObjectKind::Intent)?,
    };
    if fields.boolean("final_capture")? == Some(false) {
        return Err(ApiError::invalid(
            "Multicapture is not available for this payment: final_capture must be true.",
        )
        .param("final_capture"));
    }
    fields.finish()?;
    Ok(Box::new(capture))
}

impl Capture {
    fn check(&self, txn: &Transaction<'_>, intent: &Intent) -> Result<i64, ApiError> {
        if intent.cancellation_reason.as_deref() == Some("expired") {
            let error =
                ApiError::invalid("The authorization of this payment has expired: it cannot be captured.")
                    .code("charge_expired_for_capture");
            return Err(with_intent(txn, intent, error));
        }
        if intent.status == IntentStatus::Succeeded {
            let message = "This PaymentIntent could not be captured because it has already been captured.";
            return Err(unexpected_state_error(txn, intent, message));
        }
        if intent.status != IntentStatus::RequiresCapture {
            return Err(unexpected_state_error(
                txn,
                intent,
                format!(
                    "This PaymentIntent could not be captured because it has a status of {}. Only a PaymentIntent with one \
                 of the following statuses may be captured: requires_capture.",
                    intent.status.as_str()
                ),
            ));
        }
        let amount = self.amount.unwrap_or(intent.amount);
        if amount > intent.amount {
            let error = ApiError::invalid(format!(
                "The amount to capture ({}) is greater than the amount that is capturable ({}).",
                format_amount(amount, &intent.currency),
                format_amount(intent.amount, &intent.currency)
            ));
            return Err(with_intent(txn, intent, error.code("amount_too_large").param("amount_to_capture")));
        }
        Ok(amount)
    }
}

impl Operation for Capture {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let mut intent = find_intent(txn, &self.id)?;
        let amount = self.check(txn, &intent)?;
        self.details.apply(&mut intent)?;
        let charge = intent.latest_charge.as_deref().and_then(|id| txn.store.charges.get(id)).cloned();
        let mut charge = charge.expect("authorized intent has a charge");
        charge.captured = true;
        charge.amount_captured = amount;
        intent.amount_received = amount;
        intent.status = IntentStatus::Succeeded;
        txn.put_intent(intent.clone());
        txn.put_charge(charge.clone());
        txn.emit("charge.captured", EventObject::Charge(Box::new(charge)));
        txn.emit("payment_intent.succeeded", EventObject::Intent(Box::new(intent.clone())));
        Ok(txn.renderer().intent(&intent, &self.expand))
    }

    fn target_intent(&self) -> TargetIntent {
        TargetIntent::Intent(self.id.clone())
    }
}
