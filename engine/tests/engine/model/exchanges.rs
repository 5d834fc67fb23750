//! Runs random edits, exchanges, returns and refunds, and checks that units, money and tax add up.

use std::collections::BTreeMap;

use engine::cart::{Line, ReserveExtras};
use engine::command::{Confirm, Refund, RefundLines, Reserve, ReturnUnits};
use engine::exchange::ExchangeUnits;
use engine::report::ReportView;
use engine::sale::{Rates, SaleSettings, SetSale};
use engine::view::{OrderStatus, OrderView};
use engine::{
    Command, EditReservation, Metadata, OmittedIfDefault, PaymentMode, ProductId, Query, SaleTerms,
    ShardResponse,
};
use proptest::prelude::*;

use super::sale::{Subject, check};
use crate::fixtures::*;

/// The last has another price, so it cannot be exchanged.
const PRODUCTS: [(&str, u64); 4] = [("x.a", 3_333), ("x.b", 3_333), ("x.c", 3_333), ("x.d", 1_001)];
const STOCK: u64 = 12;
const LIMIT: u32 = 4;
const COUNTRIES: [&str; 2] = ["DE", "AT"];

#[derive(Clone, Debug)]
enum Step {
    SetRates {
        shipping: u64,
        rate: u32,
        is_included: bool,
    },
    /// Reserves a cart, edits its first line down to `kept` units if that is less, and pays.
    Buy {
        first: usize,
        quantities: [u32; 2],
        kept: u32,
        country: usize,
    },
    Exchange {
        order: usize,
        from: usize,
        to: usize,
        quantity: u32,
        restock: bool,
    },
    Return {
        order: usize,
        product: usize,
        quantity: u32,
    },
    RefundUnit {
        order: usize,
        product: usize,
        restock: bool,
    },
    RefundRest {
        order: usize,
        restock: bool,
    },
}

/// One product in one order.
#[derive(Clone, Copy, Default)]
struct Units {
    quantity: u32,
    refunded: u32,
    /// All that have left the stock, also those that were exchanged later.
    taken: u64,
    restocked: u64,
}

type Orders = BTreeMap<u64, [Units; PRODUCTS.len()]>;

fn step() -> impl Strategy<Value = Step> {
    let product = || 0..PRODUCTS.len();
    let order = || 0..9_usize;
    prop_oneof![
        1 => (0..999_u64, 0..250_000_u32, any::<bool>())
            .prop_map(|(shipping, rate, is_included)| Step::SetRates { shipping, rate, is_included }),
        2 => (product(), [1..4_u32, 0..3_u32], 1..4_u32, 0..COUNTRIES.len())
            .prop_map(|(first, quantities, kept, country)| Step::Buy { first, quantities, kept, country }),
        12 => (order(), product(), product(), 1..3_u32, any::<bool>())
            .prop_map(|(order, from, to, quantity, restock)| Step::Exchange { order, from, to, quantity, restock }),
        4 => (order(), product(), 1..3_u32)
            .prop_map(|(order, product, quantity)| Step::Return { order, product, quantity }),
        5 => (order(), product(), any::<bool>())
            .prop_map(|(order, product, restock)| Step::RefundUnit { order, product, restock }),
        1 => (order(), any::<bool>()).prop_map(|(order, restock)| Step::RefundRest { order, restock }),
    ]
}

#[test]
fn edits_exchanges_returns_and_refunds_add_up() {
    let exchange_count = std::cell::Cell::new(0);
    check(step(), |steps| {
        let mut subject = Subject::new();
        for (id, price) in PRODUCTS {
            let terms = SaleTerms {
                price: usd(price),
                payment_mode: PaymentMode::External,
                ..sale_terms(STOCK, LIMIT)
            };
            subject.send(put_product(id, terms)).expect("accepted");
        }
        set_rates(&mut subject, 490, 190_000, false);

        let mut orders = Orders::new();
        for (number, (step, reloads)) in (1..).zip(steps) {
            let sold_before = sold_units(&subject);
            if let Some((order, taken)) = run_step(&mut subject, &mut orders, number, &step) {
                exchange_count.update(|count| count + u32::from(matches!(step, Step::Exchange { .. })));
                for (index, units) in orders.get_mut(&order).expect("a known order").iter_mut().enumerate() {
                    units.taken += taken[index];
                    units.restocked += sold_before[index] + taken[index] - sold_units(&subject)[index];
                    assert!(units.restocked <= units.taken, "a unit was restocked twice");
                }
            } else {
                assert_eq!(sold_units(&subject), sold_before);
            }

            subject.end_step(reloads);
            compare_orders(&subject, &orders);
            compare_report(&subject, &orders);
        }
    });
    assert!(exchange_count.get() > 50, "only {} exchanges were accepted", exchange_count.get());
}

fn id(product: usize) -> ProductId {
    parse_valid(PRODUCTS[product].0)
}

fn sold_units(subject: &Subject) -> [u64; PRODUCTS.len()] {
    std::array::from_fn(|index| subject.shard.product(&id(index)).expect("a product").stock.sold)
}

fn set_rates(subject: &mut Subject, shipping: u64, rate: u32, is_tax_included: bool) {
    let rates = Rates {
        currency: usd(0).currency,
        amount_step: 1,
        shipping: COUNTRIES.map(|country| (parse_valid(country), shipping)).into(),
        free_shipping_from: None,
        pickup: None,
        tax: [(parse_valid("DE"), rate), (parse_valid("AT"), 200_000)].into(),
        is_tax_included,
        tax_country: Default::default(),
    };
    let group = parse_valid("x");
    let if_revision = subject.shard.sale(&group).expect("a sale").revision;
    let settings = SaleSettings { rates: Some(rates), allows_carts: true, ..SaleSettings::default() };
    subject.send(Command::SetSale(Box::new(SetSale { group, settings, if_revision }))).expect("accepted");
}

/// Returns the changed order, and the units of each product that it has taken from the stock.
fn run_step(
    subject: &mut Subject,
    orders: &mut Orders,
    number: u64,
    step: &Step,
) -> Option<(u64, [u64; PRODUCTS.len()])> {
    let numbers = Vec::from_iter(orders.keys().copied());
    let choose = |choice: usize| numbers.get(choice % numbers.len().max(1)).copied();
    let refund = |order, restock, lines| {
        let lines = OmittedIfDefault(lines);
        let id = refund_id(number);
        Command::Refund(Refund {
            id,
            order: order_id(order),
            amount: None,
            restock,
            lines,
            extension: Default::default(),
        })
    };

    let mut taken = [0; PRODUCTS.len()];
    let order = match *step {
        Step::SetRates { shipping, rate, is_included } => {
            set_rates(subject, shipping, rate, is_included);
            return None;
        }
        Step::Buy { first, quantities, kept, country } => {
            let second = (first + 1) % PRODUCTS.len();
            buy(subject, number, [(first, quantities[0]), (second, quantities[1])], kept, country)?;
            for (product, quantity) in [(first, quantities[0].min(kept)), (second, quantities[1])] {
                orders.entry(number).or_default()[product].quantity = quantity;
                taken[product] = quantity.into();
            }
            number
        }
        Step::Exchange { order, from, to, quantity, restock } => {
            let order = choose(order)?;
            let units = orders.get_mut(&order)?;
            let view = subject.order(order)?;
            let kept = view.lines().iter().find(|line| line.product == id(to)).map_or(0, Line::sold_units);
            let is_allowed = from != to
                && PRODUCTS[from].1 == PRODUCTS[to].1
                && view.status != OrderStatus::Refunded
                && quantity + units[from].refunded <= units[from].quantity
                && kept + quantity <= LIMIT
                && sold_units(subject)[to] + u64::from(quantity) <= STOCK;

            let command =
                ExchangeUnits { order: view.id, from: Some(id(from)), to: id(to), quantity, restock };
            let result = subject.send(Command::ExchangeUnits(Box::new(command)));
            assert_eq!(result.is_ok(), is_allowed, "{result:?}");
            result.ok()?;

            let changed = subject.order(order)?;
            assert_eq!((changed.price, changed.original_product()), (view.price, view.original_product()));
            units[from].quantity -= quantity;
            units[to].quantity += quantity;
            taken[to] = quantity.into();
            order
        }
        Step::Return { order, product, quantity } => {
            let order = choose(order)?;
            let Units { taken, restocked, .. } = orders[&order][product];
            let command = ReturnUnits {
                id: return_id(number),
                order: order_id(order),
                product: OmittedIfDefault(Some(id(product))),
                quantity,
                extension: Default::default(),
            };
            let result = subject.send(Command::ReturnUnits(command));
            assert_eq!(result.is_ok(), restocked + u64::from(quantity) <= taken, "{result:?}");
            order
        }
        Step::RefundUnit { order, product, restock } => {
            let order = choose(order)?;
            let lines = RefundLines { units: vec![(id(product), 1)], amount_step: 1 };
            subject.send(refund(order, restock, Some(Box::new(lines)))).ok()?;

            let units = orders.get_mut(&order)?;
            units[product].refunded += 1;
            if units.iter().all(|it| it.refunded == it.quantity) {
                let view = subject.order(order)?;
                assert_eq!(view.refunded_amount, view.price.amount, "the last unit leaves no money behind");
            }
            order
        }
        Step::RefundRest { order, restock } => {
            let order = choose(order)?;
            subject.send(refund(order, restock, None)).ok()?;
            order
        }
    };
    Some((order, taken))
}

fn buy(
    subject: &mut Subject,
    number: u64,
    lines: [(usize, u32); 2],
    kept: u32,
    country: usize,
) -> Option<()> {
    let mut lines =
        Vec::from_iter(lines.iter().filter(|line| line.1 > 0).map(|&(product, units)| (id(product), units)));
    let metadata =
        Metadata::new([("country".to_owned(), COUNTRIES[country].to_owned())].into()).expect("valid");
    let extras = ReserveExtras { more_lines: Some(lines[1..].to_vec()), ..ReserveExtras::default() };
    let reserve = Reserve {
        quantity: lines[0].1,
        metadata: OmittedIfDefault(metadata),
        extras: OmittedIfDefault(Some(Box::new(extras))),
        ..reserve_one_unit(number, &lines[0].0, &format!("buyer-{number}"))
    };
    subject.send(Command::Reserve(reserve)).ok()?;

    lines[0].1 = lines[0].1.min(kept);
    let mut edit = EditReservation { reservation: reservation_id(number), ..EditReservation::default() };
    edit.extension.lines = lines;
    let Ok(ShardResponse::Reservation(hold)) = subject.send(Command::EditReservation(Box::new(edit))) else {
        panic!("the edit was refused");
    };
    let confirm = Confirm {
        reservation: hold.id,
        buyer: None,
        order: order_id(number),
        payment: parse_valid(&format!("pay-{number}")),
        paid: hold.price,
        options: Default::default(),
    };
    subject.send(Command::Confirm(confirm)).expect("accepted");
    Some(())
}

fn compare_orders(subject: &Subject, orders: &Orders) {
    for (&number, units) in orders {
        let order = subject.order(number).expect("an order");
        let lines = order.lines();
        let expected = (0..PRODUCTS.len()).filter(|&index| units[index].quantity > 0);
        assert_eq!(
            BTreeMap::from_iter(
                lines.iter().map(|line| (line.product.clone(), (line.quantity, line.unit_amount)))
            ),
            BTreeMap::from_iter(
                expected.map(|index| (id(index), (units[index].quantity, PRODUCTS[index].1)))
            )
        );

        let charges: u64 = order.charges.iter().flatten().map(|charge| charge.amount.unsigned_abs()).sum();
        assert_eq!(lines.iter().map(Line::amount).sum::<u64>() + charges, order.price.amount);
        assert!(order.line_amounts().iter().sum::<u64>() <= order.price.amount);

        for (index, units) in units.iter().enumerate() {
            let in_line =
                lines.iter().filter(|line| line.product == id(index)).map(|line| line.returned_units);
            let exchanges = order.extension.exchanges.iter().filter(|exchange| exchange.from == id(index));
            let returned: u32 = in_line.chain(exchanges.map(|exchange| exchange.returned_units)).sum();
            assert_eq!(u64::from(returned), units.restocked);
        }
    }
}

fn kept_units(order: &OrderView, product: &ProductId) -> u64 {
    let lines = order.lines().into_iter().enumerate();
    let own = lines.filter(|(_, line)| line.product == *product && order.status != OrderStatus::Refunded);
    own.map(|(index, line)| {
        u64::from(line.quantity - line.returned_units.max(order.refunded_units_of(index)))
    })
    .sum()
}

/// Adds up the tax of each refund as the export does.
fn refunded_tax(subject: &Subject, order: &OrderView) -> u64 {
    let query = Query::Refunds { order: order.id, after: None, limit: 100 };
    let Ok(ShardResponse::Refunds(refunds)) = subject.shard.query(&query) else { panic!("no refunds") };
    let mut earlier_amount = 0;
    let mut tax = 0;
    for refund in refunds.iter().rev() {
        tax += order.refunded_tax(earlier_amount, refund.price.amount);
        earlier_amount += refund.price.amount;
    }
    tax
}

fn compare_report(subject: &Subject, orders: &Orders) {
    let Ok(ShardResponse::Report(report)) = subject.shard.query(&Query::Report(parse_valid("x"), None))
    else {
        panic!("no report");
    };
    let ReportView { extension, products, .. } = *report;
    let orders = Vec::from_iter(orders.keys().filter_map(|&number| subject.order(number)));

    let mut expected = BTreeMap::<_, [u64; 4]>::new();
    for order in &orders {
        let tax = order.tax.expect("the sale has rates");
        assert_eq!(tax.extension.country.code(), order.metadata.get("country"));
        let added_tax =
            order.charges.iter().flatten().skip(1).map(|charge| charge.amount.unsigned_abs()).sum::<u64>();
        let parts = [
            order.price.amount,
            order.refunded_amount,
            added_tax + tax.included_amount,
            refunded_tax(subject, order),
        ];
        for (sum, part) in
            expected.entry((tax.extension.country, tax.rate)).or_default().iter_mut().zip(parts)
        {
            *sum += part;
        }
    }
    let reported = extension.tax_rates.iter().map(|it| {
        ((it.country, it.rate), [it.amount, it.refunded_amount, it.tax_amount, it.refunded_tax_amount])
    });
    assert_eq!(BTreeMap::from_iter(reported), expected);

    for product in &products {
        let kept: u64 = orders.iter().map(|order| kept_units(order, &product.id)).sum();
        assert_eq!(product.sold_units - product.extension.given_up_units, kept, "{}", product.id);
    }
    let revenues = products.iter().flat_map(|product| &product.extension.revenues);
    assert_eq!(
        revenues.map(|it| i128::from(it.ordered_amount) - i128::from(it.refunded_amount)).sum::<i128>(),
        orders.iter().map(|order| i128::from(order.price.amount - order.refunded_amount)).sum()
    );
}
