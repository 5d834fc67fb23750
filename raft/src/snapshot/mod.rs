//! On-disk shard snapshots. Each shard has one current file, which is fully verified before use.
//!
//! A snapshot is written to a temporary file, synced and renamed over its predecessor, and then the directory
//! is synced. An open [`SnapshotFile`] stays readable after it is superseded.

mod directory;
mod error;
mod file;
mod file_format;
mod store;
mod writer;

pub use error::Error;
pub use file::SnapshotFile;
pub use store::SnapshotStore;
pub use writer::SnapshotWriter;
