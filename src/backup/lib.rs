//! Takes, stores and reads backups, for both the commands and the server (ADR 15).
//!
//! A backup is a manifest and the files of every shard: a snapshot, the journal and the archive. Everything
//! here blocks the thread.

pub mod download;
mod error;
pub mod manifest;
pub mod private_files;
pub mod retention;
mod s3;
pub mod series;
mod shard_download;
pub mod stock_consistency;
pub mod store;

pub use error::Error;
pub use manifest::Manifest;

/// Reads the same wall clock as the rest of the node.
fn wall_time() -> std::time::SystemTime {
    to_system_time(engine::UnixMillis(node::replica::shard::clock::ClockReading::now().wall_ms))
}

fn to_system_time(time: engine::UnixMillis) -> std::time::SystemTime {
    std::time::UNIX_EPOCH + std::time::Duration::from_millis(time.0)
}
