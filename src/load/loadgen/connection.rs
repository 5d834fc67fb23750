//! A minimal HTTP/1.1 connection with one request in flight at a time.
//!
//! The load generator may share a machine with the nodes, so it keeps CPU use low: a request is one write of
//! prebuilt bytes, a response is usually one read, and only the status and a few fields are parsed.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cli::admin_client::{NodeEndpoint, NodeStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::http_request::RawRequest;

/// Timeout for connecting and for each request. It is slightly longer than the server's own request timeout.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);
const HEADERS_MAX: usize = 32;
/// Buffer space reserved for each read. It fits any expected response except a batch response, for which the
/// buffer grows.
const READ_BUFFER_BYTES: usize = 4_096;

/// A connection to one server node. It must not be reused after an error.
#[derive(Debug)]
pub(super) struct Connection {
    stream: NodeStream,
    host: String,
    send_buffer: Vec<u8>,
    receive_buffer: BytesMut,
}

#[derive(Clone, Debug)]
pub(crate) struct RawResponse {
    pub(super) status: u16,
    pub(super) body: Bytes,
}

/// Error for a request that got no valid response, so the request may or may not have taken effect.
#[derive(Debug)]
pub(super) struct NoResponse;

impl Connection {
    pub(super) async fn open(node: &NodeEndpoint) -> Result<Connection, NoResponse> {
        let opened = timeout(REQUEST_TIMEOUT, node.connect()).await.map_err(|_| NoResponse)?;
        let stream = opened.map_err(|_| NoResponse)?;
        let host = node.host_header().to_owned();
        Ok(Connection { stream, host, send_buffer: Vec::new(), receive_buffer: BytesMut::new() })
    }

    pub(super) async fn send(&mut self, request: &RawRequest) -> Result<RawResponse, NoResponse> {
        timeout(REQUEST_TIMEOUT, self.exchange(request)).await.map_err(|_| NoResponse)?
    }

    async fn exchange(&mut self, request: &RawRequest) -> Result<RawResponse, NoResponse> {
        self.send_buffer.clear();
        request.write(&self.host, &mut self.send_buffer);
        self.stream.write_all(&self.send_buffer).await.map_err(|_| NoResponse)?;
        loop {
            self.receive_buffer.reserve(READ_BUFFER_BYTES);
            let bytes_read = self.stream.read_buf(&mut self.receive_buffer).await.map_err(|_| NoResponse)?;
            if let Some((response, length)) = RawResponse::parse(&self.receive_buffer)? {
                // Requests are not pipelined, so trailing bytes are a protocol error.
                let has_no_trailing_bytes = length == self.receive_buffer.len();
                self.receive_buffer.clear();
                return if has_no_trailing_bytes { Ok(response) } else { Err(NoResponse) };
            }
            if bytes_read == 0 {
                return Err(NoResponse);
            }
        }
    }
}

impl RawResponse {
    /// Parses the response at the start of `received` and returns it with its length, or `None` if it is
    /// incomplete.
    fn parse(received: &[u8]) -> Result<Option<(RawResponse, usize)>, NoResponse> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        let httparse::Status::Complete(body_start) = response.parse(received).map_err(|_| NoResponse)? else {
            return Ok(None);
        };
        let status = response.code.ok_or(NoResponse)?;
        let length =
            response.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
        let length = length.and_then(|header| std::str::from_utf8(header.value).ok()?.parse::<usize>().ok());
        let end = body_start.checked_add(length.ok_or(NoResponse)?).ok_or(NoResponse)?;
        let body = received.get(body_start..end).map(Bytes::copy_from_slice);
        Ok(body.map(|body| (RawResponse { status, body }, end)))
    }

    /// Returns a string field of the JSON body.
    pub(super) fn str_field(&self, field: &str) -> Option<&str> {
        let value = self.texts_after(field).find_map(|text| text.strip_prefix(b"\""))?;
        std::str::from_utf8(value.split(|byte| *byte == b'"').next()?).ok()
    }

    pub(super) fn is_field_true(&self, field: &str) -> bool {
        self.texts_after(field).any(|text| text.starts_with(b"true"))
    }

    /// Returns the rest of the body after each `"field":`. This search is cheaper than parsing the JSON.
    fn texts_after<'a>(&'a self, field: &str) -> impl Iterator<Item = &'a [u8]> {
        let key_bytes = field.len() + 3;
        self.body.windows(key_bytes).enumerate().filter_map(move |(start, key)| match key {
            [b'"', name @ .., b'"', b':'] if name == field.as_bytes() => self.body.get(start + key_bytes..),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_fields_in_body() {
        let body = Bytes::from_static(br#"{"status":409,"code":"sold_out","available":0,"may_return":true}"#);
        let response = RawResponse { status: 409, body };
        assert_eq!(response.str_field("code"), Some("sold_out"));
        assert_eq!(response.str_field("title"), None);
        assert!(response.is_field_true("may_return"));
        assert!(!response.is_field_true("available"));
    }

    #[test]
    fn parses_only_complete_response() {
        let complete = b"HTTP/1.1 409 Conflict\r\nContent-Length: 2\r\ndate: now\r\n\r\n{}";
        for length in 0..complete.len() {
            assert!(matches!(RawResponse::parse(&complete[..length]), Ok(None)), "{length}");
        }
        let (response, length) =
            RawResponse::parse(complete).expect("valid response").expect("complete response");
        assert_eq!((response.status, &response.body[..], length), (409, &b"{}"[..], complete.len()));
    }

    #[test]
    fn malformed_response_is_error() {
        for invalid in [
            &b"SSH-2.0-OpenSSH\r\n\r\n"[..],
            b"HTTP/1.1 200 OK\r\n\r\n",
            b"HTTP/1.1 200 OK\r\ncontent-length: x\r\n\r\n",
        ] {
            assert!(RawResponse::parse(invalid).is_err());
        }
    }
}
