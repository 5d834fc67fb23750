//! Benchmark output: one line of named figures per case.

use super::clock::Spent;
use super::options::Options;

/// The output writer of one benchmark.
pub(crate) struct Report {
    bench: &'static str,
    options: Options,
}

impl Report {
    pub(crate) fn new(bench: &'static str, options: Options) -> Report {
        Report { bench, options }
    }

    /// Prints the time per item and the items per second of CPU time.
    pub(crate) fn each(&self, case: &str, spent: Spent, things: u64) {
        let of = |nanos: u64| nanos as f64 / things as f64;
        let rate = 1e9 / of(spent.cpu);
        self.figures(case, &[("ns_cpu", of(spent.cpu)), ("ns_wall", of(spent.wall)), ("per_s", rate)]);
    }

    /// Prints the duration of a single operation.
    pub(crate) fn once(&self, case: &str, spent: Spent) {
        let millis = |nanos: u64| nanos as f64 / 1e6;
        self.figures(case, &[("ms_cpu", millis(spent.cpu)), ("ms_wall", millis(spent.wall))]);
    }

    /// Prints arbitrary named figures.
    #[expect(clippy::print_stdout, reason = "benchmarks print their results")]
    pub(crate) fn figures(&self, case: &str, figures: &[(&str, f64)]) {
        let figure = |&(name, value): &(&str, f64)| {
            let digits = if value < 1_000.0 { 2 } else { 0 };
            match self.options.json {
                true => format!(",\"{name}\":{value:.digits$}"),
                false => format!("  {name}={value:.digits$}"),
            }
        };
        let figures = figures.iter().map(figure).collect::<String>();
        match self.options.json {
            true => println!("{{\"bench\":\"{}\",\"case\":\"{case}\"{figures}}}", self.bench),
            false => println!("{:<10} {case:<44}{figures}", self.bench),
        }
    }
}
