//! Turns moves into commands by resolving their targets against the model's current state.

use engine::command::{
    AbandonPayment, ActivateRules, AdjustStock, Cancel, ChangeGroup, ChangeStatus, ChangeStock, Checkout,
    Confirm, GroupChange, InitShard, Pay, Purchase, PutProduct, Register, Release, Reserve, ReturnUnits,
    SaveProduct,
};
use engine::saga::{PaymentOptions, PaymentParams};
use engine::view::ReservationStatus;
use engine::{
    BuyerId, Command, Extension, IdempotencyScope, LogDuration, LogTime, OrderId, PaymentMode, RefundId,
    ReservationId, SaleTerms,
};

use super::access_moves::for_admitted_buyer;
use super::moves::{
    Action, Amount, Caller, IdChoice, Key, PaidAmount, PastRequest, Pick, ReserveSpec, TermsChange,
    nth_newest, pick_from, pick_order, pick_reservation,
};
use super::reference::{Request, Reservation, Shop, Stage};
use super::{fixtures, provider, syncs};
use crate::fixtures::{
    adjustment_id, cancel, order_id, refund_id, reservation_id, return_id, sale_terms, text, usd,
};

/// The requests sent and the ids issued so far.
#[derive(Default)]
pub(crate) struct Resolver {
    pub(crate) history: Vec<Request>,
    reservation_count: u64,
    orders: Vec<OrderId>,
    refund_count: u64,
}

impl Resolver {
    /// Builds the command for an action. If no target exists, the command uses an unknown id.
    pub(crate) fn command(&mut self, action: &Action, shop: &Shop) -> Command {
        match action {
            Action::InitShard => Command::InitShard(InitShard { secret: [7; 16] }),
            Action::Activate(version) => Command::ActivateRules(ActivateRules { version: *version }),
            Action::Put(product, change, revision) => {
                Command::PutProduct(Box::new(put(*product, *change, *revision, shop)))
            }
            Action::Save(product, change, revision, details, paused) => {
                Command::SaveProduct(Box::new(SaveProduct {
                    put: put(*product, *change, *revision, shop),
                    details: fixtures::details(*details),
                    paused: *paused,
                }))
            }
            Action::Status(product, change, is_current) => {
                let product = fixtures::product(*product);
                Command::ChangeStatus(ChangeStatus {
                    if_revision: revision_of(&product, *is_current, shop),
                    product,
                    change: *change,
                })
            }
            Action::Group(product, paused, opens, closes) => {
                let from_now = |millis: i64| LogTime(shop.now.0.saturating_add_signed(millis));
                let change = GroupChange {
                    paused: *paused,
                    opens_at: opens.map(from_now),
                    closes_at: closes.map(|closes| closes.map(from_now)),
                };
                Command::ChangeGroup(ChangeGroup { group: text(fixtures::product(*product).group()), change })
            }
            Action::Stock(product, change, sold, revision) => {
                let product = fixtures::product(*product);
                Command::ChangeStock(Box::new(ChangeStock {
                    id: adjustment_id(self.history.len() as u64),
                    change: *change,
                    reason: text("sync"),
                    expected_sold: sold.map(|is_current| shop.sold(&product) + u64::from(!is_current)),
                    if_revision: revision.map(|is_current| revision_of(&product, is_current, shop)),
                    product,
                }))
            }
            Action::Pause(product) => Command::PauseProduct(fixtures::product(*product)),
            Action::Resume(product) => Command::ResumeProduct(fixtures::product(*product)),
            Action::Archive(product) => Command::ArchiveProduct(fixtures::product(*product)),
            Action::Adjust(product, delta) => Command::AdjustStock(AdjustStock {
                id: adjustment_id(self.history.len() as u64),
                product: fixtures::product(*product),
                delta: *delta,
                reason: text("counted again"),
            }),
            Action::Reserve(spec) => self.reserve(spec, shop),
            Action::ReserveAdmitted(spec) => self.reserve(&for_admitted_buyer(spec, shop), shop),
            Action::Cancel(pick, caller) => {
                let (reservation, buyer) = pick_target(*pick, *caller, shop, is_held);
                Command::Cancel(Cancel { reservation, buyer })
            }
            Action::Checkout(pick, caller) => {
                let (reservation, buyer) = pick_target(*pick, *caller, shop, is_held);
                Command::Checkout(Checkout { reservation, buyer })
            }
            Action::Release(pick, caller) => {
                let (reservation, buyer) = pick_target(*pick, *caller, shop, is_paying_externally);
                Command::Release(Release { reservation, buyer })
            }
            Action::Confirm(pick, caller, order, payment, paid_amount) => {
                let (reservation, buyer) =
                    pick_target(*pick, *caller, shop, |record| record.attempts.is_empty());
                let price = shop.reservations.get(&reservation).map_or(usd(100), |record| record.price);
                let paid = match paid_amount {
                    PaidAmount::Exact => price,
                    PaidAmount::TooLittle => usd(price.amount.wrapping_sub(1)),
                    PaidAmount::OtherCurrency => engine::Money { currency: text("eur"), ..price },
                };
                let (order, payment) = (self.order(*order), text(&format!("pay-{payment}")));
                Command::Confirm(Confirm { reservation, buyer, order, payment, paid })
            }
            Action::Pay(pick, caller, order, card) => {
                let (reservation, buyer) = pick_target(*pick, *caller, shop, is_held);
                let total = shop.reservations.get(&reservation).map_or(0, |record| record.price.amount);
                let (order, params) = (self.payment_order_id(*order, shop), payment_params(*card, total));
                Command::Pay(Box::new(Pay { reservation, buyer, order, params }))
            }
            Action::Refund(pick, id, amount, restock) => self.refund(*pick, *id, *amount, *restock, shop),
            Action::Report(pick, attempt, last_seen_event, choice) => {
                provider::report(*pick, *attempt, *last_seen_event, *choice, shop)
            }
            Action::ReportRefund(pick, choice, is_matching) => {
                provider::report_refund(*pick, *choice, *is_matching, shop)
            }
            Action::ProviderEvent(pick, event, intent) => {
                provider::provider_event(*pick, *event, *intent, shop)
            }
            Action::RefundEvent(pick, event, is_matching) => {
                provider::refund_event(*pick, *event, *is_matching, shop)
            }
            Action::Edit(pick, caller, spec) => {
                let (reservation, buyer) = pick_target(*pick, *caller, shop, is_held);
                spec.command(reservation, buyer, shop)
            }
            Action::Abandon(pick, caller) => {
                let (reservation, buyer) = pick_target(*pick, *caller, shop, requires_action);
                Command::AbandonPayment(AbandonPayment { reservation, buyer })
            }
            Action::Return(pick, quantity) => Command::ReturnUnits(ReturnUnits {
                id: return_id(self.history.len() as u64),
                order: pick_order(*pick, shop, |order| order.kept_units() > 0),
                quantity: *quantity,
            }),
            Action::SyncOrder(pick) => Command::SyncOrder(pick_order(*pick, shop, syncs::is_provider_paid)),
            Action::PaymentChanged(pick, event) => syncs::payment_changed(*pick, *event, shop),
            Action::ReportSync(pick, spec) => syncs::report(*pick, spec, shop),
            Action::AdvanceCursor(account, age_ms) => {
                Command::AdvanceProviderCursor(text(account), LogTime(shop.now.0 - age_ms))
            }
            Action::SetRegister(byte, ahead) => {
                let version = shop.register.version + ahead;
                Command::SetRegister(Box::new(Register { version, value: vec![*byte] }))
            }
            Action::Access(action) => action.command(shop),
            Action::History(_) | Action::Resend(..) => cancel(0),
        }
    }

    /// Returns a copy of an earlier request, to be resent at `now`.
    pub(crate) fn resend(
        &mut self,
        past: PastRequest,
        keeps_ids: bool,
        now: LogTime,
        shop: &Shop,
    ) -> Option<Request> {
        let original = match past {
            PastRequest::Sent(nth) => {
                nth_newest(self.history.len(), nth).map(|index| &self.history[index])?
            }
            PastRequest::Recorded(nth) => {
                let record =
                    shop.idempotency_records.get(usize::from(nth) % shop.idempotency_records.len().max(1))?;
                self.history.iter().rev().find(|request| request.key.as_ref() == Some(&record.scope))?
            }
        };
        let mut request = Request { now, not_after: LogTime::NEVER, ..original.clone() };
        if !keeps_ids {
            self.assign_new_ids(&mut request.command);
        }
        Some(request)
    }

    fn assign_new_ids(&mut self, command: &mut Command) {
        match command {
            Command::Reserve(reserve) => {
                (reserve.reservation, reserve.order) =
                    (self.reservation(IdChoice::Fresh), self.order(IdChoice::Fresh));
            }
            Command::Purchase(purchase) => {
                let ids = (self.reservation(IdChoice::Fresh), self.order(IdChoice::Fresh));
                (purchase.reserve.reservation, purchase.reserve.order) = ids;
                purchase.params.account = text("us");
            }
            Command::Confirm(confirm) => confirm.order = self.order(IdChoice::Fresh),
            Command::Pay(pay) => (pay.order, pay.params.account) = (self.order(IdChoice::Fresh), text("us")),
            Command::Refund(refund) => refund.id = self.refund_id(IdChoice::Fresh),
            Command::ReturnUnits(units) => units.id = return_id(self.history.len() as u64),
            Command::EditReservation(edit) => edit.provider_limits = None,
            _ => {}
        }
    }

    fn reserve(&mut self, spec: &ReserveSpec, shop: &Shop) -> Command {
        let product = fixtures::product(spec.product);
        let exists = shop.products.contains_key(&product) || !fixtures::LARGE_GROUP.contains(&spec.product);
        let product = if exists { product } else { fixtures::product(spec.product % 3) };
        let reserve = Reserve {
            reservation: self.reservation(spec.id),
            order: self.payment_order_id(spec.order, shop),
            product,
            buyer: fixtures::buyer(spec.buyer),
            quantity: spec.quantity,
            metadata: Extension(fixtures::metadata(spec.metadata)),
            reference: spec.has_reference.then(|| text("cart-7")),
            order_immediately: spec.order_immediately,
        };
        let mode = shop.products.get(&reserve.product).map(|product| product.terms.payment);
        let skips_card = mode == Some(PaymentMode::External) && !spec.has_reference;
        let unit_price = shop.products.get(&reserve.product).map_or(0, |product| product.terms.price.amount);
        let total = unit_price.saturating_mul(u64::from(spec.quantity));
        match spec.card.filter(|_| !skips_card) {
            None => Command::Reserve(reserve),
            Some(card) => {
                Command::Purchase(Box::new(Purchase { reserve, params: payment_params(card, total) }))
            }
        }
    }

    fn refund(&mut self, pick: Pick, id: IdChoice, amount: Amount, restock: bool, shop: &Shop) -> Command {
        let order = pick_order(pick, shop, syncs::is_provider_paid);
        let amount = match amount {
            Amount::All => None,
            Amount::Remainder => shop.orders.get(&order).map(|_| shop.refundable(order)),
            Amount::Some(amount) => Some(amount),
        };
        let id = self.refund_id(id);
        Command::Refund(engine::command::Refund { id, order, amount, restock })
    }

    fn reservation(&mut self, id: IdChoice) -> ReservationId {
        if let IdChoice::Reused(nth) = id
            && let Some(offset) = self.reservation_count.checked_sub(1 + u64::from(nth))
        {
            return reservation_id(fixtures::FIRST_MOVE_ID + offset);
        }
        self.reservation_count += 1;
        reservation_id(fixtures::FIRST_MOVE_ID + self.reservation_count - 1)
    }

    fn order(&mut self, id: IdChoice) -> OrderId {
        if let IdChoice::Reused(nth) = id
            && let Some(index) = nth_newest(self.orders.len(), nth)
        {
            return self.orders[index];
        }
        let order = order_id(fixtures::FIRST_MOVE_ID + self.orders.len() as u64);
        self.orders.push(order);
        order
    }

    /// Returns the order id for a payment, which is sometimes the id that another active payment already
    /// uses.
    fn payment_order_id(&mut self, id: IdChoice, shop: &Shop) -> OrderId {
        let attempts = shop.reservations.values().flat_map(|record| &record.attempts);
        let orders = attempts
            .filter(|payment| payment.stage.is_active())
            .map(|payment| payment.order)
            .collect::<Vec<_>>();
        match id {
            IdChoice::Reused(nth) if nth % 2 == 0 => pick_from(&orders, Pick::Any(nth)),
            _ => None,
        }
        .unwrap_or_else(|| self.order(id))
    }

    fn refund_id(&mut self, id: IdChoice) -> RefundId {
        if let IdChoice::Reused(nth) = id
            && let Some(number) = self.refund_count.checked_sub(u64::from(nth)).filter(|&number| number > 0)
        {
            return refund_id(number);
        }
        self.refund_count += 1;
        refund_id(self.refund_count)
    }
}

fn is_held(record: &Reservation) -> bool {
    record.status == ReservationStatus::Held
}

fn requires_action(record: &Reservation) -> bool {
    record.attempts.last().is_some_and(|last| last.stage == Stage::RequiresAction)
}

fn is_paying_externally(record: &Reservation) -> bool {
    record.status == ReservationStatus::Paying && record.attempts.is_empty()
}

/// Picks a reservation and the buyer on whose behalf the command is sent.
fn pick_target(
    pick: Pick,
    caller: Caller,
    shop: &Shop,
    is_eligible: fn(&Reservation) -> bool,
) -> (ReservationId, Option<BuyerId>) {
    let id = pick_reservation(pick, shop, |record| record.status.is_live() && is_eligible(record), |_| true);
    let owner = shop.reservations.get(&id).map_or(fixtures::buyer(0), |record| record.buyer.clone());
    let buyer = match caller {
        Caller::Service => None,
        Caller::Owner => Some(owner),
        Caller::Other => Some(fixtures::other_buyer(&owner)),
    };
    (id, buyer)
}

fn put(product: u8, change: TermsChange, revision: Option<bool>, shop: &Shop) -> PutProduct {
    let product = fixtures::product(product);
    let existing = shop.products.get(&product);
    let mut terms = existing.map_or_else(|| initial_terms(&product), |existing| existing.terms.clone());
    let from_now = |millis: i64| LogTime(shop.now.0.saturating_add_signed(millis));
    match change {
        TermsChange::Nothing => {}
        TermsChange::Price(amount) => terms.price = usd(amount),
        TermsChange::Stock(stock) => terms.stock = stock,
        TermsChange::Limit(limit) => terms.max_per_buyer = limit,
        TermsChange::GroupLimit(limit) => terms.max_per_buyer_in_group = limit,
        TermsChange::Hold(hold) => terms.hold = LogDuration(hold),
        TermsChange::Opens(millis) => terms.opens_at = from_now(millis),
        TermsChange::Closes(millis) => terms.closes_at = millis.map(from_now),
        TermsChange::Mode(0) => terms.payment = PaymentMode::External,
        TermsChange::Mode(1) => terms.payment = PaymentMode::None,
        TermsChange::Mode(_) => terms.payment = PaymentMode::Provider,
        TermsChange::Lanes(lanes) => terms.lanes = lanes,
    }
    let if_revision = revision.map(|is_current| revision_of(&product, is_current, shop));
    PutProduct { product, terms, if_revision }
}

/// Returns the product's revision if `is_current`, otherwise a wrong revision.
fn revision_of(product: &str, is_current: bool, shop: &Shop) -> u64 {
    shop.products.get(product).map_or(0, |existing| existing.revision) + u64::from(!is_current)
}

pub(crate) fn initial_terms(product: &str) -> SaleTerms {
    SaleTerms {
        max_per_buyer_in_group: product.starts_with("shoe").then_some(6),
        hold: LogDuration(if product == "card" { 600_000 } else { 60_000 }),
        payment: match product {
            "slot" => PaymentMode::None,
            "card" | "shoe.44" => PaymentMode::Provider,
            _ => PaymentMode::External,
        },
        ..sale_terms(8, 5)
    }
}

/// Returns the scope of `key` for `command`, or `None` for a `Key::Own` on a command that has no route here.
/// Commands for queues, waitlists and draws (`Command::Access`) never have a key.
pub(crate) fn scope(command: &Command, key: Key) -> Option<IdempotencyScope> {
    let (principal, route, key) = match key {
        _ if matches!(command, Command::Access(_)) => return None,
        Key::Own(key) => (principal(command), route(command)?, key),
        Key::Shared(key) => ("shared".to_owned(), "POST /anything".to_owned(), key),
    };
    Some(IdempotencyScope { principal, route, key: format!("key-{key}") })
}

fn principal(command: &Command) -> String {
    let principal_of =
        |buyer: &Option<BuyerId>| buyer.as_ref().map_or("service".to_owned(), |buyer| buyer.to_string());
    match command {
        Command::Reserve(reserve) => reserve.buyer.to_string(),
        Command::Purchase(purchase) => purchase.reserve.buyer.to_string(),
        Command::Cancel(cancel) => principal_of(&cancel.buyer),
        Command::Checkout(checkout) => principal_of(&checkout.buyer),
        Command::Confirm(confirm) => principal_of(&confirm.buyer),
        Command::Release(release) => principal_of(&release.buyer),
        Command::Pay(pay) => principal_of(&pay.buyer),
        Command::EditReservation(edit) => principal_of(&edit.buyer),
        Command::AbandonPayment(abandon) => principal_of(&abandon.buyer),
        _ => "admin".to_owned(),
    }
}

fn route(command: &Command) -> Option<String> {
    let product = |id: &str, action: &str| format!("POST /v1/products/{id}/{action}");
    let reservation = |id: ReservationId, action: &str| format!("POST /v1/reservations/{id}/{action}");
    let route = match command {
        Command::PutProduct(put) => format!("PUT /v1/products/{}", put.product),
        Command::PauseProduct(id) => product(id, "pause"),
        Command::ResumeProduct(id) => product(id, "resume"),
        Command::ArchiveProduct(id) => product(id, "archive"),
        Command::AdjustStock(adjust) => product(&adjust.product, "stock-adjustments"),
        Command::Reserve(reserve) => product(&reserve.product, "reservations"),
        Command::Purchase(purchase) => product(&purchase.reserve.product, "purchases"),
        Command::Cancel(cancel) => format!("DELETE /v1/reservations/{}", cancel.reservation),
        Command::Checkout(checkout) => reservation(checkout.reservation, "checkout"),
        Command::Confirm(confirm) => reservation(confirm.reservation, "confirm"),
        Command::Release(release) => reservation(release.reservation, "release"),
        Command::Pay(pay) => reservation(pay.reservation, "payment"),
        Command::Refund(refund) => format!("POST /v1/orders/{}/refunds", refund.order),
        Command::EditReservation(edit) => format!("PATCH /v1/reservations/{}", edit.reservation),
        Command::AbandonPayment(abandon) => {
            format!("DELETE /v1/reservations/{}/payment", abandon.reservation)
        }
        Command::ReturnUnits(units) => format!("POST /v1/orders/{}/returns", units.order),
        Command::SyncOrder(order) => format!("POST /v1/orders/{order}/sync"),
        // Internal commands have no route, and the commands for stock that is split over shards are not
        // modelled. Catalog edits use shared keys only.
        _ => return None,
    };
    Some(route)
}

fn payment_params(card: u8, total: u64) -> PaymentParams {
    let options = match card {
        2 => PaymentOptions {
            is_confirmation_token: true,
            customer: Some(text("cus-1")),
            receipt_email: Some(text("a@b.example")),
            expected_amount: Some(total),
        },
        3 => PaymentOptions { expected_amount: Some(total ^ 1), ..PaymentOptions::default() },
        _ => PaymentOptions::default(),
    };
    let method = ["visa", "mastercard"][usize::from(card) % 2];
    PaymentParams { options: Extension(options), ..crate::fixtures::payment_params("eu", method) }
}
