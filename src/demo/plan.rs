//! The demo's parameters. A hold is a reservation that has not been paid for yet.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use simulator::FaultScript;

use super::Error;
use crate::loadgen::{BuyerBehavior, Workload};
use crate::up::SimulatorOptions;

/// Minimum buyers per unit, because not every granted hold is paid for.
const BUYERS_PER_UNIT: u32 = 5;
/// The largest sale through a queue or a draw. Every buyer needs a write, and holds are granted together.
const ACCESS_STOCK_MAX: u32 = 500;
const ACCESS_BUYERS_MAX: u32 = 10_000;

/// The faults injected at the provider simulator.
const FAULTS: &str = r#"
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
/// key. While units are available, holds are active and payments are in progress, the leader of the product's
/// shard is killed with SIGKILL and restarted.
///
/// Exits with status 0 only if the audit passes on all nodes, no acknowledged write is lost, exactly the
/// stock was sold, and holds were granted both before and after the kill. Otherwise the nodes' logs are kept.
///
/// With --access, the buyers join a queue and poll as instructed, or enter a draw that a local beacon decides.
/// Returned units go to the waitlist. The demo then also requires that no buyer bypassed the queue or draw, and
/// that the draw's proof is valid and matches what the buyers were told.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The number of units, from 10 to 1000000.
    #[arg(long, value_name = "UNITS", default_value_t = 100, value_parser = clap::value_parser!(u32).range(10..=1_000_000))]
    stock: u32,
    /// The number of buyers, from 50 to 10000000; at least five per unit [default: 100000, or 2500 with --access].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(50..=10_000_000))]
    buyers: Option<u32>,
    /// Sell through a queue or a draw, with up to 500 units and 10000 buyers.
    #[arg(long, value_name = "MODE", value_enum, ignore_case = true)]
    access: Option<AccessMode>,
    /// Do not kill the leader.
    #[arg(long)]
    no_kill_leader: bool,
    /// Random seed; the same seed reproduces the buyers' behavior [default: random, and printed].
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
    /// `None` for a sale in open mode.
    pub(super) access: Option<AccessMode>,
    pub(super) stock: u32,
    pub(super) buyers: u32,
    pub(super) kills_leader: bool,
    pub(super) seed: u64,
}

impl DemoPlan {
    pub(super) const PRODUCT: &'static str = "demo-sneaker";
    /// The unit price in minor units.
    pub(super) const PRICE: u64 = 12_900;
    pub(super) const CURRENCY: &'static str = "usd";
    /// The hold duration, short enough that abandoned units return during the sale.
    const HOLD_DURATION: Duration = Duration::from_secs(3);
    /// The time in which one provider account must be able to process all payments. The simulator's rate
    /// limits are raised to match.
    const PAYMENT_WINDOW_SECS: u32 = 60;
    /// Maximum reservation requests in flight across all nodes.
    const CONCURRENCY: usize = 192;
    /// Timeout for the whole sale.
    pub(super) const SALE_TIMEOUT: Duration = Duration::from_secs(120);

    pub(super) fn from_args(args: &Args) -> Result<DemoPlan, Error> {
        let Args { stock, access, .. } = *args;
        let buyers = args.buyers.unwrap_or(if access.is_some() { 2_500 } else { 100_000 });
        if access.is_some() && (stock > ACCESS_STOCK_MAX || buyers > ACCESS_BUYERS_MAX) {
            return Err(Error::TooLargeForAccess { stock: ACCESS_STOCK_MAX, buyers: ACCESS_BUYERS_MAX });
        }
        let min = stock.saturating_mul(BUYERS_PER_UNIT);
        if buyers < min {
            return Err(Error::TooFewBuyers { buyers, stock, min });
        }
        // Six digits, so that the seed is easy to retype.
        let seed = args.seed.unwrap_or_else(|| RandomState::new().hash_one(buyers) % 1_000_000);
        Ok(DemoPlan { access, stock, buyers, kills_leader: !args.no_kill_leader, seed })
    }

    /// A winner's hold starts at the draw, so it must also last while all buyers read their results.
    pub(super) fn hold_duration(&self) -> Duration {
        let extra_seconds = if self.access == Some(AccessMode::Draw) { self.buyers / 1_000 } else { 0 };
        DemoPlan::HOLD_DURATION + Duration::from_secs(extra_seconds.into())
    }

    pub(super) fn workload(&self) -> Workload {
        Workload {
            product: DemoPlan::PRODUCT.to_owned(),
            stock: self.stock.into(),
            hold_duration: self.hold_duration(),
            max_per_buyer: 1,
            behavior: BuyerBehavior::Realistic,
            buyer_prefix: "buyer".to_owned(),
            token: None,
            seed: self.seed,
            concurrency: DemoPlan::CONCURRENCY,
        }
    }

    /// Returns provider options with low fault rates, and rate limits high enough to pay for the stock within
    /// a minute.
    pub(super) fn provider_options(&self) -> Result<SimulatorOptions, Error> {
        let faults = FaultScript::parse(&format!("seed = {}\n{FAULTS}", self.seed));
        let defaults = SimulatorOptions::default();
        let needed_rate = self.stock / DemoPlan::PAYMENT_WINDOW_SECS;
        let endpoint_rate = defaults.endpoint_rate.max(needed_rate);
        let faults = faults.map_err(|source| Error::Faults { source })?;
        Ok(SimulatorOptions {
            faults,
            endpoint_rate,
            account_rate: defaults.account_rate.max(endpoint_rate * 4),
        })
    }
}
