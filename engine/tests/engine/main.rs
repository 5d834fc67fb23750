//! Tests of the engine's public interface.

mod bounds;
mod fixtures;
mod fuzz;
mod lists;
mod model;
mod outbox;
mod property;
mod sample;
mod samples;
mod snapshots;
