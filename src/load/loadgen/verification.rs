//! Checks, after a load test, that the cluster still has the holds and orders that it acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use api_model::{AuditReport, ListPageJson, OrderJson, ReservationSummary, ShardAudit, StockJson};
use cli::admin_client::{self, ApiClient, ApiRequest};
use serde::Serialize;
use tokio::task::JoinSet;

use super::Error;
use super::stats::{ClientStats, HoldOutcome, HoldRecord};
use super::verdict::Guarantee;
use super::workload::Workload;

/// How long a restarted node may take to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a node may take to find a quorum, as after an election.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(200);
const HOLD_CHECK_CONCURRENCY: usize = 32;

/// A node's name and an API client that sends requests only to that node.
#[derive(Clone, Debug)]
pub(crate) struct NodeToVerify {
    /// The name used in messages.
    pub(crate) name: String,
    pub(crate) api: Arc<ApiClient>,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct VerificationReport {
    pub(crate) ok: bool,
    violations: Vec<String>,
    /// The guarantee that each of those violations breaks.
    #[serde(skip)]
    broken_guarantees: Vec<Guarantee>,
    /// The comparison of the product's replicas.
    #[serde(skip)]
    pub(super) replica_hashes: Option<ShardAudit>,
    /// The number of nodes that responded.
    pub(super) nodes: usize,
    /// Their names.
    #[serde(skip)]
    pub(crate) heard_nodes: Vec<String>,
    /// The error for each node that did not respond.
    #[serde(rename = "unheard")]
    pub(crate) unreachable_errors: Vec<String>,
    /// The number of acknowledged holds that were checked.
    pub(super) holds: usize,
    /// The number of orders placed by this load test's buyers.
    pub(crate) orders: u64,
}

/// A broken guarantee, and a description of the case.
type Violation = (Guarantee, String);

impl VerificationReport {
    pub(crate) fn add_violation(&mut self, guarantee: Guarantee, violation: String) {
        self.violations.push(violation);
        self.broken_guarantees.push(guarantee);
        self.ok = false;
    }

    pub(super) fn violations_of(&self, guarantee: Guarantee) -> impl Iterator<Item = &String> {
        let pairs = self.violations.iter().zip(&self.broken_guarantees);
        pairs.filter(move |(_, broken)| **broken == guarantee).map(|(violation, _)| violation)
    }
}

/// Verifies every reachable node, giving lagging nodes time to catch up. With `expect_sold_out`, also
/// requires as many orders as there were units in stock.
pub(crate) async fn verify_nodes(
    workload: &Workload,
    nodes: &[NodeToVerify],
    stats: &ClientStats,
    expect_sold_out: bool,
) -> Result<VerificationReport, Error> {
    let (mut report, reachable_nodes) = audit_nodes(workload, nodes).await?;
    match check_acknowledged(workload, &reachable_nodes, stats, expect_sold_out, &mut report).await {
        // A node has failed since its audit, and a second audit leaves it out.
        Err(error) if unreachable_reason(&error).is_some() => {}
        result => return result.map(|()| report),
    }

    let (mut report, reachable_nodes) = audit_nodes(workload, nodes).await?;
    check_acknowledged(workload, &reachable_nodes, stats, expect_sold_out, &mut report).await?;
    Ok(report)
}

fn unreachable_reason(error: &Error) -> Option<&str> {
    match error {
        Error::Client(
            admin_client::Error::NoResponse { reasons } | admin_client::Error::Unavailable { reasons },
        ) => Some(reasons),
        _ => None,
    }
}

/// Returns the result of each node's audit, and the nodes that can answer for the product.
async fn audit_nodes(
    workload: &Workload,
    nodes: &[NodeToVerify],
) -> Result<(VerificationReport, Vec<NodeToVerify>), Error> {
    let mut report = VerificationReport { ok: true, ..VerificationReport::default() };
    let mut reachable_nodes = Vec::new();
    let mut has_answer = false;
    for node in nodes {
        let audit = match fetch_settled_audit(&node.api, workload).await {
            Ok(audit) => audit,
            Err(error) => match unreachable_reason(&error) {
                Some(reason) => {
                    report.unreachable_errors.push(reason.to_owned());
                    continue;
                }
                None => return Err(error),
            },
        };

        // A node that is cut off says nothing about the sale.
        if is_cut_off(&audit) {
            report.unreachable_errors.push(format!("{}: reaches no quorum", node.name));
            has_answer = true;
            continue;
        }

        for (guarantee, violation) in audit_violations(&audit) {
            report.add_violation(guarantee, format!("{}: {violation}", node.name));
        }
        report.replica_hashes = audit.shards.into_iter().min_by_key(|shard| shard.hashes.len());
        reachable_nodes.push(node.clone());
    }

    if reachable_nodes.is_empty() {
        let reasons = report.unreachable_errors.join("; ");
        return Err(Error::Client(match has_answer {
            true => admin_client::Error::Unavailable { reasons },
            false => admin_client::Error::NoResponse { reasons },
        }));
    }
    report.nodes = reachable_nodes.len();
    report.heard_nodes = reachable_nodes.iter().map(|node| node.name.clone()).collect();
    Ok((report, reachable_nodes))
}

/// Adds to `report` whatever the nodes lack of the holds and orders that buyers were told of.
async fn check_acknowledged(
    workload: &Workload,
    nodes: &[NodeToVerify],
    stats: &ClientStats,
    expect_sold_out: bool,
    report: &mut VerificationReport,
) -> Result<(), Error> {
    report.holds = stats.holds.len();
    for violation in check_holds(nodes, &stats.holds).await? {
        report.add_violation(Guarantee::Orders, violation);
    }

    for NodeToVerify { name, api } in nodes {
        let violations = retry_until_no_violations(CATCH_UP_TIMEOUT, async || {
            let mut orders = self::fetch_orders(api, &workload.product).await?;
            orders.retain(|order| workload.has_buyer(&order.buyer_id));
            report.orders = report.orders.max(orders.len() as u64);
            Ok(check_orders(workload, &orders, &stats.holds, expect_sold_out))
        });
        for (guarantee, violation) in violations.await? {
            report.add_violation(guarantee, format!("{name}: {violation}"));
        }
    }
    Ok(())
}

pub(crate) async fn fetch_stock(api: &ApiClient, product: &str) -> Result<StockJson, Error> {
    Ok(api.call(ApiRequest::get(format!("/v1/products/{product}/stock"))).await?.json()?)
}

/// Repeats `check` until it finds no violations or `timeout` elapses, because a node may be lagging.
pub(crate) async fn retry_until_no_violations<V>(
    timeout: Duration,
    mut check: impl AsyncFnMut() -> Result<Vec<V>, Error>,
) -> Result<Vec<V>, Error> {
    let start = Instant::now();
    loop {
        let violations = check().await?;
        if violations.is_empty() || start.elapsed() > timeout {
            return Ok(violations);
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Returns the first audit that passes, or else the last.
async fn fetch_settled_audit(api: &ApiClient, workload: &Workload) -> Result<AuditReport, Error> {
    let started_at = Instant::now();
    loop {
        let request = ApiRequest::get("/v1/audit").query("product_id", Some(workload.product.as_str()));
        let audit: AuditReport = api.call(request).await?.json()?;
        let timeout = if is_cut_off(&audit) { QUORUM_TIMEOUT } else { CATCH_UP_TIMEOUT };
        if audit.ok || started_at.elapsed() > timeout {
            return Ok(audit);
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

fn is_cut_off(audit: &AuditReport) -> bool {
    !audit.ok && audit.reached.len() <= audit.not_reached.len()
}

fn audit_violations(audit: &AuditReport) -> Vec<Violation> {
    if !audit.ok && audit.violations.is_empty() {
        return vec![(Guarantee::Replicas, "the audit failed without listing a violation".to_owned())];
    }

    // A violation starts with its subject. Whichever guarantee it is listed under, it fails the run.
    let guarantee_of = |violation: &str| match violation.split(' ').next() {
        Some("product") => Guarantee::Stock,
        Some("reservation") => Guarantee::Charges,
        _ => Guarantee::Replicas,
    };
    audit.violations.iter().map(|violation| (guarantee_of(violation), violation.clone())).collect()
}

/// Checks that every acknowledged hold exists and has the outcome that its client saw. Each hold is fetched
/// from one node.
async fn check_holds(nodes: &[NodeToVerify], holds: &[HoldRecord]) -> Result<Vec<String>, Error> {
    let mut violations = Vec::new();
    for (index, chunk) in holds.chunks(HOLD_CHECK_CONCURRENCY).enumerate() {
        let mut checks = JoinSet::new();
        for hold in chunk {
            let api = Arc::clone(&nodes[index % nodes.len()].api);
            let hold = hold.clone();
            checks.spawn(async move { check_hold(&api, &hold).await });
        }
        for result in checks.join_all().await {
            violations.extend(result?);
        }
    }
    Ok(violations)
}

async fn check_hold(api: &ApiClient, hold: &HoldRecord) -> Result<Option<String>, Error> {
    let request =
        ApiRequest::get(format!("/v1/reservations/{}", hold.reservation)).header("Buyer-Id", &hold.buyer);
    let actual: ReservationSummary = match api.call(request).await {
        Ok(reply) => reply.json()?,
        Err(admin_client::Error::Refused { status: 404, .. }) => {
            return Ok(Some(format!("acknowledged hold {} of {} is missing", hold.reservation, hold.buyer)));
        }
        Err(error) => return Err(error.into()),
    };
    let is_consistent = hold.outcome.is_consistent_with(&actual.status, actual.order_id.as_deref());
    Ok((!is_consistent).then(|| {
        let HoldRecord { reservation, buyer, outcome } = hold;
        format!("hold {reservation} of {buyer} is {}, but its client saw {outcome:?}", actual.status)
    }))
}

/// Checks that no acknowledged order is missing and that no buyer bought more than `max_per_buyer` units.
/// With `expect_sold_out`, also requires as many orders as there were units in stock.
fn check_orders(
    workload: &Workload,
    orders: &[OrderJson],
    holds: &[HoldRecord],
    expect_sold_out: bool,
) -> Vec<Violation> {
    let mut violations = Vec::new();
    if expect_sold_out && orders.len() as u64 != workload.initial_stock {
        violations.push((
            Guarantee::Stock,
            format!("{} orders for {} units", orders.len(), workload.initial_stock),
        ));
    }

    let mut units_by_buyer: BTreeMap<&str, u64> = BTreeMap::new();
    for order in orders {
        *units_by_buyer.entry(&order.buyer_id).or_default() += u64::from(order.quantity);
    }
    let over_limit = units_by_buyer.into_iter().filter(|(_, units)| *units > workload.max_per_buyer);
    violations
        .extend(over_limit.map(|(buyer, units)| (Guarantee::Stock, format!("{buyer} bought {units} units"))));

    let listed_order_ids: BTreeSet<&str> = orders.iter().map(|order| order.id.as_str()).collect();
    let acknowledged = holds.iter().filter_map(|hold| match &hold.outcome {
        HoldOutcome::Paid { order } => Some(order.as_str()),
        _ => None,
    });
    let missing = acknowledged.filter(|order| !listed_order_ids.contains(order));
    violations
        .extend(missing.map(|order| {
            (Guarantee::Orders, format!("acknowledged order {order} is missing from the list"))
        }));
    violations
}

/// Fetches every page of a product's orders.
pub(crate) async fn fetch_orders(api: &ApiClient, product: &str) -> Result<Vec<OrderJson>, Error> {
    let mut orders = Vec::new();
    let mut page_cursor = None;
    loop {
        let request = ApiRequest::get(format!("/v1/products/{product}/orders")).query("limit", Some("100"));
        let page: ListPageJson<OrderJson> = api.call(request.query("after", page_cursor)).await?.json()?;
        orders.extend(page.data);
        match page.next_cursor.filter(|_| page.has_more) {
            Some(cursor) => page_cursor = Some(cursor),
            None => return Ok(orders),
        }
    }
}
