//! Decides when a replica takes a snapshot.

pub(crate) mod postponement;
pub mod trigger;
