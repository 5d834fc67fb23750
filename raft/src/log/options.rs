//! Write-ahead log configuration.

use std::fmt;
use std::sync::Arc;

use super::error::Error;
use super::segment::PAGE_BYTES;
use crate::fatal_exit;

/// Options for a node's log. [`Options::default`] is suitable for production.
#[derive(Clone, Debug)]
pub struct Options {
    /// Segment file size: a multiple of 4 KiB, from 64 KiB to 1 GiB. Default: 64 MiB.
    ///
    /// Existing segments keep their size. Besides the segments in use, the directory holds two or three
    /// preallocated or spare segments.
    pub segment_bytes: u32,
    /// Size of the in-memory cache of recent entries, across all shards. Default: 64 MiB.
    pub cache_bytes: usize,
    /// Capacity of the write queue, across all shards. `append` waits while it is full. Default: 64 MiB.
    pub queue_bytes: u32,
    /// Size at which a frame (the records that share one sync) stops accepting records. Default: 4 MiB.
    pub frame_bytes_max: u32,
    /// Where writes run. Default: [`WriteMode::BackgroundThreads`].
    pub write_mode: WriteMode,
    /// Hook that runs once if a write or sync fails or the writer thread panics. It runs before pending
    /// callers are notified. Default: log the error and exit with code 1.
    pub on_fatal: FatalErrorHook,
}

/// Where the log's writes run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteMode {
    /// On a writer thread, with a second thread that allocates segments.
    BackgroundThreads,
    /// On the caller's thread, with one sync per call. Simulations use this mode so that they do not depend
    /// on thread scheduling.
    CallerThread,
    /// On a task in the runtime that opened the log, after a delay that the simulation chooses.
    #[cfg(feature = "simulation")]
    Deferred,
}

/// A hook that is called when the log fails permanently.
#[derive(Clone)]
pub struct FatalErrorHook(Arc<dyn Fn(&Error) + Send + Sync>);

impl FatalErrorHook {
    /// Creates a hook that calls `hook` instead of exiting the process. After it returns, every write to the
    /// log fails.
    pub fn new(hook: impl Fn(&Error) + Send + Sync + 'static) -> FatalErrorHook {
        FatalErrorHook(Arc::new(hook))
    }

    /// Creates a hook that logs the error and exits with code 1, so that the node acknowledges nothing
    /// further.
    pub fn exit_process() -> FatalErrorHook {
        FatalErrorHook::new(|error| {
            fatal_exit::exit_with_error(&format!("fatal write-ahead log error, exiting: {error}"));
        })
    }

    pub(super) fn invoke(&self, error: &Error) {
        (self.0)(error);
    }
}

impl fmt::Debug for FatalErrorHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FatalErrorHook")
    }
}

impl Default for Options {
    fn default() -> Options {
        Options {
            segment_bytes: 64 << 20,
            cache_bytes: 64 << 20,
            queue_bytes: 64 << 20,
            frame_bytes_max: 4 << 20,
            write_mode: WriteMode::BackgroundThreads,
            on_fatal: FatalErrorHook::exit_process(),
        }
    }
}

impl Options {
    const SEGMENT_BYTES_RANGE: std::ops::RangeInclusive<u32> = 64 << 10..=1 << 30;

    pub(super) fn validate(&self) -> Result<(), Error> {
        let bytes = self.segment_bytes;
        if !Self::SEGMENT_BYTES_RANGE.contains(&bytes) || !bytes.is_multiple_of(PAGE_BYTES) {
            return Err(Error::InvalidOptions {
                reason: "segment_bytes must be a multiple of 4096 from 65536 to 1073741824",
            });
        }
        if self.queue_bytes == 0 || self.frame_bytes_max == 0 {
            return Err(Error::InvalidOptions { reason: "queue_bytes and frame_bytes_max must not be 0" });
        }
        Ok(())
    }

    /// Returns the maximum encoded entry size. A new segment starts with checkpoints (summaries of each
    /// shard's log state), and an entry of this size still fits after them.
    pub(super) fn entry_bytes_max(&self) -> usize {
        self.segment_bytes as usize / 2 - 2 * PAGE_BYTES as usize
    }

    /// Returns the maximum encoded size of a segment's checkpoints.
    pub(super) fn checkpoint_bytes_max(&self) -> usize {
        self.segment_bytes as usize / 4
    }
}
