//! Compares an order's marks with a provider whose events arrive late, twice or never, and whose reads may be old. The
//! reference model covers pending refunds.

use engine::command::{PaymentChanged, Purchase};
use engine::marks::{DoNotShipReason, PaymentMarks};
use engine::saga::{ObservedPayment, PaymentTaskReport, ProviderResult};
use engine::{Command, EventPayload, PaymentMode, SaleTerms};
use proptest::prelude::*;

use super::sale::{Subject, check, report};
use crate::fixtures::*;

#[derive(Clone, Debug)]
enum Step {
    /// Opens a review, or closes the open one.
    ToggleReview,
    Warn,
    Deliver(usize),
    RequestSync,
    /// Reads the payment, with or without the permission to list warnings.
    Read(bool),
    /// Reports the last read.
    Report,
}

struct Run {
    subject: Subject,
    /// The payment as the provider has it.
    truth: PaymentMarks,
    events: Vec<PaymentMarks>,
    read: Option<Command>,
    has_seen_warning: bool,
}

#[test]
fn marks_follow_the_provider_and_are_announced() {
    let step = prop_oneof![
        2 => Just(Step::ToggleReview),
        1 => Just(Step::Warn),
        5 => (0..99_usize).prop_map(Step::Deliver),
        1 => Just(Step::RequestSync),
        3 => any::<bool>().prop_map(Step::Read),
        3 => Just(Step::Report),
    ];
    check(step, |steps| {
        let mut run = Run::new(steps.len() % 2 == 0, steps.len() % 3 == 0);
        for (step, reloads) in steps {
            run.step(step);
            run.subject.end_step(reloads);
            run.check_order();
        }

        for step in [Step::RequestSync, Step::Read(true), Step::Report] {
            run.step(step);
        }
        assert_eq!(run.has(DoNotShipReason::InReview), run.truth.open_review.is_some());
        assert_eq!(run.has(DoNotShipReason::FraudWarning), run.truth.has_fraud_warning);
    });
}

impl Run {
    fn new(is_test_mode: bool, starts_in_review: bool) -> Run {
        let truth = PaymentMarks { is_test_mode, ..PaymentMarks::default() };
        let mut run =
            Run { subject: Subject::new(), truth, events: Vec::new(), read: None, has_seen_warning: false };
        if starts_in_review {
            run.step(Step::ToggleReview);
        }

        let terms = SaleTerms { payment_mode: PaymentMode::Provider, ..sale_terms(1, 1) };
        let purchase =
            Purchase { reserve: reserve_one_unit(1, "x", "ann"), params: payment_params("main", "visa") };
        let commands = [
            put_product("x", terms),
            Command::Purchase(Box::new(purchase)),
            report(1, ProviderResult::Started),
            report(1, ProviderResult::Created(parse_valid("pi-1"))),
            marked_report(run.truth.clone(), 0, ProviderResult::Authorized { capture_before: None }),
            report(1, ProviderResult::Captured),
        ];
        for command in commands {
            run.subject.send(command).expect("accepted");
        }
        assert_eq!(run.has(DoNotShipReason::InReview), starts_in_review);
        run
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::ToggleReview => {
                let closed_review = self.truth.open_review.take();
                if closed_review.is_none() {
                    let number = u32::try_from(self.events.len()).expect("a run has few events");
                    self.truth.open_review = Some(number.to_le_bytes());
                }
                let open_review = self.truth.open_review;
                self.events.push(PaymentMarks { open_review, closed_review, ..PaymentMarks::default() });
            }
            Step::Warn => {
                self.truth.has_fraud_warning = true;
                self.events.push(PaymentMarks { has_fraud_warning: true, ..PaymentMarks::default() });
            }
            Step::Deliver(choice) => {
                let Some(index) = choice.checked_rem(self.events.len()) else { return };
                let changed = PaymentChanged {
                    event: parse_valid(&format!("evt-{index}")),
                    reservation: reservation_id(1),
                    marks: self.events[index].clone(),
                    intent: parse_valid("pi-1"),
                };
                self.has_seen_warning |= changed.marks.has_fraud_warning;
                self.subject.send(Command::PaymentChanged(Box::new(changed))).expect("accepted");
            }
            Step::RequestSync => {
                self.subject.send(Command::SyncOrder(order_id(1))).expect("accepted");
            }
            Step::Read(may_list_warnings) => {
                let tasks = self.subject.shard.payment_tasks_of(reservation_id(1)).tasks;
                let Some(request) = tasks.first().and_then(|task| task.pending_event) else { return };
                let has_fraud_warning = self.truth.has_fraud_warning && may_list_warnings;
                let marks = PaymentMarks { has_fraud_warning, ..self.truth.clone() };
                let payment = ObservedPayment {
                    order: order_id(1),
                    captured_amount: u64::MAX,
                    refunds: Vec::new(),
                    disputes: Vec::new(),
                };
                self.read =
                    Some(marked_report(marks, request, ProviderResult::PaymentObserved(Box::new(payment))));
            }
            Step::Report => {
                let Some(Command::ReportTask(read)) = self.read.take() else { return };
                self.has_seen_warning |= read.marks.has_fraud_warning;
                self.subject.send(Command::ReportTask(read)).expect("accepted");
            }
        }
    }

    fn has(&self, reason: DoNotShipReason) -> bool {
        self.subject.order(1).expect("the order").do_not_ship().contains(&reason)
    }

    fn check_order(&self) {
        assert_eq!(self.has(DoNotShipReason::TestMode), self.truth.is_test_mode);
        assert_eq!(self.has(DoNotShipReason::FraudWarning), self.has_seen_warning);

        let published = Vec::from_iter(self.subject.events.iter().filter_map(|event| match &event.payload {
            EventPayload::Order(order) => Some((false, &**order)),
            EventPayload::OrderCorrection(order) => Some((true, &**order)),
            _ => None,
        }));
        assert_eq!(published.last().map(|&(_, order)| order), self.subject.order(1).as_ref());
        // The first two are the authorization and the capture.
        for pair in published[1..].windows(2) {
            assert!(pair[1].0 && pair[0].1 != pair[1].1, "only a change is announced, and as a correction");
        }
    }
}

pub(super) fn marked_report(marks: PaymentMarks, last_seen_event: u64, result: ProviderResult) -> Command {
    let reservation = reservation_id(1);
    Command::ReportTask(PaymentTaskReport { reservation, attempt: 1, marks, last_seen_event, result })
}
