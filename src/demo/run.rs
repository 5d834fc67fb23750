//! The steps of a demo run.

use std::sync::Arc;

use serde_json::json;

use super::plan::Plan;
use super::{Error, arrivals, killer, ledger};
use crate::client::{Call, Endpoint};
use crate::crowd::{self, Books, Invitation, Money, Node, Outage, Progress, Report, Setting};
use crate::output;
use crate::up::{DEFAULT_NODES, Directory, Local, Ports, Signals, Wishes};

/// Runs the demo in a temporary directory, which is kept on failure.
pub(super) async fn run(plan: Plan, json: bool) -> Result<(), Error> {
    let mut signals = Signals::catch()?;
    let home = tempfile::Builder::new().prefix("flashsale-demo-").tempdir();
    let home = home.map_err(|source| Error::TemporaryDirectory { source })?;
    output::note(format_args!("{} units, {} buyers, --seed {}", plan.stock, plan.buyers, plan.seed));
    let ports = Ports::any(DEFAULT_NODES)?;
    let mut cluster =
        Local::start(Directory::open(home.path(), false)?, ports, plan.terms()?, &Wishes::default()).await?;
    let told = tokio::select! {
        told = tell_true(&plan, &mut cluster, json) => told,
        () = signals.caught() => Err(Error::Interrupted),
    };
    tokio::select! {
        _killed = cluster.stop() => {}
        () = signals.caught() => {}
    }
    match told {
        Ok(broken) if broken.is_empty() => Ok(()),
        Ok(broken) => Err(Error::Untrue { reasons: broken.join("; "), kept: home.keep() }),
        Err(Error::Interrupted) => Err(Error::Interrupted),
        Err(error) => Err(Error::Broken { source: Box::new(error), kept: home.keep() }),
    }
}

/// Runs and verifies the sale, prints the report, and returns the violations.
async fn tell_true(plan: &Plan, cluster: &mut Local, json: bool) -> Result<Vec<String>, Error> {
    cluster.ready().await?;
    open_sale(plan, cluster).await?;
    let outage = Arc::new(Outage::default());
    let (books, killed) = sell(plan, cluster, &outage).await?;
    let ledger = ledger::reckon(cluster.provider.simulator(), &cluster.api()?).await?;
    cluster.ready().await?;
    let sale = plan.sale();
    let reckoning = crowd::reckon(&sale, &nodes(cluster)?, &books, true).await?;
    let unheard = reckoning.unheard.clone();
    let reckoning = reckoning.with(&ledger.violations).with(&unheard);
    let sold = crowd::stock(&cluster.api()?, Plan::PRODUCT).await?.sold;
    let money = Money {
        sold,
        oversold: reckoning.orders().max(sold).saturating_sub(sale.stock),
        captured: ledger.captured,
        refunded: ledger.refunded,
    };
    let setting =
        Setting { buyers: plan.buyers.into(), provider_faults: Some(ledger.faults), killed_node: killed };
    let report = Report::new(&sale, setting, &books, &outage, money, reckoning);
    if json {
        output::json(&report)
    } else {
        output::line(&report)
    };
    let mut broken = report.broken_promises();
    if sold != sale.stock {
        broken.push(format!("{sold} of {} units were sold", sale.stock));
    }
    if plan.kill && killed.is_none() {
        broken.push("no leader was killed".to_owned());
    }
    if plan.kill && !report.goes_on_after_the_kill() {
        broken.push("holds were not granted both before and after the kill".to_owned());
    }
    Ok(broken)
}

fn nodes(cluster: &Local) -> Result<Vec<Node>, Error> {
    let nodes = cluster.nodes.iter();
    let nodes = nodes
        .map(|node| Ok(Node { name: format!("node {}", node.id), api: Arc::new(cluster.api_at(node)?) }));
    nodes.collect()
}

async fn open_sale(plan: &Plan, cluster: &Local) -> Result<(), Error> {
    let product = json!({
        "name": "A sneaker that everyone wants",
        "price": {"amount": Plan::PRICE, "currency": Plan::CURRENCY},
        "stock": plan.stock,
        "hold_seconds": Plan::HOLD.as_secs(),
        "payment": "provider",
    });
    cluster.api()?.call(Call::put(format!("/v1/products/{}", Plan::PRODUCT), product)).await?;
    Ok(())
}

/// Runs the load generator on its own thread, and the leader kill and progress bar on this one.
async fn sell(plan: &Plan, cluster: &mut Local, outage: &Arc<Outage>) -> Result<(Books, Option<u64>), Error> {
    let progress = Arc::new(Progress::default());
    let nodes: Vec<Endpoint> = cluster.nodes.iter().map(|node| node.http.into()).collect();
    let invitation =
        Invitation { sale: plan.sale(), nodes, progress: Arc::clone(&progress), outage: Arc::clone(outage) };
    let plan_of_crowd = *plan;
    let books = crowd::send_in(invitation, async move |crowd| arrivals::let_in(plan_of_crowd, crowd).await)?;
    let sale = async {
        let strike = async {
            if plan.kill { killer::strike(plan, cluster, &progress, outage).await } else { Ok(None) }
        };
        let (books, killed) = tokio::join!(books, strike);
        Ok((books?, killed?))
    };
    tokio::select! {
        sold = sale => sold,
        never = crowd::show(plan.buyers.into(), &progress, outage) => match never {},
    }
}
