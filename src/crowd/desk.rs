//! A bounded pool of failover clients.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::errand::Errand;
use super::lines::{Lines, Nodes, Settled};

/// A pool that creates clients on demand, up to a limit.
#[derive(Debug)]
pub(crate) struct Desk {
    nodes: Rc<Nodes>,
    seats: Semaphore,
    /// The number of tasks waiting for a client.
    queue: Cell<usize>,
    /// Idle clients, reused in LIFO order to keep the number of open connections low.
    idle: RefCell<Vec<Lines>>,
    /// The number of clients created, used to assign their home nodes round-robin.
    opened: Cell<usize>,
}

/// A client borrowed from the pool, and returned on drop.
pub(super) struct Seat<'d> {
    desk: &'d Desk,
    lines: Option<Lines>,
    _permit: Option<SemaphorePermit<'d>>,
}

impl Desk {
    /// Creates an empty pool of at most `size` clients.
    pub(super) fn new(nodes: Rc<Nodes>, seats: usize) -> Desk {
        Desk {
            nodes,
            seats: Semaphore::new(seats),
            queue: Cell::new(0),
            idle: RefCell::default(),
            opened: Cell::new(0),
        }
    }

    /// Waits for a client, in FIFO order.
    pub(super) async fn seat(&self) -> Seat<'_> {
        self.queue.set(self.queue.get() + 1);
        let permit = self.seats.acquire().await;
        self.queue.set(self.queue.get() - 1);
        let idle = self.idle.borrow_mut().pop();
        Seat { desk: self, lines: Some(idle.unwrap_or_else(|| self.open())), _permit: permit.ok() }
    }

    /// Sends a request until its outcome is known, also retrying on 429 and 503.
    pub(super) async fn settle(&self, errand: &Errand) -> Settled {
        self.seat().await.settle(errand, true).await
    }

    /// Returns the number of tasks waiting for a client.
    pub(crate) fn waiting(&self) -> usize {
        self.queue.get()
    }

    fn open(&self) -> Lines {
        let home = self.opened.replace(self.opened.get() + 1);
        Lines::new(Rc::clone(&self.nodes), home)
    }
}

impl Seat<'_> {
    /// Sends a request until its outcome is known. With `retry_rejected`, also retries on 429 and 503.
    pub(super) async fn settle(&mut self, errand: &Errand, insists: bool) -> Settled {
        let lines = self.lines.as_mut().expect("the client is present until drop");
        lines.settle(errand, insists).await
    }
}

impl Drop for Seat<'_> {
    fn drop(&mut self) {
        self.desk.idle.borrow_mut().extend(self.lines.take());
    }
}
