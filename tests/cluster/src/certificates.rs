//! TLS certificates for a test cluster, issued by the binary under test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::built::binary;
use crate::local::Cluster;
use crate::wait::until;

/// Certificate directory, relative to the configuration file.
pub(super) const DIRECTORY: &str = "tls";
/// Time allowed for a reload. A node polls every second and waits for the files to stop changing.
const TAKEN_WITHIN: Duration = Duration::from_secs(20);
/// Message that a node logs after a reload.
const TAKEN: &str = "reloaded the peer certificates";

/// Runs `flashsale certs`.
pub fn certify(config: &Path, args: &[&str]) {
    let made =
        Command::new(binary()).arg("certs").arg("--config").arg(config).args(args).env_clear().output();
    let made = made.expect("binary starts");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}

impl Cluster {
    /// Returns the path of a file in the certificate directory.
    pub fn certificate(&self, name: &str) -> PathBuf {
        self.file(DIRECTORY).join(name)
    }

    /// Runs `flashsale certs` with `args` and waits until every node has reloaded its certificates.
    pub async fn change_certificates(&self, args: &[&str]) {
        let taken = || self.nodes.iter().map(|node| node.said(TAKEN)).collect::<Vec<_>>();
        let before = taken();
        certify(&self.config(), args);
        let all = || std::future::ready(taken().iter().zip(&before).all(|(now, before)| now > before));
        until("every node has reloaded its certificates", TAKEN_WITHIN, all).await;
        self.story.tell(format!("certificates: {args:?}"));
    }
}
