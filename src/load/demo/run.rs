//! Runs `flashsale demo`: starts a local cluster, sells a product to simulated buyers and verifies the
//! result.

use std::fmt;
use std::sync::Arc;

use api_model::request::{PriceBody, ProductBody};
use cli::admin_client::{ApiClient, ApiRequest};
use cli::cluster_watch::check_leaders;
use cli::output;
use cli::up::{ClusterDir, ClusterPorts, DEFAULT_NODE_COUNT, Fault, LocalCluster, LocalClusterOptions};
use futures_util::future::join;
use platform::signals::ShutdownSignals;
use serde::Serialize;

use super::fairness::{self, FairnessReport};
use super::faults::{self, FaultRunner, Step};
use super::sale_plan::DemoPlan;
use super::watch_prompts::WatchPrompts;
use super::{Args, Error, arrivals, leader_kill, provider_ledger, queue_or_draw};
use crate::loadgen::{
    self, BuyerRation, BuyerTokens, ClientStats, Evidence, Findings, Guarantee, JwtSigner,
    LeaderOutageTracker, LoadConfig, LoadProgress, LoadReport, NodeToVerify, RunConditions, SalesTotals,
    TimelineRecorder, Verdict, Workload,
};

const JWT_KEY_FILE: &str = "jwks.json";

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
    let steps = faults::plan_steps(&args.faults, plan.seed)?;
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
    let buyer_tokens = if args.jwt { Some(issue_tokens(&plan, &cluster_dir).await?) } else { None };
    let workload = Workload { buyer_tokens, ..plan.workload() };

    let options = LocalClusterOptions {
        jwt_key_file: args.jwt.then_some(JWT_KEY_FILE),
        has_relay: count_faults(&steps, Fault::Isolate) > 0,
        heals_repeatedly: count_faults(&steps, Fault::Wipe) > 1,
        ..LocalClusterOptions::default()
    };
    let mut cluster =
        LocalCluster::start(cluster_dir, ports, plan.payment_simulator_options()?, &options).await?;

    let mut prompts = plan.watch_pace.map(WatchPrompts::new);
    let result = tokio::select! {
        result = sell_and_verify(&plan, workload, &steps, &mut cluster, prompts.as_mut(), args.json) => result,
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

/// Writes the public key for the nodes, and signs all tokens. Signing during the sale would take the nodes' CPU time.
async fn issue_tokens(plan: &DemoPlan, cluster_dir: &ClusterDir) -> Result<Arc<BuyerTokens>, Error> {
    let signer = JwtSigner::generate();
    cluster_dir.write(JWT_KEY_FILE, &signer.key_set())?;

    output::print_note(format_args!("signing a JWT for each buyer"));
    let buyer_count = plan.buyer_count as usize;
    let signing = tokio::task::spawn_blocking(move || signer.sign_all(DemoPlan::BUYER_PREFIX, buyer_count));
    Ok(signing.await.expect("signing does not panic").into())
}

fn count_faults(steps: &[Step], fault: Fault) -> u64 {
    steps.iter().filter(|step| step.fault == fault).count() as u64
}

/// Runs and verifies the sale, and prints a report. Returns a description of each check that failed.
async fn sell_and_verify(
    plan: &DemoPlan,
    workload: Workload,
    steps: &[Step],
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

    let sale = run_sale(plan, workload, steps, cluster, console_node).await?;
    loadgen::warn_if_behind_schedule(&sale.stats);
    verify_and_report(plan, steps, cluster, sale, as_json).await
}

async fn verify_and_report(
    plan: &DemoPlan,
    steps: &[Step],
    cluster: &mut LocalCluster,
    sale: Sale,
    as_json: bool,
) -> Result<Vec<String>, Error> {
    let ledger = provider_ledger::verify_ledger(&cluster.payment_simulator, &cluster.api_client()?).await?;
    cluster.wait_ready().await?;
    let workload = plan.workload();
    let stock = workload.initial_stock;
    let mut audit = loadgen::verify_nodes(&workload, &nodes_to_verify(cluster)?, &sale.stats, true).await?;
    for violation in &ledger.violations {
        audit.add_violation(Guarantee::Charges, violation.clone());
    }
    for error in audit.unreachable_errors.clone() {
        audit.add_violation(Guarantee::Replicas, error);
    }

    let sold = loadgen::fetch_stock(&cluster.api_client()?, DemoPlan::PRODUCT_ID).await?.sold;
    let totals = SalesTotals {
        sold,
        oversold: audit.orders.max(sold).saturating_sub(stock),
        captured: ledger.captured_payment_count,
        refunded: ledger.successful_refund_count,
    };
    let fairness = match plan.access_mode {
        Some(mode) => Some(fairness::verify(mode, cluster, &sale.stats).await?),
        None => None,
    };

    let mut others = Vec::new();
    if let Some(fairness) = &fairness {
        let text = "only admitted buyers, winners and the waitlist got units".to_owned();
        others.push((Guarantee::FairAccess, Evidence::new(text, fairness.violations.clone())));
    }
    others.extend(sale.recovery.map(|evidence| (Guarantee::Recovery, evidence)));
    let charges = Evidence::new(ledger.describe(audit.orders), Vec::new());
    let stats = &sale.stats;
    let verdict = Verdict::new(Findings {
        stock,
        must_sell_out: true,
        is_product_hidden: false,
        totals,
        stats,
        audit: &audit,
        charges,
        others,
    });

    let conditions = RunConditions {
        buyer_count: plan.buyer_count.into(),
        provider_fault_count: Some(ledger.injected_fault_count),
        leader_kill_count: u64::from(sale.killed_node.is_some())
            + count_faults(steps, Fault::Kill)
            + count_faults(steps, Fault::Wipe),
        killed_node: sale.killed_node,
    };
    let load = LoadReport::new(&workload, conditions, stats, &sale.outage_tracker, totals, audit);
    let build = if cfg!(debug_assertions) { "dev" } else { "release" };
    let timeline = sale.timeline.finish(stats, sold == stock);
    verdict.print(&DemoReport { load: &load, access: fairness.as_ref(), build }, &timeline, as_json);
    Ok(verdict.violations())
}

fn evidence_of_kill(killed_node: Option<u64>, stats: &ClientStats) -> Evidence {
    if killed_node.is_none() {
        return Evidence::not_checked("the demo found no selling leader to kill".to_owned());
    }

    // Buyers and units were held back for this, so only the cluster can be the cause.
    let (before, after) = stats.grants_around_kill();
    let violations = Vec::from_iter((after == 0).then(|| "no hold was granted after the kill".to_owned()));
    Evidence::new(format!("{before} holds were granted before the kill, and {after} after it"), violations)
}

fn nodes_to_verify(cluster: &LocalCluster) -> Result<Vec<NodeToVerify>, Error> {
    let nodes = cluster.nodes.iter();
    let nodes = nodes.map(|node| {
        Ok(NodeToVerify { name: format!("node {}", node.id), api: Arc::new(cluster.api_client_for(node)?) })
    });
    nodes.collect()
}

async fn create_product(plan: &DemoPlan, cluster: &LocalCluster) -> Result<(), Error> {
    let product = ProductBody {
        name: Some("A sneaker that everyone wants".to_owned()),
        price: Some(PriceBody::new(DemoPlan::PRICE, DemoPlan::CURRENCY)),
        stock: Some(plan.stock.into()),
        hold_seconds: Some(plan.hold_duration().as_secs()),
        waitlist: Some(Some(plan.access_mode.is_some())),
        ..ProductBody::default()
    };
    cluster
        .api_client()?
        .call(ApiRequest::put(format!("/v1/products/{}", DemoPlan::PRODUCT_ID), product))
        .await?;
    Ok(())
}

/// What was seen while the sale ran.
struct Sale {
    stats: ClientStats,
    outage_tracker: Arc<LeaderOutageTracker>,
    timeline: TimelineRecorder,
    /// The node of the single kill, without `--faults`.
    killed_node: Option<u64>,
    /// `None` for a sale without faults.
    recovery: Option<Evidence>,
}

/// Runs the load generator on its own thread. Meanwhile, this thread draws the progress bar, follows the cluster's
/// status, and causes the faults.
async fn run_sale(
    plan: &DemoPlan,
    workload: Workload,
    steps: &[Step],
    cluster: &mut LocalCluster,
    spared_node: Option<u64>,
) -> Result<Sale, Error> {
    // The first leader must be known before the kill.
    let watch = cluster.watch()?;
    drop(watch.clone().wait_for(leader_kill::WAIT_TIMEOUT, check_leaders).await);

    let progress = Arc::new(LoadProgress::default());
    let outage_tracker = Arc::new(LeaderOutageTracker::default());
    let ration = Arc::new(BuyerRation::default());
    if plan.kills_leader {
        ration.raise(leader_kill::buyers_before_kill(plan));
    } else if steps.is_empty() {
        ration.lifted.cancel();
    }
    let config = LoadConfig {
        workload,
        nodes: cluster.nodes.iter().map(|node| node.http_address.into()).collect(),
        progress: Arc::clone(&progress),
        outage_tracker: Arc::clone(&outage_tracker),
    };
    let buyers = spawn_buyers(*plan, config, Arc::clone(&ration), cluster.api_client()?)?;

    let timeline = TimelineRecorder::new(DemoPlan::PRODUCT_ID, false);
    let bar = loadgen::progress_bar(plan.buyer_count.into());
    let mut killed_node = None;
    let mut recovery = None;
    let faults = async {
        if plan.kills_leader {
            killed_node = leader_kill::kill_and_restart(
                plan,
                cluster,
                &progress,
                &ration,
                &outage_tracker,
                &timeline,
                spared_node,
            )
            .await?;
        } else if !steps.is_empty() {
            let runner = FaultRunner {
                plan,
                cluster,
                watch: watch.clone(),
                progress: &progress,
                ration: &ration,
                timeline: &timeline,
                bar: &bar,
            };
            recovery = Some(runner.run(steps).await?);
        }
        Ok::<_, Error>(())
    };

    let (stats, faults) = tokio::select! {
        results = timeline.follow(watch.clone(), Box::pin(join(buyers, faults))) => results,
        never = loadgen::show_progress(bar.clone(), &progress, &outage_tracker) => match never {},
    };
    faults?;
    let stats = stats?;
    if plan.kills_leader {
        recovery = Some(evidence_of_kill(killed_node, &stats));
    }
    Ok(Sale { stats, outage_tracker, timeline, killed_node, recovery })
}

fn spawn_buyers(
    plan: DemoPlan,
    config: LoadConfig,
    ration: Arc<BuyerRation>,
    api: ApiClient,
) -> Result<impl Future<Output = Result<ClientStats, loadgen::Error>>, loadgen::Error> {
    loadgen::spawn_load_generator(config, async move |generator| match plan.access_mode {
        Some(mode) => queue_or_draw::run_buyers(plan, mode, &api, &ration, generator).await,
        None => arrivals::run_buyers(plan, &ration, generator).await,
    })
}
