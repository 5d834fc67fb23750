//! The commands that set up and administer a cluster.

pub mod admin_client;
pub mod backup;
pub mod certs;
pub mod chaos;
pub mod cluster_watch;
pub mod config_check;
pub mod draw_verify;
pub mod init;
pub mod output;
pub mod payment_simulator;
pub mod up;
