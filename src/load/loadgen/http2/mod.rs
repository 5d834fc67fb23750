//! HTTP/2 connections that the load generator's clients share.
//!
//! The client is minimal, like that for HTTP/1.1. With the `h2` crate, the generator needs more CPU time than a node,
//! which would lower the load that a rehearsal can make.

mod hpack;
mod session;

use std::cell::{Cell, RefCell};
use std::mem::swap;
use std::rc::Rc;

use bytes::BytesMut;
use cli::admin_client::{NodeEndpoint, NodeStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::{Mutex, Notify};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use self::session::Session;
use super::Error;
use super::connection::{Connection, NoResponse, REQUEST_TIMEOUT, RawResponse};
use super::http_request::RawRequest;

/// Requests in flight on one connection. RFC 9113 advises servers to allow at least this many.
const STREAMS_MAX: usize = 100;
/// Attempts in flight on a fixed schedule. It covers a wait of 30 ms at the highest rate.
pub(crate) const HTTP2_REQUESTS_MAX: usize = 30 * STREAMS_MAX;
const READ_BUFFER_BYTES: usize = 32 << 10;

/// The connections to one node. Another one is opened only when all are full.
#[derive(Debug, Default)]
pub(super) struct Http2Pool {
    connections: RefCell<Vec<Rc<Http2Connection>>>,
    /// Held while connecting, so that the requests that wait share the result.
    connecting: Mutex<()>,
    failed_connect_count: Cell<u64>,
}

#[derive(Debug)]
pub(super) struct Http2Connection {
    driver: Rc<Driver>,
    _task: AbortOnDropHandle<()>,
}

/// Moves bytes between a session and its socket.
#[derive(Debug)]
struct Driver {
    session: RefCell<Session>,
    has_output: Notify,
    /// Notified when the server's settings have arrived, or the connection has failed.
    handshake_ended: Notify,
}

impl Http2Pool {
    /// Returns a connection that has room for `request`, which the caller must send at once.
    pub(super) async fn get_or_connect(
        &self,
        node: &NodeEndpoint,
        request: &RawRequest,
    ) -> Result<Rc<Http2Connection>, NoResponse> {
        if let Some(connection) = self.find_free(request) {
            return Ok(connection);
        }

        let failed_connect_count = self.failed_connect_count.get();
        let _connecting = self.connecting.lock().await;
        if let Some(connection) = self.find_free(request) {
            return Ok(connection);
        }
        if self.failed_connect_count.get() > failed_connect_count {
            return Err(NoResponse);
        }

        let Ok(connection) = Box::pin(Http2Connection::open(node, request)).await.map(Rc::new) else {
            self.failed_connect_count.set(failed_connect_count + 1);
            return Err(NoResponse);
        };

        let mut connections = self.connections.borrow_mut();
        connections.retain(|connection| !connection.driver.session.borrow().is_closing);
        connections.push(Rc::clone(&connection));
        Ok(connection)
    }

    fn find_free(&self, request: &RawRequest) -> Option<Rc<Http2Connection>> {
        self.connections.borrow().iter().find(|connection| connection.has_room_for(request)).cloned()
    }
}

impl Http2Connection {
    /// Opens a connection that has room for `request`.
    async fn open(node: &NodeEndpoint, request: &RawRequest) -> Result<Http2Connection, NoResponse> {
        let opened = timeout(REQUEST_TIMEOUT, node.with_http2().connect()).await.map_err(|_| NoResponse)?;
        let stream = opened.map_err(|_| NoResponse)?;

        let scheme = if matches!(stream, NodeStream::Left(_)) { "http" } else { "https" };
        let session = RefCell::new(Session::new(scheme, node.host_header()));
        let driver = Rc::new(Driver { session, has_output: Notify::new(), handshake_ended: Notify::new() });
        let _task = AbortOnDropHandle::new(spawn_local(Rc::clone(&driver).run(stream)));

        // A proxy with a lower limit would reset the streams that were sent before its settings arrived.
        timeout(REQUEST_TIMEOUT, driver.handshake_ended.notified()).await.map_err(|_| NoResponse)?;
        let connection = Http2Connection { driver, _task };
        if connection.has_room_for(request) { Ok(connection) } else { Err(NoResponse) }
    }

    fn has_room_for(&self, request: &RawRequest) -> bool {
        self.driver.session.borrow().has_room_for(request)
    }

    pub(super) async fn send(&self, request: &RawRequest) -> Result<RawResponse, NoResponse> {
        let response = self.driver.session.borrow_mut().send(request);
        self.driver.has_output.notify_one();

        let Ok(Ok(response)) = timeout(REQUEST_TIMEOUT, response).await else {
            self.driver.session.borrow_mut().is_closing = true;
            return Err(NoResponse);
        };
        Ok(response)
    }
}

impl Driver {
    async fn run(self: Rc<Self>, stream: NodeStream) {
        let (reader, writer) = tokio::io::split(stream);
        tokio::select! {
            _ = self.write_until_error(writer) => {}
            _ = self.read_until_error(reader) => {}
        }

        self.session.borrow_mut().close_after(0);
        self.handshake_ended.notify_one();
    }

    async fn write_until_error(&self, mut writer: WriteHalf<NodeStream>) -> Option<()> {
        let mut output = Vec::new();
        loop {
            swap(&mut output, &mut self.session.borrow_mut().output);
            writer.write_all(&output).await.ok()?;
            writer.flush().await.ok()?;
            output.clear();

            self.has_output.notified().await;
        }
    }

    async fn read_until_error(&self, mut reader: ReadHalf<NodeStream>) -> Option<()> {
        let mut input = BytesMut::new();
        loop {
            input.reserve(READ_BUFFER_BYTES);
            reader.read_buf(&mut input).await.ok().filter(|length| *length > 0)?;

            let mut session = self.session.borrow_mut();
            session.receive(&mut input)?;
            if session.has_settings {
                self.handshake_ended.notify_one();
            }
            if !session.output.is_empty() {
                self.has_output.notify_one();
            }
        }
    }
}

/// Fails if a node responds to HTTP/1.1 but not to HTTP/2. A node that is down is left to failover.
pub(crate) async fn check_http2(nodes: &[NodeEndpoint]) -> Result<(), Error> {
    let request = RawRequest::from_browser("GET", "/v1/payment-config", "", "");
    for node in nodes {
        let over_http2 =
            Box::pin(async { Http2Connection::open(node, &request).await?.send(&request).await });
        let over_http1 = Box::pin(async { Connection::open(node).await?.send(&request).await });
        if LocalSet::new().run_until(over_http2).await.is_err() && over_http1.await.is_ok() {
            return Err(Error::NoHttp2 { node: node.host_header().to_owned() });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use tokio::task::JoinSet;

    use super::*;
    use crate::loadgen::failover_client::{FailoverClient, TargetNodes};

    async fn listen() -> (TcpListener, NodeEndpoint) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let node = listener.local_addr().expect("an address").into();
        (listener, node)
    }

    /// The node waits for a full connection and drops it. Then it serves one more connection.
    #[tokio::test]
    async fn clients_share_a_connection_and_retry_on_its_replacement() {
        let (listener, node) = listen().await;
        tokio::spawn(async move {
            for responds in [false, true] {
                let (stream, _) = listener.accept().await.expect("a client");
                let mut connection = h2::server::handshake(stream).await.expect("HTTP/2");
                let mut unanswered = Vec::new();
                while unanswered.len() < STREAMS_MAX
                    && let Some(Ok((request, mut reply))) = connection.accept().await
                {
                    assert_eq!(request.headers()["idempotency-key"], "k");
                    if responds {
                        reply.send_response(http::Response::new(()), true).expect("an open stream");
                    } else {
                        unanswered.push(reply);
                    }
                }
            }
        });

        let nodes = Rc::new(TargetNodes::new(vec![node], true));
        let tasks = LocalSet::new();
        let mut outcomes = JoinSet::new();
        for _ in 0..STREAMS_MAX {
            let mut client = FailoverClient::new(Rc::clone(&nodes), 0);
            let request = RawRequest::from_browser("POST", "/", "idempotency-key: k\r\n", "");
            outcomes.spawn_local_on(async move { client.send(&request, false).await }, &tasks);
        }

        for outcome in tasks.run_until(outcomes.join_all()).await {
            assert!(outcome.may_have_applied);
            assert_eq!(outcome.response.expect("a response").status, 200);
        }
    }

    /// Responds with the status that the path names, and returns the header `echo` and the body.
    async fn echo(request: http::Request<h2::RecvStream>, mut reply: h2::server::SendResponse<bytes::Bytes>) {
        let (head, mut upload) = request.into_parts();
        let body = upload.data().await.expect("a body").expect("an open stream");
        upload.flow_control().release_capacity(body.len()).expect("an open stream");

        let echo = &head.headers["echo"];
        let response = http::Response::builder().status(&head.uri.path()[1..]).header("echo", echo);
        let mut download =
            reply.send_response(response.body(()).expect("a status"), false).expect("an open stream");
        download.send_data([echo.as_bytes(), &body].concat().into(), true).expect("an open stream");
    }

    /// The traffic overflows both header tables and both windows, and some header blocks need two frames.
    #[tokio::test]
    async fn agrees_with_the_h2_crate_on_every_status() {
        for table_bytes in [4_096, 100] {
            let (listener, node) = listen().await;
            tokio::spawn(async move {
                let (stream, _) = listener.accept().await.expect("a client");
                stream.set_nodelay(true).expect("an open socket");
                let handshake = h2::server::Builder::new().header_table_size(table_bytes).handshake(stream);
                let mut connection = handshake.await.expect("HTTP/2");
                while let Some(Ok((request, reply))) = connection.accept().await {
                    tokio::spawn(echo(request, reply));
                }
            });

            let pool = Http2Pool::default();
            let body = "b".repeat(6_000);
            let exchanges = async {
                for status in (200..600_u16).flat_map(|status| [status; 2]) {
                    let echo = "x".repeat(if status % 100 == 0 { 20_000 } else { usize::from(status) - 200 });
                    let request = RawRequest::from_browser(
                        "POST",
                        &format!("/{status}"),
                        &format!("echo: {echo}\r\n"),
                        &body,
                    );

                    let connection = pool.get_or_connect(&node, &request).await.expect("the same connection");
                    let response = connection.send(&request).await.expect("a response");
                    assert_eq!(response.status, status);
                    assert_eq!(response.body, echo + &body);
                }
            };
            LocalSet::new().run_until(exchanges).await;
        }
    }

    #[tokio::test]
    async fn check_names_a_node_without_http2() {
        let (listener, node) = listen().await;
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let _ = stream.read(&mut [0; 1_024]).await;
                let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n").await;
            }
        });

        let error = check_http2(std::slice::from_ref(&node)).await.expect_err("the node lacks HTTP/2");
        assert!(error.is_usage_error() && error.to_string().contains(node.host_header()), "{error}");
    }
}
