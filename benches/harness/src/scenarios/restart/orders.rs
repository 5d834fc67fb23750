//! Places and verifies the orders of the restart benchmark. Each shard has one product, which costs nothing
//! and sells out. Each order has its own buyer and idempotency key, and its reservation stays in the shard's
//! state.

use std::time::{Duration, Instant};

use cluster::ADMIN_TOKEN;
use futures_util::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use crate::load::{
    BuyerRequest, Connection, RESERVATION_GRANTED_STATUS, current_thread_runtime, distribute_requests,
};
use crate::nodes::{DEFAULT_NODE_COUNT, Nodes, http_client, product_id_on_shard};

/// Concurrent clients per shard: enough that many orders share each disk sync, and few enough for the usual
/// limit of 1,024 open files.
const CONNECTIONS_PER_SHARD: usize = 300;
/// How long a request is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(600);
/// Delay between requests to a node that is not ready. It is short, because it adds to the measured restart
/// time.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

fn product_id_for_shard(shard: u16) -> String {
    product_id_on_shard("ticket", shard, DEFAULT_NODE_COUNT)
}

/// Returns the number of orders on `shard`, out of `count` in total.
fn order_count_on_shard(count: u64, shard: u16) -> u64 {
    (count + u64::from(shard)) / u64::from(DEFAULT_NODE_COUNT)
}

/// Places `count` orders in a new cluster.
pub(super) fn place_orders(cluster: &mut Nodes, count: u64) {
    for shard in 0..DEFAULT_NODE_COUNT {
        let price = json!({ "amount": 0, "currency": "usd" });
        let product_body = json!({ "name": "Ticket", "price": price, "stock": order_count_on_shard(count, shard), "payment": "none" });
        request_product(cluster, shard, Method::PUT, Some(&product_body));
    }
    purchase_all(cluster, |shard| order_count_on_shard(count, shard), |_, index| index);
    verify_order_count(cluster, count);
}

/// Waits until each shard answers a linearizable read, and checks that it has all of its orders.
pub(super) fn verify_order_count(cluster: &mut Nodes, count: u64) {
    for shard in 0..DEFAULT_NODE_COUNT {
        let product = request_product(cluster, shard, Method::GET, None);
        assert_eq!(
            product["current_stock"]["sold"],
            order_count_on_shard(count, shard),
            "orders of shard {shard}"
        );
    }
}

/// Repeats each shard's first and last purchase. The products are sold out, so a retry succeeds only if the
/// result for its idempotency key is still stored.
pub(super) fn verify_retries(cluster: &Nodes, count: u64) {
    purchase_all(cluster, |_| 2, |shard, index| index * (order_count_on_shard(count, shard) - 1));
}

/// Sends a request for the product of shard N to node N, where N is `shard`. Retries until it succeeds.
fn request_product(cluster: &mut Nodes, shard: u16, method: Method, body: Option<&Value>) -> Value {
    let url = format!("http://{}/v1/products/{}", cluster.http_address(shard), product_id_for_shard(shard));
    let (client, deadline) = (http_client(), Instant::now() + RETRY_TIMEOUT);
    loop {
        let request = client.request(method.clone(), &url).bearer_auth(ADMIN_TOKEN);
        match body.into_iter().fold(request, |request, body| request.json(body)).send() {
            Ok(response) if response.status().is_success() => return response.json().unwrap(),
            Ok(response) if response.status().is_client_error() => panic!("{url}: {:?}", response.text()),
            failure => assert!(Instant::now() < deadline, "{url}: {failure:?}"),
        }
        cluster.assert_running();
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Makes `count(shard)` purchases on each shard, for the buyers `buyer(shard, index)`.
fn purchase_all(cluster: &Nodes, count: impl Fn(u16) -> u64, buyer: impl Fn(u16, u64) -> u64) {
    let purchase_on_shard = async |shard: u16| {
        // Node N is the preferred leader of shard N, so it does not forward these requests.
        let mut connections =
            Connection::open_all(&[cluster.http_address(shard)], CONNECTIONS_PER_SHARD).await;
        let request = BuyerRequest::purchase(&product_id_for_shard(shard));
        distribute_requests(&mut connections, count(shard), async |connection, index| {
            connection.call_expecting(&request, buyer(shard, index), RESERVATION_GRANTED_STATUS).await;
        })
        .await;
    };
    current_thread_runtime().block_on(join_all((0..DEFAULT_NODE_COUNT).map(purchase_on_shard)));
}
