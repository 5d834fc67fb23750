//! What is told in the end: medians, and how far the rounds lie apart.

use serde_json::{Value, json};

use super::contestant::{Contestant, Round};

/// Prints all under the bench's name, and how each compares to those of `beside`.
pub(crate) fn print(bench: &str, contestants: &[Contestant], beside: &[&str], as_json: bool) {
    let beside: Vec<&Contestant> =
        contestants.iter().filter(|contestant| beside.contains(&contestant.name)).collect();
    if as_json {
        let all: Vec<Value> = contestants.iter().map(|contestant| contestant.json(&beside)).collect();
        return println!("{}", json!({ bench: all }));
    }
    let ratios = |ratio: &dyn Fn(&Contestant) -> f64| {
        beside
            .iter()
            .map(|other| format!(" {:>w$.2}", ratio(other), w = title(other).chars().count()))
            .collect::<String>()
    };
    let titles: String = beside.iter().map(|other| format!(" {}", title(other))).collect();
    println!(
        "{:<12} {:>10}{titles} {:>9}{titles} {:>16} {:>8} {:>8}",
        "", "attempts/s", "CPU µs", "(least to most)", "p50 µs", "p99 µs"
    );
    for one in contestants {
        let [least, cpu, most] = one.spread(Round::cpu);
        let rate = one.median(|round| round.rate);
        println!(
            "{:<12} {rate:>10.0}{} {cpu:>9.2}{} {:>16} {:>8.0} {:>8.0}",
            one.name,
            ratios(&|other| one.beside(other, |round| round.rate)),
            ratios(&|other| one.beside(other, Round::cpu)),
            format!("{least:.2} to {most:.2}"),
            one.median(|round| round.p50),
            one.median(|round| round.p99),
        );
    }
    for one in contestants {
        let parts: Vec<String> = one.by_part().iter().map(|(part, cpu)| format!("{part} {cpu:.2}")).collect();
        let processes: Vec<String> = one.by_process().iter().map(|cpu| format!("{cpu:.2}")).collect();
        println!(
            "{}: by threads {}; by processes {}; the client {:.2}",
            one.name,
            parts.join(", "),
            processes.join(", "),
            one.median(|round| round.client)
        );
        one.profile.iter().for_each(|profile| println!("{}: {profile}", one.name));
    }
}

/// Over the column of what is divided by this one's figure.
fn title(other: &Contestant) -> String {
    format!("÷ {}", other.name)
}
