//! A running cluster, its products, and the number of holds that its audit must find.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use harness::{GRANTED, cpu_time, http_client};
use procfs::process::Process;
use reqwest::Method;
use reqwest::blocking::Client;
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::delay::DelayProxies;
use crate::cluster::{Cluster, Topology};
use crate::report::{Report, thousands};

/// More stock than a run can reserve, but within the per-product maximum.
pub(super) const PLENTY: u64 = 999_000_000;
/// Time limit for each wait and each retried request.
pub(super) const TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Delay before a failed hold is retried. It is short, because it adds to the measured failover time.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// How long the leaders must stay unchanged to count as stable. It is longer than a leader waits before it
/// transfers leadership to the preferred node.
const STABLE_DURATION: Duration = Duration::from_secs(4);
const CREATE_THREADS: usize = 16;
const BATCH_SIZE_MAX: usize = 1_000;

pub(super) struct Shop {
    pub(super) name: String,
    pub(super) cluster: Cluster,
    /// Time from starting the nodes until all were ready and every shard had a leader.
    pub(super) start_time: Duration,
    /// The shards before any load.
    pub(super) shards: Vec<Shard>,
    /// The resident memory of each node before any load, in MiB.
    pub(super) idle_mib: Vec<f64>,
    granted: Cell<u64>,
    /// Attempts that should have been granted and failed. Each may have created a hold.
    failed: Cell<u64>,
    client: Client,
    /// The node that gets the admin requests.
    admin_node: u16,
    _proxies: Option<DelayProxies>,
    _dir: TempDir,
}

#[derive(Deserialize, PartialEq)]
pub(super) struct Shard {
    leader: Option<u16>,
    term: u64,
    members: Vec<Member>,
}

#[derive(Deserialize, PartialEq)]
struct Member {
    node: u16,
}

impl Shard {
    /// Returns the leader's node number, which is one less than its node id.
    pub(super) fn leader(&self) -> u16 {
        self.leader.unwrap() - 1
    }

    /// Returns the members' node numbers.
    pub(super) fn members(&self) -> impl Iterator<Item = u16> {
        self.members.iter().map(|member| member.node - 1)
    }
}

impl Shop {
    /// Starts a cluster with `round_trip` between its zones, and waits until its leaders are balanced and
    /// stable.
    pub(super) fn start(
        name: String,
        binary: &Path,
        topology: Topology,
        round_trip: Option<Duration>,
    ) -> Shop {
        let (dir, client) = (tempfile::tempdir().unwrap(), http_client());
        let mut cluster = Cluster::create(binary, dir.path().join("cluster"), topology);
        let peers = topology.nodes().map(|node| cluster.peer_address(node));
        let proxies = round_trip.map(|round_trip| DelayProxies::start(peers, round_trip / 2));
        let started_at = Instant::now();
        for node in topology.nodes() {
            let all = topology.nodes().zip(proxies.iter().flat_map(|proxies| proxies.addresses.clone()));
            let remote = all.filter(|&(peer, _)| topology.zone(peer) != topology.zone(node));
            cluster.start_node(node, &Vec::from_iter(remote));
        }
        let mut shop = Shop {
            name,
            cluster,
            start_time: Duration::ZERO,
            shards: Vec::new(),
            idle_mib: Vec::new(),
            granted: Cell::new(0),
            failed: Cell::new(0),
            client,
            admin_node: 0,
            _proxies: proxies,
            _dir: dir,
        };
        topology.nodes().for_each(|node| shop.wait_for_probe(node, "readyz"));
        shop.wait_for_leaders();
        shop.start_time = started_at.elapsed();
        shop.wait_until_balanced();
        shop.idle_mib = shop.resident_mib();
        shop
    }

    fn wait_for<T>(&mut self, what: &str, mut poll: impl FnMut(&Shop) -> Option<T>) -> T {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(value) = poll(self) {
                return value;
            }
            self.cluster.assert_running();
            assert!(Instant::now() < deadline, "{}: timed out waiting for {what}", self.name);
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub(super) fn wait_for_probe(&mut self, node: u16, probe: &str) {
        let url = format!("http://{}/{probe}", self.cluster.address(node));
        self.wait_for(&url, |shop| shop.client.get(&url).send().ok()?.error_for_status().ok());
    }

    pub(super) fn wait_for_leaders(&mut self) -> Vec<Shard> {
        self.wait_for("a leader of every shard", Shop::read_shards)
    }

    fn wait_until_balanced(&mut self) {
        let storage_nodes = self.cluster.topology.storage_nodes;
        let fewest = usize::from(self.cluster.topology.shards / storage_nodes);
        self.shards = self.wait_for("balanced and stable leaders", |shop| {
            let shards = shop.read_shards()?;
            let led = |node| shards.iter().filter(|shard| shard.leader() == node).count();
            if !(0..storage_nodes).all(|node| (fewest..=fewest + 1).contains(&led(node))) {
                return None;
            }
            std::thread::sleep(STABLE_DURATION);
            shop.read_shards().filter(|later| *later == shards)
        });
    }

    /// Returns the shards if all have a leader.
    fn read_shards(&self) -> Option<Vec<Shard>> {
        let mut status = self.admin()(Method::GET, "cluster", None);
        let shards: Vec<Shard> = serde_json::from_value(status["shards"].take()).unwrap();
        let led = shards.iter().filter(|shard| shard.leader.is_some()).count();
        (led == usize::from(self.cluster.topology.shards)).then_some(shards)
    }

    /// Returns a function that sends an admin request and can be shared by threads. It retries after a 5xx
    /// response, so the endpoint must be idempotent.
    fn admin(&self) -> impl Fn(Method, &str, Option<Value>) -> Value + Sync {
        let (client, token) = (&self.client, &self.cluster.admin_token);
        let address = self.cluster.address(self.admin_node);
        move |method, path, body| {
            let (url, deadline) = (format!("http://{address}/v1/{path}"), Instant::now() + TIMEOUT);
            loop {
                let request = client.request(method.clone(), &url).bearer_auth(token).timeout(TIMEOUT);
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

    /// Creates a product on each of the first `count` shards, and returns their ids, which start with
    /// `prefix`.
    pub(super) fn create_products(&self, prefix: &str, count: u16, stock: u64, lanes: u16) -> Vec<String> {
        let mut ids = product_ids(prefix, self.cluster.topology.shards);
        ids.truncate(count.into());
        let price = json!({ "amount": 1_999, "currency": "usd" });
        // No hold expires before the audit.
        let terms = json!({
            "name": prefix, "price": price, "stock": stock, "lanes": lanes, "payment": "external", "hold_seconds": 86_400
        });
        let admin = self.admin();
        let put = |id: &String| drop(admin(Method::PUT, &format!("products/{id}"), Some(terms.clone())));
        std::thread::scope(|scope| {
            for chunk in ids.chunks(ids.len().div_ceil(CREATE_THREADS)) {
                scope.spawn(|| chunk.iter().for_each(put));
            }
        });
        ids
    }

    /// Creates a product on shard 0 and reserves all its units. Returns its id as the only element.
    pub(super) fn create_sold_out_product(&self, lanes: u16) -> Vec<String> {
        const STOCK: usize = 600;
        let ids = self.create_products("sold-out", 1, STOCK as u64, lanes);
        self.hold_each(&vec![ids[0].clone(); STOCK]);
        ids
    }

    /// Reserves a unit for each element of `products`, and retries until all are granted. Do not pass the
    /// same product to two calls: every call uses the same buyers and idempotency keys.
    pub(super) fn hold_each(&self, products: &[String]) {
        let attempt = |(index, product)| json!({ "product_id": product, "buyer_id": format!("first-{index}"), "idempotency_key": "1", "quantity": 1 });
        let (admin, deadline) = (self.admin(), Instant::now() + TIMEOUT);
        let mut pending: Vec<Value> = products.iter().enumerate().map(attempt).collect();
        while !pending.is_empty() {
            let batch = pending.split_off(pending.len().saturating_sub(BATCH_SIZE_MAX));
            let unsent = pending.len();
            let response = admin(Method::POST, "reservations/batch", Some(json!({ "attempts": batch })));
            for (index, attempt) in batch.into_iter().enumerate() {
                let result = &response["results"][index];
                if result["status"] != GRANTED {
                    let can_retry = result["status"].as_u64() >= Some(500) && Instant::now() < deadline;
                    assert!(can_retry, "{}: {attempt} got {result}", self.name);
                    pending.push(attempt);
                }
            }
            if pending.len() > unsent {
                std::thread::sleep(RETRY_INTERVAL);
            }
        }
        self.count_holds(products.len() as u64, 0);
    }

    pub(super) fn count_holds(&self, granted: u64, failed: u64) {
        self.granted.set(self.granted.get() + granted);
        self.failed.set(self.failed.get() + failed);
    }

    pub(super) fn granted(&self) -> u64 {
        self.granted.get()
    }

    /// Kills `node`, and sends further admin requests to another node.
    pub(super) fn kill(&mut self, node: u16) {
        self.admin_node = u16::from(node == 0);
        self.cluster.kill(node);
    }

    pub(super) fn wait_until_idle(&self) {
        cpu_time::wait_until_idle(&self.cluster.pids(), || false);
    }

    fn resident_mib(&self) -> Vec<f64> {
        let kib = |pid| Process::new(pid).unwrap().status().unwrap().vmrss.unwrap();
        self.cluster.pids().into_iter().map(|pid| kib(pid) as f64 / 1_024.0).collect()
    }

    /// Returns the number of Raft terms that have begun since the cluster became stable, over all shards.
    pub(super) fn elections(&mut self) -> u64 {
        let terms = |shards: &[Shard]| shards.iter().map(|shard| shard.term).sum::<u64>();
        terms(&self.wait_for_leaders()) - terms(&self.shards)
    }

    /// Panics unless the audit is clean and recounts as many holds as the clients were granted.
    pub(super) fn audit(&self) {
        let (name, audit) = (&self.name, self.admin()(Method::GET, "audit", None));
        assert!(
            audit["ok"] == true,
            "{name}: violations {}, not reached {}",
            audit["violations"],
            audit["not_reached"]
        );
        // A follower may lag, so use each product's highest count over its replicas.
        let mut by_product = BTreeMap::<_, u64>::new();
        for row in audit["products"].as_array().unwrap() {
            let held = by_product.entry(row["product_id"].as_str()).or_default();
            *held = row["counted_held"].as_u64().unwrap().max(*held);
        }
        let (held, granted, failed) =
            (by_product.values().sum::<u64>(), self.granted.get(), self.failed.get());
        assert!(
            (granted..=granted + failed).contains(&held),
            "{name}: the audit found {held} holds, but {granted} attempts were granted and {failed} failed"
        );
    }

    /// Audits the cluster, and reports its elections and memory.
    pub(super) fn finish(&mut self) -> Report {
        let (resident_mib, elections, holds) = (self.resident_mib(), self.elections(), self.granted());
        self.audit();
        let text = format!(
            "{}: {} holds, clean audit, {elections} elections; resident MiB by node: idle {:.0?}, finally {resident_mib:.0?}",
            self.name,
            thousands(holds as f64),
            self.idle_mib
        );
        let result = json!({ "holds": holds, "elections": elections, "idle_mib": self.idle_mib, "final_mib": resident_mib });
        Report { text, json: json!({ self.name.as_str(): result }), rows: Vec::new() }
    }
}

/// Returns a product id for each shard, in shard order. The mapping is the same in every release.
fn product_ids(prefix: &str, shards: u16) -> Vec<String> {
    let (mut by_shard, mut number) = (BTreeMap::new(), 0);
    while by_shard.len() < usize::from(shards) {
        let id = format!("{prefix}-{number}");
        let fnv1a = id.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
        });
        by_shard.entry((fnv1a >> 16) % u64::from(shards)).or_insert(id);
        number += 1;
    }
    by_shard.into_values().collect()
}
