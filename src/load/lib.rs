//! The load generator and the commands that use it.

pub mod demo;
mod loadgen;
pub mod rehearse;
