//! Tests the outbound proxy settings.

use super::*;

#[test]
fn invalid_proxy_settings_are_rejected() {
    let config_with_proxy = |url: &str| config_with_section("[outbound]", &format!("proxy = \"{url}\""));
    let config_with_no_proxy_entry =
        |entry: &str| config_with_section("[outbound]", &format!("no_proxy = [\"{entry}\"]"));
    let invalid_url_error_fragments: &[&str] = &["cluster.toml:4", "`outbound.proxy`", "http:// or https://"];
    let cases: &[(String, &[&str])] = &[
        (config_with_proxy("socks5://me:hidden@proxy.example"), invalid_url_error_fragments),
        (config_with_proxy("me:hidden@proxy.example:3128"), invalid_url_error_fragments),
        (config_with_proxy("http://me:1/hidden@proxy.example"), invalid_url_error_fragments),
        (config_with_proxy("http://me:hidden word@proxy.example"), invalid_url_error_fragments),
        (config_with_proxy("http://me:hidden@{proxy}"), invalid_url_error_fragments),
        (config_with_proxy("http://proxy.example:0"), invalid_url_error_fragments),
        (config_with_proxy("env:http://me:hidden@proxy.example"), invalid_url_error_fragments),
        (
            config_with_no_proxy_entry("http://me:hidden@proxy.example"),
            &["`outbound.no_proxy` cannot be a list with credentials"],
        ),
        (config_with_no_proxy_entry("10.0.0"), &["`outbound.no_proxy` cannot be"]),
        (config_with_no_proxy_entry("shop.example"), &["cluster.toml:4", "`outbound.proxy` is missing"]),
        (config_with_no_proxy_entry("shop.example:443"), &["`outbound.no_proxy` cannot be", "without ports"]),
        (config_with_no_proxy_entry("*.example"), &["`outbound.no_proxy` cannot be"]),
    ];
    assert_rejected(cases, &["hidden"]);
}

#[test]
fn proxy_is_optional_and_masked() {
    assert_eq!(find_setting(&config_report(VALID_CONFIG, &[]), "outbound.proxy")["value"], Value::Null);
    let env = [
        ("FLASHSALE__OUTBOUND__PROXY", "https://me:hidden@proxy.example:3128"),
        ("FLASHSALE__OUTBOUND__NO_PROXY", ".example, 10.0.0.0/8, ::1"),
    ];
    let report = config_report(VALID_CONFIG, &env);
    let proxy = find_setting(&report, "outbound.proxy");
    assert_eq!((&proxy["value"], &proxy["scope"]), (&json!("(secret)"), &json!("node")));
    assert_eq!(find_setting(&report, "outbound.no_proxy")["value"], json!([".example", "10.0.0.0/8", "::1"]));
    assert!(
        !report.to_string().contains("hidden")
            && !run_config_check(VALID_CONFIG, &env).stdout.contains("hidden")
    );
}
