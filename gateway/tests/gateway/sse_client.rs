//! Minimal server-sent events client.

use std::net::SocketAddr;

use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::fixture::TEST_TIMEOUT;

/// An open event stream, or the error response if the server refused to open the stream.
pub(crate) struct SseClient {
    stream: TcpStream,
    /// Received bytes that are still in chunked encoding.
    chunked_bytes: Vec<u8>,
    /// Decoded body text that has not been parsed into events yet.
    unparsed_text: String,
    has_ended: bool,
    pub(crate) status: u16,
    pub(crate) response_head: String,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct SseEvent {
    pub(crate) id: Option<String>,
    pub(crate) event_type: String,
    pub(crate) data: Value,
}

impl SseClient {
    /// Requests a stream and reads the response head. Each line in `headers` must end with CRLF.
    pub(crate) async fn open(address: SocketAddr, path: &str, headers: &str) -> SseClient {
        let mut stream = TcpStream::connect(address).await.expect("connection succeeds");
        let request = format!("GET {path} HTTP/1.1\r\nHost: shop\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).await.expect("write succeeds");
        let (chunked_bytes, unparsed_text, response_head) = (Vec::new(), String::new(), String::new());
        let mut client =
            SseClient { stream, chunked_bytes, unparsed_text, has_ended: false, status: 0, response_head };
        while !contains(&client.chunked_bytes, b"\r\n\r\n") {
            client.read_more_bytes().await;
        }
        let received = String::from_utf8(std::mem::take(&mut client.chunked_bytes)).expect("valid UTF-8");
        let (head, rest) = received.split_once("\r\n\r\n").expect("complete response head");
        client.status =
            head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("valid status line");
        (client.response_head, client.chunked_bytes) = (head.to_ascii_lowercase(), rest.as_bytes().to_vec());
        client
    }

    /// Returns the next event, or `None` if the stream ends cleanly.
    pub(crate) async fn next(&mut self) -> Option<SseEvent> {
        loop {
            while let Some((block, rest)) = self.unparsed_text.split_once("\n\n") {
                let (event, rest) = (parse_event(block), rest.to_owned());
                self.unparsed_text = rest;
                if let Some(event) = event {
                    return Some(event);
                }
            }
            if self.has_ended {
                assert_eq!(self.unparsed_text, "", "the stream ended in the middle of an event");
                return None;
            }
            if !self.decode_chunk() {
                self.read_more_bytes().await;
            }
        }
    }

    /// Returns all events up to and including the first whose data matches `predicate`.
    pub(crate) async fn read_until(&mut self, predicate: impl Fn(&Value) -> bool) -> Vec<SseEvent> {
        let mut events = Vec::new();
        while !events.last().is_some_and(|event: &SseEvent| predicate(&event.data)) {
            events.push(self.next().await.expect("the stream is still open"));
        }
        events
    }

    async fn read_more_bytes(&mut self) {
        let read = tokio::time::timeout(TEST_TIMEOUT, self.stream.read_buf(&mut self.chunked_bytes)).await;
        assert_ne!(
            read.expect("data arrives before the timeout").expect("the connection is open"),
            0,
            "unexpected EOF"
        );
    }

    /// Decodes one chunk from `chunked_bytes` into `unparsed_text`. Returns `false` if no complete chunk is
    /// buffered.
    fn decode_chunk(&mut self) -> bool {
        let Some(line_end) = self.chunked_bytes.windows(2).position(|pair| pair == b"\r\n") else {
            return false;
        };
        let length = std::str::from_utf8(&self.chunked_bytes[..line_end]).expect("valid UTF-8");
        let length = usize::from_str_radix(length, 16).expect("valid chunk size");
        let (from, to) = (line_end + 2, line_end + 2 + length);
        if self.chunked_bytes.len() < to + 2 {
            return false;
        }
        self.unparsed_text.push_str(std::str::from_utf8(&self.chunked_bytes[from..to]).expect("valid UTF-8"));
        self.chunked_bytes.drain(..to + 2);
        self.has_ended = length == 0;
        true
    }
}

fn contains(bytes: &[u8], needle: &[u8]) -> bool {
    bytes.windows(needle.len()).any(|window| window == needle)
}

/// Parses an event block. Returns `None` if it has no `data` field.
fn parse_event(block: &str) -> Option<SseEvent> {
    let field = |name: &str| {
        let mut lines = block.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        lines.next_back().map(str::to_owned)
    };
    let data = field("data")?;
    let data = serde_json::from_str(&data).expect("valid JSON");
    Some(SseEvent { id: field("id"), event_type: field("event").expect("event has a type"), data })
}
