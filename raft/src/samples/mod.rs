//! Samples of the transport's and openraft's messages. The `node` crate adds its RPCs and compares all of them
//! with their released encoding.

mod messages;
mod sample;

pub use messages::all;
pub use sample::Sample;
