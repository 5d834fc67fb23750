//! `flashsale product`: manages products and their stock.

mod display;
mod edit;
pub(super) mod fields;
mod import;
mod show;

use api_model::request::{ScheduleBody, StockAdjustmentBody};
use api_model::{AdjustmentJson, ListPageJson, ProductJson, ReservationSummary};
use clap::{ArgGroup, Subcommand};
use display::{format_list, format_product};
pub(super) use edit::warn_about_schedule;
use edit::{IfMatchArgs, PutArgs, UpdateArgs};
use engine::ProductStatus;
use fields::SaleScheduleArgs;

use super::url_path::{encode_segment, product_path as path};
use super::{ApiRequest, ConnectionArgs, Error, group};
use crate::output;

/// Subcommands of `flashsale product`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Creates and updates products from a shop's export or a spreadsheet.
    ///
    /// Reads Shopify, WooCommerce and Vendure exports, and sheets with the columns sku, name, price (in major
    /// units, such as 19.99) and stock. All rows are validated before anything is written. Importing again
    /// changes only the fields that the file contains, and finishes an interrupted import. See
    /// docs/sell/catalog.md.
    Import(import::Args),
    /// Creates or replaces a product, and prints what changed.
    ///
    /// An omitted --hold-seconds, --payment or --lanes is reset to its default. Other omitted fields are kept, and a new
    /// product takes omitted times and limits from its sale. Use `update` to change single fields, and `adjust` to
    /// change the stock.
    Put(PutArgs),
    /// Changes only the given fields of a product, atomically. Use `adjust` to change the stock.
    Update(UpdateArgs),
    /// Lists products with their stock.
    List {
        /// Only products whose name, id or SKU contains this text, in any letter case.
        #[arg(long, value_name = "TEXT")]
        search: Option<String>,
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
        connection: ConnectionArgs,
    },
    /// Shows a product.
    Show {
        /// The product's id.
        id: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Changes a product's stock by a number of units, or sets it to a count.
    ///
    /// If fewer units are counted than are held and sold, the rest is a shortfall. See docs/integrate/erp.md.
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
        /// The sold units that --on-hand leaves out; all others are deducted from it. With --total or --delta, fail
        /// unless exactly this many are sold.
        #[arg(long, value_name = "UNITS")]
        expected_sold: Option<u64>,
        /// If false, fail instead of deducting sales [default: true].
        #[arg(long, requires = "on_hand", value_name = "BOOL", require_equals = true, num_args = 0..=1, default_missing_value = "true")]
        deduct_sales: Option<bool>,
        /// Accept fewer units than are held and sold [default: true, except with --delta].
        #[arg(long, value_name = "BOOL", require_equals = true, num_args = 0..=1, default_missing_value = "true")]
        allow_shortfall: Option<bool>,
        /// During a shortfall, start a payment only while a real unit is left for it [default: true].
        #[arg(long, value_name = "BOOL", require_equals = true, num_args = 0..=1, default_missing_value = "true")]
        protect_payments: Option<bool>,
        /// The reason, recorded with the adjustment.
        #[arg(long, value_name = "TEXT")]
        reason: String,
        #[command(flatten)]
        precondition: IfMatchArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Stops new reservations for a product or a group. Existing holds and payments continue.
    Pause {
        /// Also cancel the product's holds, except those that are being paid.
        #[arg(long, conflicts_with = "group")]
        cancel_holds: bool,
        #[command(flatten)]
        selection: ProductOrGroupArgs,
    },
    /// Allows reservations for a paused product or group again, or publishes a draft.
    ///
    /// For a paused group, it lifts only the group's pause. For another, it resumes the products, except drafts.
    Resume(ProductOrGroupArgs),
    /// Sets when the sale of a product or a group opens or closes. A time that is not given is kept.
    #[command(group = ArgGroup::new("times").args(["opens_at", "closes_at", "draw_closes_at"]).required(true).multiple(true))]
    Schedule {
        #[command(flatten)]
        schedule: SaleScheduleArgs,
        /// Move the group's draw too. Its entries close at this time, and open at --opens-at unless it has some.
        #[arg(long, value_name = "TIME", requires = "group", conflicts_with = "id")]
        draw_closes_at: Option<String>,
        #[command(flatten)]
        selection: ProductOrGroupArgs,
    },
    /// Permanently removes a product from sale. Existing holds, payments and orders are unaffected.
    Archive {
        /// The product's id.
        id: String,
        #[command(flatten)]
        precondition: IfMatchArgs,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

/// One product, or all products of a group.
#[derive(Debug, clap::Args)]
pub struct ProductOrGroupArgs {
    /// The product's id.
    #[arg(required_unless_present = "group")]
    id: Option<String>,
    /// Change this whole sale. A group is the part of an id before the first dot.
    #[arg(long, conflicts_with_all = ["id", "if_match"])]
    group: Option<String>,
    #[command(flatten)]
    precondition: IfMatchArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl ProductOrGroupArgs {
    /// Sends a POST to `action`, such as `/pause`, under the path of the product or product group. Only
    /// `/schedule` has a `body`, and that route exists only for product groups. To schedule a single product,
    /// this sends the `body` in a PATCH of the product.
    async fn send(&self, action: &str, body: Option<ScheduleBody>) -> Result<(), Error> {
        let ProductOrGroupArgs { precondition, connection, .. } = self;
        let id = self.id.as_deref().unwrap_or_default();
        match (&self.group, body) {
            (Some(group), body) => {
                let path = format!("/v1/groups/{}{action}", encode_segment(group));
                let request =
                    body.map_or_else(|| ApiRequest::post_empty(&path), |body| ApiRequest::post(&path, body));
                connection.call_and_print(request, group::format_change).await
            }
            (None, Some(body)) => {
                edit::write_and_print(
                    connection,
                    id,
                    precondition.add_if_match_header(ApiRequest::patch(path(id, ""), body)),
                )
                .await
            }
            (None, None) => {
                let render = |product: ProductJson| {
                    if action == "/resume" && product.status == ProductStatus::Paused {
                        let group = id.split('.').next().unwrap_or(id);
                        output::print_note(format_args!(
                            "warning: {id} stays paused with its sale; run `flashsale product resume --group {group}`"
                        ));
                    }
                    format_product(product)
                };
                let request = precondition.add_if_match_header(ApiRequest::post_empty(path(id, action)));
                connection.call_and_print(request, render).await
            }
        }
    }

    async fn cancel_holds(&self) -> Result<(), Error> {
        let api = self.connection.api_client()?;
        let list = path(self.id.as_deref().unwrap_or_default(), "/reservations");
        let mut cancelled_count = 0;
        let mut cursor = None;
        loop {
            let request = ApiRequest::get(&list).query("status", Some("held")).query("limit", Some("100"));
            let page: ListPageJson<ReservationSummary> =
                api.call_with_backoff(request.query("after", cursor)).await?.json()?;
            for ReservationSummary { id, .. } in page.data {
                let request = ApiRequest::delete(format!("/v1/reservations/{}", encode_segment(&id)));
                match api.call_with_backoff(request).await {
                    Ok(_) => cancelled_count += 1,
                    // Its payment has started, or it has expired.
                    Err(Error::Refused { status: 409 | 410, .. }) => {}
                    Err(error) => return Err(error),
                }
            }

            cursor = page.next_cursor.filter(|_| page.has_more);
            if cursor.is_none() {
                crate::output::print_note(format_args!("cancelled holds: {cancelled_count}"));
                return Ok(());
            }
        }
    }
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Import(args) => import::run(args).await,
        Command::Put(args) => edit::put(args).await,
        Command::Update(args) => edit::update(args).await,
        Command::List { search, sku, group, limit, after, connection } => {
            let sku = match sku {
                Some(sku) => Some(resolve_stored_sku(&connection, sku).await?),
                None => None,
            };
            let request =
                ApiRequest::get("/v1/products").query("limit", limit.map(|limit| limit.to_string()));
            let request = request.query("after", after).query("sku", sku).query("group", group);
            connection.call_and_print(request.query("search", search), format_list).await
        }
        Command::Show { id, connection } => show::run(&id, &connection).await,
        Command::Adjust {
            id,
            delta,
            total,
            on_hand,
            expected_sold,
            deduct_sales,
            allow_shortfall,
            protect_payments,
            reason,
            precondition,
            connection,
        } => {
            let body = StockAdjustmentBody {
                delta,
                total,
                on_hand,
                expected_sold,
                deduct_sales,
                allow_shortfall,
                protect_payments,
                reason,
            };
            let request = ApiRequest::post(path(&id, "/stock-adjustments"), body);
            let render = |adjustment: AdjustmentJson| {
                for warning in &adjustment.warnings {
                    crate::output::print_note(format_args!("warning: {warning}"));
                }

                let text = format!("{id}: {:+} units ({})", adjustment.delta, adjustment.reason);
                match adjustment.stock.shortfall {
                    0 => text,
                    units => format!("{text}; a shortfall of {units} remains"),
                }
            };
            connection.call_and_print(precondition.add_if_match_header(request), render).await
        }
        Command::Pause { cancel_holds, selection } => {
            selection.send("/pause", None).await?;
            if cancel_holds { selection.cancel_holds().await } else { Ok(()) }
        }
        Command::Resume(selection) => selection.send("/resume", None).await,
        Command::Schedule { schedule, draw_closes_at, selection } => {
            let draw_closes_at = schedule.draw_closing(draw_closes_at.as_deref())?;
            selection
                .send("/schedule", Some(ScheduleBody { draw_closes_at, ..schedule.to_request_body()? }))
                .await
        }
        Command::Archive { id, precondition, connection } => {
            let request = precondition.add_if_match_header(ApiRequest::post_empty(path(&id, "/archive")));
            let response = connection.api_client()?.call(request).await?;
            if let Some(held @ 1..) = response.body["current_stock"]["held"].as_u64() {
                crate::output::print_note(format_args!(
                    "warning: {id} has open holds for {held} of its units, which buyers can still pay until they expire; \
                     to prevent that, cancel them with DELETE /v1/reservations/ID on an `http` listener"
                ));
            }
            crate::output::print_line(if connection.json {
                response.raw_body
            } else {
                format_product(response.json()?)
            });
            Ok(())
        }
    }
}

/// Returns `sku` unchanged if a product has exactly that SKU. Otherwise returns its Unicode NFC form. Either
/// form may be stored: catalog imports normalize SKUs to NFC, but the API does not.
async fn resolve_stored_sku(connection_args: &ConnectionArgs, sku: String) -> Result<String, Error> {
    let normalized = catalog::text::to_nfc(&sku).into_owned();
    if normalized == sku {
        return Ok(sku);
    }
    let exact_matches = connection_args
        .api_client()?
        .call(ApiRequest::get("/v1/products").query("sku", Some(sku.clone())))
        .await?;
    Ok(if exact_matches.body["data"][0].is_null() { normalized } else { sku })
}
