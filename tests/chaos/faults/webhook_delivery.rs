//! Tests webhook delivery to an endpoint that sometimes fails, while shard leaders are killed.

use std::collections::{BTreeMap, BTreeSet};
use std::future::IntoFuture;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use cluster::{
    ApiRequest, BuyerLoad, Cluster, ClusterSettings, LoadProfile, Product, wait_until, wait_until_some,
};
use engine::{EventId, ShardId};
use serde_json::Value;

const LEADER_KILL_COUNT: usize = 3;
/// The endpoint fails one in this many deliveries.
const DELIVERIES_PER_FAILURE: usize = 7;
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// State of the webhook endpoint, with the accepted events in arrival order.
#[derive(Default)]
struct EndpointState {
    delivery_count: usize,
    accepted_events: Vec<EventId>,
}

async fn handle_delivery(
    State(endpoint): State<Arc<Mutex<EndpointState>>>,
    Json(delivery): Json<Value>,
) -> StatusCode {
    let mut endpoint = endpoint.lock().expect("lock is not poisoned");
    endpoint.delivery_count += 1;
    if endpoint.delivery_count.is_multiple_of(DELIVERIES_PER_FAILURE) {
        return StatusCode::INTERNAL_SERVER_ERROR;
    }
    assert_eq!(delivery["missed"], 0);
    endpoint.accepted_events.extend(parse_event_ids(&delivery["data"]));
    StatusCode::NO_CONTENT
}

fn parse_event_ids(events: &Value) -> Vec<EventId> {
    let events = events.as_array().expect("a list").iter();
    events.map(|event| event["id"].as_str().expect("an id").parse().expect("valid event id")).collect()
}

/// Returns an event's shard and sequence number.
fn shard_and_sequence(event: &EventId) -> (ShardId, u64) {
    // An event id is a UUID that stores the sequence number in place of its random bits. Clear the top two
    // bits, which are the UUID variant.
    (event.shard(), event.random_bits() << 2 >> 2)
}

/// Reads all event ids from `node`.
async fn read_event_ids(cluster: &Cluster, node: u64) -> Vec<EventId> {
    let (mut event_ids, mut after_param) = (Vec::new(), String::new());
    loop {
        let page = ApiRequest::get(format!("/v1/events?limit=100{after_param}")).with_admin_token();
        let page = cluster.api.client.send(node, &page).await.expect("node responds").body;
        event_ids.extend(parse_event_ids(&page["data"]));
        after_param = format!("&after={}", page["next_cursor"].as_str().expect("every page has a cursor"));
        if page["has_more"] == false {
            return event_ids;
        }
    }
}

#[tokio::test]
async fn webhooks_deliver_every_event_in_order_across_failovers() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    let endpoint = Arc::<Mutex<EndpointState>>::default();
    let app = Router::new().route("/", post(handle_delivery)).with_state(Arc::clone(&endpoint));
    drop(tokio::spawn(axum::serve(listener, app).into_future()));

    let mut cluster =
        Cluster::start(ClusterSettings { webhook_url: Some(url), ..ClusterSettings::default() }).await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", 100), LoadProfile::default()).await;
    for _ in 0..LEADER_KILL_COUNT {
        load.wait_for_reserved_units(100).await;
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        load.wait_for_reserved_units(100).await;
        cluster.start_and_wait(&[leader]).await;
    }
    load.stop().await;

    let listed_event_ids = wait_until_some("two nodes list the same events", WAIT_TIMEOUT, async || {
        let listed = read_event_ids(&cluster, 1).await;
        (listed == read_event_ids(&cluster, 2).await).then_some(listed)
    })
    .await;
    let last_sequences: BTreeMap<ShardId, u64> = listed_event_ids.iter().map(shard_and_sequence).collect();
    let is_delivered = async || {
        let accepted: BTreeSet<_> = endpoint
            .lock()
            .expect("lock is not poisoned")
            .accepted_events
            .iter()
            .map(shard_and_sequence)
            .collect();
        last_sequences.iter().all(|(shard, sequence)| accepted.contains(&(*shard, *sequence)))
    };
    wait_until("the endpoint has the last event of each shard", WAIT_TIMEOUT, is_delivered).await;

    let endpoint = endpoint.lock().expect("lock is not poisoned");
    let mut newest_sequences: BTreeMap<ShardId, u64> = BTreeMap::new();
    for (shard, sequence) in endpoint.accepted_events.iter().map(shard_and_sequence) {
        let previous = newest_sequences.entry(shard).or_insert(sequence - 1);
        assert!(sequence <= *previous + 1, "{shard}: gap between events {previous} and {sequence}");
        *previous = sequence.max(*previous);
    }
    let accepted: BTreeSet<&EventId> = endpoint.accepted_events.iter().collect();
    let duplicate_count = endpoint.accepted_events.len() - accepted.len();
    assert!(accepted.len() > 600, "expected at least one event per granted hold, got {}", accepted.len());
    cluster.timeline.record(format!(
        "{} events in {} deliveries, {duplicate_count} duplicates",
        accepted.len(),
        endpoint.delivery_count
    ));
}
