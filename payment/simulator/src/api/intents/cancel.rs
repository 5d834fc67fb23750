//! Cancels an intent, which prevents further confirmation and releases any authorization.

use serde_json::Value;

use super::status::{find_intent, is_confirmable, unexpected_state_error};
use crate::api::operation::{Operation, TargetIntent};
use crate::form::Fields;
use crate::object::error::ApiError;
use crate::object::event::EventObject;
use crate::object::intent::IntentStatus;
use crate::render::{Expand, ObjectKind};
use crate::store::Transaction;

const REASONS: &[&str] = &["duplicate", "fraudulent", "requested_by_customer", "abandoned"];

struct Cancel {
    id: String,
    reason: Option<String>,
    expand: Expand,
}

pub(in crate::api) fn cancel(id: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let cancel = Cancel {
        id: id.to_owned(),
        reason: fields.one_of("cancellation_reason", REASONS)?,
        expand: Expand::read(&mut fields, ObjectKind::Intent)?,
    };
    fields.finish()?;
    Ok(Box::new(cancel))
}

impl Operation for Cancel {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let mut intent = find_intent(txn, &self.id)?;
        if !is_confirmable(intent.status) && intent.status != IntentStatus::RequiresCapture {
            return Err(unexpected_state_error(
                txn,
                &intent,
                format!(
                    "You cannot cancel this PaymentIntent because it has a status of {}. Only a PaymentIntent with one of \
                 the following statuses may be canceled: requires_payment_method, requires_capture, \
                 requires_reauthorization, requires_confirmation, requires_action, processing.",
                    intent.status.as_str()
                ),
            ));
        }
        intent.status = IntentStatus::Canceled;
        intent.canceled_at = Some(txn.now_secs());
        intent.cancellation_reason = self.reason;
        intent.action = None;
        txn.put_intent(intent.clone());
        txn.emit("payment_intent.canceled", EventObject::Intent(Box::new(intent.clone())));
        Ok(txn.renderer().intent(&intent, &self.expand))
    }

    fn target_intent(&self) -> TargetIntent {
        TargetIntent::Intent(self.id.clone())
    }
}
