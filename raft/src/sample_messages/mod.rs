//! Sample peer messages for a golden-file test of the wire format. The test is in the `node` crate, which
//! adds samples of its own RPCs.

mod messages;
mod sample;

pub use messages::all_samples;
pub use sample::FrameSample;
