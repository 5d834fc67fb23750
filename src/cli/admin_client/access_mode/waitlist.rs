//! `flashsale waitlist`: operates a product's waitlist.

use clap::Subcommand;
use serde_json::json;

use crate::admin_client::{ApiRequest, ConnectionArgs, Error, product_path};
use crate::output;

/// Subcommands of `flashsale waitlist`.
#[derive(Debug, Subcommand)]
pub enum Command {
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

pub(in crate::admin_client) async fn run(Command::Clear { id, connection }: Command) -> Result<(), Error> {
    connection.api_client()?.call(ApiRequest::delete(product_path(&id, "/waitlist/entries"))).await?;
    if connection.json {
        output::print_json(&json!({ "product_id": id, "cleared": true }));
    } else {
        output::print_line(format_args!("the waitlist of {id} is cleared"));
    }
    Ok(())
}
