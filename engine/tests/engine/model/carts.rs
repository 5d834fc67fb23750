//! Compares carts, quotas and access codes with a model that keeps only a list of reservations, and counts
//! everything from that list.

use std::collections::{BTreeMap, BTreeSet};

use engine::access::{AccessCommand, AccessMode, AccessModeKind, JoinRequest, QueueSettings};
use engine::access_code::{CodeAction, CodeCommand, CodeProblem, CodeTerms};
use engine::cart::ReserveExtras;
use engine::command::{Cancel, Confirm, PutProduct, Refund, Reserve, ReturnUnits, SaveProduct};
use engine::quota::{QuotaTerms, SetQuota};
use engine::sale::{SaleSettings, SetSale};
use engine::{
    Command, DurationMillis, EditReservation, LineRefusal, OmittedIfDefault, PaymentMode, ProductDetails,
    ProductId, Query, Refusal, ReservationId, SaleTerms, ShardResponse, UnixMillis,
};
use proptest::prelude::*;

use super::sale::{Subject, check};
use crate::fixtures::*;

pub(super) const PRODUCTS: [&str; 4] = ["x.a", "x.b", "x.c", "x.vip"];
const HIDDEN: usize = 3;
/// Primes, so that no two holds expire at once.
const HOLD_SECS: [u64; 4] = [1_009, 307, 1_009, 1_009];
const STOCK: u32 = 7;
pub(super) const BUYER_LIMIT: u32 = 4;
/// Codes 0 and 1 unlock the hidden product once, 2 also skips the queue and has two uses, and 3 is unknown.
pub(super) const CODE_USES: [usize; 3] = [1, 1, 2];

type Lines = Vec<(usize, u32)>;

#[derive(Clone, Debug)]
pub(super) enum Step {
    Reserve {
        buyer: u64,
        lines: Lines,
        code: Option<u8>,
    },
    Cancel(usize),
    Confirm(usize),
    Resize(usize, u32),
    /// Keeps this many units of each line of a hold.
    Keep(usize, [u32; 3]),
    Return(usize, usize),
    Refund(usize),
    /// Waits until a hold expires.
    Wait,
    SetQuota(u8, Option<(u32, BTreeSet<usize>)>),
    Join(usize, u32),
    Revoke(u8),
    /// Starts or ends a queue that admits nobody.
    Queue(bool),
}

#[derive(Debug)]
struct Record {
    id: ReservationId,
    number: u64,
    buyer: u64,
    /// The units that are held, or sold and not returned.
    lines: Lines,
    code: Option<u8>,
    /// `None` once the reservation is paid.
    held_until: Option<UnixMillis>,
    is_refunded: bool,
}

#[derive(Default)]
struct Model {
    /// Without the holds that ended unpaid.
    records: Vec<Record>,
    quotas: BTreeMap<u8, (u32, BTreeSet<usize>)>,
    /// The buyer, product and quantity of each waitlist entry, earliest first.
    waiting: Vec<(u64, usize, u32)>,
    revoked: BTreeSet<u8>,
    has_queue: bool,
}

impl Model {
    fn units(&self, products: &BTreeSet<usize>, counts: impl Fn(&Record) -> bool) -> u32 {
        let lines = self.records.iter().filter(|record| counts(record)).flat_map(|record| &record.lines);
        lines.filter(|line| products.contains(&line.0)).map(|line| line.1).sum()
    }

    /// Returns the room for a product beside `earlier` lines and the records that count.
    fn room(&self, product: usize, earlier: &[(usize, u32)], counts: fn(&Record) -> bool) -> u32 {
        let own = (STOCK, BTreeSet::from([product]));
        let room = |(capacity, products): &(u32, BTreeSet<usize>)| {
            let earlier: u32 =
                earlier.iter().filter(|line| products.contains(&line.0)).map(|line| line.1).sum();
            capacity - self.units(products, counts) - earlier
        };
        self.quotas
            .values()
            .chain([&own])
            .filter(|quota| quota.1.contains(&product))
            .map(room)
            .min()
            .unwrap_or(0)
    }

    fn check_line(
        &self,
        buyer: u64,
        (product, units): (usize, u32),
        earlier: &[(usize, u32)],
    ) -> Result<(), Refusal> {
        if self.units(&[product].into(), |record| record.buyer == buyer) + units > BUYER_LIMIT {
            return Err(Refusal::LimitReached {
                limit: BUYER_LIMIT,
                is_group_limit: false,
                live_reservations: vec![],
                is_article_limit: Default::default(),
            });
        }
        let available = self.room(product, earlier, |_| true);
        let may_become_available =
            self.room(product, earlier, |record| record.held_until.is_none()) > available;
        if available < units {
            Err(Refusal::SoldOut { available: available.into(), may_become_available })
        } else {
            Ok(())
        }
    }

    /// Returns the code that the request uses.
    fn check_reserve(&self, buyer: u64, lines: &Lines, code: Option<u8>) -> Result<Option<u8>, Refusal> {
        let name = |index: usize, refusal| match u8::try_from(index) {
            Ok(position) if lines.len() > 1 => Refusal::Line(Box::new(LineRefusal {
                index: position,
                product: product_id(lines[index].0),
                refusal,
            })),
            _ => refusal,
        };
        let hidden = lines.iter().position(|line| line.0 == HIDDEN);
        if let (Some(index), None | Some(3)) = (hidden, code) {
            return Err(name(index, Refusal::NotFound));
        }
        let needs_turn = self.has_queue && lines.iter().any(|line| line.0 != HIDDEN);
        match code {
            Some(3) if needs_turn => return Err(Refusal::Code(CodeProblem::Unknown)),
            None | Some(0 | 1) if needs_turn => return Err(Refusal::NotAdmitted(AccessModeKind::Queue)),
            _ => {}
        }
        let used = code.filter(|_| needs_turn || hidden.is_some());
        match used {
            Some(code) if self.revoked.contains(&code) => return Err(Refusal::Code(CodeProblem::Revoked)),
            Some(code) if self.use_count(code) == CODE_USES[usize::from(code)] => {
                return Err(Refusal::Code(CodeProblem::UsedUp));
            }
            _ => {}
        }
        for (index, &line) in lines.iter().enumerate() {
            self.check_line(buyer, line, &lines[..index]).map_err(|refusal| name(index, refusal))?;
        }
        Ok(used)
    }

    fn use_count(&self, code: u8) -> usize {
        self.records.iter().filter(|record| record.code == Some(code)).count()
    }

    fn choose(&self, choice: usize, is_held: bool) -> Option<usize> {
        let indexes =
            (0..self.records.len()).filter(|&index| self.records[index].held_until.is_some() == is_held);
        let indexes: Vec<_> = indexes.collect();
        indexes.get(choice % indexes.len().max(1)).copied()
    }
}

pub(super) fn product_id(product: usize) -> ProductId {
    parse_valid(PRODUCTS[product])
}

fn price(product: usize) -> u64 {
    100 + 10 * product as u64
}

pub(super) fn code_command(action: CodeAction) -> Command {
    Command::Code(Box::new(CodeCommand { group: parse_valid("x"), action }))
}

pub(crate) fn set_up_commands(payment_mode: PaymentMode) -> Vec<Command> {
    let mut commands = Vec::new();
    for (product, hold_secs) in HOLD_SECS.into_iter().enumerate() {
        let terms = SaleTerms {
            price: usd(price(product)),
            hold_duration: DurationMillis::from_secs(hold_secs),
            payment_mode,
            ..sale_terms(STOCK.into(), BUYER_LIMIT)
        };
        let details = ProductDetails {
            has_waitlist: product < 2,
            offer_duration: Some(DurationMillis::from_secs(86_400)),
            requires_code: OmittedIfDefault(product == HIDDEN),
            ..ProductDetails::default()
        };
        let put = PutProduct { product: product_id(product), terms, if_revision: None };
        commands.push(Command::SaveProduct(Box::new(SaveProduct {
            put,
            details,
            inherited: Default::default(),
            paused: None,
        })));
    }
    let settings = SaleSettings { allows_carts: true, ..SaleSettings::default() };
    commands.push(Command::SetSale(Box::new(SetSale { group: parse_valid("x"), settings, if_revision: 0 })));
    for (name, uses, codes) in [("once", 1, vec![[0; 16], [1; 16]]), ("twice", 2, vec![[2; 16]])] {
        let unlocks = vec![product_id(HIDDEN)];
        let terms =
            CodeTerms { max_uses: Some(uses), skips_queue: uses == 2, unlocks, ..CodeTerms::default() };
        commands.push(code_command(CodeAction::PutSet(parse_valid(name), terms)));
        commands.push(code_command(CodeAction::Add(parse_valid(name), codes)));
    }
    commands
}

fn set_up() -> Subject {
    let mut subject = Subject::new();
    for command in set_up_commands(PaymentMode::External) {
        subject.send(command).expect("accepted");
    }
    subject
}

pub(super) fn any_step() -> impl Strategy<Value = Step> {
    let lines =
        prop::collection::btree_map(0..4_usize, 1..3_u32, 1..4).prop_map(Vec::from_iter).prop_shuffle();
    let quota = prop::option::weighted(0.9, (2..12_u32, prop::collection::btree_set(0..4_usize, 1..5)));
    let choice = || 0..99_usize;
    prop_oneof![
        24 => (0..6_u64, lines, prop::option::weighted(0.7, 0..4_u8))
            .prop_map(|(buyer, lines, code)| Step::Reserve { buyer, lines, code }),
        6 => choice().prop_map(Step::Cancel),
        6 => choice().prop_map(Step::Confirm),
        4 => (choice(), 1..4_u32).prop_map(|(choice, quantity)| Step::Resize(choice, quantity)),
        6 => (choice(), prop::array::uniform3(0..3_u32)).prop_map(|(choice, units)| Step::Keep(choice, units)),
        5 => (choice(), choice()).prop_map(|(order, line)| Step::Return(order, line)),
        2 => choice().prop_map(Step::Refund),
        3 => Just(Step::Wait),
        8 => (0..2_u8, quota).prop_map(|(name, terms)| Step::SetQuota(name, terms)),
        8 => (0..2_usize, 1..4_u32).prop_map(|(product, quantity)| Step::Join(product, quantity)),
        1 => (0..3_u8).prop_map(Step::Revoke),
        2 => prop::bool::weighted(0.4).prop_map(Step::Queue),
    ]
}

#[test]
fn carts_quotas_and_codes_match_model() {
    check(any_step(), |steps| {
        let (mut subject, mut model) = (set_up(), Model::default());
        for (number, (step, reloads)) in (100..).zip(steps) {
            run_step(&mut subject, &mut model, number, step);
            advance(&mut subject, &mut model, 0);
            advance(&mut subject, &mut model, 1);
            subject.end_step(reloads);
            compare(&subject, &model);
        }
    });
}

/// A bug is active in the whole process, so each gets its own.
#[cfg(feature = "injected-bugs")]
#[test]
fn model_detects_injected_bugs() {
    for bug in ["quota-per-line", "partial-cart", "code-use-uncounted"] {
        let output = std::process::Command::new(std::env::current_exe().expect("this binary"))
            .args(["carts_quotas_and_codes_match_model", "features_keep_their_invariants_together"])
            .envs([("MODEL_BUG", bug), ("PROPTEST_MAX_SHRINK_ITERS", "0"), ("RUST_BACKTRACE", "0")])
            .output();
        assert!(String::from_utf8_lossy(&output.expect("it starts").stdout).contains("2 failed"), "{bug}");
    }
}

fn run_step(subject: &mut Subject, model: &mut Model, number: u64, step: Step) {
    match step {
        Step::Reserve { buyer, lines, code } => reserve(subject, model, number, buyer, lines, code),
        Step::Cancel(choice) => {
            let Some(index) = model.choose(choice, true) else { return };
            let reservation = model.records.remove(index).id;
            subject.send(Command::Cancel(Cancel { reservation, buyer: None })).expect("accepted");
        }
        Step::Confirm(choice) => {
            let Some(record) = model.choose(choice, true).map(|index| &mut model.records[index]) else {
                return;
            };
            let paid =
                usd(record.lines.iter().map(|&(product, units)| price(product) * u64::from(units)).sum());
            let (reservation, order, payment) = (record.id, order_id(number), parse_valid("pay"));
            subject
                .send(Command::Confirm(Confirm {
                    reservation,
                    buyer: None,
                    order,
                    payment,
                    paid,
                    options: Default::default(),
                }))
                .expect("accepted");
            (record.number, record.held_until) = (number, None);
        }
        Step::Resize(choice, quantity) => {
            let Some(index) = model.choose(choice, true) else { return };
            resize(subject, model, index, quantity);
        }
        Step::Keep(choice, units) => {
            let Some(index) = model.choose(choice, true) else { return };
            keep(subject, &mut model.records[index], units);
        }
        Step::Return(choice, line) => {
            let Some(record) = model.choose(choice, false).map(|index| &mut model.records[index]) else {
                return;
            };
            let (order, index) = (order_id(record.number), line % record.lines.len());
            let (product, units) = &mut record.lines[index];
            let product = OmittedIfDefault(Some(product_id(*product)));
            let command = ReturnUnits {
                id: return_id(number),
                order,
                product,
                quantity: 1,
                extension: Default::default(),
            };
            assert_eq!(subject.send(Command::ReturnUnits(command)).is_ok(), *units > 0);
            *units = units.saturating_sub(1);
        }
        Step::Refund(choice) => {
            let Some(record) = model.choose(choice, false).map(|index| &mut model.records[index]) else {
                return;
            };
            let refund = Refund {
                id: refund_id(number),
                order: order_id(record.number),
                amount: None,
                restock: true,
                lines: Default::default(),
                extension: Default::default(),
            };
            assert_eq!(subject.send(Command::Refund(refund)).is_ok(), !record.is_refunded);
            record.is_refunded = true;
            record.lines.iter_mut().for_each(|line| line.1 = 0);
        }
        Step::Wait => {
            let next = model.records.iter().filter_map(|record| record.held_until).min();
            let wait_ms = next.map_or(0, |time| time.since(subject.now).0);
            // Offers of one step end together, which the model does not order.
            if wait_ms <= HOLD_SECS[0] * 1_000 {
                advance(subject, model, wait_ms);
            }
        }
        Step::SetQuota(name, quota) => {
            let command = set_quota(name, quota.as_ref());
            let is_accepted = match quota {
                Some(quota) if model.units(&quota.1, |_| true) > quota.0 => false,
                Some(quota) => {
                    model.quotas.insert(name, quota);
                    true
                }
                None => model.quotas.remove(&name).is_some(),
            };
            assert_eq!(subject.send(command).is_ok(), is_accepted);
        }
        Step::Join(product, quantity) => {
            let request = JoinRequest::Waitlist { product: product_id(product), quantity };
            let result = subject
                .send(access_command(AccessCommand::Join(parse_valid(&format!("b{number}")), request)));
            if !model.has_queue {
                assert_eq!(result.is_ok(), model.room(product, &[], |_| true) < quantity, "{result:?}");
            }
            model.waiting.extend(result.ok().map(|_| (number, product, quantity)));
        }
        Step::Revoke(code) => {
            subject.send(code_command(CodeAction::Revoke(vec![[code; 16]]))).expect("accepted");
            model.revoked.insert(code);
        }
        Step::Queue(has_queue) => {
            let queue = AccessMode::Queue(QueueSettings { paused: true, ..queue_settings(1) });
            let mode = if has_queue { queue } else { AccessMode::Open };
            // A change of mode would discard the waitlists.
            if has_queue != model.has_queue && !model.waiting.is_empty() {
                return;
            }
            subject.send(set_access_mode("x", mode)).expect("accepted");
            model.has_queue = has_queue;
        }
    }
}

pub(super) fn set_quota(name: u8, quota: Option<&(u32, BTreeSet<usize>)>) -> Command {
    let terms = quota.map(|(capacity, products)| QuotaTerms {
        capacity: (*capacity).into(),
        products: products.iter().copied().map(product_id).collect(),
    });
    let command = SetQuota { group: parse_valid("x"), name: parse_valid(&format!("q{name}")), terms };
    Command::SetQuota(Box::new(command))
}

pub(super) fn cart(number: u64, buyer: u64, lines: &Lines, code: Option<u8>) -> Reserve {
    let more: Vec<_> = lines[1..].iter().map(|&(product, units)| (product_id(product), units)).collect();
    let extras = ReserveExtras {
        is_email_trusted: Default::default(),
        more_lines: Some(more).filter(|it| !it.is_empty()),
        code: code.map(|code| [code; 16]),
    };
    Reserve {
        quantity: lines[0].1,
        extras: OmittedIfDefault((extras != ReserveExtras::default()).then(|| Box::new(extras))),
        ..reserve_one_unit(number, PRODUCTS[lines[0].0], &format!("b{buyer}"))
    }
}

fn reserve(
    subject: &mut Subject,
    model: &mut Model,
    number: u64,
    buyer: u64,
    lines: Lines,
    code: Option<u8>,
) {
    let command = cart(number, buyer, &lines, code);
    let expected = model.check_reserve(buyer, &lines, code);
    assert_eq!(subject.send(Command::Reserve(command)).err().map(without_holds), expected.clone().err());
    if let Ok(code) = expected {
        let secs = lines.iter().map(|line| HOLD_SECS[line.0]).min().expect("a line");
        let held_until = Some(subject.now.after(DurationMillis::from_secs(secs)));
        model.records.push(Record {
            id: reservation_id(number),
            number,
            buyer,
            lines,
            code,
            held_until,
            is_refunded: false,
        });
    }
}

fn without_holds(mut refusal: Refusal) -> Refusal {
    match &mut refusal {
        Refusal::Line(line) => line.refusal = without_holds(line.refusal.clone()),
        Refusal::LimitReached { live_reservations, .. } => live_reservations.clear(),
        _ => {}
    }
    refusal
}

fn resize(subject: &mut Subject, model: &mut Model, index: usize, quantity: u32) {
    let Record { id, buyer, code, ref lines, .. } = model.records[index];
    let (product, added) = (lines[0].0, quantity.saturating_sub(lines[0].1));
    let may_add = code.map_or(!model.has_queue, |code| !model.revoked.contains(&code));
    let is_accepted = lines.len() == 1
        && (added == 0 || (may_add && model.check_line(buyer, (product, added), &[]).is_ok()));
    let edit = EditReservation { reservation: id, quantity: Some(quantity), ..EditReservation::default() };
    assert_eq!(subject.send(Command::EditReservation(Box::new(edit))).is_ok(), is_accepted);
    if is_accepted {
        model.records[index].lines[0].1 = quantity;
    }
}

fn keep(subject: &mut Subject, record: &mut Record, units: [u32; 3]) {
    let kept: Lines = record.lines.iter().zip(units).map(|(line, units)| (line.0, units)).collect();
    let is_accepted =
        kept.iter().zip(&record.lines).all(|(new, old)| new.1 <= old.1) && kept.iter().any(|line| line.1 > 0);
    let command = keep_lines(record.id, kept.iter().map(|&(product, units)| (product_id(product), units)));
    assert_eq!(subject.send(command).is_ok(), is_accepted);

    if is_accepted {
        record.lines = kept.into_iter().filter(|line| line.1 > 0).collect();
        let has_hidden_line = record.lines.iter().any(|line| line.0 == HIDDEN);
        record.code = record.code.filter(|&code| has_hidden_line || code == 2);
    }
}

/// Lists the lines backwards, because their order in the edit must not matter.
pub(super) fn keep_lines(
    reservation: ReservationId,
    lines: impl Iterator<Item = (ProductId, u32)>,
) -> Command {
    let mut edit = EditReservation { reservation, ..EditReservation::default() };
    edit.extension.lines = lines.collect();
    edit.extension.lines.reverse();
    Command::EditReservation(Box::new(edit))
}

/// Lets holds expire, and makes the offers that fit.
fn advance(subject: &mut Subject, model: &mut Model, millis: u64) {
    subject.now = subject.now.after(DurationMillis(millis));
    apply(&mut subject.shard, subject.now, []);
    model.records.retain(|record| record.held_until.is_none_or(|time| time > subject.now));
    while let Some(index) =
        model.waiting.iter().position(|entry| model.room(entry.1, &[], |_| true) >= entry.2)
    {
        let (buyer, product, quantity) = model.waiting.remove(index);
        let list = engine::access::AccessListName::Waitlist(product_id(product));
        let Ok(ShardResponse::Entry(entry)) =
            subject.shard.query(&Query::Entry(list, parse_valid(&format!("b{buyer}"))))
        else {
            panic!("b{buyer} has no entry");
        };
        let id = entry.reservation.expect("the earliest entry that fits has an offer");
        let (lines, held_until) =
            (vec![(product, quantity)], Some(subject.now.after(DurationMillis::from_secs(86_400))));
        model.records.push(Record {
            id,
            number: buyer,
            buyer,
            lines,
            code: None,
            held_until,
            is_refunded: false,
        });
    }
}

fn compare(subject: &Subject, model: &Model) {
    for product in 0..PRODUCTS.len() {
        let view = subject.shard.product(&product_id(product)).expect("a product");
        let units = |is_held| model.units(&[product].into(), |record| record.held_until.is_some() == is_held);
        let expected = [units(true), units(false), model.room(product, &[], |_| true)].map(u64::from);
        assert_eq!([view.stock.held, view.stock.sold, view.room().available], expected, "{}", view.id);
    }
    for record in model.records.iter().filter(|record| record.held_until.is_none()) {
        let lines = subject.order(record.number).expect("an order").lines();
        let lines = lines.into_iter().map(|line| (line.sold_units(), line.unit_amount, line.product));
        assert!(lines.eq(record.lines.iter().map(|&(product, units)| (
            units,
            price(product),
            product_id(product)
        ))));
    }
    for code in 0..3 {
        let Ok(ShardResponse::Code(view)) = subject.shard.query(&Query::Code(parse_valid("x"), [code; 16]))
        else {
            panic!("code {code} is unknown");
        };
        assert_eq!(view.use_count as usize, model.use_count(code));
    }
    assert!(subject.shard.snapshot().audit_stock(None).iter().all(engine::ProductAudit::is_consistent));
}
