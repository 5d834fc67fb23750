//! Cluster membership: bootstrapping a cluster, placing replicas on nodes, and adding, removing or replacing
//! nodes. Also upgrades the shards' state machine version.

mod abort;
mod address_change;
pub(crate) mod bootstrap;
pub(crate) mod capacity;
pub(crate) mod change_lock;
pub(crate) mod change_planner;
pub(crate) mod change_refusal;
pub(crate) mod change_requests;
mod change_step;
mod change_warnings;
pub(crate) mod coordinator;
pub(crate) mod cures;
pub(crate) mod eviction;
pub(crate) mod layout;
pub(crate) mod node_reports;
pub(crate) mod preflight;
pub(crate) mod replace;
pub(crate) mod replica_change;
mod shard_moves;
pub(crate) mod state_machine_upgrade;
pub(crate) mod status;
