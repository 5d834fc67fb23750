//! Backup and restore. A backup is a directory with a manifest, and every shard's snapshot, journal and archive.

mod error;
pub(crate) mod lanes;
pub(crate) mod manifest;
pub(crate) mod private;
mod restore;

pub(crate) use error::Error;
pub(crate) use manifest::Manifest;
pub(crate) use restore::{Args, run};
