//! Golden samples of every peer message. `tests/samples/peer-protocol-1.hex` stores the bytes of each frame.
//!
//! During a rolling upgrade, nodes of two versions must be able to read each other's messages. Changing the
//! encoding of a released message therefore requires a new message kind or protocol version.

mod calls;
mod golden;
mod handshake;
mod raft;
mod sample;
mod snapshots;
mod tests;

use sample::{Sample, fixtures};

/// Returns the encoded frame of every sample.
pub(crate) fn frames() -> Vec<Vec<u8>> {
    samples().iter().map(Sample::bytes).collect()
}

fn samples() -> Vec<Sample> {
    [handshake::samples(), raft::samples(), snapshots::samples(), calls::samples()]
        .into_iter()
        .flatten()
        .collect()
}
