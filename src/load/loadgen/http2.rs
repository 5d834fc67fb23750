//! HTTP/2 connections that the load generator's clients share.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::Bytes;
use cli::admin_client::{NodeEndpoint, NodeStream};
use h2::client::SendRequest;
use http::uri::{Authority, Scheme};
use tokio::sync::Mutex;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::Error;
use super::connection::{Connection, NoResponse, REQUEST_TIMEOUT, RawResponse};
use super::http_request::RawRequest;

/// Requests in flight on one connection. RFC 9113 advises servers to allow at least this many.
const STREAMS_MAX: usize = 100;
/// Attempts in flight on a fixed schedule. It covers a wait of 30 ms at the highest rate.
pub(crate) const HTTP2_REQUESTS_MAX: usize = 30 * STREAMS_MAX;
/// Large enough that responses never wait for a window update.
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;

/// The connections to one node. Another one is opened only when all are full.
#[derive(Debug, Default)]
pub(super) struct Http2Pool {
    /// Each request in flight holds a further reference to its connection.
    connections: RefCell<Vec<Rc<Http2Connection>>>,
    /// Held while connecting, so that the requests that wait share the result.
    connecting: Mutex<()>,
    failed_connect_count: Cell<u64>,
}

#[derive(Debug)]
pub(super) struct Http2Connection {
    sender: SendRequest<Bytes>,
    scheme: Scheme,
    authority: Authority,
    /// After a failure, the connection finishes its requests and gets no new ones.
    has_failed: Cell<bool>,
    task: AbortOnDropHandle<Result<(), h2::Error>>,
}

impl Http2Pool {
    /// Returns a connection that has room for one request.
    pub(super) async fn get_or_connect(
        &self,
        node: &NodeEndpoint,
    ) -> Result<Rc<Http2Connection>, NoResponse> {
        if let Some(connection) = self.find_free() {
            return Ok(connection);
        }

        let failed_connect_count = self.failed_connect_count.get();
        let _connecting = self.connecting.lock().await;
        if let Some(connection) = self.find_free() {
            return Ok(connection);
        }
        if self.failed_connect_count.get() > failed_connect_count {
            return Err(NoResponse);
        }

        let Ok(connection) = Box::pin(Http2Connection::open(node)).await.map(Rc::new) else {
            self.failed_connect_count.set(failed_connect_count + 1);
            return Err(NoResponse);
        };
        self.connections.borrow_mut().push(Rc::clone(&connection));
        Ok(connection)
    }

    fn find_free(&self) -> Option<Rc<Http2Connection>> {
        let mut connections = self.connections.borrow_mut();
        connections.retain(|connection| !connection.has_failed.get() && !connection.task.is_finished());
        connections.iter().find(|connection| Rc::strong_count(connection) <= STREAMS_MAX).cloned()
    }
}

impl Http2Connection {
    async fn open(node: &NodeEndpoint) -> Result<Http2Connection, NoResponse> {
        let authority = node.host_header().parse().map_err(|_| NoResponse)?;
        let opened = timeout(REQUEST_TIMEOUT, node.with_http2().connect()).await.map_err(|_| NoResponse)?;
        let stream = opened.map_err(|_| NoResponse)?;
        let scheme = if matches!(stream, NodeStream::Left(_)) { Scheme::HTTP } else { Scheme::HTTPS };

        let handshake = h2::client::Builder::new()
            .enable_push(false)
            // A proxy with a lower limit would reset the streams that were sent before its settings arrived.
            .initial_max_send_streams(1)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .handshake(stream);
        let (sender, connection) = handshake.await.map_err(|_| NoResponse)?;
        let task = AbortOnDropHandle::new(tokio::spawn(connection));
        Ok(Http2Connection { sender, scheme, authority, has_failed: Cell::new(false), task })
    }

    pub(super) async fn send(&self, request: &RawRequest) -> Result<RawResponse, NoResponse> {
        let response = timeout(REQUEST_TIMEOUT, self.exchange(request)).await.ok().flatten();
        if response.is_none() {
            self.has_failed.set(true);
        }
        response.ok_or(NoResponse)
    }

    async fn exchange(&self, request: &RawRequest) -> Option<RawResponse> {
        let response = {
            let (head, body) = request.to_http2(self.scheme.clone(), self.authority.clone())?;
            // A new handle is always ready. h2 queues the stream if the server's limit is reached.
            let (response, mut upload) = self.sender.clone().send_request(head, body.is_empty()).ok()?;
            if !body.is_empty() {
                upload.send_data(body, true).ok()?;
            }
            response
        };

        let response = response.await.ok()?;
        let status = response.status().as_u16();
        let mut download = response.into_body();
        let mut body = Vec::new();
        while let Some(chunk) = download.data().await {
            let chunk = chunk.ok()?;
            download.flow_control().release_capacity(chunk.len()).ok()?;
            body.extend_from_slice(&chunk);
        }
        Some(RawResponse { status, body: body.into() })
    }
}

/// Fails if a node responds to HTTP/1.1 but not to HTTP/2. A node that is down is left to failover.
pub(crate) async fn check_http2(nodes: &[NodeEndpoint]) -> Result<(), Error> {
    let request = RawRequest::from_browser("GET", "/v1/payment-config", "", "");
    for node in nodes {
        let over_http2 = Box::pin(async { Http2Connection::open(node).await?.send(&request).await });
        let over_http1 = Box::pin(async { Connection::open(node).await?.send(&request).await });
        if over_http2.await.is_err() && over_http1.await.is_ok() {
            return Err(Error::NoHttp2 { node: node.host_header().to_owned() });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::task::{JoinSet, LocalSet};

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
