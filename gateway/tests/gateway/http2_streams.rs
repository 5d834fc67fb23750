//! The streams of one HTTP/2 connection: their limits, cancellation and independence.
//!
//! The server shares the test's thread, so it lags until the test has written a whole burst.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gateway::{BuyerAuth, Config, ConnectionConfig, ForwardedHeader, LimiterConfig, TrustedProxies};
use serde_json::json;

use crate::fake_backend::{Fault, RequestGate};
use crate::fixture::{GatewayFixture, test_config};
use crate::raw_http::{RawConnection, TestServer};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PROTOCOL_ERROR: u8 = 1;
const REFUSED_STREAM: u8 = 7;
const CANCEL: u8 = 8;
const ENHANCE_YOUR_CALM: u8 = 11;
const FRAME_BYTES_MAX: usize = 16 * 1024;
const QUANTITY: &[u8] = br#"{"quantity":1}"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Held,
    OtherResponse,
    EmptyResponse,
    Reset(u8),
    Pong,
    GoAway(u8),
}

/// A client that does not wait for the server's settings.
struct Proxy {
    fixture: GatewayFixture,
    server: TestServer,
    connection: RawConnection,
    unsent: Vec<u8>,
    next_stream: u32,
}

impl Proxy {
    async fn connect(trusted_network: &str, connection_config: ConnectionConfig) -> Proxy {
        let networks = vec![trusted_network.parse().expect("a network")];
        let proxies = TrustedProxies::new(networks, ForwardedHeader::default(), &[]);
        let limiter_config = LimiterConfig { proxies, ..LimiterConfig::default() };
        let fixture =
            GatewayFixture::new(Config { limiter_config, connection_config, ..test_config(BuyerAuth::Open) });
        fixture.create_product("phone", json!({ "stock": 10_000 })).await;

        let server = TestServer::start(&fixture).await;
        let connection = server.connect().await;
        let unsent = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        let mut proxy = Proxy { fixture, server, connection, unsent, next_stream: 1 };
        proxy.queue(SETTINGS, 0, 0, &[]);
        proxy.queue(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes());
        proxy
    }

    async fn trusted() -> Proxy {
        Proxy::connect("127.0.0.0/8", ConnectionConfig::default()).await
    }

    async fn untrusted() -> Proxy {
        Proxy::connect("192.0.2.0/24", ConnectionConfig::default()).await
    }

    fn queue(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let [high, low] = u16::try_from(payload.len()).expect("a short frame").to_be_bytes();
        self.unsent.extend([0, high, low, kind, flags]);
        self.unsent.extend(stream.to_be_bytes());
        self.unsent.extend(payload);
    }

    /// Queues the head of an attempt by a new buyer, and returns its stream.
    fn open(&mut self) -> u32 {
        let stream = self.next_stream;
        self.next_stream += 2;

        // In HPACK, 0x83 is POST, 0x86 is http, and 4 is the name `:path`. Each literal follows its length.
        let headers = format!(
            "\x04\x1f/v1/products/phone/reservations\0\x0ccontent-type\x10application/json\
             \0\x0fidempotency-key\x01k\0\x08buyer-id\x06{stream:06}"
        );
        self.queue(HEADERS, END_HEADERS, stream, &[b"\x83\x86", headers.as_bytes()].concat());
        stream
    }

    /// Queues the head of a `GET` with a `User-Agent`, and returns its stream.
    fn get(&mut self, path: &[u8], user_agent: &[u8], mut flags: u8) -> u32 {
        let stream = self.next_stream;
        self.next_stream += 2;

        // 0x82 is GET, and 15 + 43 is the name `user-agent`.
        let block = [b"\x82\x86\x04", &*literal(path), b"\x0f\x2b", &literal(user_agent)].concat();
        let mut fragments = block.chunks(FRAME_BYTES_MAX).peekable();
        let mut kind = HEADERS;
        while let Some(fragment) = fragments.next() {
            let end = if fragments.peek().is_none() { END_HEADERS } else { 0 };
            self.queue(kind, flags | end, stream, fragment);
            (kind, flags) = (CONTINUATION, 0);
        }
        stream
    }

    fn finish(&mut self, stream: u32) {
        self.queue(DATA, END_STREAM, stream, QUANTITY);
    }

    fn attempt(&mut self) -> u32 {
        let stream = self.open();
        self.finish(stream);
        stream
    }

    fn cancel(&mut self, stream: u32) {
        self.queue(RST_STREAM, 0, stream, &[0, 0, 0, CANCEL]);
    }

    fn attempt_and_cancel(&mut self, count: usize) {
        for _ in 0..count {
            let stream = self.attempt();
            self.cancel(stream);
        }
    }

    /// Writes the queued frames, and counts the next `count` events.
    async fn exchange(&mut self, count: usize) -> Vec<(Event, usize)> {
        self.connection.try_send(std::mem::take(&mut self.unsent)).await;

        let mut counts = BTreeMap::new();
        while counts.values().sum::<usize>() < count {
            let head = self.connection.read_bytes(9).await;
            let payload = self.connection.read_bytes(u16::from_be_bytes([head[1], head[2]]).into()).await;
            let event = match head[3] {
                DATA if String::from_utf8_lossy(&payload).contains(r#""status":"held""#) => Event::Held,
                DATA => Event::OtherResponse,
                HEADERS if head[4] & END_STREAM != 0 => Event::EmptyResponse,
                RST_STREAM => Event::Reset(payload[3]),
                PING => Event::Pong,
                GOAWAY => return vec![(Event::GoAway(payload[7]), 1)],
                _ => continue,
            };
            *counts.entry(event).or_default() += 1;
        }
        counts.into_iter().collect()
    }

    /// Writes the queued frames, and counts the events before the next `wanted` one.
    async fn exchange_until(&mut self, wanted: Event) -> BTreeMap<Event, usize> {
        let mut counts = BTreeMap::new();
        loop {
            match self.exchange(1).await[0].0 {
                event if event == wanted => return counts,
                Event::GoAway(reason) => panic!("the server has closed the connection with error {reason}"),
                event => *counts.entry(event).or_default() += 1,
            }
        }
    }

    /// Asserts that the connection is open, and that the attempt on `stream` still succeeds.
    async fn finish_and_stop(mut self, stream: u32) {
        self.finish(stream);
        self.exchange_until(Event::Held).await;
        self.stop().await;
    }

    async fn assert_aborted(self, reason: &str) {
        drop(self.connection);
        let line = format!("flashsale_http_connections_aborted_total{{reason=\"{reason}\"}} 1");
        self.fixture.wait_for_metric(&line).await;
        self.server.stop().await;
    }

    async fn stop(self) {
        drop(self.connection);
        assert_eq!(self.server.stop().await.aborted_connections, 0);
    }
}

/// Encodes a string as HPACK does without compression.
fn literal(bytes: &[u8]) -> Vec<u8> {
    let mut encoded = vec![bytes.len().min(127).to_le_bytes()[0]];
    if let Some(mut rest) = bytes.len().checked_sub(127) {
        while rest >= 128 {
            encoded.push(rest.to_le_bytes()[0] | 0x80);
            rest >>= 7;
        }
        encoded.push(rest.to_le_bytes()[0]);
    }
    [&encoded, bytes].concat()
}

#[tokio::test]
async fn buyers_who_give_up_while_the_node_lags_disturb_no_others() {
    let mut proxy = Proxy::untrusted().await;

    // In all, that is more than a flood may have, but the holds in between make up for it.
    for _ in 0..10 {
        proxy.attempt_and_cancel(128);
        for _ in 0..60 {
            proxy.attempt();
        }
        assert_eq!(proxy.exchange(60).await, [(Event::Held, 60)]);
    }
    proxy.stop().await;
}

#[tokio::test]
async fn flood_of_resets_is_cut_off_although_the_node_keeps_up() {
    let mut proxy = Proxy::untrusted().await;
    let stock = proxy.fixture.stock_counts("phone").await;

    for _ in 0..16 {
        proxy.attempt_and_cancel(64);
        proxy.queue(PING, 0, 0, &[0; 8]);
        assert_eq!(proxy.exchange(1).await, [(Event::Pong, 1)]);
    }
    proxy.attempt_and_cancel(1);
    assert_eq!(proxy.exchange(1).await, [(Event::GoAway(ENHANCE_YOUR_CALM), 1)]);

    assert_eq!(proxy.fixture.stock_counts("phone").await, stock, "no cancelled attempt was submitted");
    proxy.assert_aborted("flood").await;
}

#[tokio::test]
async fn only_a_trusted_proxy_may_start_with_900_streams() {
    let mut trusted = Proxy::trusted().await;
    let streams = Vec::from_iter((0..900).map(|_| trusted.open()));
    for stream in streams {
        trusted.finish(stream);
    }
    assert_eq!(trusted.exchange(900).await, [(Event::Held, 900)]);
    trusted.stop().await;

    let mut other = Proxy::untrusted().await;
    for _ in 0..900 {
        other.open();
    }
    assert_eq!(other.exchange(900 - 128).await, [(Event::Reset(REFUSED_STREAM), 900 - 128)]);
    other.stop().await;
}

#[tokio::test]
async fn waiting_attempt_delays_no_other_and_ends_with_its_stream() {
    let mut proxy = Proxy::untrusted().await;
    let gate = RequestGate::new();
    proxy.fixture.backend.inject_fault(Fault::Blocked(gate.clone()));
    let waiting = proxy.attempt();
    proxy.exchange(0).await;
    gate.wait_for_arrival().await;

    let without_body = proxy.open();
    proxy.attempt();
    assert_eq!(proxy.exchange(1).await, [(Event::Held, 1)]);
    assert_eq!(Arc::strong_count(&gate), 2, "the first attempt still waits");

    proxy.cancel(waiting);
    proxy.finish(without_body);
    assert_eq!(proxy.exchange(1).await, [(Event::Held, 1)]);
    assert_eq!(Arc::strong_count(&gate), 1, "the reset has dropped the first attempt");
    proxy.stop().await;
}

#[tokio::test]
async fn panic_of_one_attempt_leaves_the_connection_open() {
    let mut proxy = Proxy::untrusted().await;
    proxy.fixture.backend.inject_fault(Fault::Panic);

    proxy.attempt();
    proxy.attempt();
    assert_eq!(proxy.exchange(2).await, [(Event::Held, 1), (Event::OtherResponse, 1)]);
    proxy.stop().await;
}

#[tokio::test]
async fn flood_of_resets_leaves_a_proxys_connection_open() {
    let mut proxy = Proxy::trusted().await;
    let waiting = proxy.open();

    for _ in 0..30_000 {
        let stream = proxy.open();
        proxy.cancel(stream);
    }
    proxy.finish_and_stop(waiting).await;
}

#[tokio::test]
async fn malformed_urls_close_only_a_strangers_connection() {
    for path in [&b"/v1/products?search=\""[..], b"/caf\xe9"] {
        let mut proxy = Proxy::trusted().await;
        let waiting = proxy.open();

        for _ in 0..11 {
            for _ in 0..100 {
                proxy.get(path, b"script", END_STREAM);
            }
            assert_eq!(proxy.exchange(100).await, [(Event::Reset(PROTOCOL_ERROR), 100)]);
        }
        proxy.finish_and_stop(waiting).await;
    }

    let mut stranger = Proxy::untrusted().await;
    for _ in 0..1_100 {
        stranger.get(b"/?\"", b"script", END_STREAM);
    }
    assert_eq!(stranger.exchange(1_100).await, [(Event::GoAway(ENHANCE_YOUR_CALM), 1)]);
    stranger.assert_aborted("flood").await;

    let mut stranger = Proxy::untrusted().await;
    stranger.get(b"/caf\xe9", b"script", END_STREAM);
    assert_eq!(stranger.exchange(1).await, [(Event::GoAway(PROTOCOL_ERROR), 1)]);
    stranger.assert_aborted("protocol_error").await;
}

#[tokio::test]
async fn control_character_in_a_header_leaves_a_proxys_connection_open() {
    let mut proxy = Proxy::trusted().await;
    let waiting = proxy.open();

    proxy.get(b"/healthz", b"script\x01", END_STREAM);
    assert_eq!(proxy.exchange(1).await, [(Event::OtherResponse, 1)]);
    proxy.finish_and_stop(waiting).await;
}

#[tokio::test]
async fn backlog_of_refused_streams_leaves_a_proxys_connection_open() {
    let mut proxy = Proxy::trusted().await;
    let admitted = Vec::from_iter((0..1_024).map(|_| proxy.open()));

    for _ in 0..2_100 {
        proxy.attempt();
    }
    proxy.queue(PING, 0, 0, &[0; 8]);
    assert_eq!(proxy.exchange_until(Event::Pong).await[&Event::Reset(REFUSED_STREAM)], 2_100);
    proxy.finish_and_stop(admitted[0]).await;
}

#[tokio::test]
async fn huge_headers_leave_a_proxys_connection_open() {
    let mut proxy = Proxy::trusted().await;
    let waiting = proxy.open();

    // Envoy passes on up to 60 KiB by default.
    for (bytes, event) in
        [(15_000, Event::OtherResponse), (17_000, Event::EmptyResponse), (200_000, Event::EmptyResponse)]
    {
        proxy.get(b"/healthz", &b"a".repeat(bytes), END_STREAM);
        assert_eq!(proxy.exchange(1).await, [(event, 1)], "{bytes} bytes");
    }
    proxy.finish_and_stop(waiting).await;
}

#[tokio::test]
async fn empty_frame_before_each_end_is_accepted() {
    for mut proxy in [Proxy::trusted().await, Proxy::untrusted().await] {
        for _ in 0..300 {
            let stream = proxy.open();
            proxy.queue(DATA, 0, stream, QUANTITY);
            proxy.queue(DATA, 0, stream, &[]);
            proxy.queue(DATA, END_STREAM, stream, &[]);
            assert_eq!(proxy.exchange(1).await, [(Event::Held, 1)]);
        }
        proxy.stop().await;
    }
}

#[tokio::test]
async fn empty_and_tiny_frames_leave_a_proxys_connection_open() {
    let mut proxy = Proxy::trusted().await;
    let waiting = proxy.open();

    for _ in 0..300 {
        let stream = proxy.get(b"/healthz", b"script", 0);
        proxy.queue(DATA, 0, stream, &[]);
        proxy.queue(DATA, END_STREAM, stream, &[]);
        assert_eq!(proxy.exchange(1).await, [(Event::OtherResponse, 1)]);
    }

    // These bodies arrive after their responses.
    for _ in 0..50 {
        let stream = proxy.get(b"/healthz", b"script", 0);
        proxy.exchange_until(Event::OtherResponse).await;
        for _ in 0..4_000 {
            proxy.queue(DATA, 0, stream, b" ");
        }
    }
    proxy.finish_and_stop(waiting).await;
}

#[tokio::test]
async fn body_may_arrive_byte_by_byte() {
    let mut proxy = Proxy::trusted().await;
    let stream = proxy.open();

    for byte in b" ".repeat(3_000).iter().chain(QUANTITY) {
        proxy.queue(DATA, 0, stream, &[*byte]);
    }
    proxy.queue(DATA, END_STREAM, stream, &[]);

    assert_eq!(proxy.exchange(1).await, [(Event::Held, 1)]);
    proxy.stop().await;
}

#[tokio::test]
async fn client_that_holds_up_a_graceful_close_is_disconnected() {
    let timeout = Duration::from_millis(500);
    let config = ConnectionConfig {
        idle_timeout: timeout,
        stalled_response_timeout: timeout,
        ..ConnectionConfig::default()
    };
    let mut proxy = Proxy::connect("192.0.2.0/24", config).await;

    proxy.attempt();
    assert_eq!(proxy.exchange(1).await, [(Event::Held, 1)]);

    // The client never acknowledges the ping after `GOAWAY`. The server's own ping would time out after 20 s.
    let closed = proxy.fixture.wait_for_metric("flashsale_http_connections 0");
    tokio::time::timeout(Duration::from_secs(15), closed).await.expect("the server closes the connection");
    proxy.stop().await;
}

#[tokio::test]
async fn header_with_an_invalid_name_leaves_the_connection_open() {
    let mut proxy = Proxy::trusted().await;
    let waiting = proxy.open();
    // The first request adds the header to the table, and the second names it by its index.
    for header in [&b"\x40\x04x[y]\x01z"[..], b"\xbe"] {
        let block = [b"\x82\x86\x04", &*literal(b"/healthz"), header].concat();
        proxy.queue(HEADERS, END_HEADERS | END_STREAM, proxy.next_stream, &block);
        proxy.next_stream += 2;
        assert_eq!(proxy.exchange(1).await, [(Event::OtherResponse, 1)]);
    }
    proxy.finish_and_stop(waiting).await;
}

#[tokio::test]
async fn connection_with_an_open_event_stream_is_not_idle() {
    let config = ConnectionConfig { idle_timeout: Duration::from_millis(100), ..ConnectionConfig::default() };
    let mut proxy = Proxy::connect("192.0.2.0/24", config).await;
    let stream = proxy.get(b"/v1/products/phone/stock/stream", b"test", END_STREAM);
    proxy.exchange_until(Event::OtherResponse).await;

    // The server pings a silent connection after each idle timeout, so the pings show that several have passed.
    for _ in 0..5 {
        let payload = loop {
            let head = proxy.connection.read_bytes(9).await;
            let payload = proxy.connection.read_bytes(u16::from_be_bytes([head[1], head[2]]).into()).await;
            assert_ne!(head[3], GOAWAY);
            if head[3] == PING {
                break payload;
            }
        };
        proxy.queue(PING, 1, 0, &payload);
        proxy.exchange(0).await;
    }

    proxy.cancel(stream);
    while proxy.exchange(1).await != [(Event::GoAway(0), 1)] {}
    proxy.stop().await;
}
