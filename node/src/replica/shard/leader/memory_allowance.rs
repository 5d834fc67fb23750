//! Limits what a leader admits to the memory that the shard's members have left.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use engine::Command;

use crate::base::log_entry;

/// Copies of a command's metadata that a replica keeps: in its state, its log cache and its events. A hold
/// without metadata takes less than one weight unit in all.
const STORED_COPIES: usize = 3;

/// Limits the bytes that a shard's leader admits.
#[derive(Clone, Debug)]
pub struct MemoryAllowance {
    /// Running total of all shards that this node leads, because they fill the same nodes.
    pub(crate) admitted_bytes: Arc<AtomicU64>,
    pub(crate) admitted_bytes_max: u64,
}

impl MemoryAllowance {
    pub fn new(bytes: u64) -> MemoryAllowance {
        MemoryAllowance { admitted_bytes: Arc::default(), admitted_bytes_max: bytes }
    }

    #[inline]
    pub(crate) fn is_used_up(&self) -> bool {
        self.admitted_bytes.load(Ordering::Relaxed) >= self.admitted_bytes_max
    }

    #[inline]
    pub(crate) fn charge(&self, command: &Command) {
        let weight = log_entry::command_weight(command);
        let bytes = log_entry::BYTES_PER_WEIGHT_UNIT * if weight == 1 { 1 } else { weight * STORED_COPIES };
        self.admitted_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}
