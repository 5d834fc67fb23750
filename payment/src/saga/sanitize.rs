//! Converts arbitrary strings from the payment provider to values that can be stored in the Raft log.

use engine::types::text::{NextAction, ProviderErrorCode};
use serde_json::{Value, json};

use crate::client::Intent;

const ERROR_CODE_LENGTH_MAX: usize = 64;
/// Action type that only the provider's SDK can perform, in the buyer's browser.
const SDK_ACTION_TYPE: &str = "use_stripe_sdk";

/// Converts a provider error code. Drops invalid characters and truncates the code.
pub(super) fn sanitize_error_code(raw: &str) -> ProviderErrorCode {
    let sanitized: String = raw.chars().filter(char::is_ascii_graphic).take(ERROR_CODE_LENGTH_MAX).collect();
    ProviderErrorCode::new(&sanitized)
        .unwrap_or_else(|_| ProviderErrorCode::new("unknown").expect("the fallback code is valid"))
}

/// Returns the payment intent's `next_action` for the buyer.
///
/// For an SDK action, adds the client secret, which the SDK needs to retrieve the intent. An action that is
/// too long to store is reduced to its type and, for an SDK action, the client secret. With the secret, the
/// buyer's page can fetch the rest from the provider.
pub(super) fn sanitize_next_action(intent: &Intent) -> Option<NextAction> {
    let action = intent.next_action.as_ref()?.expose();
    let type_only = json!({ "type": action.get("type") });
    let secret = intent.client_secret.as_ref().filter(|_| type_only["type"] == SDK_ACTION_TYPE);
    let with_secret = |mut action: Value| {
        if let (Some(secret), Some(fields)) = (secret, action.as_object_mut()) {
            fields.insert("client_secret".to_owned(), json!(secret.expose()));
        }
        NextAction::new(&action.to_string()).ok()
    };
    with_secret(action.clone())
        .or_else(|| with_secret(type_only.clone()))
        .or_else(|| NextAction::new(&type_only.to_string()).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_decline_code_becomes_storable() {
        assert_eq!(&*sanitize_error_code("insufficient_funds"), "insufficient_funds");
        assert_eq!(&*sanitize_error_code("a b\nc"), "abc");
        assert_eq!(&*sanitize_error_code(""), "unknown");
        assert_eq!(&*sanitize_error_code(&"x".repeat(100)), "x".repeat(64));
    }

    /// Returns what the buyer receives for an intent with `action` and the client secret `pi_1_secret_2`.
    fn buyer_action(action: &Value) -> Value {
        let object = json!({
            "id": "pi_1", "status": "requires_action", "client_secret": "pi_1_secret_2", "next_action": action,
        });
        let intent: Intent = serde_json::from_value(object).expect("an intent");
        assert!(!format!("{intent:?}").contains("secret_2"), "{intent:?}");
        serde_json::from_str(&sanitize_next_action(&intent).expect("a storable action")).expect("JSON")
    }

    #[test]
    fn action_is_passed_through_unless_too_long() {
        let action = json!({"type": "redirect_to_url", "redirect_to_url": {"url": "a\nb"}});
        assert_eq!(buyer_action(&action), action);
        let long = json!({"type": "redirect_to_url", "url": "u".repeat(9_000)});
        assert_eq!(buyer_action(&long), json!({"type": "redirect_to_url"}));
    }

    #[test]
    fn sdk_action_includes_client_secret() {
        let sdk = json!({"stripe_js": "https://hooks.example/3ds"});
        let action = json!({"type": "use_stripe_sdk", "use_stripe_sdk": sdk});
        let expected =
            json!({"type": "use_stripe_sdk", "use_stripe_sdk": sdk, "client_secret": "pi_1_secret_2"});
        assert_eq!(buyer_action(&action), expected);
        let long = json!({"type": "use_stripe_sdk", "use_stripe_sdk": "u".repeat(9_000)});
        assert_eq!(buyer_action(&long), json!({"type": "use_stripe_sdk", "client_secret": "pi_1_secret_2"}));
    }
}
