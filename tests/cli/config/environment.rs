//! Tests that environment variables override the settings in the configuration file.

use super::*;

#[test]
fn environment_overrides_file() {
    let env = [
        ("FLASHSALE__NODE__1__HTTP__LISTEN", "127.0.0.1:8090"),
        ("FLASHSALE__CLUSTER__SHARDS", "5"),
        ("FLASHSALE__AUTH__TOKENS__ADMIN", "env:TOKEN, the-second-token-of-all"),
        ("TOKEN", "the-first-token-of-all"),
    ];
    let report = config_report(VALID_CONFIG, &env);
    let setting = |key| find_setting(&report, key);
    assert_eq!((&report["ok"], &report["warnings"]), (&true.into(), &json!([])));
    assert_eq!(setting("cluster.shards")["value"], 5);
    assert_eq!(setting("cluster.insecure")["value"], false);
    assert_eq!(setting("cluster.heartbeat")["value"], "100ms");
    assert_eq!(setting("node.1.admin.listen")["value"], Value::Null);
    assert_eq!(setting("auth.tokens.viewer")["value"], json!([]));
    assert_eq!(setting("cluster.shards")["from"], "FLASHSALE__CLUSTER__SHARDS");
    assert_eq!(setting("cluster.shards")["scope"], "cluster");
    assert_eq!(setting("node.1.http.advertise")["value"], "127.0.0.1:8090");
    assert_eq!(setting("node.1.http.advertise")["from"], "default");
    assert_eq!(setting("node.1.http.advertise")["scope"], "node");
    assert_eq!(setting("auth.tokens.admin")["value"], json!(["env:TOKEN", "(secret)"]));
    assert!(!report.to_string().contains("first-token") && !report.to_string().contains("second-token"));
}

#[test]
fn invalid_overrides_are_reported() {
    let cases: &[(&str, &str, &[&str])] = &[
        ("FLASHSALE__CLUSTER__SHRADS", "5", &["FLASHSALE__CLUSTER__SHRADS", "`cluster.shards`"]),
        ("FLASHSALE__CLUSTER__SHARDS", "many", &["FLASHSALE__CLUSTER__SHARDS", "\"many\"", "1 to 4096"]),
        ("FLASHSALE__CLUSTER__INSECURE", "yes", &["true or false"]),
        ("FLASHSALE__NODE__4__HTTP__LISTEN", "127.0.0.1:1", &["FLASHSALE__NODE__4", "1, 2, 3"]),
        ("FLASHSALE__PAYMENT__ACCOUNT__US__RETIRED", "true", &["[[payment.account]]", "none"]),
        ("FLASHSALE__NODE__1__HTTP__LISTEN", "here", &["FLASHSALE__NODE__1", "\"here\"", "an IP address"]),
    ];
    for (name, value, expected) in cases {
        assert_usage_error(&run_config_check(VALID_CONFIG, &[(name, value)]), expected);
    }
}
