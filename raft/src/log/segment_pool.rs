//! Provides the write-ahead log's writer with its next segment file, allocated either by a background thread
//! or on demand.
//!
//! The thread allocates the next segment while the current one is being written. If the disk is full, the
//! thread reports the error through [`SharedLogState`] and keeps retrying. The node can then hand over Raft
//! leadership before the current segment fills up.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::sync::oneshot;

use super::error::Error;
use super::options::WriteMode;
use super::segment::Segment;
use super::segment_allocator::SegmentAllocator;
use super::shared_state::SharedLogState;
use crate::io_throttle::{BypassGuard, ThrottleBypass};

/// Interval between allocation retries while the disk is full.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Provides new segments to the writer and recycles freed ones.
pub(super) struct SegmentPool {
    /// Unused segments that were allocated before the process restarted.
    preallocated: VecDeque<Arc<Segment>>,
    dir: PathBuf,
    /// Handle that disables the throttle on the allocator's disk writes.
    throttle_bypass: ThrottleBypass,
    /// Guard that bypasses the throttle while the current segment is nearly full.
    bypass_guard: Option<BypassGuard>,
    source: SegmentSource,
}

enum SegmentSource {
    Inline(Box<SegmentAllocator>),
    Thread {
        requests: Option<Sender<AllocatorRequest>>,
        segment_receiver: Receiver<Result<Arc<Segment>, Error>>,
        thread: Option<JoinHandle<()>>,
    },
}

/// A request to the allocator thread. Each segment causes only a few, so the channel needs no bound.
enum AllocatorRequest {
    Allocate,
    /// The writer is blocked on the requested segment and needs either the segment or the error.
    AllocateNow,
    Free(Arc<Segment>),
    RetireFilesBefore(u64),
    Notify(oneshot::Sender<()>),
}

/// What the writer does while the allocator thread tries to allocate a segment.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WriterState {
    /// It writes to the current segment, so a failed allocation can be retried later.
    Running,
    /// It waits for the segment, and must be told if there is none.
    Blocked,
}

impl SegmentPool {
    pub(super) fn start(
        allocator: SegmentAllocator,
        preallocated: VecDeque<Segment>,
        log_state: Arc<SharedLogState>,
    ) -> Result<SegmentPool, Error> {
        let preallocated =
            preallocated.into_iter().map(|segment| log_state.publish_preallocated(segment)).collect();
        let dir = allocator.dir().to_owned();
        let throttle_bypass = allocator.throttle_bypass().clone();
        if log_state.options.write_mode != WriteMode::BackgroundThreads {
            return Ok(SegmentPool {
                preallocated,
                dir,
                throttle_bypass,
                bypass_guard: None,
                source: SegmentSource::Inline(Box::new(allocator)),
            });
        }

        let (requests, request_receiver) = channel();
        let (segment_sender, segment_receiver) = channel();
        let worker = AllocatorThread { allocator, segment_sender, log_state, has_pending_request: false };
        let thread = thread::Builder::new()
            .name("log-segments".to_owned())
            .spawn(move || worker.run(&request_receiver))
            .map_err(|source| Error::ThreadSpawn { source })?;

        let source =
            SegmentSource::Thread { requests: Some(requests), segment_receiver, thread: Some(thread) };
        let pool = SegmentPool { preallocated, dir, throttle_bypass, bypass_guard: None, source };
        if pool.preallocated.is_empty() {
            pool.send_to_allocator(AllocatorRequest::Allocate);
        }
        Ok(pool)
    }

    /// Reports that `remaining_bytes` of the current segment's `total_bytes` bytes are free. Once less than a
    /// quarter is free, allocation runs unthrottled, so that the next segment is ready in time even on a slow
    /// disk.
    pub(super) fn report_remaining_bytes(&mut self, remaining_bytes: u32, total_bytes: u32) {
        if remaining_bytes < total_bytes / 4 {
            self.bypass_guard.get_or_insert_with(|| self.throttle_bypass.engage());
        }
    }

    /// Returns the next segment, blocking until it is allocated.
    ///
    /// # Errors
    /// Fails if the disk is full or allocation fails for another reason.
    pub(super) fn next_segment(&mut self) -> Result<Arc<Segment>, Error> {
        let segment = match self.preallocated.pop_front() {
            Some(segment) => segment,
            None => self.wait_for_allocation()?,
        };

        // The writer has a whole segment again, so the next one can be allocated slowly.
        self.bypass_guard = None;
        if self.preallocated.is_empty() {
            self.send_to_allocator(AllocatorRequest::Allocate);
        }
        Ok(segment)
    }

    fn wait_for_allocation(&mut self) -> Result<Arc<Segment>, Error> {
        let _bypass = self.throttle_bypass.engage();
        let received = match &mut self.source {
            SegmentSource::Inline(allocator) => allocator.allocate().map(Arc::new),
            SegmentSource::Thread { requests, segment_receiver, .. } => match segment_receiver.try_recv() {
                Err(TryRecvError::Empty) => {
                    // Ignore a failed send. It means that the thread has exited, so `recv` below returns an
                    // error. The thread has already reported the cause.
                    let _thread_exited =
                        requests.as_ref().map(|requests| requests.send(AllocatorRequest::AllocateNow));
                    segment_receiver
                        .recv()
                        .unwrap_or_else(|_| Err(Error::ThreadExited { path: self.dir.clone() }))
                }
                Err(TryRecvError::Disconnected) => Err(Error::ThreadExited { path: self.dir.clone() }),
                Ok(result) => result,
            },
        };
        received.map_err(|error| match error {
            error if error.is_out_of_space() => {
                Error::OutOfSpace { path: self.dir.clone(), source: Box::new(error) }
            }
            error => error,
        })
    }

    /// Releases a segment that the log no longer needs. Segments must be freed in ascending order.
    pub(super) fn free(&mut self, segment: Arc<Segment>) -> Result<(), Error> {
        match &mut self.source {
            SegmentSource::Inline(allocator) => allocator.free(segment),
            SegmentSource::Thread { .. } => {
                self.send_to_allocator(AllocatorRequest::Free(segment));
                Ok(())
            }
        }
    }

    /// Returns whether [`SegmentPool::next_segment`] would return without waiting for the allocator thread.
    pub(super) fn is_next_ready(&mut self) -> bool {
        let SegmentSource::Thread { segment_receiver, .. } = &self.source else { return true };
        // This discards no error, because the thread sends one only while the writer is blocked.
        if let Ok(Ok(segment)) = segment_receiver.try_recv() {
            self.preallocated.push_back(segment);
        }
        !self.preallocated.is_empty()
    }

    /// Stops recycling the files that exist now. Returns the number of the first segment that is certain to
    /// get a new file.
    pub(super) fn retire_existing_files(&mut self, current_number: u64) -> Result<u64, Error> {
        // If no segment is preallocated, the next one has already been requested.
        let number = self.preallocated.back().map_or(current_number + 1, |segment| segment.number) + 1;
        match &mut self.source {
            SegmentSource::Inline(allocator) => allocator.retire_files_before(number)?,
            SegmentSource::Thread { .. } => {
                self.send_to_allocator(AllocatorRequest::RetireFilesBefore(number))
            }
        }
        Ok(number)
    }

    /// Notifies `waiters` once the segments freed so far have left the directory.
    pub(super) fn notify_when_freed(&self, waiters: Vec<oneshot::Sender<()>>) {
        for waiter in waiters {
            match self.source {
                SegmentSource::Inline(_) => {
                    let _caller_left = waiter.send(());
                }
                SegmentSource::Thread { .. } => self.send_to_allocator(AllocatorRequest::Notify(waiter)),
            }
        }
    }

    fn send_to_allocator(&self, request: AllocatorRequest) {
        if let SegmentSource::Thread { requests: Some(requests), .. } = &self.source {
            // Ignore a failed send. It means that the thread has exited and has already reported the cause. A
            // later `wait_for_allocation` returns an error.
            let _thread_exited = requests.send(request);
        }
    }
}

impl Drop for SegmentPool {
    fn drop(&mut self) {
        let _bypass = self.throttle_bypass.engage();
        if let SegmentSource::Thread { requests, thread, .. } = &mut self.source {
            // Closing the channel ends the thread. Without that, the join would never return.
            requests.take();
            if let Some(thread) = thread.take() {
                let _panicked = thread.join();
            }
        }
    }
}

struct AllocatorThread {
    allocator: SegmentAllocator,
    segment_sender: Sender<Result<Arc<Segment>, Error>>,
    log_state: Arc<SharedLogState>,
    /// Whether a requested segment has not been delivered yet.
    has_pending_request: bool,
}

impl AllocatorThread {
    /// Handles requests until the writer is dropped or the disk fails.
    fn run(mut self, requests: &Receiver<AllocatorRequest>) {
        loop {
            let request = if self.has_pending_request {
                requests.recv_timeout(RETRY_INTERVAL)
            } else {
                requests.recv().map_err(|_| RecvTimeoutError::Disconnected)
            };

            let result = match request {
                Ok(AllocatorRequest::Allocate) => {
                    self.has_pending_request = true;
                    self.try_allocate(WriterState::Running)
                }
                Ok(AllocatorRequest::AllocateNow) => self.try_allocate(WriterState::Blocked),
                // Freeing a segment may provide the space that a pending allocation needs.
                Ok(AllocatorRequest::Free(segment)) => {
                    self.allocator.free(segment).and_then(|()| self.try_allocate(WriterState::Running))
                }
                Ok(AllocatorRequest::RetireFilesBefore(number)) => self.allocator.retire_files_before(number),
                Ok(AllocatorRequest::Notify(waiter)) => {
                    let _caller_left = waiter.send(());
                    Ok(())
                }
                // A retry that cannot succeed would only fill the disk again for a moment.
                Err(RecvTimeoutError::Timeout) if !self.allocator.may_have_space() => Ok(()),
                Err(RecvTimeoutError::Timeout) => self.try_allocate(WriterState::Running),
                Err(RecvTimeoutError::Disconnected) => return,
            };
            if let Err(error) = result {
                return self.log_state.fail(&error);
            }
        }
    }

    /// Allocates the requested segment, if any. A retryable error, such as a full disk, is stored in
    /// `log_state`, and the allocation is retried later. The writer receives that error only if it is blocked.
    fn try_allocate(&mut self, writer: WriterState) -> Result<(), Error> {
        if !self.has_pending_request {
            return Ok(());
        }
        match self.allocator.allocate() {
            Err(error) if error.is_retryable() => {
                self.log_state.set_allocation_error(Some(&error));
                if writer == WriterState::Blocked {
                    let _writer_dropped = self.segment_sender.send(Err(error));
                }
                Ok(())
            }
            result => {
                let segment = self.log_state.publish_preallocated(result?);
                self.has_pending_request = false;
                self.log_state.set_allocation_error(None);
                let _writer_dropped = self.segment_sender.send(Ok(segment));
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
    use crate::io_throttle::IoThrottle;
    use crate::log::Options;
    use crate::log::segment_allocator::tests::test_allocator;

    #[test]
    fn throttle_is_bypassed_while_segment_is_nearly_full() {
        let allocator = test_allocator(&SimDisk::new());
        let throttle = IoThrottle::new(allocator.throttle_bypass());
        let log_state = SharedLogState::new(
            Options { write_mode: WriteMode::CallerThread, ..Options::default() },
            BTreeMap::new(),
        );
        let mut pool =
            SegmentPool::start(allocator, VecDeque::new(), log_state).expect("caller mode spawns no thread");
        pool.report_remaining_bytes(25, 100);
        assert!(throttle.is_active());
        pool.report_remaining_bytes(24, 100);
        assert!(!throttle.is_active());
        pool.next_segment().expect("allocate segment");
        assert!(throttle.is_active());
    }
}
