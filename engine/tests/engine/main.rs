//! Tests of the engine's public interface.

mod access;
mod archive;
mod archive_files;
mod bounds;
mod erasure;
mod fixtures;
mod fuzz;
mod lanes;
mod lists;
mod model;
mod outbox;
mod property;
mod sample;
mod sample_access;
mod samples;
mod snapshots;
