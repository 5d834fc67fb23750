//! An HTTP client for heavy loads. It does minimal work, because it shares the machine with the nodes.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::http2_connection::Http2Connection;

/// Connects on first use, and again after a failure or after the server has closed the connection.
pub struct RawConnection {
    pub source_ip: Option<Ipv4Addr>,
    pub tls: Option<TlsConnector>,
    address: SocketAddr,
    /// If set, it carries the requests in place of `stream`.
    http2: Option<Http2Connection>,
    stream: Option<Stream>,
    is_closing: bool,
    response: Vec<u8>,
    body_start: usize,
}

enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// Returns the text of a request. Each of `headers` ends with a line break.
pub fn raw_request(method: &str, path: &str, headers: &str, json_body: &str) -> String {
    let content = match json_body.len() {
        0 => String::new(),
        length => format!("content-type: application/json\r\ncontent-length: {length}\r\n"),
    };
    format!("{method} {path} HTTP/1.1\r\nhost: shop\r\n{headers}{content}\r\n{json_body}")
}

impl RawConnection {
    pub fn new(address: SocketAddr) -> RawConnection {
        let response = Vec::with_capacity(1_024);
        RawConnection {
            source_ip: None,
            tls: None,
            address,
            http2: None,
            stream: None,
            is_closing: false,
            response,
            body_start: 0,
        }
    }

    /// Returns `count` clients, spread evenly over `addresses`. Up to `http2_streams` of them share an HTTP/2 connection.
    /// If that is `None`, they use HTTP/1.1.
    pub async fn spread(
        addresses: &[SocketAddr],
        count: usize,
        http2_streams: Option<usize>,
    ) -> Vec<RawConnection> {
        let mut clients =
            Vec::from_iter(addresses.iter().copied().cycle().take(count).map(RawConnection::new));
        let Some(streams) = http2_streams else { return clients };

        let mut shared = Vec::new();
        for &address in
            addresses.iter().cycle().take(count.div_ceil(streams).next_multiple_of(addresses.len()))
        {
            shared.push(Http2Connection::connect(address).await);
        }
        for (client, connection) in clients.iter_mut().zip(shared.into_iter().cycle()) {
            client.http2 = Some(connection);
        }
        clients
    }

    pub fn is_connected(&self) -> bool {
        self.http2.is_some() || (self.stream.is_some() && !self.is_closing)
    }

    /// Connects unless already connected, so that a caller can leave that out of a request's latency.
    pub async fn connect(&mut self) -> io::Result<()> {
        if self.is_connected() {
            return Ok(());
        }
        (self.stream, self.is_closing) = (None, false);
        let socket = TcpSocket::new_v4()?;
        if let Some(ip) = self.source_ip {
            socket.bind((ip, 0).into())?;
        }
        let stream = socket.connect(self.address).await?;
        stream.set_nodelay(true)?;
        self.stream = Some(match &self.tls {
            None => Stream::Plain(stream),
            Some(tls) => {
                Stream::Tls(Box::new(Box::pin(tls.connect(self.address.ip().into(), stream)).await?))
            }
        });
        Ok(())
    }

    /// Sends `request`, reads the whole response and returns its status.
    pub async fn send(&mut self, request: &[u8]) -> io::Result<u16> {
        self.response.clear();
        self.body_start = 0;
        if let Some(http2) = &mut self.http2 {
            let (status, body_start) =
                http2.exchange(request, &mut self.response).await.map_err(io::Error::other)?;
            self.body_start = body_start;
            return Ok(status);
        }

        self.connect().await?;
        // Taken, so that a failure or a cancellation drops the connection.
        let mut stream = self.stream.take().expect("just connected");
        let status = match &mut stream {
            Stream::Plain(stream) => self.exchange(stream, request).await?,
            Stream::Tls(stream) => self.exchange(stream, request).await?,
        };
        self.stream = Some(stream);
        Ok(status)
    }

    async fn exchange(
        &mut self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        request: &[u8],
    ) -> io::Result<u16> {
        stream.write_all(request).await?;
        stream.flush().await?;
        while stream.read_buf(&mut self.response).await? > 0 {
            let mut headers = [httparse::EMPTY_HEADER; 32];
            let mut head = httparse::Response::new(&mut headers);
            let parsed = head.parse(&self.response).map_err(io::Error::other)?;
            let httparse::Status::Complete(body_start) = parsed else { continue };
            let header = |name| {
                let header = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
                str::from_utf8(header.value).ok()
            };
            let length = match head.code {
                Some(204) => Some(0),
                _ => header("content-length").and_then(|text| text.parse::<usize>().ok()),
            };
            if self.response.len() >= body_start + length.expect("a content length") {
                (self.body_start, self.is_closing) = (body_start, header("connection") == Some("close"));
                return Ok(head.code.expect("a status"));
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }

    /// Waits until the server closes the connection.
    pub async fn wait_for_close(&mut self) {
        let mut stream = match self.stream.take() {
            None => return,
            Some(Stream::Plain(stream)) => stream,
            Some(Stream::Tls(stream)) => stream.into_inner().0,
        };
        while stream.read(&mut [0; 64]).await.is_ok_and(|len| len > 0) {}
    }

    /// Returns the latest response, including its head.
    pub fn response(&self) -> &[u8] {
        &self.response
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let head = str::from_utf8(&self.response[..self.body_start]).ok()?;
        let mut headers = head.lines().filter_map(|line| line.split_once(": "));
        headers.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
    }

    pub fn body(&self) -> &str {
        str::from_utf8(&self.response[self.body_start..]).unwrap_or_default()
    }
}
