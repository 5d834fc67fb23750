//! Tests the payment configuration: the handling of Stripe's test and live API keys, and the bounds on
//! durations.

use super::*;

/// Returns the TOML settings of a Stripe account whose API keys have the prefixes `secret_key_prefix` and
/// `publishable_key_prefix`.
fn account_settings(name: &str, secret_key_prefix: &str, publishable_key_prefix: &str) -> String {
    format!(
        "name = \"{name}\"\nsecret_key = \"{secret_key_prefix}_{name}\"\npublishable_key = \"{publishable_key_prefix}_{name}\"\n\
         webhook_secrets = [\"whsec_1\"]\n"
    )
}

#[test]
fn declines_are_limited_by_default() {
    let report = config_report(&config_with_account(&account_settings("eu", "sk_live", "pk_live")), &[]);
    assert_eq!(find_setting(&report, "limits.declines")["value"], "10/h");
}

#[test]
fn test_mode_keys_lower_the_default_request_rate() {
    for (settings, expected) in [
        (account_settings("eu", "sk_test", "pk_test"), 25),
        (account_settings("eu", "rk_test", "pk_test"), 25),
        (account_settings("eu", "sk_live", "pk_live"), 100),
        (account_settings("eu", "sk_test", "pk_test") + "requests_per_second = 100", 100),
    ] {
        let report = config_report(&config_with_account(&settings), &[]);
        assert_eq!(find_setting(&report, "payment.account.eu.requests_per_second")["value"], expected);
        assert_eq!(report["warnings"], json!([]));
    }
}

#[test]
fn mixed_test_and_live_keys_are_rejected() {
    let two_accounts =
        [account_settings("eu", "sk_live", "pk_live"), account_settings("us", "rk_test", "pk_test")]
            .join("[[payment.account]]\n");
    let cases: &[(String, &[&str])] = &[
        (
            config_with_account(&account_settings("eu", "sk_live", "pk_test")),
            &["eu has a test key and a live key"],
        ),
        (
            config_with_account(&account_settings("eu", "sk_test", "pk_live")),
            &["eu has a test key and a live key"],
        ),
        (config_with_account(&two_accounts), &["us has test keys and eu has live keys", "`retired = true`"]),
    ];
    assert_rejected(cases, &["sk_live_eu"]);

    assert_eq!(
        config_report(&config_with_account(&(two_accounts + "retired = true")), &[])["warnings"],
        json!([])
    );
}

#[test]
fn out_of_range_payment_durations_are_rejected() {
    let config_with_payment_setting = |setting| {
        config_with_section("[payment]", &format!("{setting}\n[[payment.account]]\n{VALID_ACCOUNT}"))
    };
    let cases: &[(String, &[&str])] = &[
        (config_with_payment_setting("window = \"15m\""), &["`payment.window`", "\"5s\" to \"14m\""]),
        (
            config_with_payment_setting("event_poll = \"0s\""),
            &["`payment.event_poll`", "\"100ms\" to \"24h\""],
        ),
    ];
    assert_rejected(cases, &[]);
}
