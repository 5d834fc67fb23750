//! A bounded pool of the load generator's HTTP clients. Each client can fail over to another node.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use tokio::sync::Semaphore;

use super::failover_client::{FailoverClient, RetryOutcome, TargetNodes};
use super::http_request::RawRequest;

/// A pool that creates clients on demand, up to a limit.
#[derive(Debug)]
pub(crate) struct ClientPool {
    nodes: Rc<TargetNodes>,
    permits: Semaphore,
    waiter_count: Cell<usize>,
    /// Idle clients, reused in LIFO order to keep the number of open connections low.
    idle_clients: RefCell<Vec<FailoverClient>>,
    /// The number of clients created. New clients use this number to choose their first node, round-robin.
    created_client_count: Cell<usize>,
}

impl ClientPool {
    /// Creates an empty pool of at most `size` clients.
    pub(super) fn new(nodes: Rc<TargetNodes>, size: usize) -> ClientPool {
        ClientPool {
            nodes,
            permits: Semaphore::new(size),
            waiter_count: Cell::new(0),
            idle_clients: RefCell::default(),
            created_client_count: Cell::new(0),
        }
    }

    /// Fills a new pool with connected clients. It would otherwise open hundreds of connections just when the nodes are
    /// behind.
    pub(crate) async fn connect_all(&self) {
        let connect = |_| {
            let mut client = self.create_client();
            tokio::task::spawn_local(async move {
                // A node soon closes a connection that has sent no request.
                client.send(&RawRequest::from_browser("GET", "/healthz", "", ""), false).await;
                client
            })
        };
        let tasks: Vec<_> = (0..self.permits.available_permits()).map(connect).collect();

        // In this order, the clients alternate between the nodes.
        for task in tasks {
            let client = task.await.expect("a client does not panic");
            self.idle_clients.borrow_mut().push(client);
        }
    }

    /// Waits for a client, in FIFO order, and calls [`FailoverClient::send`]. The request is built only after
    /// the wait, so that waiting tasks use little memory.
    pub(super) async fn send(
        &self,
        build_request: impl FnOnce() -> RawRequest,
        should_retry_rejected: bool,
    ) -> RetryOutcome {
        self.waiter_count.set(self.waiter_count.get() + 1);
        let _permit = self.permits.acquire().await;
        self.waiter_count.set(self.waiter_count.get() - 1);
        let mut client = self.idle_clients.borrow_mut().pop().unwrap_or_else(|| self.create_client());
        let outcome = client.send(&build_request(), should_retry_rejected).await;
        self.idle_clients.borrow_mut().push(client);
        outcome
    }

    pub(crate) fn waiter_count(&self) -> usize {
        self.waiter_count.get()
    }

    fn create_client(&self) -> FailoverClient {
        let preferred_node = self.created_client_count.replace(self.created_client_count.get() + 1);
        FailoverClient::new(Rc::clone(&self.nodes), preferred_node)
    }
}
