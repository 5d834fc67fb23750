//! An HTTP/1.1 client that reconnects whenever the server closes its connection.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

/// The next client's source IP address. Each client has its own address, so that clients stay within the
/// server's `limits.connections_per_ip` setting and do not run out of ports.
static NEXT_SOURCE_IP: AtomicU32 = AtomicU32::new(Ipv4Addr::new(127, 1, 0, 0).to_bits());

pub(super) struct ReconnectingClient {
    source_ip: Ipv4Addr,
    server_address: SocketAddr,
    stream: Option<TcpStream>,
    response_buffer: Vec<u8>,
}

impl ReconnectingClient {
    pub(super) fn new(server_address: SocketAddr) -> ReconnectingClient {
        let source_ip = Ipv4Addr::from_bits(NEXT_SOURCE_IP.fetch_add(1, Ordering::Relaxed));
        ReconnectingClient {
            source_ip,
            server_address,
            stream: None,
            response_buffer: Vec::with_capacity(1_024),
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        self.stream.is_some()
    }

    /// Returns the body of the last response, which is one line of JSON.
    pub(super) fn last_response_body(&self) -> &str {
        str::from_utf8(&self.response_buffer).unwrap().lines().last().unwrap_or_default()
    }

    /// Sends `request` and returns the status of the response.
    pub(super) async fn send(&mut self, request: &[u8]) -> io::Result<u16> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                let socket = TcpSocket::new_v4()?;
                socket.bind((self.source_ip, 0).into())?;
                socket.connect(self.server_address).await?
            }
        };
        stream.write_all(request).await?;
        self.response_buffer.clear();
        while stream.read_buf(&mut self.response_buffer).await? > 0 {
            if let Some((status, closes_connection)) = parse_response(&self.response_buffer) {
                self.stream = (!closes_connection).then_some(stream);
                return Ok(status);
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}

/// Returns the status of a complete response, and whether the connection closes after it.
fn parse_response(response: &[u8]) -> Option<(u16, bool)> {
    let mut headers = [httparse::EMPTY_HEADER; 32];
    let mut parsed = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(head_len) = parsed.parse(response).unwrap() else { return None };
    let header = |name| parsed.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
    let length: usize = str::from_utf8(header("content-length").unwrap().value).unwrap().parse().unwrap();
    let closes_connection = header("connection").is_some_and(|header| header.value == b"close");
    (response.len() >= head_len + length).then_some((parsed.code?, closes_connection))
}
