//! Tests of the `flashsale order` command against a real cluster.

use std::collections::BTreeMap;
use std::future::ready;
use std::process::{Output, Stdio};

use cluster::{ApiRequest, Cluster, ClusterSettings, Product, wait_until_some};
use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;

use super::TIMEOUT;
use super::cli_runner::{cli_command, run_cli};
use super::recorded_call::{RecordedCall, json_array, json_str, record_get};
use super::sample_sale::{WebhookReceiver, await_subscription};
use super::upgrade::wait_for_state_machine_upgrade;

type CsvRow = BTreeMap<String, String>;

const PRODUCT_IDS_AND_SKUS: [(&str, &str); 3] =
    [("shirt.m", "Größe-M"), ("shirt.l", "-L"), ("cap", "Cap, \"red\"")];
const HOSTILE_TEXT: &str = "Main St 1\nfloor\u{202e} 2\u{1b}[2J\u{9b}";

async fn add_products(cluster: &Cluster) {
    wait_for_state_machine_upgrade(cluster).await;
    for (id, sku) in PRODUCT_IDS_AND_SKUS {
        let mut body = Product::new(id, 1_000).to_json();
        body["sku"] = json!(sku);
        RecordedCall::record(
            &cluster.api,
            1,
            ApiRequest::new(Method::PUT, format!("/v1/products/{id}")).body(body),
        )
        .await;
    }
}

/// Reserves one unit, confirms its payment and returns the order's id.
async fn buy(cluster: &Cluster, product: &str, buyer: &str, metadata: Value) -> String {
    let body = json!({"quantity": 1, "reference": format!("cart/{buyer}"), "metadata": metadata});
    let reserve = ApiRequest::post(format!("/v1/products/{product}/reservations"));
    let held = RecordedCall::record(&cluster.api, 1, reserve.buyer(buyer).idempotency_key("key").body(body))
        .await
        .response;
    let paid =
        RecordedCall::record(&cluster.api, 1, cluster::confirm_payment_request(json_str(&held["id"]), buyer))
            .await
            .response;
    json_str(&paid["order_id"]).to_owned()
}

fn parse_csv(csv: &[u8]) -> Vec<CsvRow> {
    csv::Reader::from_reader(csv).deserialize().collect::<Result<_, _>>().expect("valid CSV")
}

fn sorted_column(rows: &[CsvRow], column: &str) -> Vec<String> {
    let mut values: Vec<String> = rows.iter().map(|row| row[column].clone()).collect();
    values.sort();
    values
}

async fn export(cluster: &Cluster, args: &str) -> Vec<CsvRow> {
    parse_csv(run_cli(cluster, &format!("order export {args}")).await.as_bytes())
}

#[track_caller]
fn assert_fails(output: &Output, code: i32, message: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(code) && stderr.contains(message), "{}: {stderr}", output.status);
}

#[tokio::test]
async fn orders_are_exported_listed_and_shown() {
    let cluster = Cluster::start(ClusterSettings::light_load()).await;
    add_products(&cluster).await;
    assert_eq!(run_cli(&cluster, "order export").await.lines().count(), 1, "only the header");
    let metadata = json!({"street": HOSTILE_TEXT, "phone": "+49 30 1", "=key": "=1+1", "sku": "forged"});
    let id = buy(&cluster, "shirt.m", "ann", metadata.clone()).await;
    for _ in 0..2 {
        assert!(run_cli(&cluster, &format!("order refund {id} --amount 99")).await.contains("0.99 USD"));
    }
    buy(&cluster, "shirt.l", "@bob", json!({"street": "Elm St 2"})).await;
    buy(&cluster, "cap", "cat", json!({})).await;

    check_formats(&cluster, &id, &metadata).await;
    check_filters(&cluster).await;
    check_show(&cluster, &id, &metadata).await;
    check_errors(&cluster).await;
}

async fn check_formats(cluster: &Cluster, id: &str, metadata: &Value) {
    let all_rows = export(cluster, "").await;
    assert_eq!(sorted_column(&all_rows, "sku"), ["'-L", "Cap, \"red\"", "Größe-M"]);
    let row = all_rows.iter().find(|row| row["id"] == id).expect("the order is exported");
    for (column, value) in [
        ("status", "partially_refunded"),
        ("product_id", "shirt.m"),
        ("quantity", "1"),
        ("amount", "10.00"),
        ("refunded_amount", "1.98"),
        ("currency", "USD"),
        ("reference", "cart/ann"),
        ("metadata.street", HOSTILE_TEXT),
        ("metadata.phone", "'+49 30 1"),
        ("metadata.=key", "'=1+1"),
    ] {
        assert_eq!(row[column], value, "{column}");
    }
    assert_eq!(&row["metadata"].parse::<Value>().expect("JSON"), metadata);

    let customized_csv =
        run_cli(cluster, "order export --metadata-keys zip,street --delimiter ; --bom").await;
    assert!(customized_csv.starts_with("\u{feff}\"id\";"), "{customized_csv}");
    assert!(
        customized_csv.contains("\"metadata\";\"metadata.zip\";\"metadata.street\";\"tax_rate\";"),
        "{customized_csv}"
    );

    let line = run_cli(cluster, "order export --format jsonl --product shirt.m").await;
    assert!(!line.contains(['\u{202e}', '\u{9b}']), "{line}");
    assert_eq!(
        line.parse::<Value>().expect("JSON"),
        record_get(&cluster.api, 1, &format!("/v1/orders/{id}")).await.response
    );
}

async fn check_filters(cluster: &Cluster) {
    for (filter, products) in [
        ("", &["cap", "shirt.l", "shirt.m"][..]),
        ("--group shirt", &["shirt.l", "shirt.m"]),
        ("--product cap", &["cap"]),
        ("--reference cart/ann", &["shirt.m"]),
        ("--buyer cat", &["cap"]),
        ("--group shirt --status confirmed", &["shirt.l"]),
    ] {
        assert_eq!(sorted_column(&export(cluster, filter).await, "product_id"), products, "{filter}");
        let list = run_cli(cluster, &format!("order list {filter}")).await;
        assert!(list.contains("10.00 USD"), "{list}");
        for (product, sku) in PRODUCT_IDS_AND_SKUS {
            assert_eq!(list.contains(sku), products.contains(&product), "{filter}: {list}");
        }
    }
    let (utc, local) = (export(cluster, "").await, export(cluster, "--timezone Asia/Tokyo").await);
    let created = |row: &CsvRow| row["created_at"].parse::<Timestamp>().expect("a time");
    assert!(utc.iter().map(created).eq(local.iter().map(created)));
    let since = local[1]["created_at"].strip_suffix("+09:00").expect("local time");
    let expected: Vec<CsvRow> =
        local.iter().filter(|row| created(row) >= created(&local[1])).cloned().collect();
    let recent = export(cluster, &format!("--timezone Asia/Tokyo --since {since}")).await;
    assert_eq!(sorted_column(&recent, "id"), sorted_column(&expected, "id"));
}

async fn check_show(cluster: &Cluster, id: &str, metadata: &Value) {
    let shown = run_cli(cluster, &format!("order show {id}")).await;
    for part in ["Größe-M", "cart/ann", "1.98 USD", r"Main St 1\nfloor\u202e 2\u001b[2J\u009b"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert_eq!(shown.matches("succeeded  0.99 USD").count(), 2, "{shown}");
    let json = run_cli(cluster, &format!("order show {id} --json")).await;
    assert!(!json.contains(['\u{202e}', '\u{9b}']), "{json}");
    let json: Value = json.parse().expect("JSON");
    assert_eq!((&json["metadata"], json_array(&json["refunds"]).len()), (metadata, 2));
}

async fn check_errors(cluster: &Cluster) {
    for (args, code, message) in [
        ("--product shrit.m", 1, "not_found"),
        ("--group shrit", 2, "has no products"),
        ("--group shirt --product cap", 2, "cannot be used with"),
        ("--since 2030-01-01", 2, "--timezone"),
        ("--json --bom", 2, "--format csv"),
    ] {
        let output =
            cli_command(cluster, &format!("order export {args}")).output().await.expect("the binary runs");
        assert_fails(&output, code, message);
        assert!(output.stdout.is_empty(), "{args}");
    }
    for args in ["order export", "order export --format jsonl"] {
        let full_device =
            std::fs::File::options().write(true).open("/dev/full").expect("Linux has /dev/full");
        let child = cli_command(cluster, args)
            .stdout(full_device)
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary runs");
        assert_fails(&child.wait_with_output().await.expect("it exits"), 1, "cannot write to stdout");
    }
}

#[tokio::test]
async fn webhook_receives_return_events_unless_its_filter_leaves_them_out() {
    for (filter, is_delivered) in [("", true), ("product,refund,dispute", false)] {
        let receiver = WebhookReceiver::start().await;
        let webhook_url = Some(receiver.url.clone());
        let mut cluster = Cluster::prepare(ClusterSettings { webhook_url, ..ClusterSettings::light_load() });
        cluster.set_env("FLASHSALE__WEBHOOK__SHOP__EVENTS", filter);
        cluster.start_all().await;
        await_subscription(&cluster, &receiver).await;
        add_products(&cluster).await;
        let id = buy(&cluster, "cap", "ann", json!({})).await;
        run_cli(&cluster, &format!("order return {id} --quantity 1")).await;
        // Events arrive in order. Once this later refund's event arrives, a missing return event must have
        // been filtered out.
        run_cli(&cluster, &format!("order refund {id}")).await;
        let events = wait_until_some("the refund is delivered", TIMEOUT, || {
            ready(Some(receiver.events().to_string()).filter(|events| events.contains(r#""type":"refund""#)))
        })
        .await;
        assert_eq!(events.contains(r#""type":"return""#), is_delivered, "{events}");
    }
}

#[tokio::test]
async fn export_includes_every_order_or_reports_failure() {
    let mut cluster = Cluster::prepare(ClusterSettings::default());
    let settings = [
        ("AUTH__TOKENS__VIEWER", "viewer-token-of-a-test"),
        ("LIMITS__UNLIMITED", ""),
        ("LIMITS__PER_IP", "4/s burst 1"),
    ];
    for (key, value) in settings {
        cluster.set_env(&format!("FLASHSALE__{key}"), value);
    }
    cluster.start_all().await;
    add_products(&cluster).await;
    let mut ids = vec![buy(&cluster, "cap", "first", json!({"gift": "yes"})).await];
    let bulky_metadata: Value = ["a", "b", "c"].into_iter().map(|key| (key, "x".repeat(500))).collect();
    let purchases = stream::iter(0..210).map(async |number: usize| {
        buy(&cluster, PRODUCT_IDS_AND_SKUS[number % 3].0, &format!("buyer-{number}"), bulky_metadata.clone())
            .await
    });
    ids.extend(purchases.buffer_unordered(32).collect::<Vec<_>>().await);
    ids.sort();

    let rate_limited_output =
        cli_command(&cluster, "order export").env("FLASHSALE_TOKEN", settings[0].1).output().await;
    let rate_limited_rows = parse_csv(&rate_limited_output.expect("the binary runs").stdout);
    assert_eq!(sorted_column(&rate_limited_rows, "id"), ids, "the export waits for the rate limit");
    assert!(
        rate_limited_rows.iter().any(|row| row["metadata.gift"] == "yes"),
        "a key on the last page gets a column"
    );

    let output_after_failover = export_while_killing(&mut cluster, &[1]).await;
    assert!(output_after_failover.status.success());
    assert_eq!(sorted_column(&parse_csv(&output_after_failover.stdout), "id"), ids);
    assert_fails(&export_while_killing(&mut cluster, &[2, 3]).await, 1, "the export is incomplete");
}

/// Kills `nodes` after an export has fetched its first page of orders, and before it requests the second. The
/// export blocks between the two, because the first page overfills its stdout pipe and this function drains
/// the pipe only after the kill.
async fn export_while_killing(cluster: &mut Cluster, nodes: &[u64]) -> Output {
    let mut export = cli_command(cluster, "order export");
    let mut child = export.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary runs");
    let first_byte = child.stdout.as_mut().expect("piped").read_u8().await.expect("the export starts");
    cluster.kill(nodes);
    let mut output = child.wait_with_output().await.expect("it exits");
    output.stdout.insert(0, first_byte);
    output
}
