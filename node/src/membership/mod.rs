//! Cluster membership: bootstrapping a cluster, placing replicas on nodes, and adding, removing or replacing
//! nodes. Also upgrades the shards' state machine version.

pub(crate) mod bootstrap;
pub(crate) mod change;
mod change_planner;
pub(crate) mod claim;
pub(crate) mod coordinator;
pub(crate) mod layout;
pub(crate) mod members;
mod moves;
pub(crate) mod node_reports;
pub(crate) mod placement;
pub(crate) mod preflight;
pub(crate) mod replace;
pub(crate) mod requests;
pub(crate) mod state_machine_upgrade;
pub(crate) mod status;
mod step;
