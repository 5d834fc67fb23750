//! Compares with a simple model how many units of an order go back on sale, and checks that each preview says so.

use engine::command::{Confirm, Refund, RefundLines, Reserve, RestockOptions, ReturnUnits};
use engine::{Command, InvalidField, MAX_STATE_MACHINE_VERSION, OmittedIfDefault, Refusal, line_refunds};
use proptest::prelude::*;
use proptest::sample::select;

use super::sale::{Subject, check};
use crate::fixtures::*;

const QUANTITY: u32 = 6;

#[derive(Clone, Copy, Debug)]
enum Restock {
    No,
    Yes,
    /// With the result of rules 4.
    Pinned,
    Exactly(u32),
}

#[derive(Clone, Debug)]
enum Step {
    Return,
    Refund(u32, Restock),
}

#[derive(Default)]
struct Model {
    on_sale: u32,
    refunded: u32,
    /// The refunded units that are taken to be others than the returned ones.
    written_off: u32,
}

impl Model {
    /// Returns the units that go back on sale.
    fn refund(&mut self, units: u32, restock: Restock) -> Result<u32, Refusal> {
        let unrefunded_returns = (self.on_sale + self.written_off).saturating_sub(self.refunded);
        let restockable = units.min(QUANTITY - self.on_sale);
        let restocked = match restock {
            Restock::No | Restock::Exactly(0) => {
                self.written_off += units.min(unrefunded_returns);
                0
            }
            Restock::Yes => units.saturating_sub(unrefunded_returns),
            Restock::Pinned => units.min((self.refunded + units).saturating_sub(self.on_sale)),
            Restock::Exactly(exact) if exact <= restockable => exact,
            Restock::Exactly(_) => {
                return Err(Refusal::Invalid(InvalidField::RestockQuantity { index: 0, restockable }));
            }
        };

        self.refunded += units;
        self.on_sale += restocked;
        Ok(restocked)
    }
}

#[test]
fn restocked_units_match_model_and_preview() {
    let restock = prop_oneof![
        select(vec![Restock::No, Restock::Yes, Restock::Pinned]),
        (0..3_u32).prop_map(Restock::Exactly)
    ];
    let step = prop_oneof![
        1 => Just(Step::Return),
        2 => (1..3_u32, restock).prop_map(|(units, restock)| Step::Refund(units, restock)),
    ];
    check(step, |steps| steps.chunks(8).for_each(run));
}

fn run(steps: &[(Step, bool)]) {
    let mut subject = subject_with_order();
    let mut model = Model::default();
    for (number, (step, reloads)) in (1..).zip(steps) {
        let order = subject.order(1).expect("the order");
        match *step {
            Step::Return if model.on_sale < QUANTITY => {
                let command = ReturnUnits {
                    id: return_id(number),
                    order: order.id,
                    product: Default::default(),
                    quantity: 1,
                };
                subject.send(Command::ReturnUnits(command)).expect("accepted");
                model.on_sale += 1;
            }
            Step::Refund(units, restock) if model.refunded + units <= QUANTITY => {
                let expected = model.refund(units, restock);
                let command = refund(number, units, restock);
                let preview = line_refunds::preview(&order, &[], &command, MAX_STATE_MACHINE_VERSION);
                assert_eq!(preview.map(|it| it.lines[0].restocked_units), expected);
                assert_eq!(subject.send(Command::Refund(command)).err(), expected.err());
            }
            Step::Return | Step::Refund(..) => {}
        }

        subject.end_step(*reloads);
        let stock = subject.shard.product(&parse_valid("x")).expect("the product").stock;
        assert_eq!(stock.available, u64::from(model.on_sale));
    }
}

fn subject_with_order() -> Subject {
    let hold = Reserve { quantity: QUANTITY, ..reserve_one_unit(1, "x", "ann") };
    let confirm = Confirm {
        reservation: hold.reservation,
        buyer: None,
        order: order_id(1),
        options: Default::default(),
        payment: parse_valid("pay-1"),
        paid: usd(100 * u64::from(QUANTITY)),
    };

    let mut subject = Subject::new();
    let product = put_product("x", sale_terms(QUANTITY.into(), QUANTITY));
    for command in [product, Command::Reserve(hold), Command::Confirm(confirm)] {
        subject.send(command).expect("accepted");
    }
    subject
}

fn refund(number: u64, units: u32, restock: Restock) -> Refund {
    let lines = RefundLines { units: vec![(parse_valid("x"), units)], amount_step: 1 };
    let exact_units = if let Restock::Exactly(exact) = restock { vec![exact] } else { Vec::new() };
    Refund {
        id: refund_id(number),
        order: order_id(1),
        lines: OmittedIfDefault(Some(Box::new(lines))),
        amount: None,
        extension: RestockOptions { exact_units, ignores_write_offs: matches!(restock, Restock::Pinned) },
        restock: !matches!(restock, Restock::No | Restock::Exactly(0)),
    }
}
