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

pub use cluster::LocalCluster;
pub use cluster_config::LocalClusterOptions;
pub(crate) use cluster_dir::random_token;
pub use cluster_dir::{ClusterDir, DEFAULT_NODE_COUNT};
pub use error::Error;
pub use payment_simulator::PaymentSimulatorOptions;
pub use ports::ClusterPorts;
pub use supervisor::{Args, run};
