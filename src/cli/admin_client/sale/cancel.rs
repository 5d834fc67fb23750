//! `flashsale sale cancel`: previews a cancellation, starts it and follows its progress.

use std::time::Duration;

use api_model::{AttentionJson, CancellationJson, CancellationStatus};
use catalog::money::format_with_currency;
use engine::cancellation::AttentionReason;
use serde_json::Value;

use super::group_path;
use crate::admin_client::order::Paginator;
use crate::admin_client::table::Table;
use crate::admin_client::{ApiClient, ApiRequest, ConnectionArgs, Error};
use crate::output;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Stops a sale for good, ends its holds and lists, refunds every order and notifies the buyers.
///
/// Without --yes, it only shows what it would do, or how far it is. The cluster does the work, so you can interrupt
/// the command and repeat it. The exit status is 1 if some orders need your attention.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The group: the part of a product id before the first dot.
    group: String,
    /// Cancel the sale. This cannot be undone.
    #[arg(long)]
    yes: bool,
    /// Try each failed refund once more. Do not use it if you have paid one of those buyers another way.
    #[arg(long, requires = "yes")]
    retry_failed: bool,
    /// Return without waiting for the refunds.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

fn describe(cancellation: &CancellationJson) -> String {
    let CancellationJson {
        status, holds, orders, orders_remaining, orders_refunded, needs_attention, ..
    } = cancellation;
    let amounts =
        cancellation.amounts.iter().map(|it| format_with_currency(it.remaining_amount, &it.currency));
    let total = amounts.reduce(|sum, amount| format!("{sum} and {amount}")).unwrap_or("no money".to_owned());
    if *status == CancellationStatus::NotCancelled {
        format!(
            "to cancel: {holds} holds and {orders_remaining} orders, with {total} to refund\n\
                 a queue, waitlists and draw entries are dropped, and only buyers who signed in by email are told; `queue export`, \
                 `waitlist export` and `draw export` save the entries"
        )
    } else {
        format!(
            "{status}: {orders_refunded} of {orders} orders refunded, {needs_attention} need attention, \
                 {holds} holds open, {total} left to refund"
        )
    }
}

pub(super) async fn run(Args { group, yes, retry_failed, no_wait, connection }: Args) -> Result<(), Error> {
    let api = connection.api_client()?;
    let path = group_path(&group, "cancellation");
    let mut shown = String::new();
    let mut call = async |request| {
        let response = api.call_with_backoff(request).await?;
        let json = response.body.clone();
        let cancellation = response.json::<CancellationJson>()?;
        let line = describe(&cancellation);
        if !connection.json && line != shown {
            output::print_line(&line);
            shown = line;
        }
        Ok::<_, Error>((json, cancellation))
    };

    let (mut json, mut cancellation) = call(ApiRequest::get(&path)).await?;
    if yes {
        (json, cancellation) =
            call(ApiRequest::post_empty(&path).query("retry_failed", retry_failed.then_some("true"))).await?;
    }

    let (listed, listed_json) = loop {
        let waits = yes && !no_wait;
        if !waits || cancellation.status != CancellationStatus::Running {
            let list = list_orders(&api, &path).await?;
            // An order that changed while the pages were read could be missing.
            if cancellation.status == CancellationStatus::Running
                || list.0.len() as u64 == cancellation.needs_attention
            {
                break list;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        (json, cancellation) = call(ApiRequest::get(&path)).await?;
    };

    if connection.json {
        json["listed_orders"] = listed_json.into();
        output::print_json(&json);
    } else if !listed.is_empty() {
        output::print_line(format_args!("\n{}", format_orders(listed)));
    }

    match cancellation.needs_attention {
        _ if cancellation.status == CancellationStatus::NotCancelled => Err(Error::Usage(
            "nothing was changed; add --yes to cancel the sale, which cannot be undone".to_owned(),
        )),
        0 => Ok(()),
        count => Err(Error::OrdersNeedAttention { count }),
    }
}

async fn list_orders(api: &ApiClient, path: &str) -> Result<(Vec<AttentionJson>, Vec<Value>), Error> {
    let mut pages = Paginator::new(api, ApiRequest::get(format!("{path}/orders")));
    let mut orders = Vec::new();
    while let Some(page) = pages.next_page().await? {
        orders.extend(page);
    }
    Ok(orders.into_iter().unzip())
}

fn format_orders(orders: Vec<AttentionJson>) -> String {
    let mut table = Table::new(["order", "not refunded", "payment", "reason", "what to do"]);
    for AttentionJson { reason, order } in orders {
        let remaining = order.captured_amount.unwrap_or(order.amount).saturating_sub(order.refunded_amount);
        let owed =
            order.dispute.filter(|it| it.status == "lost").map(|it| remaining.saturating_sub(it.amount));
        let remedy = match (reason.known(), owed) {
            (Some(AttentionReason::Disputed), Some(0)) => {
                "nothing: the dispute is lost, so the bank has refunded the buyer"
            }
            (Some(AttentionReason::Disputed), Some(owed)) => &format!(
                "the bank has refunded a part; pay the other {} yourself",
                format_with_currency(owed, &order.currency)
            ),
            (Some(AttentionReason::Disputed), None) => {
                "wait for the dispute's outcome, then check this list again"
            }
            (Some(AttentionReason::PaidExternally), _) => {
                "refund it yourself, then record that with `flashsale order refund`"
            }
            _ => "see the cause with `flashsale order show`, then try `flashsale order refund`",
        };
        let remaining = format_with_currency(remaining, &order.currency);
        table.push_row([&order.id, &remaining, &order.payment_id.unwrap_or_default(), &reason, &remedy]);
    }
    table.render()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn remedy_for_a_dispute_depends_on_its_outcome_and_amount() {
        for (status, amount, remedy) in [
            ("needs_response", 1_999, "wait for"),
            ("lost", 1_999, "nothing:"),
            ("lost", 500, "other 14.99 EUR"),
        ] {
            let order = json!({
                "id": "o", "reservation_id": "r", "buyer_id": "ann", "product_id": "a", "quantity": 1, "amount": 1_999,
                "currency": "eur", "status": "confirmed", "capture": "captured", "refunded_amount": 0, "created_at": "",
                "dispute": { "id": "d", "status": status, "open": status != "lost", "reason": "fraudulent", "amount": amount,
                    "order_id": "o", "currency": "eur", "created_at": "" },
            });
            let listed =
                serde_json::from_value(json!([{ "reason": "disputed", "order": order }])).expect("a list");
            let table = format_orders(listed);
            assert!(table.contains(remedy), "{table}");
        }
    }
}
