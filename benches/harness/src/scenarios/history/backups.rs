//! Measures the cost of scheduled backups on one node, which writes them to a directory on its own disk.
//!
//! For throughput, each round runs two new nodes with the same live orders, one after the other, with and without
//! backups. A round lasts one backup interval and contains one backup. For memory, nodes with a small and a large
//! archive take their first backup, which copies the whole archive.

use std::cell::Cell;
use std::path::Path;
use std::time::{Duration, Instant};

use clap::{Args, value_parser};
use cluster::{Product, let_time_pass};
use serde_json::json;

use super::fixture::{NODE_ID, NodeFixture, TIMEOUT};
use crate::load::{BuyerRequest, Connection, RESERVATION_GRANTED_STATUS, run_on_each_connection};
use crate::measure::min_median_max;
use crate::nodes::{AMPLE_STOCK, DEFAULT_NODE_COUNT, product_id_on_shard};
use crate::options::RunOptions;

const CONNECTION_COUNT: usize = 64;
const MEMORY_SAMPLE_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Args)]
#[command(mut_arg("seconds", |seconds| seconds.default_value("60")))]
pub(crate) struct Options {
    #[command(flatten)]
    run: RunOptions,
    /// Number of live orders, and of orders in the large archive. The small archive has a tenth of them.
    #[arg(long, default_value_t = 1_000_000, default_value_if("quick", "true", "3000"))]
    #[arg(value_parser = value_parser!(u64).range(1_000..))]
    orders: u64,
}

pub(crate) async fn run(options: &Options, binary: &Path) {
    let mut rounds = Vec::new();
    for round in 0..options.run.round_count() {
        let mut rates = [0.0; 2];
        // Alternate the order, so that a drift in the machine's speed favors neither.
        for index in [round % 2, 1 - round % 2] {
            rates[index] = holds_per_second(options, binary, index == 1).await;
        }
        rounds.push(rates);
    }
    let [min, ratio, max] = min_median_max(&rounds, |[without, with]| with / without);
    let [without, with] = [0, 1].map(|index| min_median_max(&rounds, |rates| rates[index])[1]);
    let mut text = format!(
        "holds/s with backups ÷ without: {with:.0} ÷ {without:.0}, ratio {ratio:.2} ({min:.2} to {max:.2})"
    );
    let mut memory = Vec::new();
    for orders in [options.orders / 10, options.orders] {
        let [idle, peak] = memory_mib(binary, orders).await;
        text += &format!(
            "\n{orders} archived orders: {idle:.1} MiB without backups, at most {peak:.1} MiB during one"
        );
        memory.push(json!({ "archived_orders": orders, "idle_mib": idle, "peak_mib": peak }));
    }
    let json = json!({ "holds_per_second": rounds, "ratio": [min, ratio, max], "memory": memory });
    println!("{}", if options.run.json { json.to_string() } else { text });
}

async fn holds_per_second(options: &Options, binary: &Path, has_backups: bool) -> f64 {
    let (mut node, interval) = (NodeFixture::prepare(binary, options.orders), options.run.round_duration());
    if has_backups {
        start_and_back_up(&mut node, interval).await;
        // The next backup then starts early enough to finish within the round.
        let_time_pass(interval * 2 / 3).await;
    } else {
        node.start("off").await;
    }
    let mut requests = Vec::new();
    for shard in 0..DEFAULT_NODE_COUNT {
        let product = Product::new(product_id_on_shard("shoe", shard, DEFAULT_NODE_COUNT), AMPLE_STOCK);
        requests.push(BuyerRequest::reserve(&product.id));
        node.cluster.api.put_product(&product.with_hold_seconds(3_600)).await;
    }
    let mut connections =
        Connection::open_all(&[node.cluster.ports.http_address(NODE_ID)], CONNECTION_COUNT).await;
    let (backups_before, holds, started_at) = (backup_count(&node).await, Cell::new(0), Instant::now());
    run_on_each_connection(&mut connections, async |connection| {
        while started_at.elapsed() < interval {
            let buyer: usize = holds.replace(holds.get() + 1);
            connection
                .call_expecting(&requests[buyer % requests.len()], buyer as u64, RESERVATION_GRANTED_STATUS)
                .await;
        }
    })
    .await;
    let rate = holds.get() as f64 / started_at.elapsed().as_secs_f64();
    let backups = backup_count(&node).await - backups_before;
    eprintln!("{rate:.0} holds/s, {backups} backups");
    assert!(
        options.run.quick || has_backups == (backups > 0),
        "no backup finished in the round; raise --seconds"
    );
    rate
}

/// Returns the resident memory without backups, and its peak during the first one.
async fn memory_mib(binary: &Path, archived_orders: u64) -> [f64; 2] {
    let mut node = NodeFixture::prepare(binary, archived_orders);
    node.start("0s").await;
    node.wait_until_archived().await;
    node.time_next_order_list().await;
    node.wait_for_snapshots().await;
    node.stop().await;
    node.start("off").await;
    let idle = node.memory_mib();
    node.stop().await;
    [idle, start_and_back_up(&mut node, TIMEOUT).await]
}

/// Starts the node with backups, and returns its peak memory until the first one is complete.
async fn start_and_back_up(node: &mut NodeFixture, interval: Duration) -> f64 {
    std::fs::create_dir_all(node.cluster.file_path("backups")).expect("directory is created");
    node.cluster.set_env("FLASHSALE__BACKUP__URL", "backups");
    node.cluster.set_env("FLASHSALE__BACKUP__INTERVAL", &format!("{}ms", interval.as_millis()));
    node.start("off").await;
    let (mut peak, started_at) = (node.memory_mib(), Instant::now());
    while backup_count(node).await == 0 {
        assert!(started_at.elapsed() < TIMEOUT, "no backup after {TIMEOUT:?}");
        let_time_pass(MEMORY_SAMPLE_INTERVAL).await;
        peak = peak.max(node.memory_mib());
    }
    peak
}

async fn backup_count(node: &NodeFixture) -> u64 {
    node.cluster.api.metric_sum(NODE_ID, "flashsale_backups_total", "").await.expect("the node responds")
}
