//! Tests the `[draw]` settings, which select the randomness beacon that decides draws (lotteries).

use super::*;

#[test]
fn invalid_beacon_settings_are_rejected() {
    let urls = |url: &str| config_with_section("[draw]", &format!("beacon_urls = [\"{url}\"]"));
    let chain = |file: &str| config_with_section("[draw]", &format!("chain_file = \"{file}\""));
    let invalid_url: &[&str] = &["cluster.toml:4", "`draw.beacon_urls` cannot be", "http:// or https://"];
    let cases: &[(String, &[&str])] = &[
        (urls("api.drand.sh"), invalid_url),
        (urls("ftp://relay.example"), invalid_url),
        (urls("https://relay.example/?round=1"), invalid_url),
        (urls("https://me:hidden@relay.example"), invalid_url),
        (chain("missing.json"), &["cluster.toml:4", "`draw.chain_file`", "missing.json", "/info"]),
        (chain("cluster.toml"), &["`draw.chain_file`", "not a drand chain description"]),
    ];
    assert_rejected(cases, &["hidden"]);
}

#[test]
fn beacon_urls_have_a_default_only_for_the_default_beacon() {
    let urls = |env: &[(&str, &str)]| {
        find_setting(&config_report(VALID_CONFIG, env), "draw.beacon_urls")["value"].clone()
    };
    assert_eq!(urls(&[]), json!(::draw::DEFAULT_RELAYS.map(|url| format!("{url}/"))));
    let no_urls = ("FLASHSALE__DRAW__BEACON_URLS", "");
    assert_eq!(urls(&[no_urls]), json!([]));

    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, ::draw::LocalBeacon::new([1; 32], 1, 1).to_info_json()).expect("file is written");
    let chain = ("FLASHSALE__DRAW__CHAIN_FILE", file.path().to_str().expect("a UTF-8 path"));
    let refused = run_config_check(VALID_CONFIG, &[chain]);
    assert!(refused.stderr.contains("`draw.beacon_urls` is missing"), "{}", refused.stderr);
    assert_eq!(
        find_setting(&config_report(VALID_CONFIG, &[chain, no_urls]), "draw.chain_file")["scope"],
        "cluster"
    );
}
