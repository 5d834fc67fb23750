//! Tests of the engine's public interface.

mod bounds;
mod fuzz;
mod lists;
mod outbox;
mod properties;
mod property;
mod sample;
mod samples;
mod snapshots;
