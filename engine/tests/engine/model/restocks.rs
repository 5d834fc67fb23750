//! Compares with a simple model how many units of an order go back on sale, and checks that each preview says so.

use engine::command::{Confirm, Refund, RefundLines, Reserve, RestockOptions, ReturnOptions, ReturnUnits};
use engine::{
    Command, InvalidField, MAX_STATE_MACHINE_VERSION, OmittedIfDefault, Query, Refusal, ShardResponse,
    line_refunds,
};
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
    Return { restocks_all: bool },
    Refund(u32, Restock),
}

#[derive(Default)]
struct Model {
    on_sale: u32,
    refunded: u32,
    /// The units in refunds that have asked for a restock.
    refunded_with_restock: u32,
    /// The units that a refund has put on sale, and that have not come back.
    awaiting_return: u32,
    /// The returns that were taken for such units.
    matched: u32,
}

impl Model {
    /// Returns the units that go back on sale.
    fn refund(&mut self, units: u32, restock: Restock) -> Result<u32, Refusal> {
        let awaiting_refund = self.on_sale.saturating_sub(self.refunded_with_restock);
        let restockable = units.min(QUANTITY - self.on_sale);
        let (asked, restocked) = match restock {
            Restock::No => (0, 0),
            Restock::Yes => (units, units.saturating_sub(awaiting_refund)),
            Restock::Pinned => (units, units.min((self.refunded + units).saturating_sub(self.on_sale))),
            Restock::Exactly(exact) if exact <= restockable => (exact, exact),
            Restock::Exactly(_) => {
                return Err(Refusal::Invalid(InvalidField::RestockQuantity { index: 0, restockable }));
            }
        };

        self.refunded += units;
        self.refunded_with_restock += asked;
        self.awaiting_return += restocked;
        self.on_sale += restocked;
        Ok(restocked)
    }

    fn return_unit(&mut self, restocks_all: bool) {
        if restocks_all && self.matched > 0 {
            self.matched -= 1;
            self.awaiting_return += 1;
        }

        if restocks_all || self.awaiting_return == 0 {
            self.on_sale += 1;
        } else {
            self.awaiting_return -= 1;
            self.matched += 1;
        }
    }
}

#[test]
fn restocked_units_match_model_and_preview() {
    let restock = prop_oneof![
        select(vec![Restock::No, Restock::Yes, Restock::Pinned]),
        (0..3_u32).prop_map(Restock::Exactly)
    ];
    let step = prop_oneof![
        2 => prop::bool::weighted(0.3).prop_map(|restocks_all| Step::Return { restocks_all }),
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
            Step::Return { restocks_all } if model.on_sale < QUANTITY => {
                let command = ReturnUnits {
                    id: return_id(number),
                    order: order.id,
                    product: Default::default(),
                    quantity: 1,
                    extension: ReturnOptions { restocks_all },
                };
                subject.send(Command::ReturnUnits(command)).expect("accepted");
                model.return_unit(restocks_all);
            }
            Step::Refund(units, restock) if model.refunded + units <= QUANTITY => {
                let expected = model.refund(units, restock);
                let command = refund(number, units, restock);
                let query = Query::Refunds { order: order.id, after: None, limit: u8::MAX };
                let Ok(ShardResponse::Refunds(refunds)) = subject.shard.query(&query) else {
                    panic!("no refunds")
                };
                let preview = line_refunds::preview(&order, &refunds, &command, MAX_STATE_MACHINE_VERSION);
                assert_eq!(preview.map(|it| it.lines[0].restocked_units), expected);
                assert_eq!(subject.send(Command::Refund(command)).err(), expected.err());
            }
            Step::Return { .. } | Step::Refund(..) => {}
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
        extension: RestockOptions {
            exact_units,
            ignores_write_offs: matches!(restock, Restock::Pinned),
            is_amount_expected: false,
        },
        restock: !matches!(restock, Restock::No | Restock::Exactly(0)),
    }
}
