//! `flashsale buyer`: erasure of a buyer's data.

use clap::Subcommand;
use serde::de::IgnoredAny;
use serde_json::json;

use super::{ApiRequest, ConnectionArgs, Error};

/// Subcommands of `flashsale buyer`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Permanently removes a buyer's id and metadata from their reservations and orders, keeping the amounts.
    ///
    /// It is refused while the buyer has an open hold or payment, or counts against a limit in a running sale.
    /// It also succeeds for an unknown id, so check the id first with `order list --buyer`. If it fails, run
    /// it again.
    Erase {
        /// The buyer's id. Put `--` before an id that starts with a hyphen.
        id: String,
        #[command(flatten)]
        target: ConnectionArgs,
    },
}

pub(super) async fn run(Command::Erase { id, target }: Command) -> Result<(), Error> {
    // The id goes in the body, because a path cannot carry the ids `.` and `..`, and proxies log paths.
    let call = ApiRequest::post("/v1/buyers/erase", Some(json!({ "buyer_id": id })));
    target.call_and_print(call, |IgnoredAny| format!("buyer {id} is erased")).await
}
