//! The backup commands that need no running cluster.

mod ended_tokens;
pub mod from_data;
mod restore;
pub(crate) mod stored;

pub use backups::{Error, Manifest, manifest, private_files, stock_consistency};
pub use restore::{Args, run};
