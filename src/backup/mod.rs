//! Backup and restore. A backup is a directory that holds a manifest and, for every shard, its snapshot, its
//! journal (event files) and its archive (the orders of finished sales).

mod error;
pub(crate) mod lanes;
pub(crate) mod manifest;
pub(crate) mod owner_only;
mod restore;

pub(crate) use error::Error;
pub(crate) use manifest::Manifest;
pub(crate) use restore::{Args, run};
