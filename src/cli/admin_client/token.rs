//! `flashsale token`: creates, lists and revokes API tokens.

use api_model::request::TokenBody;
use api_model::{TokenJson, TokenListJson, Word};
use clap::Subcommand;

use super::table::Table;
use super::{ApiRequest, ConnectionArgs, Error, url_path};
use crate::output;

/// Subcommands of `flashsale token`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Creates a token for a staff member, and prints it once.
    Create {
        /// The person's name, which the activity log shows.
        name: String,
        /// viewer reads, support also corrects and refunds orders, and admin can do everything. stock only reads products
        /// and adjusts their stock.
        #[arg(long, value_parser = ["viewer", "support", "admin", "stock"])]
        role: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Lists the names and roles of a node's configured tokens, and of all created ones.
    List {
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Makes every node reject a token and its sessions, without a restart. This cannot be undone.
    Revoke {
        /// The token's name, as `flashsale token list` shows it.
        name: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Create { name, role, connection } => {
            let request = ApiRequest::post("/v1/tokens", TokenBody { name, role: Word::new(role) });
            connection
                .call_and_print(request, |created: TokenJson| created.token.unwrap_or_default())
                .await?;
            output::print_note("keep this token; the cluster cannot show it again");
            Ok(())
        }
        Command::List { connection } => {
            connection
                .call_and_print(ApiRequest::get("/v1/tokens"), |TokenListJson { data }| format_tokens(data))
                .await
        }
        Command::Revoke { name, connection } => {
            let request =
                ApiRequest::post_empty(format!("/v1/tokens/{}/revoke", url_path::encode_segment(&name)));
            connection.call_and_print(request, |token| format_tokens(vec![token])).await
        }
    }
}

fn format_tokens(tokens: Vec<TokenJson>) -> String {
    let mut table = Table::new(["name", "role", "revoked", "created by"]);
    for TokenJson { name, role, revoked_at, created_by, .. } in tokens {
        table.push_row([&name, &role, &revoked_at.unwrap_or_default(), &created_by.unwrap_or_default()]);
    }
    table.render()
}
