//! Background work, most of it for the shards that this node leads.

pub(crate) mod access;
pub(crate) mod archive;
pub mod delivery;
pub mod file_repair;
pub(crate) mod journal;
pub(crate) mod lanes;
pub(crate) mod losses;
pub mod payments;
pub mod provider_events;
pub mod webhooks;
