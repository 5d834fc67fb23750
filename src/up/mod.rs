//! `flashsale up`: runs a local cluster of child processes. `flashsale demo` uses the same code.

mod beacon;
mod cluster;
mod cluster_config;
mod cluster_dir;
mod error;
mod node;
mod ports;
mod provider;
mod supervisor;

pub(crate) use cluster::LocalCluster;
pub(crate) use cluster_config::LocalClusterOptions;
pub(crate) use cluster_dir::{ClusterDir, DEFAULT_NODE_COUNT};
pub(crate) use error::Error;
pub(crate) use ports::ClusterPorts;
pub(crate) use provider::SimulatorOptions;
pub(crate) use supervisor::{Args, run};
