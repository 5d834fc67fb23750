//! Benchmarks a three-node cluster with different numbers of shards. Each shard has one product.
//!
//! Only one cluster runs at a time, because an idle cluster with many shards would take CPU time from the
//! cluster being measured.

use std::path::Path;
use std::time::{Duration, Instant};

use clap::{Args, value_parser};
use serde::Serialize;
use serde_json::json;

use super::LoadOptions;
use super::fixture::ClusterFixture;
use super::load_measurement::{self, LoadCase, ReservationLoad, RoundResult};
use crate::measure::min_median_max;
use crate::nodes::{AMPLE_STOCK, DEFAULT_NODE_COUNT};
use crate::report::ScenarioReport;

#[derive(Args)]
#[command(mut_arg("rounds", |arg| arg.default_value("3")), mut_arg("seconds", |arg| arg.default_value("3")))]
pub(crate) struct Options {
    #[command(flatten)]
    pub(super) load: LoadOptions,
    /// Shard counts to measure. The first count is the baseline for the others.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "3,48,192",
        default_value_if("quick", "true", "3,12")
    )]
    #[arg(value_parser = value_parser!(u16).range(1..=4_096))]
    counts: Vec<u16>,
    /// Freeze the leader instead of killing it, so that its connections stay open.
    #[arg(long)]
    freeze: bool,
}

/// One run of a cluster. CPU and memory are means over the nodes.
#[derive(Serialize)]
struct ClusterMeasurement {
    start_seconds: f64,
    idle_percent_of_core: f64,
    idle_mib: f64,
    /// Number of Raft elections before the benchmark kills the leader of shard 0.
    elections: u64,
    /// Time from that kill until every shard has granted a reservation.
    failover_ms: f64,
}

pub(super) fn run(Options { load: options, counts, freeze }: &Options, binary: &Path) -> ScenarioReport {
    let case = |count| LoadCase { name: format!("batched holds, {count} shards"), rounds: Vec::new() };
    let (mut cases, mut samples): (Vec<LoadCase>, Vec<Vec<ClusterMeasurement>>) =
        counts.iter().map(|count| (case(count), Vec::new())).unzip();
    let mut measurement_order = Vec::from_iter(0..counts.len());
    for _ in 0..options.run.round_count() {
        for &index in &measurement_order {
            let (sample, round) = measure(options, binary, counts[index], *freeze);
            // Print each result at once, because a larger count may overload the machine and end the run.
            eprintln!(
                "{} shards: {:.0} holds/s, {}",
                counts[index],
                round.attempts_per_second(),
                json!(sample)
            );
            cases[index].rounds.push(round);
            samples[index].push(sample);
        }
        measurement_order.reverse();
    }
    let mut text = "| Shards | Start (s) | Idle CPU per node (% of a core) | Idle MiB per node | Elections | Failover (ms) |\n\
                    |---|---|---|---|---|---|"
        .to_owned();
    for (count, samples) in counts.iter().zip(&samples) {
        let median = |value: fn(&ClusterMeasurement) -> f64| min_median_max(samples, value)[1];
        text += &format!(
            "\n| {count} | {:.1} | {:.1} | {:.0} | {} | {:.0} |",
            median(|sample| sample.start_seconds),
            median(|sample| sample.idle_percent_of_core),
            median(|sample| sample.idle_mib),
            samples.iter().map(|sample| sample.elections).sum::<u64>(),
            median(|sample| sample.failover_ms),
        );
    }
    let results =
        counts.iter().zip(&samples).map(|(count, samples)| json!({ "count": count, "rounds": samples }));
    let ratio_rows = cases[1..].iter().map(|case| case.throughput_ratio_row(&cases[0])).collect();
    ScenarioReport::join([
        load_measurement::medians_report(&cases),
        ScenarioReport { text, json: json!({ "shards": Vec::from_iter(results) }), ratio_rows },
    ])
}

fn measure(
    options: &LoadOptions,
    binary: &Path,
    shard_count: u16,
    freezes: bool,
) -> (ClusterMeasurement, RoundResult) {
    let mut fixture = ClusterFixture::start(
        format!("{shard_count} shards"),
        binary,
        options.topology(DEFAULT_NODE_COUNT, shard_count),
    );
    let (duration, node_count) = (options.run.round_duration(), f64::from(DEFAULT_NODE_COUNT));
    let (cpu_before, idle_since) = (fixture.cluster.cpu_seconds(), Instant::now());
    std::thread::sleep(duration);
    let idle_cores = (fixture.cluster.cpu_seconds() - cpu_before) / idle_since.elapsed().as_secs_f64();

    let load = ReservationLoad::batched_reservations(
        &fixture,
        fixture.create_products("plenty", shard_count, AMPLE_STOCK, 1),
    );
    let round = {
        let mut run = load.connect(&fixture, options);
        // The first round is a warm-up.
        run(duration);
        run(duration)
    };
    assert!(round.attempts > 0, "{shard_count} shards: no hold was granted");
    fixture.wait_until_idle();
    if freezes {
        // After signs of overload, followers wait for the election timeout.
        std::thread::sleep(Duration::from_secs(10));
    }
    let (elections, leader) = (fixture.count_elections(), fixture.wait_for_leaders()[0].leader());

    let killed_at = Instant::now();
    if freezes {
        fixture.freeze(leader);
    } else {
        fixture.kill(leader);
    }
    fixture.reserve_one_of_each(&load.products);
    let failover_ms = killed_at.elapsed().as_secs_f64() * 1e3;
    if freezes {
        fixture.kill(leader);
    }
    fixture.assert_audit_clean();
    let sample = ClusterMeasurement {
        start_seconds: fixture.startup_duration.as_secs_f64(),
        idle_percent_of_core: 100.0 * idle_cores / node_count,
        idle_mib: fixture.idle_memory_mib.iter().sum::<f64>() / node_count,
        elections,
        failover_ms,
    };
    (sample, round)
}
