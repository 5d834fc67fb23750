//! What is told in the end.

use harness::Profile;
use serde_json::{Value, json};

/// A number of callers and the size of their chunks, with what was measured.
pub(crate) struct Row {
    pub(crate) callers: usize,
    pub(crate) chunk: usize,
    pub(crate) rounds: Vec<Round>,
    /// Those of another build, in turns with them; none without one.
    pub(crate) others: Vec<Round>,
    pub(crate) profile: Option<Profile>,
}

/// Holds a second, the part that was turned away, milliseconds for a chunk, CPU microseconds and bytes a hold over all nodes,
/// and entries and syncs a second.
pub(crate) struct Round {
    pub(crate) rate: f64,
    pub(crate) turned_away: f64,
    pub(crate) p50: f64,
    pub(crate) p99: f64,
    pub(crate) cpu: f64,
    /// The client's part of `cpu`.
    pub(crate) client: f64,
    pub(crate) bytes: f64,
    pub(crate) entries: f64,
    pub(crate) syncs: f64,
}

impl Row {
    pub(crate) fn new(callers: usize, chunk: usize) -> Row {
        Row { callers, chunk, rounds: Vec::new(), others: Vec::new(), profile: None }
    }

    /// The least, the median and the most of a figure.
    fn spread(&self, figure: impl Fn(&Round) -> f64) -> [f64; 3] {
        harness::spread(&self.rounds, figure)
    }

    pub(crate) fn median(&self, figure: impl Fn(&Round) -> f64) -> f64 {
        self.spread(figure)[1]
    }

    /// Holds a second, CPU time and p99, each divided by the other build's.
    fn against(&self) -> Option<[f64; 3]> {
        let figures: [fn(&Round) -> f64; 3] = [|round| round.rate, |round| round.cpu, |round| round.p99];
        (!self.others.is_empty())
            .then(|| figures.map(|figure| harness::ratio(&self.rounds, &self.others, figure)[1]))
    }

    fn print_details(&self) {
        let Row { callers, chunk, .. } = self;
        println!("{callers} × {chunk}: the client {:.2} µs", self.median(|round| round.client));
        if let Some([holds, cpu, p99]) = self.against() {
            println!("{callers} × {chunk}: ÷ against: holds/s {holds:.2}, CPU {cpu:.2}, p99 {p99:.2}");
        }
        self.profile.iter().for_each(|profile| println!("{callers} × {chunk}: the nodes {profile}"));
    }

    fn json(&self) -> Value {
        json!({
            "callers": self.callers,
            "chunk": self.chunk,
            "holds_per_second": self.spread(|round| round.rate),
            "turned_away": self.median(|round| round.turned_away),
            "p50_ms": self.spread(|round| round.p50),
            "p99_ms": self.spread(|round| round.p99),
            "cpu_us": self.spread(|round| round.cpu),
            "client_cpu_us": self.median(|round| round.client),
            "against": self.against().map(|[holds, cpu, p99]| json!({"holds": holds, "cpu": cpu, "p99": p99})),
            "profile": self.profile.as_ref().map(Profile::json),
            "bytes": self.median(|round| round.bytes),
            "entries_per_second": self.median(|round| round.entries),
            "syncs_per_second": self.median(|round| round.syncs),
        })
    }
}

/// Prints all rows, and how long the disk takes for a page.
pub(crate) fn print(rows: &[Row], sync_micros: f64, as_json: bool) {
    if as_json {
        let rows: Vec<Value> = rows.iter().map(Row::json).collect();
        return println!("{}", json!({ "replicated": rows, "fdatasync_us": sync_micros }));
    }
    println!(
        "{:>7} {:>6} {:>10} {:>20} {:>8} {:>8} {:>7} {:>15} {:>7} {:>9} {:>8} {:>6}",
        "callers",
        "chunk",
        "holds/s",
        "(least to most)",
        "p50 ms",
        "p99 ms",
        "CPU µs",
        "(least to most)",
        "bytes",
        "entries/s",
        "syncs/s",
        "away"
    );
    for row in rows {
        let ([least, rate, most], cpu) = (row.spread(|round| round.rate), row.spread(|round| round.cpu));
        println!(
            "{:>7} {:>6} {rate:>10.0} {:>20} {:>8.2} {:>8.2} {:>7.2} {:>15} {:>7.0} {:>9.0} {:>8.0} {:>5.1}%",
            row.callers,
            row.chunk,
            format!("{least:.0} to {most:.0}"),
            row.median(|round| round.p50),
            row.median(|round| round.p99),
            cpu[1],
            format!("{:.2} to {:.2}", cpu[0], cpu[2]),
            row.median(|round| round.bytes),
            row.median(|round| round.entries),
            row.median(|round| round.syncs),
            row.median(|round| round.turned_away) * 100.0,
        );
    }
    rows.iter().for_each(Row::print_details);
    println!("fdatasync of 4 KiB: {sync_micros:.0} µs");
}
