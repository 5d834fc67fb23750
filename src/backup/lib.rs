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
