//! `flashsale up`: a cluster of child processes on this machine. The demonstration runs on the same.

mod certificates;
mod directory;
mod error;
pub(crate) mod leash;
mod local;
mod node;
mod ports;
mod provider;
mod ready;
mod sample;
mod scheduling;
mod settings;
mod signals;
mod watch;
mod webhook;

use std::path::PathBuf;

use http::Uri;

use crate::config::SIZES;

pub(crate) use directory::Directory;
pub(crate) use error::Error;
pub(crate) use local::{Local, Wishes};
pub(crate) use ports::Ports;
pub(crate) use provider::{Provider, Terms};
pub(crate) use signals::Signals;

/// The size of a new local cluster, unless `--nodes` is given.
pub(crate) const DEFAULT_NODES: u64 = 3;

/// Runs a cluster of 1, 3, 5 or 7 nodes on this machine until Ctrl-C.
///
/// Node i answers HTTP on port HTTP_PORT + i - 1. When all are ready, it prints a line for each, a product to try with a
/// curl to paste, and last `ready`. What was acknowledged is there at the next `up` with the same --data.
///
/// Payments are taken by a simulator of the provider, whose ledger is kept in DIR/provider; cards are the provider's test
/// cards, like `pm_card_visa`.
///
/// Buyers are who they say they are (`auth.buyers = "open"`), so it listens on loopback only. The admin token is
/// FLASHSALE_ADMIN_TOKEN if that is set, else one is made; it is in DIR/admin.token. Each node logs to DIR/node-i.log.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of nodes: 1 (no failover), 3, 5 or 7 [default: as many as DIR has, or 3].
    #[arg(long, value_name = "N", value_parser = size)]
    nodes: Option<u64>,
    /// Where all of the cluster is kept.
    #[arg(long, value_name = "DIR", default_value = "flashsale-local")]
    data: PathBuf,
    /// The first node's HTTP port, up to 63535, or 0 for free ones; the others take the next ones, nodes talk to each other
    /// 1000 ports above, and the payment provider's simulator answers 2000 above.
    #[arg(long, alias = "port", value_name = "PORT", default_value_t = 8080, value_parser = clap::value_parser!(u16).range(0..=i64::from(Ports::HTTP_MAX)))]
    http_port: u16,
    /// Begin anew: forget what an earlier `up` left in DIR.
    #[arg(long)]
    fresh: bool,
    /// Encrypt all connections, with certificates that are made for it: nodes prove to each other which they are, and clients
    /// speak HTTPS. DIR/tls/ca.crt is what they believe the nodes by.
    #[arg(long)]
    tls: bool,
    /// Limit buyers, and clients on this machine, as a cluster does by default.
    #[arg(long)]
    limits: bool,
    /// Tell URL what happens, signed with the key in DIR/webhook.key.
    #[arg(long, value_name = "URL")]
    webhook: Option<Uri>,
    /// Print one JSON object when ready, instead of lines.
    #[arg(long)]
    json: bool,
}

fn size(text: &str) -> Result<u64, &'static str> {
    text.parse().ok().filter(|nodes| SIZES.contains(nodes)).ok_or("a cluster has 1, 3, 5 or 7 nodes")
}

/// Runs a local cluster until it is told to stop.
pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|source| Error::Runtime { source })?.block_on(watch::run(args))
}
