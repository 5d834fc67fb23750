//! The payments section of the `flashsale audit` output.

use super::super::responses::{Alarms, AuditReport, CurrencyTotals, OpenAlarm, PaymentAudit, PaymentCounts};
use super::super::table::Table;

/// Formats per-product counts, currency totals and open alarms. Returns `None` if no product has provider
/// payments.
pub(super) fn show(report: &AuditReport) -> Option<String> {
    let paid = || report.products.iter().filter(|product| has_payments(&product.payments));
    paid().next()?;
    let rows = paid().map(|product| {
        let payments = &product.payments;
        let (orders, refunds) = (&payments.orders, &payments.refunds);
        let counts = [
            product.node,
            payments.paying,
            orders.pending,
            orders.captured,
            orders.failed,
            refunds.pending,
            refunds.failed,
            alarm_count(&payments.alarms),
        ];
        let [node, paying, pending, captured, failed, refunding, unrefunded, alarms] =
            counts.map(|count| count.to_string());
        [product.product_id.clone(), node, paying, pending, captured, failed, refunding, unrefunded, alarms]
    });
    let headings = [
        "product",
        "node",
        "paying",
        "to capture",
        "captured",
        "capture failed",
        "refunds pending",
        "refunds failed",
        "alarms",
    ];
    let mut lines = vec![String::new(), "provider payments".to_owned()];
    lines.push(Table::new(headings).rows(rows).render());
    lines.extend(report.payments.counts.takings.iter().map(totals));
    lines.extend(format_alarms(&report.payments));
    lines.push(String::new());
    Some(lines.join("\n"))
}

/// Returns a line with the number of open alarms, if there are any.
pub(super) fn alarm_summary(payments: &PaymentAudit) -> Option<String> {
    match alarm_count(&payments.counts.alarms) {
        0 => None,
        1 => Some("1 payment alarm is open: not a violation, but it needs attention".to_owned()),
        total => Some(format!("{total} payment alarms are open: not violations, but they need attention")),
    }
}

fn has_payments(payments: &PaymentCounts) -> bool {
    let (orders, refunds) = (&payments.orders, &payments.refunds);
    let counts = [orders.pending, orders.captured, orders.failed, refunds.pending, refunds.failed];
    counts.into_iter().chain([payments.paying, alarm_count(&payments.alarms)]).any(|count| count > 0)
}

fn alarm_count(alarms: &Alarms) -> u64 {
    alarms.unsettled + alarms.compensating + alarms.capture_failed + alarms.refund_returned
}

fn totals(totals: &CurrencyTotals) -> String {
    let CurrencyTotals { currency, pending, captured, refunded, refunding } = totals;
    let [pending, captured, refunded, refunding] =
        [pending, captured, refunded, refunding].map(|amount| catalog::money::display(*amount, currency));
    format!("{pending} to capture, {captured} captured, {refunded} refunded, {refunding} being refunded")
}

/// Formats the listed alarms and the number of unlisted ones.
fn format_alarms(payments: &PaymentAudit) -> Option<String> {
    let open = &payments.open_alarms;
    let rows = open.iter().map(|alarm| {
        let OpenAlarm { alarm, reservation_id, product_id, attempt, payment_id } = alarm;
        let payment = payment_id.clone().unwrap_or_default();
        [alarm.clone(), reservation_id.clone(), product_id.clone(), attempt.to_string(), payment]
    });
    let table = Table::new(["ALARM", "reservation", "product", "try", "payment"]).rows(rows).render();
    let more = alarm_count(&payments.counts.alarms).saturating_sub(open.len() as u64);
    match (open.is_empty(), more) {
        (true, _) => None,
        (false, 0) => Some(format!("\n{table}")),
        (false, more) => Some(format!("\n{table}\nand {more} more")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn report(unsettled: u64) -> AuditReport {
        let counts = json!({
            "orders": { "pending": 1, "captured": 2, "failed": 3 },
            "paying": 4,
            "refunds": { "pending": 5, "failed": 6 },
            "takings": [{ "currency": "usd", "pending": 10, "captured": 20, "refunded": 7, "refunding": 3 }],
            "alarms": { "unsettled": unsettled, "compensating": 0, "capture_failed": 0, "refund_returned": 0 },
        });
        let zeros = json!({
            "orders": { "pending": 0, "captured": 0, "failed": 0 },
            "paying": 0,
            "refunds": { "pending": 0, "failed": 0 },
            "takings": [],
            "alarms": { "unsettled": 0, "compensating": 0, "capture_failed": 0, "refund_returned": 0 },
        });
        let product = |id: &str, payments: &Value| {
            json!({
                "product_id": id, "node": 1, "total": 9, "available": 3, "held": 0, "sold": 6, "orders": 6,
                "payments": payments,
            })
        };
        let alarm = json!({ "alarm": "unsettled", "reservation_id": "r-1", "product_id": "shoe", "try": 2, "payment_id": "pi_1" });
        let mut payments = counts.clone();
        payments["open_alarms"] = if unsettled > 0 { json!([alarm]) } else { json!([]) };
        let report = json!({
            "ok": true,
            "violations": [],
            "reached": [1, 2, 3],
            "not_reached": [],
            "products": [product("shoe", &counts), product("book", &zeros)],
            "payments": payments,
        });
        serde_json::from_value(report).expect("a report")
    }

    #[test]
    fn products_without_payments_are_omitted() {
        let text = show(&report(0)).expect("there are payments");
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[1], "provider payments");
        let row: Vec<&str> = lines[3].split_whitespace().collect();
        assert_eq!(row, ["shoe", "1", "4", "1", "2", "3", "5", "6", "0"]);
        assert_eq!(
            lines[4],
            "0.10 USD to capture, 0.20 USD captured, 0.07 USD refunded, 0.03 USD being refunded"
        );
        assert_eq!(lines.len(), 5, "{text}");
        assert_eq!(alarm_summary(&report(0).payments), None);
    }

    #[test]
    fn open_alarms_are_listed() {
        let text = show(&report(1)).expect("there are payments");
        assert!(text.contains("ALARM      reservation  product  try  payment"), "{text}");
        assert!(text.contains("\nunsettled  r-1          shoe       2  pi_1"), "{text}");
        assert!(!text.contains("more"), "{text}");
        let many = show(&report(7)).expect("there are payments");
        assert!(many.contains("\nand 6 more"), "{many}");
    }

    #[test]
    fn section_is_omitted_without_payments() {
        let mut report = report(0);
        report.products.remove(0);
        assert_eq!(show(&report), None);
    }
}
