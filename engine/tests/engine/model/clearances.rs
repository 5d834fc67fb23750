//! Compares failed refunds, cleared reasons and the time at which an order becomes free to ship with a simple model.

use engine::command::{PaymentChanged, Purchase, Refund, RestockOptions};
use engine::marks::{ClearableReason, Clearance, DoNotShipReason, PaymentMarks};
use engine::saga::{ObservedPayment, ProviderResult};
use engine::{Command, ConflictingStatus, DurationMillis, EventPayload, PaymentMode, Refusal, SaleTerms};
use proptest::prelude::*;
use proptest::sample::select;

use super::marks::marked_report;
use super::sale::{Subject, check, report};
use crate::fixtures::*;

const PRICE: u64 = 100;

#[derive(Clone, Debug)]
enum Step {
    Capture,
    Warn,
    Sync,
    Clear(ClearableReason),
    RefundPart(u64),
    /// Refunds the rest, if it comes to this amount.
    RefundRest(u64),
    Succeed(usize),
    Fail(usize),
}

#[derive(Default)]
struct Model {
    is_captured: bool,
    has_warning: bool,
    is_warning_cleared: bool,
    /// The number and amount of each refund that has not failed.
    refunds: Vec<(u64, u64)>,
    failed_amounts: Vec<u64>,
    unpaid_amount: u64,
    awaits_sync: bool,
    clearance: Option<Clearance>,
}

#[test]
fn failed_refunds_and_clearances_match_model() {
    let reasons = vec![ClearableReason::RefundFailed, ClearableReason::FraudWarning];
    let step = prop_oneof![
        3 => Just(Step::Capture),
        1 => Just(Step::Warn),
        3 => Just(Step::Sync),
        3 => select(reasons).prop_map(Step::Clear),
        2 => select(vec![25, 50]).prop_map(Step::RefundPart),
        2 => select(vec![50, 75, PRICE]).prop_map(Step::RefundRest),
        2 => (0..9_usize).prop_map(Step::Succeed),
        4 => (0..9_usize).prop_map(Step::Fail),
    ];
    check(step, |steps| {
        let mut subject = authorized_order();
        let mut model = Model::default();
        for (number, (step, reloads)) in (1..).zip(steps) {
            subject.now = subject.now.after(DurationMillis(1));
            let was_free = model.is_free_to_ship();
            model.run_step(&mut subject, number, step);
            if !was_free && model.is_free_to_ship() {
                let granted = if model.clearance.is_some() { Clearance::Repeated } else { Clearance::First };
                model.clearance = Some(granted(subject.now));
            }

            subject.end_step(reloads);
            model.compare(&subject);
        }
    });
}

fn authorized_order() -> Subject {
    let mut subject = Subject::new();
    let terms = SaleTerms { price: usd(PRICE), payment_mode: PaymentMode::Provider, ..sale_terms(1, 1) };
    let purchase =
        Purchase { reserve: reserve_one_unit(1, "x", "ann"), params: payment_params("main", "visa") };
    let commands = [
        put_product("x", terms),
        Command::Purchase(Box::new(purchase)),
        report(1, ProviderResult::Started),
        report(1, ProviderResult::Created(parse_valid("pi-1"))),
        report(1, ProviderResult::Authorized { capture_before: None }),
    ];
    for command in commands {
        subject.send(command).expect("accepted");
    }
    subject
}

impl Model {
    fn refundable_amount(&self) -> u64 {
        PRICE - self.refunds.iter().map(|&(_, amount)| amount).sum::<u64>()
    }

    fn is_warned(&self) -> bool {
        self.has_warning && !self.is_warning_cleared
    }

    fn is_free_to_ship(&self) -> bool {
        self.is_captured && !self.is_warned() && self.unpaid_amount == 0 && self.refundable_amount() > 0
    }

    fn run_step(&mut self, subject: &mut Subject, number: u64, step: Step) {
        let refundable = self.refundable_amount();
        let command = match step {
            Step::Capture => {
                self.is_captured = true;
                report(1, ProviderResult::Captured)
            }
            Step::Warn => {
                self.has_warning = true;
                self.awaits_sync = true;
                Command::PaymentChanged(Box::new(PaymentChanged {
                    event: parse_valid(&format!("evt-{number}")),
                    reservation: reservation_id(1),
                    marks: PaymentMarks { has_fraud_warning: true, ..PaymentMarks::default() },
                    intent: parse_valid("pi-1"),
                }))
            }
            Step::Sync if self.is_captured && self.awaits_sync => {
                self.awaits_sync = false;
                let payment = ObservedPayment {
                    order: order_id(1),
                    captured_amount: PRICE,
                    refunds: Vec::new(),
                    disputes: Vec::new(),
                };
                marked_report(
                    PaymentMarks::default(),
                    u64::MAX,
                    ProviderResult::PaymentObserved(Box::new(payment)),
                )
            }
            Step::Clear(reason) => {
                match reason {
                    ClearableReason::FraudWarning => self.is_warning_cleared = self.has_warning,
                    ClearableReason::RefundFailed => self.unpaid_amount = 0,
                }
                Command::ClearOrder(order_id(1), reason)
            }
            Step::RefundRest(expected) if refundable > 0 && expected != refundable => {
                let result = subject.send(refund(number, expected, true));
                return assert_eq!(result, Err(Refusal::AmountMismatch { amount: refundable }));
            }
            Step::RefundPart(amount)
                if amount <= refundable && self.unpaid_amount > 0 && self.awaits_sync =>
            {
                let result = subject.send(refund(number, amount, false));
                return assert_eq!(
                    result,
                    Err(Refusal::Conflict(ConflictingStatus::RefundFailureUnconfirmed))
                );
            }
            Step::RefundPart(amount) | Step::RefundRest(amount) if amount <= refundable => {
                self.refunds.push((number, amount));
                if self.failed_amounts.contains(&amount) {
                    self.unpaid_amount = self.unpaid_amount.saturating_sub(amount);
                }
                self.unpaid_amount = self.unpaid_amount.min(refundable - amount);
                refund(number, amount, matches!(step, Step::RefundRest(_)))
            }
            Step::Succeed(choice) if self.is_captured && !self.refunds.is_empty() => {
                let (number, _) = self.refunds[choice % self.refunds.len()];
                report(1, ProviderResult::RefundSucceeded(refund_id(number)))
            }
            Step::Fail(choice) if self.is_captured && !self.refunds.is_empty() => {
                let (number, amount) = self.refunds.remove(choice % self.refunds.len());
                self.failed_amounts.push(amount);
                self.unpaid_amount += amount;
                self.awaits_sync = true;
                report(1, ProviderResult::RefundFailed(refund_id(number), parse_valid("declined")))
            }
            Step::Sync | Step::RefundPart(_) | Step::RefundRest(_) | Step::Succeed(_) | Step::Fail(_) => {
                return;
            }
        };
        subject.send(command).expect("accepted");
    }

    fn compare(&self, subject: &Subject) {
        let order = subject.order(1).expect("the order");
        let reasons = order.do_not_ship();
        assert_eq!(reasons.contains(&DoNotShipReason::FraudWarning), self.is_warned());
        assert_eq!(reasons.contains(&DoNotShipReason::RefundFailed), self.unpaid_amount > 0);
        assert_eq!(subject.shard.alarms().refund_returned, u64::from(self.unpaid_amount > 0));
        assert_eq!(
            order.extension.clearance,
            self.clearance.filter(|_| self.is_free_to_ship()).unwrap_or_default()
        );

        let last_published = subject.events.iter().rev().find_map(|event| match &event.payload {
            EventPayload::Order(order) | EventPayload::OrderCorrection(order) => Some(&**order),
            _ => None,
        });
        assert_eq!(last_published, Some(&order));
    }
}

fn refund(number: u64, amount: u64, is_amount_expected: bool) -> Command {
    Command::Refund(Refund {
        id: refund_id(number),
        order: order_id(1),
        amount: Some(amount),
        restock: false,
        lines: Default::default(),
        extension: RestockOptions { is_amount_expected, ..RestockOptions::default() },
    })
}
