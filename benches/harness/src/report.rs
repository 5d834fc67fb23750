//! Prints benchmark results as medians and ranges over the rounds.

use serde_json::{Value, json};

use super::contestant::{Contestant, Round};

/// Prints the results of all targets, with ratios to those named in `baselines`.
pub(crate) fn print(
    bench: &str,
    contestants: &[Contestant],
    beside: &[&str],
    missing: &[&str],
    sync_micros: f64,
    as_json: bool,
) {
    let beside: Vec<&Contestant> =
        contestants.iter().filter(|contestant| beside.contains(&contestant.name)).collect();
    if as_json {
        let all: Vec<Value> = contestants.iter().map(|contestant| contestant.json(&beside)).collect();
        return println!("{}", json!({ bench: all, "missing": missing, "fdatasync_us": sync_micros }));
    }
    print_table(contestants, &beside);
    missing.iter().for_each(|name| println!("{name:<12} skipped: not installed or failed to start"));
    if let Some(own) = contestants.first() {
        beside.iter().for_each(|other| print_spread(own, other));
    }
    contestants.iter().for_each(print_details);
    println!("fdatasync of 4 KiB: {sync_micros:.0} µs");
}

fn print_table(contestants: &[Contestant], beside: &[&Contestant]) {
    let ratios = |ratio: &dyn Fn(&Contestant) -> f64| {
        beside
            .iter()
            .map(|other| format!(" {:>w$.2}", ratio(other), w = title(other).chars().count()))
            .collect::<String>()
    };
    let titles: String = beside.iter().map(|other| format!(" {}", title(other))).collect();
    println!(
        "{:<12} {:>10}{titles} {:>16} {:>9}{titles} {:>16} {:>8} {:>8}",
        "", "attempts/s", "(min to max)", "CPU µs", "(min to max)", "p50 µs", "p99 µs"
    );
    for one in contestants {
        let [least, cpu, most] = one.spread(Round::cpu);
        let [slowest, rate, fastest] = one.spread(|round| round.rate);
        println!(
            "{:<12} {rate:>10.0}{} {:>16} {cpu:>9.2}{} {:>16} {:>8.0} {:>8.0}",
            one.name,
            ratios(&|other| one.beside(other, |round| round.rate)[1]),
            format!("{slowest:.0} to {fastest:.0}"),
            ratios(&|other| one.beside(other, Round::cpu)[1]),
            format!("{least:.2} to {most:.2}"),
            one.median(|round| round.p50),
            one.median(|round| round.p99),
        );
    }
}

/// Prints the range of the per-round ratios.
fn print_spread(one: &Contestant, other: &Contestant) {
    let ([slowest, _, fastest], [least, _, most]) =
        (one.beside(other, |round| round.rate), one.beside(other, Round::cpu));
    println!(
        "{} {}: attempts/s {slowest:.2} to {fastest:.2}, CPU {least:.2} to {most:.2}",
        one.name,
        title(other)
    );
}

fn print_details(one: &Contestant) {
    let parts: Vec<String> = one.by_part().iter().map(|(part, cpu)| format!("{part} {cpu:.2}")).collect();
    let processes: Vec<String> = one.by_process().iter().map(|cpu| format!("{cpu:.2}")).collect();
    println!(
        "{}: by thread group: {}; by process: {}; client: {:.2}",
        one.name,
        parts.join(", "),
        processes.join(", "),
        one.median(|round| round.client)
    );
    one.profile.iter().for_each(|profile| println!("{}: {profile}", one.name));
}

/// Returns the header of a column of ratios to `baseline`.
fn title(other: &Contestant) -> String {
    format!("÷ {}", other.name)
}
