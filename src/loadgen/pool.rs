//! A bounded pool of failover clients.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::failover::{FailoverClient, RetryOutcome, TargetNodes};
use super::request::RawRequest;

/// A pool that creates clients on demand, up to a limit.
#[derive(Debug)]
pub(crate) struct ClientPool {
    nodes: Rc<TargetNodes>,
    permits: Semaphore,
    /// The number of tasks waiting for a client.
    waiters: Cell<usize>,
    /// Idle clients, reused in LIFO order to keep the number of open connections low.
    idle: RefCell<Vec<FailoverClient>>,
    /// The number of clients created, used to assign their home nodes round-robin.
    created: Cell<usize>,
}

/// A client borrowed from the pool, and returned on drop.
pub(super) struct PooledClient<'d> {
    pool: &'d ClientPool,
    client: Option<FailoverClient>,
    _permit: Option<SemaphorePermit<'d>>,
}

impl ClientPool {
    /// Creates an empty pool of at most `size` clients.
    pub(super) fn new(nodes: Rc<TargetNodes>, size: usize) -> ClientPool {
        ClientPool {
            nodes,
            permits: Semaphore::new(size),
            waiters: Cell::new(0),
            idle: RefCell::default(),
            created: Cell::new(0),
        }
    }

    /// Waits for a client, in FIFO order.
    pub(super) async fn acquire(&self) -> PooledClient<'_> {
        self.waiters.set(self.waiters.get() + 1);
        let permit = self.permits.acquire().await;
        self.waiters.set(self.waiters.get() - 1);
        let idle = self.idle.borrow_mut().pop();
        PooledClient {
            pool: self,
            client: Some(idle.unwrap_or_else(|| self.create_client())),
            _permit: permit.ok(),
        }
    }

    /// Sends a request until its outcome is known, also retrying on 429 and 503.
    pub(super) async fn send(&self, request: &RawRequest) -> RetryOutcome {
        self.acquire().await.send(request, true).await
    }

    /// Returns the number of tasks waiting for a client.
    pub(crate) fn waiting(&self) -> usize {
        self.waiters.get()
    }

    fn create_client(&self) -> FailoverClient {
        let home = self.created.replace(self.created.get() + 1);
        FailoverClient::new(Rc::clone(&self.nodes), home)
    }
}

impl PooledClient<'_> {
    /// Sends a request until its outcome is known. With `retry_rejected`, also retries on 429 and 503.
    pub(super) async fn send(&mut self, request: &RawRequest, retry_rejected: bool) -> RetryOutcome {
        let client = self.client.as_mut().expect("the client is present until drop");
        client.send(request, retry_rejected).await
    }
}

impl Drop for PooledClient<'_> {
    fn drop(&mut self) {
        self.pool.idle.borrow_mut().extend(self.client.take());
    }
}
