//! Mixes carts, tax, quotas, codes, waitlists, recounts, refunds, cancellation, erasure, archiving and snapshots. The other
//! models predict each result of a few features. This one sends commands that may be refused, and checks what must
//! hold between all of them, by recounting from the reservations and orders.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use engine::access::{AccessCommand, AccessMode, JoinRequest};
use engine::access_code::CodeAction;
use engine::command::{
    Cancel, ChangeStock, Checkout, Confirm, ConfirmOptions, Pay, RecountOptions, Refund, RefundLines,
    Reserve, RestockOptions, ReturnUnits, StockChange,
};
use engine::marks::PaymentMarks;
use engine::saga::{PaymentTaskReport, PaymentTaskStep, ProviderResult};
use engine::sale::{Rates, SaleSettings, SetSale};
use engine::view::{CaptureStatus, OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{
    Command, DurationMillis, EditReservation, EventPayload, Metadata, MetadataPatch, OmittedIfDefault,
    PaymentMode, Query, ShardResponse,
};
use proptest::prelude::*;

use super::carts::{self, BUYER_LIMIT, CODE_USES, PRODUCTS, Step as CartStep, product_id};
use super::sale::{Subject, check_cases};
use crate::archive_files::FakeArchiveFiles;
use crate::fixtures::*;

const SHIPPING: u64 = 50;
/// Every amount is a multiple of ten, so this tax needs no rounding.
const TAX_PERCENT: u32 = 10;

#[derive(Clone, Debug)]
enum Step {
    Cart(CartStep),
    /// Lets the provider answer this many rounds of calls, so that other steps meet unfinished payments and refunds.
    Provider(usize),
    RefundPart(usize),
    RefundLine {
        order: usize,
        line: usize,
        restock: bool,
        is_exact: bool,
    },
    /// Confirms an external payment for an expired hold. If there is none, the holds expire first.
    ConfirmLate(usize),
    /// Pays for an offer from a waitlist, which a choice among all holds rarely picks.
    ConfirmOffer,
    Erase(u64),
    /// Erases the buyer of an order.
    EraseCustomer(usize),
    /// Counts this many units of a product on hand, and may protect its payments.
    Recount(usize, u64, bool),
    /// Counts one unit fewer than are held of a hold's product, with protection, and then pays for the hold.
    PayAfterLoss(usize),
    CancelSale,
    /// Archives a product, waits out the retention, and archives the orders that allow it.
    Archive(usize),
}

struct Run {
    subject: Subject,
    files: FakeArchiveFiles,
    is_cancelled: bool,
    /// The units of each recounted product that exist, including the sold ones.
    counted_totals: BTreeMap<engine::ProductId, u64>,
    /// The products whose shortfall stops payments.
    protected: BTreeSet<engine::ProductId>,
    payment_mode: PaymentMode,
    situations: BTreeSet<&'static str>,
}

#[test]
fn features_keep_their_invariants_together() {
    let step = prop_oneof![
        70 => carts::any_step().prop_map(Step::Cart),
        14 => (0..99_usize).prop_map(|choice| Step::Cart(CartStep::Confirm(choice))),
        16 => (1..7_usize).prop_map(Step::Provider),
        4 => (0..99_usize).prop_map(Step::RefundPart),
        8 => (0..99_usize, 0..3_usize, any::<bool>(), any::<bool>())
            .prop_map(|(order, line, restock, is_exact)| Step::RefundLine { order, line, restock, is_exact }),
        6 => (0..99_usize).prop_map(Step::ConfirmLate),
        8 => Just(Step::ConfirmOffer),
        4 => (0..6_u64).prop_map(Step::Erase),
        4 => (0..99_usize).prop_map(Step::EraseCustomer),
        6 => (0..PRODUCTS.len(), 0..6_u64, any::<bool>())
            .prop_map(|(product, units, protects)| Step::Recount(product, units, protects)),
        6 => (0..99_usize).prop_map(Step::PayAfterLoss),
        1 => Just(Step::CancelSale),
        2 => (0..PRODUCTS.len()).prop_map(Step::Archive),
    ];
    let situations = RefCell::new(BTreeSet::new());
    check_cases(240, step, |steps| {
        let mut run =
            Run::new(if steps.len() % 4 == 0 { PaymentMode::External } else { PaymentMode::Provider });
        let ending = [Step::CancelSale, Step::Provider(12), Step::Archive(0)].map(|step| (step, true));
        for (number, (step, reloads)) in (100..).zip(steps.into_iter().chain(ending)) {
            run.step(number, step);
            run.wait(1);
            run.subject.end_step(reloads);
            run.check_units();
            run.check_orders();
        }
        assert_eq!(run.holds(), []);
        for order in run.orders().into_iter().filter(|order| order.capture != CaptureStatus::External) {
            assert_eq!(order.refunded_amount, order.price.amount, "a cancelled sale refunds {order:?}");
        }
        situations.borrow_mut().append(&mut run.situations);
    });
    let expected = [
        "archived cart",
        "cancelled cart",
        "denied cart",
        "denied checkout",
        "denied offer",
        "erased cart",
        "full quota",
        "late order",
        "paid beside a shortfall",
        "paid offer",
        "refunded line",
        "refunding cart",
        "restored order",
        "shortfall",
        "used code",
    ];
    assert_eq!(situations.into_inner(), expected.into());
}

fn address() -> Metadata {
    Metadata::new([("country".to_owned(), "DE".to_owned())].into()).expect("valid")
}

fn choose<T>(items: Vec<T>, choice: usize) -> Option<T> {
    let index = choice.checked_rem(items.len())?;
    items.into_iter().nth(index)
}

impl Run {
    fn new(payment_mode: PaymentMode) -> Run {
        let rates = Some(Rates {
            currency: usd(0).currency,
            amount_step: 1,
            shipping: [(parse_valid("DE"), SHIPPING)].into(),
            free_shipping_from: None,
            pickup: None,
            tax: [(parse_valid("DE"), TAX_PERCENT * 10_000)].into(),
            is_tax_included: false,
            tax_country: Default::default(),
        });
        let settings = SaleSettings { rates, allows_carts: true, ..SaleSettings::default() };
        let set_rates =
            Command::SetSale(Box::new(SetSale { group: parse_valid("x"), settings, if_revision: 1 }));
        let mut subject = Subject::new();
        for command in carts::set_up_commands(payment_mode).into_iter().chain([set_rates]) {
            subject.send(command).expect("accepted");
        }
        Run {
            subject,
            files: FakeArchiveFiles::default(),
            is_cancelled: false,
            counted_totals: BTreeMap::new(),
            protected: BTreeSet::new(),
            payment_mode,
            situations: BTreeSet::new(),
        }
    }

    fn holds(&self) -> Vec<ReservationView> {
        let is_live = |hold: &ReservationView| {
            matches!(hold.status, ReservationStatus::Held | ReservationStatus::Paying)
        };
        self.subject.shard.snapshot().reservation_views().filter(is_live).collect()
    }

    /// Returns the orders in memory and in the archive.
    fn orders(&self) -> Vec<OrderView> {
        let mut orders = Vec::from_iter(self.subject.shard.snapshot().order_views());
        orders.extend(self.files.redacted_orders(&self.subject.shard).iter().map(|order| order.view()));
        orders.sort_by_key(|order| order.id);
        orders
    }

    fn note(&mut self, situation: &'static str, has_occurred: bool) {
        self.situations.extend(has_occurred.then_some(situation));
    }

    fn wait(&mut self, secs: u64) {
        let Subject { shard, now, events } = &mut self.subject;
        *now = now.after(DurationMillis::from_secs(secs));
        events.extend(apply(shard, *now, []).events);
    }

    fn step(&mut self, number: u64, step: Step) {
        let Some(command) = self.prepare(number, step) else { return };
        // A node restores the archived orders that a command needs.
        let is_cancellation = matches!(command, Command::CancelSale(_));
        let order = command.order();
        self.restore(|it| order == Some(it.id));
        if let Command::Pay(_) | Command::Checkout(_) = command {
            return self.start_payment(command);
        }

        let is_accepted = self.subject.send(command).is_ok();
        if is_cancellation {
            assert!(is_accepted);
            self.is_cancelled = true;
            self.restore(|it| matches!(it.status, OrderStatus::Confirmed | OrderStatus::PartiallyRefunded));
        }
    }

    /// A payment starts unless it would charge for more units of a protected product than exist.
    fn start_payment(&mut self, command: Command) {
        let holds = self.holds();
        let id = match &command {
            Command::Pay(pay) => pay.reservation,
            Command::Checkout(checkout) => checkout.reservation,
            _ => unreachable!(),
        };
        let hold = holds.iter().find(|hold| hold.id == id).expect("a hold");
        let paying = holds.iter().filter(|it| it.status == ReservationStatus::Paying || it.id == id);
        let charged = Vec::from_iter(
            paying.flat_map(ReservationView::lines).chain(self.orders().iter().flat_map(OrderView::lines)),
        );
        let is_missing = |product: &engine::ProductId| {
            let units = charged.iter().filter(|line| line.product == *product).map(|line| line.sold_units());
            u64::from(units.sum::<u32>()) > self.counted_totals[product]
        };
        let protected = Vec::from_iter(
            hold.lines().into_iter().map(|line| line.product).filter(|it| self.protected.contains(it)),
        );
        let is_denied = protected.iter().any(is_missing);

        if self.subject.send(command).is_err() {
            return;
        }
        let status = self.holds().iter().find(|hold| hold.id == id).map(|hold| hold.status);
        assert_eq!(status, (!is_denied).then_some(ReservationStatus::Paying), "{hold:?}");

        self.note("denied cart", is_denied && hold.lines().len() > 1);
        self.note("denied checkout", is_denied && self.payment_mode == PaymentMode::External);
        self.note("denied offer", is_denied && hold.buyer.starts_with('w'));
        self.note("paid beside a shortfall", !is_denied && !protected.is_empty());
    }

    fn expired_holds(&self) -> Vec<ReservationView> {
        let snapshot = self.subject.shard.snapshot();
        snapshot.reservation_views().filter(|hold| hold.status == ReservationStatus::Expired).collect()
    }

    fn restore(&mut self, is_needed: impl Fn(&OrderView) -> bool) {
        for restore in self.files.restore_commands(&self.subject.shard) {
            if is_needed(&restore.order.view()) {
                self.subject.send(Command::RestoreOrder(Box::new(restore))).expect("accepted");
                self.note("restored order", true);
            }
        }
    }

    /// Runs a step, apart from the command that it returns.
    fn prepare(&mut self, number: u64, step: Step) -> Option<Command> {
        let hold = |choice| choose(self.holds(), choice).map(|hold| hold.id);
        let refund = |choice, amount: Option<u64>| {
            let order = choose(self.orders(), choice)?.id;
            Some(Command::Refund(Refund {
                id: refund_id(number),
                order,
                amount,
                restock: amount.is_none(),
                lines: Default::default(),
                extension: Default::default(),
            }))
        };
        let edit = |edit| Command::EditReservation(Box::new(edit));
        Some(match step {
            Step::Cart(CartStep::Reserve { buyer, lines, code }) => Command::Reserve(Reserve {
                metadata: OmittedIfDefault(address()),
                ..carts::cart(number, buyer, &lines, code)
            }),
            Step::Cart(CartStep::Cancel(choice)) => {
                Command::Cancel(Cancel { reservation: hold(choice)?, buyer: None })
            }
            Step::Cart(CartStep::Confirm(choice)) => {
                let ReservationView { id: reservation, metadata, .. } = choose(self.holds(), choice)?;
                // An offer from a waitlist has no address yet.
                if metadata.is_empty() {
                    let metadata = Some(MetadataPatch::Merge(address()));
                    self.subject
                        .send(edit(EditReservation { reservation, metadata, ..Default::default() }))
                        .ok()?;
                }
                if self.payment_mode == PaymentMode::External {
                    return Some(Command::Checkout(Checkout { reservation, buyer: None }));
                }
                let params = payment_params("main", "visa");
                Command::Pay(Box::new(Pay { reservation, buyer: None, order: order_id(number), params }))
            }
            Step::Cart(CartStep::Resize(choice, quantity)) => edit(EditReservation {
                reservation: hold(choice)?,
                quantity: Some(quantity),
                ..Default::default()
            }),
            Step::Cart(CartStep::Keep(choice, units)) => {
                let hold = choose(self.holds(), choice)?;
                let lines = hold.lines().into_iter().zip(units);
                carts::keep_lines(
                    hold.id,
                    lines.map(|(line, units)| (line.product, line.quantity.min(units))),
                )
            }
            Step::Cart(CartStep::Return(choice, line)) => {
                let order = choose(self.orders(), choice)?;
                let product =
                    OmittedIfDefault(Some(choose(order.lines().into_iter().collect(), line)?.product));
                Command::ReturnUnits(ReturnUnits {
                    id: return_id(number),
                    order: order.id,
                    product,
                    quantity: 1,
                    extension: Default::default(),
                })
            }
            Step::Cart(CartStep::Refund(choice)) => refund(choice, None)?,
            Step::Cart(CartStep::SetQuota(name, quota)) => carts::set_quota(name, quota.as_ref()),
            Step::Cart(CartStep::Join(product, quantity)) => {
                let request = JoinRequest::Waitlist { product: product_id(product), quantity };
                access_command(AccessCommand::Join(parse_valid(&format!("w{}", number % 3)), request))
            }
            Step::Cart(CartStep::Revoke(code)) => carts::code_command(CodeAction::Revoke(vec![[code; 16]])),
            Step::Cart(CartStep::Queue(true)) => set_access_mode("x", AccessMode::Queue(queue_settings(1))),
            Step::Cart(CartStep::Queue(false)) => set_access_mode("x", AccessMode::Open),
            Step::RefundPart(choice) => refund(choice, Some(30))?,
            Step::RefundLine { order, line, restock, is_exact } => {
                let order = choose(self.orders(), order)?;
                let units = vec![(choose(order.lines(), line)?.product, 1)];
                let lines = OmittedIfDefault(Some(Box::new(RefundLines { units, amount_step: 1 })));
                let exact_units = Vec::from_iter(is_exact.then_some(u32::from(restock)));
                Command::Refund(Refund {
                    id: refund_id(number),
                    order: order.id,
                    lines,
                    amount: None,
                    restock,
                    extension: RestockOptions { exact_units, ..Default::default() },
                })
            }
            Step::ConfirmOffer => {
                let offer = self.holds().iter().position(|hold| hold.buyer.starts_with('w'))?;
                return self.prepare(number, Step::Cart(CartStep::Confirm(offer)));
            }
            Step::ConfirmLate(choice) => {
                if self.payment_mode == PaymentMode::External && self.expired_holds().is_empty() {
                    self.prepare(number, Step::Cart(CartStep::Wait));
                }
                let hold = choose(self.expired_holds(), choice)?;
                let options =
                    ConfirmOptions { replacement: Some(reservation_id(number)), ..Default::default() };
                Command::Confirm(Confirm {
                    reservation: hold.id,
                    buyer: None,
                    order: order_id(number),
                    options: OmittedIfDefault(Some(Box::new(options))),
                    payment: parse_valid(&hold.id.to_string()),
                    paid: hold.price,
                })
            }
            Step::Erase(buyer) => Command::ForceEraseBuyer(parse_valid(&format!("b{buyer}"))),
            Step::EraseCustomer(choice) => Command::ForceEraseBuyer(choose(self.orders(), choice)?.buyer),
            Step::CancelSale => Command::CancelSale(parse_valid("x")),
            Step::Cart(CartStep::Wait) => {
                self.wait(400);
                return None;
            }
            Step::Provider(rounds) => {
                for _ in 0..rounds {
                    self.answer_calls();
                }
                return None;
            }
            Step::Recount(product, units, protects_payments) => {
                self.recount(product_id(product), units, protects_payments);
                return None;
            }
            Step::PayAfterLoss(choice) => {
                let product = choose(self.holds(), choice)?.product;
                let stock = self.subject.shard.product(&product).expect("a product").stock;
                let unshipped = stock.sold - stock.sold / 2;
                self.recount(product, unshipped + stock.held - 1, true);
                return self.prepare(number, Step::Cart(CartStep::Confirm(choice)));
            }
            Step::Archive(product) => {
                self.archive(product);
                return None;
            }
        })
    }

    fn recount(&mut self, product: engine::ProductId, on_hand: u64, protects_payments: bool) {
        let sold = self.subject.shard.product(&product).expect("a product").stock.sold;
        let shipped = sold / 2;
        let count = ChangeStock {
            id: Default::default(),
            product: product.clone(),
            change: StockChange::OnHand(on_hand),
            reason: parse_valid("count"),
            extension: RecountOptions { allows_shortfall: true, deducts_sales: true, protects_payments },
            expected_sold: Some(shipped),
            if_revision: None,
        };
        if self.subject.send(Command::ChangeStock(Box::new(count))).is_ok() {
            self.protected.extend(protects_payments.then(|| product.clone()));
            self.counted_totals.insert(product, on_hand + shipped);
        }
    }

    fn answer_calls(&mut self) {
        for task in Vec::from_iter(self.subject.shard.payment_tasks(None).flat_map(|saga| saga.tasks)) {
            let reservation = task.reservation;
            let result = match task.step {
                PaymentTaskStep::Start => ProviderResult::Started,
                PaymentTaskStep::Create { .. } => {
                    ProviderResult::Created(parse_valid(&format!("pi-{reservation}")))
                }
                PaymentTaskStep::Confirm { .. } => ProviderResult::Authorized { capture_before: None },
                PaymentTaskStep::Capture { .. } => ProviderResult::Captured,
                PaymentTaskStep::Cancel { .. } => ProviderResult::Cancelled,
                PaymentTaskStep::Refund { refund, provider_refund: None, .. } => {
                    ProviderResult::RefundCreated(refund, parse_valid(&format!("re-{refund}")))
                }
                PaymentTaskStep::Refund { refund, .. } => ProviderResult::RefundSucceeded(refund),
                _ => continue,
            };
            let marks = PaymentMarks { is_test_mode: true, ..PaymentMarks::default() };
            let report = PaymentTaskReport {
                reservation,
                attempt: task.attempt,
                marks,
                last_seen_event: u64::MAX,
                result,
            };
            self.subject.send(Command::ReportTask(report)).expect("accepted");
        }
    }

    fn archive(&mut self, product: usize) {
        self.wait(86_400);
        _ = self.subject.send(Command::ArchiveProduct(product_id(product)));
        self.wait(40 * 86_400);
        let before = self.orders();
        for orders in self.subject.shard.snapshot().into_archive_files(self.subject.now) {
            let command = self.files.write(self.subject.shard.archive_manifest().generation(), &orders);
            self.subject.send(command).expect("accepted");
            self.note("archived cart", orders.iter().any(|order| order.view().lines().len() > 1));
        }
        assert_eq!(self.orders(), before, "archiving changes no order");
    }

    fn check_units(&mut self) {
        let holds = self.holds().into_iter().map(|hold| (0, hold.lines(), hold.buyer));
        let orders = self.orders().into_iter().map(|order| (1, order.lines(), order.buyer));
        let mut held_and_sold = BTreeMap::from_iter((0..PRODUCTS.len()).map(|it| (product_id(it), [0; 2])));
        let mut by_buyer = BTreeMap::new();
        for (counter, lines, buyer) in holds.chain(orders) {
            for line in lines {
                held_and_sold.entry(line.product.clone()).or_default()[counter] +=
                    u64::from(line.sold_units());
                let units = line.sold_units();
                *by_buyer.entry((buyer.clone(), line.product)).or_insert(0) += units;
            }
        }
        assert!(
            by_buyer.iter().all(|((buyer, _), &units)| buyer.is_erased() || units <= BUYER_LIMIT),
            "{by_buyer:?}"
        );
        for (product, counted) in &held_and_sold {
            let stock = self.subject.shard.product(product).expect("a product").stock;
            assert_eq!([stock.held, stock.sold], *counted, "{product}");
            if let Some(&total) = self.counted_totals.get(product) {
                let taken = stock.held + stock.sold;
                assert_eq!(
                    (stock.available, stock.shortfall()),
                    (total.saturating_sub(taken), taken.saturating_sub(total))
                );
                self.note("shortfall", taken > total);

                if taken <= total {
                    self.protected.remove(product);
                }
                assert_eq!(stock.extension.protects_payments, self.protected.contains(product), "{product}");
            }
        }
        let Ok(ShardResponse::Quotas(quotas)) = self.subject.shard.query(&Query::Quotas(parse_valid("x")))
        else {
            panic!("no quotas")
        };
        for quota in quotas {
            let units: u64 = quota.terms.products.iter().flat_map(|product| held_and_sold[product]).sum();
            assert!(
                units == quota.held + quota.sold && units <= quota.terms.capacity,
                "{units} in {quota:?}"
            );
            self.note("full quota", units == quota.terms.capacity);
        }
        for (code, uses_max) in (0..).zip(CODE_USES) {
            let Ok(ShardResponse::Code(view)) =
                self.subject.shard.query(&Query::Code(parse_valid("x"), [code; 16]))
            else {
                panic!("no code")
            };
            assert!(view.use_count as usize <= uses_max);
            self.note("used code", view.use_count > 0);
        }
        let snapshot = self.subject.shard.snapshot();
        assert!(snapshot.audit_stock(None).iter().all(engine::ProductAudit::is_consistent));
        assert!(snapshot.audit_payments(None).is_consistent());
    }

    /// Replays an order's refunds from their first events. None of them fails.
    fn check_refunded_lines(&mut self, order: &OrderView) {
        let lines = order.lines();
        let mut units = vec![0; lines.len()];
        let mut amount_left = order.price.amount;
        let mut seen = BTreeSet::new();
        for event in &self.subject.events {
            let EventPayload::Refund(refund) = &event.payload else { continue };
            if refund.order != order.id || !seen.insert(refund.id) {
                continue;
            }
            let mut share = 0;
            for (product, quantity) in refund.lines.iter() {
                let index = lines.iter().position(|line| line.product == *product).expect("a line");
                units[index] += quantity;
                share += lines[index].unit_amount * u64::from(quantity * (100 + TAX_PERCENT)) / 100;
            }
            let is_last = lines.iter().map(|line| line.quantity).eq(units.iter().copied());
            let expected = if is_last { amount_left } else { share.min(amount_left) };
            assert!(refund.lines.is_empty() || refund.price.amount == expected, "{refund:?} of {order:?}");
            amount_left -= refund.price.amount;
        }
        assert_eq!(Vec::from_iter((0..lines.len()).map(|line| order.refunded_units_of(line))), units);
        self.note(
            "refunded line",
            order.status == OrderStatus::PartiallyRefunded && units.iter().any(|&it| it > 0),
        );
    }

    fn check_marks(&mut self, order: &OrderView) {
        let marks = order.extension.marks;
        assert_eq!(marks.is_test_mode, order.capture != CaptureStatus::External, "{order:?}");

        let announced = self.subject.events.iter().rev().find_map(|event| match &event.payload {
            EventPayload::Order(it)
            | EventPayload::OrderCorrection(it)
            | EventPayload::SaleCancellation(it) => (it.id == order.id).then_some(it.extension.marks),
            _ => None,
        });
        assert_eq!(announced, Some(marks), "{order:?}");
        self.note("refunding cart", marks.is_refund_pending && order.lines().len() > 1);
    }

    fn check_orders(&mut self) {
        let orders = self.orders();
        let mut tax_total = 0;
        for order in &orders {
            let net = SHIPPING
                + order.lines().iter().map(|line| line.unit_amount * u64::from(line.quantity)).sum::<u64>();
            let tax = net * u64::from(TAX_PERCENT) / 100;
            tax_total += tax;
            assert!(
                order.price.amount == net + tax && order.refunded_amount <= order.price.amount,
                "{order:?}"
            );
            assert_eq!(order.metadata.is_empty(), order.buyer.is_erased());
            let is_shippable = order.status != OrderStatus::Refunded && !*order.is_sale_cancelled;
            assert!(!(self.is_cancelled && is_shippable), "{order:?}");
            let announcements = self.subject.events.iter().filter(
                |event| matches!(&event.payload, EventPayload::SaleCancellation(it) if it.id == order.id),
            );
            assert_eq!(announcements.count(), usize::from(*order.is_sale_cancelled));
            assert_eq!(orders.iter().filter(|other| other.payment == order.payment).count(), 1);
            self.check_refunded_lines(order);
            self.check_marks(order);
            self.note("late order", order.capture == CaptureStatus::External);
            let is_cart = order.lines().len() > 1;
            self.note("cancelled cart", is_cart && *order.is_sale_cancelled);
            self.note("erased cart", is_cart && order.buyer.is_erased());
            self.note("paid offer", order.buyer.starts_with('w'));
        }
        let Ok(ShardResponse::Report(report)) =
            self.subject.shard.query(&Query::Report(parse_valid("x"), None))
        else {
            panic!("no report")
        };
        let revenue =
            report.stats.revenues().first().map_or([0; 2], |it| [it.ordered_amount, it.refunded_amount]);
        let sum = |amount: fn(&OrderView) -> u64| orders.iter().map(amount).sum::<u64>();
        assert_eq!(revenue, [sum(|order| order.price.amount), sum(|order| order.refunded_amount)]);
        assert_eq!(report.taxes.iter().map(|tax| tax.amount).sum::<u64>(), tax_total);
    }
}
