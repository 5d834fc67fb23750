//! `flashsale quota`: capacity that products of a group share.

use api_model::request::QuotaBody;
use api_model::{QuotaJson, QuotaListJson};
use clap::Subcommand;

use super::access_mode::GroupArgs;
use super::table::Table;
use super::{ApiRequest, Error, url_path};
use crate::output;

/// Subcommands of `flashsale quota`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Lists a group's quotas and their use.
    List(GroupArgs),
    /// Creates or changes a quota. Existing holds and orders count.
    Set {
        #[command(flatten)]
        group: GroupArgs,
        /// The quota's name, such as hall.
        #[arg(value_name = "NAME")]
        quota: String,
        /// The most units that can be held and sold, over all its products.
        #[arg(long, value_name = "UNITS")]
        capacity: u64,
        /// The ids of its products, separated by commas [default: those that it has].
        #[arg(long, visible_alias = "product", value_name = "IDS", value_delimiter = ',')]
        products: Vec<String>,
    },
    /// Deletes a quota, so that it no longer limits its products.
    Delete {
        #[command(flatten)]
        group: GroupArgs,
        #[arg(value_name = "NAME")]
        quota: String,
    },
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    let path = |group: &GroupArgs, name: &str| {
        group.api_path(&format!("/quotas/{}", url_path::encode_segment(name)))
    };
    match command {
        Command::List(group) => {
            let request = ApiRequest::get(group.api_path("/quotas"));
            group.connection.call_and_print(request, |quotas: QuotaListJson| format_quotas(quotas.data)).await
        }
        Command::Set { group, quota, capacity, products } => {
            let api = group.connection.api_client()?;
            let mut products: Vec<_> =
                products.iter().map(|id| id.trim().to_owned()).filter(|id| !id.is_empty()).collect();
            if products.is_empty() {
                let quotas: QuotaListJson =
                    api.call(ApiRequest::get(group.api_path("/quotas"))).await?.json()?;
                let existing = quotas.data.into_iter().find(|it| it.name == quota);
                products =
                    existing.ok_or_else(|| Error::Usage("a new quota needs --products".to_owned()))?.products;
            }

            let body = QuotaBody { capacity, products, ..QuotaBody::default() };
            let reply = api.call(ApiRequest::put(path(&group, &quota), body)).await?;
            output::print_line(if group.connection.json {
                reply.raw_body
            } else {
                format_quotas(vec![reply.json()?])
            });
            Ok(())
        }
        Command::Delete { group, quota } => {
            let request = ApiRequest::delete(path(&group, &quota));
            group
                .connection
                .call_and_print(request, |quota: QuotaJson| format!("deleted the quota {}", quota.name))
                .await
        }
    }
}

fn format_quotas(quotas: Vec<QuotaJson>) -> String {
    let mut table = Table::new(["quota", "capacity", "available", "held", "sold", "products"]);
    for QuotaJson { name, capacity, products, usage } in quotas {
        table.push_row([&name, &capacity, &usage.available, &usage.held, &usage.sold, &products.join(",")]);
    }
    table.render()
}
