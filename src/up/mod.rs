//! `flashsale up`: runs a local cluster of child processes. `flashsale demo` uses the same code.

mod certificates;
mod cluster;
mod directory;
mod error;
mod node;
pub(crate) mod parent_watch;
mod ports;
mod provider;
mod ready;
mod sample;
mod scheduling;
mod settings;
mod signals;
mod supervisor;
mod webhook;

use std::path::PathBuf;

pub(crate) use cluster::{LocalCluster, LocalClusterOptions};
pub(crate) use directory::ClusterDir;
pub(crate) use error::Error;
use http::Uri;
pub(crate) use ports::Ports;
pub(crate) use provider::{LocalProvider, SimulatorOptions};
pub(crate) use signals::Signals;

use crate::config::CLUSTER_SIZES;

/// The size of a new local cluster, unless `--nodes` is given.
pub(crate) const DEFAULT_NODES: u64 = 3;

/// Runs a cluster of 1, 3, 5 or 7 nodes on this machine until Ctrl-C.
///
/// Node i serves HTTP on port HTTP_PORT + i - 1. Once all nodes are ready, the command prints a line for
/// each, a curl command that reserves a sample product, and finally `ready`. Acknowledged writes persist
/// across runs with the same --data.
///
/// Payments go to a provider simulator, which stores its ledger in DIR/provider and accepts the provider's
/// test cards, such as `pm_card_visa`.
///
/// Buyers are not authenticated (`auth.buyers = "open"`), so the nodes listen on loopback only. The admin
/// token is read from FLASHSALE_ADMIN_TOKEN or generated, and stored in DIR/admin.token. Each node logs to
/// DIR/node-i.log.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of nodes: 1 (no failover), 3, 5 or 7 [default: as many as DIR has, or 3].
    #[arg(long, value_name = "N", value_parser = parse_size)]
    nodes: Option<u64>,
    /// The directory for the cluster's configuration, data and logs.
    #[arg(long, value_name = "DIR", default_value = "flashsale-local")]
    data: PathBuf,
    /// The first node's HTTP port, up to 63535, or 0 to pick free ports. The other nodes use the following
    /// ports, peer traffic uses ports 1000 higher, and the payment provider simulator uses the port 2000
    /// higher.
    #[arg(long, alias = "port", value_name = "PORT", default_value_t = 8080, value_parser = clap::value_parser!(u16).range(0..=i64::from(Ports::HTTP_MAX)))]
    http_port: u16,
    /// Delete the data of an earlier `up` in DIR before starting.
    #[arg(long)]
    fresh: bool,
    /// Use generated certificates for mutual TLS between nodes and HTTPS for clients. Clients must trust
    /// DIR/tls/ca.crt.
    #[arg(long)]
    tls: bool,
    /// Apply the default rate and connection limits to buyers and local clients.
    #[arg(long)]
    limits: bool,
    /// Send webhook events to URL, signed with the key in DIR/webhook.key.
    #[arg(long, value_name = "URL")]
    webhook: Option<Uri>,
    /// Print one JSON object when ready, instead of text.
    #[arg(long)]
    json: bool,
}

fn parse_size(text: &str) -> Result<u64, &'static str> {
    text.parse().ok().filter(|nodes| CLUSTER_SIZES.contains(nodes)).ok_or("a cluster has 1, 3, 5 or 7 nodes")
}

/// Runs `flashsale up`.
pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|source| Error::Runtime { source })?.block_on(supervisor::run(args))
}
