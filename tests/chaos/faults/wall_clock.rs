//! Tests that holds expire on time, and never early, when one node's wall clock is wrong. The clock is off by
//! an hour or a day, or keeps jumping. Meanwhile a shard leader is killed. Also tests that such a clock deletes
//! no backup and no event.

use std::time::{Duration, Instant, SystemTime};

use backups::series::BackupId;
use cluster::invariants::wait_until_caught_up;
use cluster::{
    ApiRequest, AvailabilityProbe, BackgroundTask, Cluster, ClusterSettings, NODE_IDS, NodeClock, Product,
    assert_no_violations, if_short_run_else, let_time_pass, wait_until, wait_until_some,
};
use serde_json::Value;

use super::hold_polling::{GrantedHold, assert_expire_on_time, poll_until_expired, reserve_for_buyers};

/// The node with the skewed clock.
const SKEWED_NODE: u64 = 2;
/// The shard whose preferred leader is the skewed node. The cluster hands each shard's leadership back to its
/// preferred leader when that node is available.
const SKEWED_SHARD: usize = 1;
/// Number of holds per shard that expire in each scenario.
const SHORT_HOLD_COUNT: u64 = 8;
/// Duration of the holds that must not expire. It is shorter than the skew, so a node that trusted the skewed
/// clock would expire them.
const LONG_HOLD_DURATION: Duration = Duration::from_secs(1_800);
const LONG_HOLD_COUNT: u64 = 30;
/// How long before the first hold expires the leader is killed.
const KILL_LEAD_TIME: Duration = Duration::from_millis(400);
const JUMP_INTERVAL: Duration = Duration::from_millis(15);
/// Allowed difference between the timestamp in a reservation id (a UUIDv7) and the skewed clock's time.
const ID_TIMESTAMP_TOLERANCE_MS: i64 = 2_000;
/// Time allowed for the preferred leader to take over on a loaded machine.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);

/// Backups and events are checked for their age once a second, and this many backups take longer.
const BACKUPS_PER_RETENTION_CHECK: u64 = 15;
const BACKUPS_TIMEOUT: Duration = Duration::from_secs(60);

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
const SHARD_COUNT: u16 = 3;

/// Clock offsets in milliseconds. With more than one, the clock cycles through them.
#[derive(Clone, Copy, Debug)]
struct ClockOffsetsMs(&'static [i64]);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaderToKill {
    /// The skewed node. It restarts with the same skew and regains leadership.
    Skewed,
    /// Another node, so that the skewed node is one of only two nodes that are still running.
    Other,
}

/// The scenarios, run in order. A scenario that kills the skewed node first waits until that node leads
/// `SKEWED_SHARD`.
const SCENARIOS: [(ClockOffsetsMs, LeaderToKill); 5] = [
    (ClockOffsetsMs(&[HOUR_MS]), LeaderToKill::Skewed),
    (ClockOffsetsMs(&[-HOUR_MS]), LeaderToKill::Other),
    (ClockOffsetsMs(&[DAY_MS]), LeaderToKill::Other),
    (ClockOffsetsMs(&[-DAY_MS]), LeaderToKill::Skewed),
    (ClockOffsetsMs(&[DAY_MS, -DAY_MS, 0, HOUR_MS, -HOUR_MS]), LeaderToKill::Other),
];

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn skewed_clock_does_not_affect_hold_expiry() {
    let mut cluster = Cluster::prepare(ClusterSettings::with_exclusive_machine_use());
    cluster.install_clocks();
    cluster.start_all().await;
    let mut availability_probe = AvailabilityProbe::start(&cluster).await;
    let long_hold_products = product_per_shard("kept", LONG_HOLD_COUNT, LONG_HOLD_DURATION);
    create_and_reserve_products(&cluster, &long_hold_products, LONG_HOLD_DURATION, LONG_HOLD_COUNT).await;
    let mut short_hold_products = Vec::new();
    for (number, (skew, victim)) in SCENARIOS.into_iter().enumerate() {
        let products =
            product_per_shard(&format!("scenario-{number}"), SHORT_HOLD_COUNT, short_hold_duration());
        run_scenario(&mut cluster, &mut availability_probe, &products, skew, victim).await;
        short_hold_products.extend(products);
    }
    wait_until_caught_up(&cluster).await;
    let mut violations = stock_violations(&cluster, &long_hold_products, (0, LONG_HOLD_COUNT)).await;
    violations.extend(stock_violations(&cluster, &short_hold_products, (SHORT_HOLD_COUNT, 0)).await);
    assert_no_violations(&violations);
}

/// Returns the duration of the holds that expire during the test.
fn short_hold_duration() -> Duration {
    Duration::from_secs(if_short_run_else(2, 3))
}

/// Creates holds on `products` under `skew`, kills a leader just before they expire, and checks the expiry
/// times.
async fn run_scenario(
    cluster: &mut Cluster,
    availability_probe: &mut AvailabilityProbe,
    products: &[Product],
    skew: ClockOffsetsMs,
    victim: LeaderToKill,
) {
    cluster
        .timeline
        .record(format!("node {SKEWED_NODE} clock offsets: {skew:?} ms; next victim: {victim:?}"));
    if victim == LeaderToKill::Skewed {
        // Wait for this shard in particular. Any other shard that the skewed node leads could move to its own
        // preferred leader before the kill.
        wait_until("the skewed node leads its preferred shard", LEADER_TIMEOUT, || async {
            cluster.api.leaders(SKEWED_NODE).await.get(SKEWED_SHARD) == Some(&Some(SKEWED_NODE))
        })
        .await;
    }
    let skew_task = start_skewing(cluster.clock(SKEWED_NODE), skew);
    let holds = create_and_reserve_products(cluster, products, short_hold_duration(), SHORT_HOLD_COUNT).await;
    assert_ids_show_skew(&holds, skew);
    let first_request_at = holds.iter().map(|hold| hold.requested_at).min().expect("at least one hold");
    let expiry_pollers = poll_until_expired(&cluster.api, holds);
    tokio::time::sleep_until((first_request_at + short_hold_duration() - KILL_LEAD_TIME).into()).await;
    let mut leaders = Vec::new();
    for product in products {
        leaders.push((product.id.clone(), cluster.leader_of(&product.id).await));
    }
    let is_victim = |leader: &u64| (*leader == SKEWED_NODE) == (victim == LeaderToKill::Skewed);
    let killed_node =
        leaders.iter().map(|(_, leader)| *leader).find(is_victim).expect("each node leads a shard");
    cluster.kill(&[killed_node]);
    let killed_at = Instant::now();
    let recovered_at = killed_at + availability_probe.assert_recovers(killed_at).await;
    let had_outage =
        |product: &str| leaders.iter().any(|(id, leader)| id == product && *leader == killed_node);
    assert_expire_on_time(expiry_pollers, |product| had_outage(product).then_some(recovered_at)).await;
    cluster.start_and_wait(&[killed_node]).await;
    skew_task.stop().await;
}

fn product_per_shard(name: &str, stock: u64, hold_duration: Duration) -> Vec<Product> {
    (0..SHARD_COUNT)
        .map(|shard| Product::on_shard(shard, name, stock).with_hold_seconds(hold_duration.as_secs()))
        .collect()
}

/// Creates `products`, and makes `hold_count` one-unit holds on each through the skewed node.
async fn create_and_reserve_products(
    cluster: &Cluster,
    products: &[Product],
    hold_duration: Duration,
    hold_count: u64,
) -> Vec<GrantedHold> {
    let mut holds = Vec::new();
    for product in products {
        cluster.api.put_product(product).await;
        // Reserve two at a time, so that a jumping clock changes between requests.
        for buyer in (0..hold_count).step_by(2) {
            holds.extend(
                reserve_for_buyers(&cluster.api, SKEWED_NODE, &product.id, hold_duration, buyer..buyer + 2)
                    .await,
            );
        }
    }
    holds
}

/// Asserts that the skew took effect, using the timestamps in the reservation ids that the skewed node
/// generated.
fn assert_ids_show_skew(holds: &[GrantedHold], ClockOffsetsMs(skew_ms): ClockOffsetsMs) {
    let unix_ms = |instant: Instant| {
        let time = SystemTime::now() - instant.elapsed();
        let since_epoch = time.duration_since(SystemTime::UNIX_EPOCH).expect("clock is after the Unix epoch");
        i64::try_from(since_epoch.as_millis()).expect("timestamp fits in i64")
    };
    let mut is_offset_observed = vec![false; skew_ms.len()];
    for hold in holds.iter().filter(|hold| hold.node == SKEWED_NODE) {
        let created_at = id_timestamp_ms(&hold.reservation);
        let earliest = unix_ms(hold.requested_at) - ID_TIMESTAMP_TOLERANCE_MS;
        let latest = unix_ms(hold.granted_at) + ID_TIMESTAMP_TOLERANCE_MS;
        let index = skew_ms.iter().position(|skew_ms| (earliest..=latest).contains(&(created_at - skew_ms)));
        is_offset_observed[index.unwrap_or_else(|| {
            panic!("id matches none of the offsets {skew_ms:?} ms: {hold:?}, created at {created_at}")
        })] = true;
    }
    let observed_count = is_offset_observed.iter().filter(|seen| **seen).count();
    assert!(
        observed_count >= 1 && observed_count >= skew_ms.len().min(2),
        "too few of the offsets {skew_ms:?} ms appear in ids"
    );
}

/// Returns the Unix timestamp of a UUIDv7 in milliseconds.
fn id_timestamp_ms(id: &str) -> i64 {
    let created_at =
        uuid::Uuid::try_parse(id).expect("valid UUID").get_timestamp().expect("UUID has a timestamp");
    let (seconds, nanos) = created_at.to_unix();
    i64::try_from(seconds).expect("timestamp fits in i64") * 1_000 + i64::from(nanos / 1_000_000)
}

/// Reports products whose `(available, held)` counts differ from `expected` on any node.
async fn stock_violations(cluster: &Cluster, products: &[Product], expected: (u64, u64)) -> Vec<String> {
    let mut violations = Vec::new();
    for node in NODE_IDS {
        for product in products {
            let stock = cluster.api.fetch_stock(node, &product.id).await.expect("node responds");
            let units = (stock["available"].as_u64(), stock["held"].as_u64());
            if units != (Some(expected.0), Some(expected.1)) {
                violations.push(format!(
                    "deadlines (I6): at node {node}, {} is {stock}, expected: {expected:?}",
                    product.id
                ));
            }
        }
    }
    violations
}

/// Cycles a clock through its offsets until stopped.
fn start_skewing(clock: NodeClock, ClockOffsetsMs(skew_ms): ClockOffsetsMs) -> BackgroundTask<()> {
    clock.set_offset_ms(skew_ms[0]);
    BackgroundTask::spawn(move |stop| async move {
        let mut step = 0;
        while !stop.is_set() {
            clock.set_offset_ms(skew_ms[step % skew_ms.len()]);
            step += 1;
            let_time_pass(JUMP_INTERVAL).await;
        }
    })
}

/// Starts a cluster with one shard, whose leader is node 1 and takes a backup after each write.
async fn start_with_backups(retention: &str) -> Cluster {
    let mut cluster = Cluster::prepare(ClusterSettings { shard_count: 1, ..ClusterSettings::light_load() });
    std::fs::create_dir(cluster.file_path("backups")).expect("the directory is created");
    let config = std::fs::read_to_string(cluster.config_path()).expect("the file is readable");
    let config = format!("{config}\n[backup]\nurl = 'backups'\ninterval = '100ms'\n{retention}");
    std::fs::write(cluster.config_path(), config).expect("the file is written");

    cluster.install_clocks();
    cluster.start_all().await;
    cluster.leader_among(0, &[1]).await;
    cluster
}

async fn list_backups(cluster: &Cluster) -> Vec<BackupId> {
    let output = cluster.run_cli(&[], "backup list --config cluster.toml --json").await;
    // The command fails while there is no backup, or if one is deleted meanwhile.
    let output: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
    let backups = output["backups"].as_array().into_iter().flatten();
    backups.map(|backup| backup["id"].as_str().and_then(BackupId::parse).expect("an id")).collect()
}

/// Writes until the cluster has taken `count` more backups, and returns the newest one.
async fn take_backups(cluster: &Cluster, count: u64) -> BackupId {
    let mut number = list_backups(cluster).await.last().map_or(0, |newest| newest.number);
    let last_number = number + count;

    // Each backup has its own timeout, because listing them gets slower as they pile up.
    loop {
        let newest = wait_until_some("a backup is taken", BACKUPS_TIMEOUT, async || {
            cluster.api.put_product(&Product::new(uuid::Uuid::new_v4().to_string(), 1)).await;
            list_backups(cluster).await.pop().filter(|newest| newest.number > number)
        })
        .await;
        if newest.number >= last_number {
            return newest;
        }
        number = newest.number;
    }
}

async fn oldest_event(cluster: &Cluster, node: u64) -> Value {
    let request = ApiRequest::get("/v1/events?limit=1").with_admin_token();
    cluster.api.call(node, &request).await.body["data"][0].take()
}

#[tokio::test]
async fn wrong_clock_deletes_no_backup_and_no_event() {
    let cluster = start_with_backups("").await;
    take_backups(&cluster, 2).await;
    let first_event = oldest_event(&cluster, 1).await;
    assert!(first_event.is_object());

    // The backups that are named while the clock is behind look old once it is right again.
    for offset_ms in [8 * DAY_MS, -8 * DAY_MS, 0] {
        cluster.clock(1).set_offset_ms(offset_ms);
        let newest = take_backups(&cluster, BACKUPS_PER_RETENTION_CHECK).await;

        assert_eq!(oldest_event(&cluster, 1).await, first_event, "at an offset of {offset_ms} ms");
        let numbers = Vec::from_iter(list_backups(&cluster).await.iter().map(|backup| backup.number));
        assert!(numbers.starts_with(&Vec::from_iter(1..=newest.number)), "{offset_ms} ms: {numbers:?}");
        assert_eq!(newest.started_at > SystemTime::now(), offset_ms > 0, "{newest:?} has the node's time");
    }
}

#[tokio::test]
async fn backups_from_the_future_expire_like_any_other() {
    let cluster = start_with_backups("keep = '1s'").await;
    take_backups(&cluster, 1).await;
    cluster.clock(1).set_offset_ms(400 * DAY_MS);
    let from_the_future = take_backups(&cluster, 3).await;
    assert!(from_the_future.started_at > SystemTime::now());

    cluster.clock(1).set_offset_ms(0);
    take_backups(&cluster, 3).await;
    wait_until("only later backups are left", BACKUPS_TIMEOUT, async || {
        list_backups(&cluster).await.first().is_some_and(|oldest| oldest.number > from_the_future.number)
    })
    .await;
}
