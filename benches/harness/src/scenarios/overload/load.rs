//! Overloads one node with a crowd of clients that keep trying to reserve a sold-out product.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use cluster::{ClusterSettings, RawConnection};
use futures_util::{StreamExt, stream};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;
use tokio::task::{LocalSet, spawn_blocking, spawn_local};

use crate::load::{
    Credentials, RESERVATION_REFUSED_STATUS, RequestTemplate, Workload, current_thread_runtime,
};
use crate::nodes::production_settings;
use crate::server::Server;

/// Always set, because the default of `limits.connections` depends on the machine.
const DEFAULT_CONNECTION_LIMIT: usize = 20_000;
/// File descriptors that a node keeps for uses other than client connections.
const NODE_RESERVED_FDS: usize = 1_024;
/// File descriptors of this process that the crowd must not use. They are for the benchmark's paying buyers
/// and for the harness.
const OWN_RESERVED_FDS: usize = 150;
/// Number of clients that connect at a time before a run. It is small enough to fit in any listen backlog.
const CONCURRENT_CONNECTS_MAX: usize = 100;
/// Time from the crowd's start until it is measured.
const WARM_UP_DURATION: Duration = Duration::from_secs(1);

/// A cluster with its rate and connection limits enabled, and two products: `gone` (sold out) and `plenty`
/// (in stock).
pub(super) struct ClusterFixture {
    cluster: Server,
    pub(super) address: SocketAddr,
    /// The connection limit in effect, which the open file limit can lower.
    pub(super) connections_max: usize,
    /// The largest crowd that the open file limit allows.
    pub(super) clients_max: usize,
}

/// Outcomes per second.
#[derive(Clone, Copy, Default, Serialize)]
pub(super) struct OutcomeRates {
    /// `sold_out` responses: the requests that the cluster processed instead of shedding them.
    pub(super) refusals: f64,
    /// Other responses, such as `overloaded`.
    pub(super) shed: f64,
    /// Requests without a response.
    pub(super) lost: f64,
    pub(super) reconnects: f64,
}

impl ClusterFixture {
    /// Starts the cluster with these `limits.connections` and `limits.in_flight`. `None` keeps the default.
    pub(super) fn start(
        binary: &Path,
        connection_limit: Option<usize>,
        in_flight_limit: Option<usize>,
    ) -> ClusterFixture {
        let hard_limit = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: hard_limit, maximum: hard_limit }).unwrap();
        let fd_limit = hard_limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap());
        let limits = [
            ("FLASHSALE__LIMITS__CONNECTIONS", connection_limit.or(Some(DEFAULT_CONNECTION_LIMIT))),
            ("FLASHSALE__LIMITS__IN_FLIGHT", in_flight_limit),
        ];
        let limits: Vec<_> =
            limits.iter().filter_map(|&(name, value)| Some((name, value?.to_string()))).collect();
        let settings: Vec<_> = limits.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let cluster_settings = ClusterSettings { has_client_limits: true, ..production_settings() };
        let cluster = Server::start_cluster(binary, cluster_settings, &settings, false, None);
        cluster.put_product("gone", 0);
        cluster.put_product("plenty", 1_000_000);
        ClusterFixture {
            address: cluster.addresses[0],
            connections_max: connection_limit
                .unwrap_or(DEFAULT_CONNECTION_LIMIT)
                .min(fd_limit.saturating_sub(NODE_RESERVED_FDS)),
            clients_max: fd_limit - OWN_RESERVED_FDS,
            cluster,
        }
    }

    /// Measures a crowd of `client_count` clients for `duration`. Runs `concurrent_work` on another thread
    /// from the start of the measurement, and keeps up the load until `concurrent_work` returns.
    pub(super) fn run_load<T: Send + 'static>(
        &self,
        client_count: usize,
        duration: Duration,
        concurrent_work: impl FnOnce() -> T + Send + 'static,
    ) -> (OutcomeRates, T) {
        assert!(
            client_count <= self.clients_max,
            "{client_count} clients exceed the open file limit; raise `ulimit -Hn`"
        );
        self.cluster.wait_until_idle();
        let workload = Workload { credentials: Credentials::ServiceToken, ..Workload::default() };
        let totals = Rc::new(Cell::new(OutcomeRates::default()));
        LocalSet::new().block_on(&current_thread_runtime(), async {
            let connect = async |index| {
                let (mut client, template) =
                    (new_client(self.address), RequestTemplate::new(&workload, &["gone"]));
                if index < self.connections_max {
                    client.send(&template.bytes).await.unwrap();
                }
                (client, template)
            };
            let clients: Vec<_> = stream::iter(0..client_count)
                .map(connect)
                .buffer_unordered(CONCURRENT_CONNECTS_MAX)
                .collect()
                .await;
            for (client, template) in clients {
                spawn_local(send_in_loop(client, template, workload.clone(), Rc::clone(&totals)));
            }
            tokio::time::sleep(WARM_UP_DURATION.min(duration)).await;
            totals.take();
            let (started_at, concurrent_task) = (Instant::now(), spawn_blocking(concurrent_work));
            tokio::time::sleep(duration).await;
            let (OutcomeRates { refusals, shed, lost, reconnects }, elapsed) =
                (totals.get(), started_at.elapsed());
            let [refusals, shed, lost, reconnects] =
                [refusals, shed, lost, reconnects].map(|total| total / elapsed.as_secs_f64());
            (OutcomeRates { refusals, shed, lost, reconnects }, concurrent_task.await.unwrap())
        })
    }
}

/// Returns a client with its own source address, so that it stays within `limits.connections_per_ip` and does
/// not run out of ports.
pub(super) fn new_client(address: SocketAddr) -> RawConnection {
    static NEXT_SOURCE_IP: AtomicU32 = AtomicU32::new(Ipv4Addr::new(127, 1, 0, 0).to_bits());
    let mut client = RawConnection::new(address);
    client.source_ip = Some(Ipv4Addr::from_bits(NEXT_SOURCE_IP.fetch_add(1, Ordering::Relaxed)));
    client
}

/// Sends reservation requests until the task is dropped. Ignores `Retry-After`.
async fn send_in_loop(
    mut client: RawConnection,
    mut template: RequestTemplate,
    workload: Workload,
    totals: Rc<Cell<OutcomeRates>>,
) {
    while template.advance(&workload) {
        let result = client.send(&template.bytes).await;
        let mut counts = totals.get();
        match result {
            Ok(RESERVATION_REFUSED_STATUS) => counts.refusals += 1.0,
            Ok(_) => counts.shed += 1.0,
            Err(_) => counts.lost += 1.0,
        }
        counts.reconnects += f64::from(!client.is_connected());
        totals.set(counts);
        if result.is_err() {
            // A request can fail without awaiting any I/O. Yield, so that this loop does not starve the other
            // tasks.
            tokio::task::yield_now().await;
        }
    }
}
