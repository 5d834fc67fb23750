//! Cancels a payment intent. This releases any authorization, and the intent can no longer be confirmed.

use super::status_checks::{find_intent, is_confirmable, unexpected_state_error};
use crate::api::operation::{Operation, TargetIntent};
use crate::api::radar::close_review;
use crate::expand::{ExpandPaths, ObjectKind};
use crate::form::FormFields;
use crate::object::{ApiError, EventObject, IntentStatus};

const CANCELLATION_REASONS: &[&str] = &["duplicate", "fraudulent", "requested_by_customer", "abandoned"];

pub(in crate::api) fn cancel(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let reason = fields.take_one_of("cancellation_reason", CANCELLATION_REASONS)?;
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Intent)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Intent(id.clone()), move |txn| {
        let mut intent = find_intent(txn, &id)?;
        if !is_confirmable(intent.status) && intent.status != IntentStatus::RequiresCapture {
            let message = format!(
                "You cannot cancel this PaymentIntent because it has a status of {}. Only a PaymentIntent with \
                 one of the following statuses may be canceled: requires_payment_method, requires_capture, \
                 requires_reauthorization, requires_confirmation, requires_action, processing.",
                intent.status.as_str()
            );
            return Err(unexpected_state_error(txn, &intent, message));
        }
        intent.status = IntentStatus::Canceled;
        intent.canceled_at = Some(txn.now_secs());
        intent.cancellation_reason = reason;
        intent.action = None;
        txn.put_intent(intent.clone());
        txn.emit_event("payment_intent.canceled", EventObject::Intent(Box::new(intent.clone())));
        if let Some(charge) = txn.store.latest_charge(&intent).cloned() {
            close_review(txn, &charge, "canceled");
        }
        Ok(txn.renderer().intent(&intent, &expand))
    }))
}
