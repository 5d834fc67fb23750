//! Measures waiting-room queues, waitlists and draws on a three-node cluster. Each scenario starts its own
//! cluster.
//!
//! Run with `cargo bench --bench fair_access`. After `--`, name the scenarios to run (default: all). `--help`
//! lists the scenarios and their options. Set `FLASHSALE_BIN` to measure another binary.

#![allow(clippy::print_stdout, clippy::unwrap_used, reason = "benchmarks print and panic")]

mod bots;
mod connection;
mod cpu;
mod fixture;
mod stall;

use clap::{Parser, ValueEnum, value_parser};
use serde_json::Map;

#[derive(Parser)]
struct Options {
    /// The scenarios to run.
    #[arg(value_enum, default_values_t = [Scenario::Cpu, Scenario::Stall, Scenario::Bots])]
    scenarios: Vec<Scenario>,
    /// The number of buyers in the `cpu` and `stall` scenarios. In `stall`, the draw and the restock each
    /// have one unit per ten buyers.
    #[arg(long, default_value_t = 1_000_000, value_parser = value_parser!(u64).range(1_000..=1_500_000))]
    buyers: u64,
    /// The number of measurement rounds in the `cpu` scenario.
    #[arg(long, default_value_t = 9, value_parser = value_parser!(u64).range(1..=24))]
    rounds: u64,
    /// Reservations per second for the product whose latency the `stall` scenario measures.
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..))]
    rate: u32,
    /// The number of buyers in the `bots` scenario. A tenth of them are bots. The stock is one unit per five
    /// buyers.
    #[arg(long, default_value_t = 50_000, value_parser = value_parser!(u64).range(100..=1_000_000))]
    identities: u64,
    /// Print the results as one JSON object.
    #[arg(long)]
    json: bool,
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum Scenario {
    /// CPU time to join and to poll a queue, and memory per waiting buyer.
    Cpu,
    /// Reservation latency of one product while its shard shuffles a queue, decides a draw or restocks for
    /// other products.
    Stall,
    /// The share of the units that bots get in an open sale, in a queue and in a draw.
    Bots,
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let options = Options::parse();
    let mut results = Map::new();
    for scenario in options.scenarios {
        let (name, result, print): (_, _, fn(&_)) = match scenario {
            Scenario::Cpu => ("cpu", Box::pin(cpu::run(options.buyers, options.rounds)).await, cpu::print),
            Scenario::Stall => {
                ("stall", Box::pin(stall::run(options.buyers, options.rate)).await, stall::print)
            }
            Scenario::Bots => ("bots", Box::pin(bots::run(options.identities)).await, bots::print),
        };
        if !options.json {
            print(&result);
        }
        results.insert(name.to_owned(), result);
    }
    if options.json {
        println!("{}", serde_json::json!({ "fair_access": results }));
    }
}
