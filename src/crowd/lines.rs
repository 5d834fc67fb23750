//! A client that retries a request across all nodes until its outcome is known.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use super::connection::{Answer, Connection, Lost};
use super::errand::Errand;
use crate::client::Endpoint;

/// How long a request is retried.
const PATIENCE: Duration = Duration::from_secs(30);
/// Delay before retrying on the next node.
const PAUSE: Duration = Duration::from_millis(10);
/// How long a node is skipped after a failed connection attempt.
const SHUN: Duration = Duration::from_millis(100);

/// The nodes and their connection backoff, shared by all clients.
#[derive(Debug)]
pub(super) struct Nodes(Vec<Place>);

#[derive(Debug)]
struct Place {
    endpoint: Endpoint,
    shunned_until: Cell<Option<Instant>>,
}

/// A client with one lazily opened connection per node.
#[derive(Debug)]
pub(super) struct Lines {
    nodes: Rc<Nodes>,
    open: Vec<Option<Connection>>,
    home: usize,
}

/// The result of a request after all retries.
#[derive(Debug)]
pub(super) struct Settled {
    pub(super) outcome: Result<Answer, Unsettled>,
    /// The time of the first send.
    pub(super) sent: Instant,
    /// The time of the last send.
    pub(super) sent_last: Instant,
}

/// The state of a request whose retries timed out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unsettled {
    /// No send took effect.
    Refused,
    /// A send may have taken effect.
    Unknown,
}

impl Nodes {
    pub(super) fn new(endpoints: Vec<Endpoint>) -> Nodes {
        let place = |endpoint| Place { endpoint, shunned_until: Cell::new(None) };
        Nodes(endpoints.into_iter().map(place).collect())
    }

    fn is_shunned(&self, node: usize) -> bool {
        self.0[node].shunned_until.get().is_some_and(|until| Instant::now() < until)
    }
}

impl Lines {
    /// Creates a client that sends to the node at index `home` first.
    pub(super) fn new(nodes: Rc<Nodes>, home: usize) -> Lines {
        let open = nodes.0.iter().map(|_| None).collect();
        let home = home % nodes.0.len();
        Lines { nodes, open, home }
    }

    /// Sends a request to the home node, then to the others in turn with the same idempotency key, until its
    /// outcome is known. With `retry_rejected`, also retries on 429 and 503.
    pub(super) async fn settle(&mut self, errand: &Errand, insists: bool) -> Settled {
        let sent = Instant::now();
        let (mut sent_last, mut node, mut unsettled) = (sent, self.home, Unsettled::Refused);
        loop {
            while self.nodes.is_shunned(node) && !self.nodes.is_shunned(self.after(node)) {
                node = self.after(node);
            }
            // A failed connect means that nothing was sent.
            if let Ok(connection) = self.connection(node).await {
                match connection.send(errand).await {
                    // After an unknown outcome, a 429 or 503 does not reveal whether the earlier send took
                    // effect, so keep retrying.
                    Ok(answer) if !is_trouble(answer.status, insists || unsettled == Unsettled::Unknown) => {
                        return Settled { outcome: Ok(answer), sent, sent_last };
                    }
                    Ok(answer) if answer.status != 504 => {}
                    Ok(_) | Err(Lost) => unsettled = Unsettled::Unknown,
                }
            }
            // Close the connection on failover, so that a client does not hold one to every node.
            self.open[node] = None;
            if sent.elapsed() > PATIENCE {
                return Settled { outcome: Err(unsettled), sent, sent_last };
            }
            tokio::time::sleep(PAUSE).await;
            (node, sent_last) = (self.after(node), Instant::now());
        }
    }

    async fn connection(&mut self, node: usize) -> Result<&mut Connection, Lost> {
        if self.open[node].is_none() {
            self.open[node] = Some(self.connect(node).await?);
        }
        self.open[node].as_mut().ok_or(Lost)
    }

    async fn connect(&self, node: usize) -> Result<Connection, Lost> {
        let place = &self.nodes.0[node];
        let connected = Connection::open(&place.endpoint).await;
        place.shunned_until.set(connected.is_err().then(|| Instant::now() + SHUN));
        connected
    }

    fn after(&self, node: usize) -> usize {
        (node + 1) % self.open.len()
    }
}

/// Returns whether to retry: always on 504 (unknown outcome), and on 429 and 503 if `retry_rejected` is set.
fn is_trouble(status: u16, insists: bool) -> bool {
    status == 504 || (insists && matches!(status, 429 | 503))
}
