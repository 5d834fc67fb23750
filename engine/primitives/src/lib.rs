//! Items that both the `engine` and `raft` crates need. They live here so that neither crate depends on the
//! other.

pub mod codec;
pub mod extension;
#[cfg(feature = "injected-bugs")]
pub mod injected_bugs;

use std::fmt;

use bincode::{Decode, Encode};

/// A shard's number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct ShardId(pub u16);

impl ShardId {
    /// The maximum number of shards in a cluster. Ids such as reservation and order ids store their shard's
    /// number in 12 bits.
    pub const COUNT_MAX: u16 = 4_096;
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
