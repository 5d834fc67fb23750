//! Renders events for API responses and webhook bodies.

use serde_json::{Value, json};

use super::{Expand, View};
use crate::object::event::{Event, Snapshot};

impl View<'_> {
    /// Renders an event in the API version that it was created with.
    pub(crate) fn event(&self, event: &Event) -> Value {
        self.event_in(&event.api_version, event)
    }

    /// Renders an event for an endpoint that uses `version`.
    pub(crate) fn event_in(&self, version: &str, event: &Event) -> Value {
        let plain = Expand::default();
        let object = match &event.object {
            Snapshot::Intent(intent) => self.intent(intent, &plain),
            Snapshot::Charge(charge) => self.charge(charge, &plain),
            Snapshot::Refund(refund) => self.refund(refund, &plain),
        };
        json!({
            "id": event.id,
            "object": "event",
            "api_version": version,
            "created": event.created,
            "data": { "object": object },
            "livemode": false,
            "pending_webhooks": self.book.pending_webhooks(&event.id),
            "request": { "id": event.request, "idempotency_key": event.idempotency_key },
            "type": event.kind,
        })
    }
}
