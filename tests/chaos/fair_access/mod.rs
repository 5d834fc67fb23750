//! Tests sales with a queue, a waitlist and a draw on one shard, whose leader is killed repeatedly.
//!
//! `FLASHSALE_SALES` sets the number of sales.

mod draw;
pub(crate) mod gate;
mod queue;
mod service_order;
mod waitlist;

use std::cell::Cell;
use std::time::{Duration, SystemTime};

use cluster::invariants::check_cluster_state;
use cluster::{
    Api, ApiRequest, ApiResponse, Cluster, ClusterSettings, NODE_IDS, Product, TestRandomnessBeacon, TestRng,
    env_number, if_short_run_else, let_time_pass, wait_until_empty,
};
use reqwest::Method;
use serde_json::Value;

use draw::DrawSale;
use queue::QueueSale;
use waitlist::WaitlistSale;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Time from the start of a sale until its queue opens and its draw stops accepting entries.
const JOIN_PERIOD: Duration = Duration::from_secs(4);
/// Buyers arrive at random times within this period.
const ARRIVAL_WINDOW_MS: u64 = 2_500;
/// Interval between a buyer's status polls. It stays within the server's limit of five polls per second.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum random delay between a leader kill's scheduled time and the kill. The delay makes kills interrupt
/// an operation, such as opening the queue, at different points.
const KILL_DELAY_MS_MAX: u64 = 40;

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn queues_waitlists_and_draws_survive_leader_kills() {
    let beacon = TestRandomnessBeacon::start();
    let mut cluster = Cluster::start(ClusterSettings {
        randomness_beacon: Some(beacon.clone()),
        ..ClusterSettings::with_small_log()
    })
    .await;
    for sale_number in 0..env_number("FLASHSALE_SALES").unwrap_or(if_short_run_else(1, 5)) {
        let kill_count = run_sale(&mut cluster, &beacon, sale_number).await;
        eprintln!("sale {sale_number}: {kill_count} kills");
    }
}

/// Runs and checks one sale. Returns the number of kills.
async fn run_sale(cluster: &mut Cluster, beacon: &TestRandomnessBeacon, sale_number: u16) -> u32 {
    let client = &SaleClient { api: cluster.api.clone(), seed: cluster.seed + u64::from(sale_number) };
    let product = |name| Product::on_shard(sale_number % 3, &format!("{name}{sale_number}"), 0);
    let feed_start_page = client.call_as_admin(ApiRequest::get("/v1/events?after=now")).await;
    let opens_at = SystemTime::now() + JOIN_PERIOD;
    let queue = QueueSale::create(client, product("queue"), opens_at).await;
    let draw = DrawSale::create(client, product("draw"), opens_at, beacon).await;
    let waitlist = WaitlistSale::create(client, product("waitlist")).await;

    let (mut rng, are_buyers_done) = (client.rng(u64::MAX), Cell::new(false));
    let buyers = async {
        let buyer_observations = tokio::join!(queue.run(), waitlist.run(), draw.run());
        are_buyers_done.set(true);
        buyer_observations
    };
    let killer = async {
        let mut scheduled_kill_times =
            [opens_at - JOIN_PERIOD * 3 / 4, opens_at, draw.beacon_round_due_at].into_iter();
        let mut kill_count = 0;
        while scheduled_kill_times.len() > 0 || !are_buyers_done.get() {
            // After the scheduled kills, each leader gets some time to make progress.
            let random_time = SystemTime::now() + Duration::from_millis(500 + rng.next_below(1_000));
            let time = scheduled_kill_times.next().unwrap_or(random_time);
            kill_leader(cluster, &draw.product, time, &mut rng).await;
            kill_count += 1;
        }
        kill_count
    };
    let ((queue_entries, waitlist_entries, draw_observations), kill_count) =
        tokio::join!(Box::pin(buyers), Box::pin(killer));

    check_cluster_state(cluster, &[]).await;
    let ranking = draw.check_proof_and_results(&draw_observations).await;
    wait_until_empty("the events agree with what the buyers saw", Duration::from_secs(10), || async {
        let events = client.read_events(feed_start_page["next_cursor"].as_str().expect("a cursor")).await;
        let queue_violations = queue.violations(&queue_entries, &events);
        [
            queue_violations,
            waitlist.violations(&waitlist_entries, &events),
            draw.event_violations(&ranking, &events),
        ]
        .concat()
    })
    .await;
    kill_count
}

/// Kills the leader of the product's shard just after `time`, and restarts it.
async fn kill_leader(cluster: &mut Cluster, product: &str, time: SystemTime, rng: &mut TestRng) {
    let remaining = |time: SystemTime| time.duration_since(SystemTime::now()).unwrap_or_default();
    // Start looking for the leader shortly before `time`, because that takes several requests.
    let_time_pass(remaining(time - Duration::from_millis(100))).await;
    let leader = cluster.leader_of(product).await;
    let_time_pass(remaining(time + Duration::from_millis(rng.next_below(KILL_DELAY_MS_MAX)))).await;
    cluster.kill(&[leader]);
    let_time_pass(Duration::from_millis(rng.next_below(300))).await;
    cluster.start_and_wait(&[leader]).await;
}

/// Sends the requests of one sale, and retries each request until its outcome is known.
struct SaleClient {
    api: Api,
    seed: u64,
}

impl SaleClient {
    fn rng(&self, rng_stream: u64) -> TestRng {
        TestRng::new(self.seed, rng_stream)
    }

    /// Sends `request`, trying a random node first.
    async fn call(&self, rng: &mut TestRng, request: &ApiRequest) -> ApiResponse {
        self.api.call(rng.pick(&NODE_IDS), request).await
    }

    /// Returns the body of a response that must be a success.
    async fn call_expecting_success(&self, rng: &mut TestRng, request: &ApiRequest) -> Value {
        let response = self.call(rng, request).await;
        assert!(response.is_success(), "{request:?}: {response:?}");
        response.body
    }

    async fn call_as_admin(&self, request: ApiRequest) -> Value {
        self.call_expecting_success(&mut self.rng(0), &request.with_admin_token()).await
    }

    /// Reads or changes the settings that select how a product group is sold: openly, by queue or by draw.
    async fn call_access_mode_endpoint(&self, method: Method, group: &str, body: Option<Value>) -> Value {
        self.call_as_admin(ApiRequest {
            body,
            ..ApiRequest::new(method, format!("/v1/groups/{group}/access"))
        })
        .await
    }

    async fn read_events(&self, start_cursor: &str) -> Vec<Value> {
        let (mut events, mut cursor) = (Vec::new(), start_cursor.to_owned());
        loop {
            let types = "reservation,admission,offer,draw_win,draw_loss";
            let path = format!("/v1/events?limit=100&types={types}&after={cursor}");
            let page = self.call_as_admin(ApiRequest::get(path)).await;
            events.extend_from_slice(page["data"].as_array().expect("a list"));
            if page["has_more"] == false {
                return events;
            }
            cursor = expect_str(&page["next_cursor"]).to_owned();
        }
    }
}

/// Returns the type and the buyer of each event about `product` or about the product group of the same name.
fn event_types_and_buyers<'a>(events: &'a [Value], product: &str) -> Vec<(&'a str, &'a str)> {
    let is_of_product =
        |event: &&Value| event["data"]["group"] == product || event["data"]["product_id"] == product;
    let summarize = |event: &'a Value| (expect_str(&event["type"]), expect_str(&event["data"]["buyer_id"]));
    events.iter().filter(is_of_product).map(summarize).collect()
}

fn expect_str(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("not a string: {value}"))
}

fn rfc3339(time: SystemTime) -> String {
    api_model::system_time_text(time)
}
