//! Measures how three large steps delay another product of the same shard: shuffling a queue when it opens,
//! deciding a draw (lottery), and a restock.
//!
//! During each step, holds arrive for the other product at a fixed rate. Their latency counts from the time
//! at which they were due, and includes retries. The restock goes to the waitlist that the draw's losers
//! form.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant, SystemTime};

use cluster::{ApiRequest, let_time_pass};
use harness::GRANTED;
use serde_json::{Value, json};

use crate::connection::{Template, on_each, repeat};
use crate::shop::{DISTANT_OPENING, Shop, number, sleep_until};

const FILL_CONNECTIONS: usize = 512;
const HOLD_CONNECTIONS: usize = 128;
/// Length of the baseline measurement, during which no large step runs.
const QUIET_TIME: Duration = Duration::from_secs(5);
/// Time for the nodes to finish a snapshot that filling the queue or the draw may have started.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Time from the start of a measurement to the start of its step.
const LEAD_TIME: Duration = Duration::from_millis(100);
/// How long the holds continue after the leader reports that a step is over, so that the followers can finish
/// the step.
const TAIL_TIME: Duration = Duration::from_millis(300);
const DRAW_DELAY_SECONDS: u64 = 8;

/// Sends holds for the other product during each step.
struct Observer<'a> {
    shop: &'a Shop,
    hold: Template,
    interval: Duration,
    next_buyer: Cell<u64>,
}

pub(crate) async fn run(buyers: u64, rate: u32) -> Value {
    let (shop, units) = (&Shop::start().await, buyers / 10);
    let hold = Template::reserve(&shop.add_product("other", 100_000_000, json!({})).await);
    let observer = Observer { shop, hold, interval: Duration::from_secs(1) / rate, next_buyer: Cell::new(0) };
    let mut steps = Vec::new();

    let queue = &shop.add_product("queue", units, json!({})).await;
    shop.set_queue(queue, 1_000, 3_600, SystemTime::now() + DISTANT_OPENING).await;
    let (join, started_at) = (Template::join_queue(queue), Instant::now());
    repeat(&mut shop.connect(FILL_CONNECTIONS).await, buyers, async |connection, buyer| {
        connection.expect(&join, buyer, 200).await;
    })
    .await;
    let fill_time = started_at.elapsed();
    let_time_pass(SETTLE_TIME).await;
    steps.push(observer.measure("quiet", SystemTime::now(), let_time_pass(QUIET_TIME)).await);
    let opens_at = SystemTime::now() + Duration::from_secs(2);
    shop.set_queue(queue, 1_000, 3_600, opens_at).await;
    let shuffled = shop.wait_for(queue, "the queue admits", |access| access["queue"]["state"] == "admitting");
    steps.push(observer.measure("shuffle", opens_at, shuffled).await);

    // A draw's closing time cannot be moved, so it is estimated from the time that the queue took to fill.
    let draw = &shop.add_product("draw", units, json!({})).await;
    let closes_at = SystemTime::now() + fill_time.mul_f64(1.4) + SETTLE_TIME;
    let round_due_at = shop.set_draw(draw, closes_at, DRAW_DELAY_SECONDS).await;
    let (enter, entries_end) = (Template::enter_draw(draw), closes_at - Duration::from_secs(1));
    repeat(&mut shop.connect(FILL_CONNECTIONS).await, buyers, async |connection, buyer| {
        if SystemTime::now() < entries_end {
            connection.call(&enter, buyer).await;
        }
    })
    .await;
    let committed =
        shop.wait_for(draw, "the draw is committed", |access| access["draw"]["commitment"].is_string());
    steps.push(observer.measure("commit", closes_at, committed).await);
    let done = shop.wait_for(draw, "the draw is done", |access| access["draw"]["status"] == "done");
    steps.push(observer.measure("draw", round_due_at, done).await);

    let drawn = shop.access(draw).await;
    let waitlisted = drawn["waitlisted"].as_u64().unwrap();
    assert!(
        drawn["draw"]["winners"] == units && waitlisted >= units,
        "too few buyers entered in time: {drawn}"
    );
    let restocked = async {
        let request = ApiRequest::post(format!("/v1/products/{draw}/stock-adjustments")).key("restock");
        shop.admin(request.body(json!({ "delta": units, "reason": "delivery" }))).await;
        shop.wait_for(draw, "all units are offered", |access| access["waitlisted"] == waitlisted - units)
            .await;
    };
    steps.push(observer.measure("restock", SystemTime::now() + SETTLE_TIME, restocked).await);
    json!({
        "shuffled": buyers, "entries": drawn["draw"]["entries"], "units": units, "holds_per_second": rate,
        "joins_per_second": buyers as f64 / fill_time.as_secs_f64(), "steps": steps,
    })
}

impl Observer<'_> {
    /// Measures a step that starts at `starts_at` and is over when `step` completes.
    async fn measure(&self, name: &str, starts_at: SystemTime, step: impl Future<Output = ()>) -> Value {
        sleep_until(starts_at - Duration::from_secs(1)).await;
        let (mut connections, terms) = (self.shop.connect(HOLD_CONNECTIONS).await, self.shop.terms().await);
        sleep_until(starts_at - LEAD_TIME).await;
        let (next_due, ends_at) = (Cell::new(Instant::now()), Cell::new(None));
        let latencies = RefCell::new(Vec::new());
        let holds = on_each(&mut connections, async |connection| {
            loop {
                let due = next_due.replace(next_due.get() + self.interval);
                tokio::time::sleep_until(due.into()).await;
                if ends_at.get().is_some_and(|end: Instant| due > end) {
                    return;
                }
                connection
                    .expect(&self.hold, self.next_buyer.replace(self.next_buyer.get() + 1), GRANTED)
                    .await;
                latencies.borrow_mut().push(due.elapsed());
            }
        });
        let timed_step = async {
            sleep_until(starts_at).await;
            step.await;
            ends_at.set(Some(Instant::now() + TAIL_TIME));
            starts_at.elapsed().unwrap_or_default()
        };
        let ((), duration) = tokio::join!(holds, timed_step);
        let mut latencies = latencies.into_inner();
        latencies.sort_unstable();
        let millis = |percent: usize| latencies[(latencies.len() - 1) * percent / 100].as_secs_f64() * 1e3;
        let sends: u64 = connections.iter().map(|connection| connection.sends).sum();
        json!({
            "step": name, "seconds": duration.as_secs_f64(), "elections": self.shop.terms().await - terms,
            "holds": latencies.len(), "retries": sends - latencies.len() as u64,
            "p50_ms": millis(50), "p99_ms": millis(99), "max_ms": millis(100),
        })
    }
}

pub(crate) fn print(result: &Value) {
    println!(
        "stall: {} shuffled, {} drawn for {} units, as many units restocked; {} holds/s on the same shard",
        result["shuffled"], result["entries"], result["units"], result["holds_per_second"]
    );
    println!("step      seconds elections     holds   retries    p50 ms    p99 ms    max ms");
    for step in result["steps"].as_array().unwrap() {
        let [seconds, elections, holds, retries, p50, p99, max] =
            ["seconds", "elections", "holds", "retries", "p50_ms", "p99_ms", "max_ms"]
                .map(|name| number(&step[name]));
        let name = step["step"].as_str().unwrap();
        println!(
            "{name:<7} {seconds:>9.2} {elections:>9} {holds:>9} {retries:>9} {p50:>9.1} {p99:>9.1} {max:>9.1}"
        );
    }
}
