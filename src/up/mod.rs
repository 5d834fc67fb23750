//! `flashsale up`: runs a local cluster of child processes. `flashsale demo` uses the same code.

mod cluster;
mod cluster_config;
mod cluster_dir;
mod error;
mod node;
mod payment_simulator;
mod ports;
mod randomness_beacon;
mod supervisor;

pub(crate) use cluster::LocalCluster;
pub(crate) use cluster_config::LocalClusterOptions;
pub(crate) use cluster_dir::{ClusterDir, DEFAULT_NODE_COUNT};
pub(crate) use error::Error;
pub(crate) use payment_simulator::PaymentSimulatorOptions;
pub(crate) use ports::ClusterPorts;
pub(crate) use supervisor::{Args, run};
