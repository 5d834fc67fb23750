//! `flashsale audit`: checks the cluster's consistency.

use std::collections::{BTreeMap, BTreeSet};

use api_model::{
    AlarmCounts, AuditReport, CurrencyTotals, OpenAlarm, PaymentAudit, PaymentCounts, ProductAudit,
};

use super::table::Table;
use super::{ApiRequest, ConnectionArgs, Error};
use crate::output;

/// Audits the cluster's consistency; exits with status 1 on a violation.
///
/// Every reachable replica recounts its stock against reservations and orders, and its orders against
/// payments and refunds. Replicas are compared at a log index that all of them have applied. The output also
/// lists open payment alarms. An alarm is not a violation, but marks a payment that needs an operator's
/// attention.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Audit only this product.
    #[arg(long, value_name = "ID")]
    product: Option<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(args: Args) -> Result<(), Error> {
    let reply = args
        .connection
        .api_client()?
        .call(ApiRequest::get("/v1/audit").query("product_id", args.product))
        .await?;
    let text = reply.raw_body.clone();
    let report: AuditReport = reply.json()?;
    output::print_line(if args.connection.json { text } else { format_report(&report) });
    if report.ok { Ok(()) } else { Err(Error::AuditViolations { count: report.violations.len() }) }
}

fn format_report(report: &AuditReport) -> String {
    let mut table = Table::new(["product", "node", "total", "available", "held", "sold", "orders"]);
    for ProductAudit { product_id, node, total, available, held, sold, orders, .. } in &report.products {
        table.push_row([product_id, node, total, available, held, sold, orders]);
    }
    let payments = format_payments(report).map(|section| section + "\n").unwrap_or_default();
    format!("{}\n{payments}{}", table.render(), format_summary(report))
}

fn format_summary(report: &AuditReport) -> String {
    let mut lines = report.violations.clone();
    lines.extend(
        report
            .repaired_files
            .iter()
            .map(|file| format!("warning: {file}; the file was replaced; check the disk")),
    );
    lines.extend(lag_note(&report.products));
    if !report.files_not_checked.is_empty() {
        let nodes = format_nodes(&report.files_not_checked);
        lines.push(format!(
            "{nodes} did not finish checking the snapshots, the log and the journal; a later audit lists any \
             damage on a node that runs this release"
        ));
    }

    let reached = format_nodes(&report.reached);
    let not_reached = format_nodes(&report.not_reached);
    match (report.ok, report.not_reached.is_empty()) {
        (true, true) => lines.push("audit passed".to_owned()),
        (true, false) => {
            let verb = if report.reached.len() == 1 { "is" } else { "are" };
            lines.push(format!("{reached} {verb} consistent; {not_reached} could not be reached"));
        }
        (false, true) => {}
        (false, false) => lines.push(format!("{not_reached} could not be reached")),
    }
    lines.extend(alarm_summary(&report.payments));
    lines.join("\n")
}

/// Explains rows of one product that differ because their replicas have applied different parts of the log.
fn lag_note(rows: &[ProductAudit]) -> Option<String> {
    let figures = |row: &ProductAudit| [row.total, row.available, row.held, row.sold];
    let mut newest = BTreeMap::<&str, &ProductAudit>::new();
    for row in rows {
        let known = newest.entry(&row.product_id).or_insert(row);
        if row.index > known.index {
            *known = row;
        }
    }

    let outdated = rows.iter().filter(|row| {
        let newest = newest[row.product_id.as_str()];
        row.index < newest.index && figures(row) != figures(newest)
    });
    let nodes = Vec::from_iter(BTreeSet::from_iter(outdated.map(|row| row.node)));
    (!nodes.is_empty()).then(|| {
        format!(
            "some figures of {} are older, because other replicas have applied more",
            format_nodes(&nodes)
        )
    })
}

/// Formats node ids as `node 2`, `nodes 1 and 3` or `nodes 1, 2 and 3`.
fn format_nodes(ids: &[u64]) -> String {
    let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
    match ids.split_last() {
        None => "no node".to_owned(),
        Some((only, [])) => format!("node {only}"),
        Some((last, others)) => format!("nodes {} and {last}", others.join(", ")),
    }
}

/// Formats payment counts per product, totals per currency, and open alarms. Returns `None` if no product was
/// paid for through the payment provider.
fn format_payments(report: &AuditReport) -> Option<String> {
    let with_payments = || report.products.iter().filter(|product| has_payments(&product.payments));
    with_payments().next()?;

    let mut table = Table::new([
        "product",
        "node",
        "paying",
        "to capture",
        "captured",
        "capture failed",
        "refunds pending",
        "refunds failed",
        "alarms",
    ]);
    for ProductAudit { product_id, node, payments, .. } in with_payments() {
        let PaymentCounts { paying, orders, refunds, alarms, .. } = payments;
        table.push_row([
            product_id,
            node,
            paying,
            &orders.pending,
            &orders.captured,
            &orders.failed,
            &refunds.pending,
            &refunds.failed,
            &alarm_count(alarms),
        ]);
    }

    let mut lines = vec![String::new(), "provider payments".to_owned(), table.render()];
    lines.extend(report.payments.counts.takings.iter().map(format_totals));
    lines.extend(format_alarms(&report.payments));
    lines.push(String::new());
    Some(lines.join("\n"))
}

/// Returns a line with the number of open alarms, if there are any.
fn alarm_summary(payments: &PaymentAudit) -> Option<String> {
    match alarm_count(&payments.counts.alarms) {
        0 => None,
        1 => Some("1 payment alarm is open: not a violation, but it needs attention".to_owned()),
        total => Some(format!("{total} payment alarms are open: not violations, but they need attention")),
    }
}

fn has_payments(payments: &PaymentCounts) -> bool {
    let orders = &payments.orders;
    let refunds = &payments.refunds;
    let counts = [orders.pending, orders.captured, orders.failed, refunds.pending, refunds.failed];
    counts.into_iter().chain([payments.paying, alarm_count(&payments.alarms)]).any(|count| count > 0)
}

fn alarm_count(alarms: &AlarmCounts) -> u64 {
    let AlarmCounts { unsettled, compensating, capture_failed, refund_returned, disputed, refund_unknown } =
        alarms;
    unsettled + compensating + capture_failed + refund_returned + disputed + refund_unknown
}

fn format_totals(totals: &CurrencyTotals) -> String {
    let CurrencyTotals { currency, pending, captured, refunded, refunding } = totals;
    let [pending, captured, refunded, refunding] = [pending, captured, refunded, refunding]
        .map(|amount| catalog::money::format_with_currency(*amount, currency));
    format!("{pending} to capture, {captured} captured, {refunded} refunded, {refunding} being refunded")
}

/// Formats a table of `payments.open_alarms`. That list can be truncated, so the number of omitted alarms
/// follows the table.
fn format_alarms(payments: &PaymentAudit) -> Option<String> {
    let listed = &payments.open_alarms;
    let mut table = Table::new(["ALARM", "reservation", "product", "try", "payment"]);
    for OpenAlarm { alarm, reservation_id, product_id, attempt, payment_id } in listed {
        table.push_row([
            alarm,
            reservation_id,
            product_id,
            attempt,
            &payment_id.as_deref().unwrap_or_default(),
        ]);
    }
    let table = table.render();
    let unlisted = alarm_count(&payments.counts.alarms).saturating_sub(listed.len() as u64);
    match (listed.is_empty(), unlisted) {
        (true, _) => None,
        (false, 0) => Some(format!("\n{table}")),
        (false, unlisted) => Some(format!("\n{table}\nand {unlisted} more")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn report(ok: bool, violations: &[&str], reached: &[u64], not_reached: &[u64]) -> AuditReport {
        AuditReport {
            shards: Vec::new(),
            ok,
            violations: violations.iter().map(|violation| (*violation).to_owned()).collect(),
            repaired_files: Vec::new(),
            files_not_checked: Vec::new(),
            reached: reached.to_vec(),
            not_reached: not_reached.to_vec(),
            products: Vec::new(),
            payments: PaymentAudit::default(),
        }
    }

    #[test]
    fn summary_names_unreachable_nodes() {
        assert_eq!(format_summary(&report(true, &[], &[1, 2, 3], &[])), "audit passed");
        let two_nodes_reached = report(true, &[], &[1, 3], &[2]);
        assert_eq!(
            format_summary(&two_nodes_reached),
            "nodes 1 and 3 are consistent; node 2 could not be reached"
        );
        let one_node_reached = report(false, &["shard 0: it does not"], &[1], &[2, 3]);
        assert_eq!(
            format_summary(&one_node_reached),
            "shard 0: it does not\nnodes 2 and 3 could not be reached"
        );
        assert_eq!(format_summary(&report(false, &["it does not"], &[1, 2, 3], &[])), "it does not");
    }

    #[test]
    fn summary_includes_open_alarms() {
        let mut passed = report(true, &[], &[1, 2, 3], &[]);
        passed.payments.counts.alarms.unsettled = 1;
        let one_alarm_line = "1 payment alarm is open: not a violation, but it needs attention";
        assert_eq!(format_summary(&passed), format!("audit passed\n{one_alarm_line}"));
        passed.payments.counts.alarms.capture_failed = 6;
        assert!(format_summary(&passed).starts_with("audit passed\n7 payment alarms are open"));
    }

    fn payment_report(unsettled_alarm_count: u64) -> AuditReport {
        let counts = json!({
            "orders": { "pending": 1, "captured": 2, "failed": 3 },
            "paying": 4,
            "refunds": { "pending": 5, "failed": 6 },
            "takings": [{ "currency": "usd", "pending": 10, "captured": 20, "refunded": 7, "refunding": 3 }],
            "alarms": { "unsettled": unsettled_alarm_count, "compensating": 0, "capture_failed": 0, "refund_returned": 0 },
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
        payments["open_alarms"] = if unsettled_alarm_count > 0 { json!([alarm]) } else { json!([]) };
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
    fn summary_names_a_node_whose_figures_are_older() {
        let mut report = payment_report(0);
        report.products.push(ProductAudit { node: 2, index: 9, ..report.products[0].clone() });
        assert_eq!(format_summary(&report), "audit passed");

        report.products[2].held += 1;
        assert!(format_summary(&report).starts_with("some figures of node 1 are older"));
    }

    #[test]
    fn products_without_payments_are_omitted() {
        let text = format_payments(&payment_report(0)).expect("there are payments");
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[1], "provider payments");
        let row: Vec<&str> = lines[3].split_whitespace().collect();
        assert_eq!(row, ["shoe", "1", "4", "1", "2", "3", "5", "6", "0"]);
        assert_eq!(
            lines[4],
            "0.10 USD to capture, 0.20 USD captured, 0.07 USD refunded, 0.03 USD being refunded"
        );
        assert_eq!(lines.len(), 5, "{text}");
        assert_eq!(alarm_summary(&payment_report(0).payments), None);
    }

    #[test]
    fn open_alarms_are_listed() {
        let text = format_payments(&payment_report(1)).expect("there are payments");
        assert!(text.contains("ALARM      reservation  product  try  payment"), "{text}");
        assert!(text.contains("\nunsettled  r-1          shoe       2  pi_1"), "{text}");
        assert!(!text.contains("more"), "{text}");
        let many = format_payments(&payment_report(7)).expect("there are payments");
        assert!(many.contains("\nand 6 more"), "{many}");
    }

    #[test]
    fn payments_section_is_omitted_without_payments() {
        let mut report = payment_report(0);
        report.products.remove(0);
        assert_eq!(format_payments(&report), None);
    }
}
