//! A client that retries a request across all nodes until its outcome is known.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cli::admin_client::NodeEndpoint;

use super::connection::{Connection, NoResponse, RawResponse};
use super::http_request::RawRequest;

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
}

/// A client with one lazily opened connection per node.
#[derive(Debug)]
pub(super) struct FailoverClient {
    nodes: Rc<TargetNodes>,
    connections: Vec<Option<Connection>>,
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
    pub(super) fn new(endpoints: Vec<NodeEndpoint>) -> TargetNodes {
        let target = |endpoint| TargetNode { endpoint, backoff_until: Cell::new(None) };
        TargetNodes(endpoints.into_iter().map(target).collect())
    }

    pub(super) fn with_own_sessions(&self) -> TargetNodes {
        TargetNodes::new(self.0.iter().map(|node| node.endpoint.with_own_sessions()).collect())
    }

    fn is_in_backoff(&self, node: usize) -> bool {
        self.0[node].backoff_until.get().is_some_and(|until| Instant::now() < until)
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
            // A failed connect means that nothing was sent.
            if let Ok(connection) = self.get_or_connect(node).await {
                // If an earlier send may have taken effect, keep retrying after a 429 or 503. Those responses
                // say nothing about the earlier send.
                let retry_rejected = retry_rejected || failure == RetriesExhausted::OutcomeUnknown;
                match connection.send(request).await {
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

    async fn get_or_connect(&mut self, node: usize) -> Result<&mut Connection, NoResponse> {
        if self.connections[node].is_none() {
            self.connections[node] = Some(self.connect(node).await?);
        }
        self.connections[node].as_mut().ok_or(NoResponse)
    }

    async fn connect(&self, node: usize) -> Result<Connection, NoResponse> {
        let target = &self.nodes.0[node];
        let connect_result = Connection::open(&target.endpoint).await;
        target.backoff_until.set(connect_result.is_err().then(|| Instant::now() + CONNECT_BACKOFF));
        connect_result
    }

    fn next_node(&self, node: usize) -> usize {
        (node + 1) % self.connections.len()
    }
}

/// Returns whether to retry: always on 504 (unknown outcome), and on 429 and 503 if `retry_rejected` is set.
pub(super) fn should_retry(status: u16, retry_rejected: bool) -> bool {
    status == 504 || (retry_rejected && matches!(status, 429 | 503))
}
