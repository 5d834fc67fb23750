//! `flashsale serve`: wires up one node, runs it and shuts it down.

mod access_backend;
mod assets;
mod audit;
mod captcha;
mod cluster_admin;
mod cluster_status;
mod console_urls;
mod error;
mod events;
mod founding;
mod gateway_config;
mod gateway_sync;
pub mod import_process;
mod jwt_keys;
mod list_endpoints;
mod listeners;
pub mod logging;
mod memory;
mod memory_monitor;
mod memory_reserve;
mod metrics;
mod open_file_limit;
mod payments;
mod product_imports;
mod randomness_beacon_relay;
mod rejoin;
mod scheduled_backups;
mod shard_client;
mod stats;
#[cfg(test)]
mod test_node;
mod threads;
mod trace_export;
mod upkeep;
mod volume;

use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use captcha::CaptchaClient;
pub use error::Error;
use events::EventDeliveryTasks;
use gateway::{Backend, Gateway};
use jwt_keys::JwtKeyWatcher;
use list_endpoints::{ListCache, ListWorkers};
use listeners::Listeners;
use memory_monitor::MemoryMonitor;
use node::jobs::payments::{PaymentWorker, ProviderHandle};
use node::replica::shard::leader::payment_admission::{AdmitAllPayments, SharedPaymentAdmission};
use node::{Eviction, Node, NodeEnvironment};
use prometheus_client::registry::Registry;
use raft::data_dir;
use raft::disk::Disk;
use scheduled_backups::ScheduledBackups;
use threads::HttpWorkerThreads;
use tokio::runtime::{self, Handle, LocalOptions};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use trace_export::TraceExporter;
use tracing::info;
use upkeep::UpkeepMonitor;

/// Whether the environment can inject bugs or skew the clock. Cargo turns those features on in any build that
/// includes the tests' crates, so this asks the crates that have them.
pub const HAS_FAULT_INJECTION: bool = node::CAN_INJECT_BUGS || telemetry::wall_clock::CAN_OFFSET;

use config::tls_files::NodeCertificates;
use config::{Config, node_config, outbound_http};
use platform::signals;

/// At shutdown, how often to check whether the task that lists reservations and orders has dropped its
/// `Arc<Node>`.
const NODE_RELEASE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Runs node `id` until SIGTERM or SIGINT, then shuts it down gracefully. Call [`logging::flush`] before exiting.
pub fn run(config: Config, id: u64) -> Result<(), Error> {
    threads::install_abort_hook();
    log_platform();
    open_file_limit::grow_descriptor_table(config.limits.connections);
    telemetry::log_queue::start().map_err(Error::RuntimeStart)?;

    let mut runtime = runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build_local(LocalOptions::default()).map_err(Error::RuntimeStart)?;
    let http_workers =
        HttpWorkerThreads::start(config.limits.threads - 1, runtime.handle()).map_err(Error::RuntimeStart)?;

    let result = runtime.block_on(serve_and_rejoin(&config, id, http_workers.runtime_handles()));
    drop((runtime, http_workers));
    if matches!(result, Ok(()) | Err(Error::RejectedByPeer { .. })) {
        info!(node = id, "node has stopped");
    }
    result
}

fn log_platform() {
    let platform = platform::current();
    info!(platform = platform.name(), "selected the platform implementation");
    if let Some(limitations) = platform.limitations() {
        tracing::warn!("{limitations}");
    }
    if !platform::CLOCK_COUNTS_SUSPEND {
        tracing::warn!(
            "this system's clock may stop during suspend, so a request that waited through one could be granted \
             after its retry was refused; stop the node before suspending the machine"
        );
    }
}

/// Why a node that could have gone on has stopped.
enum Stop {
    Signal,
    VolumeAppeared,
}

/// Starts the node again each time the cluster has admitted it with a new data directory, or its volume has appeared.
async fn serve_and_rejoin(config: &Config, id: u64, http_runtimes: Vec<Handle>) -> Result<(), Error> {
    let mut shutdown_signal = pin!(signals::shutdown_signal().map_err(Error::Signals)?);
    let settings = config.node(id)?;

    loop {
        if config.storage.require_mark {
            tokio::select! {
                () = volume::wait_for_mark(id, &settings.mark_path) => {}
                () = &mut shutdown_signal => return Ok(()),
            }
        }

        tokio::select! {
            checked = founding::check_single_node(config, settings) => checked?,
            () = &mut shutdown_signal => return Ok(()),
        }

        let mut pinned = None;
        match serve(config, id, &mut pinned, http_runtimes.clone(), shutdown_signal.as_mut()).await {
            Ok(Stop::Signal) => return Ok(()),
            Ok(Stop::VolumeAppeared) => {}
            Err(error) => tokio::select! {
                admitted = rejoin::apply(config, id, pinned, error) => admitted?,
                () = &mut shutdown_signal => return Ok(()),
            },
        }
    }
}

/// Leaves the data directory in `pinned`, so that an application to rejoin uses the same one, whatever is mounted meanwhile.
async fn serve(
    config: &Config,
    id: u64,
    pinned: &mut Option<Arc<dyn Disk>>,
    http_runtimes: Vec<Handle>,
    mut shutdown_signal: Pin<&mut impl Future<Output = ()>>,
) -> Result<Stop, Error> {
    let node_settings = config.node(id)?;
    let certificates = NodeCertificates::open(config, id).map_err(config::Error::from)?;
    let listeners = Listeners::bind(node_settings, config.nodes.len() == 1)?;

    memory::configure_allocator();
    let memory_limit = memory::effective_memory_limit(config.limits.memory_bytes);
    // Prefaulting touches memory in advance, to avoid page faults later. It runs after the ports are bound:
    // if this node is already running, the new process then fails before it takes any memory. It runs before
    // the stored state is loaded, so that loading can use the prefaulted memory.
    tokio::select! {
        () = memory::prefault(config.storage.prefault_bytes, memory_limit) => {}
        () = &mut shutdown_signal => return Ok(Stop::Signal),
    }

    let trace_exporter = TraceExporter::start(config, id).map_err(Error::TraceExporter)?;
    let proxy = config.outbound_http.proxy.as_ref();
    let payment_provider = config.payment.as_ref().map(|payment| {
        outbound_http::payment_provider_transport(payment, proxy)
            .map(|transport| ProviderHandle::new(transport, payment))
    });
    let payment_provider = payment_provider.transpose().map_err(Error::PaymentProviderClient)?;
    let captcha_client =
        config.limits.captcha.as_ref().map(|verifier| CaptchaClient::new_verifier(verifier, proxy));
    let captcha_client = captcha_client.transpose().map_err(Error::CaptchaClient)?;
    let jwt_key_watcher = JwtKeyWatcher::new(config).map_err(config::Error::JwtKeyClient)?;
    let webhook_client = events::webhook_client(config)?;
    let payment_admission = payment_provider
        .as_ref()
        .map_or_else(|| Arc::new(AdmitAllPayments) as SharedPaymentAdmission, ProviderHandle::admission);

    let disk = data_dir::pin(&node_settings.data_dir)
        .map_err(|cause| Error::NodeStart { node: id, cause: cause.into() })?;
    let env = NodeEnvironment {
        disk: Arc::clone(pinned.insert(disk)),
        tls: certificates.as_ref().and_then(NodeCertificates::peer_tls),
        randomness_beacon: randomness_beacon_relay::build_beacon(config),
        founding_check: founding::check(config, node_settings),
        ..NodeEnvironment::real()
    };
    let node = Node::start_with_env(
        env,
        node_config::build_node_config(config, node_settings),
        listeners.peer,
        payment_admission,
    )
    .await
    .map_err(|cause| Error::NodeStart { node: id, cause })?;
    // Huge pages avoid most page faults while the stored state loads, so they stay enabled until here.
    memory::disable_huge_pages();
    let node = Arc::new(node);
    let listeners = listeners.clients.listen()?;

    let (list_cache, list_workers) = ListCache::start(&node);
    let is_draining = Arc::new(AtomicBool::new(false));
    let payment_worker = payment_provider
        .map(|provider| Arc::new(PaymentWorker::start(provider, &node.orders, &node.payment_tasks)));
    let mut registry = build_registry(&node, payment_worker.as_ref(), certificates.as_ref());
    jwt_key_watcher.register_metrics(&mut registry);
    let memory_monitor = MemoryMonitor::new(memory_limit, &mut registry);
    let backups = ScheduledBackups::new(config.backup.clone(), &mut registry);
    let upkeep = UpkeepMonitor::new(config, &node, &backups, certificates.as_ref(), &mut registry);
    let webhook_runtime = http_runtimes.first().cloned().unwrap_or_else(Handle::current);
    let delivery_tasks =
        EventDeliveryTasks::start(config, &node, &mut registry, webhook_runtime, webhook_client);

    let tls = certificates.as_ref().and_then(NodeCertificates::https_acceptor);
    let gateway_settings = gateway_config::build(
        config,
        node_settings,
        tls,
        http_runtimes,
        captcha_client,
        listeners.listening_since_us,
        memory_limit,
    );
    let backend = build_backend(
        config,
        &node,
        list_cache.clone(),
        &is_draining,
        payment_worker.as_ref(),
        &delivery_tasks,
    );
    let gateway = Gateway::new(gateway_settings, backend, Arc::new(Mutex::new(registry)));
    stats::share_attempt_counters(&node, gateway.attempt_counters());
    let revocations = gateway_sync::follow_revocations(&node, gateway.api_tokens(), &node_settings.data_dir);
    let peer_address = node_settings.peer.as_ref().map(|peer| tracing::field::display(peer.listen));
    info!(node = id, http = %node_settings.http.listen, peer = peer_address, "serving requests");

    let shutdown = CancellationToken::new();
    let public_server =
        gateway::serve(listeners.http, gateway.public_app(), shutdown.clone().cancelled_owned());
    let admin_server = async {
        if let Some(listener) = listeners.admin {
            gateway::serve(listener, gateway.admin_app(), shutdown.clone().cancelled_owned()).await;
        }
    };
    let certificate_task = async {
        if let Some(certificates) = certificates {
            certificates.run(shutdown.clone()).await;
        }
    };

    let drain = async {
        let stop = tokio::select! {
            () = shutdown_signal => Ok(Stop::Signal),
            () = volume::wait_for_better_directory(&node) => Ok(Stop::VolumeAppeared),
            eviction = node.wait_for_eviction() => Err(eviction),
        };
        info!(node = id, "shutting down: transferring leadership and draining requests");
        if let Some(problem) = node.health.disk().describe_problem() {
            tracing::warn!(
                "the shutdown waits for the disk: {problem}; killing this node loses no acknowledged write"
            );
        }
        is_draining.store(true, Ordering::Release);
        node.transfer_leadership().await;
        shutdown.cancel();
        stop
    };

    let jwt_key_watcher = jwt_key_watcher.run(gateway.buyer_auth(), &node.health, shutdown.clone());
    let keeps_reserve = !config.storage.has_explicit_prefault_bytes;
    let memory_monitor = shutdown.run_until_cancelled(Box::pin(memory_monitor.run(
        &node,
        keeps_reserve,
        config.limits.memory_bytes > 0,
    )));
    let remote_read_server = shutdown.run_until_cancelled(Box::pin(node.serve_remote_reads(&list_cache)));
    let backups = shutdown.run_until_cancelled(Box::pin(backups.run(&node, &shutdown)));
    let upkeep = shutdown.run_until_cancelled(Box::pin(upkeep.run()));
    let revocations = shutdown.run_until_cancelled(Box::pin(revocations));
    let copies = shutdown.run_until_cancelled(gateway.follow_shards());
    let health = node.health.clone();
    let addresses = gateway.watch_addresses(move |warning| health.set_shared_address(warning));
    let addresses = shutdown.run_until_cancelled(addresses);
    let refusal_counts = Box::pin(gateway_sync::submit_refusal_counts(&node, &shutdown));
    let (_drained, (), (), (), _, _, _, _, _, _, _, (), stop) = tokio::join!(
        public_server,
        admin_server,
        jwt_key_watcher,
        certificate_task,
        memory_monitor,
        remote_read_server,
        copies,
        addresses,
        backups,
        upkeep,
        revocations,
        refusal_counts,
        drain
    );

    drop((gateway, list_cache));
    delivery_tasks.shutdown().await;
    if let Some(payment_worker) = payment_worker {
        payment_worker.shutdown().await;
    }
    stop_node(node, list_workers).await;
    if let Some(trace_exporter) = trace_exporter {
        trace_exporter.shutdown().await;
    }
    stop.map_err(|Eviction { reason, loss, is_retired, is_cluster_lost }| match is_cluster_lost {
        true => Error::LostCluster { node: id, reason },
        false => Error::RejectedByPeer { node: id, reason, loss, is_retired },
    })
}

async fn stop_node(node: Arc<Node>, list_workers: ListWorkers) {
    // Stopping needs the only `Arc<Node>`. The gateway has dropped its clones, but a list worker holds one
    // while it runs a query, so wait for that query to end.
    let mut node = node;
    let node = loop {
        match Arc::try_unwrap(node) {
            Ok(node) => break node,
            Err(shared) => node = shared,
        }
        tokio::time::sleep(NODE_RELEASE_POLL_INTERVAL).await;
    };
    node.stop().await;
    list_workers.await.expect("the list workers catch their panics");
}

/// Builds a registry with the metrics of the node, of payment processing and of the TLS certificates.
fn build_registry(
    node: &Arc<Node>,
    payment_worker: Option<&Arc<PaymentWorker>>,
    certificates: Option<&NodeCertificates>,
) -> Registry {
    let mut registry = Registry::default();
    metrics::register(&mut registry, node);
    if let Some(payment_worker) = payment_worker {
        metrics::payments::register(&mut registry, payment_worker);
    }
    if let Some(certificates) = certificates {
        certificates.register_metrics(&mut registry);
    }
    registry
}

fn build_backend(
    config: &Config,
    node: &Arc<Node>,
    list_cache: ListCache,
    is_draining: &Arc<AtomicBool>,
    payment_worker: Option<&Arc<PaymentWorker>>,
    delivery_tasks: &EventDeliveryTasks,
) -> Backend {
    let http_addresses: BTreeMap<u64, String> =
        config.nodes.iter().map(|node| (node.id, node.http.advertise.clone())).collect();
    let cluster_admin = cluster_admin::NodeClusterAdmin {
        node: Arc::clone(node),
        http_addresses,
        console_urls: console_urls::ConsoleUrls::new(config),
        sale_list: stats::sale_list::SaleListReader::default(),
        has_scheduled_backups: config.backup.is_some(),
        has_payment_provider: config.payment.is_some(),
        is_test_mode: config.payment.as_ref().is_some_and(|payment| payment.accounts.is_test_mode()),
        exposes_open_buyers: config.exposes_open_buyers(),
        audit_permit: Semaphore::new(1),
        is_draining: Arc::clone(is_draining),
        was_ready: AtomicBool::new(false),
        warming_since: std::sync::OnceLock::new(),
        sign_in_tokens: config.auth.email.as_ref().map(|email| email.tokens.clone()),
    };

    Backend {
        shard_client: Arc::new(shard_client::NodeShardClient {
            node: Arc::clone(node),
            list_cache: list_cache.clone(),
        }),
        reservation_and_order_lister: Arc::new(list_cache),
        cluster_admin: Arc::new(cluster_admin),
        payment_provider: Arc::new(payments::NodePaymentProvider {
            node: Arc::clone(node),
            provider_handle: payment_worker.map(|worker| worker.provider_handle.clone()),
        }),
        sink_admin: delivery_tasks.sink_admin(),
        import_planner: Arc::new(import_process::ChildImportPlanner::new(config.limits.memory_bytes)),
        access: Arc::new(access_backend::NodeAccessBackend::new(node)),
        stats_source: Arc::new(stats::SaleStatsReader::new(node)),
    }
}
