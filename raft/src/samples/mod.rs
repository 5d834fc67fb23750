//! Samples of the transport's and openraft's messages. The `node` crate adds its RPCs and compares all of them
//! with their released encoding.

mod handshake;
mod raft;
mod sample;
mod snapshots;

pub use sample::Sample;
use sample::fixtures;

/// Returns a sample of every message that this crate defines.
pub fn all() -> Vec<Sample> {
    [handshake::samples(), raft::samples(), snapshots::samples()].into_iter().flatten().collect()
}
