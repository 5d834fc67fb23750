//! Backup and restore. A backup is a directory with a manifest and the files of every shard: a snapshot, the
//! event files and the archived orders of finished sales.

mod error;
pub(crate) mod manifest;
pub(crate) mod private_files;
mod restore;
pub(crate) mod stock_consistency;

pub(crate) use error::Error;
pub(crate) use manifest::Manifest;
pub(crate) use restore::{Args, run};
