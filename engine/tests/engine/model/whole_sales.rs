//! Compares the command that creates a sale with the separate commands that it stands for, and the sale's limit per
//! buyer with a count of each buyer's holds.

use std::cell::Cell;
use std::collections::BTreeSet;

use engine::access::AccessMode;
use engine::command::{PutProduct, Reserve, SaveProduct};
use engine::sale::{CreateSale, NewProduct, SaleSettings, SaleSettingsExtension, SetSale};
use engine::{Command, DurationMillis, GroupId, OmittedIfDefault, ProductDetails, Refusal, SaleTerms};
use proptest::prelude::*;

use super::sale::{Subject, check};
use crate::fixtures::*;

const GROUPS: [&str; 4] = ["w", "x", "y", "z"];
const PRODUCT_COUNT: usize = 4;
/// High enough that only the limits across a group refuse.
const PRODUCT_LIMIT: u32 = 1_000;

#[derive(Clone, Debug)]
enum Step {
    Create { group: usize, products: Vec<(usize, Kind)>, limit: Option<u32>, has_carts: bool, mode: u8 },
    Add(usize, usize, Kind),
    SetLimit(usize, Option<u32>),
    Reserve { group: usize, product: usize, buyer: u8, quantity: u32 },
    Cancel(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Plain,
    Paused,
    OwnGroupLimit,
    Hidden,
    HiddenWithWaitlist,
    NoLimit,
    OfAnotherGroup,
}

struct Hold {
    number: u64,
    group: usize,
    buyer: u8,
    quantity: u32,
}

fn any_step() -> impl Strategy<Value = Step> {
    let group = || 0..GROUPS.len();
    let product = || 0..PRODUCT_COUNT;
    let limit = || prop::option::weighted(0.8, 0..6_u32);
    let kind = || {
        prop_oneof![
            20 => Just(Kind::Plain),
            4 => Just(Kind::OwnGroupLimit),
            2 => Just(Kind::Paused),
            2 => Just(Kind::Hidden),
            1 => Just(Kind::HiddenWithWaitlist),
            1 => Just(Kind::NoLimit),
            1 => Just(Kind::OfAnotherGroup),
        ]
    };
    let products = prop::collection::vec((product(), kind()), 0..4);
    prop_oneof![
        8 => (group(), products, limit(), prop::bool::weighted(0.3), 0..8_u8)
            .prop_map(|(group, products, limit, has_carts, mode)| Step::Create { group, products, limit, has_carts, mode }),
        3 => (group(), product(), kind()).prop_map(|(group, product, kind)| Step::Add(group, product, kind)),
        3 => (group(), limit()).prop_map(|(group, limit)| Step::SetLimit(group, limit)),
        30 => (group(), product(), 0..2_u8, 1..3_u32)
            .prop_map(|(group, product, buyer, quantity)| Step::Reserve { group, product, buyer, quantity }),
        3 => (0..99_usize).prop_map(Step::Cancel),
    ]
}

#[test]
fn new_sales_and_their_limits_match_model() {
    let created_count = Cell::new(0);
    let limited_count = Cell::new(0);
    check(any_step(), |steps| {
        let mut subject = Subject::new();
        let mut holds: Vec<Hold> = Vec::new();
        for (number, (step, reloads)) in (100..).zip(steps) {
            match step {
                Step::Create { group, products, limit, has_carts, mode } => {
                    let sale = CreateSale {
                        group: group_id(group),
                        products: products
                            .iter()
                            .map(|&(index, kind)| new_product(group, index, kind))
                            .collect(),
                        settings: SaleSettings { allows_carts: has_carts, ..settings(limit) },
                        schedule: Default::default(),
                        mode: access_mode(mode),
                    };
                    created_count.update(|count| count + u32::from(create(&mut subject, sale)));
                }
                Step::Add(group, index, kind) => _ = subject.send(save(new_product(group, index, kind))),
                Step::SetLimit(group, limit) => {
                    let Ok(sale) = subject.shard.sale(&group_id(group)) else { continue };
                    let set =
                        SetSale { group: sale.group, settings: settings(limit), if_revision: sale.revision };
                    assert_eq!(subject.send(Command::SetSale(Box::new(set))).is_ok(), limit != Some(0));
                }
                Step::Reserve { group, product, buyer, quantity } => {
                    let hold = Hold { number, group, buyer, quantity };
                    limited_count
                        .update(|count| count + u32::from(reserve(&mut subject, &mut holds, hold, product)));
                }
                Step::Cancel(choice) if !holds.is_empty() => {
                    let hold = holds.remove(choice % holds.len());
                    subject.send(cancel_reservation_command(hold.number)).expect("accepted");
                }
                Step::Cancel(_) => {}
            }
            subject.end_step(reloads);
        }
    });
    assert!(created_count.get() > 20 && limited_count.get() > 20, "{created_count:?}, {limited_count:?}");
}

fn group_id(group: usize) -> GroupId {
    parse_valid(GROUPS[group])
}

fn settings(max_per_buyer: Option<u32>) -> SaleSettings {
    SaleSettings { extension: SaleSettingsExtension { max_per_buyer }, ..SaleSettings::default() }
}

/// Half of the modes are open, and one is a draw that has already closed.
fn access_mode(number: u8) -> AccessMode {
    match number {
        0 => AccessMode::Queue(queue_settings(1)),
        1 => AccessMode::Queue(queue_settings(0)),
        2 => draw_mode(START_TIME.after(DurationMillis::from_secs(60))),
        3 => draw_mode(START_TIME),
        _ => AccessMode::Open,
    }
}

fn new_product(group: usize, index: usize, kind: Kind) -> NewProduct {
    let group = if kind == Kind::OfAnotherGroup { "other" } else { GROUPS[group] };
    let terms = SaleTerms {
        max_per_buyer_in_group: (kind == Kind::OwnGroupLimit).then_some(3),
        ..sale_terms(1_000, if kind == Kind::NoLimit { 0 } else { PRODUCT_LIMIT })
    };
    let details = ProductDetails {
        requires_code: OmittedIfDefault(matches!(kind, Kind::Hidden | Kind::HiddenWithWaitlist)),
        has_waitlist: kind == Kind::HiddenWithWaitlist,
        ..ProductDetails::default()
    };
    NewProduct {
        id: parse_valid(&format!("{group}.{index}")),
        terms,
        details,
        inherited: Default::default(),
        is_paused: kind == Kind::Paused,
    }
}

fn save(NewProduct { id, terms, details, inherited, is_paused }: NewProduct) -> Command {
    let put = PutProduct { product: id, terms, if_revision: Some(0) };
    Command::SaveProduct(Box::new(SaveProduct { put, details, inherited, paused: Some(is_paused) }))
}

/// The sale is created exactly if its separate commands are all accepted, and with their state. Returns whether it is.
fn create(subject: &mut Subject, sale: CreateSale) -> bool {
    let group = sale.group.clone();
    let mut separate =
        Subject { shard: reload_from_snapshot(&subject.shard), now: subject.now, events: Vec::new() };
    let set = SetSale { group: group.clone(), settings: sale.settings.clone(), if_revision: 0 };
    let rest = [Command::SetSale(Box::new(set)), set_access_mode(&group, sale.mode.clone())];
    let mut commands = sale.products.iter().cloned().map(save).chain(rest);
    let is_accepted = subject.shard.sale(&group).is_err()
        && BTreeSet::from_iter(sale.products.iter().map(|it| it.id.group())) == BTreeSet::from([&*group])
        && commands.all(|command| separate.send(command).is_ok());

    let old_hash = subject.shard.state_hash();
    subject.events.clear();
    assert_eq!(subject.send(Command::CreateSale(Box::new(sale.clone()))).is_ok(), is_accepted, "{sale:?}");
    // Set afterwards, the sale's limit would replace a limit over the group that every product has.
    let states_both_limits = sale.settings.extension.max_per_buyer.is_some()
        && sale.products.iter().all(|product| product.terms.max_per_buyer_in_group.is_some());
    if !is_accepted {
        assert_eq!(subject.shard.state_hash(), old_hash);
    } else if !states_both_limits {
        assert_eq!(subject.shard.state_hash(), separate.shard.state_hash());
        assert_eq!(subject.events, separate.events);
    }
    is_accepted
}

/// Returns whether a limit has refused the hold.
fn reserve(subject: &mut Subject, holds: &mut Vec<Hold>, hold: Hold, product: usize) -> bool {
    let id = format!("{}.{product}", GROUPS[hold.group]);
    let Some(view) = subject.shard.product(&parse_valid(&id)) else { return false };
    let sale = subject.shard.sale(&group_id(hold.group)).expect("the group has a product");
    let limit = [view.terms.max_per_buyer_in_group, sale.settings.extension.max_per_buyer]
        .into_iter()
        .flatten()
        .min();
    let own_holds = holds.iter().filter(|other| other.group == hold.group && other.buyer == hold.buyer);
    let units = hold.quantity + own_holds.map(|other| other.quantity).sum::<u32>();

    let request = Reserve {
        quantity: hold.quantity,
        ..reserve_one_unit(hold.number, &id, &format!("b{}", hold.buyer))
    };
    match subject.send(Command::Reserve(request)) {
        Ok(_) => {
            assert!(limit.is_none_or(|limit| units <= limit), "{units} units above {limit:?}");
            holds.push(hold);
            false
        }
        Err(Refusal::LimitReached { limit: reached, .. }) => {
            assert!(limit == Some(reached) && units > reached, "{units} units refused by {reached}");
            true
        }
        Err(refusal) => {
            assert!(
                matches!(refusal, Refusal::NotFound | Refusal::NotAdmitted(_) | Refusal::SalePaused),
                "{refusal:?}"
            );
            false
        }
    }
}
