//! Places and verifies the orders of the restart benchmark. Each shard has one product, which costs nothing
//! and sells out. Each order has its own buyer and idempotency key, and its reservation stays in the shard's
//! state.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use harness::{http_client, read_response};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::cluster::{Cluster, DEFAULT_NODE_COUNT};

/// Concurrent clients per shard: enough that many orders share each disk sync, and few enough for the usual
/// limit of 1,024 open files.
const CONNECTIONS_PER_SHARD: usize = 300;
/// How long a request is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(600);
/// Delay between requests to a node that is not ready. It is short, because it adds to the measured restart
/// time.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const ORDER_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Returns a product id that hashes to `shard`. That mapping is the same in every release.
fn product_id_for_shard(shard: u16) -> &'static str {
    ["museum-ticket", "festival-ticket", "concert-ticket"][usize::from(shard)]
}

/// Returns the number of orders on `shard`, out of `count` in total.
fn order_count_on_shard(count: u64, shard: u16) -> u64 {
    (count + u64::from(shard)) / u64::from(DEFAULT_NODE_COUNT)
}

/// Places `count` orders in a new cluster.
pub(super) fn place_orders(cluster: &mut Cluster, count: u64) {
    for shard in 0..DEFAULT_NODE_COUNT {
        let price = json!({ "amount": 0, "currency": "usd" });
        let product_body = json!({ "name": "Ticket", "price": price, "stock": order_count_on_shard(count, shard), "payment": "none" });
        request_product(cluster, shard, Method::PUT, Some(&product_body));
    }
    purchase_all(cluster, |shard| {
        let order_numbers_from =
            move |first| (first as u64..order_count_on_shard(count, shard)).step_by(CONNECTIONS_PER_SHARD);
        (0..CONNECTIONS_PER_SHARD).map(order_numbers_from)
    });
    verify_order_count(cluster, count);
}

/// Waits until each shard answers a linearizable read, and checks that it has all of its orders.
pub(super) fn verify_order_count(cluster: &mut Cluster, count: u64) {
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
pub(super) fn verify_retries(cluster: &Cluster, count: u64) {
    purchase_all(cluster, |shard| std::iter::once([0, order_count_on_shard(count, shard) - 1].into_iter()));
}

/// Sends a request for the product of shard N to node N, where N is `shard`. Retries until it succeeds.
fn request_product(cluster: &mut Cluster, shard: u16, method: Method, body: Option<&Value>) -> Value {
    let url = format!("http://{}/v1/products/{}", cluster.http_address(shard), product_id_for_shard(shard));
    let (client, deadline) = (http_client(), Instant::now() + RETRY_TIMEOUT);
    loop {
        let request = client.request(method.clone(), &url).bearer_auth(&cluster.admin_token);
        match body.into_iter().fold(request, |request, body| request.json(body)).send() {
            Ok(response) if response.status().is_success() => return response.json().unwrap(),
            Ok(response) if response.status().is_client_error() => panic!("{url}: {:?}", response.text()),
            failure => assert!(Instant::now() < deadline, "{url}: {failure:?}"),
        }
        cluster.assert_running();
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Makes purchases concurrently. `order_numbers_by_connection(shard)` yields one iterator per connection,
/// with the numbers of the orders that the connection places.
fn purchase_all<C: Iterator<Item: Iterator<Item = u64>>>(
    cluster: &Cluster,
    order_numbers_by_connection: impl Fn(u16) -> C,
) {
    // Node N is the preferred leader of shard N. Sending the requests there avoids forwarding between nodes.
    let clients = (0..DEFAULT_NODE_COUNT).flat_map(|shard| {
        order_numbers_by_connection(shard).map(move |order_numbers| {
            purchase_over_one_connection(cluster.http_address(shard), shard, order_numbers)
        })
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(join_all(clients));
}

async fn purchase_over_one_connection(
    address: SocketAddr,
    shard: u16,
    order_numbers: impl Iterator<Item = u64>,
) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let (product, mut response) = (product_id_for_shard(shard), Vec::new());
    for number in order_numbers {
        let request = format!(
            "POST /v1/products/{product}/purchases HTTP/1.1\r\nhost: shop\r\nbuyer-id: buyer-{shard}-{number}\r\n\
             idempotency-key: key-{number}\r\ncontent-type: application/json\r\ncontent-length: 14\r\n\r\n\
             {{\"quantity\":1}}"
        );
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            stream.write_all(request.as_bytes()).await.unwrap();
            read_response(&mut stream, &mut response).await;
            if response.starts_with(b"HTTP/1.1 201") {
                break;
            }
            // A change of leader or load shedding can fail a request. The idempotency key makes a retry safe.
            let can_retry = response.starts_with(b"HTTP/1.1 5") && Instant::now() < deadline;
            assert!(can_retry, "a purchase failed: {}", String::from_utf8_lossy(&response));
            tokio::time::sleep(ORDER_RETRY_INTERVAL).await;
            // The node may close the connection after such a response.
            stream = TcpStream::connect(address).await.unwrap();
        }
    }
}
