//! The few items that both `engine` and `raft` need, so that neither depends on the other.

pub mod codec;
#[cfg(feature = "injected-bugs")]
pub mod injected_bugs;

use std::fmt;

use bincode::{Decode, Encode};

/// A shard's number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct ShardId(pub u16);

impl ShardId {
    /// The maximum number of shards in a cluster. Object ids have 12 bits for the shard.
    pub const COUNT_MAX: u16 = 4_096;
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
