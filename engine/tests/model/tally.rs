//! Counts the situations that a run reaches, to verify that the random sequences cover the state space.

use std::collections::BTreeMap;
use std::iter::Sum;

use engine::{Command, Done, Outcome, Refusal, Status};

use super::reference::{Sent, Shop};

/// Hit counts by label.
#[derive(Default)]
pub(crate) struct Tally {
    /// The number of random commands, excluding each case's setup.
    pub(crate) commands: u64,
    pub(crate) counts: BTreeMap<String, u64>,
    /// The transition table cell (stage and result) of the report being applied.
    cell: Option<String>,
}

impl Tally {
    /// Records the state before a request is applied, including the stage of the payment that a report refers
    /// to.
    pub(crate) fn note_before(&mut self, shop: &Shop, sent: &Sent) {
        if shop.next_end().is_some_and(|(at, _)| at.0 == shop.now.0 + 1) {
            self.count("one millisecond before a timeout".into());
        }
        self.cell = match &sent.command {
            Command::Report(report) if !word(&report.finding).starts_with("Refund") => {
                let tried = shop.try_of(report.reservation, report.attempt);
                tried.map(|(_, tried)| format!("{:?} and {}", tried.stage, word(&report.finding)))
            }
            _ => None,
        };
    }

    pub(crate) fn note(&mut self, command: &Command, outcome: &Outcome) {
        let command = word(command);
        if matches!(outcome, Outcome::Done(_) | Outcome::Refused(Refusal::Conflict(_)))
            && let Some(cell) = self.cell.take()
        {
            self.count(cell);
        }
        self.count(match outcome {
            Outcome::Done(done) => format!("{command} done {}", of_done(done)),
            Outcome::Replayed(done) => format!("{command} replayed {}", of_done(done)),
            Outcome::Refused(refusal) => format!("{command} refused {}", of_refusal(refusal)),
        });
    }

    pub(crate) fn note_rules(&mut self, rules: Vec<String>) {
        rules.into_iter().for_each(|rule| self.count(rule));
    }

    fn count(&mut self, what: String) {
        *self.counts.entry(what).or_default() += 1;
    }
}

impl Sum for Tally {
    fn sum<I: Iterator<Item = Tally>>(tallies: I) -> Tally {
        tallies.fold(Tally::default(), |mut sum, tally| {
            sum.commands += tally.commands;
            tally.counts.into_iter().for_each(|(what, times)| *sum.counts.entry(what).or_default() += times);
            sum
        })
    }
}

fn of_done(done: &Done) -> String {
    match done {
        Done::Product { created: true, .. } => "Created".into(),
        Done::PaymentBegun { attempt, .. } => format!("PaymentStarted {attempt}"),
        _ => word(done),
    }
}

fn of_refusal(refusal: &Refusal) -> String {
    match refusal {
        Refusal::Invalid(field) => format!("Invalid {}", word(field)),
        Refusal::LimitReached { in_group: true, .. } => "LimitReached in group".into(),
        Refusal::SoldOut { may_return: false, .. } => "SoldOut permanently".into(),
        Refusal::Conflict(Status::Product(status)) => format!("Conflict {status:?}"),
        Refusal::Conflict(Status::Reservation(status)) => format!("Conflict {status:?}"),
        Refusal::Conflict(Status::Order(status)) => format!("Conflict order {status:?}"),
        Refusal::Conflict(Status::TriesUsedUp) => "Conflict PaymentAttemptsExhausted".into(),
        Refusal::Conflict(Status::PaidOtherwise(_, mode)) => format!("Conflict PaymentModeMismatch {mode:?}"),
        _ => word(refusal),
    }
}

/// Returns the variant name from a value's `Debug` output.
fn word(of: &impl std::fmt::Debug) -> String {
    let whole = format!("{of:?}");
    let end = whole.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(whole.len());
    whole[..end].to_owned()
}
