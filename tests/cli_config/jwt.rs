//! Tests the settings for verifying buyer JWTs.

use super::*;

fn jwt(settings: &str) -> String {
    with("\"open\"", &format!("\"jwt\"\n[auth.jwt]\n{settings}"))
}

#[test]
fn what_buyers_tokens_are_judged_by_is_checked() {
    let dir = tempfile::tempdir().expect("create temp dir");
    let key = |name: &str, content: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, content).expect("write file");
        format!("keys = \"{}\"", text(&path))
    };
    let secret = "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LXNlY3JldA";
    let jwks = format!("{{\"keys\": [{{\"kty\": \"oct\", \"k\": \"{secret}\"}}]}}");
    let short = jwks.replace(secret, "c2VjcmV0");
    let cases: &[(String, &[&str])] = &[
        (jwt(""), &["cluster.toml:4", "`auth.jwt.keys` or `auth.jwt.secrets`"]),
        (jwt("keys = \"none.json\""), &["cluster.toml:6", "`auth.jwt.keys`", "none.json: cannot be read"]),
        (jwt(&key("empty", "")), &["cluster.toml:6", "neither a JWKS", "-----BEGIN PUBLIC KEY-----"]),
        (jwt(&key("short", &short)), &["cluster.toml:6", "key number 1 is malformed"]),
        (jwt("secrets = [\"four\"]"), &["cluster.toml:6", "4 bytes", "at least 32", "openssl rand -hex 32"]),
        (jwt("issuers = [\"\"]\nsecrets = [\"four\"]"), &["cluster.toml:7", "4 bytes"]),
        (
            jwt(&format!("issuers = \"id.example\"\n{}", key("good", &jwks))),
            &["cluster.toml:6", "`auth.jwt.issuers` cannot be \"id.example\"", "a list"],
        ),
        (jwt("leeway = \"1h\"\nsecrets = []"), &["cluster.toml:4", "`auth.jwt.keys`"]),
        (jwt(&format!("leeway = \"1h\"\n{}", key("good", &jwks))), &["cluster.toml:6", "\"0s\" to \"5m\""]),
        (jwt("key = \"a\""), &["nearest is `auth.jwt.keys`"]),
    ];
    for (content, words) in cases {
        let run = check(content, &[]);
        assert_misuse(&run, words);
        assert!(!run.stderr.contains("c2VjcmV0") && !run.stderr.contains("four"), "{}", run.stderr);
    }
    let good = jwt(&format!(
        "{}\nsecrets = [\"{secret}\"]\nissuers = [\"https://id.example/\"]",
        key("good", &jwks)
    ));
    let run = check(&good, &[]);
    assert_eq!(run.status, 0, "{}", run.stderr);
    assert!(run.stdout.contains("[https://id.example/]") && !run.stdout.contains(secret), "{}", run.stdout);
    assert!(run.stdout.contains("warning: `auth.jwt.audiences` is empty"), "{}", run.stdout);
    let run = check(&good, &[("FLASHSALE__AUTH__JWT__AUDIENCES", "web, app")]);
    assert!(run.stdout.contains("[web, app]") && !run.stdout.contains("warning"), "{}", run.stdout);
}
