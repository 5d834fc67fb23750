//! A client that retries a request across all nodes until its outcome is known.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cli::admin_client::NodeEndpoint;

use super::connection::{Connection, NoResponse, RawResponse};
use super::http_request::RawRequest;
use super::http2::Http2Pool;

/// How long a request is retried.
pub(super) const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before retrying on the next node.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(10);
/// How long a node is skipped after a failed connection attempt.
const CONNECT_BACKOFF: Duration = Duration::from_millis(100);

/// The nodes and their connection backoff, shared by all clients.
#[derive(Debug)]
pub(super) struct TargetNodes(Vec<TargetNode>);

#[derive(Debug)]
struct TargetNode {
    endpoint: NodeEndpoint,
    backoff_until: Cell<Option<Instant>>,
    /// If set, clients use these connections instead of their own.
    http2_pool: Option<Http2Pool>,
}

/// A client with one lazily opened HTTP/1.1 connection per node, or with shared HTTP/2 connections.
#[derive(Debug)]
pub(super) struct FailoverClient {
    nodes: Rc<TargetNodes>,
    connections: Vec<Option<Box<Connection>>>,
    /// Index of the node that each request is sent to first.
    preferred_node: usize,
}

/// The result of a request after all retries.
#[derive(Debug)]
pub(super) struct RetryOutcome {
    pub(super) response: Result<RawResponse, RetriesExhausted>,
    pub(super) first_sent_at: Instant,
    pub(super) last_sent_at: Instant,
    /// Whether any send got no response or a 504, and so may have taken effect.
    pub(super) may_have_applied: bool,
}

/// What is known about a request after its retries have timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RetriesExhausted {
    /// The request definitely had no effect.
    NotExecuted,
    /// The request may have taken effect.
    OutcomeUnknown,
}

impl TargetNodes {
    pub(super) fn new(endpoints: Vec<NodeEndpoint>, uses_http2: bool) -> TargetNodes {
        let target = |endpoint| TargetNode {
            endpoint,
            backoff_until: Cell::new(None),
            http2_pool: uses_http2.then(Http2Pool::default),
        };
        TargetNodes(endpoints.into_iter().map(target).collect())
    }

    /// Returns the nodes for one browser, which shares no TLS session or connection.
    pub(super) fn with_own_sessions(&self) -> TargetNodes {
        TargetNodes::new(self.0.iter().map(|node| node.endpoint.with_own_sessions()).collect(), false)
    }

    fn is_in_backoff(&self, node: usize) -> bool {
        self.0[node].backoff_until.get().is_some_and(|until| Instant::now() < until)
    }
}

impl TargetNode {
    /// Starts or ends the backoff.
    fn record_connect<C>(&self, result: Result<C, NoResponse>) -> Option<C> {
        self.backoff_until.set(result.is_err().then(|| Instant::now() + CONNECT_BACKOFF));
        result.ok()
    }
}

impl FailoverClient {
    /// Creates a client that sends to the node at index `preferred_node` first.
    pub(super) fn new(nodes: Rc<TargetNodes>, preferred_node: usize) -> FailoverClient {
        let connections = nodes.0.iter().map(|_| None).collect();
        let preferred_node = preferred_node % nodes.0.len();
        FailoverClient { nodes, connections, preferred_node }
    }

    /// Sends a request to `preferred_node`, then to the other nodes in turn with the same idempotency key,
    /// until its outcome is known. If `retry_rejected` is set, also retries on 429 and 503.
    pub(super) async fn send(&mut self, request: &RawRequest, retry_rejected: bool) -> RetryOutcome {
        let first_sent_at = Instant::now();
        let mut last_sent_at = first_sent_at;
        let mut node = self.preferred_node;
        let mut failure = RetriesExhausted::NotExecuted;
        let response = loop {
            while self.nodes.is_in_backoff(node) && !self.nodes.is_in_backoff(self.next_node(node)) {
                node = self.next_node(node);
            }
            if let Some(result) = self.send_once(node, request).await {
                // If an earlier send may have taken effect, keep retrying after a 429 or 503. Those responses
                // say nothing about the earlier send.
                let retry_rejected = retry_rejected || failure == RetriesExhausted::OutcomeUnknown;
                match result {
                    Ok(response) if !should_retry(response.status, retry_rejected) => break Ok(response),
                    Ok(response) if response.status != 504 => {}
                    Ok(_) | Err(NoResponse) => failure = RetriesExhausted::OutcomeUnknown,
                }
            }

            // Close the connection on failover, so that a client does not keep a connection to every node.
            self.connections[node] = None;
            if first_sent_at.elapsed() > RETRY_TIMEOUT {
                break Err(failure);
            }
            tokio::time::sleep(RETRY_DELAY).await;
            node = self.next_node(node);
            last_sent_at = Instant::now();
        };

        RetryOutcome {
            response,
            first_sent_at,
            last_sent_at,
            may_have_applied: failure == RetriesExhausted::OutcomeUnknown,
        }
    }

    /// Returns `None` if connecting failed, so that nothing was sent.
    async fn send_once(
        &mut self,
        node: usize,
        request: &RawRequest,
    ) -> Option<Result<RawResponse, NoResponse>> {
        let target = &self.nodes.0[node];
        if let Some(pool) = &target.http2_pool {
            let connection = target.record_connect(pool.get_or_connect(&target.endpoint, request).await)?;
            return Some(connection.send(request).await);
        }

        Some(self.get_or_connect(node).await?.send(request).await)
    }

    async fn get_or_connect(&mut self, node: usize) -> Option<&mut Connection> {
        if self.connections[node].is_none() {
            let target = &self.nodes.0[node];
            // Unboxed, the state of a TLS handshake would add kilobytes to every request's task.
            let opened = Box::pin(Connection::open(&target.endpoint)).await;
            self.connections[node] = target.record_connect(opened).map(Box::new);
        }
        self.connections[node].as_deref_mut()
    }

    fn next_node(&self, node: usize) -> usize {
        (node + 1) % self.connections.len()
    }
}

/// Returns whether to retry: always on 504 (unknown outcome), and on 429 and 503 if `retry_rejected` is set.
pub(super) fn should_retry(status: u16, retry_rejected: bool) -> bool {
    status == 504 || (retry_rejected && matches!(status, 429 | 503))
}
