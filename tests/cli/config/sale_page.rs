//! Tests the validation of the `[shop]` configuration section, which sets up the sale page for buyers.

use super::*;

const CAPTCHA_SECTION_PREFIX: &str = "[limits.verifier]\nsite_key = \"k\"\nsecret = \"s\"\nurl = ";

#[test]
fn invalid_shop_settings_are_rejected() {
    let shop_config = |line: &str| config_with_section("[shop]", line);
    let invalid_color_error: &[&str] = &["cluster.toml:4", "`shop.color` cannot be", "like \"#0a7d55\""];
    let cases: &[(String, &[&str])] = &[
        (shop_config("color = \"teal\""), invalid_color_error),
        (shop_config("color = \"#12345678\""), invalid_color_error),
        (shop_config("color = \"rgb(1, 2, 256)\""), invalid_color_error),
        (shop_config("login_url = \"javascript:alert(1)\""), &["`shop.login_url`", "https:// or http://"]),
        (shop_config("logo_url = \"shop.example/logo.png\""), &["`shop.logo_url`", "https:// or http://"]),
        (
            shop_config("checkout_url = \"https://me:hidden@shop.example\""),
            &["`shop.checkout_url`", "credentials"],
        ),
        (shop_config("groups = [\"shoe.42\"]"), &["`shop.groups`", "before the first dot"]),
        (shop_config("groups = []"), &["`shop.groups`", "one or more"]),
        (
            shop_config("enabled = true\ncontact = \"none\"\nstripe_receipts = true"),
            &["`shop.stripe_receipts`", "set `shop.contact`"],
        ),
        (shop_config("contact = \"phone\""), &["`shop.contact`", "\"shipping\", \"email\" or \"none\""]),
        (
            shop_config("enabled = true").replace("\"open\"", "\"service\""),
            &["cluster.toml:4", "a browser cannot buy", "\"jwt\""],
        ),
        (shop_config("enabled = true\ncaptcha = \"hcaptcha\""), &["`limits.verifier.url` is missing"]),
        (
            shop_config(&format!(
                "enabled = true\n{CAPTCHA_SECTION_PREFIX}\"https://captcha.example/siteverify\""
            )),
            &["`shop.captcha` is missing", "\"turnstile\""],
        ),
    ];
    assert_rejected(cases, &["hidden"]);
}

#[test]
fn common_color_notations_and_captcha_urls_are_accepted() {
    for (color, captcha_url) in [
        ("#0A7D55", "https://challenges.cloudflare.com/turnstile/v0/siteverify"),
        ("0a7d55", "https://api.hcaptcha.com/siteverify"),
        (" RGB(10, 125, 85) ", "https://www.google.com/recaptcha/api/siteverify"),
    ] {
        let lines = format!("enabled = true\ncolor = \"{color}\"\n{CAPTCHA_SECTION_PREFIX}\"{captcha_url}\"");
        let report = config_report(&config_with_section("[shop]", &lines), &[]);
        assert_eq!(find_setting(&report, "shop.color")["scope"], "cluster");
        assert!(report["warnings"].to_string().contains("could use an operator's session"), "{report}");
    }
}
