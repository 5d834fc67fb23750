//! Samples of the transport's and openraft's messages. A test in the `node` crate adds samples of its RPCs
//! and checks all encodings against a golden file.

mod messages;
mod sample;

pub use messages::all_samples;
pub use sample::FrameSample;
