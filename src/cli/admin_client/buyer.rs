//! `flashsale buyer`: erasure of a buyer's data.

use clap::Subcommand;
use serde::de::IgnoredAny;
use serde_json::json;

use super::{ApiRequest, ConnectionArgs, Error};

/// Subcommands of `flashsale buyer`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Permanently removes a buyer's id and metadata from their reservations and orders, keeping the amounts.
    ///
    /// The command is refused while the buyer has an unpaid reservation or a payment in progress, or while
    /// the buyer's purchases count against a limit in a running sale. It succeeds even for an unknown id, so
    /// check the id first with `order list --buyer`. If the command fails, run it again.
    Erase {
        /// The buyer's id. Put `--` before an id that starts with a hyphen.
        id: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

pub(super) async fn run(Command::Erase { id, connection }: Command) -> Result<(), Error> {
    // Send the id in the body, not in the URL path. A path cannot carry the valid ids `.` and `..`, and
    // proxies would log the id.
    let request = ApiRequest::post("/v1/buyers/erase", Some(json!({ "buyer_id": id })));
    connection.call_and_print(request, |IgnoredAny| format!("buyer {id} is erased")).await
}
