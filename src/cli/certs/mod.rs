//! `flashsale certs`: creates a cluster CA and node certificates.

mod authority;
mod error;
mod issue;

use std::path::PathBuf;
use std::time::Duration;

use config::Topology;
pub use error::Error;
pub use issue::{IssuanceMode, IssuanceRequest, issue_certificates};

use crate::output;

/// Creates a CA and a certificate for each node in a configuration.
///
/// Existing files are kept, so running it again creates only what is missing, such as the certificate of a
/// new node. Files are written to `tls.directory`, with private keys readable only by their owner. The output
/// lists the files to copy to each node. Do not copy the CA key to any node: it can be used to impersonate
/// every node.
///
/// Nodes reload changed certificates within seconds. To rotate the CA, run `--new-ca`, `--renew` and
/// `--drop-old-ca` in that order, and copy the files to all nodes after each step.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Cluster configuration file. Its secrets do not have to be available.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Write to DIR instead of the configuration's `tls.directory`.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Issue a certificate only for this node; can be repeated.
    #[arg(long = "node", value_name = "ID")]
    nodes: Vec<u64>,
    /// Additional host name or IP address for the certificates, such as a load balancer's; can be repeated.
    /// Addresses in the configuration are always included.
    #[arg(long = "name", value_name = "HOST")]
    names: Vec<String>,
    /// Validity period of the node certificates.
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
    days: u32,
    /// Replace existing node certificates and keys with new ones.
    #[arg(long)]
    renew: bool,
    /// Create a new CA that signs from now on. The updated `ca.crt` trusts both the old and the new CA.
    #[arg(long, conflicts_with_all = ["renew", "drop_old_ca"])]
    new_ca: bool,
    /// Remove all CAs except the signing one from `ca.crt`.
    #[arg(long, conflicts_with_all = ["renew", "nodes"])]
    drop_old_ca: bool,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

/// Issues the certificates and prints the next steps.
pub fn run(args: &Args) -> Result<(), Error> {
    let mut topology = Topology::load(&args.config)?;
    let tls_config = match (&args.out, topology.tls.take()) {
        (None, None) => return Err(Error::DirectoryNotConfigured { path: args.config.clone() }),
        (None, Some(tls)) => tls,
        (Some(out), tls) => tls.unwrap_or_default().with_directory(out),
    };
    let mode = match args {
        Args { renew: true, .. } => IssuanceMode::Renew,
        Args { new_ca: true, .. } => IssuanceMode::NewCa,
        Args { drop_old_ca: true, .. } => IssuanceMode::DropOldCa,
        _ => IssuanceMode::CreateMissing,
    };

    let report = issue_certificates(&IssuanceRequest {
        cluster_name: &topology.cluster_name,
        nodes: topology.select_nodes(&args.nodes)?,
        tls: &tls_config,
        extra_host_names: &args.names,
        lifetime: Duration::from_secs(u64::from(args.days) * 86_400),
        mode,
    })?;
    output::print_report(&report, args.json);
    Ok(())
}
