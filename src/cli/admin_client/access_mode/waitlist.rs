//! `flashsale waitlist`: operates a product's waitlist.

use clap::Subcommand;
use serde_json::json;

use super::entries;
use crate::admin_client::{ApiRequest, ConnectionArgs, Error, product_path};
use crate::output;

/// Subcommands of `flashsale waitlist`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Lists the entries of a product's waitlist, starting with the next buyer to get an offer.
    List {
        /// The product's id.
        id: String,
        #[command(flatten)]
        page: entries::ListArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Writes all entries of a product's waitlist to stdout as CSV, an Excel workbook or JSON Lines.
    Export {
        /// The product's id.
        id: String,
        #[command(flatten)]
        file: entries::ExportArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Removes all entries of a product's waitlist. Buyers keep the holds that were already offered to them.
    ///
    /// Buyers can join again, unless you first run `product update ID --waitlist false`.
    Clear {
        /// The product's id.
        id: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

pub(in crate::admin_client) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::List { id, page, connection } => {
            page.run(product_path(&id, "/waitlist/entries"), &connection).await
        }
        Command::Export { id, file, connection } => {
            file.run(product_path(&id, "/waitlist/entries/export"), &connection).await
        }
        Command::Clear { id, connection } => clear(&id, &connection).await,
    }
}

async fn clear(id: &str, connection: &ConnectionArgs) -> Result<(), Error> {
    connection.api_client()?.call(ApiRequest::delete(product_path(id, "/waitlist/entries"))).await?;
    if connection.json {
        output::print_json(&json!({ "product_id": id, "cleared": true }));
    } else {
        output::print_line(format_args!("the waitlist of {id} is cleared"));
    }
    Ok(())
}
