//! `flashsale audit`: checks the cluster's consistency.

mod payments;

use super::responses::AuditReport;
use super::table::Table;
use super::{Call, Error, Target};

/// Audits the cluster's consistency; exits with status 1 on a violation.
///
/// Every reachable replica recounts its stock against reservations and orders, and its orders against charges
/// and refunds. Replicas are compared at a log index that all of them have applied. Open payment alarms are
/// listed too: they are not violations, but need an operator's attention.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Audit only this product.
    #[arg(long, value_name = "ID")]
    product: Option<String>,
    #[command(flatten)]
    target: Target,
}

/// Runs `flashsale audit`.
pub(super) async fn run(args: Args) -> Result<(), Error> {
    let reply = args.target.api()?.call(Call::get("/v1/audit").query("product_id", args.product)).await?;
    let json = args.target.json.then(|| reply.text.clone());
    let report: AuditReport = reply.json()?;
    match json {
        Some(text) => crate::output::line(&text),
        None => crate::output::line(show(&report)),
    }
    if report.ok { Ok(()) } else { Err(Error::Violations { count: report.violations.len() }) }
}

fn show(report: &AuditReport) -> String {
    let rows = report.products.iter().map(|product| {
        let counts =
            [product.node, product.total, product.available, product.held, product.sold, product.orders];
        let [node, total, available, held, sold, orders] = counts.map(|count| count.to_string());
        [product.product_id.clone(), node, total, available, held, sold, orders]
    });
    let headings = ["product", "node", "total", "available", "held", "sold", "orders"];
    let table = Table::new(headings).rows(rows).render();
    [Some(table), payments::show(report), Some(summary(report))]
        .into_iter()
        .flatten()
        .collect::<Vec<_>>()
        .join("\n")
}

fn summary(report: &AuditReport) -> String {
    let mut lines = report.violations.clone();
    let (reached, missing) = (&report.reached, &report.not_reached);
    match (report.ok, missing.is_empty()) {
        (true, true) => lines.push("audit passed".to_owned()),
        (true, false) => {
            let verb = if reached.len() == 1 { "is" } else { "are" };
            lines.push(format!(
                "{} {verb} consistent; {} could not be reached",
                format_nodes(reached),
                format_nodes(missing)
            ));
        }
        (false, true) => {}
        (false, false) => lines.push(format!("{} could not be reached", format_nodes(missing))),
    }
    lines.extend(payments::alarm_summary(&report.payments));
    lines.join("\n")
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

#[cfg(test)]
mod tests {
    use super::super::responses::PaymentAudit;
    use super::*;

    fn report(ok: bool, violations: &[&str], reached: &[u64], not_reached: &[u64]) -> AuditReport {
        AuditReport {
            ok,
            violations: violations.iter().map(|violation| (*violation).to_owned()).collect(),
            reached: reached.to_vec(),
            not_reached: not_reached.to_vec(),
            products: Vec::new(),
            payments: PaymentAudit::default(),
        }
    }

    #[test]
    fn summary_names_unreachable_nodes() {
        assert_eq!(summary(&report(true, &[], &[1, 2, 3], &[])), "audit passed");
        let two = report(true, &[], &[1, 3], &[2]);
        assert_eq!(summary(&two), "nodes 1 and 3 are consistent; node 2 could not be reached");
        let one = report(false, &["shard 0: it does not"], &[1], &[2, 3]);
        assert_eq!(summary(&one), "shard 0: it does not\nnodes 2 and 3 could not be reached");
        assert_eq!(summary(&report(false, &["it does not"], &[1, 2, 3], &[])), "it does not");
    }

    #[test]
    fn summary_includes_open_alarms() {
        let mut good = report(true, &[], &[1, 2, 3], &[]);
        good.payments.counts.alarms.unsettled = 1;
        let one = "1 payment alarm is open: not a violation, but it needs attention";
        assert_eq!(summary(&good), format!("audit passed\n{one}"));
        good.payments.counts.alarms.capture_failed = 6;
        assert!(summary(&good).starts_with("audit passed\n7 payment alarms are open"));
    }
}
