//! Sample messages of the peer transport and of openraft. A test in the `node` crate encodes these samples,
//! together with that crate's own RPC samples, and compares the bytes with a golden file.

mod messages;
mod sample;

pub use messages::all_samples;
pub use sample::FrameSample;
