//! Judges a run: each guarantee with its evidence, and whether the run has passed. The JSON field names are a stable
//! interface.

use std::fmt;

use cli::output;
use serde::Serialize;

use super::report::SalesTotals;
use super::stats::{ClientStats, HoldOutcome, NOT_SENT};
use super::timeline::Timeline;
use super::verification::VerificationReport;

/// Keeps a run with thousands of lost holds readable.
const PRINTED_VIOLATIONS_MAX: usize = 5;
/// Failures of a payment that only a wrong key or account causes. One account of several is enough.
const SETUP_FAILURES: [&str; 3] = ["payment_request_failed", "live_mode_test_card", "resource_missing"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Guarantee {
    Stock,
    Orders,
    Charges,
    Replicas,
    FairAccess,
    Recovery,
    Payments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Judgment {
    Held,
    Broken,
    NotChecked,
}

/// What was found about a guarantee, apart from the violations of the audit.
#[derive(Debug)]
pub(crate) struct Evidence {
    text: String,
    is_checked: bool,
    violations: Vec<String>,
}

impl Evidence {
    /// `text` says why the guarantee holds. It is shown only if nothing contradicts it.
    pub(crate) fn new(text: String, violations: Vec<String>) -> Evidence {
        Evidence { text, is_checked: true, violations }
    }

    pub(crate) fn not_checked(reason: String) -> Evidence {
        Evidence { text: reason, is_checked: false, violations: Vec::new() }
    }

    /// Judges a run in which every holder tried to pay. The other guarantees hold trivially if nobody could.
    pub(crate) fn of_payments(stats: &ClientStats, totals: SalesTotals) -> Evidence {
        if stats.holds.is_empty() {
            return Evidence::not_checked("no hold was granted".to_owned());
        }

        let mut violations = Vec::new();
        if totals.captured == 0 {
            violations.push(format!("no payment was captured for {}", count(stats.holds.len(), "hold")));
        }
        for (cause, number) in &stats.good_card_failures {
            if totals.captured == 0 || SETUP_FAILURES.contains(&cause.as_str()) {
                violations.push(format!(
                    "{} with a good test card failed with `{cause}`",
                    count(number, "payment")
                ));
            }
        }
        if let Some(last) = violations.last_mut() {
            *last += "; --pay needs test keys, and `flashsale config check --live` names other causes";
        }
        Evidence::new(format!("the cluster captured {}", count(totals.captured, "payment")), violations)
    }
}

#[derive(Debug, Serialize)]
struct Check {
    name: Guarantee,
    #[serde(skip)]
    label: &'static str,
    result: Judgment,
    evidence: String,
    violations: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Verdict {
    ok: bool,
    guarantees: Vec<Check>,
    /// Explanations of attempts without a definite result, and of nodes that were not heard.
    notes: Vec<String>,
}

/// What a verdict is based on.
pub(crate) struct Findings<'a> {
    pub(crate) stock: u64,
    /// Whether the run fails unless every unit was sold.
    pub(crate) must_sell_out: bool,
    /// Whether `not_found` is the product's proper answer to the buyers.
    pub(crate) is_product_hidden: bool,
    pub(crate) totals: SalesTotals,
    pub(crate) stats: &'a ClientStats,
    pub(crate) audit: &'a VerificationReport,
    pub(crate) charges: Evidence,
    /// The guarantees that only some runs have.
    pub(crate) others: Vec<(Guarantee, Evidence)>,
}

impl Verdict {
    pub(crate) fn new(findings: Findings<'_>) -> Verdict {
        let is_exact = findings.must_sell_out || findings.totals.sold == findings.stock;
        let stock = stock_evidence(&findings);
        let orders = orders_evidence(&findings);
        let Findings { stats, audit, charges, others, .. } = findings;
        let always = [
            (Guarantee::Stock, stock),
            (Guarantee::Orders, orders),
            (Guarantee::Charges, charges),
            (Guarantee::Replicas, replicas_evidence(audit)),
        ];

        let check = |(name, evidence): (Guarantee, Evidence)| {
            let Evidence { text, is_checked, mut violations } = evidence;
            violations.extend(audit.violations_of(name).cloned());
            let (result, evidence) = match is_checked {
                _ if !violations.is_empty() => (Judgment::Broken, count(violations.len(), "violation")),
                true => (Judgment::Held, text),
                false => (Judgment::NotChecked, text),
            };

            let label = match name {
                Guarantee::Stock if is_exact => "exactly the stock",
                Guarantee::Stock => "no more than the stock",
                Guarantee::Orders => "every acknowledged order",
                Guarantee::Charges => "one charge each",
                Guarantee::Replicas => "equal replicas",
                Guarantee::FairAccess => "fair access",
                Guarantee::Recovery => "recovery",
                Guarantee::Payments => "good cards pay",
            };
            Check { name, label, result, evidence, violations }
        };
        let guarantees: Vec<Check> = always.into_iter().chain(others).map(check).collect();

        let ok = guarantees.iter().all(|check| check.result != Judgment::Broken);
        Verdict { ok, guarantees, notes: notes(stats, audit) }
    }

    pub(crate) fn violations(&self) -> Vec<String> {
        self.guarantees.iter().flat_map(|check| check.violations.clone()).collect()
    }

    /// Prints `figures`, followed by the timeline and this verdict.
    pub(crate) fn print(
        &self,
        figures: &(impl Serialize + fmt::Display),
        timeline: &Timeline,
        as_json: bool,
    ) {
        #[derive(Serialize)]
        struct Report<'a, F> {
            #[serde(flatten)]
            figures: &'a F,
            timeline: &'a Timeline,
            verdict: &'a Verdict,
        }

        if as_json {
            return output::print_json(&Report { figures, timeline, verdict: self });
        }
        output::print_line(format_args!("{figures}\n\n{timeline}\n\n{self}\n"));
        output::print_verdict(self.ok);
    }
}

fn stock_evidence(&Findings { stock, must_sell_out, totals, stats, .. }: &Findings<'_>) -> Evidence {
    let SalesTotals { sold, oversold, .. } = totals;
    let mut violations = Vec::new();
    if oversold > 0 {
        violations.push(format!("{oversold} units were oversold"));
    }
    if must_sell_out && sold != stock {
        violations.push(format!("{sold} of {stock} units were sold"));
    }

    let mut text = format!("{sold} of {stock} units were sold");
    let is_released =
        |outcome: &HoldOutcome| !matches!(outcome, HoldOutcome::Paid { .. } | HoldOutcome::Unknown);
    match stats.holds.iter().filter(|hold| is_released(&hold.outcome)).count() {
        0 => {}
        released => text += &format!(", and {} ended unpaid", count(released, "other hold")),
    }
    Evidence::new(text, violations)
}

fn orders_evidence(&Findings { is_product_hidden, stats, audit, .. }: &Findings<'_>) -> Evidence {
    if stats.holds.is_empty() {
        let mut evidence = Evidence::not_checked("no hold was granted".to_owned());
        // The product exists, so unless it hides from them, the buyers have missed the sale altogether.
        if stats.refusals_by_code.keys().eq(["not_found"])
            && (!is_product_hidden || stats.refusals_by_code["not_found"] == stats.no_route_count)
        {
            let violation =
                "every attempt got `not_found`; if --url names `admin` listeners, add --buyers-url";
            evidence.violations.push(violation.to_owned());
        }
        return evidence;
    }

    let orders = stats.holds.iter().filter(|hold| matches!(hold.outcome, HoldOutcome::Paid { .. })).count();
    let text = format!("all {orders} orders are on {}, and no hold is lost", count(audit.nodes, "node"));
    Evidence::new(text, Vec::new())
}

fn replicas_evidence(audit: &VerificationReport) -> Evidence {
    match &audit.replica_hashes {
        Some(shard) if shard.hashes.len() > 1 => {
            let index = shard.index.unwrap_or_default();
            let text =
                format!("{} replicas have the same state hash at log index {index}", shard.hashes.len());
            Evidence::new(text, Vec::new())
        }
        _ => Evidence::not_checked("only one replica answered".to_owned()),
    }
}

fn count(number: impl fmt::Display, noun: &str) -> String {
    match number.to_string().as_str() {
        "1" => format!("1 {noun}"),
        number => format!("{number} {noun}s"),
    }
}

fn notes(stats: &ClientStats, audit: &VerificationReport) -> Vec<String> {
    let refusal_count = |code| stats.refusals_by_code.get(code).copied().unwrap_or(0);
    let unknown_checkouts = stats.holds.iter().filter(|hold| hold.outcome == HoldOutcome::Unknown).count();
    let explanations = [
        (
            stats.unknown_outcome_count,
            "attempt",
            "ended with an unknown outcome, because the retries timed out. Each may have left a hold, which expires unpaid.",
        ),
        (
            unknown_checkouts as u64,
            "buyer",
            "never learned how the checkout ended. The hold must exist, but may be paid or not.",
        ),
        (
            refusal_count("unavailable"),
            "attempt",
            "got `unavailable`, as during an election. That has no effect, and a client can retry.",
        ),
        (
            refusal_count(NOT_SENT),
            "attempt",
            "never left this machine, because too many were waiting. Use a lower --rate.",
        ),
    ];

    let counted = explanations.into_iter().filter(|(number, ..)| *number > 0);
    let unheard = audit.unreachable_errors.iter().map(|reason| format!("A node was not checked: {reason}"));
    counted.map(|(number, noun, text)| format!("{} {text}", count(number, noun))).chain(unheard).collect()
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "guarantees")?;
        for Check { label, result, evidence, violations, .. } in &self.guarantees {
            let (mark, prefix) = match result {
                Judgment::Held => ("ok", ""),
                Judgment::Broken => ("BROKEN", ""),
                Judgment::NotChecked => ("-", "not checked: "),
            };
            write!(f, "\n{mark:>9}  {label:<26}{prefix}{evidence}")?;

            for violation in violations.iter().take(PRINTED_VIOLATIONS_MAX) {
                write!(f, "\n{:13}{}", "", output::escape_for_terminal(violation))?;
            }
            if violations.len() > PRINTED_VIOLATIONS_MAX {
                write!(f, "\n{:13}and {} more", "", violations.len() - PRINTED_VIOLATIONS_MAX)?;
            }
        }

        for note in &self.notes {
            write!(f, "\n{:>9}  {}", "note", output::escape_for_terminal(note))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(stats: &ClientStats, sold: u64) -> Verdict {
        Verdict::new(Findings {
            stock: 10,
            must_sell_out: true,
            is_product_hidden: false,
            totals: SalesTotals { sold, ..SalesTotals::default() },
            stats,
            audit: &VerificationReport::default(),
            charges: Evidence::not_checked("nobody paid".to_owned()),
            others: Vec::new(),
        })
    }

    #[test]
    fn unsold_unit_fails_a_sale_that_must_sell_out() {
        let verdict = judge(&ClientStats::new(), 9);
        assert!(!verdict.ok);
        assert_eq!(verdict.violations(), ["9 of 10 units were sold"]);
    }

    #[test]
    fn buyers_who_never_reach_the_sale_fail_the_run() {
        let mut stats = ClientStats::new();
        stats.record_refusal("not_found");

        let verdict = judge(&stats, 10);
        assert!(!verdict.ok && verdict.to_string().contains("--buyers-url"), "{verdict}");
    }

    #[test]
    fn unknown_and_unsent_attempts_are_explained_and_fail_nothing() {
        let mut stats = ClientStats::new();
        assert!(judge(&stats, 10).notes.is_empty());

        stats.unknown_outcome_count = 2;
        stats.record_refusal(NOT_SENT);
        let verdict = judge(&stats, 10);
        let text = verdict.to_string();
        assert!(verdict.ok, "{text}");
        assert!(
            text.contains("2 attempts ended with an unknown outcome")
                && text.contains("1 attempt never left")
        );
    }
}
