//! Converts arbitrary strings from the payment provider to values that can be stored in the Raft log.

use engine::types::text::{NextAction, ProviderErrorCode};
use serde_json::{Value, json};

use crate::client::Intent;

const ERROR_CODE_LENGTH_MAX: usize = 64;
/// The only action that a page can perform without the provider's SDK.
const REDIRECT_ACTION_TYPE: &str = "redirect_to_url";

/// Converts a provider error code. Drops invalid characters and truncates the code.
pub(super) fn sanitize_error_code(raw: &str) -> ProviderErrorCode {
    let sanitized: String = raw.chars().filter(char::is_ascii_graphic).take(ERROR_CODE_LENGTH_MAX).collect();
    ProviderErrorCode::new(&sanitized)
        .unwrap_or_else(|_| ProviderErrorCode::new("unknown").expect("the fallback code is valid"))
}

/// Returns the payment intent's `next_action` for the buyer.
///
/// Except for a redirect, adds the client secret, with which the provider's SDK retrieves the intent and performs
/// the action. An action that is too long to store, even a redirect, is reduced to its type and the secret.
pub(super) fn sanitize_next_action(intent: &Intent) -> Option<NextAction> {
    let action = intent.next_action.as_ref()?.expose();
    let type_only = json!({ "type": action.get("type") });
    let storable = |action: &Value| NextAction::new(&action.to_string()).ok();
    let with_secret = |mut action: Value| {
        if let (Some(secret), Some(fields)) = (&intent.client_secret, action.as_object_mut()) {
            fields.insert("client_secret".to_owned(), json!(secret.expose()));
        }
        storable(&action)
    };
    let whole = if type_only["type"] == REDIRECT_ACTION_TYPE {
        storable(action)
    } else {
        with_secret(action.clone())
    };
    whole.or_else(|| with_secret(type_only.clone())).or_else(|| storable(&type_only))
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
        assert_eq!(buyer_action(&long), json!({"type": "redirect_to_url", "client_secret": "pi_1_secret_2"}));
    }

    #[test]
    fn other_actions_than_redirects_include_client_secret() {
        let cash_app = json!({"type": "cashapp_handle_redirect_or_display_qr_code"});
        assert_eq!(buyer_action(&cash_app)["client_secret"], "pi_1_secret_2");
        let sdk = json!({"stripe_js": "https://hooks.example/3ds"});
        let action = json!({"type": "use_stripe_sdk", "use_stripe_sdk": sdk});
        let expected =
            json!({"type": "use_stripe_sdk", "use_stripe_sdk": sdk, "client_secret": "pi_1_secret_2"});
        assert_eq!(buyer_action(&action), expected);
        let long = json!({"type": "use_stripe_sdk", "use_stripe_sdk": "u".repeat(9_000)});
        assert_eq!(buyer_action(&long), json!({"type": "use_stripe_sdk", "client_secret": "pi_1_secret_2"}));
    }
}
