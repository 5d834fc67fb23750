//! `flashsale activity`: lists operators' changes.

use api_model::{ActivityJson, ListPageJson};
use catalog::money::format_with_currency;

use super::table::{self, Table};
use super::{ApiRequest, ConnectionArgs, Error};

/// Lists the changes that operators have made, newest first.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only changes made with the token of this name.
    #[arg(long, value_name = "NAME")]
    operator: Option<String>,
    /// Only changes to this order, product, group, sink, node or token.
    #[arg(long, value_name = "ID")]
    object: Option<String>,
    /// Page size, from 1 to 100.
    #[arg(long, value_name = "N")]
    limit: Option<u16>,
    /// Continue from the cursor printed with the previous page.
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(Args { operator, object, limit, after, connection }: Args) -> Result<(), Error> {
    let request = ApiRequest::get("/v1/activity")
        .query("operator", operator)
        .query("object", object)
        .query("limit", limit.map(|limit| limit.to_string()))
        .query("after", after);
    let render = |page: ListPageJson<ActivityJson>| {
        table::with_next_page_hint(format_activity(page.data), page.next_cursor)
    };
    connection.call_and_print(request, render).await
}

pub(super) fn format_activity(entries: Vec<ActivityJson>) -> String {
    let mut table = Table::new(["time", "operator", "action", "object", "detail", "order number"]);
    for ActivityJson {
        created_at, operator, summary, object, order_number, detail, amount, currency, ..
    } in entries
    {
        let money = amount.zip(currency).map(|(amount, currency)| format_with_currency(amount, &currency));
        let detail = Vec::from_iter(money.into_iter().chain(detail)).join(" ");
        table.push_row([
            &created_at,
            &operator,
            &summary,
            &object.unwrap_or_default(),
            &detail,
            &order_number.unwrap_or_default(),
        ]);
    }
    table.render()
}
