//! `flashsale sale`: creates a sale, prints its report, or cancels it.

mod cancel;
mod create;
mod report;

use clap::Subcommand;

use super::{ApiRequest, ConnectionArgs, Error, url_path};

/// Subcommands of `flashsale sale`.
#[derive(Debug, Subcommand)]
pub enum Command {
    Create(Box<create::Args>),
    /// Prints a sale's results: time to sell out, funnel, revenue, tax, refunds and unmet demand.
    Report {
        /// The group: the part of a product id before the first dot.
        group: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    Cancel(cancel::Args),
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Create(args) => create::run(*args).await,
        Command::Report { group, connection } => {
            connection
                .call_and_print(ApiRequest::get(group_path(&group, "report")), report::format_report)
                .await
        }
        Command::Cancel(args) => cancel::run(args).await,
    }
}

fn group_path(group: &str, suffix: &str) -> String {
    format!("/v1/groups/{}/{suffix}", url_path::encode_segment(group))
}
