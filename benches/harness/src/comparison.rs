//! Measures servers under the same load, and prints medians and ranges over the rounds.

use serde_json::{Value, json};

use super::measurement::sync_micros;
use super::options::{AnalysisOptions, HttpOptions};
use super::target::{BenchTarget, Round};

/// Measures all targets in alternating rounds and prints the results, with ratios to the targets named in
/// `baselines`. `missing` names the targets that could not be started.
pub fn compare(
    bench: &str,
    mut targets: Vec<BenchTarget>,
    baselines: &[&str],
    missing: &[&str],
    options: &HttpOptions,
    analysis: &AnalysisOptions,
) {
    let sync_micros = sync_micros();
    for _ in 0..options.run.rounds() {
        targets.iter_mut().for_each(|target| target.measure(options));
        // Alternate the order, so that the same target does not always run during another's leftover work.
        targets.reverse();
    }
    if options.run.rounds() % 2 == 1 {
        targets.reverse();
    }
    if let Some(duration) = analysis.sample_duration() {
        targets.iter_mut().for_each(|target| target.record_profile(options, duration));
    }
    let baselines: Vec<&BenchTarget> =
        targets.iter().filter(|target| baselines.contains(&target.name)).collect();
    if options.run.json {
        let results: Vec<Value> = targets.iter().map(|target| target.to_json(&baselines)).collect();
        return println!("{}", json!({ bench: results, "missing": missing, "fdatasync_us": sync_micros }));
    }
    print_table(&targets, &baselines);
    missing.iter().for_each(|name| println!("{name:<12} skipped: not installed or failed to start"));
    if let Some(target) = targets.first() {
        baselines.iter().for_each(|baseline| print_ratio_range(target, baseline));
    }
    targets.iter().for_each(print_details);
    println!("fdatasync of 4 KiB: {sync_micros:.0} µs");
}

fn print_table(targets: &[BenchTarget], baselines: &[&BenchTarget]) {
    let ratios = |ratio: &dyn Fn(&BenchTarget) -> f64| {
        baselines
            .iter()
            .map(|baseline| format!(" {:>w$.2}", ratio(baseline), w = ratio_header(baseline).chars().count()))
            .collect::<String>()
    };
    let ratio_headers: String =
        baselines.iter().map(|baseline| format!(" {}", ratio_header(baseline))).collect();
    println!(
        "{:<12} {:>10}{ratio_headers} {:>16} {:>9}{ratio_headers} {:>16} {:>8} {:>8}",
        "", "attempts/s", "(min to max)", "CPU µs", "(min to max)", "p50 µs", "p99 µs"
    );
    for target in targets {
        let [min_cpu, cpu, max_cpu] = target.min_median_max(Round::cpu);
        let [min_rate, rate, max_rate] = target.min_median_max(|round| round.rate);
        println!(
            "{:<12} {rate:>10.0}{} {:>16} {cpu:>9.2}{} {:>16} {:>8.0} {:>8.0}",
            target.name,
            ratios(&|baseline| target.ratio_to(baseline, |round| round.rate)[1]),
            format!("{min_rate:.0} to {max_rate:.0}"),
            ratios(&|baseline| target.ratio_to(baseline, Round::cpu)[1]),
            format!("{min_cpu:.2} to {max_cpu:.2}"),
            target.median(|round| round.p50),
            target.median(|round| round.p99),
        );
    }
}

fn print_ratio_range(target: &BenchTarget, baseline: &BenchTarget) {
    let ([min_rate, _, max_rate], [min_cpu, _, max_cpu]) =
        (target.ratio_to(baseline, |round| round.rate), target.ratio_to(baseline, Round::cpu));
    println!(
        "{} {}: attempts/s {min_rate:.2} to {max_rate:.2}, CPU {min_cpu:.2} to {max_cpu:.2}",
        target.name,
        ratio_header(baseline)
    );
}

fn print_details(target: &BenchTarget) {
    let groups: Vec<String> =
        target.cpu_by_thread_group().iter().map(|(group, cpu)| format!("{group} {cpu:.2}")).collect();
    let processes: Vec<String> = target.cpu_by_process().iter().map(|cpu| format!("{cpu:.2}")).collect();
    println!(
        "{}: by thread group: {}; by process: {}; client: {:.2}",
        target.name,
        groups.join(", "),
        processes.join(", "),
        target.median(|round| round.client_cpu)
    );
    target.profile.iter().for_each(|profile| println!("{}: {profile}", target.name));
}

fn ratio_header(baseline: &BenchTarget) -> String {
    format!("÷ {}", baseline.name)
}
