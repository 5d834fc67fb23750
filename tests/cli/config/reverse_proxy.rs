//! Defaults and validation of the settings for running behind a load balancer or CDN: the connection timeouts
//! and the CAPTCHA verifier.

use super::*;

#[test]
fn idle_timeout_defaults_to_the_larger_of_75s_and_client_timeout() {
    for (limits, expected) in [
        ("", "75s"),
        ("client_timeout = \"5s\"", "75s"),
        ("client_timeout = \"2m\"", "120s"),
        ("client_timeout = \"2m\"\nidle_timeout = \"10s\"", "10s"),
        ("idle_timeout = \"920s\"", "920s"),
    ] {
        assert_eq!(
            find_setting(&config_report(&config_with_limits(limits), &[]), "limits.idle_timeout")["value"],
            expected
        );
    }
}

#[test]
fn invalid_idle_timeout_and_captcha_settings_are_rejected() {
    let config_with_captcha_verifier = |extra: &str| {
        config_with_limits(&format!(
            "verifier = {{ url = \"https://v.example\", site_key = \"k\", secret = \"s\", {extra} }}"
        ))
    };
    let cases: &[(String, &[&str])] = &[
        (config_with_limits("idle_timeout = \"0s\""), &["`limits.idle_timeout`", "\"1s\" to \"2h\""]),
        (
            config_with_captcha_verifier("hostnames = [\"https://shop.example\"]"),
            &["`limits.verifier.hostnames`", "without scheme"],
        ),
        (config_with_captcha_verifier("action = \"\""), &["`limits.verifier.action`"]),
    ];
    assert_rejected(cases, &[]);
}
