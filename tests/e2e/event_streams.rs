//! Tests that event streams on every node of a real cluster show changes made through any node.

use std::net::SocketAddr;
use std::time::Duration;

use cluster::{
    Cluster, ClusterSettings, Product, ReservationRequest, confirm_payment_request, http_client_builder,
};
use reqwest::{Response, StatusCode};
use serde_json::Value;

/// Time limit for each wait, long enough for several elections on a loaded machine.
const TIMEOUT: Duration = Duration::from_secs(30);

/// An open server-sent event stream.
pub(crate) struct EventStream {
    response: Response,
    buffer: String,
}

impl EventStream {
    /// Opens the stream at `path` as a browser would: the only custom header is `Last-Event-ID`, for
    /// reconnects.
    pub(crate) async fn open(node_address: SocketAddr, path: &str, last_event_id: &str) -> EventStream {
        let url = format!("http://{node_address}{path}");
        let http = http_client_builder().build().expect("HTTP client builds");
        let response = http.get(url).header("Last-Event-ID", last_event_id).send().await;
        let response = response.expect("node responds");
        assert_eq!(response.status(), StatusCode::OK, "{path}");
        EventStream { response, buffer: String::new() }
    }

    /// Returns the id and data of the next event, or `None` when the stream ends.
    async fn next(&mut self) -> Option<(Option<String>, Value)> {
        loop {
            if let Some((event, rest)) = self.buffer.split_once("\n\n") {
                let field = |name| event.lines().filter_map(|line| line.strip_prefix(name)).next_back();
                let (id, data) = (field("id: ").map(str::to_owned), field("data: ").map(str::to_owned));
                self.buffer = rest.to_owned();
                if let Some(data) = data {
                    return Some((id, serde_json::from_str(&data).expect("valid JSON")));
                }
                continue;
            }
            let chunk = tokio::time::timeout(TIMEOUT, self.response.chunk())
                .await
                .expect("data arrives before the timeout");
            let chunk = chunk.expect("read from stream")?;
            self.buffer.push_str(std::str::from_utf8(&chunk).expect("valid UTF-8"));
        }
    }

    /// Waits for an event whose `field` equals `value`, and returns its id.
    pub(crate) async fn wait_for(&mut self, field: &str, value: impl Into<Value>) -> Option<String> {
        let value = value.into();
        loop {
            let (id, data) = self.next().await.expect("stream is still open");
            if data[field] == value {
                return id;
            }
        }
    }
}

#[tokio::test]
async fn changes_are_streamed_by_every_node() {
    let mut cluster = Cluster::start(ClusterSettings::light_load()).await;
    let api = cluster.api.clone();
    api.put_product(&Product::new("shoe", 10)).await;
    let node_addresses = [1, 2, 3].map(|node| cluster.ports.http_address(node));
    let mut stock_streams = Vec::new();
    for address in node_addresses {
        stock_streams.push(EventStream::open(address, "/v1/products/shoe/stock/stream", "").await);
    }
    let reservation_request = ReservationRequest::new("shoe", "b-1", "k");
    let reserve_response = api.call(1, &reservation_request.to_api_request()).await;
    let stream_path_and_query = reserve_response.str_field("stream_url").to_owned();
    let mut reservation_streams = Vec::new();
    for address in node_addresses {
        let mut stream = EventStream::open(address, &stream_path_and_query, "").await;
        let ticket = stream.wait_for("status", "held").await.expect("event id is a reconnect ticket");
        reservation_streams.push((stream, ticket));
    }
    for stock_stream in &mut stock_streams {
        stock_stream.wait_for("held", 1).await;
    }

    // A graceful shutdown ends the node's streams cleanly, and browsers resume them on another node. Both the
    // stream's URL and the last event id carry a ticket (a signed access token). The ticket in the event id
    // lets the browser resume even if the ticket in the URL has expired.
    let (mut stream, ticket) = reservation_streams.remove(2);
    assert!(cluster.stop(3).await.success());
    assert!(stream.next().await.is_none());
    let (path, _) = stream_path_and_query.split_once('=').expect("URL contains a ticket");
    let mut resumed_stream = EventStream::open(node_addresses[0], &format!("{path}=expired"), &ticket).await;
    resumed_stream.wait_for("status", "held").await;
    reservation_streams.push((resumed_stream, ticket));

    let reservation_id = reserve_response.str_field("id");
    assert!(api.call(2, &confirm_payment_request(reservation_id, "b-1")).await.is_success());
    for (mut stream, _) in reservation_streams {
        assert_eq!(stream.wait_for("status", "paid").await.as_deref(), Some("end"));
        assert!(stream.next().await.is_none(), "the stream should end after a final status");
    }
    for stock_stream in &mut stock_streams[..2] {
        stock_stream.wait_for("sold", 1).await;
    }
}
