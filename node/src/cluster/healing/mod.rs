//! Brings a cluster back to its full number of replicas after a node has lost its data or has died (ADR 39).
//!
//! A node without usable data [applies](applicant) to rejoin. Shard 0's leader [answers](healer) it, and also notices
//! absent nodes. Both lead to a [cure](super::membership::cures): a change in the layout, which membership checks and
//! drives like any other. Membership imports nothing from here.

pub mod applicant;
pub(crate) mod healer;
pub(crate) mod messages;
pub(crate) mod new_directory;
mod presence;
pub(crate) mod retired_files;
pub(crate) mod volume;
