//! A minimal HTTP client for simulated buyers. It does as little as possible, because it shares the machine's
//! CPUs with the servers that it measures.

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

const RETRY_DELAY: Duration = Duration::from_millis(20);
const SENDS_PER_REQUEST_MAX: u32 = 1_000;

/// A request that any buyer can send.
pub(crate) struct RequestTemplate {
    text_before_buyer_id: String,
    text_after_buyer_id: String,
}

impl RequestTemplate {
    fn new(method: &str, path: &str, headers: &str, body: &str) -> RequestTemplate {
        let length = body.len();
        let content = format!("content-type: application/json\r\ncontent-length: {length}\r\n");
        let content = if method == "GET" { "" } else { &content };
        RequestTemplate {
            text_before_buyer_id: format!(
                "{method} {path} HTTP/1.1\r\nhost: shop\r\n{headers}{content}buyer-id: "
            ),
            text_after_buyer_id: format!("\r\n\r\n{body}"),
        }
    }

    /// Returns a request to reserve one unit. Idempotency keys are scoped to a buyer, so all buyers can use
    /// the same key.
    pub(crate) fn reserve(product: &str) -> RequestTemplate {
        let (path, key) =
            (format!("/v1/products/{product}/reservations"), format!("idempotency-key: {product}\r\n"));
        RequestTemplate::new("POST", &path, &key, r#"{"quantity":1}"#)
    }

    pub(crate) fn join_queue(product_group: &str) -> RequestTemplate {
        RequestTemplate::new("POST", &format!("/v1/groups/{product_group}/queue"), "", "{}")
    }

    pub(crate) fn poll_queue(product_group: &str) -> RequestTemplate {
        RequestTemplate::new("GET", &format!("/v1/groups/{product_group}/queue"), "", "")
    }

    /// Returns a request to enter the draw for `product`. Draws belong to product groups, so the
    /// product's group must have the same id as the product.
    pub(crate) fn enter_draw(product: &str) -> RequestTemplate {
        let body = format!(r#"{{"product_id":"{product}"}}"#);
        RequestTemplate::new("POST", &format!("/v1/groups/{product}/draw/entries"), "", &body)
    }

    pub(crate) fn poll_draw(product_group: &str) -> RequestTemplate {
        RequestTemplate::new("GET", &format!("/v1/groups/{product_group}/draw/entries"), "", "")
    }
}

pub(crate) struct Connection {
    stream: TcpStream,
    response: Vec<u8>,
    body_start: usize,
    /// The number of requests sent, including retries.
    pub(crate) requests_sent: u64,
}

impl Connection {
    pub(crate) async fn open(address: SocketAddr) -> Connection {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        Connection { stream, response: Vec::with_capacity(4_096), body_start: 0, requests_sent: 0 }
    }

    /// Sends a request with a 16-byte buyer id that contains the number `buyer`. Retries after a 503 or 504,
    /// and returns the final status.
    pub(crate) async fn call(&mut self, template: &RequestTemplate, buyer: u64) -> u16 {
        let request =
            format!("{}buyer-{buyer:010}{}", template.text_before_buyer_id, template.text_after_buyer_id);
        for _ in 0..SENDS_PER_REQUEST_MAX {
            self.requests_sent += 1;
            self.stream.write_all(request.as_bytes()).await.unwrap();
            self.body_start = harness::read_response(&mut self.stream, &mut self.response).await;
            let status = str::from_utf8(&self.response["HTTP/1.1 ".len()..][..3]).unwrap().parse().unwrap();
            if !matches!(status, 503 | 504) {
                return status;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        panic!("no definite response to {request}: {}", self.body());
    }

    /// Like [`Connection::call`], but panics unless the response has `status`.
    pub(crate) async fn call_expecting(&mut self, template: &RequestTemplate, buyer: u64, status: u16) {
        assert_eq!(
            self.call(template, buyer).await,
            status,
            "{}: {}",
            template.text_before_buyer_id,
            self.body()
        );
    }

    /// Returns the body of the latest response.
    pub(crate) fn body(&self) -> &str {
        str::from_utf8(&self.response[self.body_start..]).unwrap()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(self.body()).unwrap()
    }
}

/// Runs `client` on all connections concurrently.
pub(crate) async fn run_on_each_connection(
    connections: &mut [Connection],
    client: impl AsyncFn(&mut Connection),
) {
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
