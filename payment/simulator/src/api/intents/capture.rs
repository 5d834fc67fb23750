//! The simulated Stripe endpoint that captures all or part of an authorized payment and releases the
//! remainder.

use super::params::IntentDetails;
use super::status_checks::{embed_intent_in_error, find_intent, unexpected_state_error};
use crate::api::disputes::report_test_card;
use crate::api::operation::{Operation, TargetIntent};
use crate::currency::format_amount;
use crate::expand::{ExpandPaths, ObjectKind};
use crate::form::FormFields;
use crate::object::{ApiError, EventObject, Intent, IntentStatus};
use crate::store::Transaction;

pub(in crate::api) fn capture(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let requested_amount = fields.take_integer_at_least("amount_to_capture", 1)?;
    let details = IntentDetails::read_for_capture(&mut fields)?;
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Intent)?;
    if fields.take_boolean("final_capture")? == Some(false) {
        let message = "Multicapture is not available for this payment: final_capture must be true.";
        return Err(ApiError::invalid_request(message).with_param("final_capture"));
    }
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Intent(id.clone()), move |txn| {
        let mut intent = find_intent(txn, &id)?;
        let amount = requested_amount.unwrap_or(intent.amount);
        check_capturable(txn, &intent, amount)?;
        details.apply(&mut intent)?;
        let mut charge = txn.store.latest_charge(&intent).expect("authorized intent has a charge").clone();
        charge.captured = true;
        charge.amount_captured = amount;
        intent.amount_received = amount;
        intent.status = IntentStatus::Succeeded;
        txn.put_intent(intent.clone());
        txn.put_charge(charge.clone());
        txn.emit_event("charge.captured", EventObject::Charge(Box::new(charge.clone())));
        report_test_card(txn, charge);
        txn.emit_event("payment_intent.succeeded", EventObject::Intent(Box::new(intent.clone())));
        Ok(txn.renderer().intent(&intent, &expand))
    }))
}

fn check_capturable(txn: &Transaction<'_>, intent: &Intent, amount: i64) -> Result<(), ApiError> {
    if intent.cancellation_reason.as_deref() == Some("expired") {
        let error = ApiError::invalid_request(
            "The authorization of this payment has expired: it cannot be captured.",
        )
        .with_code("charge_expired_for_capture");
        return Err(embed_intent_in_error(txn, intent, error));
    }

    if intent.status == IntentStatus::Succeeded {
        let message = "This PaymentIntent could not be captured because it has already been captured.";
        return Err(unexpected_state_error(txn, intent, message));
    }
    if intent.status != IntentStatus::RequiresCapture {
        let message = format!(
            "This PaymentIntent could not be captured because it has a status of {}. Only a PaymentIntent with \
             one of the following statuses may be captured: requires_capture.",
            intent.status.as_str()
        );
        return Err(unexpected_state_error(txn, intent, message));
    }

    if amount > intent.amount {
        let error = ApiError::invalid_request(format!(
            "The amount to capture ({}) is greater than the amount that is capturable ({}).",
            format_amount(amount, &intent.currency),
            format_amount(intent.amount, &intent.currency)
        ));
        return Err(embed_intent_in_error(
            txn,
            intent,
            error.with_code("amount_too_large").with_param("amount_to_capture"),
        ));
    }

    Ok(())
}
