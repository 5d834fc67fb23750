//! A minimal HTTP/1.1 connection with one request in flight at a time.
//!
//! The load generator may share a machine with the nodes, so it keeps CPU use low: a request is one write of
//! prebuilt bytes, a response is usually one read, and only the status and a few fields are parsed.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::errand::Errand;
use crate::client::{Endpoint, Stream};

/// Timeout for connecting and for each request, slightly above the node's own request timeout.
const ANSWER_MAX: Duration = Duration::from_secs(6);
const HEADERS_MAX: usize = 32;
/// Read buffer size, larger than any expected response.
const READ: usize = 4_096;

/// A connection to a node. It must not be reused after an error.
#[derive(Debug)]
pub(super) struct Connection {
    stream: Stream,
    host: String,
    sent: Vec<u8>,
    received: BytesMut,
}

/// A response's status and body.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) body: Bytes,
}

/// No valid response arrived, so the request may or may not have taken effect.
#[derive(Debug)]
pub(super) struct Lost;

impl Connection {
    pub(super) async fn open(node: &Endpoint) -> Result<Connection, Lost> {
        let opened = timeout(ANSWER_MAX, node.connect()).await.map_err(|_| Lost)?;
        let stream = opened.map_err(|_| Lost)?;
        let host = node.host().to_owned();
        Ok(Connection { stream, host, sent: Vec::new(), received: BytesMut::new() })
    }

    /// Sends a request and waits for its response.
    pub(super) async fn send(&mut self, errand: &Errand) -> Result<Answer, Lost> {
        timeout(ANSWER_MAX, self.exchange(errand)).await.map_err(|_| Lost)?
    }

    async fn exchange(&mut self, errand: &Errand) -> Result<Answer, Lost> {
        self.sent.clear();
        errand.write(&self.host, &mut self.sent);
        self.stream.write_all(&self.sent).await.map_err(|_| Lost)?;
        loop {
            self.received.reserve(READ);
            let read = self.stream.read_buf(&mut self.received).await.map_err(|_| Lost)?;
            if let Some((answer, length)) = Answer::parse(&self.received)? {
                // Requests are not pipelined, so trailing bytes are a protocol error.
                let alone = length == self.received.len();
                self.received.clear();
                return if alone { Ok(answer) } else { Err(Lost) };
            }
            if read == 0 {
                return Err(Lost);
            }
        }
    }
}

impl Answer {
    /// Parses the response at the start of `received` and returns it with its length, or `None` if it is
    /// incomplete.
    fn parse(received: &[u8]) -> Result<Option<(Answer, usize)>, Lost> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        let httparse::Status::Complete(begin) = response.parse(received).map_err(|_| Lost)? else {
            return Ok(None);
        };
        let status = response.code.ok_or(Lost)?;
        let length =
            response.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
        let length = length.and_then(|header| std::str::from_utf8(header.value).ok()?.parse::<usize>().ok());
        let end = begin.checked_add(length.ok_or(Lost)?).ok_or(Lost)?;
        let body = received.get(begin..end).map(Bytes::copy_from_slice);
        Ok(body.map(|body| (Answer { status, body }, end)))
    }

    /// Returns a string field by text search, which is cheaper than parsing the JSON of every refusal.
    pub(super) fn word(&self, field: &str) -> Option<&str> {
        let text = std::str::from_utf8(&self.body).ok()?;
        let value = text.split_once(&format!("\"{field}\":\""))?.1;
        value.split('"').next()
    }

    /// Returns whether a boolean field is `true`.
    pub(super) fn is_true(&self, field: &str) -> bool {
        let text = std::str::from_utf8(&self.body).unwrap_or_default();
        text.contains(&format!("\"{field}\":true"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_an_answer_are_found() {
        let body = Bytes::from_static(br#"{"status":409,"code":"sold_out","available":0,"may_return":true}"#);
        let answer = Answer { status: 409, body };
        assert_eq!(answer.word("code"), Some("sold_out"));
        assert_eq!(answer.word("title"), None);
        assert!(answer.is_true("may_return"));
        assert!(!answer.is_true("available"));
    }

    #[test]
    fn an_answer_is_taken_when_it_is_whole() {
        let whole = b"HTTP/1.1 409 Conflict\r\nContent-Length: 2\r\ndate: now\r\n\r\n{}";
        for length in 0..whole.len() {
            assert!(matches!(Answer::parse(&whole[..length]), Ok(None)), "{length}");
        }
        let (answer, length) = Answer::parse(whole).expect("valid response").expect("complete response");
        assert_eq!((answer.status, &answer.body[..], length), (409, &b"{}"[..], whole.len()));
    }

    #[test]
    fn what_is_no_answer_is_a_lost_one() {
        for wrong in [
            &b"SSH-2.0-OpenSSH\r\n\r\n"[..],
            b"HTTP/1.1 200 OK\r\n\r\n",
            b"HTTP/1.1 200 OK\r\ncontent-length: x\r\n\r\n",
        ] {
            assert!(Answer::parse(wrong).is_err());
        }
    }
}
