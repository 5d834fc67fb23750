//! Renders refunds.

use serde_json::{Value, json};

use super::{Expand, Renderer, expandable};
use crate::object::refund::Refund;

impl Renderer<'_> {
    pub(crate) fn refund(&self, refund: &Refund, expand: &Expand) -> Value {
        let charge = expandable(Some(&refund.charge), expand, "charge", |id, inner| {
            self.store.charges.get(id).map_or(Value::Null, |charge| self.charge(charge, inner))
        });
        let payment_intent = expandable(Some(&refund.intent), expand, "payment_intent", |id, inner| {
            self.store.intents.get(id).map_or(Value::Null, |intent| self.intent(intent, inner))
        });
        let mut rendered = json!({
            "id": refund.id,
            "object": "refund",
            "amount": refund.amount,
            "balance_transaction": null,
            "charge": charge,
            "created": refund.created,
            "currency": refund.currency,
            "destination_details": { "card": { "reference_status": "pending", "reference_type": "acquirer_reference_number", "type": "refund" }, "type": "card" },
            "metadata": refund.metadata,
            "payment_intent": payment_intent,
            "reason": refund.reason,
            "receipt_number": null,
            "source_transfer_reversal": null,
            "status": refund.status.as_str(),
            "transfer_reversal": null,
        });
        if let (Some(reason), Some(rendered)) = (&refund.failure_reason, rendered.as_object_mut()) {
            rendered.insert("failure_reason".to_owned(), json!(reason));
        }
        rendered
    }
}
