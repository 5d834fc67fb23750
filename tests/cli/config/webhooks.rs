//! Tests the `[[webhook]]` settings.

use super::*;

const SIGNING_KEY: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// Returns a configuration with `settings` in a `[[webhook]]` section that starts on line 3.
fn config_with_webhook(settings: &str) -> String {
    config_with_section("[[webhook]]", settings)
}

#[test]
fn webhook_settings_are_validated() {
    let webhook_settings = |name: &str, url: &str, key: &str| {
        format!("name = \"{name}\"\nurl = \"{url}\"\nsecrets = [\"{key}\"]")
    };
    let url = "https://shop.example/events";
    let too_many_webhooks: String = (0..16)
        .map(|number| format!("[[webhook]]\n{}\n", webhook_settings(&format!("n{number}"), url, SIGNING_KEY)))
        .collect();
    let cases: &[(String, &[&str])] = &[
        (config_replacing("[auth]", "[webhook]\n[auth]"), &["cluster.toml:3", "[[webhook]] sections"]),
        (config_with_webhook("url = \"a\""), &["cluster.toml:3", "`webhook.name` is missing", "a-z 0-9 _ -"]),
        (config_with_webhook("name = \"books\""), &["`webhook.books.url` is missing", "https://"]),
        (
            config_with_webhook(&webhook_settings(&"n".repeat(49), url, SIGNING_KEY)),
            &["cluster.toml:4", "1 to 48 characters"],
        ),
        (
            config_with_webhook(&webhook_settings("books", "shop.example", SIGNING_KEY)),
            &["cluster.toml:5", "`webhook.books.url` cannot be"],
        ),
        (
            config_with_webhook(&webhook_settings("books", "ftp://shop.example/", SIGNING_KEY)),
            &["cluster.toml:5", "http:// URL"],
        ),
        (
            config_with_webhook(&webhook_settings("books", "https://me:hidden@shop.example/", SIGNING_KEY)),
            &["cluster.toml:5", "a URL with credentials"],
        ),
        (
            config_with_webhook(&webhook_settings("books", url, "hidden")),
            &["cluster.toml:6", "invalid signing key", "openssl rand -base64 32"],
        ),
        (
            config_with_webhook("name = \"books\"\nurl = \"http://a/\"\nsecrets = []"),
            &["cluster.toml:6", "an empty list"],
        ),
        (
            config_with_webhook(&format!(
                "{}\nevents = [\"sale\"]",
                webhook_settings("books", url, SIGNING_KEY)
            )),
            &["cluster.toml:7", "[\"sale\"]", "\"refund\"", "\"draw_win\", \"draw_loss\""],
        ),
        (
            config_replacing("[auth]", &format!("{too_many_webhooks}[auth]")),
            &["16 [[webhook]] sections", "at most 15"],
        ),
    ];
    assert_rejected(cases, &["hidden", SIGNING_KEY]);
    let valid_config = config_with_webhook(&format!(
        "{}\nevents = [\"order\", \"draw_win\"]",
        webhook_settings("books", url, SIGNING_KEY)
    ));
    let run =
        run_config_check(&valid_config, &[("FLASHSALE__WEBHOOK__BOOKS__URL", "http://127.0.0.1:3000/")]);
    assert_eq!(run.status, 0, "{}", run.stderr);
    assert!(
        run.stdout.contains("http://127.0.0.1:3000/") && run.stdout.contains("[order, draw_win]"),
        "{}",
        run.stdout
    );
    assert!(!run.stdout.contains(SIGNING_KEY), "{}", run.stdout);
}
