//! TLS certificates for a test cluster, issued by the binary under test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::build_paths::binary;
use crate::local::Cluster;
use crate::wait::until;

/// Certificate directory, relative to the configuration file.
pub(super) const TLS_DIRECTORY: &str = "tls";
/// Time allowed for a reload. A node polls every second and waits for the files to stop changing.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(20);
/// Message that a node logs after a reload.
const RELOADED_MESSAGE: &str = "reloaded the peer certificates";

/// Runs `flashsale certs`.
pub fn run_certs(config: &Path, args: &[&str]) {
    let output =
        Command::new(binary()).arg("certs").arg("--config").arg(config).args(args).env_clear().output();
    let output = output.expect("binary starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

impl Cluster {
    /// Returns the path of a file in the certificate directory.
    pub fn certificate_path(&self, name: &str) -> PathBuf {
        self.file(TLS_DIRECTORY).join(name)
    }

    /// Runs `flashsale certs` with `args` and waits until every node has reloaded its certificates.
    pub async fn change_certificates(&self, args: &[&str]) {
        let reload_counts =
            || self.nodes.iter().map(|node| node.log_count(RELOADED_MESSAGE)).collect::<Vec<_>>();
        let before = reload_counts();
        run_certs(&self.config(), args);
        let all_reloaded =
            || std::future::ready(reload_counts().iter().zip(&before).all(|(now, before)| now > before));
        until("every node has reloaded its certificates", RELOAD_TIMEOUT, all_reloaded).await;
        self.timeline.record(format!("certificates: {args:?}"));
    }
}
