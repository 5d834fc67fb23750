//! Estimates the memory that a replica takes on a node that receives it. `docs/reference/performance.md` compares the
//! estimate with real moves.

use bincode::{Decode, Encode};

use crate::replica::shard::stats::ShardStats;

/// About the memory of a small record, such as an order. Release 0.7.0 reports its number of records as the weight, so
/// the unit cannot change.
const WEIGHT_UNIT_BYTES: u64 = 128;
/// The log's cache keeps each entry in a buffer that can be much larger than the entry.
const MEMORY_PER_CACHED_BYTE: u64 = 2;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ReplicaSize {
    /// The last snapshot, and the log since.
    pub state_bytes: u64,
    /// The memory of the records and of the cached log, in units of [`WEIGHT_UNIT_BYTES`].
    pub(crate) weight: u64,
    /// The journal and the archive.
    pub(crate) file_bytes: u64,
}

impl ReplicaSize {
    /// Returns the size of a replica without its files.
    pub(super) fn measure(stats: &ShardStats, log_cache_bytes: usize) -> ReplicaSize {
        let log_bytes = stats.log_bytes();
        let cached_bytes = log_bytes.min(log_cache_bytes as u64);

        ReplicaSize {
            state_bytes: stats.snapshot_bytes() + log_bytes,
            weight: (stats.record_bytes() + MEMORY_PER_CACHED_BYTE * cached_bytes) / WEIGHT_UNIT_BYTES,
            file_bytes: 0,
        }
    }

    /// Returns the most memory that the replica adds to a node during a move.
    pub fn memory_bytes(&self) -> u64 {
        // Texts and images take their stored size, which the allocator rounds up.
        let content_bytes = self.state_bytes.saturating_add(self.state_bytes / 2);
        content_bytes.saturating_add(self.weight.saturating_mul(WEIGHT_UNIT_BYTES))
    }
}
