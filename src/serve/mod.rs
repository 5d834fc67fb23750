//! `flashsale serve`: wires up one node, runs it and shuts it down.

mod audit;
mod buyers_keys;
mod collector;
mod error;
mod events;
mod gateway_config;
mod huge_pages;
mod lists;
mod memory_limit;
mod metrics;
mod node_config;
mod open_files;
mod operations;
mod panics;
mod payments;
pub(crate) mod prefault;
mod replacement;
mod sale;
mod signals;
mod snapshots;
#[cfg(test)]
mod stage;
mod verifier;
mod workers;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cashier::{Cashier, Till};
use gateway::{Gateway, House};
use prometheus_client::registry::Registry;
use raft::node::{Ground, Node};
use raft::shard::gate::{Open, SharedGate};
use tokio::net::TcpListener;
use tokio::runtime::{self, Handle, LocalOptions};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::config::{self, Config, Node as NodeSettings};
use crate::tls::Certificates;
use collector::Collector;

pub(crate) use error::Error;
use events::Feed;
use lists::NodeLists;
use verifier::SiteVerify;
use workers::Workers;

/// Interval between checks that the list worker has released the node.
const HELD_FOR: Duration = Duration::from_millis(5);

/// Runs node `id` until SIGTERM or SIGINT, then shuts it down gracefully.
pub(crate) fn run(config: Config, id: u64) -> Result<(), Error> {
    panics::end_the_process_where_half_a_node_would_run_on();
    open_files::allow_the_most();
    let workers = Workers::start(config.limits.threads - 1).map_err(Error::Runtime)?;
    let mut runtime = runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build_local(LocalOptions::default()).map_err(Error::Runtime)?;
    let ended = runtime.block_on(serve(&config, id, workers.handles()));
    drop((runtime, workers));
    if matches!(ended, Ok(()) | Err(Error::Disowned { .. })) {
        info!(node = id, "node has stopped");
    }
    ended
}

async fn serve(config: &Config, id: u64, workers: Vec<Handle>) -> Result<(), Error> {
    let settings = config.node(id)?;
    let mut stop = pin!(signals::stop().map_err(Error::Signals)?);
    let certificates = Certificates::open(config, id).map_err(config::Error::from)?;
    let listeners = Listeners::bind(settings).await?;
    // Prefault after binding, so that a node started twice fails before it takes memory from the running one,
    // and before loading the state, which uses that memory.
    tokio::select! {
        () = prefault::take(config.storage.prefault_bytes) => {}
        () = &mut stop => return Ok(()),
    }
    huge_pages::do_without();
    let collector = Collector::begin(config, id).map_err(Error::Collector)?;
    let till = config.payment.as_ref().map(Till::open).transpose().map_err(Error::Provider)?;
    let verifier =
        config.limits.verifier.as_ref().map(SiteVerify::open).transpose().map_err(Error::Verifier)?;
    let client = events::client(config)?;
    let gate = till.as_ref().map_or_else(|| Arc::new(Open) as SharedGate, Till::gate);
    let ground = Ground { tls: certificates.as_ref().and_then(Certificates::peer), ..Ground::machine() };
    let node = Node::start_on(ground, node_config::of(config, settings), listeners.peer, gate)
        .await
        .map_err(|why| Error::Node { node: id, why })?;
    let node = Arc::new(node);
    let (lists, keeper) = NodeLists::begin(&node);
    let draining = Arc::new(AtomicBool::new(false));
    let cashier = till.map(|till| Cashier::employ(till, &node));
    let mut registry = registry(&node, cashier.as_ref(), certificates.as_ref());
    let runtime = workers.first().cloned().unwrap_or_else(Handle::current);
    let feed = Feed::begin(config, &node, &mut registry, runtime, client);
    let (tls, apart) = (certificates.as_ref().and_then(Certificates::http), settings.admin.is_some());
    let told = gateway_config::of(config, apart, tls, workers, verifier);
    let gateway = build_gateway(registry, config, told, &node, lists, &draining, cashier.as_ref());
    let peer = settings.peer.as_ref().map(|peer| tracing::field::display(peer.listen));
    info!(node = id, http = %settings.http.listen, peer, "serving requests");

    let ending = CancellationToken::new();
    let public = gateway::serve(listeners.http, gateway.app(), ending.clone().cancelled_owned());
    let admin = async {
        if let Some(listener) = listeners.admin {
            gateway::serve(listener, gateway.admin_app(), ending.clone().cancelled_owned()).await;
        }
    };
    let certificates = async {
        if let Some(certificates) = certificates {
            certificates.keep(ending.clone()).await;
        }
    };
    let leave = async {
        let disowned = tokio::select! {
            () = stop => None,
            words = node.disowned() => Some(words),
        };
        info!(node = id, "shutting down: transferring leadership and draining requests");
        draining.store(true, Ordering::Release);
        node.hand_over().await;
        ending.cancel();
        disowned
    };
    let keys = buyers_keys::watch(config, gateway.buyers(), ending.clone());
    let (_drained, (), (), (), disowned) = tokio::join!(public, admin, keys, certificates, leave);
    drop(gateway);
    feed.end().await;
    if let Some(cashier) = cashier {
        cashier.dismiss().await;
    }
    finish(node, keeper).await;
    if let Some(collector) = collector {
        collector.end().await;
    }
    disowned.map_or(Ok(()), |words| Err(Error::Disowned { node: id, words }))
}

async fn finish(node: Arc<Node>, lists: JoinHandle<()>) {
    // The gateway has released the node, but the list worker holds a reference during each query.
    let mut node = node;
    let node = loop {
        match Arc::try_unwrap(node) {
            Ok(node) => break node,
            Err(shared) => node = shared,
        }
        tokio::time::sleep(HELD_FOR).await;
    };
    node.stop().await;
    lists.await.expect("the list worker catches its panics");
}

/// Builds the metrics registry for the node, the payment saga and the certificates.
fn registry(node: &Arc<Node>, cashier: Option<&Cashier>, certificates: Option<&Certificates>) -> Registry {
    let mut registry = Registry::default();
    metrics::register(&mut registry, node);
    if let Some(cashier) = cashier {
        metrics::payments::register(&mut registry, cashier.saga());
    }
    if let Some(certificates) = certificates {
        certificates.register(&mut registry);
    }
    registry
}

type NodeGateway = Gateway<sale::NodeSale, NodeLists, operations::NodeOperations, payments::NodePayments>;

fn build_gateway(
    registry: Registry,
    config: &Config,
    told: gateway::Config,
    node: &Arc<Node>,
    lists: NodeLists,
    draining: &Arc<AtomicBool>,
    cashier: Option<&Cashier>,
) -> NodeGateway {
    let http: BTreeMap<u64, String> =
        config.nodes.iter().map(|node| (node.id, node.http.advertise.clone())).collect();
    let operations = operations::NodeOperations {
        node: Arc::clone(node),
        http,
        auditing: Semaphore::new(1),
        draining: Arc::clone(draining),
        has_begun: AtomicBool::new(false),
    };
    let house = House {
        sale: Arc::new(sale::NodeSale { node: Arc::clone(node), lists: lists.clone() }),
        lists: Arc::new(lists),
        operations: Arc::new(operations),
        payments: Arc::new(payments::port(node, cashier)),
    };
    Gateway::new(told, house, Arc::new(Mutex::new(registry)))
}

/// A node's sockets. They are bound before storage is opened, so that a port conflict fails fast.
struct Listeners {
    http: TcpListener,
    peer: Option<TcpListener>,
    admin: Option<TcpListener>,
}

impl Listeners {
    async fn bind(node: &NodeSettings) -> Result<Listeners, Error> {
        let admin = match &node.admin {
            Some(admin) => Some(listen("admin", node.id, admin.listen).await?),
            None => None,
        };
        Ok(Listeners {
            http: listen("http", node.id, node.http.listen).await?,
            peer: match &node.peer {
                Some(peer) => Some(listen("peer", node.id, peer.listen).await?),
                None => None,
            },
            admin,
        })
    }
}

async fn listen(what: &'static str, node: u64, address: SocketAddr) -> Result<TcpListener, Error> {
    TcpListener::bind(address).await.map_err(|why| Error::Listen { what, node, address, why })
}
