//! Verifies the results acknowledged to the clients against the state of every node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::Error;
use super::books::Books;
use super::hold::{End, Hold};
use super::orders;
use super::sale::Sale;
use crate::client::{self, Api, AuditReport, Call, Order, Stock};

/// How long a restarted node may take to catch up.
const CATCH_UP_MAX: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(200);
/// The number of holds fetched concurrently.
const AT_A_TIME: usize = 32;

/// A node to verify.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    /// The name used in messages.
    pub(crate) name: String,
    pub(crate) api: Arc<Api>,
}

/// The result of a verification.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Reckoning {
    pub(crate) ok: bool,
    /// Descriptions of the violations found.
    pub(crate) violations: Vec<String>,
    /// The number of nodes that responded.
    pub(super) nodes: usize,
    /// The error for each node that did not respond.
    pub(crate) unheard: Vec<String>,
    /// The number of acknowledged holds that were checked.
    pub(super) holds: usize,
    /// The number of orders placed by this run's buyers.
    pub(super) orders: u64,
}

impl Reckoning {
    /// Returns the number of orders placed by this run's buyers.
    pub(crate) fn orders(&self) -> u64 {
        self.orders
    }

    /// Adds violations found by other checks.
    pub(crate) fn with(mut self, violations: &[String]) -> Reckoning {
        self.violations.extend(violations.iter().cloned());
        self.ok = self.violations.is_empty();
        self
    }
}

/// Verifies every reachable node, giving lagging ones time to catch up. With `sold_out`, also requires one
/// order per unit.
pub(crate) async fn reckon(
    sale: &Sale,
    nodes: &[Node],
    books: &Books,
    sold_out: bool,
) -> Result<Reckoning, Error> {
    let holds = &books.holds;
    let mut reckoning = Reckoning { holds: holds.len(), ..Reckoning::default() };
    let mut heard = Vec::new();
    for node in nodes {
        match patiently(CATCH_UP_MAX, async || audit(&node.api, sale).await).await {
            Err(Error::Client(client::Error::Unanswered { tried })) => reckoning.unheard.push(tried),
            violations => {
                let name = &node.name;
                let violations = violations?.into_iter().map(|violation| format!("{name}: {violation}"));
                reckoning.violations.extend(violations);
                heard.push(node.clone());
            }
        }
    }
    if heard.is_empty() {
        return Err(client::Error::Unanswered { tried: reckoning.unheard.join("; ") }.into());
    }
    reckoning.nodes = heard.len();
    reckoning.violations.extend(check_holds(&heard, holds).await?);
    for Node { name, api } in &heard {
        let violations = patiently(CATCH_UP_MAX, async || {
            let mut orders = orders::all(api, &sale.product).await?;
            orders.retain(|order| sale.is_guest(&order.buyer_id));
            reckoning.orders = reckoning.orders.max(orders.len() as u64);
            Ok(check_orders(sale, &orders, holds, sold_out))
        });
        let violations = violations.await?;
        reckoning.violations.extend(violations.into_iter().map(|violation| format!("{name}: {violation}")));
    }
    reckoning.ok = reckoning.violations.is_empty();
    Ok(reckoning)
}

/// Fetches a product's current stock.
pub(crate) async fn stock(api: &Api, product: &str) -> Result<Stock, Error> {
    Ok(api.call(Call::get(format!("/v1/products/{product}/stock"))).await?.read()?)
}

/// Repeats `check` until it finds no violations or `timeout` elapses, because a node may be lagging.
pub(crate) async fn patiently(
    patience: Duration,
    mut look: impl AsyncFnMut() -> Result<Vec<String>, Error>,
) -> Result<Vec<String>, Error> {
    let start = Instant::now();
    loop {
        let violations = look().await?;
        if violations.is_empty() || start.elapsed() > patience {
            return Ok(violations);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn audit(api: &Api, sale: &Sale) -> Result<Vec<String>, Error> {
    let call = Call::get("/v1/audit").query("product_id", Some(sale.product.as_str()));
    let report: AuditReport = api.call(call).await?.read()?;
    match report.ok {
        true => Ok(Vec::new()),
        false if report.violations.is_empty() => {
            Ok(vec!["the audit failed without listing a violation".to_owned()])
        }
        false => Ok(report.violations),
    }
}

/// Checks that every acknowledged hold exists and has the outcome that its client saw. Each hold is fetched
/// from one node.
async fn check_holds(nodes: &[Node], holds: &[Hold]) -> Result<Vec<String>, Error> {
    let mut violations = Vec::new();
    for (index, some) in holds.chunks(AT_A_TIME).enumerate() {
        let mut asked = JoinSet::new();
        for hold in some {
            let (api, hold) = (Arc::clone(&nodes[index % nodes.len()].api), hold.clone());
            asked.spawn(async move { check_hold(&api, &hold).await });
        }
        for checked in asked.join_all().await {
            violations.extend(checked?);
        }
    }
    Ok(violations)
}

#[derive(Debug, Deserialize)]
struct Reservation {
    status: String,
    order_id: Option<String>,
}

async fn check_hold(api: &Api, hold: &Hold) -> Result<Option<String>, Error> {
    let call = Call::get(format!("/v1/reservations/{}", hold.reservation)).header("Buyer-Id", &hold.buyer);
    let known: Reservation = match api.call(call).await {
        Ok(reply) => reply.read()?,
        Err(client::Error::Refused { status: 404, .. }) => {
            return Ok(Some(format!("acknowledged hold {} of {} is missing", hold.reservation, hold.buyer)));
        }
        Err(error) => return Err(error.into()),
    };
    let agrees = hold.end.agrees(&known.status, known.order_id.as_deref());
    Ok((!agrees).then(|| {
        let Hold { reservation, buyer, end } = hold;
        format!("hold {reservation} of {buyer} is {}, but its client saw {end:?}", known.status)
    }))
}

/// Checks that no acknowledged order is missing, no buyer exceeds the limit and, with `sold_out`, there is
/// one order per unit.
fn check_orders(sale: &Sale, orders: &[Order], holds: &[Hold], sold_out: bool) -> Vec<String> {
    let mut violations = Vec::new();
    if sold_out && orders.len() as u64 != sale.stock {
        violations.push(format!("{} orders for {} units", orders.len(), sale.stock));
    }
    let mut by_buyer: BTreeMap<&str, u64> = BTreeMap::new();
    for order in orders {
        *by_buyer.entry(&order.buyer_id).or_default() += order.quantity;
    }
    violations.extend(
        by_buyer
            .into_iter()
            .filter(|(_, units)| *units > sale.per_buyer)
            .map(|(buyer, units)| format!("{buyer} bought {units} units")),
    );
    let listed: BTreeSet<&str> = orders.iter().map(|order| order.id.as_str()).collect();
    let told = holds.iter().filter_map(|hold| match &hold.end {
        End::Paid { order } => Some(order.as_str()),
        _ => None,
    });
    let missing = told.filter(|order| !listed.contains(order));
    violations.extend(missing.map(|order| format!("acknowledged order {order} is missing from the list")));
    violations
}
