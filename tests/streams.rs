//! Tests that event streams on every node of a real cluster show changes made through any node.

use std::net::SocketAddr;
use std::time::Duration;

use cluster::{Cluster, Placing, Product, Settings, confirm};
use reqwest::{Response, StatusCode};
use serde_json::Value;

/// Long enough for several elections on a loaded machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// An open server-sent event stream.
struct Stream {
    response: Response,
    text: String,
}

impl Stream {
    /// Opens the stream at `path` as a browser would: the only custom header is `Last-Event-ID`, for
    /// reconnects.
    async fn open(node: SocketAddr, path: &str, last_event: &str) -> Stream {
        let url = format!("http://{node}{path}");
        let response = reqwest::Client::new().get(url).header("Last-Event-ID", last_event).send().await;
        let response = response.expect("node responds");
        assert_eq!(response.status(), StatusCode::OK, "{path}");
        Stream { response, text: String::new() }
    }

    /// Returns the id and data of the next event, or `None` when the stream ends.
    async fn next(&mut self) -> Option<(Option<String>, Value)> {
        loop {
            if let Some((event, rest)) = self.text.split_once("\n\n") {
                let field = |name| event.lines().filter_map(|line| line.strip_prefix(name)).next_back();
                let (id, data) = (field("id: ").map(str::to_owned), field("data: ").map(str::to_owned));
                self.text = rest.to_owned();
                if let Some(data) = data {
                    return Some((id, serde_json::from_str(&data).expect("valid JSON")));
                }
                continue;
            }
            let chunk = tokio::time::timeout(PATIENCE, self.response.chunk())
                .await
                .expect("data arrives before the timeout");
            let chunk = chunk.expect("read from stream")?;
            self.text.push_str(std::str::from_utf8(&chunk).expect("valid UTF-8"));
        }
    }

    /// Waits for an event whose `field` equals `value`, and returns its id.
    async fn until(&mut self, member: &str, value: impl Into<Value>) -> Option<String> {
        let value = value.into();
        loop {
            let (id, data) = self.next().await.expect("stream is still open");
            if data[member] == value {
                return id;
            }
        }
    }
}

#[tokio::test]
async fn what_happens_at_one_node_is_seen_at_all() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let api = cluster.api.clone();
    api.put(&Product::new("shoe", 10)).await;
    let nodes = [1, 2, 3].map(|node| cluster.ports.http(node));
    let mut stocks = Vec::new();
    for node in nodes {
        stocks.push(Stream::open(node, "/v1/products/shoe/stock/stream", "").await);
    }
    let placing = Placing { product: "shoe".to_owned(), buyer: "b-1".to_owned(), key: "k".to_owned() };
    let reserved = api.settle(1, &placing.errand()).await.answer.expect("definite response");
    let url = reserved.text("stream_url").to_owned();
    let mut watching = Vec::new();
    for node in nodes {
        let mut stream = Stream::open(node, &url, "").await;
        let ticket = stream.until("status", "held").await.expect("event id is a reconnect ticket");
        watching.push((stream, ticket));
    }
    for stock in &mut stocks {
        stock.until("held", 1).await;
    }

    // A graceful shutdown ends the node's streams cleanly, and browsers resume them on another node.
    let (mut stream, ticket) = watching.remove(2);
    assert!(cluster.stop(3).await.success());
    assert!(stream.next().await.is_none());
    let (path, _) = url.split_once('=').expect("URL contains a ticket");
    let mut back = Stream::open(nodes[0], &format!("{path}=expired"), &ticket).await;
    back.until("status", "held").await;
    watching.push((back, ticket));

    let reservation = reserved.text("id");
    let confirmed = api.settle(2, &confirm(reservation, "b-1")).await;
    assert!(confirmed.answer.is_some_and(|answer| answer.is_done()));
    for (mut stream, _) in watching {
        assert_eq!(stream.until("status", "paid").await.as_deref(), Some("end"));
        assert!(stream.next().await.is_none(), "the stream should end after a final status");
    }
    for stock in &mut stocks[..2] {
        stock.until("sold", 1).await;
    }
}
