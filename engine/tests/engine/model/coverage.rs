//! Counts the situations that the model-based test reaches, to verify that its random commands cover the
//! state space.

use std::collections::BTreeMap;
use std::iter::Sum;

use engine::access::{AccessCommand, AccessConflict};
use engine::{ApplyOutcome, Command, CommandSuccess, ConflictingStatus, InvalidField, Refusal};

use super::reference::{ModelShard, Request};

/// Hit counts by label.
#[derive(Default)]
pub(crate) struct Coverage {
    /// The number of random commands, excluding the commands that set up each test case.
    pub(crate) command_count: u64,
    pub(crate) hits_by_label: BTreeMap<String, u64>,
    /// Set if the current command reports a result from the payment provider. The label names the payment's
    /// stage and that result.
    transition_label: Option<String>,
    /// Whether the current command finds the shard paused.
    is_paused: bool,
}

impl Coverage {
    /// Records the situation before `request` is applied. If the request reports a payment provider's result,
    /// this includes the payment's current stage.
    pub(crate) fn record_state_before_request(&mut self, model: &ModelShard, request: &Request) {
        self.is_paused = model.is_paused;
        if model.next_timeout().is_some_and(|(at, _)| at.0 == model.now.0 + 1) {
            self.record_hit("one millisecond before a timeout".into());
        }
        self.transition_label = match &request.command {
            Command::ReportTask(report)
                if !["Refund", "PaymentObserved"]
                    .iter()
                    .any(|prefix| variant_name(&report.result).starts_with(prefix)) =>
            {
                let payment = model.payment_attempt(report.reservation, report.attempt);
                payment
                    .map(|(_, payment)| format!("{:?} and {}", payment.stage, variant_name(&report.result)))
            }
            _ => None,
        };
    }

    pub(crate) fn record_outcome(&mut self, command: &Command, outcome: &ApplyOutcome) {
        let command = format!("{}{}", if self.is_paused { "paused: " } else { "" }, command_label(command));
        if matches!(outcome, ApplyOutcome::Done(_) | ApplyOutcome::Refused(Refusal::Conflict(_)))
            && let Some(label) = self.transition_label.take()
        {
            self.record_hit(label);
        }
        self.record_hit(match outcome {
            ApplyOutcome::Done(done) => format!("{command} done {}", success_label(done)),
            ApplyOutcome::Replayed(done) => format!("{command} replayed {}", success_label(done)),
            ApplyOutcome::Refused(refusal) => format!("{command} refused {}", refusal_label(refusal)),
        });
    }

    pub(crate) fn record_edge_cases(&mut self, labels: Vec<String>) {
        labels.into_iter().for_each(|label| self.record_hit(label));
    }

    fn record_hit(&mut self, label: String) {
        *self.hits_by_label.entry(label).or_default() += 1;
    }
}

impl Sum for Coverage {
    fn sum<I: Iterator<Item = Coverage>>(parts: I) -> Coverage {
        parts.fold(Coverage::default(), |mut sum, coverage| {
            sum.command_count += coverage.command_count;
            coverage
                .hits_by_label
                .into_iter()
                .for_each(|(label, hits)| *sum.hits_by_label.entry(label).or_default() += hits);
            sum
        })
    }
}

fn command_label(command: &Command) -> String {
    let Command::Access(command) = command else { return variant_name(command) };
    match &**command {
        AccessCommand::SetMode { mode, .. } => format!("SetMode {}", variant_name(mode)),
        AccessCommand::Join(_, request) => format!("Join {}", variant_name(request)),
        AccessCommand::Leave(_, list) => format!("Leave {}", variant_name(list)),
        command => variant_name(command),
    }
}

fn success_label(success: &CommandSuccess) -> String {
    match success {
        CommandSuccess::Product { created: true, .. } => "Created".into(),
        CommandSuccess::PaymentStarted { attempt, .. } => format!("PaymentStarted {attempt}"),
        CommandSuccess::Entry(entry) => variant_name(&entry.status),
        _ => variant_name(success),
    }
}

fn refusal_label(refusal: &Refusal) -> String {
    match refusal {
        Refusal::Invalid(InvalidField::Access(field)) => format!("Invalid {field:?}"),
        Refusal::NotAdmitted(mode) => format!("NotAdmitted {mode:?}"),
        Refusal::Conflict(ConflictingStatus::Access(AccessConflict::DrawPhase(phase))) => {
            format!("draw {phase:?}")
        }
        Refusal::Conflict(ConflictingStatus::Access(conflict)) => variant_name(conflict),
        Refusal::Invalid(field) => format!("Invalid {}", variant_name(field)),
        Refusal::LimitReached { is_group_limit: true, .. } => "LimitReached in group".into(),
        Refusal::SoldOut { may_become_available: false, .. } => "SoldOut permanently".into(),
        Refusal::Conflict(ConflictingStatus::Product(status)) => format!("Conflict {status:?}"),
        Refusal::Conflict(ConflictingStatus::Reservation(status)) => format!("Conflict {status:?}"),
        Refusal::Conflict(ConflictingStatus::Order(status)) => format!("Conflict order {status:?}"),
        Refusal::Conflict(ConflictingStatus::PaymentModeMismatch(_, mode)) => {
            format!("Conflict PaymentModeMismatch {mode:?}")
        }
        Refusal::Conflict(state) => format!("Conflict {}", variant_name(state)),
        _ => variant_name(refusal),
    }
}

fn variant_name(value: &impl std::fmt::Debug) -> String {
    let debug = format!("{value:?}");
    let end = debug.find(|c: char| !c.is_ascii_alphanumeric()).unwrap_or(debug.len());
    debug[..end].to_owned()
}
