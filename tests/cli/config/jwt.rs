//! Tests the settings for verifying buyer JWTs.

use super::*;

const PROVIDER: &str = "discovery_url = \"https://id.example\"\nclient_id = \"shop\"";

fn config_with_jwt(settings: &str) -> String {
    config_replacing("\"open\"", &format!("\"jwt\"\n[auth.jwt]\n{settings}"))
}

#[test]
fn jwt_settings_are_validated() {
    let dir = tempfile::tempdir().expect("create temp dir");
    let keys_setting = |name: &str, content: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, content).expect("write file");
        format!("keys = \"{}\"", path_str(&path))
    };
    let secret = "c2VjcmV0LXNlY3JldC1zZWNyZXQtc2VjcmV0LXNlY3JldA";
    let jwks = format!("{{\"keys\": [{{\"kty\": \"oct\", \"k\": \"{secret}\"}}]}}");
    let short_key_jwks = jwks.replace(secret, "c2VjcmV0");
    let cases: &[(String, &[&str])] = &[
        (config_with_jwt(""), &["cluster.toml:4", "`auth.jwt.keys` or `auth.jwt.secrets`"]),
        (
            config_with_jwt("keys = \"none.json\""),
            &["cluster.toml:6", "`auth.jwt.keys`", "none.json: cannot be read"],
        ),
        (
            config_with_jwt(&keys_setting("empty", "")),
            &["cluster.toml:6", "neither a JWKS", "-----BEGIN PUBLIC KEY-----"],
        ),
        (
            config_with_jwt(&keys_setting("short", &short_key_jwks)),
            &["cluster.toml:6", "key number 1 is malformed"],
        ),
        (
            config_with_jwt("secrets = [\"four\"]"),
            &["cluster.toml:6", "4 bytes", "at least 32", "openssl rand -hex 32"],
        ),
        (config_with_jwt("issuers = [\"\"]\nsecrets = [\"four\"]"), &["cluster.toml:7", "4 bytes"]),
        (
            config_with_jwt(&format!("issuers = \"id.example\"\n{}", keys_setting("good", &jwks))),
            &["cluster.toml:6", "`auth.jwt.issuers` cannot be \"id.example\"", "a list"],
        ),
        (config_with_jwt("leeway = \"1h\"\nsecrets = []"), &["cluster.toml:4", "`auth.jwt.keys`"]),
        (
            config_with_jwt(&format!("leeway = \"1h\"\n{}", keys_setting("good", &jwks))),
            &["cluster.toml:6", "\"0s\" to \"5m\""],
        ),
        (config_with_jwt("key = \"a\""), &["nearest is `auth.jwt.keys`"]),
    ];
    assert_rejected(cases, &["c2VjcmV0", "four"]);
    let valid = config_with_jwt(&format!(
        "{}\nsecrets = [\"{secret}\"]\nissuers = [\"https://id.example/\"]",
        keys_setting("good", &jwks)
    ));
    let run = run_config_check(&valid, &[]);
    assert!(run.status != 0 && run.stderr.contains("`auth.jwt.audiences` is missing"), "{}", run.stderr);
    let run = run_config_check(&valid.replace("issuers =", "audiences = []\nissuers ="), &[]);
    assert_eq!(run.status, 0, "{}", run.stderr);
    assert!(run.stdout.contains("[https://id.example/]") && !run.stdout.contains(secret), "{}", run.stdout);
    let run = run_config_check(&valid, &[("FLASHSALE__AUTH__JWT__AUDIENCES", "web, app")]);
    assert!(run.stdout.contains("[web, app]") && !run.stdout.contains("warning"), "{}", run.stdout);
}

#[test]
fn identity_provider_settings_are_validated() {
    let cases: &[(String, &[&str])] = &[
        (config_with_jwt("keys = \"https://id.example/keys\""), &["use `auth.jwt.keys_url`"]),
        (
            config_with_jwt("keys_url = \"http://id.example/keys\""),
            &["cluster.toml:6", "http:// only on loopback"],
        ),
        (config_with_jwt("keys_url = \"https://me:hidden@id.example/keys\""), &["without credentials"]),
        (
            config_with_jwt("keys_url = \"https://id.example/keys\"\naudiences = []"),
            &["requires `auth.jwt.issuers` or"],
        ),
        (config_with_jwt("discovery_url = \"id.example\""), &["`auth.jwt.discovery_url`", "https:// URL"]),
        (
            config_with_jwt("discovery_url = \"https://id.example/.well-known/jwks.json\""),
            &["discovery document"],
        ),
        (config_with_jwt("discovery_url = \"https://id.example\"\nkeys = \"a\""), &["only one of"]),
        (
            config_with_jwt(
                "discovery_url = \"https://id.example\"\nrequired_claims = [\"is_anonymous: false\"]",
            ),
            &["cluster.toml:7", "\"is_anonymous: false\"", "NAME != VALUE"],
        ),
        (config_with_jwt(&format!("{PROVIDER}\nbuyer_id = \"mail\"")), &["\"sub\" or \"email\""]),
        (
            config_with_jwt(&format!("{PROVIDER}\n[auth.email]\nenabled = true")),
            &["two buyers", "`auth.jwt.buyer_id` = \"email\""],
        ),
        (
            config_with_jwt(&format!("{PROVIDER}\nca = \"cluster.toml\"")),
            &["`auth.jwt.ca`", "no PEM certificate"],
        ),
        (
            config_with_jwt(&format!("{PROVIDER}\n[shop]\nlogin_url = \"https://shop.example/login\"")),
            &["remove `shop.login_url` or `auth.jwt.client_id`"],
        ),
        (config_with_jwt(&PROVIDER.replace("discovery_url", "keys_url")), &["`auth.jwt.discovery_url`"]),
    ];
    assert_rejected(cases, &["hidden"]);
}

#[test]
fn documented_identity_provider_settings_are_valid() {
    let examples = include_str!("../../../docs/integrate/identity.md").split("```toml\n[auth.jwt]\n").skip(1);
    let examples: Vec<_> = examples.filter_map(|text| text.split("```").next()).collect();
    assert_eq!(examples.len(), 6);
    for example in examples {
        assert_eq!(config_report(&config_with_jwt(example), &[])["warnings"], json!([]), "{example}");
    }
}
