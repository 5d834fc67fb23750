//! Tests of the engine's public interface.

mod archive;
mod archive_files;
mod erasure;
mod fixtures;
mod format_compatibility;
mod fuzz;
mod lanes;
mod limits;
mod lists;
mod model;
mod outbox;
mod property;
mod sample;
mod sample_waiting_lists;
mod snapshots;
mod waiting_lists;
