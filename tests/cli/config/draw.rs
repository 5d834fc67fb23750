//! Tests the `[draw]` settings, which select the randomness beacon that decides draws.

use super::*;

#[test]
fn invalid_beacon_settings_are_rejected() {
    let config_with_beacon_url =
        |url: &str| config_with_section("[draw]", &format!("beacon_urls = [\"{url}\"]"));
    let config_with_chain_file =
        |file: &str| config_with_section("[draw]", &format!("chain_file = \"{file}\""));
    let invalid_url_fragments: &[&str] =
        &["cluster.toml:4", "`draw.beacon_urls` cannot be", "http:// or https://"];
    let cases: &[(String, &[&str])] = &[
        (config_with_beacon_url("api.drand.sh"), invalid_url_fragments),
        (config_with_beacon_url("ftp://relay.example"), invalid_url_fragments),
        (config_with_beacon_url("https://relay.example/?round=1"), invalid_url_fragments),
        (config_with_beacon_url("https://me:hidden@relay.example"), invalid_url_fragments),
        (
            config_with_chain_file("missing.json"),
            &["cluster.toml:4", "`draw.chain_file`", "missing.json", "/info"],
        ),
        (config_with_chain_file("cluster.toml"), &["`draw.chain_file`", "not a drand chain description"]),
    ];
    assert_rejected(cases, &["hidden"]);
}

#[test]
fn beacon_urls_have_a_default_only_for_the_default_beacon() {
    let effective_beacon_urls = |env: &[(&str, &str)]| {
        find_setting(&config_report(VALID_CONFIG, env), "draw.beacon_urls")["value"].clone()
    };
    assert_eq!(effective_beacon_urls(&[]), json!(::draw::DEFAULT_RELAYS.map(|url| format!("{url}/"))));
    let no_urls_env_var = ("FLASHSALE__DRAW__BEACON_URLS", "");
    assert_eq!(effective_beacon_urls(&[no_urls_env_var]), json!([]));

    let chain_file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&chain_file, ::draw::LocalRandomnessBeacon::new([1; 32], 1, 1).to_info_json())
        .expect("file is written");
    let chain_file_env_var =
        ("FLASHSALE__DRAW__CHAIN_FILE", chain_file.path().to_str().expect("a UTF-8 path"));
    let refused_run = run_config_check(VALID_CONFIG, &[chain_file_env_var]);
    assert!(refused_run.stderr.contains("`draw.beacon_urls` is missing"), "{}", refused_run.stderr);
    assert_eq!(
        find_setting(&config_report(VALID_CONFIG, &[chain_file_env_var, no_urls_env_var]), "draw.chain_file")
            ["scope"],
        "cluster"
    );
}
