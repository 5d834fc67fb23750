//! Bodies over HTTP/2: responses that a client does not read, and requests that wait for `100 Continue`.

use std::future::poll_fn;
use std::time::Duration;

use axum::http::{Request, Response};
use bytes::Bytes;
use gateway::ConnectionConfig;
use h2::client::{Builder, SendRequest};
use h2::{Reason, RecvStream};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until, timeout};

use crate::draw_proof::{PROOF_PATH, close_and_commit_draw, open_draw};
use crate::fixture::{GatewayFixture, TEST_TIMEOUT, VIEWER_TOKEN};
use crate::raw_http::{TestServer, start_server};

const STALL_TIMEOUT: Duration = Duration::from_millis(400);

struct Client {
    fixture: GatewayFixture,
    server: TestServer,
    requests: SendRequest<Bytes>,
    connection: JoinHandle<Result<(), h2::Error>>,
}

impl Client {
    async fn connect(stream_window_bytes: u32) -> Client {
        let config =
            ConnectionConfig { stalled_response_timeout: STALL_TIMEOUT, ..ConnectionConfig::default() };
        let (fixture, server) = start_server(config).await;

        let stream = TcpStream::connect(server.address).await.expect("connection succeeds");
        let mut builder = Builder::new();
        builder.initial_window_size(stream_window_bytes).initial_connection_window_size(1 << 24);
        let (requests, connection) = builder.handshake(stream).await.expect("HTTP/2 handshake succeeds");
        Client { fixture, server, requests, connection: tokio::spawn(connection) }
    }

    /// Returns the response before its body is read.
    async fn get(&mut self, path: &str) -> Response<RecvStream> {
        let request = Request::get(format!("http://shop{path}"))
            .header("Authorization", format!("Bearer {VIEWER_TOKEN}"));
        let (response, _) =
            self.requests.send_request(request.body(()).expect("valid"), true).expect("a stream");
        response.await.expect("a response")
    }

    async fn stop(mut self) {
        assert_eq!(self.get("/healthz").await.status(), 200, "the connection is still open");
        self.connection.abort();
        assert_eq!(self.server.stop().await.aborted_connections, 0);
    }
}

/// Waits for the stream's reset, without giving the server room for more data.
async fn assert_reset(response: Response<RecvStream>) {
    assert_eq!(response.status(), 200);
    let mut body = response.into_body();
    loop {
        if let Err(error) = timeout(TEST_TIMEOUT, body.data()).await.expect("in time").expect("no end") {
            assert!(error.is_reset() && error.reason() == Some(Reason::CANCEL), "{error:?}");
            return;
        }
    }
}

#[tokio::test]
async fn only_the_stream_whose_response_is_not_read_is_reset() {
    let mut client = Client::connect(64 << 10).await;
    let _events = client.get("/v1/products/phone/stock/stream").await;

    assert_reset(client.get("/openapi.json").await).await;

    client.fixture.assert_metric("flashsale_http_connections_slow_total{with=\"answer\"} 1").await;
    client.fixture.assert_metric("flashsale_streams_open{stream=\"stock\"} 1").await;
    client.stop().await;
}

#[tokio::test]
async fn short_response_and_event_stream_without_a_window_are_reset() {
    let mut client = Client::connect(0).await;

    let responses =
        [client.get("/v1/products/phone/stock").await, client.get("/v1/products/phone/stock/stream").await];
    for response in responses {
        assert_reset(response).await;
    }

    client.fixture.wait_for_metric("flashsale_streams_open{stream=\"stock\"} 0").await;
    client.stop().await;
}

#[tokio::test]
async fn paused_exports_give_up_their_slots() {
    let mut client = Client::connect(16).await;

    let paused = [client.get("/v1/orders/export").await, client.get("/v1/orders/export").await];
    for response in paused {
        assert_reset(response).await;
    }

    assert_eq!(client.get("/v1/orders/export").await.status(), 200);
    client.stop().await;
}

#[tokio::test]
async fn large_download_may_be_slow_but_must_not_stall() {
    const PROOF_BYTES: usize = 3 << 20;
    let mut client = Client::connect(64 << 10).await;
    open_draw(&client.fixture, &[]).await;
    close_and_commit_draw(&client.fixture);
    client.fixture.backend.set_draw_proof(vec![b' '; PROOF_BYTES].into());

    let mut body = client.get(PROOF_PATH).await.into_body();
    let (started_at, mut received) = (Instant::now(), 0);
    while let Some(data) = body.data().await {
        let len = data.expect("the download is not cut off").len();
        received += len;
        body.flow_control().release_capacity(len).expect("it was received");
        // Pace the reads so that the whole download takes three times as long as the timeout.
        sleep_until(started_at + (3 * STALL_TIMEOUT).mul_f64(received as f64 / PROOF_BYTES as f64)).await;
    }
    assert_eq!(received, PROOF_BYTES);

    assert_reset(client.get(PROOF_PATH).await).await;
    client.stop().await;
}

#[tokio::test]
async fn requests_end_with_their_connection() {
    let mut client = Client::connect(64 << 10).await;
    let _events = client.get("/v1/products/phone/stock/stream").await;
    client.fixture.assert_metric("flashsale_streams_open{stream=\"stock\"} 1").await;

    client.connection.abort();

    client.fixture.wait_for_metric("flashsale_streams_open{stream=\"stock\"} 0").await;
    client.server.stop().await;
}

#[tokio::test]
async fn client_that_expects_100_continue_is_asked_only_for_a_body_that_is_read() {
    let mut client = Client::connect(64 << 10).await;

    for (path, body_bytes, interim_status, status) in [
        ("/v1/products/phone/reservations", 14, Some(100), 201),
        ("/v1/products/phone/purchases", 14, Some(100), 403),
        ("/v1/products/phone/reservations", 1_000_000, None, 413),
    ] {
        let request = Request::post(format!("http://shop{path}"))
            .header("Buyer-Id", "ann")
            .header("Idempotency-Key", status.to_string())
            .header("Content-Type", "application/json")
            .header("Content-Length", body_bytes)
            .header("Expect", "100-Continue");
        let (mut response, mut body) =
            client.requests.send_request(request.body(()).expect("valid"), false).expect("a stream");

        let interim = timeout(TEST_TIMEOUT, poll_fn(|context| response.poll_informational(context))).await;
        let interim = interim.expect("in time").map(|interim| interim.expect("no reset").status().as_u16());
        assert_eq!(interim, interim_status, "{path}");
        if interim.is_some() {
            body.send_data(Bytes::from_static(br#"{"quantity":1}"#), true).expect("the stream is open");
        }
        assert_eq!(response.await.expect("a response").status(), status, "{path}");
    }
    client.stop().await;
}
