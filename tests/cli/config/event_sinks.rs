//! Tests the `[[sink]]`, `[events]` and `[history]` settings.

use super::*;

const POSTGRES_SETTINGS: &str =
    "name = \"db\"\ntype = \"postgres\"\nurl = \"postgres://shop:hidden@127.0.0.1/shop\"";
const KAFKA_SETTINGS: &str = "name = \"bus\"\ntype = \"kafka\"\nbrokers = \"127.0.0.1:9092, 127.0.0.1:9093\"";
const WEBHOOK_SECTION: &str = "[[webhook]]\nname = \"db\"\nurl = \"http://127.0.0.1/\"
secrets = [\"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\"]";

/// Returns a configuration with a `[[sink]]` section that starts on line 3. `extra_lines` starts on line 7.
fn config_with_sink(settings: &str, extra_lines: &str) -> String {
    config_with_section("[[sink]]", &format!("{settings}\n{extra_lines}"))
}

#[test]
fn invalid_sinks_are_rejected_without_showing_secrets() {
    let postgres_config_replacing =
        |from: &str, to: &str| config_with_sink(&POSTGRES_SETTINGS.replacen(from, to, 1), "");
    let fourteen_sinks: String = (0..14)
        .map(|number| format!("[[sink]]\n{}\n", POSTGRES_SETTINGS.replace("db", &format!("n{number}"))))
        .collect();
    let cases: &[(String, &[&str])] = &[
        (config_with_section("[sink]", POSTGRES_SETTINGS), &["cluster.toml:3", "[[sink]] sections"]),
        (config_with_sink("name = \"db\"", ""), &["`sink.db.type` is missing", "\"postgres\" or \"kafka\""]),
        (
            postgres_config_replacing("\"postgres\"", "\"postgresql\""),
            &["cluster.toml:5", "\"postgresql\"", "\"postgres\" or"],
        ),
        (
            config_with_sink("name = \"db\"\ntype = \"postgres\"", ""),
            &["`sink.db.url` is missing", "postgres://"],
        ),
        (
            postgres_config_replacing("postgres://", "mysql://"),
            &["cluster.toml:6", "`sink.db.url`", "postgres://"],
        ),
        (postgres_config_replacing("postgres://", "env:postgres://"), &["cluster.toml:6", "`sink.db.url`"]),
        (
            config_with_sink(POSTGRES_SETTINGS, "tls = true"),
            &["cluster.toml:7", "`sink.db.tls` is a setting of kafka sinks"],
        ),
        (
            config_with_sink(KAFKA_SETTINGS, "url = \"hidden\""),
            &["cluster.toml:7", "is a setting of postgres sinks"],
        ),
        (
            config_with_sink(POSTGRES_SETTINGS, &format!("[[sink]]\n{POSTGRES_SETTINGS}")),
            &["cluster.toml:7", "sink db is defined twice"],
        ),
        (
            config_with_sink(POSTGRES_SETTINGS, WEBHOOK_SECTION),
            &["cluster.toml:4", "a [[sink]] and of a [[webhook]]"],
        ),
        (
            config_with_sink(KAFKA_SETTINGS, &format!("{fourteen_sinks}{WEBHOOK_SECTION}")),
            &["found 16", "at most 15"],
        ),
        (
            config_with_sink(POSTGRES_SETTINGS, &format!("{WEBHOOK_SECTION}\nbatch_size = 0")),
            &["cluster.toml:11", "1 to 10000"],
        ),
        (config_with_sink("name = \"bus\"\ntype = \"kafka\"", ""), &["`sink.bus.brokers` is missing"]),
        (
            config_with_sink(&KAFKA_SETTINGS.replacen("127", "me:hidden@127", 1), ""),
            &["cluster.toml:6", "HOST:PORT"],
        ),
        (
            config_with_sink(KAFKA_SETTINGS, "topics = [\"orders\"]"),
            &["cluster.toml:7", "{ order = \"orders\" }"],
        ),
        (
            config_with_sink(KAFKA_SETTINGS, "topics = { orders = \"a\" }"),
            &["cluster.toml:7", "unknown event type \"orders\""],
        ),
        (config_with_sink(KAFKA_SETTINGS, "topics = [\"order=a\", \"order = b\"]"), &["\"order\" twice"]),
        (
            config_with_sink(KAFKA_SETTINGS, "tls = false\nca = \"ca.crt\""),
            &["cluster.toml:8", "`tls` is false"],
        ),
        (config_with_sink(KAFKA_SETTINGS, "compression = \"zip\""), &["`sink.bus.compression`", "\"none\""]),
        (config_with_sink(KAFKA_SETTINGS, "certificate = \"a.crt\""), &["`sink.bus.key`", "private key"]),
        (
            config_with_sink(KAFKA_SETTINGS, "sasl_password = \"hidden\""),
            &["`sink.bus.sasl_mechanism` is missing", "SCRAM"],
        ),
        (config_with_sink(KAFKA_SETTINGS, "sasl_password = 987654"), &["cluster.toml:7", "the given value"]),
    ];
    assert_rejected(cases, &["hidden", "987654"]);
}

#[test]
fn postgres_url_is_hidden_whether_from_file_or_environment() {
    let report = config_report(&config_with_sink(POSTGRES_SETTINGS, ""), &[]);
    assert_eq!(find_setting(&report, "sink.db.url")["value"], "(secret)");
    assert_eq!(find_setting(&report, "sink.db.url")["scope"], "cluster");
    assert!(
        !report.to_string().contains("sink.db.brokers"),
        "only the settings of the sink's type are listed"
    );
    let long_url = format!("host=127.0.0.1 user=shop password=hidden{}", "x".repeat(300));
    for env in [
        &[("FLASHSALE__SINK__DB__URL", long_url.as_str())][..],
        &[("FLASHSALE__SINK__DB__URL", "env:URL"), ("URL", &long_url)],
    ] {
        let overridden = config_report(&config_with_sink(POSTGRES_SETTINGS, ""), env);
        assert_eq!(find_setting(&overridden, "sink.db.url")["from"], "FLASHSALE__SINK__DB__URL");
        assert!(!overridden.to_string().contains("hidden"), "{overridden}");
    }
}

#[test]
fn kafka_sink_is_accepted_only_with_the_kafka_feature() {
    let sasl = "sasl_mechanism = \"plain\"\nsasl_username = \"shop\"\nsasl_password = \"hidden words\"";
    let content = config_with_sink(KAFKA_SETTINGS, &format!("{sasl}\n[sink.topics]\norder = \"orders\""));
    if !cfg!(feature = "kafka") {
        return assert_rejected(&[(content, &["cluster.toml:5", "--features kafka"])], &["hidden"]);
    }
    let plaintext_report = config_report(&content, &[]);
    assert_eq!(
        find_setting(&plaintext_report, "sink.bus.brokers")["value"],
        json!(["127.0.0.1:9092", "127.0.0.1:9093"])
    );
    assert_eq!(find_setting(&plaintext_report, "sink.bus.topics")["value"], json!(["order=orders"]));
    assert!(!plaintext_report.to_string().contains("hidden"));
    let tls_report = config_report(&content, &[("FLASHSALE__SINK__BUS__CA", "ca.crt")]);
    assert_eq!(
        (&find_setting(&tls_report, "sink.bus.tls")["value"], &tls_report["warnings"]),
        (&json!(true), &json!([]))
    );
}

#[test]
fn size_and_duration_settings_require_units() {
    let setting_value = |key: &str, env: &[(&str, &str)]| {
        find_setting(&config_report(VALID_CONFIG, env), key)["value"].clone()
    };
    assert_eq!(setting_value("events.retention", &[]), "7d");
    assert_eq!(setting_value("events.retention", &[("FLASHSALE__CLUSTER__KEEP_EVENTS", "false")]), "0s");
    assert_eq!(setting_value("events.retention_bytes", &[]), 10_u64 << 30);
    assert_eq!(
        setting_value("limits.memory_bytes", &[("FLASHSALE__LIMITS__MEMORY_BYTES", "1.5 GB")]),
        1_500_000_000
    );
    assert_eq!(
        setting_value("history.archive_after", &[("FLASHSALE__HISTORY__ARCHIVE_AFTER", "off")]),
        "off"
    );
    let config_text =
        config_with_section("[events]", "retention = \"2 weeks\"\nretention_bytes = \"512MiB\"");
    assert_eq!(find_setting(&config_report(&config_text, &[]), "events.retention_bytes")["value"], 512 << 20);
    let cases: &[(String, &[&str])] = &[
        (config_with_section("[events]", "retention = 7"), &["cluster.toml:4", "cannot be 7", "like \"7d\""]),
        (config_with_section("[events]", "retention_bytes = 10"), &["cannot be 10", "like \"10GiB\""]),
        (
            config_with_section("[events]", "retention_bytes = \"10 Gbit\""),
            &["cannot be \"10 Gbit\"", "like \"10GiB\""],
        ),
        (config_with_section("[history]", "archive_after = \"never\""), &["cluster.toml:4", "or \"off\""]),
        (config_with_limits("memory_bytes = 4096"), &["cannot be 4096", "0 to detect"]),
    ];
    assert_rejected(cases, &[]);
}
