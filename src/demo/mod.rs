//! `flashsale demo`: an end-to-end sale on a local cluster, with a leader failure and a final verification.
//!
//! [`run`](mod@run) sequences the steps. [`arrivals`] schedules the buyers of the [load
//! generator](crate::loadgen), [`leader_kill`] kills the leader during the sale, and [`ledger`] compares the
//! orders with the provider's charges.

mod arrivals;
mod error;
mod leader_kill;
mod ledger;
mod plan;
mod run;

pub(crate) use error::Error;

/// Runs a complete sale on a temporary cluster, and kills the leader partway through.
///
/// Starts three nodes in a temporary directory, opens a sale, and sends simulated buyers to all nodes over
/// HTTP. The arrival rate ramps up to what the machine can handle. Some buyers abandon their hold, some
/// cancel it, and the rest pay by card at a payment provider simulator that injects occasional faults. Buyers
/// with a declined card try another. Requests with an unknown outcome are retried with the same idempotency
/// key. While units are available, holds are active and payments are in progress, the leader of the product's
/// shard is killed with SIGKILL and restarted.
///
/// Exits with status 0 only if the audit passes on all nodes, no acknowledged write is lost, exactly the
/// stock was sold, and holds were granted both before and after the kill. Otherwise the nodes' logs are kept.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The number of units, from 10 to 1000000.
    #[arg(long, value_name = "UNITS", default_value_t = 100, value_parser = clap::value_parser!(u32).range(10..=1_000_000))]
    stock: u32,
    /// The number of buyers, from 50 to 10000000; at least five per unit.
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(50..=10_000_000))]
    buyers: u32,
    /// Do not kill the leader.
    #[arg(long)]
    no_kill_leader: bool,
    /// Random seed; the same seed reproduces the buyers' behavior [default: random, and printed].
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Print the result as one JSON object.
    #[arg(long)]
    json: bool,
}

/// Runs `flashsale demo`.
pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let plan = plan::DemoPlan::from_args(args)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|source| Error::Runtime { source })?.block_on(run::run(plan, args.json))
}
