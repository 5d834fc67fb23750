//! `flashsale order exchange`.

use api_model::OrderJson;
use api_model::request::ExchangeBody;

use super::{format_details, order_path, resolve_number, warn_about_matched_units};
use crate::admin_client::{ApiRequest, ConnectionArgs, Error};
use crate::output;

/// Replaces units of an order by those of another product of its sale at the same price. It moves no money.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The order's id or number.
    id: String,
    /// The product that the buyer gets.
    #[arg(long, value_name = "ID")]
    to: String,
    /// The product that the buyer gives back, if the order has several.
    #[arg(long, value_name = "ID")]
    from: Option<String>,
    /// The number of units.
    #[arg(long, value_name = "UNITS", default_value_t = 1)]
    quantity: u32,
    /// Put the old units on sale now. Otherwise they stay sold until `order return` names them.
    #[arg(long)]
    restock: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(Args { id, to, from, quantity, restock, connection }: Args) -> Result<(), Error> {
    let id = resolve_number(id, &connection).await?;
    let before: OrderJson =
        connection.api_client()?.call(ApiRequest::get(order_path(&id, ""))).await?.json()?;
    let body = ExchangeBody { quantity, from_product_id: from, to_product_id: to, restock: Some(restock) };
    let render = |order: OrderJson| {
        print_next_step(&before, &order);
        format_details(order)
    };

    let request = ApiRequest::post(order_path(&id, "/exchanges"), body);
    connection.call_and_print(request, render).await.map_err(|error| match error {
        Error::Refused { status, code, detail } => {
            let detail = detail.replace("`from_product_id`", "--from").replace("`to_product_id`", "--to");
            Error::Refused { status, code, detail }
        }
        other => other,
    })
}

fn print_next_step(before: &OrderJson, after: &OrderJson) {
    let Some(exchange) = after.exchanges.last() else { return };
    let product = &exchange.from_product_id;
    let returned_in = |order: &OrderJson| {
        order.lines.iter().find(|line| line.product_id == *product).map_or(0, |line| line.returned_quantity)
    };
    let matched_units = returned_in(before).saturating_sub(returned_in(after));
    warn_about_matched_units(&after.id, product, matched_units.into(), "a return");

    if let units @ 1.. = exchange.quantity - exchange.returned_quantity {
        output::print_note(format_args!(
            "when the old units are back, run `flashsale order return {} --product {product} --quantity {units}`",
            after.id
        ));
    }
}
