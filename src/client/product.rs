//! `flashsale product`: manages products and their stock.

mod display;
mod edit;
pub(super) mod fields;
mod import;

use clap::{ArgGroup, Subcommand};
use display::{format_list, format_product};
use edit::{Precondition, PutArgs, UpdateArgs};
use fields::{Schedule, sparse_object};
use serde::Deserialize;
use serde_json::{Value, json};

use super::path::{encode_segment, product_path as path};
use super::responses::Adjustment;
use super::{Call, Error, Target};

/// Subcommands of `flashsale product`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Creates and updates products from a shop's export or a spreadsheet.
    ///
    /// Reads Shopify, WooCommerce and Vendure exports, and sheets with the columns sku, name, price (in major units, such as
    /// 19.99) and stock. All rows are validated before anything is written. Importing again changes only what the file has,
    /// and finishes an interrupted import. See docs/catalog.md.
    Import(import::Args),
    /// Creates or replaces a product, and prints what changed.
    ///
    /// Omitted fields are reset, except the SKU, description, image, metadata, --buyer-can-edit, --require-charges,
    /// --waitlist and --offer-seconds: without --opens-at, a scheduled sale opens immediately. Use `update` to change
    /// single fields, and `adjust` to change the stock.
    Put(PutArgs),
    /// Changes only the given fields of a product, atomically. Use `adjust` to change the stock.
    Update(UpdateArgs),
    /// Lists products with their stock.
    List {
        /// Only products with exactly this SKU.
        #[arg(long)]
        sku: Option<String>,
        /// Only products of this group.
        #[arg(long)]
        group: Option<String>,
        /// Page size, from 1 to 100.
        #[arg(long, value_name = "N")]
        limit: Option<u16>,
        /// Continue from the cursor printed with the previous page.
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
        #[command(flatten)]
        target: Target,
    },
    /// Shows a product.
    Show {
        /// The product's id.
        id: String,
        #[command(flatten)]
        target: Target,
    },
    /// Changes a product's stock by a number of units, or sets it. Held and sold units cannot be removed.
    #[command(group = ArgGroup::new("units").required(true))]
    Adjust {
        /// The product's id.
        id: String,
        /// Units to add, or to remove if negative.
        #[arg(long, allow_negative_numbers = true, value_name = "UNITS", group = "units")]
        delta: Option<i64>,
        /// The new number of available + held + sold units.
        #[arg(long, value_name = "UNITS", group = "units")]
        total: Option<u64>,
        /// The new number of available + held units.
        #[arg(long, value_name = "UNITS", group = "units", requires = "expected_sold")]
        on_hand: Option<u64>,
        /// Fail unless exactly this many units are sold.
        #[arg(long, value_name = "UNITS")]
        expected_sold: Option<u64>,
        /// The reason, recorded with the adjustment.
        #[arg(long, value_name = "TEXT")]
        reason: String,
        #[command(flatten)]
        precondition: Precondition,
        #[command(flatten)]
        target: Target,
    },
    /// Stops new reservations for a product or a group. Existing holds and payments continue.
    Pause(Selection),
    /// Allows reservations for a paused product or group again.
    Resume(Selection),
    /// Sets when the sale of a product or a group opens or closes. A time that is not given is kept.
    #[command(group = ArgGroup::new("times").args(["opens_at", "closes_at"]).required(true).multiple(true))]
    Schedule {
        #[command(flatten)]
        schedule: Schedule,
        #[command(flatten)]
        selection: Selection,
    },
    /// Permanently removes a product from sale. Existing holds, payments and orders are unaffected.
    Archive {
        /// The product's id.
        id: String,
        #[command(flatten)]
        precondition: Precondition,
        #[command(flatten)]
        target: Target,
    },
}

/// One product, or all products of a group.
#[derive(Debug, clap::Args)]
pub(crate) struct Selection {
    /// The product's id.
    #[arg(required_unless_present = "group")]
    id: Option<String>,
    /// Change all products of this group atomically. A group is the part of an id before the first dot.
    #[arg(long, conflicts_with_all = ["id", "if_match"])]
    group: Option<String>,
    #[command(flatten)]
    precondition: Precondition,
    #[command(flatten)]
    target: Target,
}

/// The response to a change of all products in a group.
#[derive(Deserialize)]
struct GroupChangeCounts {
    products: u64,
    changed: u64,
    skipped: u64,
}

impl Selection {
    /// Posts to `action`, such as `/pause`, under the path of the group or product. A single product has no
    /// `/schedule` route, so its `body` is sent with PATCH instead.
    async fn send(self, action: &str, body: Option<Value>) -> Result<(), Error> {
        let Selection { precondition, target, .. } = self;
        let id = self.id.unwrap_or_default();
        match (self.group, body) {
            (Some(group), body) => {
                let render = |GroupChangeCounts { products, changed, skipped }| {
                    format!(
                        "{group}: {changed} of {products} products changed, {skipped} skipped (archived or frozen)"
                    )
                };
                let call = Call::post(format!("/v1/groups/{}{action}", encode_segment(&group)), body);
                target.call_and_print(call, render).await
            }
            (None, Some(body)) => {
                edit::write_and_print(&target, &id, precondition.apply(Call::patch(path(&id, ""), body)))
                    .await
            }
            (None, None) => {
                target
                    .call_and_print(precondition.apply(Call::post(path(&id, action), None)), format_product)
                    .await
            }
        }
    }
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Import(args) => import::run(args).await,
        Command::Put(args) => edit::put(args).await,
        Command::Update(args) => edit::update(args).await,
        Command::List { sku, group, limit, after, target } => {
            let sku = match sku {
                Some(sku) => Some(stored_sku(&target, sku).await?),
                None => None,
            };
            let call = Call::get("/v1/products").query("limit", limit.map(|limit| limit.to_string()));
            let call = call.query("after", after).query("sku", sku).query("group", group);
            target.call_and_print(call, format_list).await
        }
        Command::Show { id, target } => target.call_and_print(Call::get(path(&id, "")), format_product).await,
        Command::Adjust { id, delta, total, on_hand, expected_sold, reason, precondition, target } => {
            let body = sparse_object([
                ("delta", json!(delta)),
                ("total", json!(total)),
                ("on_hand", json!(on_hand)),
                ("expected_sold", json!(expected_sold)),
                ("reason", json!(reason)),
            ]);
            let call = Call::post(path(&id, "/stock-adjustments"), Some(body));
            let render = |adjustment: Adjustment| {
                format!("{id}: {:+} units ({})", adjustment.delta, adjustment.reason)
            };
            target.call_and_print(precondition.apply(call), render).await
        }
        Command::Pause(selection) => selection.send("/pause", None).await,
        Command::Resume(selection) => selection.send("/resume", None).await,
        Command::Schedule { schedule, selection } => {
            let mut body = json!({});
            schedule.apply(&mut body)?;
            selection.send("/schedule", Some(body)).await
        }
        Command::Archive { id, precondition, target } => {
            target
                .call_and_print(precondition.apply(Call::post(path(&id, "/archive"), None)), format_product)
                .await
        }
    }
}

/// Returns `sku` as given if a product has it, otherwise in Unicode NFC. Imports normalize SKUs to NFC, while
/// the API stores them unchanged.
async fn stored_sku(target: &Target, sku: String) -> Result<String, Error> {
    let normalized = catalog::text::nfc(&sku).into_owned();
    if normalized == sku {
        return Ok(sku);
    }
    let exact_matches = target.api()?.call(Call::get("/v1/products").query("sku", Some(sku.clone()))).await?;
    Ok(if exact_matches.body["data"][0].is_null() { normalized } else { sku })
}
