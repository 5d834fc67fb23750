//! Tests the validation of the `[shop]` configuration section, which sets up the sale page for buyers.

use super::*;

const CAPTCHA_SECTION_PREFIX: &str = "[limits.verifier]\nsite_key = \"k\"\nsecret = \"s\"\nurl = ";

#[test]
fn invalid_shop_settings_are_rejected() {
    let shop = |line: &str| config_with_section("[shop]", line);
    let invalid_color: &[&str] = &["cluster.toml:4", "`shop.color` cannot be", "like \"#0a7d55\""];
    let cases: &[(String, &[&str])] = &[
        (shop("color = \"teal\""), invalid_color),
        (shop("color = \"#12345678\""), invalid_color),
        (shop("color = \"rgb(1, 2, 256)\""), invalid_color),
        (shop("login_url = \"javascript:alert(1)\""), &["`shop.login_url`", "https:// or http://"]),
        (shop("logo_url = \"shop.example/logo.png\""), &["`shop.logo_url`", "https:// or http://"]),
        (shop("checkout_url = \"https://me:hidden@shop.example\""), &["`shop.checkout_url`", "credentials"]),
        (shop("groups = [\"shoe.42\"]"), &["`shop.groups`", "before the first dot"]),
        (shop("groups = []"), &["`shop.groups`", "one or more"]),
        (shop("contact = \"phone\""), &["`shop.contact`", "\"shipping\", \"email\" or \"none\""]),
        (
            shop("enabled = true").replace("\"open\"", "\"service\""),
            &["cluster.toml:4", "a browser cannot buy", "\"jwt\""],
        ),
        (shop("enabled = true\ncaptcha = \"hcaptcha\""), &["`limits.verifier.url` is missing"]),
        (
            shop(&format!("enabled = true\n{CAPTCHA_SECTION_PREFIX}\"https://captcha.example/siteverify\"")),
            &["`shop.captcha` is missing", "\"turnstile\""],
        ),
    ];
    assert_rejected(cases, &["hidden"]);
}

#[test]
fn common_color_notations_and_captcha_urls_are_accepted() {
    for (color, verifier) in [
        ("#0A7D55", "https://challenges.cloudflare.com/turnstile/v0/siteverify"),
        ("0a7d55", "https://api.hcaptcha.com/siteverify"),
        (" RGB(10, 125, 85) ", "https://www.google.com/recaptcha/api/siteverify"),
    ] {
        let lines = format!("enabled = true\ncolor = \"{color}\"\n{CAPTCHA_SECTION_PREFIX}\"{verifier}\"");
        let report = config_report(&config_with_section("[shop]", &lines), &[]);
        assert_eq!(find_setting(&report, "shop.color")["scope"], "cluster");
        assert!(report["warnings"].to_string().contains("could use an operator's session"), "{report}");
    }
}
