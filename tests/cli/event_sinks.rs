//! Tests `flashsale sink` and `flashsale buyer erase` against a real node. A sink is an external system, such
//! as a PostgreSQL database, to which the node writes events.

use std::io::Write;
use std::net::TcpListener;
use std::time::Duration;

use cluster::{ApiRequest, Cluster, ClusterSettings, Product, wait_until};
use reqwest::Method;
use serde_json::json;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Starts a node with the webhook `shop` and the sink `reports`. Both point at the returned listener, which
/// never responds.
async fn start_with_sinks() -> (Cluster, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("bind a free port");
    let address = listener.local_addr().expect("local address");
    let webhook_url = Some(format!("http://{address}/"));
    let mut cluster = Cluster::prepare(ClusterSettings {
        storage_node_count: 1,
        webhook_url,
        ..ClusterSettings::light_load()
    });
    let mut file = std::fs::File::options().append(true).open(cluster.config_path()).expect("open file");
    let url = format!("postgres://shop:hidden@{address}/shop");
    writeln!(file, "\n[[sink]]\nname = \"reports\"\ntype = \"postgres\"\nurl = \"{url}\"")
        .expect("write file");
    cluster.start_all().await;
    (cluster, listener)
}

#[tokio::test]
async fn sink_replay_changes_the_lag_that_sink_status_shows() {
    let (cluster, _listener) = start_with_sinks().await;
    let run_cli = async |line: &str| cluster.run_cli(&[1], line).await;
    let webhook_lag = async || {
        let status = run_cli("sink status --json").await.json();
        let sinks = status["sinks"].as_array().expect("JSON array");
        sinks.iter().find(|sink| sink["name"] == "shop").expect("the webhook")["lag_events"].clone()
    };
    // Retry, because a replay fails until every shard has registered the webhook.
    wait_until("a replay succeeds", TIMEOUT, || async {
        run_cli("sink replay shop --from now").await.status == 0
    })
    .await;
    cluster.api.put_product(&Product::new("shoe", 10)).await;
    assert_eq!(webhook_lag().await, 1);
    for (from, event_count) in [("now", 0), ("1h-ago", 1), ("now", 0), ("oldest", 1)] {
        let replay = run_cli(&format!("sink replay shop --json --from {from}")).await;
        assert_eq!(replay.json(), json!({ "name": "shop", "events": event_count }), "{from}");
        assert_eq!(webhook_lag().await, event_count);
    }
    let table = run_cli("sink status").await.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(table.contains("shop webhook delivering 1") && table.contains("reports postgres"), "{table}");
    assert!(!table.contains("hidden"), "{table}");
    run_cli("sink replay shpo --from now")
        .await
        .assert_one_line_error(1, &["sink shpo", "no webhook or sink"]);
    run_cli("sink replay shop --from 2999-01-01T00:00Z").await.assert_one_line_error(2, &["in the past"]);
}

#[tokio::test]
async fn sink_status_check_fails_while_delivery_fails() {
    let (cluster, listener) = start_with_sinks().await;
    drop(listener);
    let check = async || cluster.run_cli(&[1], "sink status --check --json").await;
    // The webhook has nothing to deliver.
    wait_until("only the sink fails", TIMEOUT, || async { check().await.stderr.contains("to reports is") })
        .await;
    let output = check().await;
    assert!(output.status == 1 && output.stdout.starts_with(r#"{"sinks":"#), "{}", output.stdout);
    cluster.run_cli(&[1], "sink status").await.assert_success();
}

#[tokio::test]
async fn rehearsal_does_not_write_to_sinks_unless_allowed() {
    let (cluster, _listener) = start_with_sinks().await;
    cluster.api.put_product(&Product::new("shoe", 10)).await;
    let command_line = "rehearse --product shoe --copy --rate 5 --duration 1";
    cluster.run_cli(&[1], command_line).await.assert_one_line_error(2, &["sinks (reports)", "--allow-sinks"]);
    let products = cluster.run_cli(&[1], "product list --json").await.json();
    assert_eq!(products["data"].as_array().map(Vec::len), Some(1), "no copy was created");
    cluster.run_cli(&[1], &format!("{command_line} --allow-sinks")).await.assert_success();
}

#[tokio::test]
async fn buyer_erase_accepts_unusual_ids_once_the_sale_has_ended() {
    let cluster =
        Cluster::start(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() }).await;
    let run_cli = async |line: &str| cluster.run_cli(&[1], line).await;
    cluster.api.put_product(&Product { payment_mode: "none", ..Product::new("shoe", 10) }).await;
    run_cli("sink status --check").await.assert_success();
    let buyers = ["..", "a/b?c#100%", "-x"];
    for buyer in buyers {
        let request =
            ApiRequest::new(Method::POST, "/v1/products/shoe/purchases").with_admin_token().buyer(buyer);
        let response =
            cluster.api.call(1, &request.idempotency_key("k").body(json!({ "quantity": 1 }))).await;
        assert!(response.is_success(), "{response:?}");
    }
    run_cli("buyer erase ..").await.assert_one_line_error(1, &["409", "running sale"]);
    run_cli("product archive shoe").await.assert_success();
    for buyer in buyers.into_iter().chain(["unknown"]) {
        let erased = run_cli(&format!("buyer erase --json -- {buyer}")).await;
        assert_eq!(erased.json(), json!({ "buyer_id": buyer, "erased": true }));
    }
    assert_eq!(run_cli("buyer erase ..").await.stdout, "buyer .. is erased\n");
    wait_until("the orders belong to the placeholder", TIMEOUT, || async {
        run_cli("order list --json --buyer [erased]").await.json()["data"].as_array().map(Vec::len) == Some(3)
    })
    .await;
}
