//! `flashsale buyer`: erases a buyer's data, or signs out all buyers.

use std::collections::BTreeSet;

use api_model::diagnosis::list;
use api_model::request::ErasureBody;
use clap::Subcommand;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{ApiRequest, ConnectionArgs, Error, order};
use crate::output;

/// Subcommands of `flashsale buyer`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Permanently removes a buyer's id and metadata from their reservations and orders, keeping the amounts.
    ///
    /// The command is refused while the buyer has an unpaid reservation or a payment in progress, or while
    /// the buyer's purchases count against a limit in a running sale. It succeeds even for an unknown id, so
    /// check the id first with `order list --buyer`, which needs the exact id, such as email:ann@example.org. If
    /// the command fails, run it again.
    Erase {
        /// The buyer's id or, with sign-in by email, their address. Put `--` before an id that starts with a hyphen.
        id: String,
        /// Erase even if the buyer's purchases count against a limit. The buyer can then buy again.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Invalidates every token, code and link of sign-ins by email.
    ///
    /// Buyers keep their places, holds and orders, but each needs a new sign-in mail.
    SignOutAll {
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

#[derive(Deserialize)]
struct Erasure {
    #[serde(default)]
    nodes_with_retired_files: Vec<u64>,
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Erase { id, force, connection } => {
            // Send the id in the body, not in the URL path. A path cannot carry the valid ids `.` and `..`, and
            // proxies would log the id.
            let body = ErasureBody { buyer_id: id.clone(), force: Some(force) };
            let request = ApiRequest::post("/v1/buyers/erase", body);
            let reply = connection.api_client()?.call(request).await?;
            let json = reply.raw_body.clone();
            let erasure: Erasure = reply.json()?;

            output::print_line(if connection.json { json } else { format!("buyer {id} is erased") });
            warn_of_retired_files(&erasure.nodes_with_retired_files);
            warn_of_remaining_orders(&id, &connection).await;
            Ok(())
        }
        Command::SignOutAll { connection } => {
            let request = ApiRequest::post_empty("/v1/sign-in/revoke");
            connection.call_and_print(request, |IgnoredAny| "all buyers are signed out".to_owned()).await
        }
    }
}

fn warn_of_retired_files(nodes: &[u64]) {
    if !nodes.is_empty() {
        output::print_note(format_args!(
            "warning: files from before a rejoin may still have the buyer; delete `retired` in the data directory of {}",
            list("node", nodes)
        ));
    }
}

/// Requests for erasure come with an email address, which is often only in the metadata of another buyer id.
async fn warn_of_remaining_orders(id: &str, connection: &ConnectionArgs) {
    if !id.contains('@') {
        return;
    }
    // The erasure has succeeded, even if this search fails.
    let orders = order::search(id, connection).await.unwrap_or_default();
    let buyers = BTreeSet::from_iter(orders.iter().map(|it| output::escape_for_terminal(&it.buyer_id)));
    if !buyers.is_empty() {
        output::print_note(format_args!(
            "warning: orders of other buyer ids still have this address; erase those too: {}",
            Vec::from_iter(buyers).join(", ")
        ));
    }
}
