//! Parses the options, and prints one line of results per case.

use super::timing::Timing;

pub(crate) struct Reporter {
    bench_name: &'static str,
    options: Options,
}

impl Reporter {
    pub(crate) fn new(bench_name: &'static str, options: Options) -> Reporter {
        Reporter { bench_name, options }
    }

    /// Prints the time per item and the items per second of CPU time.
    pub(crate) fn print_per_item(&self, case: &str, timing: Timing, item_count: u64) {
        let per_item = |nanos: u64| nanos as f64 / item_count as f64;
        let rate = 1e9 / per_item(timing.cpu_nanos);
        self.print_figures(
            case,
            &[
                ("ns_cpu", per_item(timing.cpu_nanos)),
                ("ns_wall", per_item(timing.wall_nanos)),
                ("per_s", rate),
            ],
        );
    }

    /// Like [`Reporter::print_per_item`], for the median of several rounds.
    pub(crate) fn print_median_per_item(&self, case: &str, rounds: &[Timing], item_count: u64) {
        self.print_per_item(case, Timing::median(rounds), item_count);
    }

    pub(crate) fn print_duration(&self, case: &str, timing: Timing) {
        let millis = |nanos: u64| nanos as f64 / 1e6;
        self.print_figures(
            case,
            &[("ms_cpu", millis(timing.cpu_nanos)), ("ms_wall", millis(timing.wall_nanos))],
        );
    }

    #[expect(clippy::print_stdout, reason = "benchmarks print their results")]
    pub(crate) fn print_figures(&self, case: &str, figures: &[(&str, f64)]) {
        let figure = |&(name, value): &(&str, f64)| {
            let digits = if value < 1_000.0 { 2 } else { 0 };
            match self.options.json {
                true => format!(",\"{name}\":{value:.digits$}"),
                false => format!("  {name}={value:.digits$}"),
            }
        };
        let figures = figures.iter().map(figure).collect::<String>();
        match self.options.json {
            true => println!("{{\"bench\":\"{}\",\"case\":\"{case}\"{figures}}}", self.bench_name),
            false => println!("{:<10} {case:<44}{figures}", self.bench_name),
        }
    }
}

/// The options shared by all benchmarks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    /// Divides all sizes by 100, for a smoke test that runs in seconds.
    pub(crate) quick: bool,
    /// Prints one JSON object per line instead of text.
    pub(crate) json: bool,
}

impl Options {
    /// Parses the command line, ignoring unknown arguments because cargo adds its own. Also disables
    /// transparent huge pages, so that benchmarks use memory as the flashsale server does.
    pub(crate) fn from_args() -> Options {
        rustix::thread::disable_transparent_huge_pages(true)
            .expect("failed to disable transparent huge pages");
        let has_flag = |name: &str| std::env::args().any(|arg| arg == name);
        Options { quick: has_flag("--quick"), json: has_flag("--json") }
    }

    /// Returns `size`, divided by 100 in quick mode.
    pub(crate) fn scaled(&self, size: u64) -> u64 {
        if self.quick { (size / 100).max(1) } else { size }
    }
}
