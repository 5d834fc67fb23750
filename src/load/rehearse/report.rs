//! Verifies a rehearsal, and prints its report.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use api_model::OrderJson;
use cli::admin_client::{ApiClient, Ledger};
use cli::output;
use engine::view::CaptureStatus;

use super::{Args, Error};
use crate::loadgen::{
    self, ClientStats, Evidence, Findings, Guarantee, LeaderOutageTracker, LoadReport, NodeToVerify,
    RunConditions, SalesTotals, TimelineRecorder, Verdict, VerificationReport, Workload,
};

/// How long to wait after the test for the payment provider to capture the remaining card payments.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(60);
/// The ledger is compared from this long before the test, because this machine's clock may be ahead of the cluster's.
const CLOCK_MARGIN: Duration = Duration::from_secs(60);

/// What was seen while the test ran.
pub(super) struct Rehearsal {
    pub(super) workload: Workload,
    pub(super) started_at: SystemTime,
    pub(super) stats: ClientStats,
    pub(super) timeline: TimelineRecorder,
}

/// Verifies the results, prints the report, and fails on a violation.
pub(super) async fn verify_and_report(
    args: &Args,
    rehearsal: Rehearsal,
    buyer_count: u64,
) -> Result<(), Error> {
    let Rehearsal { workload, started_at, stats, timeline } = rehearsal;
    output::print_note("checking the replicas, the holds and the orders");
    let nodes = args.connection.api_client_per_node()?.into_iter();
    let nodes: Vec<_> = nodes.map(|(name, api)| NodeToVerify { name, api: Arc::new(api) }).collect();
    let mut audit = loadgen::verify_nodes(&workload, &nodes, &stats, false).await?;
    for failure in &audit.unreachable_errors {
        output::print_note(format_args!("unreachable node excluded from the audit: {failure}"));
    }

    // A node that is cut off would list the orders from its stale copy.
    let api = args.connection.api_client_for(&audit.heard_nodes)?;
    let stock = workload.initial_stock;
    let totals = fetch_sales_totals(&workload, &api).await?;
    let charges = check_charges(args, api, started_at, totals, &mut audit).await?;
    let others =
        Vec::from_iter(args.pay.then(|| (Guarantee::Payments, Evidence::of_payments(&stats, totals))));
    let verdict = Verdict::new(Findings {
        stock,
        must_sell_out: false,
        is_product_hidden: workload.is_product_hidden,
        totals,
        stats: &stats,
        audit: &audit,
        charges,
        others,
    });

    let conditions = RunConditions { buyer_count, ..RunConditions::default() };
    let figures =
        LoadReport::new(&workload, conditions, &stats, &LeaderOutageTracker::default(), totals, audit);
    let timeline = timeline.finish(&stats, stock > 0 && totals.sold == stock);
    verdict.print(&figures, &timeline, args.connection.json);

    match verdict.violations() {
        violations if violations.is_empty() => Ok(()),
        violations => Err(Error::VerificationFailed { reasons: violations.join("; ") }),
    }
}

/// Compares the orders with the provider's ledger, if the test can read that, and adds the differences to `audit`.
async fn check_charges(
    args: &Args,
    api: ApiClient,
    started_at: SystemTime,
    totals: SalesTotals,
    audit: &mut VerificationReport,
) -> Result<Evidence, Error> {
    let Some(path) = &args.config else {
        return Ok(Evidence::not_checked(match args.pay {
            true => {
                format!("the cluster counts {} charges; pass --config to read the ledger", totals.captured)
            }
            false => "nobody paid; pass --pay".to_owned(),
        }));
    };

    for difference in Ledger::open(path)?.compare(api, started_at - CLOCK_MARGIN).await? {
        audit.add_violation(Guarantee::Charges, difference);
    }
    let text =
        format!("the provider's ledger confirms {} charges for {} orders", totals.captured, audit.orders);
    Ok(Evidence::new(text, Vec::new()))
}

/// Waits for pending captures, then totals this run's orders.
async fn fetch_sales_totals(workload: &Workload, api: &ApiClient) -> Result<SalesTotals, Error> {
    let mut orders: Vec<OrderJson> = Vec::new();
    let pending = loadgen::retry_until_no_violations(CAPTURE_TIMEOUT, async || {
        orders = loadgen::fetch_orders(api, &workload.product).await?;
        orders.retain(|order| workload.has_buyer(&order.buyer_id));
        let pending = orders.iter().filter(|order| order.capture == CaptureStatus::Pending);
        Ok(pending.map(|order| order.id.clone()).collect())
    });
    let pending_count = pending.await?.len();
    if pending_count > 0 {
        output::print_note(format_args!("{pending_count} orders are still awaiting capture"));
    }

    let stock = loadgen::fetch_stock(api, &workload.product).await?;
    let count = |predicate: fn(&&OrderJson) -> bool| orders.iter().filter(predicate).count() as u64;
    Ok(SalesTotals {
        sold: orders.iter().map(|order| u64::from(order.quantity)).sum(),
        oversold: (stock.held + stock.sold).saturating_sub(stock.total),
        captured: count(|order| order.capture == CaptureStatus::Captured),
        refunded: count(|order| order.refunded_amount > 0),
    })
}
