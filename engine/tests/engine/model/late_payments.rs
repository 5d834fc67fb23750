//! Compares with a simple model which of a buyer's holds one payment reference can buy.

use std::collections::BTreeMap;

use engine::command::{Confirm, ConfirmOptions};
use engine::{Command, ConflictingStatus, DurationMillis, OmittedIfDefault, Refusal, SaleTerms};
use proptest::prelude::*;
use proptest::sample::select;

use super::sale::{Subject, check};
use crate::fixtures::*;

const PRICE: u64 = 900;
const HOLD_SECS: u64 = 60;

#[derive(Clone, Debug)]
enum Step {
    Reserve,
    Wait(u64),
    /// Chooses among the unpaid holds.
    Confirm(usize, &'static str),
}

/// Times are in seconds.
#[derive(Clone, Copy)]
struct Hold {
    made_at: u64,
    /// The reference and the time.
    payment: Option<(&'static str, u64)>,
}

impl Hold {
    /// Returns whether the buyer made this hold while `old` was expired and had no order.
    fn is_in_place_of(self, old: Hold) -> bool {
        let ordered_at = old.payment.map_or(u64::MAX, |(_, time)| time);
        (old.made_at + HOLD_SECS..=ordered_at).contains(&self.made_at)
    }
}

#[test]
fn payment_buys_all_holds_but_those_in_place_of_each_other() {
    let step = prop_oneof![
        Just(Step::Reserve),
        select(vec![1, 30, HOLD_SECS]).prop_map(Step::Wait),
        (0..80_usize, select(vec!["cash", "pay-1"]))
            .prop_map(|(choice, payment)| Step::Confirm(choice, payment)),
    ];
    check(step, run);
}

fn run(steps: Vec<(Step, bool)>) {
    let mut subject = Subject::new();
    let hold_duration = DurationMillis::from_secs(HOLD_SECS);
    let terms = SaleTerms { price: usd(PRICE), hold_duration, ..sale_terms(100, 100) };
    subject.send(put_product("x", terms)).expect("accepted");

    let mut holds = BTreeMap::new();
    let mut now = 0;
    for (number, (step, reloads)) in (1..).zip(steps) {
        match step {
            Step::Reserve => {
                subject.send(Command::Reserve(reserve_one_unit(number, "x", "ann"))).expect("accepted");
                holds.insert(number, Hold { made_at: now, payment: None });
            }
            Step::Wait(secs) => {
                now += secs;
                subject.now = subject.now.after(DurationMillis::from_secs(secs));
            }
            Step::Confirm(choice, payment) => {
                let unpaid = holds.iter().filter(|(_, hold)| hold.payment.is_none());
                let Some((&id, &hold)) = unpaid.cycle().nth(choice) else { continue };
                let is_refused = holds
                    .values()
                    .filter(|other| other.payment.is_some_and(|(reference, _)| reference == payment))
                    .any(|&other| hold.is_in_place_of(other) || other.is_in_place_of(hold));

                let refusal = subject.send(confirm_even_if_late(id, number, payment)).err();
                assert_eq!(refusal, is_refused.then_some(Refusal::Conflict(ConflictingStatus::PaymentUsed)));
                if !is_refused {
                    holds.insert(id, Hold { payment: Some((payment, now)), ..hold });
                }
            }
        }
        subject.end_step(reloads);
    }
}

fn confirm_even_if_late(hold: u64, number: u64, payment: &str) -> Command {
    let options = ConfirmOptions { replacement: Some(reservation_id(number)), ..ConfirmOptions::default() };
    Command::Confirm(Confirm {
        reservation: reservation_id(hold),
        buyer: None,
        order: order_id(number),
        options: OmittedIfDefault(Some(Box::new(options))),
        payment: parse_valid(payment),
        paid: usd(PRICE),
    })
}
