//! TLS certificates for a local cluster.

use std::path::PathBuf;
use std::time::Duration;

use super::{ClusterDir, Error};
use crate::certs::{self, IssueMode, IssueRequest};
use crate::config::Topology;

/// Validity of a node certificate. Each start issues new ones.
const LIFETIME: Duration = Duration::from_secs(365 * 86_400);

/// Issues certificates for the configured nodes, creating the CA if needed, and returns the CA certificate's
/// path. Blocks briefly.
pub(super) fn issue(directory: &ClusterDir) -> Result<PathBuf, Error> {
    let outline = Topology::load(&directory.config()).map_err(certs::Error::from)?;
    let tls = outline.tls.clone().expect("the generated configuration has a [tls] section");
    let request = IssueRequest {
        cluster: &outline.cluster,
        nodes: outline.nodes.iter().collect(),
        tls: &tls,
        names: &[],
        lifetime: LIFETIME,
        mode: IssueMode::Renew,
    };
    certs::issue(&request)?;
    Ok(tls.files(1).ca)
}
