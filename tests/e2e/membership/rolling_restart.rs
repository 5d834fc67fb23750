//! Restarts every node in turn under load. While no operator changes a sale, no hold fails on a running node. Otherwise a
//! client that gets a 503 or 504 retries with the same idempotency key, and must soon get a successful response.

use std::time::{Duration, Instant};

use cluster::{
    Api, AvailabilityProbe, BackgroundTask, BuyerLoad, Cluster, ClusterSettings, LoadProfile, NODE_IDS,
    Product, ReservationRequest, RetryResult, StopSignal, if_short_run_else, time_limit, wait_until,
};

const STOCK: u64 = 400;
/// Number of clients whose retries are measured.
const CLIENT_COUNT: u64 = 12;
/// Maximum allowed time from a request's first 503 or 504 to its final response.
const RETRY_LATENCY_MAX: Duration = Duration::from_secs(2);
/// Time for which clients keep retrying beyond that limit, to distinguish a late response from none.
const RETRY_MARGIN: Duration = Duration::from_secs(20);
const BALANCE_TIMEOUT: Duration = Duration::from_secs(60);

/// Makes reservations until `stop` is set, and returns the result of each. Each request goes to this client's
/// preferred node first and fails over to the others.
async fn run_client(api: Api, product: String, client_index: u64, stop: StopSignal) -> Vec<RetryResult> {
    let timeout = time_limit(RETRY_LATENCY_MAX) + RETRY_MARGIN;
    let mut results = Vec::new();
    while !stop.is_set() {
        let buyer = format!("client-{client_index}-{}", results.len());
        let reservation_request = ReservationRequest::new(&product, &buyer, format!("of-{buyer}"));
        let first_node = NODE_IDS[usize::try_from(client_index).expect("value is in range") % NODE_IDS.len()];
        results.push(
            api.client.send_with_retry(first_node, &reservation_request.to_api_request(), timeout).await,
        );
        // Paces the load; this does not wait for any condition.
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    results
}

/// Starts the clients, each with an ample product of its own.
async fn start_clients(cluster: &Cluster) -> Vec<BackgroundTask<Vec<RetryResult>>> {
    let mut products = Vec::new();
    for client_index in 0..CLIENT_COUNT {
        let shard = u16::try_from(client_index / 3 % 3).expect("value is in range");
        let product = Product::on_shard(shard, &format!("client{client_index}"), 1_000_000);
        cluster.api.put_product(&product).await;
        products.push(product.id);
    }

    let spawn = |(index, product)| {
        BackgroundTask::spawn(|stop| run_client(cluster.api.clone(), product, index, stop))
    };
    let clients = (0..).zip(products.clone()).map(spawn).collect();

    // Creating a product is a change, and a new leader rejects the attempts that arrived before it applied one. Once a
    // node shows a product's later holds, its client's attempts are newer than that.
    for node in NODE_IDS {
        for product in &products {
            wait_until("the clients have begun", BALANCE_TIMEOUT, async || {
                let stock = cluster.api.fetch_stock(node, product).await;
                stock.is_some_and(|stock| stock["held"].as_u64() >= Some(20))
            })
            .await;
        }
    }
    clients
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn no_hold_fails_on_a_running_node_while_the_heartbeat_changes_node_by_node() {
    let mut cluster = Cluster::start(ClusterSettings::with_exclusive_machine_use()).await;
    let clients = start_clients(&cluster).await;

    for heartbeat in ["20ms", "100ms"] {
        for node in NODE_IDS {
            wait_until("every node leads a shard", BALANCE_TIMEOUT, async || {
                let leaders = cluster.api.leaders(node).await;
                NODE_IDS.iter().all(|&id| leaders.contains(&Some(id)))
            })
            .await;
            cluster.stop(node).await;
            cluster.node(node).set_env("FLASHSALE__CLUSTER__HEARTBEAT", heartbeat);
            cluster.start_and_wait(&[node]).await;
        }
    }

    let mut results = Vec::new();
    for client in clients {
        results.extend(client.stop().await);
    }
    assert!(results.iter().any(|result| !result.failures.is_empty()), "no request found its node down");
    let is_granted = |result: &RetryResult| result.response.as_ref().is_some_and(|it| it.is_success());
    let failed = results.iter().filter(|result| result.first_unavailable_at.is_some() || !is_granted(result));
    let failed = Vec::from_iter(failed);
    assert!(failed.is_empty(), "{} of {} holds failed: {failed:#?}", failed.len(), results.len());
    eprintln!("{} holds", results.len());
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn retries_succeed_quickly_during_rolling_restart() {
    let mut cluster = Cluster::start(ClusterSettings::with_exclusive_machine_use()).await;
    let mut probe = AvailabilityProbe::start(&cluster).await;
    let load =
        BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", STOCK), LoadProfile::default())
            .await;
    let clients = start_clients(&cluster).await;
    for node in NODE_IDS.into_iter().cycle().take(if_short_run_else(1, 2) * NODE_IDS.len()) {
        load.wait_for_reserved_units(20).await;
        let stopped_at = Instant::now();
        let (status, _) = tokio::join!(cluster.stop(node), probe.assert_recovers(stopped_at));
        assert_eq!(status.code(), Some(0), "a graceful shutdown should exit with status 0: {status}");
        cluster.start_and_wait(&[node]).await;
    }
    load.wait_for_reserved_units(20).await;
    let mut results = Vec::new();
    for client in clients {
        results.extend(client.stop().await);
    }
    let retried: Vec<&RetryResult> =
        results.iter().filter(|result| result.first_unavailable_at.is_some()).collect();
    let retry_latency = |result: &RetryResult| {
        result
            .first_unavailable_at
            .map_or(Duration::ZERO, |unavailable_at| result.finished_at - unavailable_at)
    };
    let slowest_retry_latency = retried.iter().map(|result| retry_latency(result)).max();
    let slowest_request_latency = results.iter().map(|result| result.finished_at - result.started_at).max();
    eprintln!(
        "{} requests, {} retried for at most {slowest_retry_latency:?}; slowest {slowest_request_latency:?}",
        results.len(),
        retried.len()
    );
    assert!(results.iter().any(|result| !result.failures.is_empty()), "no request was affected by a restart");
    let late: Vec<&&RetryResult> =
        retried.iter().filter(|result| retry_latency(result) > time_limit(RETRY_LATENCY_MAX)).collect();
    assert!(late.is_empty(), "late responses: {late:#?}");
    for result in &results {
        assert!(
            result.response.as_ref().is_some_and(|response| response.is_success()),
            "not granted: {result:?}"
        );
    }
    load.stop_and_check(&cluster).await;
}
