//! One node's wall clock is off by an hour or a day, or keeps jumping, while that node or another leader is
//! killed. Holds must expire on time and never early.

use std::time::{Duration, Instant, SystemTime};

use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::holds::{Hold, hold_all, watch};
use cluster::invariants::punctual::{Ending, violations};
use cluster::invariants::{Verdict, back, caught_up};
use cluster::{Cluster, NODES, NodeClock, Product, Pulse, Settings, until, until_some};

/// The node with the skewed clock.
const WRONG: u64 = 2;
/// Duration of the holds that expire during the test. `SHORT_HOLDS` is their number per shard.
const HOLD: Duration = Duration::from_secs(3);
const HOLDS: u64 = 8;
/// Duration of the holds that must not expire. Shorter than the skew, so trusting the skewed clock would
/// expire them.
const KEPT: Duration = Duration::from_secs(1_800);
const KEPT_HOLDS: u64 = 30;
/// Time between the kill and the first expiry.
const BEFORE: Duration = Duration::from_millis(400);
/// Interval between clock jumps.
const JUMPS_EVERY: Duration = Duration::from_millis(15);
/// Allowed difference between an id's timestamp and the skewed time.
const MADE_WITHIN_MS: u64 = 2_000;
/// Time allowed for the preferred leader to take over on a loaded machine.
const LED_WITHIN: Duration = Duration::from_secs(20);

const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;
const SHARDS: u16 = 3;

/// Clock offsets in milliseconds. With more than one, the clock cycles through them.
#[derive(Clone, Copy, Debug)]
struct Skew(&'static [i64]);

/// The leader to kill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Victim {
    /// The skewed node. It restarts with the same skew and regains leadership.
    Wrong,
    /// Another node, which leaves the skewed clock as one of only two time sources.
    Other,
}

/// Scenarios, run in order. Those that kill the skewed node first wait for it to lead a shard.
const COURSES: [(Skew, Victim); 5] = [
    (Skew(&[HOUR]), Victim::Wrong),
    (Skew(&[-HOUR]), Victim::Other),
    (Skew(&[DAY]), Victim::Other),
    (Skew(&[-DAY]), Victim::Wrong),
    (Skew(&[DAY, -DAY, 0, HOUR, -HOUR]), Victim::Other),
];

#[tokio::test]
async fn one_wrong_wall_clock_ends_no_hold_early_or_late_whoever_leads() {
    let mut cluster = Cluster::with_clocks(Settings::alone()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    let kept = products("kept", KEPT_HOLDS, KEPT);
    hold_each(&cluster, &kept, KEPT, KEPT_HOLDS).await;
    let mut ended = Vec::new();
    for (number, (skew, victim)) in COURSES.into_iter().enumerate() {
        let products = products(&format!("course-{number}"), HOLDS, HOLD);
        run(&mut cluster, &mut pulse, &products, skew, victim).await;
        ended.extend(products);
    }
    caught_up(&cluster).await;
    let mut wrong = stocked(&cluster, &kept, (0, KEPT_HOLDS)).await;
    wrong.extend(stocked(&cluster, &ended, (HOLDS, 0)).await);
    Verdict::default().add(wrong).holds();
}

/// Creates holds on `products` under `skew`, kills a leader just before they expire, and checks the expiry
/// times.
async fn run(cluster: &mut Cluster, pulse: &mut Pulse, products: &[Product], skew: Skew, victim: Victim) {
    cluster.story.tell(format!("node {WRONG} clock offsets: {skew:?} ms; next victim: {victim:?}"));
    if victim == Victim::Wrong {
        leads_its_shard(cluster).await;
    }
    let setting = Setting::begin(cluster.clock(WRONG), skew);
    let holds = hold_each(cluster, products, HOLD, HOLDS).await;
    made_by_that_clock(&holds, skew);
    let first = holds.iter().map(|hold| hold.asked).min().expect("at least one hold");
    let watching: Vec<_> = holds
        .into_iter()
        .map(|hold| (hold.product.clone(), tokio::spawn(watch(cluster.api.clone(), hold))))
        .collect();
    until("the first hold is about to expire", HOLD, || std::future::ready(first.elapsed() >= HOLD - BEFORE))
        .await;
    let mut leaders = Vec::new();
    for product in products {
        leaders.push((product.id.clone(), cluster.leader_of(&product.id).await));
    }
    let leads = |leader: &u64| (*leader == WRONG) == (victim == Victim::Wrong);
    let killed = leaders.iter().map(|(_, leader)| *leader).find(leads).expect("each node leads a shard");
    cluster.kill(&[killed]);
    let at = Instant::now();
    let outage = back::look(pulse, at).await;
    let mut endings: Vec<Ending> = Vec::new();
    for (product, ending) in watching {
        let mut ending = ending.await.expect("poll task does not panic");
        let led_by_killed = leaders.iter().any(|(of, leader)| *of == product && *leader == killed);
        ending.back = led_by_killed.then_some(at + outage);
        endings.push(ending);
    }
    cluster.story.tell(format!("recovered after {outage:?}"));
    Verdict::default().add(violations(&endings)).add(back::violations(&[outage])).holds();
    cluster.start_node(killed);
    cluster.ready().await;
    setting.end().await;
}

/// Returns one product per shard.
fn products(name: &str, stock: u64, hold: Duration) -> Vec<Product> {
    (0..SHARDS).map(|shard| Product::on_shard(shard, name, stock).holding(hold.as_secs())).collect()
}

/// Creates `products` and reserves `count` units of each through the skewed node.
async fn hold_each(cluster: &Cluster, products: &[Product], length: Duration, count: u64) -> Vec<Hold> {
    let mut holds = Vec::new();
    for product in products {
        cluster.api.put(product).await;
        // Reserve two at a time, so that a jumping clock changes between requests.
        for buyer in (0..count).step_by(2) {
            holds.extend(hold_all(&cluster.api, WRONG, &product.id, length, buyer..buyer + 2).await);
        }
    }
    holds
}

/// Waits until the skewed node leads a shard.
async fn leads_its_shard(cluster: &Cluster) {
    let (api, story) = (&cluster.api, &cluster.story);
    let leaders = until_some("the skewed node leads a shard", LED_WITHIN, || async move {
        let shards = api.shards(WRONG).await?;
        let leaders: Option<Vec<u64>> = shards.iter().map(|shard| shard.leader).collect();
        leaders.filter(|leaders| leaders.contains(&WRONG))
    })
    .await;
    story.tell(format!("shard leaders: {leaders:?}"));
}

/// Asserts that the skew took effect, using the timestamps in the ids that the node generated.
fn made_by_that_clock(holds: &[Hold], Skew(ahead): Skew) {
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .expect("clock is after the Unix epoch")
        .as_millis();
    let now = i64::try_from(now).expect("timestamp fits in i64");
    let is_at = |ahead: &i64, made: i64| made.abs_diff(now + ahead) < MADE_WITHIN_MS;
    let mut shown = vec![false; ahead.len()];
    for hold in holds.iter().filter(|hold| hold.node == WRONG) {
        let made = made_at(&hold.reservation);
        let which = ahead.iter().position(|ahead| is_at(ahead, made));
        shown[which.unwrap_or_else(|| {
            panic!("id matches none of the offsets {ahead:?} ms: {hold:?}, created at {made}")
        })] = true;
    }
    let times = shown.iter().filter(|shown| **shown).count();
    assert!(times >= 1 && times >= ahead.len().min(2), "too few of the offsets {ahead:?} ms appear in ids");
}

/// Returns the Unix timestamp of a UUIDv7 in milliseconds.
fn made_at(id: &str) -> i64 {
    let made = uuid::Uuid::try_parse(id).expect("valid UUID").get_timestamp().expect("UUID has a timestamp");
    let (seconds, nanos) = made.to_unix();
    i64::try_from(seconds).expect("timestamp fits in i64") * 1_000 + i64::from(nanos / 1_000_000)
}

/// Reports products whose `(available, held)` counts differ from `expected` on any node.
async fn stocked(cluster: &Cluster, products: &[Product], expected: (u64, u64)) -> Vec<String> {
    let mut wrong = Vec::new();
    for node in NODES {
        for product in products {
            let stock = cluster.api.stock(node, &product.id).await.expect("node responds");
            let units = (stock["available"].as_u64(), stock["held"].as_u64());
            if units != (Some(expected.0), Some(expected.1)) {
                wrong.push(format!("I6: at node {node}, {} is {stock}, expected: {expected:?}", product.id));
            }
        }
    }
    wrong
}

/// Background task that cycles a clock through its offsets until stopped.
struct Setting {
    end: oneshot::Sender<()>,
    jumping: JoinHandle<()>,
}

impl Setting {
    fn begin(clock: NodeClock, Skew(ahead): Skew) -> Setting {
        clock.set(ahead[0]);
        let (end, mut ended) = oneshot::channel();
        let jumping = tokio::spawn(async move {
            for ahead in ahead.iter().cycle() {
                clock.set(*ahead);
                if tokio::time::timeout(JUMPS_EVERY, &mut ended).await.is_ok() {
                    return;
                }
            }
        });
        Setting { end, jumping }
    }

    async fn end(self) {
        drop(self.end);
        self.jumping.await.expect("skew task does not panic");
    }
}
