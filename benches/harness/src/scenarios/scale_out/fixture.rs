//! A running cluster for benchmarks. It counts the holds that clients are granted, and checks that count
//! against the cluster's audit endpoint.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use cluster::ADMIN_TOKEN;
use procfs::process::Process;
use reqwest::Method;
use reqwest::blocking::Client;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::load::RESERVATION_GRANTED_STATUS;
use crate::measure::cpu_time;
use crate::nodes::{
    Nodes, POSTPONED_WORK_DELAY, Topology, http_client, product_id_on_shard, production_settings,
};
use crate::report::{ScenarioReport, format_thousands};

/// Time limit for each wait and each retried request.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Delay before a failed reservation is retried. It is short, because the failover benchmark measures the
/// time until a retry succeeds.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// How long the leaders must stay unchanged to count as stable. Each shard has a preferred leader, and any
/// other leader hands over to it after a delay. This duration is longer than that delay.
const STABLE_DURATION: Duration = Duration::from_secs(4);
const PRODUCT_CREATION_THREAD_COUNT: usize = 16;
const BATCH_SIZE_MAX: usize = 1_000;

pub(super) struct ClusterFixture {
    pub(super) name: String,
    pub(super) cluster: Nodes,
    /// Time from starting the nodes until all were ready and every shard had a leader.
    pub(super) startup_duration: Duration,
    /// The status of each shard before any load.
    pub(super) initial_shards: Vec<ShardStatus>,
    /// The resident memory of each node before any load, in MiB.
    pub(super) idle_memory_mib: Vec<f64>,
    granted_hold_count: Cell<u64>,
    /// The number of reservation requests that failed unexpectedly. Each may still have created a hold.
    failed_request_count: Cell<u64>,
    client: Client,
    /// The node that gets the admin requests.
    admin_node: u16,
}

#[derive(Deserialize, PartialEq)]
pub(super) struct ShardStatus {
    leader: Option<u16>,
    term: u64,
    members: Vec<ShardMember>,
}

#[derive(Deserialize, PartialEq)]
struct ShardMember {
    node: u16,
}

impl ShardStatus {
    /// Returns the leader's zero-based node number, which is one less than its node id.
    pub(super) fn leader(&self) -> u16 {
        self.leader.unwrap() - 1
    }
}

impl ClusterFixture {
    /// Starts a cluster, and waits until its leaders are balanced and stable.
    pub(super) fn start(name: String, binary: &Path, topology: Topology) -> ClusterFixture {
        let (mut cluster, client) = (Nodes::create(binary, topology, production_settings()), http_client());
        let started_at = Instant::now();
        cluster.start();
        let mut fixture = ClusterFixture {
            name,
            cluster,
            startup_duration: Duration::ZERO,
            initial_shards: Vec::new(),
            idle_memory_mib: Vec::new(),
            granted_hold_count: Cell::new(0),
            failed_request_count: Cell::new(0),
            client,
            admin_node: 0,
        };
        topology.initial_nodes().for_each(|node| fixture.wait_until_ready(node));
        fixture.wait_for_leaders();
        fixture.startup_duration = started_at.elapsed();
        fixture.wait_until_balanced();
        fixture.idle_memory_mib = fixture.resident_mib();
        fixture
    }

    fn wait_for<T>(&mut self, description: &str, mut poll: impl FnMut(&ClusterFixture) -> Option<T>) -> T {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            if let Some(value) = poll(self) {
                return value;
            }
            self.cluster.assert_running();
            assert!(Instant::now() < deadline, "{}: timed out waiting for {description}", self.name);
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn wait_until_ready(&mut self, node: u16) {
        let url = format!("http://{}/readyz", self.cluster.http_address(node));
        self.wait_for(&url, |fixture| fixture.client.get(&url).send().ok()?.error_for_status().ok());
    }

    pub(super) fn wait_for_leaders(&mut self) -> Vec<ShardStatus> {
        self.wait_for("a leader of every shard", ClusterFixture::read_shards)
    }

    fn wait_until_balanced(&mut self) {
        let storage_node_count = self.cluster.topology.storage_node_count;
        let leaders_per_node_min = usize::from(self.cluster.topology.shard_count / storage_node_count);
        self.initial_shards = self.wait_for("balanced and stable leaders", |fixture| {
            let shards = fixture.read_shards()?;
            let shards_led_by = |node| shards.iter().filter(|shard| shard.leader() == node).count();
            if !(0..storage_node_count)
                .all(|node| (leaders_per_node_min..=leaders_per_node_min + 1).contains(&shards_led_by(node)))
            {
                return None;
            }
            std::thread::sleep(STABLE_DURATION);
            fixture.read_shards().filter(|later| *later == shards)
        });
    }

    /// Returns the status of every shard, or `None` if any shard has no leader.
    fn read_shards(&self) -> Option<Vec<ShardStatus>> {
        let mut status = self.admin_caller()(Method::GET, "cluster", None);
        let shards: Vec<ShardStatus> = serde_json::from_value(status["shards"].take()).unwrap();
        let shards_with_leader = shards.iter().filter(|shard| shard.leader.is_some()).count();
        (shards_with_leader == usize::from(self.cluster.topology.shard_count)).then_some(shards)
    }

    /// Returns a function that sends an admin request and can be shared by threads. It retries after a 5xx
    /// response, so the endpoint must be idempotent.
    fn admin_caller(&self) -> impl Fn(Method, &str, Option<Value>) -> Value + Sync {
        let client = &self.client;
        let address = self.cluster.http_address(self.admin_node);
        move |method, path, body| {
            let (url, deadline) = (format!("http://{address}/v1/{path}"), Instant::now() + WAIT_TIMEOUT);
            loop {
                let request =
                    client.request(method.clone(), &url).bearer_auth(ADMIN_TOKEN).timeout(WAIT_TIMEOUT);
                let response = body.iter().fold(request, |request, body| request.json(body)).send().unwrap();
                if response.status().is_success() {
                    return response.json().unwrap();
                }
                let can_retry = response.status().is_server_error() && Instant::now() < deadline;
                assert!(can_retry, "{url}: {:?}", response.text());
                std::thread::sleep(POLL_INTERVAL);
            }
        }
    }

    /// Creates a product on each of the first `count` shards. Returns the product ids, which start with
    /// `prefix`.
    pub(super) fn create_products(
        &self,
        prefix: &str,
        count: u16,
        stock: u64,
        lane_count: u16,
    ) -> Vec<String> {
        let shard_count = self.cluster.topology.shard_count;
        let ids = Vec::from_iter((0..count).map(|shard| product_id_on_shard(prefix, shard, shard_count)));
        let price = json!({ "amount": 1_999, "currency": "usd" });
        // Holds last a day, so that none expires before the audit.
        let terms = json!({
            "name": prefix, "price": price, "stock": stock, "lanes": lane_count, "payment": "external", "hold_seconds": 86_400
        });
        let call_admin_api = self.admin_caller();
        let put =
            |id: &String| drop(call_admin_api(Method::PUT, &format!("products/{id}"), Some(terms.clone())));
        std::thread::scope(|scope| {
            for chunk in ids.chunks(ids.len().div_ceil(PRODUCT_CREATION_THREAD_COUNT)) {
                scope.spawn(|| chunk.iter().for_each(put));
            }
        });
        ids
    }

    /// Creates a product on shard 0 and reserves all its units. Returns its id as the only element.
    pub(super) fn create_sold_out_product(&self, lane_count: u16) -> Vec<String> {
        const STOCK: usize = 600;
        let ids = self.create_products("sold-out", 1, STOCK as u64, lane_count);
        self.reserve_one_of_each(&vec![ids[0].clone(); STOCK]);
        ids
    }

    /// Reserves a unit for each element of `products`, and retries until all are granted. Do not pass the
    /// same product to two calls: every call uses the same buyers and idempotency keys.
    pub(super) fn reserve_one_of_each(&self, products: &[String]) {
        let build_request = |(index, product)| json!({ "product_id": product, "buyer_id": format!("first-{index}"), "idempotency_key": "1", "quantity": 1 });
        let (call_admin_api, deadline) = (self.admin_caller(), Instant::now() + WAIT_TIMEOUT);
        let mut pending: Vec<Value> = products.iter().enumerate().map(build_request).collect();
        while !pending.is_empty() {
            let batch = pending.split_off(pending.len().saturating_sub(BATCH_SIZE_MAX));
            let unsent_count = pending.len();
            let response =
                call_admin_api(Method::POST, "reservations/batch", Some(json!({ "attempts": batch })));
            for (index, attempt) in batch.into_iter().enumerate() {
                let result = &response["results"][index];
                if result["status"] != RESERVATION_GRANTED_STATUS {
                    let can_retry = result["status"].as_u64() >= Some(500) && Instant::now() < deadline;
                    assert!(can_retry, "{}: {attempt} got {result}", self.name);
                    pending.push(attempt);
                }
            }
            if pending.len() > unsent_count {
                std::thread::sleep(RETRY_INTERVAL);
            }
        }
        self.record_holds(products.len() as u64, 0);
    }

    pub(super) fn record_holds(&self, granted: u64, failed: u64) {
        self.granted_hold_count.set(self.granted_hold_count.get() + granted);
        self.failed_request_count.set(self.failed_request_count.get() + failed);
    }

    pub(super) fn granted_hold_count(&self) -> u64 {
        self.granted_hold_count.get()
    }

    /// Stops `node`, and sends further admin requests to another node.
    pub(super) fn freeze(&mut self, node: u16) {
        self.admin_node = u16::from(node == 0);
        self.cluster.launcher.pause(u64::from(node) + 1);
    }

    pub(super) fn kill(&mut self, node: u16) {
        self.admin_node = u16::from(node == 0);
        self.cluster.launcher.kill(&[u64::from(node) + 1]);
    }

    pub(super) fn wait_until_idle(&self) {
        std::thread::sleep(POSTPONED_WORK_DELAY);
        cpu_time::wait_until_idle(&self.cluster.pids(), || false);
    }

    fn resident_mib(&self) -> Vec<f64> {
        let kib = |pid| Process::new(pid).unwrap().status().unwrap().vmrss.unwrap();
        self.cluster.pids().into_iter().map(|pid| kib(pid) as f64 / 1_024.0).collect()
    }

    /// Returns the number of Raft terms that have begun since the cluster became stable, over all shards.
    pub(super) fn count_elections(&mut self) -> u64 {
        let sum_of_terms = |shards: &[ShardStatus]| shards.iter().map(|shard| shard.term).sum::<u64>();
        sum_of_terms(&self.wait_for_leaders()) - sum_of_terms(&self.initial_shards)
    }

    /// Panics unless the cluster's audit finds no violations and counts as many holds as the clients were
    /// granted. Each failed request may account for one more hold.
    pub(super) fn assert_audit_clean(&self) {
        let (name, audit) = (&self.name, self.admin_caller()(Method::GET, "audit", None));
        assert!(
            audit["ok"] == true,
            "{name}: violations {}, not reached {}",
            audit["violations"],
            audit["not_reached"]
        );
        // A follower may lag, so use each product's highest count over its replicas.
        let mut held_by_product = BTreeMap::<_, u64>::new();
        for row in audit["products"].as_array().unwrap() {
            let held = held_by_product.entry(row["product_id"].as_str()).or_default();
            *held = row["counted_held"].as_u64().unwrap().max(*held);
        }
        let (held, granted, failed) = (
            held_by_product.values().sum::<u64>(),
            self.granted_hold_count.get(),
            self.failed_request_count.get(),
        );
        assert!(
            (granted..=granted + failed).contains(&held),
            "{name}: the audit found {held} holds, but {granted} attempts were granted and {failed} failed"
        );
    }

    /// Audits the cluster, and reports its elections and memory.
    pub(super) fn audit_and_report(&mut self) -> ScenarioReport {
        let (resident_mib, elections, holds) =
            (self.resident_mib(), self.count_elections(), self.granted_hold_count());
        self.assert_audit_clean();
        let text = format!(
            "{}: {} holds, clean audit, {elections} elections; resident MiB by node: idle {:.0?}, finally {resident_mib:.0?}",
            self.name,
            format_thousands(holds as f64),
            self.idle_memory_mib
        );
        let result = json!({ "holds": holds, "elections": elections, "idle_mib": self.idle_memory_mib, "final_mib": resident_mib });
        ScenarioReport { text, json: json!({ self.name.as_str(): result }), ratio_rows: Vec::new() }
    }
}
