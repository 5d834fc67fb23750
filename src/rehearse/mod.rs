//! `flashsale rehearse`: an open-loop load test of a running cluster.
//!
//! [`run`](mod@run) sequences the steps, and [`schedule`] sends buyers at a fixed rate.

mod copy;
mod error;
mod run;
mod schedule;

pub(crate) use error::Error;

use crate::client::Target;

/// Load-tests a product on a running cluster and prints a report.
///
/// Attempts are sent at a fixed rate, without waiting for earlier responses, and latency is measured from
/// each attempt's scheduled time. Attempts refused as overloaded or rate_limited are not retried. Without
/// --pay, holds are kept until all buyers have arrived and then cancelled, which restores the stock. With
/// --pay, units are sold using the payment provider's test cards: use --copy, or a product created for the
/// test.
///
/// Buyer ids have the form rehearsal-NUMBER-NUMBER. FLASHSALE_TOKEN is used for the final audit, and as the
/// service token if `auth.buyers = "service"`.
///
/// Ctrl-C stops the test early and prints the report. Exits with status 0 only if the final audit passes.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The product's id.
    #[arg(long, value_name = "ID")]
    product: String,
    /// Use a temporary, open copy of the product, for example of a scheduled one, and archive it afterwards. The product
    /// itself is only read. Requires an admin token.
    #[arg(long)]
    copy: bool,
    /// The number of distinct buyers, reused in rotation [default: one per attempt].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    buyers: Option<u64>,
    /// Attempts per second, up to 100000.
    #[arg(long, value_name = "R", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// Test duration: seconds, or a duration such as 10m, up to 1h.
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = parse_duration)]
    duration: u64,
    /// Pay for granted holds.
    #[arg(long)]
    pay: bool,
    /// URL for buyer traffic, if a node has a separate `admin` listener; --url is still used for the product,
    /// orders and audit. Repeat the flag, or separate URLs with commas or spaces.
    #[arg(long = "buyers-url", value_name = "URL")]
    buyers_urls: Vec<String>,
    #[command(flatten)]
    target: Target,
}

fn parse_duration(text: &str) -> Result<u64, String> {
    match catalog::time::seconds(text).map_err(|error| error.to_string())? {
        seconds @ 1..=3_600 => Ok(seconds),
        _ => Err("must be from 1s to 1h".to_owned()),
    }
}

/// Runs `flashsale rehearse`.
pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|source| Error::Runtime { source })?.block_on(run::run(args))
}
