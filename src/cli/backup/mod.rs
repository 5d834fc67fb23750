//! Backup and restore. A backup is a directory with a manifest and the files of every shard: a snapshot, the
//! event files and the archived orders of finished sales.

mod error;
pub mod manifest;
pub mod private_files;
mod restore;
pub mod stock_consistency;

pub use error::Error;
pub use manifest::Manifest;
pub use restore::{Args, run};
