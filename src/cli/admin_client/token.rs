//! `flashsale token`: lists and revokes API tokens.

use api_model::{TokenJson, TokenListJson};
use clap::Subcommand;

use super::table::Table;
use super::{ApiRequest, ConnectionArgs, Error, url_path};

/// Subcommands of `flashsale token`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Lists the names and roles of the tokens in a node's configuration.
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
        Command::List { connection } => {
            connection
                .call_and_print(ApiRequest::get("/v1/tokens"), |TokenListJson { data }| format_tokens(data))
                .await
        }
        Command::Revoke { name, connection } => {
            let request =
                ApiRequest::post(format!("/v1/tokens/{}/revoke", url_path::encode_segment(&name)), None);
            connection.call_and_print(request, |token| format_tokens(vec![token])).await
        }
    }
}

fn format_tokens(tokens: Vec<TokenJson>) -> String {
    let mut table = Table::new(["name", "role", "revoked"]);
    for TokenJson { name, role, revoked_at } in tokens {
        table.push_row([&name, &role, &revoked_at.unwrap_or_default()]);
    }
    table.render()
}
