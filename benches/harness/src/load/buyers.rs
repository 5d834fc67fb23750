//! Sends requests for numbered buyers, and retries them until the response is definite.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use cluster::{RawConnection, raw_request};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde_json::json;

use super::RESERVATION_GRANTED_STATUS;

const RETRY_DELAY: Duration = Duration::from_millis(20);
const SENDS_PER_REQUEST_MAX: u32 = 10_000;

/// What the sale page stores for an order that is shipped, sorted by key. Every order keeps its own copy.
pub(crate) const SHIPPING_METADATA: [(&str, &str); 7] = [
    ("city", "San Francisco"),
    ("country", "US"),
    ("email", "sample.buyer@example.org"),
    ("line1", "1200 Market Street"),
    ("name", "Sample Buyer"),
    ("postal_code", "94102"),
    ("state", "CA"),
];

/// The text of a request, before and after the buyer's number.
pub(crate) struct BuyerRequest([String; 2]);

impl BuyerRequest {
    fn new(method: &str, path: &str, headers: &str, body: &str) -> BuyerRequest {
        let text = raw_request(method, path, &format!("{headers}buyer-id: buyer-#\r\n"), body);
        let (before, after) = text.split_once('#').unwrap();
        BuyerRequest([before, after].map(String::from))
    }

    /// Idempotency keys are scoped to a buyer, so all buyers use the same key.
    fn attempt(product: &str, route: &str, body: &str) -> BuyerRequest {
        let key = format!("idempotency-key: {product}\r\n");
        BuyerRequest::new("POST", &format!("/v1/products/{product}/{route}"), &key, body)
    }

    pub(crate) fn reserve(product: &str) -> BuyerRequest {
        BuyerRequest::attempt(product, "reservations", r#"{"quantity":1}"#)
    }

    pub(crate) fn purchase(product: &str) -> BuyerRequest {
        let body = json!({ "quantity": 1, "metadata": BTreeMap::from(SHIPPING_METADATA) });
        BuyerRequest::attempt(product, "purchases", &body.to_string())
    }

    pub(crate) fn join_queue(group: &str) -> BuyerRequest {
        BuyerRequest::new("POST", &format!("/v1/groups/{group}/queue"), "", "{}")
    }

    pub(crate) fn poll_queue(group: &str) -> BuyerRequest {
        BuyerRequest::new("GET", &format!("/v1/groups/{group}/queue"), "", "")
    }

    /// The product's group must have the same id as the product.
    pub(crate) fn enter_draw(product: &str) -> BuyerRequest {
        let body = format!(r#"{{"product_id":"{product}"}}"#);
        BuyerRequest::new("POST", &format!("/v1/groups/{product}/draw/entries"), "", &body)
    }
}

pub(crate) struct Connection {
    raw: RawConnection,
    /// The number of requests sent, including retries.
    pub(crate) requests_sent: u64,
}

impl Connection {
    /// Opens `count` connections, spread evenly over `addresses`.
    pub(crate) async fn open_all(addresses: &[SocketAddr], count: usize) -> Vec<Connection> {
        let mut connections = Vec::new();
        for &address in addresses.iter().cycle().take(count) {
            let mut raw = RawConnection::new(address);
            raw.connect().await.unwrap();
            connections.push(Connection { raw, requests_sent: 0 });
        }
        connections
    }

    /// Sends a request with a 16-byte buyer id that contains the number `buyer`. Returns the final status.
    pub(crate) async fn call(&mut self, BuyerRequest([before, after]): &BuyerRequest, buyer: u64) -> u16 {
        self.send(&format!("{before}{buyer:010}{after}")).await
    }

    /// Repeats a request while the cluster is busy, and returns the final status.
    pub(crate) async fn send(&mut self, request: &str) -> u16 {
        for _ in 0..SENDS_PER_REQUEST_MAX {
            self.requests_sent += 1;
            let status = self.raw.send(request.as_bytes()).await.unwrap();
            if !matches!(status, 503 | 504) {
                return status;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        panic!("no definite response to {request}: {}", self.raw.body());
    }

    /// Like [`Connection::call`], but panics unless the response has `status`.
    pub(crate) async fn call_expecting(&mut self, request: &BuyerRequest, buyer: u64, status: u16) {
        assert_eq!(self.call(request, buyer).await, status, "{}: {}", request.0[0], self.raw.body());
    }
}

/// Runs `client` on all connections concurrently.
async fn run_on_each_connection(connections: &mut [Connection], client: impl AsyncFn(&mut Connection)) {
    let clients: FuturesUnordered<_> = connections.iter_mut().map(|connection| client(connection)).collect();
    clients.collect::<()>().await;
}

/// Calls `send` for each number below `count`, on whichever connection is free.
pub(crate) async fn distribute_requests(
    connections: &mut [Connection],
    count: u64,
    send: impl AsyncFn(&mut Connection, u64),
) {
    let next = Cell::new(0);
    run_on_each_connection(connections, async |connection| {
        while next.get() < count {
            send(connection, next.replace(next.get() + 1)).await;
        }
    })
    .await;
}

/// The latencies of a run of holds, in ascending order.
pub(crate) struct Latencies(Vec<Duration>);

impl Latencies {
    pub(crate) fn count(&self) -> u64 {
        self.0.len() as u64
    }

    pub(crate) fn percentile_ms(&self, percent: usize) -> f64 {
        self.0[(self.0.len() - 1) * percent / 100].as_secs_f64() * 1e3
    }
}

/// Reserves with each of `requests` in turn, each time for a new buyer, until `step` has completed. Latency counts from a
/// request's scheduled time, and includes retries.
pub(crate) async fn send_at_fixed_rate<T>(
    connections: &mut [Connection],
    requests: &[BuyerRequest],
    interval: Duration,
    next_buyer: &Cell<u64>,
    step: impl Future<Output = T>,
) -> (Latencies, T) {
    let next_due = Cell::new(Instant::now());
    let ends_at = Cell::new(None);
    let latencies = RefCell::new(Vec::new());

    let holds = run_on_each_connection(connections, async |connection| {
        loop {
            let due = next_due.replace(next_due.get() + interval);
            tokio::time::sleep_until(due.into()).await;
            if ends_at.get().is_some_and(|end: Instant| due > end) {
                return;
            }

            let buyer = next_buyer.replace(next_buyer.get() + 1);
            let request = &requests[usize::try_from(buyer).unwrap() % requests.len()];
            connection.call_expecting(request, buyer, RESERVATION_GRANTED_STATUS).await;
            latencies.borrow_mut().push(due.elapsed());
        }
    });
    let timed_step = async {
        let output = step.await;
        ends_at.set(Some(Instant::now()));
        output
    };
    let ((), output) = tokio::join!(holds, timed_step);

    let mut latencies = latencies.into_inner();
    latencies.sort_unstable();
    (Latencies(latencies), output)
}
