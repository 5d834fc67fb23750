//! Overloads one node with a crowd of clients that keep trying to reserve a sold-out product.

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use harness::{RESERVATION_REFUSED_STATUS, RunningDeployment, http_client, zero_padded_digits};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;
use serde_json::json;
use tokio::runtime::{Builder, Runtime};
use tokio::task::{LocalSet, spawn_blocking, spawn_local};

use super::client::ReconnectingClient;

/// The default of the node setting `limits.connections`.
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

/// Makes buyers and idempotency keys unique.
static NEXT_BUYER_NUMBER: AtomicU64 = AtomicU64::new(0);

/// A cluster with its rate and connection limits enabled, and two products: `gone` (sold out) and `plenty`
/// (in stock).
pub(super) struct ClusterFixture {
    cluster: RunningDeployment,
    pub(super) address: SocketAddr,
    pub(super) service_token: String,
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
            ("FLASHSALE__LIMITS__CONNECTIONS", connection_limit),
            ("FLASHSALE__LIMITS__IN_FLIGHT", in_flight_limit),
        ];
        let limits: Vec<_> =
            limits.iter().filter_map(|&(name, value)| Some((name, value?.to_string()))).collect();
        let settings: Vec<_> = limits.iter().map(|(name, value)| (*name, value.as_str())).collect();
        // `--limits` enables the cluster's limits. `start_cluster_with_flags` adds that flag itself if
        // `settings` contains a limit.
        let cluster = RunningDeployment::start_cluster_with_flags(
            binary,
            if settings.is_empty() { &["--limits"] } else { &[] },
            &settings,
        );
        let address = cluster.addresses[0];
        for (id, stock) in [("gone", 0), ("plenty", 1_000_000)] {
            let price = json!({ "amount": 1_999, "currency": "usd" });
            let product = json!({ "name": id, "price": price, "stock": stock, "payment": "provider" });
            let request = http_client().put(format!("http://{address}/v1/products/{id}")).json(&product);
            request.bearer_auth(cluster.admin_token()).send().unwrap().error_for_status().unwrap();
        }
        ClusterFixture {
            address,
            service_token: cluster.token("service"),
            connections_max: connection_limit
                .unwrap_or(DEFAULT_CONNECTION_LIMIT)
                .min(fd_limit.saturating_sub(NODE_RESERVED_FDS)),
            clients_max: fd_limit - OWN_RESERVED_FDS,
            cluster,
        }
    }

    /// Returns the text of a POST request that uses the service token to act on behalf of `buyer`. The
    /// buyer's id is also the idempotency key.
    pub(super) fn format_request(&self, path: &str, buyer: &str, body: &str) -> String {
        format!(
            "POST {path} HTTP/1.1\r\nhost: shop\r\nauthorization: Bearer {}\r\nbuyer-id: {buyer}\r\n\
             idempotency-key: {buyer}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            self.service_token,
            body.len()
        )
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
        let template = ReservationRequestTemplate::new(self);
        let totals = Rc::new(Cell::new(OutcomeRates::default()));
        LocalSet::new().block_on(&current_thread_runtime(), async {
            let connect = async |index| {
                let (mut client, mut template) = (ReconnectingClient::new(self.address), template.clone());
                if index < self.connections_max {
                    client.send(template.next_request()).await.unwrap();
                }
                (client, template)
            };
            let clients: Vec<_> = stream::iter(0..client_count)
                .map(connect)
                .buffer_unordered(CONCURRENT_CONNECTS_MAX)
                .collect()
                .await;
            for (client, template) in clients {
                spawn_local(send_in_loop(client, template, Rc::clone(&totals)));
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

pub(super) fn current_thread_runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

pub(super) fn next_buyer_id() -> [u8; 12] {
    zero_padded_digits(NEXT_BUYER_NUMBER.fetch_add(1, Ordering::Relaxed))
}

/// A reservation request whose buyer and idempotency key are overwritten in place.
#[derive(Clone)]
struct ReservationRequestTemplate {
    bytes: Vec<u8>,
    buyer_offsets: Vec<usize>,
}

impl ReservationRequestTemplate {
    fn new(fixture: &ClusterFixture) -> ReservationRequestTemplate {
        let placeholder = "#".repeat(next_buyer_id().len());
        let text =
            fixture.format_request("/v1/products/gone/reservations", &placeholder, r#"{"quantity":1}"#);
        let buyer_offsets = text.match_indices(&placeholder).map(|(offset, _)| offset).collect();
        ReservationRequestTemplate { bytes: text.into_bytes(), buyer_offsets }
    }

    fn next_request(&mut self) -> &[u8] {
        let buyer = next_buyer_id();
        for &offset in &self.buyer_offsets {
            self.bytes[offset..][..buyer.len()].copy_from_slice(&buyer);
        }
        &self.bytes
    }
}

/// Sends reservation requests until the task is dropped. Ignores `Retry-After`.
async fn send_in_loop(
    mut client: ReconnectingClient,
    mut template: ReservationRequestTemplate,
    totals: Rc<Cell<OutcomeRates>>,
) {
    loop {
        let result = client.send(template.next_request()).await;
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
