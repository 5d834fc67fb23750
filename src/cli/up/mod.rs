//! `flashsale up`: runs a local cluster of child processes. `flashsale demo` uses the same code.

mod chaos_service;
mod cluster;
mod cluster_config;
mod cluster_dir;
pub(crate) mod control;
mod error;
mod faults;
mod monitor;
mod node;
mod payment_simulator;
mod ports;
mod randomness_beacon;
mod supervisor;

pub use cluster::LocalCluster;
pub use cluster_config::LocalClusterOptions;
pub use cluster_dir::{ClusterDir, DEFAULT_NODE_COUNT};
pub(crate) use cluster_dir::{DEFAULT_DIRECTORY, random_token};
pub use error::Error;
pub use faults::{Fault, HEALING_TIMEOUT};
pub use monitor::describe_healed;
pub use payment_simulator::PaymentSimulatorOptions;
pub use ports::ClusterPorts;
pub use supervisor::{Args, run};
