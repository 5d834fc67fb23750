//! Renders webhook endpoints.

use serde_json::{Value, json};

use crate::object::endpoint::WebhookEndpoint;

/// Renders a webhook endpoint. The secret is included only when it is created or rolled.
pub(crate) fn endpoint(endpoint: &WebhookEndpoint, with_secret: bool) -> Value {
    if endpoint.deleted {
        return json!({ "id": endpoint.id, "object": "webhook_endpoint", "deleted": true });
    }
    let mut rendered = json!({
        "id": endpoint.id,
        "object": "webhook_endpoint",
        "api_version": endpoint.api_version,
        "application": null,
        "created": endpoint.created,
        "description": endpoint.description,
        "enabled_events": endpoint.enabled_events,
        "livemode": false,
        "metadata": endpoint.metadata,
        "status": if endpoint.disabled { "disabled" } else { "enabled" },
        "url": endpoint.url,
    });
    if let (true, Some(rendered)) = (with_secret, rendered.as_object_mut()) {
        rendered.insert("secret".to_owned(), json!(endpoint.secret.0));
    }
    rendered
}
