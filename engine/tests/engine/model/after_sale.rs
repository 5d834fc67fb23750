//! Compares what operators do after a sale with a simple model: cancelling it, correcting and cancelling orders,
//! erasing buyers, and the activity log, revocations and report that record it. `property` covers the stages of a
//! payment that a cancellation can interrupt.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use engine::cancellation::AttentionReason;
use engine::command::{CancelFreeOrder, Checkout, Confirm, Pay, Refund};
use engine::operator::{ActivityQuery, RecordedCommand};
use engine::report::Funnel;
use engine::saga::{ObservedPayment, ProviderResult};
use engine::sale::{SaleSettings, SetSale};
use engine::view::{Dispute, OrderStatus, RefundStatus, RefundView};
use engine::{
    Command, ConflictingStatus, DurationMillis, EventPayload, Metadata, MetadataPatch, PaymentMode, Query,
    Refusal, SaleTerms, ShardResponse,
};
use proptest::prelude::*;
use proptest::sample::select;

use super::required_coverage::missed_after_sale_situations;
use super::sale::{Subject, check, pay, report};
use crate::fixtures::*;

const PRICE: u64 = 100;
const LIMIT: usize = 3;
const HOUR: u64 = 3_600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Product {
    Card,
    External,
    Free,
}

impl Product {
    fn id(self) -> String {
        format!("x.{self:?}").to_lowercase()
    }

    fn price(self) -> u64 {
        if self == Product::Free { 0 } else { PRICE }
    }
}

/// A `usize` chooses among the purchases to which the step applies.
#[derive(Clone, Debug)]
enum Step {
    /// Holds a unit for a buyer (0), also starts its payment (1), or also finishes it.
    Buy(Product, u8, u8),
    Wait(u64),
    RefundPart(usize),
    FinishRefund(usize, bool),
    LoseRefundOutcome(usize),
    AbandonRefund(usize),
    Dispute(usize, &'static str),
    Correct(usize, &'static str),
    Resend(usize),
    Note(usize, Option<&'static str>),
    /// Every token has the same name.
    CreateToken(u8),
    /// The flag says whether the order's own buyer asks.
    CancelOrder(usize, bool),
    AllowCancelling(bool),
    CancelSale,
    ForceErase(u8),
    CountRefusals(u64),
    RecordActivity,
    Revoke(u8),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Held,
    Paying,
    Ended,
    Ordered,
    Refunded,
}

struct Purchase {
    product: Product,
    /// `None` after an erasure.
    buyer: Option<u8>,
    stage: Stage,
    is_restocked: bool,
    refunded: u64,
    pending_refund: Option<u64>,
    /// Whether the outcome of the pending refund is unknown.
    is_refund_unknown: bool,
    dispute: Option<&'static str>,
    city: &'static str,
    note: Option<&'static str>,
    is_announced: bool,
    resend_count: usize,
    /// Whether the cancellation has started a refund since it was last requested.
    was_tried: bool,
    activity: Vec<u64>,
}

impl Purchase {
    fn is_live(&self) -> bool {
        matches!(self.stage, Stage::Held | Stage::Paying)
    }

    fn is_order(&self) -> bool {
        matches!(self.stage, Stage::Ordered | Stage::Refunded)
    }

    fn add_refunded(&mut self, amount: u64) {
        self.refunded += amount;
        if self.refunded == self.product.price() {
            self.stage = Stage::Refunded;
        }
    }

    /// Returns why a cancellation cannot start a refund, unless the order is refunded or waits for the provider.
    fn attention_reason(&self) -> Option<AttentionReason> {
        let reasons = [
            (self.dispute.is_some_and(|status| status != "won"), AttentionReason::Disputed),
            (self.product == Product::External, AttentionReason::PaidExternally),
            (self.was_tried, AttentionReason::RefundFailed),
        ];
        let is_stuck = self.stage == Stage::Ordered && self.pending_refund.is_none();
        reasons.into_iter().find_map(|(applies, reason)| (applies && is_stuck).then_some(reason))
    }
}

#[derive(Default)]
struct Model {
    /// By the number of the step that made them, which is also in their ids.
    purchases: BTreeMap<u64, Purchase>,
    allows_cancelling: bool,
    /// The step that first cancelled the sale.
    cancelled_by: Option<u64>,
    funnel: Funnel,
    activity: Vec<u64>,
    revoked: Vec<u8>,
    tokens: Vec<u8>,
    situations: BTreeSet<String>,
}

#[test]
fn cancellations_corrections_and_activity_match_model() {
    let (product, choice) =
        (select(vec![Product::Card, Product::Card, Product::External, Product::Free]), || 0..80_usize);
    let step = prop_oneof![
        30 => (product, 0..3_u8, 0..8_u8).prop_map(|(product, buyer, progress)| Step::Buy(product, buyer, progress)),
        2 => select(vec![HOUR, 25 * HOUR]).prop_map(Step::Wait),
        6 => choice().prop_map(Step::RefundPart),
        14 => (choice(), any::<bool>()).prop_map(|(choice, succeeds)| Step::FinishRefund(choice, succeeds)),
        5 => choice().prop_map(Step::LoseRefundOutcome),
        5 => choice().prop_map(Step::AbandonRefund),
        5 => (choice(), select(vec!["needs_response", "won", "lost"])).prop_map(|(choice, status)| Step::Dispute(choice, status)),
        5 => (choice(), select(vec!["", "Bonn", "Ulm"])).prop_map(|(choice, city)| Step::Correct(choice, city)),
        8 => (choice(), prop::bool::weighted(0.8)).prop_map(|(choice, is_owner)| Step::CancelOrder(choice, is_owner)),
        3 => prop::bool::weighted(0.8).prop_map(Step::AllowCancelling),
        4 => choice().prop_map(Step::Resend),
        4 => (choice(), prop::option::of(Just("note"))).prop_map(|(choice, note)| Step::Note(choice, note)),
        2 => (0..3_u8).prop_map(Step::CreateToken),
        4 => Just(Step::CancelSale),
        3 => (0..3_u8).prop_map(Step::ForceErase),
        1 => (1..9_u64).prop_map(Step::CountRefusals),
        1 => Just(Step::RecordActivity),
        1 => (0..2_u8).prop_map(Step::Revoke),
    ];
    let situations = RefCell::new(BTreeSet::new());
    check(step, |steps| situations.borrow_mut().extend(run(steps)));
    assert_eq!(missed_after_sale_situations(&situations.borrow()), Vec::<String>::new());
}

fn run(steps: Vec<(Step, bool)>) -> BTreeSet<String> {
    let (mut subject, mut model) = (Subject::new(), Model::default());
    let modes = [PaymentMode::Provider, PaymentMode::External, PaymentMode::None];
    for (product, payment_mode) in [Product::Card, Product::External, Product::Free].into_iter().zip(modes) {
        let limit = u32::try_from(LIMIT).expect("a small limit");
        let terms = SaleTerms { price: usd(product.price()), payment_mode, ..sale_terms(100, limit) };
        subject.send(put_product(&product.id(), terms)).expect("accepted");
    }
    for (number, (step, reloads)) in (1..).zip(steps) {
        if let Some((command, refusal)) = model.run_step(&mut subject, number, step) {
            model.send_recorded(&mut subject, number, command, refusal.as_ref());
        }
        model.continue_cancellation();
        subject.end_step(reloads);
        model.compare_orders(&subject);
        model.compare_records(&subject);
    }
    model.situations
}

impl Model {
    /// Updates the model. Returns the step's operator command, if it has one, and the refusal to expect.
    fn run_step(
        &mut self,
        subject: &mut Subject,
        number: u64,
        step: Step,
    ) -> Option<(Command, Option<Refusal>)> {
        let conflict = |status| Some(Refusal::Conflict(status));
        Some(match step {
            Step::Buy(product, buyer, progress) => {
                self.buy(subject, number, (product, buyer), progress);
                return None;
            }
            Step::Wait(millis) => {
                subject.now = subject.now.after(DurationMillis(millis));
                for purchase in self.purchases.values_mut().filter(|purchase| purchase.is_live()) {
                    (purchase.stage, self.funnel.expired) = (Stage::Ended, self.funnel.expired + 1);
                }
                apply(&mut subject.shard, subject.now, []);
                return None;
            }
            Step::RefundPart(choice) => {
                let (order, purchase) = self.choose(choice, |it| {
                    it.stage == Stage::Ordered && it.product != Product::Free && it.pending_refund.is_none()
                })?;
                if purchase.product == Product::Card {
                    purchase.pending_refund = Some(PRICE / 2);
                } else {
                    purchase.add_refunded(PRICE / 2);
                }
                let (id, order) = (refund_id(number), order_id(order));
                (
                    Command::Refund(Refund {
                        id,
                        order,
                        amount: Some(PRICE / 2),
                        restock: false,
                        lines: Default::default(),
                        extension: Default::default(),
                    }),
                    None,
                )
            }
            Step::FinishRefund(choice, succeeds) => {
                let (order, purchase) = self.choose(choice, |it| it.pending_refund.is_some())?;
                let (amount, id) = (purchase.pending_refund.take()?, pending_refunds(subject, order)[0].id);
                let created = ProviderResult::RefundCreated(id, parse_valid(&format!("re-{number}")));
                subject.send(report(order, created)).expect("accepted");
                purchase.is_refund_unknown = false;
                if succeeds {
                    purchase.add_refunded(amount);
                    subject.send(report(order, ProviderResult::RefundSucceeded(id))).expect("accepted");
                    return None;
                }
                let failed = ProviderResult::RefundFailed(id, parse_valid("declined"));
                subject.send(report(order, failed)).expect("accepted");
                subject.send(payment_read(order, purchase)).expect("accepted");
                return None;
            }
            Step::LoseRefundOutcome(choice) => {
                let (order, purchase) = self.choose(choice, |it| it.pending_refund.is_some())?;
                purchase.is_refund_unknown = true;
                let unknown = ProviderResult::RefundUnknown(pending_refunds(subject, order)[0].id);
                subject.send(report(order, unknown)).expect("accepted");
                return None;
            }
            Step::AbandonRefund(choice) => {
                let (order, purchase) = self.choose(choice, |it| it.pending_refund.is_some())?;
                let command = Command::AbandonRefund(order_id(order), pending_refunds(subject, order)[0].id);
                if !std::mem::take(&mut purchase.is_refund_unknown) {
                    return Some((
                        command,
                        conflict(ConflictingStatus::RefundOutcomeKnown(RefundStatus::Pending)),
                    ));
                }

                purchase.pending_refund = None;
                let read = payment_read(order, purchase);
                self.send_recorded(subject, number, command, None);
                subject.send(read).expect("accepted");
                return None;
            }
            Step::Dispute(choice, status) => {
                let (order, purchase) = self.choose(choice, |it| {
                    let is_decided = matches!(it.dispute, Some("won" | "lost"));
                    it.is_order() && it.product == Product::Card && !is_decided
                })?;
                purchase.dispute = Some(status);
                subject.send(Command::SyncOrder(order_id(order))).expect("accepted");
                subject.send(payment_read(order, purchase)).expect("accepted");
                return None;
            }
            Step::Correct(choice, city) => {
                let (order, purchase) = self.choose(choice, Purchase::is_order)?;
                purchase.city = if purchase.buyer.is_some() { city } else { "" };
                let patch = Metadata::new([("city".to_owned(), city.to_owned())].into()).expect("valid");
                let refusal = conflict(ConflictingStatus::BuyerErased).filter(|_| purchase.buyer.is_none());
                (Command::EditOrder(order_id(order), MetadataPatch::Merge(patch)), refusal)
            }
            Step::Note(choice, note) => {
                let (order, purchase) = self.choose(choice, Purchase::is_order)?;
                purchase.note = purchase.buyer.and(note);
                let refusal = conflict(ConflictingStatus::BuyerErased).filter(|_| purchase.buyer.is_none());
                (Command::SetOrderNote(order_id(order), note.map(parse_valid)), refusal)
            }
            Step::CreateToken(token) => {
                let is_new = !self.tokens.contains(&token);
                let is_taken = self.tokens.iter().any(|other| !self.revoked.contains(other));
                self.tokens.extend((is_new && !is_taken).then_some(token));
                (
                    create_token(token, "ann"),
                    conflict(ConflictingStatus::TokenNameTaken).filter(|_| is_new && is_taken),
                )
            }
            Step::Resend(choice) => {
                let is_sale_cancelled = self.cancelled_by.is_some();
                let (order, purchase) = self.choose(choice, Purchase::is_order)?;
                let reasons = [
                    (purchase.stage == Stage::Refunded, ConflictingStatus::Order(OrderStatus::Refunded)),
                    (is_sale_cancelled, ConflictingStatus::SaleCancelled),
                    (purchase.buyer.is_none(), ConflictingStatus::BuyerErased),
                ];
                let refusal = reasons
                    .into_iter()
                    .find(|(applies, _)| *applies)
                    .and_then(|(_, status)| conflict(status));
                purchase.resend_count += usize::from(refusal.is_none());
                (Command::ResendConfirmation(order_id(order)), refusal)
            }
            Step::CancelOrder(choice, is_owner) => {
                let is_allowed = self.allows_cancelling;
                let (order, purchase) = self.choose(choice, |it| it.is_order() && it.buyer.is_some())?;
                let refusal = if !is_owner {
                    Some(Refusal::NotFound)
                } else if !is_allowed || purchase.product != Product::Free {
                    conflict(ConflictingStatus::OrderNotCancellable)
                } else {
                    purchase.is_restocked |= purchase.stage == Stage::Ordered;
                    purchase.stage = Stage::Refunded;
                    None
                };
                let buyer = Some(parse_valid(&format!("b{}", purchase.buyer? + u8::from(!is_owner))));
                let command = CancelFreeOrder { order: order_id(order), buyer, refund: refund_id(number) };
                (Command::CancelFreeOrder(Box::new(command)), refusal)
            }
            Step::AllowCancelling(is_allowed) => {
                self.allows_cancelling = is_allowed;
                let settings =
                    SaleSettings { buyers_cancel_free_orders: is_allowed, ..SaleSettings::default() };
                let group = parse_valid("x");
                let if_revision = subject.shard.sale(&group).expect("a group").revision;
                (Command::SetSale(Box::new(SetSale { group, settings, if_revision })), None)
            }
            Step::CancelSale => {
                self.cancelled_by.get_or_insert(number);
                self.purchases.values_mut().for_each(|purchase| purchase.was_tried = false);
                (Command::CancelSale(parse_valid("x")), None)
            }
            Step::ForceErase(buyer) => {
                let mut own =
                    Vec::from_iter(self.purchases.values_mut().filter(|it| it.buyer == Some(buyer)));
                let refusal = if own.iter().any(|it| it.is_live()) {
                    conflict(ConflictingStatus::BuyerHasOpenHold)
                } else if own.iter().any(|it| it.pending_refund.is_some()) {
                    conflict(ConflictingStatus::BuyerHasOpenPayment)
                } else {
                    for purchase in &mut own {
                        purchase.buyer = None;
                        purchase.city = "";
                        purchase.note = None;
                    }
                    None
                };
                (Command::ForceEraseBuyer(parse_valid(&format!("b{buyer}"))), refusal)
            }
            Step::CountRefusals(count) => {
                self.funnel.refused += count;
                (Command::CountRefusals(vec![(parse_valid("x.card"), count), (parse_valid("y"), 1)]), None)
            }
            Step::RecordActivity => {
                self.activity.insert(0, number);
                subject.send(Command::RecordActivity(Box::new(activity(number)))).expect("accepted");
                return None;
            }
            Step::Revoke(token) => {
                self.revoked.extend(Some(token).filter(|token| !self.revoked.contains(token)));
                (Command::Revoke([token; 16], None), None)
            }
        })
    }

    fn send_recorded(
        &mut self,
        subject: &mut Subject,
        number: u64,
        command: Command,
        refusal: Option<&Refusal>,
    ) {
        let name = format!("{command:?}").split('(').next().map(str::to_owned).unwrap_or_default();
        self.situations
            .insert(refusal.map_or(format!("{name} done"), |refusal| format!("{name} {refusal:?}")));
        if refusal.is_none() {
            self.activity.insert(0, number);
            let order =
                self.purchases.iter_mut().find(|(order, _)| command.order() == Some(order_id(**order)));
            order.into_iter().for_each(|(_, purchase)| purchase.activity.insert(0, number));
        }
        let recorded = Command::Recorded(Box::new(RecordedCommand { activity: activity(number), command }));
        assert_eq!(subject.send(recorded).err().as_ref(), refusal);
    }

    fn choose(&mut self, choice: usize, applies: fn(&Purchase) -> bool) -> Option<(u64, &mut Purchase)> {
        let count = self.purchases.values().filter(|it| applies(it)).count();
        let mut candidates = self.purchases.iter_mut().filter(|(_, it)| applies(it));
        candidates.nth(choice % count.max(1)).map(|(&number, purchase)| (number, purchase))
    }

    fn buy(&mut self, subject: &mut Subject, number: u64, (product, buyer): (Product, u8), progress: u8) {
        let counted = self.purchases.values().filter(|it| {
            (it.product, it.buyer) == (product, Some(buyer)) && it.stage != Stage::Ended && !it.is_restocked
        });
        let result =
            subject.send(Command::Reserve(reserve_one_unit(number, &product.id(), &format!("b{buyer}"))));
        assert_eq!(result.is_ok(), self.cancelled_by.is_none() && counted.count() < LIMIT, "{result:?}");
        if result.is_err() {
            return;
        }
        let stage = match progress {
            0 if product != Product::Free => Stage::Held,
            1 if product != Product::Free => Stage::Paying,
            _ => Stage::Ordered,
        };
        let (reservation, order) = (reservation_id(number), order_id(number));
        if product != Product::Free && stage != Stage::Held {
            self.funnel.checkouts += 1;
            let params = payment_params("main", "visa");
            let start = match product {
                Product::Card => Command::Pay(Box::new(Pay { reservation, buyer: None, order, params })),
                _ => Command::Checkout(Checkout { reservation, buyer: None }),
            };
            subject.send(start).expect("accepted");
        }
        if (product, stage) == (Product::Card, Stage::Ordered) {
            pay(subject, number, None).expect("an order");
        } else if (product, stage) == (Product::External, Stage::Ordered) {
            let confirm = Confirm {
                reservation,
                buyer: None,
                order,
                payment: parse_valid("p"),
                paid: usd(PRICE),
                options: Default::default(),
            };
            subject.send(Command::Confirm(confirm)).expect("accepted");
        }
        self.funnel.held += 1;
        self.funnel.ordered += u64::from(stage == Stage::Ordered);
        let purchase = Purchase {
            product,
            buyer: Some(buyer),
            stage,
            is_restocked: false,
            refunded: 0,
            pending_refund: None,
            is_refund_unknown: false,
            dispute: None,
            city: "",
            note: None,
            is_announced: false,
            resend_count: 0,
            was_tried: false,
            activity: Vec::new(),
        };
        self.purchases.insert(number, purchase);
    }

    fn continue_cancellation(&mut self) {
        let Some(cancelled_by) = self.cancelled_by else { return };
        for purchase in self.purchases.values_mut() {
            let (product, stage) = (purchase.product, purchase.stage);
            if purchase.is_live() {
                let expires = (product, stage) == (Product::External, Stage::Paying);
                *if expires { &mut self.funnel.expired } else { &mut self.funnel.cancelled } += 1;
                purchase.stage = Stage::Ended;
                self.situations.insert(format!("cancellation ends {product:?} {stage:?}"));
            }
            if stage != Stage::Ordered {
                continue;
            }
            if !std::mem::replace(&mut purchase.is_announced, true) {
                purchase.activity.insert(0, cancelled_by);
            }
            let rest = product.price() - purchase.refunded;
            let situation = match purchase.attention_reason() {
                Some(reason) => format!("lists {reason:?}"),
                None if purchase.pending_refund.is_some() => continue,
                None if product == Product::Free => {
                    purchase.add_refunded(0);
                    "refunds nothing".to_owned()
                }
                None => {
                    (purchase.pending_refund, purchase.was_tried) = (Some(rest), true);
                    format!("refunds {rest}{}", purchase.dispute.map_or("", |_| " after a dispute"))
                }
            };
            self.situations.insert(format!("cancellation {situation}"));
        }
    }

    fn compare_orders(&self, subject: &Subject) {
        for (&number, purchase) in self.purchases.iter().filter(|(_, purchase)| purchase.is_order()) {
            let order = subject.order(number).expect("an order");
            assert_eq!(order.status == OrderStatus::Refunded, purchase.stage == Stage::Refunded);
            assert_eq!(order.refunded_amount, purchase.refunded);
            assert_eq!(order.buyer.is_erased(), purchase.buyer.is_none());
            assert_eq!(order.metadata.iter().next().map_or("", |(_, city)| city), purchase.city);
            let pending = pending_refunds(subject, number)
                .into_iter()
                .map(|it| (it.price.amount, it.extension.is_outcome_unknown));
            let expected = purchase.pending_refund.map(|amount| (amount, purchase.is_refund_unknown));
            assert_eq!(Vec::from_iter(pending), Vec::from_iter(expected));
            assert_eq!(activity_numbers(subject, &Query::OrderActivity(order.id)), purchase.activity);
            let note = ShardResponse::OrderNote(purchase.note.map(parse_valid));
            assert_eq!(subject.shard.query(&Query::OrderNote(order.id)), Ok(note));
            let announcements = subject.events.iter().filter(
                |event| matches!(&event.payload, EventPayload::SaleCancellation(it) if it.id == order.id),
            );
            assert_eq!(announcements.count(), usize::from(purchase.is_announced));
            let requests = subject
                .events
                .iter()
                .filter(|event| event.payload == EventPayload::ConfirmationRequest(order.id));
            assert_eq!(requests.count(), purchase.resend_count);
        }
        let unknown_count = self.purchases.values().filter(|it| it.is_refund_unknown).count() as u64;
        assert_eq!(subject.shard.alarms().extension.refund_unknown, unknown_count);
        let reasons = self.purchases.iter().filter(|_| self.cancelled_by.is_some());
        let listed = reasons.filter_map(|(&number, it)| it.attention_reason().zip(subject.order(number)));
        let query = Query::OrdersNeedingAttention { group: parse_valid("x"), after: None, limit: u8::MAX };
        assert_eq!(subject.shard.query(&query), Ok(ShardResponse::OrdersNeedingAttention(listed.collect())));
    }

    fn compare_records(&self, subject: &Subject) {
        let log = Query::Activity(Box::new(ActivityQuery { limit: u8::MAX, ..ActivityQuery::default() }));
        assert_eq!(activity_numbers(subject, &log), self.activity);
        let [Ok(ShardResponse::Revocations(revoked)), Ok(ShardResponse::Report(report))] =
            [Query::Revocations, Query::Report(parse_valid("x"), None)]
                .map(|query| subject.shard.query(&query))
        else {
            panic!("expected the revocations and a report")
        };
        assert_eq!(Vec::from_iter(revoked.iter().map(|it| it.credential[0])), self.revoked);
        assert_eq!(report.timeline.last().map(|point| point.totals).unwrap_or_default(), self.funnel);
        let Ok(ShardResponse::StaffTokens(tokens)) = subject.shard.query(&Query::StaffTokens(0)) else {
            panic!("expected tokens")
        };
        assert_eq!(Vec::from_iter(tokens.iter().map(|(token, _)| token.credential[0])), self.tokens);
        let sold = self.purchases.values().filter(|it| it.is_order() && !it.is_restocked).count();
        assert_eq!(report.products.iter().map(|product| product.sold_units).sum::<u64>(), sold as u64);
        assert!(subject.shard.snapshot().audit_stock(None).iter().all(|audit| audit.is_consistent()));
    }
}

/// Reports a read of the order's payment that shows its dispute.
fn payment_read(order: u64, purchase: &Purchase) -> Command {
    let disputes = Vec::from_iter(purchase.dispute.map(|status| Dispute {
        id: parse_valid("dp-1"),
        status: parse_valid(status),
        reason: parse_valid("fraudulent"),
        amount: PRICE,
        evidence_due_by: None,
        created_at: START_TIME,
    }));
    let payment =
        ObservedPayment { order: order_id(order), captured_amount: PRICE, refunds: Vec::new(), disputes };
    report(order, ProviderResult::PaymentObserved(Box::new(payment)))
}

fn pending_refunds(subject: &Subject, order: u64) -> Vec<RefundView> {
    match subject.shard.query(&Query::Refunds { order: order_id(order), after: None, limit: u8::MAX }) {
        Ok(ShardResponse::Refunds(all)) => {
            all.into_iter().filter(|it| it.status == RefundStatus::Pending).collect()
        }
        other => panic!("{other:?}"),
    }
}

fn activity_numbers(subject: &Subject, query: &Query) -> Vec<u64> {
    match subject.shard.query(query) {
        Ok(ShardResponse::Activity(entries)) => entries.iter().map(|entry| entry.id.timestamp_ms()).collect(),
        other => panic!("{other:?}"),
    }
}
