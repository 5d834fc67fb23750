//! `flashsale rehearse` load-tests a product on a running cluster, verifies the outcome and prints a report.

use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use api_model::{ProductJson, SinkList, SinkType};
use cli::admin_client::{self, ApiClient, ApiRequest, ConnectionArgs, Ledger};
use cli::cluster_watch::ClusterWatch;
use cli::output;
use engine::{PaymentMode, ProductStatus};
use platform::signals::ShutdownSignals;
use tokio_util::sync::CancellationToken;

use super::Error;
use super::browsers::{self, BrowserArgs};
use super::product_copy::ProductCopy;
use super::report::{Rehearsal, verify_and_report};
use crate::loadgen::{
    self, ArrivalSchedule, BatchArgs, BuyerBehavior, JwtSigner, LeaderOutageTracker, LoadConfig,
    LoadGenerator, LoadProgress, TimelineRecorder, Workload,
};

/// Maximum reservation requests in flight. Each needs a connection, so this stays well below the common limit
/// of 1,024 open files.
const CONCURRENT_REQUESTS_MAX: usize = 500;

/// Load-tests a product on a running cluster and prints a report.
///
/// Attempts are sent at a fixed rate, without waiting for earlier responses, and latency is measured from
/// each attempt's scheduled time. Attempts refused as overloaded or rate_limited are not retried. Without
/// --pay, holds are kept until all buyers have arrived and then cancelled, which restores the stock. With
/// --pay, units are sold using the payment provider's test cards, which need test keys: use --copy, or a
/// product created for the test.
///
/// Buyer ids have the form rehearsal-NUMBER-NUMBER. FLASHSALE_TOKEN is used for the final audit, and as the
/// service token if `auth.buyers = "service"`.
///
/// You can break nodes while the test runs; pass the --url of each node. The report ends with a timeline of the
/// faults and leaders, the evidence for each guarantee, and PASS or FAIL.
///
/// Ctrl-C stops the test early and prints the report. Exits with status 0 only after PASS.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The product's id.
    #[arg(long, value_name = "ID")]
    product: String,
    /// Test a temporary copy of the product that is on sale at once, even if the product's own sale has not
    /// started. The copy is archived afterwards. The product itself is only read. Requires an admin token.
    #[arg(long)]
    copy: bool,
    /// The number of distinct buyers, reused in rotation [default: one per attempt].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    buyers: Option<u64>,
    /// Attempts per second, up to 100000, or 1000000 with --batch or --http2.
    #[arg(
        long,
        value_name = "R",
        default_value_t = 1_000,
        allow_negative_numbers = true,
        value_parser = loadgen::parse_rate
    )]
    rate: u32,
    /// Test duration: seconds, or a duration such as 10m, up to 1h.
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = parse_duration)]
    duration: u64,
    #[command(flatten)]
    batch: BatchArgs,
    /// Send single attempts over a few multiplexed HTTP/2 connections, as a load balancer does.
    #[arg(long, conflicts_with_all = ["batch", "browsers"])]
    http2: bool,
    #[command(flatten)]
    page: BrowserArgs,
    /// Pay for granted holds.
    #[arg(long)]
    pub(super) pay: bool,
    /// The cluster's configuration file. With it, the verdict checks the charges in the provider's own ledger,
    /// as `flashsale reconcile` does.
    #[arg(long, value_name = "FILE", requires = "pay")]
    pub(super) config: Option<PathBuf>,
    /// Run although the cluster has PostgreSQL or Kafka sinks, which then receive the test's events.
    #[arg(long)]
    allow_sinks: bool,
    /// URL for buyer traffic, if a node has a separate `admin` listener; --url is still used for the product,
    /// orders and audit. Repeat the flag, or separate URLs with commas or spaces.
    #[arg(long = "buyers-url", value_name = "URL")]
    buyers_urls: Vec<String>,
    #[command(flatten)]
    pub(super) connection: ConnectionArgs,
}

fn parse_duration(text: &str) -> Result<u64, String> {
    match catalog::time::parse_seconds(text).map_err(|error| error.to_string())? {
        seconds @ 1..=3_600 => Ok(seconds),
        _ => Err("must be from 1s to 1h".to_owned()),
    }
}

/// Runs the load test, prints the report, and fails if verification finds violations.
pub async fn run(args: &Args) -> Result<(), Error> {
    args.batch.check_rate(args.rate, args.http2)?;
    let crowd = args.page.browsers.map(|count| Ok::<_, Error>((count, args.page.signer()?))).transpose()?;
    let mut signals = ShutdownSignals::install()?;
    let api = args.connection.api_client()?;

    buyer_api(args)?;
    if let Some(path) = &args.config {
        Ledger::open(path)?;
    }
    if !args.allow_sinks {
        tokio::select! {
            checked = check_no_sinks(&api) => checked?,
            () = signals.recv() => return Err(Error::Interrupted),
        }
    }
    warn_if_queue_or_draw(&api, args).await;

    if !args.copy && crowd.is_none() {
        return run_load_test(args, &args.product, &api, &mut signals).await;
    }

    let copy = tokio::select! {
        copy = ProductCopy::prepare(&api, &args.product, Duration::from_secs(args.duration), args.pay) => copy?,
        () = signals.recv() => return Err(Error::Interrupted),
    };
    // Let `create` finish even if a signal arrives. An abandoned request could still create the copy after
    // the request below has tried to archive it, and the copy would stay on sale.
    let result = match copy.create(&api).await {
        Ok(()) => match crowd {
            Some(crowd) => run_browsers(args, crowd, &copy, &api, &mut signals).await,
            None => run_load_test(args, &copy.id, &api, &mut signals).await,
        },
        Err(refused @ admin_client::Error::Refused { status: 400..500, .. }) => return Err(refused.into()),
        Err(error) => Err(error.into()),
    };

    let archived = tokio::select! {
        archived = copy.archive(&api) => archived.map_err(Error::from),
        () = signals.recv() => Err(Error::Interrupted),
    };
    let Err(reason) = archived else { return result };
    if let Err(error) = result {
        output::print_note(error);
    }
    Err(Error::ProductCopyNotArchived { id: copy.id, reason: reason.to_string() })
}

/// Prints a note if the product is sold through a waiting queue or a draw, because the test's buyers join
/// neither. Prints nothing if the cluster cannot say how the product is sold.
async fn warn_if_queue_or_draw(api: &ApiClient, args: &Args) {
    let id = &args.product;
    let Ok(product) = id.parse::<engine::ProductId>() else { return };
    let response_future = api.call(ApiRequest::get(format!("/v1/groups/{}/access", product.group())));
    let Ok(Ok(reply)) = tokio::time::timeout(Duration::from_secs(2), response_future).await else { return };
    let access: serde_json::Value = reply.json().unwrap_or_default();
    let Some(mode @ ("queue" | "draw")) = access["mode"].as_str() else { return };

    if args.page.browsers.is_some() && mode == "queue" {
        return;
    }
    if args.copy || args.page.browsers.is_some() {
        output::print_note(format_args!(
            "{id} is in {mode} mode, but its copy is in open mode: the {mode} is not tested"
        ));
    } else {
        output::print_note(format_args!(
            "{id} is in {mode} mode, so attempts will be refused with `not_admitted`; add --copy to test a copy \
             in open mode"
        ));
    }
}

/// Fails if the cluster has sinks, because the test's holds and orders would stay there permanently.
async fn check_no_sinks(api: &ApiClient) -> Result<(), Error> {
    let SinkList { sinks } = api.call(ApiRequest::get("/v1/sinks")).await?.json()?;
    let names: Vec<_> = sinks
        .into_iter()
        .filter(|sink| sink.kind != SinkType::Webhook && sink.kind != SinkType::Mail)
        .map(|sink| sink.name)
        .collect();
    if names.is_empty() { Ok(()) } else { Err(Error::HasSinks { names: names.join(", ") }) }
}

fn buyer_api(args: &Args) -> Result<ApiClient, Error> {
    if args.buyers_urls.is_empty() {
        return Ok(args.connection.api_client()?);
    }
    args.connection.api_client_for(&args.buyers_urls).map_err(|error| match error {
        admin_client::Error::InvalidUrl { url, reason } => Error::InvalidBuyersUrl { url, reason },
        other => other.into(),
    })
}

async fn run_browsers(
    args: &Args,
    crowd: (u64, Option<JwtSigner>),
    copy: &ProductCopy,
    api: &ApiClient,
    signals: &mut ShutdownSignals,
) -> Result<(), Error> {
    let buyer_api = buyer_api(args)?;
    let countdown = Duration::from_secs(args.duration);
    let prepare = async {
        let workload = prepare_workload(args, &copy.id, api, &buyer_api).await?;
        let opens_at = Instant::now() + countdown;
        let has_queue = copy.schedule(api, &args.product, SystemTime::now() + countdown).await?;
        Ok::<_, Error>((workload, browsers::plan(crowd, &copy.id, (opens_at, has_queue), &buyer_api).await?))
    };
    let (workload, plan) = tokio::select! {
        prepared = prepare => prepared?,
        () = signals.recv() => return Err(Error::Interrupted),
    };

    let count = plan.count;
    let stop = plan.stop.clone();
    let stock = workload.initial_stock;
    output::print_note(format_args!(
        "{stock} units of {}, for {count} browsers in {} s",
        copy.id, args.duration
    ));
    let run = async move |generator: &Rc<LoadGenerator>| plan.run(generator).await;
    let rehearsal = generate_load_with_progress(args, workload, (count, stop), run, signals).await?;
    if let Some(browsers) = &rehearsal.stats.browsers {
        browsers.print_warnings();
    }

    tokio::select! {
        result = verify_and_report(args, rehearsal, count) => result,
        () = signals.recv() => Err(Error::Interrupted),
    }
}

async fn run_load_test(
    args: &Args,
    product: &str,
    api: &ApiClient,
    signals: &mut ShutdownSignals,
) -> Result<(), Error> {
    let buyer_api = buyer_api(args)?;
    let workload = tokio::select! {
        workload = prepare_workload(args, product, api, &buyer_api) => workload?,
        () = signals.recv() => return Err(Error::Interrupted),
    };

    let attempt_count = u64::from(args.rate) * args.duration;
    let buyer_count = args.buyers.unwrap_or(attempt_count).min(attempt_count);
    let schedule = ArrivalSchedule {
        attempts_per_sec: args.rate.into(),
        attempt_count,
        buyer_numbers: 0..buyer_count,
        stop: CancellationToken::new(),
    };

    output::print_note(format_args!(
        "{} units of {}, {} attempts per second for {} s by {buyer_count} buyers",
        workload.initial_stock, workload.product, args.rate, args.duration
    ));
    let stop = schedule.stop.clone();
    let run = async move |generator: &Rc<LoadGenerator>| schedule.run_to_completion(generator).await;
    let rehearsal = generate_load_with_progress(args, workload, (attempt_count, stop), run, signals).await?;

    tokio::select! {
        result = verify_and_report(args, rehearsal, buyer_count) => result,
        () = signals.recv() => Err(Error::Interrupted),
    }
}

/// Checks the product and credentials up front, so that a mistake fails once instead of on every reservation
/// request.
async fn prepare_workload(
    args: &Args,
    id: &str,
    api: &ApiClient,
    buyer_api: &ApiClient,
) -> Result<Workload, Error> {
    let product: ProductJson = api.call(ApiRequest::get(admin_client::product_path(id, ""))).await?.json()?;
    if product.payment == PaymentMode::None {
        return Err(Error::NoPaymentStep { product: product.id });
    }
    if args.pay && product.payment != PaymentMode::Provider {
        return Err(Error::NotPayable { product: product.id, payment_mode: product.payment.to_string() });
    }
    if product.requires_code {
        output::print_note(format_args!(
            "{id} requires a code, so attempts will be refused with `not_found`; add --copy to test a copy that \
             needs none"
        ));
    } else if matches!(
        product.status.known(),
        Some(ProductStatus::Scheduled | ProductStatus::Draft | ProductStatus::Paused | ProductStatus::Closed)
    ) {
        output::print_note(format_args!(
            "{id} is {}, so attempts will be refused; add --copy to test an open copy of it",
            product.status
        ));
    }

    let workload = build_workload(args, &product)?;
    // Fail now if the token lacks the role that the audit after the test needs.
    api.call(ApiRequest::get("/v1/cluster")).await?;
    let buyer = format!("{}-0", workload.buyer_prefix);
    match buyer_api.call(ApiRequest::get("/v1/payment-config").header("Buyer-Id", buyer)).await {
        // A 404 means that the buyer was authenticated, but no provider is configured.
        Ok(_) | Err(admin_client::Error::Refused { status: 404, .. }) => {}
        Err(admin_client::Error::NoResponse { reasons }) if !args.buyers_urls.is_empty() => {
            return Err(Error::NoReachableBuyerListener { reasons });
        }
        Err(error) => return Err(error.into()),
    }

    if workload.batch_size_max.is_some() {
        loadgen::check_batch_route(&workload, &buyer_api.endpoints().await?).await?;
    }
    if workload.uses_http2 {
        loadgen::check_http2(&buyer_api.endpoints().await?).await?;
    }
    Ok(workload)
}

fn build_workload(args: &Args, product: &ProductJson) -> Result<Workload, Error> {
    // Nine digits keep the buyer ids readable.
    let seed = RandomState::new().hash_one(&args.product) % 1_000_000_000;
    Ok(Workload {
        product: product.id.clone(),
        is_product_hidden: product.requires_code || product.draft,
        initial_stock: product.current_stock.available,
        hold_duration: Duration::from_secs(product.hold_seconds),
        think_time_max: loadgen::DEFAULT_THINK_TIME_MAX,
        max_per_buyer: product.max_per_buyer.into(),
        behavior: if args.pay { BuyerBehavior::Pay } else { BuyerBehavior::HoldOnly },
        buyer_prefix: format!("rehearsal-{seed}"),
        bearer_token: ConnectionArgs::token_from_env()?,
        buyer_tokens: None,
        seed,
        requests_in_flight_max: if args.http2 {
            loadgen::HTTP2_REQUESTS_MAX
        } else {
            CONCURRENT_REQUESTS_MAX
        },
        batch_size_max: args.batch.size(),
        uses_http2: args.http2,
    })
}

/// Runs the load generator on its own thread, while the current thread draws the progress bar and follows the
/// cluster's status. The first shutdown signal stops new buyers from arriving; the second aborts the test.
async fn generate_load_with_progress(
    args: &Args,
    workload: Workload,
    (arrival_count, stop): (u64, CancellationToken),
    run: impl AsyncFnOnce(&Rc<LoadGenerator>) + Send + 'static,
    signals: &mut ShutdownSignals,
) -> Result<Rehearsal, Error> {
    let started_at = SystemTime::now();
    let nodes = args.connection.api_client_per_node()?;
    let watch = ClusterWatch::start(nodes.into_iter().map(|(_, api)| api).collect());
    let timeline = TimelineRecorder::new(&workload.product, true);

    let progress = Arc::new(LoadProgress::default());
    let outage_tracker = Arc::new(LeaderOutageTracker::default());
    let config = LoadConfig {
        workload: workload.clone(),
        nodes: buyer_api(args)?.endpoints().await?,
        progress: Arc::clone(&progress),
        outage_tracker: Arc::clone(&outage_tracker),
    };
    let stats = loadgen::spawn_load_generator(config, run)?;

    let interrupted = async {
        signals.recv().await;
        stop.cancel();
        signals.recv().await;
    };
    let stats = tokio::select! {
        stats = timeline.follow(watch, stats) => stats?,
        never = loadgen::show_progress(loadgen::progress_bar(arrival_count), &progress, &outage_tracker) => match never {},
        () = interrupted => return Err(Error::HoldsAbandoned { hold_duration: workload.hold_duration }),
    };

    loadgen::warn_if_behind_schedule(&stats);
    Ok(Rehearsal { workload, started_at, stats, timeline })
}
