//! A cleartext HTTP/2 connection that many clients share, as they do behind a proxy.

use std::error::Error;
use std::io::Write;
use std::net::SocketAddr;

use bytes::Bytes;
use h2::client::{Builder, SendRequest};
use tokio::net::TcpStream;

const WINDOW_BYTES: u32 = 4 << 20;

/// Unlike a [`RawConnection`](crate::RawConnection), it does not reconnect.
#[derive(Clone)]
pub(crate) struct Http2Connection(SendRequest<Bytes>);

impl Http2Connection {
    pub(crate) async fn connect(address: SocketAddr) -> Http2Connection {
        let stream = TcpStream::connect(address).await.expect("the server accepts the connection");
        stream.set_nodelay(true).expect("the socket is open");

        let handshake = Builder::new().initial_connection_window_size(WINDOW_BYTES).handshake(stream);
        let (client, connection) = handshake.await.expect("the preface is written");
        tokio::spawn(connection);
        Http2Connection(client)
    }

    /// Sends `request` and appends the response to `text`, both in the form of HTTP/1.1. Returns the status, and where the
    /// body starts.
    pub(crate) async fn exchange(
        &mut self,
        request: &[u8],
        text: &mut Vec<u8>,
    ) -> Result<(u16, usize), Box<dyn Error + Send + Sync>> {
        let (head, body) = parse_request(request);
        std::future::poll_fn(|context| self.0.poll_ready(context)).await?;
        let (response, mut stream) = self.0.send_request(head, false)?;
        stream.send_data(Bytes::copy_from_slice(body), true)?;

        let (head, mut body) = response.await?.into_parts();
        write!(text, "HTTP/1.1 {}\r\n", head.status)?;
        for (name, value) in &head.headers {
            for part in [name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"] {
                text.extend_from_slice(part);
            }
        }
        text.extend_from_slice(b"\r\n");

        let body_start = text.len();
        while let Some(data) = body.data().await.transpose()? {
            body.flow_control().release_capacity(data.len())?;
            text.extend_from_slice(&data);
        }
        Ok((head.status.as_u16(), body_start))
    }
}

/// Returns all that a client writes to send `request` over a new HTTP/2 connection, which the server then closes. The
/// bytes end with those of the body.
pub fn http2_request_bytes(request: &str) -> Vec<u8> {
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const SETTINGS: u8 = 4;
    const GOAWAY: u8 = 7;
    const END_STREAM: u8 = 1;
    const END_HEADERS: u8 = 4;

    let (head, body) = parse_request(request.as_bytes());
    let pseudo_headers =
        [(":method", head.method().as_str()), (":scheme", "http"), (":path", head.uri().path())];
    let headers = head.headers().iter().map(|(name, value)| (name.as_str(), value.to_str().expect("text")));
    let mut block = Vec::new();
    for (name, value) in pseudo_headers.into_iter().chain(headers) {
        block.push(0);
        for literal in [name, value] {
            block.push(u8::try_from(literal.len()).ok().filter(|&len| len < 127).expect("a short header"));
            block.extend(literal.bytes());
        }
    }

    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    for (kind, flags, stream, payload) in [
        (SETTINGS, 0, 0, &[][..]),
        (HEADERS, END_HEADERS, 1, &block),
        (GOAWAY, 0, 0, &[0; 8]),
        (DATA, END_STREAM, 1, body),
    ] {
        let [high, low] = u16::try_from(payload.len()).expect("a short request").to_be_bytes();
        bytes.extend([0, high, low, kind, flags, 0, 0, 0, stream]);
        bytes.extend(payload);
    }
    bytes
}

/// Splits a [`raw_request`](crate::raw_request), and leaves out the headers that HTTP/2 does not have.
fn parse_request(text: &[u8]) -> (http::Request<()>, &[u8]) {
    let mut headers = [httparse::EMPTY_HEADER; 16];
    let mut parsed = httparse::Request::new(&mut headers);
    let body_start = parsed.parse(text).expect("a valid request").unwrap();

    let uri = ["http://shop", parsed.path.expect("a path")].concat();
    let mut request = http::Request::builder().method(parsed.method.expect("a method")).uri(uri);
    for header in parsed.headers {
        if !["host", "connection"].iter().any(|name| header.name.eq_ignore_ascii_case(name)) {
            request = request.header(header.name, header.value);
        }
    }
    (request.body(()).expect("a valid request"), &text[body_start..])
}
