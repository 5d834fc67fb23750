//! A server on an ephemeral port, and a client that sends raw bytes.

use std::net::SocketAddr;

use gateway::{BuyerAuth, Config, ConnectionConfig, DrainReport, serve};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::fixture::{GatewayFixture, TEST_TIMEOUT, test_config};

/// A complete request that keeps the connection open.
pub(crate) const HEALTHZ_REQUEST: &str = "GET /healthz HTTP/1.1\r\nHost: shop\r\n\r\n";

/// Starts a server that has the product `phone` and requires no credentials from buyers.
pub(crate) async fn start_server(connection_config: ConnectionConfig) -> (GatewayFixture, TestServer) {
    let fixture = GatewayFixture::new(Config { connection_config, ..test_config(BuyerAuth::Open) })
        .with_phone_product()
        .await;
    let server = TestServer::start(&fixture).await;
    (fixture, server)
}

/// Like [`start_server`], with the default connection settings.
pub(crate) async fn start_default_server() -> (GatewayFixture, TestServer) {
    start_server(ConnectionConfig::default()).await
}

pub(crate) struct TestServer {
    pub(crate) address: SocketAddr,
    stop_sender: oneshot::Sender<()>,
    task: JoinHandle<DrainReport>,
}

impl TestServer {
    /// Requests `/healthz` on new connections until it gets a status other than `refusal_status`. Retries are
    /// needed because a closed connection briefly still counts towards the server's limits.
    pub(crate) async fn first_status_other_than(&self, refusal_status: u16) -> u16 {
        loop {
            let mut connection = self.connect().await;
            connection.try_send(HEALTHZ_REQUEST).await;
            let (status, _) = connection.expect_response().await;
            if status != refusal_status {
                return status;
            }
        }
    }

    pub(crate) async fn start(fixture: &GatewayFixture) -> TestServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("free port is available");
        let address = listener.local_addr().expect("valid address");
        let (stop_sender, stopped) = oneshot::channel();
        let task = tokio::spawn(serve(listener, fixture.app.clone(), async {
            stopped.await.expect("the test calls `stop`");
        }));
        TestServer { address, stop_sender, task }
    }

    pub(crate) async fn connect(&self) -> RawConnection {
        RawConnection::connect(self.address).await
    }

    /// Sends the shutdown signal immediately. The returned future waits for the graceful shutdown to finish.
    pub(crate) fn stop(self) -> impl Future<Output = DrainReport> {
        self.stop_sender.send(()).expect("the server is running");
        async {
            let report = tokio::time::timeout(TEST_TIMEOUT, self.task).await.expect("the server stops");
            report.expect("the server does not panic")
        }
    }
}

/// An HTTP/1 client connection.
pub(crate) struct RawConnection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

impl RawConnection {
    pub(crate) async fn connect(address: SocketAddr) -> RawConnection {
        RawConnection {
            stream: TcpStream::connect(address).await.expect("connection succeeds"),
            buffer: Vec::new(),
        }
    }

    pub(crate) async fn send(&mut self, text: &str) {
        self.stream.write_all(text.as_bytes()).await.expect("write succeeds");
    }

    /// Sends `text` and returns the status of the next response.
    pub(crate) async fn request(&mut self, text: &str) -> u16 {
        self.send(text).await;
        self.expect_response().await.0
    }

    /// Writes `text` and returns whether the write succeeded.
    pub(crate) async fn try_send(&mut self, text: impl AsRef<[u8]>) -> bool {
        self.stream.write_all(text.as_ref()).await.is_ok()
    }

    pub(crate) async fn shutdown_write(&mut self) {
        self.stream.shutdown().await.expect("the connection is open");
    }

    /// Reads the next response and returns its status and body.
    pub(crate) async fn expect_response(&mut self) -> (u16, String) {
        let read = tokio::time::timeout(TEST_TIMEOUT, self.read_response()).await;
        read.expect("the server responds").expect("response arrives before EOF")
    }

    /// Reads exactly `count` bytes from the socket without parsing them.
    pub(crate) async fn read_bytes(&mut self, count: usize) -> Vec<u8> {
        let mut bytes = vec![0; count];
        let read = tokio::time::timeout(TEST_TIMEOUT, self.stream.read_exact(&mut bytes)).await;
        read.expect("bytes arrive before the timeout").expect("bytes arrive before EOF");
        bytes
    }

    /// Returns whether the server closes the connection without sending more data.
    pub(crate) async fn is_closed(&mut self) -> bool {
        let read = tokio::time::timeout(TEST_TIMEOUT, self.read_response())
            .await
            .expect("the server responds or closes before the timeout");
        read.is_none() && self.buffer.is_empty()
    }

    /// Reads until the server closes the connection. Panics if the server resets the connection instead.
    pub(crate) async fn read_to_end(&mut self) -> String {
        let mut text = String::new();
        let read = tokio::time::timeout(TEST_TIMEOUT, self.stream.read_to_string(&mut text)).await;
        read.expect("the server closes the connection").expect("the connection is not reset");
        text
    }

    /// Returns the next response, or `None` if the connection closes first.
    pub(crate) async fn read_response(&mut self) -> Option<(u16, String)> {
        loop {
            if let Some((response, length)) = parse_response(&self.buffer) {
                self.buffer.drain(..length);
                return Some(response);
            }
            match self.stream.read_buf(&mut self.buffer).await {
                Ok(0) | Err(_) => return None,
                Ok(_) => {}
            }
        }
    }
}

/// Parses the first response in `buffer`, if it is complete. Also returns its length in bytes.
fn parse_response(buffer: &[u8]) -> Option<((u16, String), usize)> {
    let text = String::from_utf8_lossy(buffer);
    let (head, rest) = text.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    let length = head
        .to_ascii_lowercase()
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let length = length.unwrap_or(0);
    let body = rest.get(..length)?.to_owned();
    Some(((status, body), head.len() + 4 + length))
}

/// Returns a complete reservation request.
pub(crate) fn raw_reservation_request(buyer: &str) -> String {
    let body = "{\"quantity\":1}";
    format!("{}Content-Length: {}\r\n\r\n{body}", raw_reservation_head(buyer), body.len())
}

/// Returns the head of a reservation request, without `Content-Length` and the final blank line.
pub(crate) fn raw_reservation_head(buyer: &str) -> String {
    format!(
        "POST /v1/products/phone/reservations HTTP/1.1\r\nHost: shop\r\nBuyer-Id: {buyer}\r\n\
         Idempotency-Key: k\r\nContent-Type: application/json\r\n"
    )
}
