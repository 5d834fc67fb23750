//! Runs `flashsale demo`: starts a local cluster, sells a product to simulated buyers and verifies the
//! result.

use std::fmt;
use std::sync::Arc;

use cli::admin_client::ApiRequest;
use cli::output;
use cli::up::{ClusterDir, ClusterPorts, DEFAULT_NODE_COUNT, LocalCluster, LocalClusterOptions};
use platform::signals::ShutdownSignals;
use serde::Serialize;
use serde_json::json;

use super::fairness::{self, FairnessReport};
use super::sale_plan::DemoPlan;
use super::watch_prompts::WatchPrompts;
use super::{Args, Error, arrivals, leader_kill, provider_ledger, queue_or_draw};
use crate::loadgen::{
    self, ClientStats, LeaderOutageTracker, LoadConfig, LoadProgress, LoadReport, NodeToVerify,
    RunConditions, SalesTotals,
};

#[derive(Serialize)]
struct DemoReport<'a> {
    #[serde(flatten)]
    load: &'a LoadReport,
    /// The check of who got the units, if the sale used a waiting room or a draw.
    #[serde(skip_serializing_if = "Option::is_none")]
    access: Option<&'a FairnessReport>,
    /// The build that the figures come from: `dev` or `release`.
    build: &'static str,
}

impl fmt::Display for DemoReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.load)?;
        self.access.map_or(Ok(()), |access| write!(f, "\n{access}"))?;
        write!(f, "\nbuild      {}", self.build)?;
        if cfg!(debug_assertions) {
            write!(f, ", barely optimized; for real speeds, run `cargo run --release -- demo`")?;
        }
        Ok(())
    }
}

/// Runs the demo in a temporary directory, which is kept on failure.
pub async fn run(args: &Args) -> Result<(), Error> {
    let plan = DemoPlan::from_args(args)?;
    let mut signals = ShutdownSignals::install()?;
    if let Err(error) = platform::current().raise_open_file_limit() {
        tracing::warn!(%error, "buyers may fail to connect; raise the open file limit with `ulimit -n`");
    }

    let temp_dir = tempfile::Builder::new().prefix("flashsale-demo-").tempdir();
    let temp_dir = temp_dir.map_err(|source| Error::TemporaryDirectory { source })?;
    output::print_note(format_args!(
        "{} units, {} buyers, --seed {}",
        plan.stock, plan.buyer_count, plan.seed
    ));
    let ports = ClusterPorts::pick_free(DEFAULT_NODE_COUNT)?;
    let cluster_dir = ClusterDir::open(temp_dir.path(), false)?;
    let options = LocalClusterOptions::default();
    let mut cluster =
        LocalCluster::start(cluster_dir, ports, plan.payment_simulator_options()?, &options).await?;

    let mut prompts = plan.watch_pace.map(WatchPrompts::new);
    let result = tokio::select! {
        result = sell_and_verify(&plan, &mut cluster, prompts.as_mut(), args.json) => result,
        () = signals.recv() => Err(Error::Interrupted),
    };
    if let (Some(prompts), Ok(_)) = (&mut prompts, &result) {
        tokio::select! {
            () = prompts.wait_before_shutdown() => {}
            () = signals.recv() => {}
        }
    }

    tokio::select! {
        _killed = cluster.stop() => {}
        () = signals.recv() => {}
    }

    match result {
        Ok(violations) if violations.is_empty() => Ok(()),
        Ok(violations) => {
            Err(Error::VerificationFailed { reasons: violations.join("; "), data_dir: temp_dir.keep() })
        }
        Err(Error::Interrupted) => Err(Error::Interrupted),
        Err(error) => Err(Error::Aborted { source: Box::new(error), data_dir: temp_dir.keep() }),
    }
}

/// Runs and verifies the sale, and prints a report. Returns a description of each check that failed.
async fn sell_and_verify(
    plan: &DemoPlan,
    cluster: &mut LocalCluster,
    prompts: Option<&mut WatchPrompts>,
    as_json: bool,
) -> Result<Vec<String>, Error> {
    cluster.wait_ready().await?;
    create_product(plan, cluster).await?;
    if plan.arrivals_per_sec.is_some() {
        // A schedule does not slow down for the nodes' start-up work, so its latencies would measure that work.
        cluster.wait_for_log_allocation().await;
    }

    let console_node = match prompts {
        Some(prompts) => Some(prompts.print_link_and_wait(cluster).await?),
        None => None,
    };
    if let Some(mode) = plan.access_mode {
        queue_or_draw::set_access_mode(plan, mode, &cluster.api_client()?).await?;
    }

    let outage_tracker = Arc::default();
    let (stats, killed_node) = run_sale(plan, cluster, &outage_tracker, console_node).await?;
    loadgen::warn_if_behind_schedule(&stats);

    let ledger_check =
        provider_ledger::verify_ledger(&cluster.payment_simulator, &cluster.api_client()?).await?;
    cluster.wait_ready().await?;
    let workload = plan.workload();
    let verification = loadgen::verify_nodes(&workload, &nodes_to_verify(cluster)?, &stats, true).await?;
    let unreachable_errors = verification.unreachable_errors.clone();
    let verification =
        verification.with_violations(&ledger_check.violations).with_violations(&unreachable_errors);

    let sold = loadgen::fetch_stock(&cluster.api_client()?, DemoPlan::PRODUCT_ID).await?.sold;
    let totals = SalesTotals {
        sold,
        oversold: verification.orders.max(sold).saturating_sub(workload.initial_stock),
        captured: ledger_check.captured_payment_count,
        refunded: ledger_check.successful_refund_count,
    };
    let conditions = RunConditions {
        buyer_count: plan.buyer_count.into(),
        provider_fault_count: Some(ledger_check.injected_fault_count),
        killed_node,
    };
    let report = LoadReport::new(&workload, conditions, &stats, &outage_tracker, totals, verification);
    let fairness = match plan.access_mode {
        Some(mode) => Some(fairness::verify(mode, cluster, &stats).await?),
        None => None,
    };
    let build = if cfg!(debug_assertions) { "dev" } else { "release" };
    output::print_report(&DemoReport { load: &report, access: fairness.as_ref(), build }, as_json);

    let mut violations = report.violations();
    violations.extend(fairness.into_iter().flat_map(|fairness| fairness.violations));
    if sold != workload.initial_stock {
        violations.push(format!("{sold} of {} units were sold", workload.initial_stock));
    }
    if plan.kills_leader && killed_node.is_none() {
        violations.push("no leader was killed".to_owned());
    }
    if plan.kills_leader && !report.has_grants_around_kill() {
        violations.push("holds were not granted both before and after the kill".to_owned());
    }
    Ok(violations)
}

fn nodes_to_verify(cluster: &LocalCluster) -> Result<Vec<NodeToVerify>, Error> {
    let nodes = cluster.nodes.iter();
    let nodes = nodes.map(|node| {
        Ok(NodeToVerify { name: format!("node {}", node.id), api: Arc::new(cluster.api_client_for(node)?) })
    });
    nodes.collect()
}

async fn create_product(plan: &DemoPlan, cluster: &LocalCluster) -> Result<(), Error> {
    let product = json!({
        "name": "A sneaker that everyone wants",
        "price": {"amount": DemoPlan::PRICE, "currency": DemoPlan::CURRENCY},
        "stock": plan.stock,
        "hold_seconds": plan.hold_duration().as_secs(),
        "payment": "provider",
        "waitlist": plan.access_mode.is_some(),
    });
    cluster
        .api_client()?
        .call(ApiRequest::put(format!("/v1/products/{}", DemoPlan::PRODUCT_ID), product))
        .await?;
    Ok(())
}

/// Runs the load generator on its own thread. Meanwhile, this thread draws the progress bar and, if `plan`
/// says so, kills a Raft leader. Returns the buyers' statistics and the killed node's id.
async fn run_sale(
    plan: &DemoPlan,
    cluster: &mut LocalCluster,
    outage_tracker: &Arc<LeaderOutageTracker>,
    console_node: Option<u64>,
) -> Result<(ClientStats, Option<u64>), Error> {
    let progress = Arc::new(LoadProgress::default());
    let nodes = cluster.nodes.iter().map(|node| node.http_address.into()).collect();
    let config = LoadConfig {
        workload: plan.workload(),
        nodes,
        progress: Arc::clone(&progress),
        outage_tracker: Arc::clone(outage_tracker),
    };
    let owned_plan = *plan;
    let api = cluster.api_client()?;
    let stats_future =
        loadgen::spawn_load_generator(config, async move |generator| match owned_plan.access_mode {
            Some(mode) => queue_or_draw::run_buyers(owned_plan, mode, &api, generator).await,
            None => arrivals::run_buyers(owned_plan, generator).await,
        })?;

    let sale = async {
        let (stats, killed_node) = tokio::join!(
            stats_future,
            leader_kill::kill_and_restart(plan, cluster, &progress, outage_tracker, console_node)
        );
        Ok((stats?, killed_node?))
    };
    tokio::select! {
        result = sale => result,
        never = loadgen::show_progress(plan.buyer_count.into(), &progress, outage_tracker) => match never {},
    }
}
