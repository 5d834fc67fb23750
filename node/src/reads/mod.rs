//! Reads of any shard, from the local replica, a cache or another node.

pub mod draw_proof;
pub(crate) mod draw_proof_cache;
pub(crate) mod events;
pub(crate) mod orders;
pub(crate) mod pages;
pub(crate) mod readiness;
pub(crate) mod remote;
pub(crate) mod remote_cache;
