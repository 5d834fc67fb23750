//! Provides the writer with its next segment, allocated either by a background thread or on demand.
//!
//! The thread allocates the next segment while the current one is being written. If the disk is full, the
//! unused part of the current segment gives the node time to react; the faster allocation is relative to log
//! writes, the larger that part. Meanwhile the thread publishes the error and keeps retrying.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::error::Error;
use super::options::Drive;
use super::preparer::Preparer;
use super::segment::Segment;
use super::shared::Shared;
use crate::leisure::{Haste, Waiting};

/// Interval between allocation retries while the disk is full.
const RETRY_EVERY: Duration = Duration::from_secs(1);

/// Provides new segments to the writer and recycles freed ones.
pub(super) struct Supply {
    /// Unused segments allocated by an earlier run.
    left_over: VecDeque<Segment>,
    dir: PathBuf,
    /// Handle that disables the allocator's throttle.
    haste: Haste,
    /// Guard that bypasses the throttle while the current segment is nearly full.
    urging: Option<Waiting>,
    source: Source,
}

enum Source {
    Caller(Box<Preparer>),
    Thread {
        orders: Option<Sender<Order>>,
        prepared: Receiver<Result<Segment, Error>>,
        thread: Option<JoinHandle<()>>,
    },
}

/// A request to the allocator thread. The number of segments bounds the number of pending requests.
enum Order {
    Prepare,
    /// The writer is blocked on the requested segment and needs either the segment or the error.
    Hurry,
    Free(Arc<Segment>),
}

impl Supply {
    pub(super) fn start(
        preparer: Preparer,
        left_over: VecDeque<Segment>,
        shared: Arc<Shared>,
    ) -> Result<Supply, Error> {
        let (dir, haste) = (preparer.dir().to_owned(), preparer.haste().clone());
        if shared.options.drive != Drive::Threads {
            return Ok(Supply {
                left_over,
                dir,
                haste,
                urging: None,
                source: Source::Caller(Box::new(preparer)),
            });
        }
        let (orders, order_receiver) = channel();
        let (prepared_sender, prepared) = channel();
        let thread = thread::Builder::new()
            .name("log-segments".to_owned())
            .spawn(move || {
                let serving = Serving { preparer, prepared: prepared_sender, shared, owes: false };
                serving.serve(&order_receiver);
            })
            .map_err(|source| Error::Thread { source })?;
        let source = Source::Thread { orders: Some(orders), prepared, thread: Some(thread) };
        let supply = Supply { left_over, dir, haste, urging: None, source };
        if supply.left_over.is_empty() {
            supply.order(Order::Prepare);
        }
        Ok(supply)
    }

    /// Reports that `remaining` of the current segment's `total` bytes are free. Bypasses the allocator's
    /// throttle in the last quarter, so that the writer does not stall on a slow disk.
    pub(super) fn foresee(&mut self, left: u32, all: u32) {
        if left < all / 4 {
            self.urging.get_or_insert_with(|| self.haste.wait());
        }
    }

    /// Returns the next segment, blocking until it is allocated.
    ///
    /// # Errors
    /// Fails if the disk is full or allocation fails for another reason.
    pub(super) fn next(&mut self) -> Result<Segment, Error> {
        let segment = match self.left_over.pop_front() {
            Some(segment) => segment,
            None => self.receive()?,
        };
        self.urging = None;
        if self.left_over.is_empty() {
            self.order(Order::Prepare);
        }
        Ok(segment)
    }

    fn receive(&mut self) -> Result<Segment, Error> {
        let _waits = self.haste.wait();
        let received = match &mut self.source {
            Source::Caller(preparer) => preparer.prepare(),
            Source::Thread { orders, prepared, .. } => match prepared.try_recv() {
                Err(TryRecvError::Empty) => {
                    // If the thread has exited, it has reported the cause, and `recv` fails.
                    let _gone = orders.as_ref().map(|orders| orders.send(Order::Hurry));
                    prepared.recv().unwrap_or_else(|_| Err(Error::ThreadEnded { path: self.dir.clone() }))
                }
                Err(TryRecvError::Disconnected) => Err(Error::ThreadEnded { path: self.dir.clone() }),
                Ok(prepared) => prepared,
            },
        };
        received.map_err(|error| match error {
            error if error.may_pass() => Error::NoRoom { path: self.dir.clone(), source: Box::new(error) },
            error => error,
        })
    }

    /// Releases a segment that the log no longer needs. Segments must be freed in ascending order.
    pub(super) fn free(&mut self, segment: Arc<Segment>) -> Result<(), Error> {
        match &mut self.source {
            Source::Caller(preparer) => preparer.free(segment),
            Source::Thread { .. } => {
                self.order(Order::Free(segment));
                Ok(())
            }
        }
    }

    fn order(&self, order: Order) {
        if let Source::Thread { orders: Some(orders), .. } = &self.source {
            // If the thread has exited, it has reported the cause, and `receive` fails.
            let _gone = orders.send(order);
        }
    }
}

impl Drop for Supply {
    fn drop(&mut self) {
        let _waits = self.haste.wait();
        if let Source::Thread { orders, thread, .. } = &mut self.source {
            orders.take();
            if let Some(thread) = thread.take() {
                let _panicked = thread.join();
            }
        }
    }
}

/// State of the allocator thread.
struct Serving {
    preparer: Preparer,
    prepared: Sender<Result<Segment, Error>>,
    shared: Arc<Shared>,
    /// Whether a requested segment has not been delivered yet.
    owes: bool,
}

impl Serving {
    /// Handles requests until the writer is dropped or the disk fails.
    fn serve(mut self, orders: &Receiver<Order>) {
        loop {
            let next = if self.owes {
                orders.recv_timeout(RETRY_EVERY)
            } else {
                orders.recv().map_err(|_| RecvTimeoutError::Disconnected)
            };
            let done = match next {
                Ok(Order::Prepare) => {
                    self.owes = true;
                    self.try_to_deliver(false)
                }
                Ok(Order::Hurry) => self.try_to_deliver(true),
                // Freeing a segment may provide the space that a pending allocation needs.
                Ok(Order::Free(segment)) => {
                    self.preparer.free(segment).and_then(|()| self.try_to_deliver(false))
                }
                Err(RecvTimeoutError::Timeout) if !self.preparer.may_have_room() => Ok(()),
                Err(RecvTimeoutError::Timeout) => self.try_to_deliver(false),
                Err(RecvTimeoutError::Disconnected) => return,
            };
            if let Err(error) = done {
                return self.shared.fail(&error);
            }
        }
    }

    /// Allocates the pending segment, if any. A retryable error, such as a full disk, is published and
    /// retried later; it is sent to the writer only if `is_writer_blocked`.
    fn try_to_deliver(&mut self, waits: bool) -> Result<(), Error> {
        if !self.owes {
            return Ok(());
        }
        match self.preparer.prepare() {
            Err(error) if error.may_pass() => {
                self.shared.short(Some(&error));
                if waits {
                    let _writer_is_gone = self.prepared.send(Err(error));
                }
                Ok(())
            }
            prepared => {
                let segment = prepared?;
                self.owes = false;
                self.shared.short(None);
                let _writer_is_gone = self.prepared.send(Ok(segment));
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::disk::SimDisk;
    use crate::leisure::Leisure;
    use crate::log::Options;
    use crate::log::preparer::tests::preparer;

    #[test]
    fn there_is_no_leisure_from_the_last_quarter_of_a_segment_to_the_next_one() {
        let preparer = preparer(&SimDisk::new());
        let leisure = Leisure::new(preparer.haste());
        let shared = Shared::new(Options { drive: Drive::Caller, ..Options::default() }, BTreeMap::new());
        let mut supply =
            Supply::start(preparer, VecDeque::new(), shared).expect("caller mode spawns no thread");
        supply.foresee(25, 100);
        assert!(leisure.has_time());
        supply.foresee(24, 100);
        assert!(!leisure.has_time());
        supply.next().expect("allocate segment");
        assert!(leisure.has_time());
    }
}
