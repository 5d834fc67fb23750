//! Compares sale settings, withdrawal requests and sign-ins with simple models. The shard is reloaded from its
//! snapshot at random points.

use std::collections::BTreeMap;

use engine::command::{Purchase, Refund, Reserve, ReturnUnits, UpgradeStateMachine};
use engine::saga::{PaymentTaskReport, ProviderResult};
use engine::sale::{Rates, SaleSettings, SetSale};
use engine::sign_in::{SignInCommand, SignInConflict, SignInOutcome, SignInRequest};
use engine::view::OrderView;
use engine::{
    ApplyOutcome, Command, ConflictingStatus, DurationMillis, Event, Metadata, OmittedIfDefault, PaymentMode,
    Proposal, Query, Refusal, SaleTerms, Shard, ShardId, ShardResponse, SignInId, UnixMillis,
};
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};

use crate::fixtures::*;

const MINUTE: u64 = 60_000;

pub(super) fn check<S: Strategy>(step: S, run: impl Fn(Vec<(S::Value, bool)>)) {
    check_cases(60, step, run);
}

pub(super) fn check_cases<S: Strategy>(short_count: u32, step: S, run: impl Fn(Vec<(S::Value, bool)>)) {
    #[cfg(feature = "injected-bugs")]
    if let Some(bug) = std::env::var_os("MODEL_BUG") {
        engine::injected_bugs::inject(
            engine::injected_bugs::Bug::from_name(&bug.to_string_lossy()).expect("a known bug"),
        );
    }
    let cases = if env_number("FLASHSALE_FULL") == Some(1) { 3_000 } else { short_count };
    let config = ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() };
    let steps = prop::collection::vec((step, prop::bool::weighted(0.1)), 1..80);
    let mut runner = TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let result = runner.run(&steps, |steps| {
        run(steps);
        Ok(())
    });
    result.unwrap_or_else(|failure| panic!("{failure}"));
}

pub(super) struct Subject {
    pub(super) shard: Shard,
    pub(super) now: UnixMillis,
    pub(super) events: Vec<Event>,
}

impl Subject {
    pub(super) fn new() -> Subject {
        let mut subject = Subject { shard: Shard::new(ShardId(0)), now: START_TIME, events: Vec::new() };
        subject.send(INIT_SHARD).expect("accepted");
        subject
            .send(Command::UpgradeStateMachine(UpgradeStateMachine {
                version: engine::MAX_STATE_MACHINE_VERSION,
            }))
            .expect("accepted");
        subject
    }

    pub(super) fn send(&mut self, command: Command) -> Result<ShardResponse, Refusal> {
        let mut output = apply(&mut self.shard, self.now, [Proposal::new(command)]);
        self.events.append(&mut output.events);
        match output.outcomes.remove(0) {
            ApplyOutcome::Done(done) | ApplyOutcome::Replayed(done) => Ok(self.shard.response(&done)),
            ApplyOutcome::Refused(refusal) => Err(refusal),
        }
    }

    pub(super) fn end_step(&mut self, reloads: bool) {
        assert_eq!(self.shard.state_hash(), self.shard.recompute_state_hash());
        if reloads {
            self.shard = reload_from_snapshot(&self.shard);
        }
    }

    pub(super) fn order(&self, number: u64) -> Option<OrderView> {
        match self.shard.query(&Query::Order(order_id(number), None)) {
            Ok(ShardResponse::Order(order)) => Some(*order),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Settings {
    per_card: Option<u32>,
    /// Shipping to Germany, the threshold for free shipping, the tax rate, and whether prices include the tax.
    rates: Option<(u64, u64, u32, bool)>,
}

#[derive(Clone, Debug)]
enum SaleStep {
    Set(Settings),
    Buy { quantity: u32, is_served: bool, card: Option<u8> },
    Return(usize),
    Refund(usize),
    Withdraw(usize),
}

#[derive(Default)]
struct ModelOrder {
    counted_card: Option<u8>,
    kept_units: u32,
    is_refunded: bool,
    is_withdrawn: bool,
}

const UNIT_PRICE: u64 = 1_999;

#[test]
fn rates_card_limits_and_withdrawals_match_model() {
    let rates = prop::option::of((0..2_000_u64, 0..8_000_u64, 0..300_000_u32, any::<bool>()));
    let step = prop_oneof![
        2 => (prop::option::of(1..3_u32), rates).prop_map(|(per_card, rates)| SaleStep::Set(Settings { per_card, rates })),
        6 => (1..4_u32, prop::bool::weighted(0.9), prop::option::weighted(0.9, 0..3_u8))
            .prop_map(|(quantity, is_served, card)| SaleStep::Buy { quantity, is_served, card }),
        3 => (0..80_usize).prop_map(SaleStep::Return),
        1 => (0..80_usize).prop_map(SaleStep::Refund),
        2 => (0..80_usize).prop_map(SaleStep::Withdraw),
    ];
    check(step, run_sale);
}

fn run_sale(steps: Vec<(SaleStep, bool)>) {
    let (mut subject, mut settings, mut orders) = (Subject::new(), Settings::default(), BTreeMap::new());
    let terms =
        SaleTerms { price: usd(UNIT_PRICE), payment_mode: PaymentMode::Provider, ..sale_terms(1_000, 5) };
    subject.send(put_product("x", terms)).expect("accepted");
    for (number, (step, reloads)) in (1..).zip(steps) {
        let existing = |choice: usize| orders.keys().copied().nth(choice % orders.len().max(1));
        match step {
            SaleStep::Set(new) => {
                settings = new;
                let command = set_sale(&subject.shard, settings);
                subject.send(command).expect("accepted");
            }
            SaleStep::Buy { quantity, is_served, card } => {
                let started = subject.send(purchase(number, quantity, if is_served { "DE" } else { "FR" }));
                assert_eq!(started.is_ok(), is_served || settings.rates.is_none());
                let counted_card = card.filter(|_| settings.per_card.is_some());
                let counts = |order: &&ModelOrder| order.counted_card == counted_card && order.kept_units > 0;
                let is_over_limit = counted_card.is_some()
                    && u32::try_from(orders.values().filter(counts).count()).ok() >= settings.per_card;
                let order = started.ok().and_then(|_| pay(&mut subject, number, card));
                let charged =
                    order.map(|order| (order.price.amount, order.tax.map_or(0, |tax| tax.included_amount)));
                let is_ordered = !is_over_limit && (is_served || settings.rates.is_none());
                assert_eq!(charged, is_ordered.then(|| total_and_included_tax(settings, quantity)));
                if is_ordered {
                    orders.insert(
                        number,
                        ModelOrder { counted_card, kept_units: quantity, ..ModelOrder::default() },
                    );
                }
            }
            SaleStep::Return(choice) => {
                let Some(order) = existing(choice) else { continue };
                let units = ReturnUnits {
                    id: return_id(number),
                    order: order_id(order),
                    quantity: 1,
                    product: Default::default(),
                    extension: Default::default(),
                };
                let kept_units = &mut orders.get_mut(&order).expect("a known order").kept_units;
                assert_eq!(subject.send(Command::ReturnUnits(units)).is_ok(), *kept_units > 0);
                *kept_units = kept_units.saturating_sub(1);
            }
            SaleStep::Refund(choice) => {
                let Some(order) = existing(choice).filter(|order| !orders[order].is_refunded) else {
                    continue;
                };
                let refund = Refund {
                    id: refund_id(number),
                    order: order_id(order),
                    amount: None,
                    restock: false,
                    lines: Default::default(),
                    extension: Default::default(),
                };
                subject.send(Command::Refund(refund)).expect("accepted");
                let created =
                    ProviderResult::RefundCreated(refund_id(number), parse_valid(&format!("re-{number}")));
                subject.send(report(order, created)).expect("accepted");
                subject
                    .send(report(order, ProviderResult::RefundSucceeded(refund_id(number))))
                    .expect("accepted");
                orders.get_mut(&order).expect("a known order").is_refunded = true;
            }
            SaleStep::Withdraw(choice) => {
                let Some(order) = existing(choice) else { continue };
                let result = subject.send(Command::RequestWithdrawal(order_id(order), None));
                let order = orders.get_mut(&order).expect("a known order");
                order.is_withdrawn |= !order.is_refunded;
                assert_eq!(result.is_ok(), order.is_withdrawn);
            }
        }
        subject.end_step(reloads);
        let open = orders.iter().filter(|(_, order)| order.is_withdrawn && !order.is_refunded);
        let open = open.filter_map(|(&number, _)| subject.order(number)).collect();
        let listed = subject.shard.query(&Query::Withdrawals { after: None, limit: 100 });
        assert_eq!(listed, Ok(ShardResponse::Orders(open)));
    }
}

fn total_and_included_tax(settings: Settings, quantity: u32) -> (u64, u64) {
    let subtotal = UNIT_PRICE * u64::from(quantity);
    let Some((shipping, free_from, rate, is_included)) = settings.rates else { return (subtotal, 0) };
    let taxed = subtotal + if subtotal < free_from { shipping } else { 0 };
    let tax = |whole: u32| {
        let (product, whole) = (taxed * u64::from(rate), u64::from(whole));
        product / whole + u64::from(product % whole >= whole.div_ceil(2))
    };
    if is_included { (taxed, tax(1_000_000 + rate)) } else { (taxed + tax(1_000_000), 0) }
}

fn set_sale(shard: &Shard, settings: Settings) -> Command {
    let rates = settings.rates.map(|(shipping, free_from, rate, is_tax_included)| Rates {
        currency: usd(0).currency,
        amount_step: 1,
        shipping: BTreeMap::from([(parse_valid("DE"), shipping)]),
        free_shipping_from: Some(free_from),
        pickup: None,
        tax: BTreeMap::from([(parse_valid("DE"), rate)]),
        is_tax_included,
        tax_country: Default::default(),
    });
    let settings = SaleSettings { rates, max_orders_per_card: settings.per_card, ..SaleSettings::default() };
    let group = parse_valid("x");
    Command::SetSale(Box::new(SetSale {
        if_revision: shard.sale(&group).expect("a group").revision,
        group,
        settings,
    }))
}

fn purchase(number: u64, quantity: u32, country: &str) -> Command {
    let metadata = Metadata::new([("country".to_owned(), country.to_owned())].into()).expect("valid");
    let reserve = Reserve {
        quantity,
        metadata: OmittedIfDefault(metadata),
        ..reserve_one_unit(number, "x", &format!("b{number}"))
    };
    Command::Purchase(Box::new(Purchase { reserve, params: payment_params("main", "visa") }))
}

pub(super) fn report(number: u64, result: ProviderResult) -> Command {
    let reservation = reservation_id(number);
    Command::ReportTask(PaymentTaskReport {
        reservation,
        attempt: 1,
        marks: Default::default(),
        last_seen_event: u64::MAX,
        result,
    })
}

/// Authorizes a payment and, if that creates an order, captures it.
pub(super) fn pay(subject: &mut Subject, number: u64, card: Option<u8>) -> Option<OrderView> {
    let authorized = card.map_or(ProviderResult::Authorized { capture_before: None }, |card| {
        ProviderResult::CardAuthorized { capture_before: None, card: [card; 16] }
    });
    for result in
        [ProviderResult::Started, ProviderResult::Created(parse_valid(&format!("pi-{number}"))), authorized]
    {
        subject.send(report(number, result)).expect("accepted");
    }
    let order = subject.order(number)?;
    subject.send(report(number, ProviderResult::Captured)).expect("accepted");
    Some(order)
}

#[derive(Clone, Debug)]
enum SignInStep {
    Start(u8),
    /// Tries a sign-in's code (0), its link (1) or a wrong code, as one of two requests.
    Verify(usize, usize, u64),
    Wait(u64),
    Revoke,
}

struct ModelSignIn {
    id: SignInId,
    buyer: u8,
    secrets: [engine::SignInSecret; 2],
    expires_at: UnixMillis,
    wrong_guesses: u8,
    used_by: Option<u64>,
    is_revoked: bool,
}

#[test]
fn sign_ins_match_model() {
    let step = prop_oneof![
        8 => (0..2_u8).prop_map(SignInStep::Start),
        30 => (0..4_usize, 0..12_usize, 0..2_u64).prop_map(|(age, secret, request)| SignInStep::Verify(age, secret, request)),
        2 => prop::sample::select(vec![1, 5 * MINUTE, 15 * MINUTE - 1]).prop_map(SignInStep::Wait),
        1 => Just(SignInStep::Revoke),
    ];
    check(step, run_sign_ins);
}

fn run_sign_ins(steps: Vec<(SignInStep, bool)>) {
    let (mut subject, mut sign_ins) = (Subject::new(), Vec::<ModelSignIn>::new());
    let refusal = |conflict| Err(Refusal::Conflict(ConflictingStatus::SignIn(conflict)));
    let send = |subject: &mut Subject, command| {
        subject.send(Command::SignIn(Box::new(command))).map(|response| match response {
            ShardResponse::SignIn(outcome) => *outcome,
            other => panic!("{other:?}"),
        })
    };
    for (number, (step, reloads)) in (1..).zip(steps) {
        let now = subject.now;
        let is_pending = |sign_in: &ModelSignIn| !sign_in.is_revoked && sign_in.expires_at > now;
        let pending_of =
            |buyer| sign_ins.iter().filter(move |other| other.buyer == buyer && is_pending(other));
        match step {
            SignInStep::Start(buyer) => {
                let (id, address) =
                    (SignInId::new(ShardId(0), now.0, number), format!("b{buyer}@example.com"));
                let request = SignInRequest {
                    id,
                    buyer: parse_valid(&address),
                    address: parse_valid(&address),
                    group: None,
                };
                let result =
                    send(&mut subject, SignInCommand::Start { request, pending_max: 99, unmailed_max: 99 });
                if pending_of(buyer).count() == 5 {
                    let first = pending_of(buyer).next().expect("five").expires_at;
                    assert_eq!(result, refusal(SignInConflict::AddressLimit(first)));
                    continue;
                }
                let expires_at = now.after(DurationMillis(15 * MINUTE));
                assert_eq!(result, Ok(SignInOutcome::Started { expires_at }));
                let mail = subject
                    .shard
                    .unmailed_sign_ins(now, 99)
                    .into_iter()
                    .find(|mail| mail.request.id == id)
                    .expect("a mail");
                let secrets = [mail.code, mail.link_secret];
                sign_ins.push(ModelSignIn {
                    id,
                    buyer,
                    secrets,
                    expires_at,
                    wrong_guesses: 0,
                    used_by: None,
                    is_revoked: false,
                });
            }
            SignInStep::Verify(age, kind, request) => {
                let Some(index) = sign_ins.len().checked_sub(age + 1) else { continue };
                let address_guesses: u8 =
                    pending_of(sign_ins[index].buyer).map(|other| other.wrong_guesses).sum();
                let sign_in = &mut sign_ins[index];
                let guesses_left = (5 - sign_in.wrong_guesses).min(10 - address_guesses);
                let secret = sign_in.secrets.get(kind).cloned().unwrap_or_else(|| parse_valid("0"));
                let result = send(&mut subject, SignInCommand::Verify { id: sign_in.id, secret, request });
                if !is_pending(sign_in) || sign_in.used_by.is_some_and(|user| user != request || kind > 1) {
                    assert_eq!(result, Err(Refusal::NotFound));
                } else if sign_in.used_by.is_some() || kind == 1 || (kind == 0 && guesses_left > 0) {
                    let owner = format!("b{}@example.com", sign_in.buyer);
                    assert!(
                        matches!(&result, Ok(SignInOutcome::Verified { buyer, .. }) if **buyer == *owner),
                        "{result:?}"
                    );
                    sign_in.used_by = Some(request);
                } else if guesses_left == 0 {
                    assert_eq!(result, refusal(SignInConflict::TooManyGuesses));
                } else {
                    assert_eq!(result, Ok(SignInOutcome::WrongCode { guesses_left: guesses_left - 1 }));
                    sign_in.wrong_guesses += 1;
                }
            }
            SignInStep::Wait(millis) => subject.now = now.after(DurationMillis(millis)),
            SignInStep::Revoke => {
                assert_eq!(
                    send(&mut subject, SignInCommand::RevokeAll),
                    Ok(SignInOutcome::Revoked { until: now })
                );
                sign_ins.iter_mut().for_each(|sign_in| sign_in.is_revoked = true);
                // A script covers a sign-in in the same millisecond.
                subject.now = now.after(DurationMillis(1));
            }
        }
        subject.end_step(reloads);
    }
}
