//! The commands that set up and administer a cluster.

pub mod admin_client;
pub mod backup;
pub mod certs;
pub mod draw_verify;
pub mod output;
pub mod payment_simulator;
pub mod up;
