//! `flashsale order`: lists, shows, exports, refunds and syncs orders, and records returns and exchanges.

mod exchange;
mod export;
mod query;

use std::collections::BTreeMap;

use api_model::request::{ClearanceBody, NoteBody, OrderPatch, RefundBody, RefundLineBody, ReturnBody};
use api_model::{
    ChargeJson, DisputeJson, ExchangeJson, ListPageJson, OrderJson, OrderLineJson, RefundJson, ReturnJson,
    Word,
};
use catalog::money::format_with_currency;
use clap::Subcommand;
use query::OrderFilter;
pub(super) use query::Paginator;
use serde::Deserialize;
use serde_json::Value;

use super::activity::format_activity;
use super::product::fields::parse_minor_units;
use super::table::{self, Table};
use super::{ApiClient, ApiRequest, ConnectionArgs, Error, url_path};
use crate::output;

/// Subcommands of `flashsale order`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Lists orders, newest first.
    List {
        #[command(flatten)]
        filter: OrderFilter,
        /// Page size, from 1 to 100.
        #[arg(long, value_name = "N")]
        limit: Option<u16>,
        /// Continue from the cursor printed with the previous page.
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Lists the orders whose buyer has asked to withdraw, until they are refunded in full.
    Withdrawals {
        /// Continue from the cursor printed with the previous page.
        #[arg(long, value_name = "CURSOR")]
        after: Option<String>,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Shows an order with its charges (such as shipping), dispute, metadata, refunds and operators' changes.
    Show {
        /// The order's id or number.
        id: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    Export(export::Args),
    ExportRefunds(export::RefundArgs),
    Exchange(exchange::Args),
    /// Corrects an order's metadata, such as its address. The buyer can read it. The amounts do not change.
    #[command(group(clap::ArgGroup::new("changes").required(true).multiple(true)))]
    Edit {
        /// The order's id or number.
        id: String,
        /// Set a key, such as city=Dresden. Can be repeated.
        #[arg(long, value_name = "KEY=VALUE", group = "changes", value_parser = parse_entry)]
        set: Vec<(String, String)>,
        /// Remove a key. Can be repeated.
        #[arg(long, value_name = "KEY", group = "changes")]
        unset: Vec<String>,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Sets an order's note, which only staff can read.
    Note {
        /// The order's id or number.
        id: String,
        /// The new note. An empty text removes it.
        text: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Mails an order's confirmation again, to the address that the order has now.
    Resend {
        /// The order's id or number.
        id: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Ends a reason not to ship an order, which puts it back on the packing list unless it has another.
    ///
    /// Units that a failed refund has restocked stay on sale, and do not ship.
    Clear {
        /// The order's id or number.
        id: String,
        /// Clearing refund_failed moves no money. To pay the buyer instead, refund the order again.
        #[arg(long, value_parser = ["refund_failed", "fraud_warning"])]
        reason: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Refunds an order through the payment provider. If the order was paid elsewhere, only records the
    /// refund.
    Refund {
        /// The order's id or number.
        id: String,
        /// Refund these units of a product, given by its id or SKU, and take them off the packing list. Without
        /// =UNITS, all that are left. Can be repeated.
        #[arg(long = "line", value_name = "PRODUCT[=UNITS]")]
        lines: Vec<String>,
        /// The amount in minor units [default: the share of the lines, or else the unrefunded remainder].
        #[arg(long, value_parser = parse_minor_units)]
        amount: Option<u64>,
        /// Put the units back on sale. Without --line, this refund must complete a full refund of the order.
        #[arg(long)]
        restock: bool,
        /// Put exactly these units of a --line back on sale, beside any that were returned earlier. The other lines stay
        /// sold. Can be repeated.
        #[arg(
            long = "restock-line",
            value_name = "PRODUCT=UNITS",
            requires = "lines",
            conflicts_with = "restock"
        )]
        restocked_lines: Vec<String>,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Marks a refund whose outcome is unknown as failed, so that its amount can be refunded again.
    ///
    /// It cancels nothing at the payment provider, so first ask the provider whether it will make the refund.
    AbandonRefund {
        /// The order's id or number.
        id: String,
        /// The refund's id, from `flashsale order show`.
        refund: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Puts returned units of an order back on sale. It refunds no money; use `refund` for that.
    Return {
        /// The order's id or number.
        id: String,
        /// The number of units that the buyer returned.
        #[arg(long, value_name = "UNITS")]
        quantity: u32,
        /// The returned product, if the order has several.
        #[arg(long, value_name = "ID")]
        product: Option<String>,
        /// No refund has restocked these units. Otherwise, those that one has restocked are taken to be among them.
        #[arg(long)]
        restock_all: bool,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Makes the cluster read an order's captured amount, refunds and disputes from the payment provider.
    ///
    /// The cluster does this automatically when the provider reports a change from the last 30 days. Use this
    /// command for an older change, or for a difference that `flashsale reconcile` reports. The command
    /// returns before the order is updated.
    Sync {
        /// The order's id or number.
        id: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::List { filter, limit, after, connection } => {
            let request = filter
                .list_request()
                .query("limit", limit.map(|limit| limit.to_string()))
                .query("after", after);
            let render = |orders: ListPageJson<OrderJson>| {
                if orders.data.is_empty() && filter.search.is_some() {
                    output::print_note(
                        "no match; --search needs a whole email address, whole words of a name, a payment id or an order number",
                    );
                }
                format_list(orders)
            };
            connection.call_and_print(request, render).await
        }
        Command::Withdrawals { after, connection } => {
            connection
                .call_and_print(ApiRequest::get("/v1/withdrawals").query("after", after), format_list)
                .await
        }
        Command::Show { id, connection } => show(&resolve_number(id, &connection).await?, &connection).await,
        Command::Export(args) => export::run(args).await,
        Command::ExportRefunds(args) => export::refunds(args).await,
        Command::Exchange(args) => exchange::run(args).await,
        Command::Edit { id, set, unset, connection } => {
            let id = resolve_number(id, &connection).await?;
            let changes = set.into_iter().chain(unset.into_iter().map(|key| (key, String::new())));
            // `order show` prints the keys with this prefix.
            let metadata = changes
                .map(|(key, value)| (key.trim().trim_start_matches("metadata.").to_owned(), Some(value)))
                .collect();
            let request =
                ApiRequest::patch(order_path(&id, ""), OrderPatch { metadata: Some(Some(metadata)) })
                    .header("Idempotency-Key", uuid::Uuid::now_v7().to_string());
            connection.call_and_print(request, format_details).await
        }
        Command::Note { id, text, connection } => {
            let id = resolve_number(id, &connection).await?;
            let request = ApiRequest::put(order_path(&id, "/note"), NoteBody { note: Some(text.into()) });
            connection
                .call_and_print(request, |body: Value| format_note(body["note"].as_str().unwrap_or("none")))
                .await
        }
        Command::Resend { id, connection } => {
            let id = resolve_number(id, &connection).await?;
            let render = |OrderJson { id, .. }| format!("the confirmation of order {id} will be sent again");
            connection.call_and_print(ApiRequest::post_empty(order_path(&id, "/confirmation")), render).await
        }
        Command::Clear { id, reason, connection } => {
            let id = resolve_number(id, &connection).await?;
            let request =
                ApiRequest::post(order_path(&id, "/clear"), ClearanceBody { reason: Word::new(reason) });
            let render = |order: OrderJson| {
                if order.do_not_ship.is_empty() && order.lines.iter().all(|line| line.quantity_to_ship == 0) {
                    output::print_note(
                        "warning: the order has nothing to ship; if its units are back on sale, repay the buyer",
                    );
                }
                format_details(order)
            };
            connection.call_and_print(request, render).await
        }
        Command::Refund { id, lines, amount, restock, restocked_lines, connection } => {
            let id = resolve_number(id, &connection).await?;
            let mut body = RefundBody {
                amount,
                expected_amount: None,
                restock: restocked_lines.is_empty().then_some(restock),
                lines: None,
            };
            if !lines.is_empty() {
                let order =
                    connection.api_client()?.call(ApiRequest::get(order_path(&id, ""))).await?.json()?;
                body.lines = Some(refund_lines(&lines, &restocked_lines, &order)?);
            }

            // The refund reports any error of its preview.
            let preview = ApiRequest::post(order_path(&id, "/refunds/preview"), body.clone());
            let preview = if restock { connection.api_client()?.call(preview).await.ok() } else { None };
            connection
                .call_and_print(ApiRequest::post(order_path(&id, "/refunds"), body), format_refund)
                .await?;

            for line in preview.iter().filter_map(|reply| reply.body["lines"].as_array()).flatten() {
                let units_of = |field: &str| line[field].as_u64().unwrap_or(0);
                let units = units_of("restockable_quantity").saturating_sub(units_of("restocked_quantity"));
                warn_about_matched_units(
                    &id,
                    line["product_id"].as_str().unwrap_or_default(),
                    units,
                    "a return or a failed refund",
                );
            }
            // The refund is made, so an error here must not cause a second one.
            if !connection.json && (restock || !lines.is_empty()) {
                _ = print_units(&id, &connection).await;
            }
            Ok(())
        }
        Command::AbandonRefund { id, refund, connection } => {
            let id = resolve_number(id, &connection).await?;
            let path = order_path(&id, &format!("/refunds/{}/abandon", url_path::encode_segment(&refund)));
            let request = ApiRequest::post_empty(path);
            connection.call_and_print(request, format_refund).await.map_err(|error| match error {
                Error::Refused { status: 404, code, .. } => Error::Refused {
                    status: 404,
                    code,
                    detail: format!(
                        "order {id} has no refund {refund}; `flashsale order show {id}` lists its refunds"
                    ),
                },
                other => other,
            })
        }
        Command::Return { id, quantity, product, restock_all, connection } => {
            let id = resolve_number(id, &connection).await?;
            let body = ReturnBody { quantity, product_id: product, restock_all: restock_all.then_some(true) };
            let request = ApiRequest::post(order_path(&id, "/returns"), body);
            connection.call_and_print(request, format_return).await.map_err(|error| match error {
                Error::Refused { detail, .. } if detail.starts_with("`product_id`") => Error::Usage(format!(
                    "--product must name one of the products that `flashsale order show {id}` lists"
                )),
                other => other,
            })
        }
        Command::Sync { id, connection } => {
            let id = resolve_number(id, &connection).await?;
            let render = |OrderJson { id, .. }| {
                format!("sync requested; `flashsale order show {id}` shows the result")
            };
            connection.call_and_print(ApiRequest::post_empty(order_path(&id, "/sync")), render).await
        }
    }
}

/// Earlier returns and refunds decide what a refund of lines does to the units.
async fn print_units(id: &str, connection: &ConnectionArgs) -> Result<(), Error> {
    let order: OrderJson =
        connection.api_client()?.call(ApiRequest::get(order_path(id, ""))).await?.json()?;
    for (index, line) in order.lines.iter().enumerate().filter(|(_, line)| line.refunded_quantity > 0) {
        output::print_note(format_args!(
            "{}: {} to ship, {} back on sale so far",
            line.product_id,
            order.quantity_to_ship(index),
            line.returned_quantity
        ));
    }
    Ok(())
}

/// Returns the id of the only order with this number. Other text is left for the server to check.
async fn resolve_number(text: String, connection: &ConnectionArgs) -> Result<String, Error> {
    let number = text.trim().trim_start_matches('#');
    if number.len() != 8 || !number.bytes().all(|c| c.is_ascii_hexdigit()) {
        return Ok(text);
    }
    let mut orders = search(number, connection).await?;
    orders.retain(|order| order.number.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(number)));
    match &*orders {
        [only] => Ok(only.id.clone()),
        [] => Err(Error::Usage(format!(
            "no order has the number {number}; try `flashsale order list --search`"
        ))),
        _ => Err(Error::Usage(format!(
            "several orders have this number; use an id from `flashsale order list --search {number}`"
        ))),
    }
}

/// Returns the newest 100 matches.
pub(super) async fn search(text: &str, connection: &ConnectionArgs) -> Result<Vec<OrderJson>, Error> {
    let request = ApiRequest::get("/v1/orders").query("search", Some(text)).query("limit", Some("100"));
    let reply = connection.api_client()?.call(request.query("consistent", Some("true"))).await?;
    Ok(reply.json::<ListPageJson<OrderJson>>()?.data)
}

fn refund_lines(
    refunded: &[String],
    restocked: &[String],
    order: &OrderJson,
) -> Result<Vec<RefundLineBody>, Error> {
    let mut lines = Vec::new();
    for text in refunded {
        let (product, quantity) = parse_line("--line", text, order)?;
        lines.push(RefundLineBody { product_id: product.to_owned(), quantity, restock_quantity: None });
    }

    let mut restocked_units = BTreeMap::new();
    for text in restocked {
        let (product, units) = parse_line("--restock-line", text, order)?;
        let problem = if !text.contains('=') {
            "has no number; add one, such as =1"
        } else if !lines.iter().any(|line| line.product_id == product) {
            "is not refunded; name its product with --line too"
        } else if restocked_units.insert(product, units).is_some() {
            "repeats a product; name it once"
        } else {
            continue;
        };
        return Err(Error::Usage(format!("--restock-line {text:?} {problem}")));
    }

    if !restocked.is_empty() {
        for line in &mut lines {
            line.restock_quantity = Some(restocked_units.get(&*line.product_id).copied().unwrap_or(0));
        }
    }
    Ok(lines)
}

fn parse_line<'o>(flag: &str, text: &str, order: &'o OrderJson) -> Result<(&'o str, u32), Error> {
    let find = |name: &str| {
        let mut by_sku = order.lines.iter().filter(|line| line.sku.as_deref() == Some(name.trim()));
        let only_by_sku = by_sku.next().filter(|_| by_sku.next().is_none());
        order.lines.iter().find(|line| line.product_id == name.trim()).or(only_by_sku)
    };
    let whole = find(text).map(|line| (line, line.quantity.saturating_sub(line.refunded_quantity)));
    let part = || text.rsplit_once('=').and_then(|(name, units)| find(name).zip(units.trim().parse().ok()));
    let (line, quantity) = whole.or_else(part).ok_or_else(|| {
        let lines = order.lines.iter().map(|line| format!("{flag} {}={}", line.product_id, line.quantity));
        Error::Usage(format!(
            "{flag} {text:?} is not a line of this order, which has {}",
            Vec::from_iter(lines).join(" ")
        ))
    })?;
    Ok((&line.product_id, quantity))
}

fn parse_entry(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE, such as city=Dresden")?;
    Ok((key.to_owned(), value.trim().to_owned()))
}

fn order_path(id: &str, suffix: &str) -> String {
    format!("/v1/orders/{}{suffix}", url_path::encode_segment(id))
}

fn format_list(orders: ListPageJson<OrderJson>) -> String {
    let headings = [
        "order", "status", "units", "returned", "amount", "refunded", "dispute", "buyer", "created",
        "product", "sku", "name", "number", "to ship",
    ];
    let mut table = Table::new(headings);
    for order in orders.data {
        let note = if order.sale_cancelled {
            " (sale cancelled)".to_owned()
        } else if order.do_not_ship.is_empty() {
            String::new()
        } else {
            format!(" (do not ship: {})", order.do_not_ship_text())
        };
        let to_ship = format!("{}{note}", order.quantity_to_ship(0));
        let OrderJson { id, status, quantity, buyer_id, created_at, currency, product_id, lines, .. } =
            &order;
        let [amount, refunded] =
            [order.amount, order.refunded_amount].map(|amount| format_with_currency(amount, currency));
        let sku = order.sku.as_deref().unwrap_or_default();
        let returned = order.returned_quantity.map(|units| units.to_string()).unwrap_or_default();
        let dispute = order.dispute.as_ref().map_or("", |dispute| &dispute.status);
        table.push_row([
            &id,
            &status,
            &quantity,
            &returned,
            &amount,
            &refunded,
            &dispute,
            &buyer_id,
            &created_at,
            &product_id,
            &sku,
            &order.buyer_name.as_deref().unwrap_or_default(),
            &order.number.as_deref().unwrap_or_default(),
            &to_ship,
        ]);

        for (index, line) in lines.iter().enumerate().skip(1) {
            let OrderLineJson { product_id, sku, quantity, returned_quantity, .. } = line;
            let sku = sku.as_deref().unwrap_or_default();
            table.push_row([
                &"",
                &"",
                &quantity,
                &returned_quantity,
                &"",
                &"",
                &"",
                &"",
                &"",
                &product_id,
                &sku,
                &"",
                &"",
                &order.quantity_to_ship(index),
            ]);
        }
    }

    table::with_next_page_hint(table.render(), orders.next_cursor.filter(|_| orders.has_more))
}

fn format_note(note: &str) -> String {
    table::render_labeled_values(note.lines().map(|line| ("staff note", line.to_owned())))
}

fn format_refund(refund: RefundJson) -> String {
    let RefundJson { id, order_id, amount, currency, status, .. } = refund;
    format!("refund {id} of {} for order {order_id}: {status}", format_with_currency(amount, &currency))
}

fn format_return(unit_return: ReturnJson) -> String {
    let ReturnJson { id, order_id, product_id, quantity, returned_quantity, .. } = unit_return;
    let units = unit_return.already_restocked_quantity.into();
    warn_about_matched_units(&order_id, &product_id, units, "a refund");
    format!("return {id} for order {order_id}: {quantity} back on sale, {returned_quantity} in total")
}

fn warn_about_matched_units(order: &str, product: &str, units: u64, earlier_step: &str) {
    if units > 0 {
        output::print_note(format_args!(
            "warning: {units} of {product} not restocked, because {earlier_step} has restocked as many; if these are \
             other units, run `flashsale order return {order} --product {product} --quantity {units} --restock-all`"
        ));
    }
}

async fn show(id: &str, connection_args: &ConnectionArgs) -> Result<(), Error> {
    let api = connection_args.api_client()?;
    let reply = api.call(ApiRequest::get(order_path(id, ""))).await?;
    let mut json = reply.body.clone();
    let order = reply.json()?;

    let (refunds, refunds_json) = list_refunds(&api, id).await?;
    let activity = api.call(ApiRequest::get(order_path(id, "/activity"))).await?.body["data"].take();
    let note = api.call(ApiRequest::get(order_path(id, "/note"))).await?.body["note"].take();

    if connection_args.json {
        json["note"] = note;
        json["refunds"] = refunds_json.into();
        json["activity"] = activity;
        output::print_json(&json);
    } else {
        output::print_line(format_details(order));
        if let Some(note) = note.as_str() {
            output::print_line(format_args!("\n{}", format_note(note)));
        }
        output::print_line(format_args!("\n{}", format_refunds(refunds)));
        if let Some(entries) = Vec::deserialize(activity).ok().filter(|entries| !entries.is_empty()) {
            output::print_line(format_args!("\n{}", format_activity(entries)));
        }
    }
    Ok(())
}

/// Returns an order's refunds, both parsed and as JSON.
async fn list_refunds(api: &ApiClient, id: &str) -> Result<(Vec<RefundJson>, Vec<Value>), Error> {
    let mut pages = Paginator::new(api, ApiRequest::get(order_path(id, "/refunds")));
    let mut refunds = Vec::new();
    while let Some(page) = pages.next_page().await? {
        refunds.extend(page);
    }
    Ok(refunds.into_iter().unzip())
}

fn format_details(order: OrderJson) -> String {
    let do_not_ship = Some(order.do_not_ship_text()).filter(|reasons| !reasons.is_empty());
    let OrderJson {
        id,
        reservation_id,
        payment_id,
        buyer_id,
        quantity,
        amount,
        ref currency,
        status,
        capture,
        captured_amount,
        refunded_amount,
        created_at,
        withdrawal_requested_at,
        sale_cancelled,
        number,
        buyer_name,
        product_id,
        sku,
        reference,
        metadata,
        charges,
        returned_quantity,
        dispute,
        lines,
        included_tax_amount,
        tax_rate,
        code_set,
        do_not_ship: _,
        cleared_at,
        possibly_shipped,
        tax_country,
        exchanges,
    } = order;

    let shows_lines = lines.len() > 1 || lines.iter().any(|line| line.refunded_quantity > 0);
    let fields = [
        ("number", number),
        ("status", Some(status.to_string())),
        ("sale", sale_cancelled.then(|| "cancelled; do not ship".to_owned())),
        ("do not ship", do_not_ship),
        (
            "cleared",
            cleared_at.filter(|_| possibly_shipped).map(|time| format!("{time}; it may have shipped before")),
        ),
        ("created", Some(created_at)),
        ("withdrawal", withdrawal_requested_at.map(|time| format!("requested at {time}"))),
        ("product", Some(product_id)),
        ("bought as", lines.first().and_then(|line| line.name.clone())),
        ("sku", sku),
        ("units", Some(quantity.to_string())),
        ("returned", returned_quantity.map(|units| units.to_string())),
        ("amount", Some(format_with_currency(amount, currency))),
        ("charges", charges.map(|charges| format_charges(&charges, currency))),
        ("included tax", included_tax_amount.map(|amount| format_with_currency(amount, currency))),
        ("tax rate", tax_rate.map(|rate| format!("{rate}%"))),
        ("taxed in", tax_country),
        ("captured", captured_amount.map(|amount| format_with_currency(amount, currency))),
        ("refunded", Some(format_with_currency(refunded_amount, currency))),
        ("capture", Some(capture.to_string())),
        ("dispute", dispute.map(|dispute| format_dispute(dispute, currency))),
        ("payment", payment_id),
        ("buyer", Some(buyer_id)),
        ("name", buyer_name),
        ("reference", reference),
        ("code set", code_set),
        ("reservation", Some(reservation_id)),
    ];

    let fields = fields.into_iter().filter(|(name, _)| {
        !shows_lines || !["product", "bought as", "sku", "units", "returned"].contains(name)
    });
    let lines =
        lines.into_iter().filter(|_| shows_lines).map(|line| ("line", Some(format_line(line, currency))));
    let exchanges = exchanges.iter().map(|exchange| {
        let ExchangeJson { returned_quantity, created_at, .. } = exchange;
        ("exchanged", Some(format!("{exchange} at {created_at}, {returned_quantity} returned")))
    });
    let fields =
        fields.chain(lines).chain(exchanges).filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let metadata = metadata.into_iter().map(|(key, value)| (format!("metadata.{key}"), value));

    let mut table = Table::new(["order", &id]);
    for (name, value) in fields.chain(metadata) {
        table.push_row([&name, &value]);
    }
    table.render()
}

fn format_line(line: OrderLineJson, currency: &str) -> String {
    let OrderLineJson {
        product_id,
        name,
        sku,
        quantity,
        unit_amount,
        returned_quantity,
        refunded_quantity,
        total_amount: _,
        quantity_to_ship: _,
    } = line;
    let price = format_with_currency(unit_amount, currency);
    let name = name.map(|name| format!(", bought as {name}")).unwrap_or_default();
    let sku = sku.map(|sku| format!(", SKU {sku}")).unwrap_or_default();
    format!(
        "{quantity} × {product_id} at {price}{sku}, {returned_quantity} returned, {refunded_quantity} refunded{name}"
    )
}

fn format_charges(charges: &[ChargeJson], currency: &str) -> String {
    let format_charge = |ChargeJson { kind, amount, included_amount, .. }: &ChargeJson| {
        if let Some(included @ 1..) = *included_amount {
            return format!("included {kind} {}", format_with_currency(included, currency));
        }
        let sign = if *amount < 0 { "-" } else { "" };
        format!("{kind} {sign}{}", format_with_currency(amount.unsigned_abs(), currency))
    };
    let charges: Vec<String> = charges.iter().map(format_charge).collect();
    if charges.is_empty() { "none".to_owned() } else { charges.join(", ") }
}

fn format_dispute(dispute: DisputeJson, currency: &str) -> String {
    let DisputeJson { id, status, open, reason, amount, evidence_due_by, .. } = dispute;
    let deadline = evidence_due_by.filter(|_| open).map(|time| format!(", evidence due by {time}"));
    format!(
        "{id} of {} ({reason}): {status}{}",
        format_with_currency(amount, currency),
        deadline.unwrap_or_default()
    )
}

fn format_refunds(refunds: Vec<RefundJson>) -> String {
    if refunds.is_empty() {
        return "no refunds".to_owned();
    }

    let mut table =
        Table::new(["refund", "status", "amount", "source", "restock", "created", "failure", "lines"]);
    for RefundJson {
        id,
        status,
        amount,
        currency,
        source,
        restock,
        failure_reason,
        created_at,
        lines,
        outcome_unknown,
        ..
    } in refunds
    {
        let amount = format_with_currency(amount, &currency);
        let status = if outcome_unknown { format!("{status}, outcome unknown") } else { status.to_string() };
        let failure = failure_reason.unwrap_or_default();
        let exact_units = lines.iter().filter_map(|line| line.restock_quantity).reduce(|a, b| a + b);
        let restock =
            exact_units.map_or(if restock { "yes" } else { "no" }.to_owned(), |units| units.to_string());
        let lines =
            Vec::from_iter(lines.iter().map(|line| format!("{} × {}", line.quantity, line.product_id)));
        table.push_row([&id, &status, &amount, &source, &restock, &created_at, &failure, &lines.join(", ")]);
    }
    table.render()
}
