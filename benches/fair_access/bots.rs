//! Measures the share of the units that bots get in each mode: open sale, queue and draw (lottery). Each
//! buyer may get one unit.
//!
//! Bots arrive first. They join again, poll and try to reserve without pause, and ignore rate limits. Humans
//! join once, poll at the given interval, and reserve when they are admitted. Everyone is present before the
//! opening. Per-address rate limits and challenges are off, as if each bot had its own address and solved
//! them for free.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::future::ready;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

use cluster::{TestRng, let_time_pass, until};
use harness::GRANTED;
use serde_json::{Value, json};

use crate::connection::{Connection, Template, on_each, repeat};
use crate::shop::{DISTANT_OPENING, Shop, number, rfc3339, time_until};

/// Connections of all bots together. Each is always busy, so the bots send about 90% of the requests or more.
const BOT_CONNECTIONS: usize = 800;
const HUMAN_CONNECTIONS: usize = 24;
/// Time from the last arrival to the opening.
const LEAD_TIME: Duration = Duration::from_secs(2);
/// The time that a human takes to react to the opening of an open sale.
const REACTION_MS: Range<u64> = 200..2_000;
/// How long a buyer who is admitted from the queue may reserve. The humans' poll interval is at most a third
/// of this time.
const ADMISSION_SECONDS: u64 = 60;
/// How long a connection sleeps when no buyer is due.
const IDLE_TIME: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(600);

/// What a buyer does after a turn on a connection.
enum Next {
    Wait(Duration),
    GotUnit,
    GiveUp,
}

/// The bots or the humans. Buyers take turns on the connections, in the order in which they are due.
struct Crowd {
    /// Each buyer's next turn, as (due time, buyer, number of earlier turns).
    due: RefCell<BinaryHeap<Reverse<(Instant, u64, u32)>>>,
    /// The units that these buyers have got.
    units: Cell<u64>,
}

impl Crowd {
    fn new(buyers: Range<u64>) -> Crowd {
        let now = Instant::now();
        Crowd {
            due: RefCell::new(buyers.map(|buyer| Reverse((now, buyer, 0))).collect()),
            units: Cell::new(0),
        }
    }

    /// Calls `act` with each buyer that is due and the number of that buyer's earlier turns.
    async fn run(
        &self,
        connections: &mut [Connection],
        is_over: &dyn Fn() -> bool,
        act: impl AsyncFn(&mut Connection, u64, u32) -> Next,
    ) {
        on_each(connections, async |connection| {
            while !is_over() {
                let Some((buyer, turn)) = self.pop_due() else {
                    let_time_pass(IDLE_TIME).await;
                    continue;
                };
                match act(connection, buyer, turn).await {
                    Next::Wait(delay) => {
                        self.due.borrow_mut().push(Reverse((Instant::now() + delay, buyer, turn + 1)))
                    }
                    Next::GotUnit => self.units.set(self.units.get() + 1),
                    Next::GiveUp => {}
                }
            }
        })
        .await;
    }

    fn pop_due(&self) -> Option<(u64, u32)> {
        let mut due = self.due.borrow_mut();
        due.peek().filter(|Reverse((time, ..))| *time <= Instant::now())?;
        due.pop().map(|Reverse((_, buyer, turn))| (buyer, turn))
    }
}

/// A sale of `units` to `identities` buyers. The buyers with numbers below `bots` are the bots.
struct Sale {
    shop: Shop,
    identities: u64,
    bots: u64,
    units: u64,
}

pub(crate) async fn run(identities: u64) -> Value {
    let sale = Sale { shop: Shop::start().await, identities, bots: identities / 10, units: identities / 5 };
    let open = Box::pin(sale.open()).await;
    let (queue, arrival_time) = Box::pin(sale.queue()).await;
    let draw = Box::pin(sale.draw(arrival_time)).await;
    json!({ "identities": identities, "bots": sale.bots, "units": sale.units, "modes": [open, queue, draw] })
}

impl Sale {
    async fn open(&self) -> Value {
        let opens_at = SystemTime::now() + LEAD_TIME;
        let fields = json!({ "payment": "none", "opens_at": rfc3339(opens_at) });
        let reserve = Template::reserve(&self.shop.add_product("open", self.units, fields).await);
        let bot = async |connection: &mut Connection, buyer: u64, _: u32| {
            try_reserve(connection, &reserve, buyer).await
        };
        let human = async |connection: &mut Connection, buyer: u64, turn: u32| {
            if turn == 0 {
                let reaction_ms =
                    REACTION_MS.start + TestRng::new(0, buyer).below(REACTION_MS.end - REACTION_MS.start);
                return Next::Wait(time_until(opens_at) + Duration::from_millis(reaction_ms));
            }
            if connection.call(&reserve, buyer).await == GRANTED { Next::GotUnit } else { Next::GiveUp }
        };
        self.sell("open", None, bot, human).await
    }

    /// Runs the sale with a queue. Returns the result, and the time that all buyers took to join.
    async fn queue(&self) -> (Value, Duration) {
        let group = &self.shop.add_product("queue", self.units, json!({ "payment": "none" })).await;
        // The last buyers to be admitted race for the last units, so more simultaneous admissions favour the
        // bots.
        let set_opening =
            |delay| self.shop.set_queue(group, self.units / 10, ADMISSION_SECONDS, SystemTime::now() + delay);
        set_opening(DISTANT_OPENING).await;
        let (join, poll, reserve) =
            (Template::join_queue(group), Template::poll_queue(group), Template::reserve(group));
        let bot = async |connection: &mut Connection, buyer: u64, turn: u32| {
            connection.call(if turn.is_multiple_of(4) { &join } else { &poll }, buyer).await;
            try_reserve(connection, &reserve, buyer).await
        };
        let (started_at, joined) = (Instant::now(), Cell::new(self.bots));
        let human = async |connection: &mut Connection, buyer: u64, turn: u32| {
            connection.expect(if turn == 0 { &join } else { &poll }, buyer, 200).await;
            joined.set(joined.get() + u64::from(turn == 0));
            let place = connection.json();
            if place["status"] == "admitted" && connection.call(&reserve, buyer).await == GRANTED {
                return Next::GotUnit;
            }
            place["poll_after_seconds"]
                .as_u64()
                .map_or(Next::GiveUp, |seconds| Next::Wait(Duration::from_secs(seconds)))
        };
        let operator = async {
            until("everyone has joined", TIMEOUT, || ready(joined.get() == self.identities)).await;
            let arrival_time = started_at.elapsed();
            set_opening(LEAD_TIME).await;
            arrival_time
        };
        tokio::join!(self.sell("queue", Some(&join), bot, human), operator)
    }

    /// Runs the sale as a draw. A draw's closing time cannot be moved, so it is estimated from the queue's
    /// `arrival_time`.
    async fn draw(&self, arrival_time: Duration) -> Value {
        let group = &self.shop.add_product("draw", self.units, json!({ "payment": "none" })).await;
        let closes_at = SystemTime::now() + arrival_time.mul_f64(1.5) + LEAD_TIME;
        let round_due_at = self.shop.set_draw(group, closes_at, 2).await;
        let (enter, poll, reserve) =
            (Template::enter_draw(group), Template::poll_draw(group), Template::reserve(group));
        let has_won = |connection: &Connection| connection.body().contains(r#""status":"won""#);
        let bot = async |connection: &mut Connection, buyer: u64, turn: u32| {
            connection.call(if turn.is_multiple_of(4) { &enter } else { &poll }, buyer).await;
            if has_won(connection) { Next::GotUnit } else { try_reserve(connection, &reserve, buyer).await }
        };
        let human = async |connection: &mut Connection, buyer: u64, turn: u32| {
            connection.call(if turn == 0 { &enter } else { &poll }, buyer).await;
            if connection.body().contains(r#""status":"entered""#) {
                return Next::Wait(time_until(round_due_at) + Duration::from_secs(1));
            }
            if has_won(connection) { Next::GotUnit } else { Next::GiveUp }
        };
        let mut result = self.sell("draw", Some(&enter), bot, human).await;
        result["present"] = self.shop.access(group).await["draw"]["entries"].take();
        result
    }

    /// Runs both crowds until they have all units. Every bot sends `join` before the first human arrives.
    async fn sell(
        &self,
        mode: &str,
        join: Option<&Template>,
        bot: impl AsyncFn(&mut Connection, u64, u32) -> Next,
        human: impl AsyncFn(&mut Connection, u64, u32) -> Next,
    ) -> Value {
        let started_at = Instant::now();
        let mut bot_connections = self.shop.connect(BOT_CONNECTIONS).await;
        let mut human_connections = self.shop.connect(HUMAN_CONNECTIONS).await;
        if let Some(join) = join {
            repeat(&mut bot_connections, self.bots, async |connection, buyer| {
                connection.expect(join, buyer, 200).await
            })
            .await;
        }
        let (bots, humans) = (Crowd::new(0..self.bots), Crowd::new(self.bots..self.identities));
        let sold = || bots.units.get() + humans.units.get();
        let is_over = || {
            assert!(started_at.elapsed() < TIMEOUT, "{mode} mode sold only {} units in {TIMEOUT:?}", sold());
            sold() >= self.units
        };
        tokio::join!(
            bots.run(&mut bot_connections, &is_over, bot),
            humans.run(&mut human_connections, &is_over, human)
        );
        assert_eq!(sold(), self.units);
        let [bot_requests, human_requests] = [bot_connections, human_connections]
            .map(|connections| connections.iter().map(|connection| connection.sends).sum::<u64>());
        let requests = bot_requests + human_requests;
        json!({
            "mode": mode, "present": self.identities, "seconds": started_at.elapsed().as_secs_f64(),
            "requests": requests, "bot_request_percent": 100.0 * bot_requests as f64 / requests as f64,
            "bot_units": bots.units.get(), "bot_unit_percent": 100.0 * bots.units.get() as f64 / self.units as f64,
        })
    }
}

async fn try_reserve(connection: &mut Connection, reserve: &Template, buyer: u64) -> Next {
    if connection.call(reserve, buyer).await == GRANTED { Next::GotUnit } else { Next::Wait(Duration::ZERO) }
}

pub(crate) fn print(result: &Value) {
    println!("bots: {} of {} identities, {} units", result["bots"], result["identities"], result["units"]);
    println!("mode    present  seconds  requests  bots' requests  bots' units");
    for mode in result["modes"].as_array().unwrap() {
        let [present, seconds, requests, request_share, unit_share] =
            ["present", "seconds", "requests", "bot_request_percent", "bot_unit_percent"]
                .map(|name| number(&mode[name]));
        let name = mode["mode"].as_str().unwrap();
        println!(
            "{name:<6} {present:>8} {seconds:>8.1} {requests:>9} {request_share:>14.1}% {unit_share:>11.1}%"
        );
    }
}
