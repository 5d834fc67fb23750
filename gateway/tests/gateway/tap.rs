//! Minimal server-sent events client.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Timeout that is reached only if a test hangs.
const PATIENCE: Duration = Duration::from_secs(20);

/// An open event stream, or the error response that refused it.
pub(crate) struct Tap {
    stream: TcpStream,
    /// Received bytes that are still in chunked encoding.
    raw: Vec<u8>,
    /// Decoded body text that has not been parsed into events yet.
    text: String,
    ended: bool,
    pub(crate) status: u16,
    pub(crate) head: String,
}

/// A parsed event.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Event {
    pub(crate) id: Option<String>,
    pub(crate) name: String,
    pub(crate) data: Value,
}

impl Tap {
    /// Requests a stream and reads the response head. Each line in `headers` must end with CRLF.
    pub(crate) async fn open(address: SocketAddr, path: &str, headers: &str) -> Tap {
        let mut stream = TcpStream::connect(address).await.expect("connection succeeds");
        let request = format!("GET {path} HTTP/1.1\r\nHost: shop\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).await.expect("write succeeds");
        let (raw, text, head) = (Vec::new(), String::new(), String::new());
        let mut tap = Tap { stream, raw, text, ended: false, status: 0, head };
        while !contains(&tap.raw, b"\r\n\r\n") {
            tap.read().await;
        }
        let all = String::from_utf8(std::mem::take(&mut tap.raw)).expect("valid UTF-8");
        let (head, rest) = all.split_once("\r\n\r\n").expect("complete response head");
        tap.status =
            head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("valid status line");
        (tap.head, tap.raw) = (head.to_ascii_lowercase(), rest.as_bytes().to_vec());
        tap
    }

    /// Returns the next event, or `None` if the stream ends cleanly.
    pub(crate) async fn next(&mut self) -> Option<Event> {
        loop {
            while let Some((block, rest)) = self.text.split_once("\n\n") {
                let (event, rest) = (parse(block), rest.to_owned());
                self.text = rest;
                if let Some(event) = event {
                    return Some(event);
                }
            }
            if self.ended {
                assert_eq!(self.text, "", "the stream ended in the middle of an event");
                return None;
            }
            if !self.take_chunk() {
                self.read().await;
            }
        }
    }

    /// Returns all events up to and including the first whose data matches `predicate`.
    pub(crate) async fn until(&mut self, wanted: impl Fn(&Value) -> bool) -> Vec<Event> {
        let mut events = Vec::new();
        while !events.last().is_some_and(|event: &Event| wanted(&event.data)) {
            events.push(self.next().await.expect("the stream is still open"));
        }
        events
    }

    async fn read(&mut self) {
        let read = tokio::time::timeout(PATIENCE, self.stream.read_buf(&mut self.raw)).await;
        assert_ne!(
            read.expect("data arrives before the timeout").expect("the connection is open"),
            0,
            "unexpected EOF"
        );
    }

    /// Decodes one chunk from `raw` into `text`. Returns `false` if no complete chunk is buffered.
    fn take_chunk(&mut self) -> bool {
        let Some(line) = self.raw.windows(2).position(|pair| pair == b"\r\n") else { return false };
        let length = std::str::from_utf8(&self.raw[..line]).expect("valid UTF-8");
        let length = usize::from_str_radix(length, 16).expect("valid chunk size");
        let (from, to) = (line + 2, line + 2 + length);
        if self.raw.len() < to + 2 {
            return false;
        }
        self.text.push_str(std::str::from_utf8(&self.raw[from..to]).expect("valid UTF-8"));
        self.raw.drain(..to + 2);
        self.ended = length == 0;
        true
    }
}

fn contains(bytes: &[u8], wanted: &[u8]) -> bool {
    bytes.windows(wanted.len()).any(|window| window == wanted)
}

/// Parses an event block. Returns `None` if it has no `data` field.
fn parse(block: &str) -> Option<Event> {
    let field = |name: &str| {
        let mut lines = block.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        lines.next_back().map(str::to_owned)
    };
    let data = field("data")?;
    let data = serde_json::from_str(&data).expect("valid JSON");
    Some(Event { id: field("id"), name: field("event").expect("event has a type"), data })
}
