//! Measures targets (servers under load) in alternating rounds, and reports medians and ranges over the
//! rounds.

use harness::sync_micros;
use serde_json::{Value, json};

use crate::report::{Report, Row, thousands};
use crate::setup::CommonOptions;
use crate::target::{Round, Target};

/// Measured targets. The first is the subject, which is compared with the others.
pub(crate) struct Comparison {
    targets: Vec<Target>,
    sync_micros: f64,
}

/// What a ratio compares.
#[derive(Clone, Copy)]
pub(crate) enum Metric {
    /// CPU time per attempt.
    Cpu,
    /// Attempts per second.
    Rate,
}

impl Comparison {
    pub(crate) fn run(
        targets: impl IntoIterator<Item = Option<Target>>,
        options: &CommonOptions,
    ) -> Comparison {
        let mut targets: Vec<Target> = targets.into_iter().flatten().collect();
        let (sync_micros, rounds) = (sync_micros(), options.http.run.rounds());
        for _ in 0..rounds {
            targets.iter_mut().for_each(Target::measure);
            // Alternate the order, so that a drift in the machine's speed favors no target.
            targets.reverse();
        }
        if rounds % 2 == 1 {
            targets.reverse();
        }
        if let Some(duration) = options.analysis.sample_duration() {
            targets.iter_mut().for_each(|target| target.record_profile(duration));
        }
        Comparison { targets, sync_micros }
    }

    fn find(&self, name: &str) -> Option<&Target> {
        self.targets.iter().find(|target| target.name == name)
    }

    /// Returns the subject's ratio to `baseline`, or `None` if the baseline was not measured.
    pub(crate) fn row(
        &self,
        measurement: &str,
        metric: Metric,
        baseline: &str,
        goal: &'static str,
    ) -> Option<Row> {
        let (subject, baseline) = (&self.targets[0], self.find(baseline)?);
        let value = |round: &Round| match metric {
            Metric::Cpu => round.cpu(),
            Metric::Rate => round.rate,
        };
        let figures = [subject, baseline].map(|target| {
            let rate = thousands(target.median(|round| round.rate));
            match metric {
                Metric::Cpu => format!("{:.1} µs ({rate}/s)", target.median(Round::cpu)),
                Metric::Rate => format!("{rate}/s"),
            }
        });
        let ratio = subject.ratio_to(baseline, value);
        Some(Row { measurement: measurement.to_owned(), figures: figures.join(" ÷ "), ratio, target: goal })
    }

    /// Reports all targets under `title`, with their ratios to `baselines` and to the `--against` build.
    pub(crate) fn report(
        &self,
        title: &str,
        baselines: &[&str],
        rows: impl IntoIterator<Item = Option<Row>>,
    ) -> Report {
        let missing: Vec<&str> = baselines.iter().copied().filter(|name| self.find(name).is_none()).collect();
        let baselines: Vec<&Target> =
            baselines.iter().chain(&["against"]).filter_map(|name| self.find(name)).collect();
        let results: Vec<Value> = self.targets.iter().map(|target| target.to_json(&baselines)).collect();
        let mut lines = vec![format!("== {title}")];
        lines.extend(table(&self.targets, &baselines));
        lines.extend(
            missing.iter().map(|name| format!("{name:<12} skipped: not installed or failed to start")),
        );
        lines.extend(baselines.iter().map(|baseline| ratio_range(&self.targets[0], baseline)));
        lines.extend(self.targets.iter().map(details));
        lines.push(format!("fdatasync of 4 KiB: {:.0} µs", self.sync_micros));
        let json = json!({ title: results, "missing": missing, "fdatasync_us": self.sync_micros });
        Report { text: lines.join("\n"), json, rows: rows.into_iter().flatten().collect() }
    }
}

fn table(targets: &[Target], baselines: &[&Target]) -> Vec<String> {
    let ratios = |ratio: &dyn Fn(&Target) -> f64| {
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
        let [min_cpu, cpu, max_cpu] = target.min_median_max(Round::cpu);
        let [min_rate, rate, max_rate] = target.min_median_max(|round| round.rate);
        lines.push(format!(
            "{:<12} {rate:>10.0}{} {:>18} {cpu:>9.2}{} {:>18} {:>8.0} {:>8.0}",
            target.name,
            ratios(&|baseline| target.ratio_to(baseline, |round| round.rate)[1]),
            format!("{min_rate:.0} to {max_rate:.0}"),
            ratios(&|baseline| target.ratio_to(baseline, Round::cpu)[1]),
            format!("{min_cpu:.2} to {max_cpu:.2}"),
            target.median(|round| round.p50),
            target.median(|round| round.p99),
        ));
    }
    lines
}

fn ratio_range(target: &Target, baseline: &Target) -> String {
    let ([min_rate, _, max_rate], [min_cpu, _, max_cpu]) =
        (target.ratio_to(baseline, |round| round.rate), target.ratio_to(baseline, Round::cpu));
    format!(
        "{} {}: attempts/s {min_rate:.2} to {max_rate:.2}, CPU {min_cpu:.2} to {max_cpu:.2}",
        target.name,
        ratio_header(baseline)
    )
}

fn details(target: &Target) -> String {
    let groups: Vec<String> =
        target.cpu_by_thread_group().iter().map(|(group, cpu)| format!("{group} {cpu:.2}")).collect();
    let processes: Vec<String> = target.cpu_by_process().iter().map(|cpu| format!("{cpu:.2}")).collect();
    let profile = target.profile.as_ref().map(|profile| format!("\n{}: {profile}", target.name));
    format!(
        "{}: by thread group: {}; by process: {}; client: {:.2}{}",
        target.name,
        groups.join(", "),
        processes.join(", "),
        target.median(|round| round.client_cpu),
        profile.unwrap_or_default()
    )
}

fn ratio_header(baseline: &Target) -> String {
    format!("÷ {}", baseline.name)
}
