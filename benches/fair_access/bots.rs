//! Measures the share of the stock that bots get in three kinds of sale: an open sale, a queue and a draw.
//! Each buyer may get one unit.
//!
//! Bots join the queue or draw first. They then rejoin, poll and try to reserve without pause, and ignore
//! rate limits. Humans join once, poll as often as the server suggests, and reserve when they are admitted.
//! All buyers arrive before the sale opens. Per-address rate limits and anti-bot challenges are off, as if
//! each bot had its own address and solved challenges for free.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::future::ready;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

use cluster::{TestRng, let_time_pass, wait_until};
use harness::RESERVATION_GRANTED_STATUS;
use serde_json::{Value, json};

use crate::connection::{Connection, RequestTemplate, distribute_requests, run_on_each_connection};
use crate::fixture::{ClusterFixture, DISTANT_OPENING_DELAY, format_rfc3339, json_f64, time_until};

/// Connections of all bots together. Each is always busy, so the bots send roughly 90% or more of all
/// requests.
const BOT_CONNECTION_COUNT: usize = 800;
const HUMAN_CONNECTION_COUNT: usize = 24;
/// Time from the last buyer's arrival until the sale opens.
const OPENING_DELAY: Duration = Duration::from_secs(2);
/// The time that a human takes to react to the opening of an open sale.
const HUMAN_REACTION_MS: Range<u64> = 200..2_000;
/// How long a buyer who is admitted from the queue may reserve. The server suggests a poll interval of at
/// most a third of this time.
const ADMISSION_SECONDS: u64 = 60;
/// How long a connection sleeps when no buyer is due.
const IDLE_SLEEP: Duration = Duration::from_millis(10);
const SALE_TIMEOUT: Duration = Duration::from_secs(600);

/// What a buyer does after a turn on a connection.
enum TurnOutcome {
    Wait(Duration),
    GotUnit,
    GiveUp,
}

/// The bots or the humans. Buyers take turns on the connections, in the order in which they are due.
struct BuyerPool {
    /// Each buyer's next turn, as (due time, buyer, number of earlier turns).
    next_turns: RefCell<BinaryHeap<Reverse<(Instant, u64, u32)>>>,
    units_won: Cell<u64>,
}

impl BuyerPool {
    fn new(buyers: Range<u64>) -> BuyerPool {
        let now = Instant::now();
        BuyerPool {
            next_turns: RefCell::new(buyers.map(|buyer| Reverse((now, buyer, 0))).collect()),
            units_won: Cell::new(0),
        }
    }

    /// Calls `take_turn` with each buyer that is due and the number of that buyer's earlier turns.
    async fn run(
        &self,
        connections: &mut [Connection],
        is_over: &dyn Fn() -> bool,
        take_turn: impl AsyncFn(&mut Connection, u64, u32) -> TurnOutcome,
    ) {
        run_on_each_connection(connections, async |connection| {
            while !is_over() {
                let Some((buyer, turn)) = self.pop_due() else {
                    let_time_pass(IDLE_SLEEP).await;
                    continue;
                };
                match take_turn(connection, buyer, turn).await {
                    TurnOutcome::Wait(delay) => {
                        self.next_turns.borrow_mut().push(Reverse((Instant::now() + delay, buyer, turn + 1)))
                    }
                    TurnOutcome::GotUnit => self.units_won.set(self.units_won.get() + 1),
                    TurnOutcome::GiveUp => {}
                }
            }
        })
        .await;
    }

    fn pop_due(&self) -> Option<(u64, u32)> {
        let mut due = self.next_turns.borrow_mut();
        due.peek().filter(|Reverse((time, ..))| *time <= Instant::now())?;
        due.pop().map(|Reverse((_, buyer, turn))| (buyer, turn))
    }
}

/// A sale of `stock_units` to `buyer_count` buyers. The buyers with numbers below `bot_count` are the bots.
struct BotScenario {
    fixture: ClusterFixture,
    buyer_count: u64,
    bot_count: u64,
    stock_units: u64,
}

pub(crate) async fn run(buyer_count: u64) -> Value {
    let scenario = BotScenario {
        fixture: ClusterFixture::start().await,
        buyer_count,
        bot_count: buyer_count / 10,
        stock_units: buyer_count / 5,
    };
    let open = Box::pin(scenario.run_open_sale()).await;
    let (queue, join_duration) = Box::pin(scenario.run_queue_sale()).await;
    let draw = Box::pin(scenario.run_draw_sale(join_duration)).await;
    json!({ "identities": buyer_count, "bots": scenario.bot_count, "units": scenario.stock_units, "modes": [open, queue, draw] })
}

impl BotScenario {
    async fn run_open_sale(&self) -> Value {
        let opens_at = SystemTime::now() + OPENING_DELAY;
        let fields = json!({ "payment": "none", "opens_at": format_rfc3339(opens_at) });
        let reserve =
            RequestTemplate::reserve(&self.fixture.add_product("open", self.stock_units, fields).await);
        let bot_turn = async |connection: &mut Connection, buyer: u64, _: u32| {
            try_reserve(connection, &reserve, buyer).await
        };
        let human_turn = async |connection: &mut Connection, buyer: u64, turn: u32| {
            if turn == 0 {
                let reaction_ms = HUMAN_REACTION_MS.start
                    + TestRng::new(0, buyer).next_below(HUMAN_REACTION_MS.end - HUMAN_REACTION_MS.start);
                return TurnOutcome::Wait(time_until(opens_at) + Duration::from_millis(reaction_ms));
            }
            if connection.call(&reserve, buyer).await == RESERVATION_GRANTED_STATUS {
                TurnOutcome::GotUnit
            } else {
                TurnOutcome::GiveUp
            }
        };
        self.run_until_sold_out("open", None, bot_turn, human_turn).await
    }

    /// Runs the sale with a queue. Returns the result, and the time that all buyers took to join.
    async fn run_queue_sale(&self) -> (Value, Duration) {
        let product_group =
            &self.fixture.add_product("queue", self.stock_units, json!({ "payment": "none" })).await;
        // Admit a tenth as many buyers at a time as there are units. A higher limit would favour the bots,
        // because the last buyers to be admitted race for the last units.
        let set_opening = |delay| {
            self.fixture.set_queue(
                product_group,
                self.stock_units / 10,
                ADMISSION_SECONDS,
                SystemTime::now() + delay,
            )
        };
        set_opening(DISTANT_OPENING_DELAY).await;
        let (join, poll, reserve) = (
            RequestTemplate::join_queue(product_group),
            RequestTemplate::poll_queue(product_group),
            RequestTemplate::reserve(product_group),
        );
        let bot_turn = async |connection: &mut Connection, buyer: u64, turn: u32| {
            connection.call(if turn.is_multiple_of(4) { &join } else { &poll }, buyer).await;
            try_reserve(connection, &reserve, buyer).await
        };
        let (started_at, joined_count) = (Instant::now(), Cell::new(self.bot_count));
        let human_turn = async |connection: &mut Connection, buyer: u64, turn: u32| {
            connection.call_expecting(if turn == 0 { &join } else { &poll }, buyer, 200).await;
            joined_count.set(joined_count.get() + u64::from(turn == 0));
            let queue_entry = connection.json();
            if queue_entry["status"] == "admitted"
                && connection.call(&reserve, buyer).await == RESERVATION_GRANTED_STATUS
            {
                return TurnOutcome::GotUnit;
            }
            queue_entry["poll_after_seconds"]
                .as_u64()
                .map_or(TurnOutcome::GiveUp, |seconds| TurnOutcome::Wait(Duration::from_secs(seconds)))
        };
        let open_when_all_joined = async {
            wait_until("everyone has joined", SALE_TIMEOUT, || ready(joined_count.get() == self.buyer_count))
                .await;
            let join_duration = started_at.elapsed();
            set_opening(OPENING_DELAY).await;
            join_duration
        };
        tokio::join!(
            self.run_until_sold_out("queue", Some(&join), bot_turn, human_turn),
            open_when_all_joined
        )
    }

    /// Runs the sale as a draw. The draw must stay open until all buyers have entered, but its closing time
    /// cannot be changed later. `join_duration` estimates how long they need: it is the time that they took
    /// to join the queue in the previous sale.
    async fn run_draw_sale(&self, join_duration: Duration) -> Value {
        let product_group =
            &self.fixture.add_product("draw", self.stock_units, json!({ "payment": "none" })).await;
        let closes_at = SystemTime::now() + join_duration.mul_f64(1.5) + OPENING_DELAY;
        let winners_drawn_at = self.fixture.start_draw(product_group, closes_at, 2).await;
        let (enter, poll, reserve) = (
            RequestTemplate::enter_draw(product_group),
            RequestTemplate::poll_draw(product_group),
            RequestTemplate::reserve(product_group),
        );
        let has_won = |connection: &Connection| connection.body().contains(r#""status":"won""#);
        let bot_turn = async |connection: &mut Connection, buyer: u64, turn: u32| {
            connection.call(if turn.is_multiple_of(4) { &enter } else { &poll }, buyer).await;
            if has_won(connection) {
                TurnOutcome::GotUnit
            } else {
                try_reserve(connection, &reserve, buyer).await
            }
        };
        let human_turn = async |connection: &mut Connection, buyer: u64, turn: u32| {
            connection.call(if turn == 0 { &enter } else { &poll }, buyer).await;
            if connection.body().contains(r#""status":"entered""#) {
                return TurnOutcome::Wait(time_until(winners_drawn_at) + Duration::from_secs(1));
            }
            if has_won(connection) { TurnOutcome::GotUnit } else { TurnOutcome::GiveUp }
        };
        let mut result = self.run_until_sold_out("draw", Some(&enter), bot_turn, human_turn).await;
        result["present"] =
            self.fixture.get_access_mode_and_state(product_group).await["draw"]["entries"].take();
        result
    }

    /// Runs the bots and the humans until all units are sold. Every bot sends `join_request` before any human
    /// arrives.
    async fn run_until_sold_out(
        &self,
        access_mode: &str,
        join_request: Option<&RequestTemplate>,
        bot_turn: impl AsyncFn(&mut Connection, u64, u32) -> TurnOutcome,
        human_turn: impl AsyncFn(&mut Connection, u64, u32) -> TurnOutcome,
    ) -> Value {
        let started_at = Instant::now();
        let mut bot_connections = self.fixture.connect(BOT_CONNECTION_COUNT).await;
        let mut human_connections = self.fixture.connect(HUMAN_CONNECTION_COUNT).await;
        if let Some(join) = join_request {
            distribute_requests(&mut bot_connections, self.bot_count, async |connection, buyer| {
                connection.call_expecting(join, buyer, 200).await
            })
            .await;
        }
        let (bots, humans) =
            (BuyerPool::new(0..self.bot_count), BuyerPool::new(self.bot_count..self.buyer_count));
        let sold = || bots.units_won.get() + humans.units_won.get();
        let is_over = || {
            assert!(
                started_at.elapsed() < SALE_TIMEOUT,
                "{access_mode} mode sold only {} units in {SALE_TIMEOUT:?}",
                sold()
            );
            sold() >= self.stock_units
        };
        tokio::join!(
            bots.run(&mut bot_connections, &is_over, bot_turn),
            humans.run(&mut human_connections, &is_over, human_turn)
        );
        assert_eq!(sold(), self.stock_units);
        let [bot_requests, human_requests] = [bot_connections, human_connections]
            .map(|connections| connections.iter().map(|connection| connection.requests_sent).sum::<u64>());
        let request_count = bot_requests + human_requests;
        json!({
            "mode": access_mode, "present": self.buyer_count, "seconds": started_at.elapsed().as_secs_f64(),
            "requests": request_count, "bot_request_percent": 100.0 * bot_requests as f64 / request_count as f64,
            "bot_units": bots.units_won.get(), "bot_unit_percent": 100.0 * bots.units_won.get() as f64 / self.stock_units as f64,
        })
    }
}

async fn try_reserve(connection: &mut Connection, reserve: &RequestTemplate, buyer: u64) -> TurnOutcome {
    if connection.call(reserve, buyer).await == RESERVATION_GRANTED_STATUS {
        TurnOutcome::GotUnit
    } else {
        TurnOutcome::Wait(Duration::ZERO)
    }
}

pub(crate) fn print(result: &Value) {
    println!("bots: {} of {} identities, {} units", result["bots"], result["identities"], result["units"]);
    println!("mode    present  seconds  requests  bots' requests  bots' units");
    for mode in result["modes"].as_array().unwrap() {
        let [present, seconds, requests, request_share, unit_share] =
            ["present", "seconds", "requests", "bot_request_percent", "bot_unit_percent"]
                .map(|name| json_f64(&mode[name]));
        let name = mode["mode"].as_str().unwrap();
        println!(
            "{name:<6} {present:>8} {seconds:>8.1} {requests:>9} {request_share:>14.1}% {unit_share:>11.1}%"
        );
    }
}
