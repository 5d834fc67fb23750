//! The arguments of `flashsale demo`, and the parameters of the sale that are derived from them.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use cli::up::PaymentSimulatorOptions;
use simulator::FaultScript;

use super::Error;
use super::watch_pace::WatchPace;
use crate::loadgen::{
    BatchArgs, BuyerBehavior, DEFAULT_THINK_TIME_MAX, HTTP2_REQUESTS_MAX, Workload, parse_rate,
};

/// Selling out takes several buyers per unit, because some buyers reserve a unit and never pay.
const BUYERS_PER_UNIT_MIN: u32 = 5;
/// Maximum stock and buyers of a sale through a queue or a draw. The limits are low because each buyer who
/// joins costs a write, and many reservations are granted at once.
const QUEUE_OR_DRAW_STOCK_MAX: u32 = 500;
const QUEUE_OR_DRAW_BUYERS_MAX: u32 = 10_000;
/// The longest time over which buyers may arrive with `--rate`.
const ARRIVAL_SECS_MAX: u32 = 3_600;
/// Maximum requests per second for each endpoint of the payment simulator. The demo copies the simulator's
/// rate limits into the nodes' configuration, which rejects limits that are too high.
const ENDPOINT_RATE_MAX: u32 = 25_000;

/// The faults that the payment provider simulator injects.
const PROVIDER_FAULT_SCRIPT: &str = r#"
[[fault]]
kind = "reset_before"
probability = 0.01
[[fault]]
kind = "reset_after"
probability = 0.02
[[fault]]
kind = "conflict"
probability = 0.01
[[fault]]
kind = "lock_timeout"
probability = 0.01
[[fault]]
kind = "error_after"
probability = 0.01
[[fault]]
kind = "delay_before"
probability = 0.05
milliseconds = 150
[[fault]]
kind = "webhook_drop"
probability = 0.05
[[fault]]
kind = "webhook_duplicate"
probability = 0.05
"#;

/// Runs a complete sale on a temporary cluster, and kills the leader partway through.
///
/// Starts three nodes in a temporary directory, opens a sale, and sends simulated buyers to all nodes over
/// HTTP. The arrival rate ramps up to what the machine can handle. Some buyers abandon their hold, some
/// cancel it, and the rest pay by card at a payment provider simulator that injects occasional faults. Buyers
/// with a declined card try another. Requests with an unknown outcome are retried with the same idempotency
/// key. While holds are active and payments are in progress, the leader of the product's shard is killed with
/// SIGKILL and restarted. A third of the stock is held back until then.
///
/// The report ends with a timeline, the evidence for each guarantee, and PASS or FAIL. It is PASS, with exit
/// status 0, only if exactly the stock was sold, no acknowledged write is lost, each order was charged once,
/// the replicas are equal, and the sale went on after the kill. Otherwise the nodes' logs are kept.
///
/// With --faults, the leader suffers each of the listed faults instead of the one kill. The cluster must
/// resume the sale during each fault, and heal after it. Most buyers arrive when the last fault starts.
///
/// With --rate, buyers arrive on a fixed schedule without waiting for earlier responses, and latency is
/// measured from each buyer's scheduled time. The schedule starts when the leader is killed, after a few slow
/// arrivals, or at once with --no-kill-leader.
///
/// With --access, the buyers join a queue and poll as instructed, or enter a draw that a local beacon
/// decides. Returned units go to the waitlist. The demo then also requires that no buyer bypassed the queue
/// or draw, and that the draw's proof is valid and matches what the buyers were told.
///
/// With --watch, the demo prints a link to the console and runs slowly enough to follow there. On a terminal,
/// it waits for Enter before the sale, and again before it stops the cluster.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The number of units, from 10 to 1000000 [default: 100, or up to 500 with --watch and no --access].
    #[arg(long, value_name = "UNITS", value_parser = clap::value_parser!(u32).range(10..=1_000_000))]
    stock: Option<u32>,
    /// The number of buyers, from 50 to 10000000; at least five per unit [default: 100000, 5000 with --watch,
    /// or 2500 with --access].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(50..=10_000_000))]
    buyers: Option<u32>,
    /// Buyers per second, in open loop: up to 100000, or 1000000 with --batch or --http2 [default: as
    /// many as the cluster serves].
    #[arg(
        long,
        value_name = "R",
        conflicts_with_all = ["access", "watch"],
        allow_negative_numbers = true,
        value_parser = parse_rate
    )]
    rate: Option<u32>,
    #[command(flatten)]
    batch: BatchArgs,
    /// Send single attempts over a few multiplexed HTTP/2 connections, as a load balancer does.
    #[arg(long, conflicts_with = "batch")]
    http2: bool,
    /// Give each buyer an ES256 JWT, with `auth.jwt.defer_signatures` on. For up to 2000000 buyers.
    #[arg(long, conflicts_with = "batch")]
    pub(super) jwt: bool,
    /// Sell through a queue or a draw, with up to 500 units and 10000 buyers.
    #[arg(long, value_name = "MODE", value_enum, ignore_case = true, conflicts_with = "batch")]
    access: Option<AccessMode>,
    /// Slow the sale down to about DURATION, from 2s to 30m, and print a link to the console [default: 60s].
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "60s", value_parser = WatchPace::parse)]
    watch: Option<WatchPace>,
    /// Do not kill the leader.
    #[arg(long)]
    no_kill_leader: bool,
    /// Faults for the leader, in order: kill, stop, pause, isolate and wipe. `all` is each of them, in an order
    /// that the seed decides.
    #[arg(long, value_name = "LIST", num_args = 1.., conflicts_with_all = ["access", "no_kill_leader"])]
    pub(super) faults: Vec<String>,
    /// Random seed; the same seed reproduces the buyers' behavior and the faults [default: random, and printed].
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Print the result as one JSON object.
    #[arg(long)]
    pub(super) json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum AccessMode {
    Queue,
    Draw,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct DemoPlan {
    /// `None` if buyers reserve directly, without a queue or a draw.
    pub(super) access_mode: Option<AccessMode>,
    /// How far `--watch` slows the sale down. `None` for a sale at full speed.
    pub(super) watch_pace: Option<WatchPace>,
    /// The fixed arrival rate that `--rate` sets. With `None`, arrivals follow `watch_pace` if it is set, and
    /// otherwise the rate that the cluster can serve.
    pub(super) arrivals_per_sec: Option<u32>,
    pub(super) batch_size: Option<usize>,
    pub(super) uses_http2: bool,
    pub(super) stock: u32,
    pub(super) buyer_count: u32,
    /// Whether the leader is killed once, as without `--faults`.
    pub(super) kills_leader: bool,
    pub(super) seed: u64,
}

impl DemoPlan {
    pub(super) const BUYER_PREFIX: &'static str = "buyer";
    /// The tokens are signed in advance, and this many take about 700 MB.
    const JWT_BUYERS_MAX: u32 = 2_000_000;
    pub(super) const PRODUCT_ID: &'static str = "demo-sneaker";
    /// The unit price in minor units.
    pub(super) const PRICE: u64 = 12_900;
    pub(super) const CURRENCY: &'static str = "usd";
    /// How long an unpaid reservation lasts. It is short, so that abandoned units return during the sale.
    const HOLD_DURATION: Duration = Duration::from_secs(3);
    /// The payment simulator's rate limits are raised so that the whole stock can be paid for in this time.
    const PAYMENT_WINDOW_SECS: u32 = 60;
    /// Maximum reservation requests in flight across all nodes.
    const CONCURRENT_REQUESTS_MAX: usize = 192;
    /// The same with `--rate`. Whenever a unit is free, every attempt waits for a commit, and a low limit would
    /// stop the arrivals meanwhile.
    const SCHEDULED_REQUESTS_MAX: usize = 768;
    /// Timeout for a whole sale at full speed.
    const SALE_TIMEOUT: Duration = Duration::from_secs(120);

    pub(super) fn from_args(args: &Args) -> Result<DemoPlan, Error> {
        let Args { access: access_mode, watch: watch_pace, rate: arrivals_per_sec, batch, .. } = *args;
        // `--watch` needs more units to fill its time, because a sale without a queue or a draw sells out
        // after only a few buyers.
        let default_stock_with_watch =
            args.buyers.map_or(500, |buyers| (buyers / BUYERS_PER_UNIT_MIN).min(500));
        let stock = args.stock.unwrap_or(if watch_pace.is_some() && access_mode.is_none() {
            default_stock_with_watch
        } else {
            100
        });
        let buyer_count = args.buyers.unwrap_or(match (access_mode, watch_pace) {
            (Some(_), _) => 2_500,
            (None, Some(_)) => stock.saturating_mul(BUYERS_PER_UNIT_MIN).max(5_000),
            (None, None) => 100_000,
        });

        if access_mode.is_some()
            && (stock > QUEUE_OR_DRAW_STOCK_MAX || buyer_count > QUEUE_OR_DRAW_BUYERS_MAX)
        {
            return Err(Error::TooLargeForQueueOrDraw {
                stock: QUEUE_OR_DRAW_STOCK_MAX,
                buyers: QUEUE_OR_DRAW_BUYERS_MAX,
            });
        }
        if args.jwt && buyer_count > DemoPlan::JWT_BUYERS_MAX {
            return Err(Error::TooManyTokens { buyers: DemoPlan::JWT_BUYERS_MAX });
        }
        let buyers_min = stock.saturating_mul(BUYERS_PER_UNIT_MIN);
        if buyer_count < buyers_min {
            return Err(Error::TooFewBuyers { buyers: buyer_count, stock, min: buyers_min });
        }
        if let Some(rate) = arrivals_per_sec {
            batch.check_rate(rate, args.http2)?;
            if buyer_count.div_ceil(rate) > ARRIVAL_SECS_MAX {
                return Err(Error::RateTooLow { rate, buyers: buyer_count });
            }
        }

        // Six digits, so that the seed is easy to retype.
        let seed = args.seed.unwrap_or_else(|| RandomState::new().hash_one(buyer_count) % 1_000_000);
        Ok(DemoPlan {
            access_mode,
            watch_pace,
            arrivals_per_sec,
            batch_size: batch.size(),
            uses_http2: args.http2,
            stock,
            buyer_count,
            kills_leader: !args.no_kill_leader && args.faults.is_empty(),
            seed,
        })
    }

    /// Returns the delay that `select_delay` picks from `watch_pace`, or zero without `--watch`.
    pub(super) fn watch_delay(&self, select_delay: fn(WatchPace) -> Duration) -> Duration {
        self.watch_pace.map_or(Duration::ZERO, select_delay)
    }

    pub(super) fn sale_timeout(&self) -> Duration {
        let arrival_seconds = self.arrivals_per_sec.map_or(0, |rate| self.buyer_count / rate);
        DemoPlan::SALE_TIMEOUT
            + self.watch_delay(WatchPace::duration) * 3
            + Duration::from_secs(arrival_seconds.into())
    }

    pub(super) fn hold_duration(&self) -> Duration {
        let extra_seconds = match self.access_mode {
            // A winner's reservation starts at the draw, so it must last until all buyers have read their
            // results.
            Some(AccessMode::Draw) => self.buyer_count / 1_000,
            // Thousands of reservations can be granted at once, and their buyers then wait their turn to pay.
            None if self.arrivals_per_sec.is_some() || self.batch_size.is_some() => {
                (self.stock / 1_000).min(30)
            }
            _ => 0,
        };
        let think_seconds = (self.watch_delay(WatchPace::think_time_max) * 3 / 2).as_secs();
        DemoPlan::HOLD_DURATION + Duration::from_secs(u64::from(extra_seconds) + think_seconds)
    }

    fn requests_in_flight_max(&self) -> usize {
        match self.arrivals_per_sec {
            Some(_) if self.uses_http2 => HTTP2_REQUESTS_MAX,
            Some(_) => DemoPlan::SCHEDULED_REQUESTS_MAX,
            None => DemoPlan::CONCURRENT_REQUESTS_MAX,
        }
    }

    pub(super) fn workload(&self) -> Workload {
        Workload {
            is_product_hidden: false,
            product: DemoPlan::PRODUCT_ID.to_owned(),
            initial_stock: self.stock.into(),
            hold_duration: self.hold_duration(),
            think_time_max: self.watch_delay(WatchPace::think_time_max).max(DEFAULT_THINK_TIME_MAX),
            max_per_buyer: 1,
            behavior: BuyerBehavior::Realistic,
            buyer_prefix: DemoPlan::BUYER_PREFIX.to_owned(),
            bearer_token: None,
            buyer_tokens: None,
            seed: self.seed,
            requests_in_flight_max: self.requests_in_flight_max(),
            batch_size_max: self.batch_size,
            uses_http2: self.uses_http2,
        }
    }

    /// Returns the payment simulator's options. Fault rates are low. Rate limits are high enough to pay for
    /// the whole stock within a minute, or as fast as a `--watch` sale needs.
    pub(super) fn payment_simulator_options(&self) -> Result<PaymentSimulatorOptions, Error> {
        let faults = FaultScript::parse(&format!("seed = {}\n{PROVIDER_FAULT_SCRIPT}", self.seed));
        let defaults = PaymentSimulatorOptions::default();
        let rate_to_pay_in_window = self.stock / DemoPlan::PAYMENT_WINDOW_SECS;
        let rate_for_watch_pace = self
            .watch_pace
            .map_or(0, |pace| pace.provider_requests_per_sec(self.stock).min(ENDPOINT_RATE_MAX));
        let endpoint_rate_limit =
            defaults.endpoint_rate_limit.max(rate_to_pay_in_window).max(rate_for_watch_pace);
        let faults = faults.map_err(|source| Error::InvalidFaultScript { source })?;
        Ok(PaymentSimulatorOptions {
            faults,
            endpoint_rate_limit,
            account_rate_limit: defaults.account_rate_limit.max(endpoint_rate_limit * 4),
        })
    }
}
