//! Webhook delivery to an endpoint that sometimes fails, while leaders are killed.

use std::collections::{BTreeMap, BTreeSet};
use std::future::IntoFuture;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use engine::{EventId, ShardId};
use reqwest::Method;
use serde_json::Value;

use cluster::{ADMIN, Cluster, Crowd, Errand, Manners, Product, Settings, until, until_some};

const KILLS: usize = 3;
/// The endpoint fails every nth delivery.
const REFUSED: usize = 7;
const SOON: Duration = Duration::from_secs(60);

/// State of the webhook endpoint, with the accepted events in arrival order.
#[derive(Default)]
struct Shop {
    deliveries: usize,
    taken: Vec<EventId>,
}

async fn take(State(shop): State<Arc<Mutex<Shop>>>, Json(delivery): Json<Value>) -> StatusCode {
    let mut shop = shop.lock().expect("lock is not poisoned");
    shop.deliveries += 1;
    if shop.deliveries.is_multiple_of(REFUSED) {
        return StatusCode::INTERNAL_SERVER_ERROR;
    }
    assert_eq!(delivery["missed"], 0);
    shop.taken.extend(ids(&delivery["data"]));
    StatusCode::NO_CONTENT
}

fn ids(events: &Value) -> Vec<EventId> {
    let events = events.as_array().expect("a list").iter();
    events.map(|event| event["id"].as_str().expect("an id").parse().expect("valid event id")).collect()
}

/// Returns an event's shard and sequence number.
fn place(event: &EventId) -> (ShardId, u64) {
    // The top two bits are the same in every id.
    (event.shard(), event.random() << 2 >> 2)
}

/// Reads all event ids from `node`.
async fn read(cluster: &Cluster, node: u64) -> Vec<EventId> {
    let (mut all, mut after) = (Vec::new(), String::new());
    loop {
        let page = Errand::new(Method::GET, format!("/v1/events?limit=100{after}")).token(ADMIN);
        let page = cluster.api.door.send(node, &page).await.expect("node responds").body;
        all.extend(ids(&page["data"]));
        after = format!("&after={}", page["next_cursor"].as_str().expect("every page has a cursor"));
        if page["has_more"] == false {
            return all;
        }
    }
}

#[tokio::test]
async fn a_shop_is_told_of_every_event_in_order_whoever_dies() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    let shop = Arc::<Mutex<Shop>>::default();
    let app = Router::new().route("/", post(take)).with_state(Arc::clone(&shop));
    drop(tokio::spawn(axum::serve(listener, app).into_future()));

    let mut cluster = Cluster::start(Settings { webhook: Some(url), ..Settings::default() }).await;
    let crowd = Crowd::enter(&cluster, Product::new("shoe", 100), Manners::default()).await;
    for _ in 0..KILLS {
        crowd.buys(100).await;
        let leader = cluster.leader_of("shoe").await;
        cluster.kill(&[leader]);
        crowd.buys(100).await;
        cluster.start_node(leader);
        cluster.ready().await;
    }
    crowd.leave().await;

    let told = until_some("two nodes list the same events", SOON, async || {
        let told = read(&cluster, 1).await;
        (told == read(&cluster, 2).await).then_some(told)
    })
    .await;
    let last: BTreeMap<ShardId, u64> = told.iter().map(place).collect();
    let is_taken = async || {
        let taken: BTreeSet<_> = shop.lock().expect("lock is not poisoned").taken.iter().map(place).collect();
        last.iter().all(|(shard, sequence)| taken.contains(&(*shard, *sequence)))
    };
    until("the endpoint has the last event of each shard", SOON, is_taken).await;

    let shop = shop.lock().expect("lock is not poisoned");
    let mut newest: BTreeMap<ShardId, u64> = BTreeMap::new();
    for (shard, sequence) in shop.taken.iter().map(place) {
        let before = newest.entry(shard).or_insert(sequence - 1);
        assert!(sequence <= *before + 1, "{shard}: gap between events {before} and {sequence}");
        *before = sequence.max(*before);
    }
    let taken: BTreeSet<&EventId> = shop.taken.iter().collect();
    let again = shop.taken.len() - taken.len();
    assert!(taken.len() > 600, "expected at least one event per purchase, got {}", taken.len());
    cluster.story.tell(format!(
        "{} events in {} deliveries, {again} duplicates",
        taken.len(),
        shop.deliveries
    ));
}
