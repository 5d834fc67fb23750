//! Tests the delivery of events to a webhook: batching, outages, and the CLI commands `sink status` and
//! `sink replay`. The CLI calls any destination of events a sink.

use std::collections::{BTreeMap, BTreeSet};
use std::future::{IntoFuture, ready};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::Router;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use cluster::{
    Cluster, ClusterSettings, NODE_IDS, Product, ReservationRequest, confirm_payment_request,
    if_short_run_else, wait_until, wait_until_some,
};
use engine::EventId;
use futures_util::StreamExt;
use serde_json::{Value, json};

const PRODUCT_ID: &str = "ticket";
/// Time allowed for each wait. It exceeds the longest delay between delivery retries.
const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

/// A webhook request that the test's receiver accepted.
#[derive(Clone, Debug)]
struct Delivery {
    id: String,
    missed_event_count: u64,
    /// Each event's sequence number, and the id of the object (such as an order) that the event describes.
    events: Vec<(u64, String)>,
}

#[derive(Default)]
struct ReceiverState {
    is_up: bool,
    /// Larger bodies get 413.
    body_bytes_max: Option<usize>,
    /// The receiver goes down after it has accepted this many more requests.
    accepts_until_down: Option<usize>,
    /// The bodies that were compared with `body_bytes_max`.
    bodies_by_id: BTreeMap<String, BTreeSet<String>>,
    deliveries: Vec<Delivery>,
}

/// A webhook receiver that returns 503 until the test brings it up.
#[derive(Clone, Default)]
struct WebhookReceiver(Arc<Mutex<ReceiverState>>);

impl WebhookReceiver {
    fn state(&self) -> MutexGuard<'_, ReceiverState> {
        self.0.lock().expect("lock is not poisoned")
    }

    /// Waits until every id in `order_ids` has been delivered. Removes and returns all deliveries received so
    /// far.
    async fn wait_for_orders(&self, order_ids: &BTreeSet<String>) -> Vec<Delivery> {
        let (mut deliveries, mut pending) = (Vec::new(), order_ids.clone());
        let poll = || {
            for delivery in self.state().deliveries.drain(..) {
                for (_, object) in &delivery.events {
                    pending.remove(object);
                }
                deliveries.push(delivery);
            }
            ready(pending.is_empty())
        };
        wait_until("the receiver has every order", WAIT_TIMEOUT, poll).await;
        deliveries
    }
}

async fn receive_webhook(
    State(receiver): State<WebhookReceiver>,
    headers: HeaderMap,
    text: String,
) -> StatusCode {
    let mut state = receiver.state();
    if !state.is_up || state.accepts_until_down == Some(0) {
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    assert!(headers["user-agent"].as_bytes().starts_with(b"flashsale/"));
    let id = headers["webhook-id"].to_str().expect("text").to_owned();
    if let Some(bytes_max) = state.body_bytes_max {
        state.bodies_by_id.entry(id.clone()).or_default().insert(text.clone());
        if text.len() > bytes_max {
            return StatusCode::PAYLOAD_TOO_LARGE;
        }
    }
    state.accepts_until_down = state.accepts_until_down.map(|count| count - 1);

    let body: Value = serde_json::from_str(&text).expect("JSON");
    let summarize = |event: &Value| {
        let id: EventId = event["id"].as_str().expect("an id").parse().expect("an event id");
        // `random_bits()` of an event id is not random: it is the event's sequence number plus two constant
        // top bits. The shifts clear those two bits.
        (id.random_bits() << 2 >> 2, event["data"]["id"].as_str().expect("an id").to_owned())
    };
    state.deliveries.push(Delivery {
        id,
        missed_event_count: body["missed"].as_u64().expect("a number"),
        events: body["data"].as_array().expect("a list").iter().map(summarize).collect(),
    });
    StatusCode::NO_CONTENT
}

/// Starts a cluster with one product and the webhook `shop`. `extra_webhook_config` is appended to the
/// webhook's configuration section.
async fn start_with_webhook(
    settings: ClusterSettings,
    extra_webhook_config: &str,
) -> (Cluster, WebhookReceiver) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (address, receiver) = (listener.local_addr().expect("an address"), WebhookReceiver::default());
    let app = Router::new().route("/", post(receive_webhook)).layer(DefaultBodyLimit::disable());
    drop(tokio::spawn(axum::serve(listener, app.with_state(receiver.clone())).into_future()));
    let mut cluster = Cluster::prepare(settings);
    let config = std::fs::read_to_string(cluster.config_path()).expect("file is readable");
    let webhook = format!(
        "\n[[webhook]]\nname = \"shop\"\nurl = \"http://{address}/\"\n\
         secrets = [\"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\"]\n{extra_webhook_config}\n"
    );
    std::fs::write(cluster.config_path(), config + &webhook).expect("file is written");
    cluster.start_all().await;
    cluster.api.put_product(&Product::new(PRODUCT_ID, 1_000_000)).await;
    (cluster, receiver)
}

/// Sells one unit to each of `buyer_numbers`, and returns the order ids. Each order emits three events. Each
/// event carries `metadata_key_count` metadata values of 500 bytes.
async fn sell_to_buyers(
    cluster: &Cluster,
    buyer_numbers: std::ops::Range<usize>,
    metadata_key_count: usize,
) -> BTreeSet<String> {
    let metadata: &Value = &(0..metadata_key_count).map(|key| (key.to_string(), "x".repeat(500))).collect();
    let nodes = &cluster.running_nodes();
    let buy = |number: usize| async move {
        let (buyer, node) = (format!("buyer-{number}"), nodes[number % nodes.len()]);
        let reservation_request = ReservationRequest::new(PRODUCT_ID, &buyer, &buyer).to_api_request();
        let reservation_response = cluster
            .api
            .call(node, &reservation_request.body(json!({ "quantity": 1, "metadata": metadata })))
            .await;
        assert_eq!(reservation_response.status, 201, "{reservation_response:?}");
        let confirmed = cluster
            .api
            .call(node, &confirm_payment_request(reservation_response.str_field("id"), &buyer))
            .await;
        assert!(confirmed.is_success(), "{confirmed:?}");
        confirmed.body["order_id"].as_str().unwrap_or_else(|| confirmed.str_field("id")).to_owned()
    };
    futures_util::stream::iter(buyer_numbers).map(buy).buffer_unordered(32).collect().await
}

/// Polls `sink status` at `node` until the webhook's status satisfies `condition`.
async fn wait_for_sink_status(cluster: &Cluster, node: u64, condition: impl Fn(&Value) -> bool) -> Value {
    wait_until_some("the sink has the expected status", WAIT_TIMEOUT, async || {
        let status = cluster.run_cli(&[node], "sink status --json").await.json()["sinks"][0].take();
        assert_eq!((&status["name"], &status["type"]), (&json!("shop"), &json!("webhook")));
        condition(&status).then_some(status)
    })
    .await
}

fn delivered_events(deliveries: &[Delivery]) -> Vec<&(u64, String)> {
    deliveries.iter().flat_map(|delivery| &delivery.events).collect()
}

#[tokio::test]
async fn outage_shows_on_every_node_and_backlog_arrives_in_full_batches() {
    let (cluster, receiver) =
        start_with_webhook(ClusterSettings::light_load(), "events = [\"order\"]\nbatch_size = 7").await;
    let order_ids = sell_to_buyers(&cluster, 0..30, 0).await;
    let (leader, shard) = (cluster.leader_of(PRODUCT_ID).await, usize::from(cluster::shard_of(PRODUCT_ID)));
    for node in NODE_IDS {
        let is_failing = |status: &Value| status["shards"][shard]["failures"].as_u64() >= Some(2);
        let status = wait_for_sink_status(&cluster, node, is_failing).await;
        assert!(status["lag_events"].as_u64() >= Some(60), "{status}");
        assert!(status["lag_seconds"].as_f64() >= Some(0.9), "{status}");
        assert_eq!(status["shards"][shard]["leader"], leader);
        assert!(status["shards"][shard]["error"].as_str().is_some_and(|error| error.contains("503")));
    }
    let fetch_lag_metric = async || {
        cluster.api.metric_sum(leader, "flashsale_sink_lag_events", &format!("shard=\"{shard}\"")).await
    };
    assert!(fetch_lag_metric().await >= Some(60));

    receiver.state().is_up = true;
    let deliveries = receiver.wait_for_orders(&order_ids).await;
    // The first batch may be short, because it was formed while orders were still being placed and retries do
    // not extend it. The last batch holds the remainder.
    let batch_sizes: Vec<usize> = deliveries.iter().map(|delivery| delivery.events.len()).collect();
    assert!(batch_sizes[1..batch_sizes.len() - 1].iter().all(|&size| size == 7), "{batch_sizes:?}");
    assert_eq!((batch_sizes.iter().sum(), batch_sizes.iter().max()), (30, Some(&7)));
    let status = wait_for_sink_status(&cluster, 1, |status| status["lag_events"] == 0).await;
    assert_eq!((&status["lag_seconds"], &status["shards"][shard]["error"]), (&json!(0.0), &Value::Null));
    assert_eq!(fetch_lag_metric().await, Some(0));
    let count_in_logs = |line| cluster.nodes.iter().map(|node| node.count_in_log(line)).sum::<usize>();
    wait_until("the recovery is logged", WAIT_TIMEOUT, || {
        ready(count_in_logs("webhook delivery recovered") > 0)
    })
    .await;
    assert_eq!(
        ["webhook delivery failed, retrying", "webhook delivery recovered"].map(count_in_logs),
        [1, 1]
    );
}

#[tokio::test]
async fn burst_reaches_a_receiver_with_a_body_limit_despite_a_failover() {
    let (mut cluster, receiver) =
        start_with_webhook(ClusterSettings::light_load(), "events = [\"order\"]\nbatch_size = 1000").await;
    let order_ids = sell_to_buyers(&cluster, 0..300, 2).await;
    let is_down = || ready(receiver.state().accepts_until_down == Some(0));
    *receiver.state() = ReceiverState {
        is_up: true,
        body_bytes_max: Some(100 << 10),
        accepts_until_down: Some(2),
        ..ReceiverState::default()
    };
    wait_until("a part of the burst has arrived", WAIT_TIMEOUT, is_down).await;

    let leader = cluster.leader_of(PRODUCT_ID).await;
    cluster.kill(&[leader]);
    receiver.state().accepts_until_down = None;
    let deliveries = receiver.wait_for_orders(&order_ids).await;

    assert!(deliveries.len() < 30, "batches are no smaller than they need to be");
    assert!(deliveries.iter().all(|delivery| delivery.missed_event_count == 0));
    let bodies_by_id = std::mem::take(&mut receiver.state().bodies_by_id);
    assert!(bodies_by_id.values().flatten().any(|body| body.len() > 100 << 10));
    for (id, bodies) in bodies_by_id {
        assert_eq!(bodies.len(), 1, "{id} names one body");
    }
}

#[tokio::test]
async fn event_that_is_too_large_shows_as_failing_and_is_not_skipped() {
    let (cluster, receiver) = start_with_webhook(ClusterSettings::light_load(), "events = [\"order\"]").await;
    *receiver.state() =
        ReceiverState { is_up: true, body_bytes_max: Some(10_000), ..ReceiverState::default() };
    let large_order_ids = sell_to_buyers(&cluster, 0..1, 30).await;
    let later_order_ids = sell_to_buyers(&cluster, 1..3, 0).await;

    let shard = usize::from(cluster::shard_of(PRODUCT_ID));
    let status =
        wait_for_sink_status(&cluster, 1, |status| status["shards"][shard]["failures"].as_u64() >= Some(3))
            .await;
    let error = status["shards"][shard]["error"].as_str().expect("an error");
    assert!(error.contains("413") && error.contains("alone needs"), "{error}");
    assert_eq!(cluster.run_cli(&[1], "sink status --check").await.status, 1);
    assert!(receiver.state().deliveries.is_empty());

    receiver.state().body_bytes_max = None;
    let deliveries = receiver.wait_for_orders(&later_order_ids).await;
    assert!(large_order_ids.contains(&delivered_events(&deliveries)[0].1));
}

#[tokio::test]
async fn replay_repeats_events_with_new_delivery_ids() {
    let (cluster, receiver) = start_with_webhook(ClusterSettings::light_load(), "batch_size = 1").await;
    receiver.state().is_up = true;
    let order_ids = sell_to_buyers(&cluster, 0..3, 0).await;
    wait_for_sink_status(&cluster, 1, |status| status["lag_events"] == 0).await;
    let original_deliveries = receiver.wait_for_orders(&order_ids).await;
    assert_eq!(
        original_deliveries[0].events,
        [(1, PRODUCT_ID.to_owned())],
        "a new cluster's first event is delivered"
    );

    cluster.run_cli(&[2], "sink replay shop --from oldest").await.assert_success();
    wait_for_sink_status(&cluster, 2, |status| status["lag_events"] == 0).await;
    let replayed_deliveries = receiver.wait_for_orders(&order_ids).await;
    assert_eq!(delivered_events(&replayed_deliveries), delivered_events(&original_deliveries));
    let delivery_ids: BTreeSet<&String> =
        original_deliveries.iter().chain(&replayed_deliveries).map(|delivery| &delivery.id).collect();
    assert_eq!(delivery_ids.len(), original_deliveries.len() + replayed_deliveries.len());
    assert_ne!(cluster.run_cli(&[2], "sink replay other --from oldest").await.status, 0);
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn every_order_of_a_large_sale_arrives_after_an_outage_and_a_failover() {
    // The test must emit over 32 MiB of events, which was the most that version 1 of the state machine kept
    // for a shard. This shows that the limit no longer applies. A short test run uses few large events, and a
    // full run uses many small ones.
    let (order_count, metadata_key_count) = if_short_run_else((800, 30), (200_000, 0));
    let (mut cluster, receiver) =
        start_with_webhook(ClusterSettings::default(), "events = [\"order\"]").await;
    let mut order_ids = sell_to_buyers(&cluster, 0..order_count / 2, metadata_key_count).await;
    let leader = cluster.leader_of(PRODUCT_ID).await;
    cluster.kill(&[leader]);
    order_ids.extend(sell_to_buyers(&cluster, order_count / 2..order_count, metadata_key_count).await);
    assert_eq!(order_ids.len(), order_count);

    receiver.state().is_up = true;
    let deliveries = receiver.wait_for_orders(&order_ids).await;
    assert!(deliveries.iter().all(|delivery| delivery.missed_event_count == 0));
    let mut seen = BTreeSet::new();
    let first_arrivals =
        delivered_events(&deliveries).into_iter().filter(|(sequence, _)| seen.insert(*sequence));
    assert!(first_arrivals.is_sorted(), "orders arrive in order");
}

#[tokio::test]
async fn events_dropped_at_the_size_limit_are_reported_and_counted_once() {
    let (cluster, receiver) =
        start_with_webhook(ClusterSettings::light_load(), "[events]\nretention_bytes = 1048576").await;
    sell_to_buyers(&cluster, 0..60, 30).await;
    let last_order_ids = sell_to_buyers(&cluster, 60..61, 0).await;
    wait_for_sink_status(&cluster, 1, |status| status["missed_events"].as_u64() > Some(0)).await;

    receiver.state().is_up = true;
    let status = wait_for_sink_status(&cluster, 1, |status| status["lag_events"] == 0).await;
    let deliveries = receiver.wait_for_orders(&last_order_ids).await;
    let missed_event_count: u64 = deliveries.iter().map(|delivery| delivery.missed_event_count).sum();
    let cursor = &status["shards"][usize::from(cluster::shard_of(PRODUCT_ID))]["cursor"];
    assert_eq!(
        *cursor,
        missed_event_count + delivered_events(&deliveries).len() as u64,
        "each event is delivered or missed"
    );
    assert_eq!(status["missed_events"], missed_event_count);
}
