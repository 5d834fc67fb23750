//! A node's disk and network, either real or simulated.

use std::sync::Arc;

use raft::disk::{Disk, RealDisk};
use raft::log::{OnFatal, WriteMode};
use raft::peer::{Tcp, Tls, Transport};

/// I/O dependencies of a node.
#[derive(Clone)]
pub struct Env {
    /// Disk that holds the data directory.
    pub disk: Arc<dyn Disk>,
    /// How the log writer is run.
    pub drive: WriteMode,
    /// Action on a fatal log error.
    pub on_fatal: OnFatal,
    /// Transport for peer connections.
    pub transport: Arc<dyn Transport>,
    /// Mutual TLS for peer connections, if enabled.
    pub tls: Option<Tls>,
}

impl Env {
    /// Returns the production environment: real disk, writer threads and TCP without TLS.
    pub fn real() -> Env {
        Env {
            disk: Arc::new(RealDisk),
            drive: WriteMode::Threads,
            on_fatal: OnFatal::exit_process(),
            transport: Arc::new(Tcp),
            tls: None,
        }
    }
}
