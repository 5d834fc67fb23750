//! `flashsale rehearse`: a load test of a running cluster, by the crowd that the demonstration has as well.
//!
//! [`run`] is the order of events, [`schedule`] lets the buyers in.

mod copy;
mod error;
mod run;
mod schedule;

use crate::client::Target;

pub(crate) use error::Error;

/// Rehearses a sale: sends a crowd at a product of a running cluster, and tells how it went.
///
/// Attempts are made at a fixed rate, whether or not those before them were answered, as a crowd does; latencies count from
/// the moment at which an attempt was to be sent. Who is turned away as overloaded or rate_limited does not come again.
/// Without --pay the units are held until all have come, and then given back: when it ends, the stock is as it was. With --pay
/// they are sold, with the payment provider's test cards: use --copy, or a product made for the test.
///
/// Buyers are called rehearsal-NUMBER-NUMBER. Where they need a service token (`auth.buyers = "service"`), it is
/// taken from FLASHSALE_TOKEN, like the one that the audit at the end takes.
///
/// Ctrl-C ends it early, with a report. Exit status 0 only if everything adds up in the end.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The product.
    #[arg(long, value_name = "ID")]
    product: String,
    /// Use a temporary, open copy of the product, for example of a scheduled one, and archive it afterwards. The product
    /// itself is only read. Requires an admin token.
    #[arg(long)]
    copy: bool,
    /// How many different buyers come. When all have come they come again [default: one for each attempt].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    buyers: Option<u64>,
    /// How many attempts are made in a second, up to 100000.
    #[arg(long, value_name = "R", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// How long: seconds, or a duration such as 10m, up to 1h.
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = duration)]
    duration: u64,
    /// Pay for what is granted.
    #[arg(long)]
    pay: bool,
    /// Where buyers come, if not to --url, which is where the product, the books and the audit are asked for: a node with an
    /// `admin` listener has two URLs. Repeat it for more nodes, or put commas or spaces between them.
    #[arg(long = "buyers-url", value_name = "URL")]
    buyers_urls: Vec<String>,
    #[command(flatten)]
    target: Target,
}

fn duration(text: &str) -> Result<u64, String> {
    match catalog::time::seconds(text).map_err(|error| error.to_string())? {
        seconds @ 1..=3_600 => Ok(seconds),
        _ => Err("must be from 1s to 1h".to_owned()),
    }
}

/// Rehearses a sale.
pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|source| Error::Runtime { source })?.block_on(run::run(args))
}
