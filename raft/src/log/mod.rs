//! The write-ahead log (WAL), which stores the votes and entries of all shards on a node.
//!
//! Callers update a [`ShardLog`] in memory and queue a *record* of each change. One thread writes the queued
//! records as a *frame* and syncs it. Only then does it tell the callers that their changes are durable
//! (group commit). Frames are stored in *segments*, fixed-size files that are preallocated and recycled.
//!
//! The log fails to open if a frame before the last is unreadable. After a crash, recovery discards a damaged
//! final frame, which is usually torn (partly written). It may also have been synced and then corrupted, so every
//! shard is then in [`Doubt`]. After a clean shutdown, a damaged final frame is treated as corruption.
//!
//! - `segment`, `frame`, `record`: the on-disk format, from outermost to innermost.
//! - `entry_range`, `written_metadata`: the state that results from applying records.
//! - `writer`, `recovery`: the write path and the startup path.
//! - `shutdown_marker`: where the log ended at the last clean shutdown.
//! - `end_mark`, `doubt`: whether a crashed log has lost a frame, and which shards still depend on that.
//! - `high_water_mark`: records the newest segment that must exist, so that its loss is detected.

mod checkpoint;
mod doubt;
mod end_mark;
mod entry_loading;
mod entry_range;
mod error;
mod frame;
mod frame_builder;
mod high_water_mark;
#[expect(clippy::module_inception, reason = "the module defines the `Log` type")]
mod log;
mod options;
mod reader;
mod record;
mod recovery;
mod replay;
mod scrub;
mod segment;
mod segment_allocator;
mod segment_cleaner;
mod segment_pool;
mod segment_reader;
mod shard_log;
mod shard_state;
mod shared_state;
mod shutdown_marker;
mod stats;
mod stopped;
mod verification;
mod write_queue;
mod writer;
mod writer_driver;
mod written_metadata;

pub use doubt::Doubt;
pub use error::Error;
pub use log::{Log, LogHandle};
pub use options::{FatalErrorHook, Options, WriteMode};
#[cfg(feature = "fuzzing")]
pub(crate) use record::is_valid_body as is_record_body;
pub use segment::PAGE_BYTES;
pub use shard_log::ShardLog;
pub use stats::Stats;
pub use stopped::StoppedLog;
