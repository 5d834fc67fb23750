//! Renders events for API responses and webhook bodies.

use serde_json::{Value, json};

use super::{Expand, Renderer};
use crate::object::event::{Event, EventObject};

impl Renderer<'_> {
    /// Renders an event in the API version that it was created with.
    pub(crate) fn event(&self, event: &Event) -> Value {
        self.event_for_version(&event.api_version, event)
    }

    /// Renders an event for an endpoint that uses `version`.
    pub(crate) fn event_for_version(&self, version: &str, event: &Event) -> Value {
        let unexpanded = Expand::default();
        let object = match &event.object {
            EventObject::Intent(intent) => self.intent(intent, &unexpanded),
            EventObject::Charge(charge) => self.charge(charge, &unexpanded),
            EventObject::Refund(refund) => self.refund(refund, &unexpanded),
        };
        json!({
            "id": event.id,
            "object": "event",
            "api_version": version,
            "created": event.created,
            "data": { "object": object },
            "livemode": false,
            "pending_webhooks": self.store.pending_webhooks(&event.id),
            "request": { "id": event.request, "idempotency_key": event.idempotency_key },
            "type": event.kind,
        })
    }
}
