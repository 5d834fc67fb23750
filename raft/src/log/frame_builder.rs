//! Builds frames in a reusable buffer. A frame is a batch of log records that share one write and one sync.

use std::sync::Arc;

use primitives::ShardId;

use super::record::WalRecord;
use super::shard_state::SharedShardLogState;
use super::write_queue::SyncWaiter;
use super::{end_mark, frame};

/// Maximum buffer capacity retained between frames.
const RETAINED_BYTES_MAX: usize = 8 << 20;

/// The records of the next frame and the work to do once it is synced.
#[derive(Default)]
pub(super) struct FrameBuilder {
    buffer: Vec<u8>,
    pub(super) record_count: u32,
    /// Whether the frame has a record that a caller requested. The log also writes records of its own:
    /// checkpoints, and entries copied from older segment files.
    pub(super) has_caller_records: bool,
    /// Whether an older segment file may become unused once the frame is synced.
    pub(super) may_free_segments: bool,
    pub(super) pending_locations: Vec<PendingEntryLocation>,
    pub(super) sync_waiters: Vec<SyncWaiter>,
}

/// The position that an entry will have in the segment once the frame is synced.
pub(super) struct PendingEntryLocation {
    pub(super) shard_state: Arc<SharedShardLogState>,
    pub(super) log_index: u64,
    /// For a new entry, the id returned by [`super::shard_state::ShardLogState::append`]. `None` for an entry
    /// copied from an older segment.
    pub(super) append_id: Option<u64>,
    pub(super) extent: RecordExtent,
}

/// The bytes that a record occupies in its segment.
#[derive(Clone, Copy)]
pub(super) struct RecordExtent {
    pub(super) offset: u32,
    pub(super) size_bytes: u32,
}

impl FrameBuilder {
    pub(super) fn clear(&mut self) {
        self.buffer.clear();
        self.buffer.shrink_to(RETAINED_BYTES_MAX);
        self.buffer.resize(frame::HEADER_BYTES, 0);
        self.record_count = 0;
        self.has_caller_records = false;
        self.may_free_segments = false;
        self.pending_locations.clear();
        self.sync_waiters.clear();
    }

    /// Returns the frame's current size in bytes, including the header.
    pub(super) fn len(&self) -> usize {
        self.buffer.len()
    }

    pub(super) fn add(&mut self, shard: ShardId, record: &WalRecord, checksum_seed: u32) {
        record.encode(shard, checksum_seed, &mut self.buffer);
        self.record_count += 1;
    }

    /// Removes the last record by truncating the frame to its size before that record.
    pub(super) fn remove_last(&mut self, previous_len: usize) {
        self.buffer.truncate(previous_len);
        self.record_count -= 1;
    }

    /// Pads the frame, fills in its header and returns its bytes.
    pub(super) fn seal(&mut self, sequence: u64, is_first_in_segment: bool, checksum_seed: u32) -> &[u8] {
        frame::seal(&mut self.buffer, sequence, self.record_count, is_first_in_segment, checksum_seed);
        &self.buffer
    }

    /// Appends an end mark to the sealed frame, which ends at `offset` of its segment.
    pub(super) fn add_end_mark(&mut self, checksum_seed: u32, offset: u32) {
        end_mark::append(&mut self.buffer, checksum_seed, offset);
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.buffer
    }
}
