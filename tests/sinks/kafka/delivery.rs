//! Tests that a cluster's Kafka sink delivers every event despite a broker outage and a killed leader.

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::time::Duration;

use cluster::{
    ApiRequest, BuyerLoad, Cluster, ClusterSettings, LoadProfile, NODE_IDS, Product, ReservationRequest,
    confirm_payment_request, edit_reservation_request, refund_request, return_units_request, wait_until,
};
use serde_json::{Value, json};

use super::broker::Broker;
use super::consumer::Consumer;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The nodes' clocks start this far in the past, so that resetting them makes an order old enough to archive.
const TWO_DAYS_MS: i64 = 2 * 24 * 3_600_000;

/// Events grouped by CloudEvents type and Kafka message key, in order. Each event is paired with its
/// CloudEvents id.
type EventsByTypeAndKey = BTreeMap<(String, String), Vec<(String, Value)>>;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Java and Maven"]
async fn every_event_arrives_in_order_per_product_despite_a_broker_outage_and_a_leader_kill() {
    let mut broker = Broker::prepare("auto.create.topics.enable=true");
    let mut cluster = Cluster::prepare(ClusterSettings::default());
    let config_sections = format!(
        "\n[history]\narchive_after = \"0s\"\n\n[[sink]]\nname = \"bus\"\ntype = \"kafka\"\nbrokers = [\"{}\"]\n",
        broker.plaintext_address
    );
    let config = fs::read_to_string(cluster.config_path()).expect("a configuration") + &config_sections;
    fs::write(cluster.config_path(), config).expect("the file is written");
    NODE_IDS.into_iter().for_each(|node| cluster.install_clock(node).set_offset_ms(-TWO_DAYS_MS));
    cluster.start_all().await;
    // Wait until every shard has registered the sink as an event consumer. A request to replay the sink's
    // events succeeds only then, so it serves as the check.
    let replay_request =
        ApiRequest::post("/v1/sinks/bus/replay").with_admin_token().body(json!({ "from": "oldest" }));
    wait_until("the sink is subscribed", TIMEOUT, || async {
        cluster.api.try_fetch_json(1, &replay_request).await.is_some()
    })
    .await;

    wait_until("the status names the outage before any event exists", TIMEOUT, || {
        sink_reports_unreachable(&cluster)
    })
    .await;
    broker.start();

    let profile = LoadProfile {
        buyer_count: 4,
        delay_between_buyers: Duration::from_millis(50),
        ..LoadProfile::default()
    };
    let load = BuyerLoad::start(&cluster, Product::new("busy", 100_000), profile).await;
    load.wait_for_reserved_units(100).await;
    wait_until("the sink has sent events", TIMEOUT, || async {
        sink_status_per_shard(&cluster).await.iter().any(|shard| shard["cursor"].as_u64() > Some(50))
    })
    .await;

    broker.kill();
    sell_refund_and_archive(&cluster, "finished").await;
    wait_until("the status names the outage", TIMEOUT, || sink_reports_unreachable(&cluster)).await;
    // Each of the 3 shards logs each of the 2 outages once, not at every retry, so the line count stays low.
    assert!(NODE_IDS.into_iter().map(|node| cluster.node(node).count_in_log("Kafka")).sum::<usize>() <= 12);

    let leader = cluster.leader_of("busy").await;
    cluster.kill(&[leader]);
    load.wait_for_reserved_units(50).await;
    cluster.start_and_wait(&[leader]).await;
    load.stop().await;
    // A graceful stop does not wait for the broker.
    let leader = cluster.leader_of("finished").await;
    assert!(cluster.stop(leader).await.success());

    // Test that the sink can read archived orders. The refund event's message key is the order's product id,
    // so let the order move to the on-disk archive before the broker returns.
    cluster.kill(&cluster.other_nodes(leader));
    NODE_IDS.into_iter().for_each(|node| cluster.clock(node).set_offset_ms(0));
    cluster.start_and_wait(&NODE_IDS).await;
    for node in NODE_IDS {
        let is_archived =
            || async { cluster.api.metric_sum(node, "flashsale_archive_orders", "").await == Some(1) };
        wait_until("the order is archived", TIMEOUT, is_archived).await;
    }
    broker.start();
    wait_until("the sink has caught up", TIMEOUT, || async {
        let shards = sink_status_per_shard(&cluster).await;
        shards.len() == 3 && shards.iter().all(|shard| shard["lag_events"] == 0 && shard["error"].is_null())
    })
    .await;

    let expected = expected_events_by_type_and_key(&read_event_feed(&cluster).await);
    assert_eq!(expected.keys().filter(|(_, key)| key == "finished").count(), 7, "all types but disputes");
    let mut consumer = Consumer::start(&broker, r"flashsale\..*|inventory-reserved");
    let (mut received, mut seen_event_ids) = (EventsByTypeAndKey::new(), HashSet::new());
    while seen_event_ids.len() < expected.values().map(Vec::len).sum() {
        let record = consumer.next().await;
        let event: Value = serde_json::from_str(&record.value).expect("the value is JSON");
        let header = |name: &str| record.headers[name].clone();
        assert_eq!(
            ["ce_specversion", "ce_source", "content-type"].map(header),
            ["1.0", "/flashsale/test", "application/json"]
        );
        assert_eq!(event["created_at"], header("ce_time"));
        if seen_event_ids.insert(header("ce_id")) {
            received
                .entry((header("ce_type"), record.key.clone()))
                .or_default()
                .push((header("ce_id"), event));
        }
    }
    assert_eq!(Vec::from_iter(received.keys()), Vec::from_iter(expected.keys()));
    for (type_and_key, events) in &expected {
        assert_eq!(
            received[type_and_key].iter().zip(events).find(|(got, wanted)| got != wanted),
            None,
            "{type_and_key:?}"
        );
    }
}

async fn sink_reports_unreachable(cluster: &Cluster) -> bool {
    sink_status_per_shard(cluster)
        .await
        .iter()
        .any(|shard| shard["error"].to_string().contains("cannot reach Kafka"))
}

async fn sink_status_per_shard(cluster: &Cluster) -> Vec<Value> {
    let sinks = cluster
        .api
        .try_fetch_json(1, &ApiRequest::get("/v1/sinks").with_admin_token())
        .await
        .unwrap_or_default();
    sinks["sinks"][0]["shards"].as_array().cloned().unwrap_or_default()
}

/// Sells, refunds and archives `product`, and erases a buyer's personal data. This causes an event of each
/// type except disputes.
async fn sell_refund_and_archive(cluster: &Cluster, product: &str) {
    let call = async |request: ApiRequest| {
        let response = cluster.api.call(1, &request).await;
        assert!(response.is_success(), "{request:?}: {response:?}");
        response
    };
    let post = |path: &str| {
        ApiRequest::post(format!("/v1/products/{product}/{path}")).with_admin_token().idempotency_key(path)
    };
    cluster.api.put_product(&Product::new(product, 5)).await;
    call(post("stock-adjustments").body(json!({ "delta": 1, "reason": "found" }))).await;
    let hold = call(ReservationRequest::new(product, "ada", "hold").to_api_request()).await;
    call(
        edit_reservation_request(hold.str_field("id"), json!({ "metadata": { "size": "42" } }))
            .with_service_token()
            .idempotency_key("edit"),
    )
    .await;
    let paid = call(confirm_payment_request(hold.str_field("id"), "ada")).await;
    call(return_units_request(paid.str_field("order_id"), "return", 1)).await;
    call(refund_request(paid.str_field("order_id"), "refund", json!({}))).await;
    call(ApiRequest::post("/v1/buyers/grace/erase").with_admin_token().idempotency_key("erase")).await;
    call(post("archive")).await;
}

async fn read_event_feed(cluster: &Cluster) -> Vec<Value> {
    let path = "/v1/events?limit=100&types=product,adjustment,reservation,order,refund,dispute,return";
    let (mut events, mut cursor_param) = (Vec::new(), String::new());
    loop {
        let page =
            cluster.api.call(1, &ApiRequest::get(format!("{path}{cursor_param}")).with_service_token()).await;
        events.extend_from_slice(page.body["data"].as_array().expect("a list"));
        if page.body["has_more"] == false {
            return events;
        }
        cursor_param = format!("&after={}", page.str_field("next_cursor"));
    }
}

fn expected_events_by_type_and_key(feed: &[Value]) -> EventsByTypeAndKey {
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    let (mut events_by_type_and_key, mut seen_reservation_ids) = (EventsByTypeAndKey::new(), HashSet::new());
    for event in feed {
        let (kind, data) = (text(&event["type"]), &event["data"]);
        let product = match kind.as_str() {
            "product" => text(&data["id"]),
            "refund" => "finished".to_owned(),
            _ => text(&data["product_id"]),
        };
        let mut add = |kind: &str, id: &Value| {
            events_by_type_and_key
                .entry((format!("flashsale.{kind}"), product.clone()))
                .or_default()
                .push((text(id), event.clone()));
        };
        add(&kind, &event["id"]);
        if kind == "reservation" && seen_reservation_ids.insert(text(&data["id"])) {
            add("inventory-reserved", &data["id"]);
        }
    }
    events_by_type_and_key
}
