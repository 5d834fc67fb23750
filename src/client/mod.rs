//! Admin commands: a command-line client for the cluster's HTTP API.

mod api;
mod audit;
mod backup;
mod cluster;
mod connect;
mod edit;
mod endpoint;
mod error;
mod fields;
mod import;
mod order;
mod path;
mod product;
mod reconcile;
mod replace;
mod reply;
mod responses;
mod table;

use std::path::PathBuf;

pub(crate) use api::{Api, Call};
use clap::Subcommand;
pub(crate) use endpoint::{Endpoint, Stream};
pub(crate) use error::Error;
pub(crate) use path::product_path;
pub(crate) use responses::{AuditReport, ClusterStatus, List, Order, Product, Refund, Stock};

use crate::config::Secret;

/// Commands that operate on a running cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Imports, creates, updates, shows and pauses products.
    #[command(subcommand)]
    Product(product::Command),
    /// Lists, shows, exports and refunds orders.
    #[command(subcommand)]
    Order(order::Command),
    // A doc comment on these variants would replace the help text of their `Args` types.
    Audit(audit::Args),
    Reconcile(reconcile::Args),
    Backup(backup::Args),
    /// Shows cluster status and replaces nodes.
    #[command(subcommand)]
    Cluster(cluster::Command),
}

/// Connection and output options shared by the admin commands.
#[derive(Debug, clap::Args)]
pub(crate) struct Target {
    /// A node's URL. Repeat the flag, or separate URLs with commas or spaces: if a node does not respond, the
    /// request is retried on the next with the same idempotency key. The token is read from FLASHSALE_TOKEN.
    #[arg(
        long = "url",
        value_name = "URL",
        env = "FLASHSALE_URL",
        default_values_t = ["http://127.0.0.1:8080", "http://127.0.0.1:8081", "http://127.0.0.1:8082"].map(String::from)
    )]
    urls: Vec<String>,
    /// The cluster's CA certificate, trusted for HTTPS instead of the system's roots.
    #[arg(long, value_name = "FILE", env = "FLASHSALE_CA")]
    ca: Option<PathBuf>,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
}

impl Target {
    /// Returns a client for the nodes given by `--url`.
    pub(crate) fn api(&self) -> Result<Api, Error> {
        self.api_at(&self.urls)
    }

    /// Returns a client for `urls`, with the same token and CA.
    pub(crate) fn api_at(&self, urls: &[String]) -> Result<Api, Error> {
        Api::new(&split_urls(urls), Target::token()?, self.ca.as_deref())
    }

    /// Returns each node's URL with a client for that node alone.
    pub(crate) fn nodes(&self) -> Result<Vec<(String, Api)>, Error> {
        let node = |url: String| {
            let api = Api::new(std::slice::from_ref(&url), Target::token()?, self.ca.as_deref())?;
            Ok((url, api))
        };
        split_urls(&self.urls).into_iter().map(node).collect()
    }

    /// Reads the API token from `FLASHSALE_TOKEN`.
    pub(crate) fn token() -> Result<Option<Secret>, Error> {
        match std::env::var("FLASHSALE_TOKEN") {
            Err(_) => Ok(None),
            Ok(token) => Secret::new(token.trim()).map(Some).map_err(|source| Error::Token { source }),
        }
    }

    pub(crate) fn wants_json(&self) -> bool {
        self.json
    }

    /// Sends a request and prints the response: raw with `--json`, otherwise formatted by `show`.
    async fn call_and_print<T: serde::de::DeserializeOwned>(
        &self,
        call: Call,
        show: impl FnOnce(T) -> String,
    ) -> Result<(), Error> {
        let reply = self.api()?.call(call).await?;
        if self.json {
            crate::output::line(&reply.text);
        } else {
            crate::output::line(show(reply.json()?));
        }
        Ok(())
    }
}

/// Splits each argument at commas and whitespace.
fn split_urls(urls: &[String]) -> Vec<String> {
    let is_separator = |character: char| character == ',' || character.is_whitespace();
    let parts = urls.iter().flat_map(|url| url.split(is_separator));
    parts.filter(|url| !url.is_empty()).map(str::to_owned).collect()
}

/// Parses an amount of money in minor units.
fn minor_units(text: &str) -> Result<u64, String> {
    let message = "expected a whole number of minor units, such as 1950 for 19.50 in a currency with cents";
    text.parse().map_err(|_| message.to_owned())
}

/// Runs an admin command.
pub(crate) fn run(command: Command) -> Result<(), Error> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|source| Error::Runtime { source })?;
    runtime.block_on(async {
        match command {
            Command::Product(command) => product::run(command).await,
            Command::Order(command) => order::run(command).await,
            Command::Audit(args) => audit::run(args).await,
            Command::Reconcile(args) => reconcile::run(args).await,
            Command::Backup(args) => backup::run(args).await,
            Command::Cluster(command) => cluster::run(command).await,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_split_at_commas_and_spaces() {
        let urls = ["http://a:1,http://b:1".to_owned(), " http://c:1  http://d:1, ".to_owned()];
        assert_eq!(split_urls(&urls), ["http://a:1", "http://b:1", "http://c:1", "http://d:1"]);
        assert!(split_urls(&[" ,".to_owned()]).is_empty());
    }
}
