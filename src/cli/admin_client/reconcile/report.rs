//! Formats the result of comparing the cluster's orders with the payment provider's records, as text or JSON.

use std::collections::HashMap;

use catalog::money::format_with_currency;
use payment::reconcile::{Difference, PaymentsWithoutOrder, ReconciliationReport};
use serde_json::{Value, json};

use crate::output::escape_for_terminal;

/// Formats the result as text. `currency_by_payment` maps payment ids to currency codes.
pub(super) fn to_text(
    report: &ReconciliationReport,
    commands: &[String],
    currency_by_payment: &HashMap<String, String>,
) -> String {
    let mut lines: Vec<String> = report
        .differences
        .iter()
        .map(|difference| escape_for_terminal(&describe_difference(difference, currency_by_payment)))
        .collect();
    if report.unlisted_difference_count > 0 {
        lines.push(format!("and {} more", report.unlisted_difference_count));
    }

    for (product, payments) in &report.without_order_by_product {
        let PaymentsWithoutOrder { count, units, unknown_quantity_count, listed } = payments;
        let units = match unknown_quantity_count {
            0 => format!("{units} units"),
            unknown => format!("{units} units plus those of {unknown} payments without a quantity"),
        };
        lines.push(escape_for_terminal(&format!(
            "product {product}: {count} payments have no order, for {units}"
        )));
        lines.extend(listed.iter().map(|(intent, quantity)| {
            let quantity = quantity.map_or_else(|| "unknown".to_owned(), |quantity| quantity.to_string());
            escape_for_terminal(&format!("  {intent}  quantity {quantity}"))
        }));
    }
    for (intent, description) in &report.payments_with_hidden_lines {
        lines.push(escape_for_terminal(&format!(
            "payment {intent} may have more lines than are counted; correct them by hand: {description}"
        )));
    }

    if !commands.is_empty() {
        lines.push(
            "to honor these payments, run these commands once, in order, and stop if one fails:".to_owned(),
        );
        lines.extend(commands.iter().map(|command| escape_for_terminal(&format!("  {command}"))));
    }

    if report.refunded_elsewhere_count > 0 {
        lines.push(format!(
            "{} fully refunded orders have no payment under these keys, as is usual for a sandbox's test orders",
            report.refunded_elsewhere_count
        ));
    }
    let ReconciliationReport {
        order_count, intent_count, foreign_intent_count: unrelated_payment_count, ..
    } = report;
    let summary = if report.is_clean() { "no differences" } else { "differences found" };
    lines.push(format!(
        "{summary}: {order_count} orders, {intent_count} payments, {unrelated_payment_count} unrelated payments"
    ));
    lines.join("\n")
}

/// Converts an amount in minor units, such as `500 usd`, to its display form, `5.00 USD`.
fn reformat_money(money: &str) -> String {
    let parsed = money
        .split_once(' ')
        .and_then(|(amount, currency)| Some(format_with_currency(amount.parse().ok()?, currency)));
    parsed.unwrap_or_else(|| money.to_owned())
}

pub(super) fn describe_difference(
    difference: &Difference,
    currency_by_payment: &HashMap<String, String>,
) -> String {
    let format_money = |amount: u64, intent: &str| match currency_by_payment.get(intent) {
        Some(currency) => format_with_currency(amount, currency),
        None => format!("{amount} minor units"),
    };
    let remedy = |order| format!("run `flashsale order sync {order}` to record it");
    let caveat = if difference.is_unproven() { " (unproven: it may be another shop's)" } else { "" };
    match difference {
        Difference::MissingPayment { order, intent, status } => {
            let status = status.as_deref().unwrap_or("missing");
            format!("order {order}: payment {intent} is {status}, but should have been captured")
        }
        Difference::CaptureWithoutOrder { account, intent, reservation, net_captured, .. } => {
            let net_captured = format_money(*net_captured, intent);
            format!(
                "account {account}: payment {intent} of {net_captured} for reservation {reservation} has no order{caveat}"
            )
        }
        Difference::AuthorizationWithoutOrder { account, intent, reservation, order, held, .. } => {
            let held = format_money(*held, intent);
            let order = match order {
                Some(order) => format!("cancelled order {order}"),
                None => "no order".to_owned(),
            };
            format!(
                "account {account}: payment {intent} for reservation {reservation} holds {held} on a card \
                 for {order}{caveat}"
            )
        }
        Difference::WrongCapturedAmount { order, intent, expected, captured } => {
            let expected = reformat_money(expected);
            let captured = reformat_money(captured);
            format!(
                "order {order}: payment {intent} captured {captured} instead of {expected}; {}",
                remedy(order)
            )
        }
        Difference::WrongRefundAmount { order, intent, expected, refunded } => {
            let expected = format_money(*expected, intent);
            let refunded = format_money(*refunded, intent);
            format!(
                "order {order}: payment {intent} refunded {refunded} instead of {expected}; {}",
                remedy(order)
            )
        }
    }
}

pub(super) fn to_json(report: &ReconciliationReport, commands: &[String]) -> Value {
    let differences: Vec<Value> = report.differences.iter().map(difference_json).collect();
    let by_product = report.without_order_by_product.iter().map(|(product, payments)| {
        let listed =
            payments.listed.iter().map(|(id, quantity)| json!({"payment_id": id, "quantity": quantity}));
        json!({
            "product_id": product, "count": payments.count, "units": payments.units,
            "without_quantity": payments.unknown_quantity_count, "payments": Value::from_iter(listed),
        })
    });
    let hidden_lines = report
        .payments_with_hidden_lines
        .iter()
        .map(|(id, text)| json!({"payment_id": id, "description": text}));

    json!({
        "commands": commands,
        "hidden_lines": Value::from_iter(hidden_lines),
        "ok": report.is_clean(),
        "by_product": Value::from_iter(by_product),
        "differences": differences,
        "unlisted": report.unlisted_difference_count,
        "orders": report.order_count,
        "refunded_elsewhere": report.refunded_elsewhere_count,
        "payments": report.intent_count,
        "payments_of_others": report.foreign_intent_count,
    })
}

fn difference_json(difference: &Difference) -> Value {
    match difference {
        Difference::MissingPayment { order, intent, status } => {
            json!({"kind": "missing_charge", "order_id": order.to_string(), "payment_id": intent, "status": status})
        }
        Difference::CaptureWithoutOrder { account, intent, reservation, net_captured, is_unproven } => {
            json!({
                "kind": "extra_charge", "account": account.to_string(), "payment_id": intent,
                "reservation_id": reservation, "amount": net_captured, "unproven": is_unproven,
            })
        }
        Difference::AuthorizationWithoutOrder { account, intent, reservation, order, held, is_unproven } => {
            json!({
                "kind": "held_charge", "account": account.to_string(), "payment_id": intent,
                "reservation_id": reservation, "order_id": order.map(|order| order.to_string()), "amount": held,
                "unproven": is_unproven,
            })
        }
        Difference::WrongCapturedAmount { order, intent, expected, captured } => json!({
            "kind": "wrong_amount", "order_id": order.to_string(), "payment_id": intent,
            "expected": expected, "taken": captured,
        }),
        Difference::WrongRefundAmount { order, intent, expected, refunded } => json!({
            "kind": "wrong_refund", "order_id": order.to_string(), "payment_id": intent,
            "expected": expected, "refunded": refunded,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_render_as_text_and_json() {
        let order = "0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f".parse().expect("an id");
        let missing = Difference::MissingPayment { order, intent: "pi_1".to_owned(), status: None };
        let held = Difference::AuthorizationWithoutOrder {
            account: "eu".parse().expect("a name"),
            intent: "pi_2".to_owned(),
            reservation: "r".to_owned(),
            order: None,
            held: 500,
            is_unproven: false,
        };
        let report = ReconciliationReport {
            differences: vec![missing, held],
            order_count: 1,
            ..ReconciliationReport::default()
        };
        let text = to_text(&report, &[], &HashMap::from([("pi_2".to_owned(), "usd".to_owned())]));
        assert_eq!(reformat_money("499 usd"), "4.99 USD");
        assert!(
            text.contains("pi_1 is missing")
                && text.contains("pi_2 for reservation r holds 5.00 USD on a card for no order")
                && text.ends_with("differences found: 1 orders, 0 payments, 0 unrelated payments"),
            "{text}"
        );
        let object = to_json(&report, &[]);
        assert_eq!(object["differences"][0]["kind"], "missing_charge");
        assert_eq!(object["differences"][1]["order_id"], Value::Null);
        assert_eq!(super::to_json(&ReconciliationReport::default(), &[])["ok"], true);
    }
}
