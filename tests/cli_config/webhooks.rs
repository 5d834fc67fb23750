//! Tests the `[[webhook]]` settings.

use super::*;

const KEY: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// Returns a configuration with `settings` in a `[[webhook]]` section that starts on line 3.
fn webhook(settings: &str) -> String {
    with("[auth]", &format!("[[webhook]]\n{settings}\n[auth]"))
}

#[test]
fn what_a_webhook_gets_wrong_is_named() {
    let one = |name: &str, url: &str, key: &str| {
        format!("name = \"{name}\"\nurl = \"{url}\"\nsecrets = [\"{key}\"]")
    };
    let url = "https://shop.example/events";
    let many: String =
        (0..16).map(|number| format!("[[webhook]]\n{}\n", one(&format!("n{number}"), url, KEY))).collect();
    let cases: &[(String, &[&str])] = &[
        (with("[auth]", "[webhook]\n[auth]"), &["cluster.toml:3", "[[webhook]] sections"]),
        (webhook("url = \"a\""), &["cluster.toml:3", "`webhook.name` is missing", "a-z 0-9 _ -"]),
        (webhook("name = \"books\""), &["`webhook.books.url` is missing", "https://"]),
        (webhook(&one(&"n".repeat(49), url, KEY)), &["cluster.toml:4", "1 to 48 characters"]),
        (webhook(&one("books", "shop.example", KEY)), &["cluster.toml:5", "`webhook.books.url` cannot be"]),
        (webhook(&one("books", "ftp://shop.example/", KEY)), &["cluster.toml:5", "http:// URL"]),
        (
            webhook(&one("books", "https://me:hidden@shop.example/", KEY)),
            &["cluster.toml:5", "a URL with credentials"],
        ),
        (
            webhook(&one("books", url, "hidden")),
            &["cluster.toml:6", "invalid signing key", "openssl rand -base64 32"],
        ),
        (
            webhook("name = \"books\"\nurl = \"http://a/\"\nsecrets = []"),
            &["cluster.toml:6", "an empty list"],
        ),
        (
            webhook(&format!("{}\nevents = [\"sale\"]", one("books", url, KEY))),
            &["cluster.toml:7", "[\"sale\"]", "\"refund\""],
        ),
        (with("[auth]", &format!("{many}[auth]")), &["16 [[webhook]] sections", "at most 15"]),
    ];
    for (content, words) in cases {
        let run = check(content, &[]);
        assert_misuse(&run, words);
        assert!(!run.stderr.contains("hidden") && !run.stderr.contains(KEY), "{}", run.stderr);
    }
    let good = webhook(&format!("{}\nevents = [\"order\"]", one("books", url, KEY)));
    let run = check(&good, &[("FLASHSALE__WEBHOOK__BOOKS__URL", "http://127.0.0.1:3000/")]);
    assert_eq!(run.status, 0, "{}", run.stderr);
    assert!(
        run.stdout.contains("http://127.0.0.1:3000/") && run.stdout.contains("[order]"),
        "{}",
        run.stdout
    );
    assert!(!run.stdout.contains(KEY), "{}", run.stdout);
}
