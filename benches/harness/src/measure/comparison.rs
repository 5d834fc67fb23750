//! Measures targets (servers under load) in alternating rounds, and reports medians and ranges over the
//! rounds.

use serde_json::{Value, json};

use crate::measure::measure_fdatasync_micros;
use crate::measure::server_under_load::{RoundResult, ServerUnderTest};
use crate::report::{RatioRow, ScenarioReport, format_thousands};
use crate::server_setup::CommonOptions;

/// The measured servers. The first one is compared with the others.
pub(crate) struct Comparison {
    targets: Vec<ServerUnderTest>,
    fdatasync_micros: f64,
}

/// What a ratio compares.
#[derive(Clone, Copy)]
pub(crate) enum Metric {
    /// CPU time per reservation request.
    CpuPerRequest,
    /// Reservation requests per second.
    RequestsPerSecond,
}

impl Comparison {
    pub(crate) fn run(
        targets: impl IntoIterator<Item = Option<ServerUnderTest>>,
        options: &CommonOptions,
    ) -> Comparison {
        let mut targets: Vec<ServerUnderTest> = targets.into_iter().flatten().collect();
        let (fdatasync_micros, round_count) = (measure_fdatasync_micros(), options.http.run.round_count());
        for _ in 0..round_count {
            targets.iter_mut().for_each(ServerUnderTest::measure_round);
            // Alternate the order, so that a drift in the machine's speed favors no target.
            targets.reverse();
        }
        if round_count % 2 == 1 {
            targets.reverse();
        }
        if let Some(duration) = options.analysis.profile_duration() {
            targets.iter_mut().for_each(|target| target.record_profile(duration));
        }
        Comparison { targets, fdatasync_micros }
    }

    fn find_target(&self, name: &str) -> Option<&ServerUnderTest> {
        self.targets.iter().find(|target| target.name == name)
    }

    /// Returns the ratio of the first target to `baseline`, or `None` if the baseline was not measured.
    pub(crate) fn ratio_row(&self, measurement: &str, metric: Metric, baseline: &str) -> Option<RatioRow> {
        let (subject, baseline) = (&self.targets[0], self.find_target(baseline)?);
        let metric_value = |round: &RoundResult| match metric {
            Metric::CpuPerRequest => round.total_cpu_us(),
            Metric::RequestsPerSecond => round.attempts_per_second,
        };
        let formatted_medians = [subject, baseline].map(|target| {
            let rate = format_thousands(target.median(|round| round.attempts_per_second));
            match metric {
                Metric::CpuPerRequest => {
                    format!("{:.2} µs ({rate}/s)", target.median(metric_value))
                }
                Metric::RequestsPerSecond => format!("{rate}/s"),
            }
        });
        let ratio = subject.ratio_to(baseline, metric_value);
        Some(RatioRow { measurement: measurement.to_owned(), figures: formatted_medians.join(" ÷ "), ratio })
    }

    /// Reports all targets under `title`, with their ratios to `baselines`. The command-line option
    /// `--against` can name a second flashsale build, which is then a baseline too.
    pub(crate) fn report(
        &self,
        title: &str,
        baselines: &[&str],
        rows: impl IntoIterator<Item = Option<RatioRow>>,
    ) -> ScenarioReport {
        let missing_baselines: Vec<&str> =
            baselines.iter().copied().filter(|name| self.find_target(name).is_none()).collect();
        let baselines: Vec<&ServerUnderTest> =
            baselines.iter().chain(&["against"]).filter_map(|name| self.find_target(name)).collect();
        let results: Vec<Value> = self.targets.iter().map(|target| target.to_json(&baselines)).collect();
        let mut lines = vec![format!("== {title}")];
        lines.extend(format_table(&self.targets, &baselines));
        lines.extend(
            missing_baselines
                .iter()
                .map(|name| format!("{name:<12} skipped: not installed or failed to start")),
        );
        lines.extend(baselines.iter().map(|baseline| format_ratio_range(&self.targets[0], baseline)));
        lines.extend(self.targets.iter().map(format_cpu_breakdown));
        lines.push(format!("fdatasync of 4 KiB: {:.0} µs", self.fdatasync_micros));
        let json =
            json!({ title: results, "missing": missing_baselines, "fdatasync_us": self.fdatasync_micros });
        ScenarioReport { text: lines.join("\n"), json, ratio_rows: rows.into_iter().flatten().collect() }
    }
}

fn format_table(targets: &[ServerUnderTest], baselines: &[&ServerUnderTest]) -> Vec<String> {
    let format_ratio_columns = |ratio: &dyn Fn(&ServerUnderTest) -> f64| {
        baselines
            .iter()
            .map(|baseline| format!(" {:>w$.2}", ratio(baseline), w = ratio_header(baseline).chars().count()))
            .collect::<String>()
    };
    let ratio_headers: String =
        baselines.iter().map(|baseline| format!(" {}", ratio_header(baseline))).collect();
    let mut lines = vec![format!(
        "{:<12} {:>10}{ratio_headers} {:>18} {:>9}{ratio_headers} {:>18} {:>8} {:>8}",
        "", "attempts/s", "(min to max)", "CPU µs", "(min to max)", "p50 µs", "p99 µs"
    )];
    for target in targets {
        let [min_cpu, cpu, max_cpu] = target.min_median_max(RoundResult::total_cpu_us);
        let [min_rate, rate, max_rate] = target.min_median_max(|round| round.attempts_per_second);
        lines.push(format!(
            "{:<12} {rate:>10.0}{} {:>18} {cpu:>9.2}{} {:>18} {:>8.0} {:>8.0}",
            target.name,
            format_ratio_columns(&|baseline| target.ratio_to(baseline, |round| round.attempts_per_second)[1]),
            format!("{min_rate:.0} to {max_rate:.0}"),
            format_ratio_columns(&|baseline| target.ratio_to(baseline, RoundResult::total_cpu_us)[1]),
            format!("{min_cpu:.2} to {max_cpu:.2}"),
            target.median(|round| round.p50_us),
            target.median(|round| round.p99_us),
        ));
    }
    lines
}

fn format_ratio_range(target: &ServerUnderTest, baseline: &ServerUnderTest) -> String {
    let ([min_rate, _, max_rate], [min_cpu, _, max_cpu]) = (
        target.ratio_to(baseline, |round| round.attempts_per_second),
        target.ratio_to(baseline, RoundResult::total_cpu_us),
    );
    format!(
        "{} {}: attempts/s {min_rate:.2} to {max_rate:.2}, CPU {min_cpu:.2} to {max_cpu:.2}",
        target.name,
        ratio_header(baseline)
    )
}

fn format_cpu_breakdown(target: &ServerUnderTest) -> String {
    let groups: Vec<String> =
        target.cpu_us_by_thread_group().iter().map(|(group, cpu)| format!("{group} {cpu:.2}")).collect();
    let processes: Vec<String> = target.cpu_us_by_process().iter().map(|cpu| format!("{cpu:.2}")).collect();
    let profile = target.profile.as_ref().map(|profile| format!("\n{}: {profile}", target.name));
    format!(
        "{}: by thread group: {}; by process: {}; client: {:.2}{}",
        target.name,
        groups.join(", "),
        processes.join(", "),
        target.median(|round| round.client_cpu_us),
        profile.unwrap_or_default()
    )
}

fn ratio_header(baseline: &ServerUnderTest) -> String {
    format!("÷ {}", baseline.name)
}
