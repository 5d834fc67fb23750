//! Turns the randomly generated actions of the model-based test into engine commands. An action describes its
//! target abstractly, such as "the newest held reservation". This module finds that target in the reference
//! model's current state.

use engine::command::{
    AbandonCheckout, AbandonPayment, AdjustStock, Cancel, CasRegister, ChangeGroup, ChangeStatus,
    ChangeStock, Checkout, Confirm, GroupChange, InitShard, Pay, Purchase, PutProduct, Reserve, ReturnUnits,
    SaveProduct, UpgradeStateMachine,
};
use engine::saga::{PaymentOptions, PaymentParams};
use engine::view::ReservationStatus;
use engine::{
    BuyerId, Command, DurationMillis, OmittedIfDefault, OrderId, PaymentMode, RefundId, ReservationId,
    SaleTerms, ScopedIdempotencyKey, UnixMillis,
};

use super::access_steps::assign_admitted_buyer;
use super::reference::{ModelShard, PaymentStage, Request, Reservation};
use super::steps::{
    Action, Caller, ExistingObjectChoice, IdChoice, IdempotencyKeyChoice, PaidAmount, PastRequestChoice,
    RefundAmount, ReserveSpec, TermsChange, nth_newest_index, pick_from, pick_order, pick_reservation,
};
use super::{fixtures, payment_provider_commands, payment_syncs};
use crate::fixtures::{
    adjustment_id, cancel_reservation_command, order_id, parse_valid, refund_id, reservation_id, return_id,
    sale_terms, usd,
};

/// Builds commands from actions, and remembers the requests and ids so far so that later actions can reuse
/// them.
#[derive(Default)]
pub(crate) struct ActionResolver {
    pub(crate) sent_requests: Vec<Request>,
    reservation_count: u64,
    order_ids: Vec<OrderId>,
    refund_count: u64,
}

impl ActionResolver {
    /// Builds the command for an action. If no target exists, the command uses an unknown id.
    pub(crate) fn build_command(&mut self, action: &Action, model: &ModelShard) -> Command {
        match action {
            Action::InitShard => Command::InitShard(InitShard { secret: [7; 16] }),
            Action::ResumeShard => Command::ResumeShard,
            Action::UpgradeStateMachine(version) => {
                Command::UpgradeStateMachine(UpgradeStateMachine { version: *version })
            }
            Action::PutProduct(product, change, revision) => {
                Command::PutProduct(Box::new(build_put_product(*product, *change, *revision, model)))
            }
            Action::SaveProduct(product, change, revision, details, paused) => {
                Command::SaveProduct(Box::new(SaveProduct {
                    put: build_put_product(*product, *change, *revision, model),
                    details: fixtures::product_details(*details),
                    inherited: Default::default(),
                    paused: *paused,
                }))
            }
            Action::ChangeStatus(product, change, is_current) => {
                let product = fixtures::product_id(*product);
                Command::ChangeStatus(ChangeStatus {
                    if_revision: current_or_wrong_revision(&product, *is_current, model),
                    product,
                    change: *change,
                })
            }
            Action::ChangeGroup(product, paused, opens, closes) => {
                let from_now = |millis: i64| UnixMillis(model.now.0.saturating_add_signed(millis));
                let change = GroupChange {
                    paused: *paused,
                    opens_at: opens.map(from_now),
                    closes_at: closes.map(|closes| closes.map(from_now)),
                };
                Command::ChangeGroup(ChangeGroup {
                    extension: Default::default(),
                    group: parse_valid(fixtures::product_id(*product).group()),
                    change,
                })
            }
            Action::ChangeStock(product, change, sold, revision) => {
                let product = fixtures::product_id(*product);
                Command::ChangeStock(Box::new(ChangeStock {
                    extension: Default::default(),
                    id: adjustment_id(self.sent_requests.len() as u64),
                    change: *change,
                    reason: parse_valid("sync"),
                    expected_sold: sold.map(|is_current| model.sold_units(&product) + u64::from(!is_current)),
                    if_revision: revision
                        .map(|is_current| current_or_wrong_revision(&product, is_current, model)),
                    product,
                }))
            }
            Action::Pause(product) => Command::PauseProduct(fixtures::product_id(*product)),
            Action::Resume(product) => Command::ResumeProduct(fixtures::product_id(*product)),
            Action::Archive(product) => Command::ArchiveProduct(fixtures::product_id(*product)),
            Action::AdjustStock(product, delta) => Command::AdjustStock(AdjustStock {
                id: adjustment_id(self.sent_requests.len() as u64),
                product: fixtures::product_id(*product),
                delta: *delta,
                reason: parse_valid("counted again"),
            }),
            Action::Reserve(spec) => self.build_reserve(spec, model),
            Action::ReserveAdmitted(spec) => self.build_reserve(&assign_admitted_buyer(spec, model), model),
            Action::Cancel(pick, caller) => {
                let (reservation, buyer) = pick_reservation_and_buyer(*pick, *caller, model, is_held);
                Command::Cancel(Cancel { reservation, buyer })
            }
            Action::Checkout(pick, caller) => {
                let (reservation, buyer) = pick_reservation_and_buyer(*pick, *caller, model, is_held);
                Command::Checkout(Checkout { reservation, buyer })
            }
            Action::AbandonCheckout(pick, caller) => {
                let (reservation, buyer) =
                    pick_reservation_and_buyer(*pick, *caller, model, is_paying_externally);
                Command::AbandonCheckout(AbandonCheckout { reservation, buyer })
            }
            Action::Confirm(pick, caller, order, payment, paid_amount) => {
                let (reservation, buyer) = pick_reservation_and_buyer(*pick, *caller, model, |record| {
                    record.payment_attempts.is_empty()
                });
                let price = model.reservations.get(&reservation).map_or(usd(100), |record| record.price);
                let paid = match paid_amount {
                    PaidAmount::Exact => price,
                    PaidAmount::TooLittle => usd(price.amount.wrapping_sub(1)),
                    PaidAmount::OtherCurrency => engine::Money { currency: parse_valid("eur"), ..price },
                };
                let (order, payment) = (self.choose_order_id(*order), parse_valid(&format!("pay-{payment}")));
                Command::Confirm(Confirm {
                    reservation,
                    buyer,
                    order,
                    payment,
                    paid,
                    options: Default::default(),
                })
            }
            Action::Pay(pick, caller, order, card) => {
                let (reservation, buyer) = pick_reservation_and_buyer(*pick, *caller, model, is_held);
                let total = model.reservations.get(&reservation).map_or(0, |record| record.price.amount);
                let (order, params) =
                    (self.choose_payment_order_id(*order, model), payment_params(*card, total));
                Command::Pay(Box::new(Pay { reservation, buyer, order, params }))
            }
            Action::Refund(pick, id, amount, restock) => {
                self.build_refund(*pick, *id, *amount, *restock, model)
            }
            Action::ReportPayment(pick, attempt, last_seen_event, choice) => {
                payment_provider_commands::build_task_report(
                    *pick,
                    *attempt,
                    *last_seen_event,
                    *choice,
                    model,
                )
            }
            Action::ReportRefund(pick, choice, is_matching) => {
                payment_provider_commands::build_refund_report(*pick, *choice, *is_matching, model)
            }
            Action::ProviderEvent(pick, event, intent) => {
                payment_provider_commands::build_provider_event(*pick, *event, *intent, model)
            }
            Action::RefundEvent(pick, event, is_matching) => {
                payment_provider_commands::build_refund_event(*pick, *event, *is_matching, model)
            }
            Action::EditReservation(pick, caller, spec) => {
                let (reservation, buyer) = pick_reservation_and_buyer(*pick, *caller, model, is_held);
                spec.to_command(reservation, buyer, model)
            }
            Action::AbandonPayment(pick, caller) => {
                let (reservation, buyer) = pick_reservation_and_buyer(*pick, *caller, model, requires_action);
                Command::AbandonPayment(AbandonPayment { reservation, buyer })
            }
            Action::ReturnUnits(pick, quantity) => Command::ReturnUnits(ReturnUnits {
                id: return_id(self.sent_requests.len() as u64),
                order: pick_order(*pick, model, |order| order.kept_units() > 0),
                quantity: *quantity,
                product: Default::default(),
                extension: Default::default(),
            }),
            Action::SyncOrderPayment(pick) => {
                Command::SyncOrder(pick_order(*pick, model, payment_syncs::is_provider_paid))
            }
            Action::PaymentChanged(pick, event) => payment_syncs::build_payment_changed(*pick, *event, model),
            Action::ReportPaymentSync(pick, spec) => payment_syncs::build_sync_report(*pick, spec, model),
            Action::AdvanceProviderCursor(account, age_ms) => {
                Command::AdvanceProviderCursor(parse_valid(account), UnixMillis(model.now.0 - age_ms))
            }
            Action::SetCasRegister(byte, version_increment) => {
                let version = model.compare_and_set_value.version + version_increment;
                Command::SetCasRegister(Box::new(CasRegister { version, value: vec![*byte] }))
            }
            Action::Access(action) => action.to_command(model),
            Action::Archiving(_) | Action::Resend(..) | Action::RestoreBackup { .. } => {
                cancel_reservation_command(0)
            }
        }
    }

    /// Returns a copy of an earlier request, to be resent at `now`.
    pub(crate) fn resend(
        &mut self,
        past_request: PastRequestChoice,
        reuses_ids: bool,
        now: UnixMillis,
        model: &ModelShard,
    ) -> Option<Request> {
        let original = match past_request {
            PastRequestChoice::Sent(nth) => {
                nth_newest_index(self.sent_requests.len(), nth).map(|index| &self.sent_requests[index])?
            }
            PastRequestChoice::Recorded(nth) => {
                let record = model
                    .idempotency_records
                    .get(usize::from(nth) % model.idempotency_records.len().max(1))?;
                self.sent_requests
                    .iter()
                    .rev()
                    .find(|request| request.scoped_key.as_ref() == Some(&record.scoped_key))?
            }
        };
        let mut request = Request { now, not_after: UnixMillis::NEVER, ..original.clone() };
        if !reuses_ids {
            self.assign_new_ids(&mut request.command);
        }
        Some(request)
    }

    fn assign_new_ids(&mut self, command: &mut Command) {
        match command {
            Command::Reserve(reserve) => {
                (reserve.reservation, reserve.order) =
                    (self.choose_reservation_id(IdChoice::Fresh), self.choose_order_id(IdChoice::Fresh));
            }
            Command::Purchase(purchase) => {
                let ids =
                    (self.choose_reservation_id(IdChoice::Fresh), self.choose_order_id(IdChoice::Fresh));
                (purchase.reserve.reservation, purchase.reserve.order) = ids;
                purchase.params.account = parse_valid("us");
            }
            Command::Confirm(confirm) => confirm.order = self.choose_order_id(IdChoice::Fresh),
            Command::Pay(pay) => {
                (pay.order, pay.params.account) = (self.choose_order_id(IdChoice::Fresh), parse_valid("us"))
            }
            Command::Refund(refund) => refund.id = self.choose_refund_id(IdChoice::Fresh),
            Command::ReturnUnits(units) => units.id = return_id(self.sent_requests.len() as u64),
            Command::EditReservation(edit) => edit.provider_limits = None,
            _ => {}
        }
    }

    fn build_reserve(&mut self, spec: &ReserveSpec, model: &ModelShard) -> Command {
        let product = fixtures::product_id(spec.product);
        let exists =
            model.products.contains_key(&product) || !fixtures::LARGE_GROUP_PRODUCTS.contains(&spec.product);
        let product = if exists { product } else { fixtures::product_id(spec.product % 3) };
        let reserve = Reserve {
            reservation: self.choose_reservation_id(spec.reservation_id),
            order: self.choose_payment_order_id(spec.order_id, model),
            product,
            buyer: fixtures::buyer_id(spec.buyer),
            quantity: spec.quantity,
            metadata: OmittedIfDefault(fixtures::metadata(spec.metadata_key_count)),
            reference: spec.has_shop_reference.then(|| parse_valid("cart-7")),
            order_immediately: spec.order_immediately,
            extras: Default::default(),
        };
        let payment_mode = model.products.get(&reserve.product).map(|product| product.terms.payment_mode);
        let skips_card = payment_mode == Some(PaymentMode::External) && !spec.has_shop_reference;
        let unit_price = model.products.get(&reserve.product).map_or(0, |product| product.terms.price.amount);
        let total = unit_price.saturating_mul(u64::from(spec.quantity));
        match spec.card.filter(|_| !skips_card) {
            None => Command::Reserve(reserve),
            Some(card) => {
                Command::Purchase(Box::new(Purchase { reserve, params: payment_params(card, total) }))
            }
        }
    }

    fn build_refund(
        &mut self,
        pick: ExistingObjectChoice,
        id: IdChoice,
        amount: RefundAmount,
        restock: bool,
        model: &ModelShard,
    ) -> Command {
        let order = pick_order(pick, model, payment_syncs::is_provider_paid);
        let amount = match amount {
            RefundAmount::All => None,
            RefundAmount::Remainder => model.orders.get(&order).map(|_| model.refundable_amount(order)),
            RefundAmount::Fixed(amount) => Some(amount),
        };
        let id = self.choose_refund_id(id);
        Command::Refund(engine::command::Refund {
            id,
            order,
            amount,
            restock,
            lines: Default::default(),
            extension: Default::default(),
        })
    }

    fn choose_reservation_id(&mut self, id: IdChoice) -> ReservationId {
        if let IdChoice::Reused(nth) = id
            && let Some(offset) = self.reservation_count.checked_sub(1 + u64::from(nth))
        {
            return reservation_id(fixtures::FIRST_STEP_ID_NUMBER + offset);
        }
        self.reservation_count += 1;
        reservation_id(fixtures::FIRST_STEP_ID_NUMBER + self.reservation_count - 1)
    }

    fn choose_order_id(&mut self, id: IdChoice) -> OrderId {
        if let IdChoice::Reused(nth) = id
            && let Some(index) = nth_newest_index(self.order_ids.len(), nth)
        {
            return self.order_ids[index];
        }
        let order = order_id(fixtures::FIRST_STEP_ID_NUMBER + self.order_ids.len() as u64);
        self.order_ids.push(order);
        order
    }

    /// Returns the order id for a payment, which is sometimes the id that another active payment already
    /// uses.
    fn choose_payment_order_id(&mut self, id: IdChoice, model: &ModelShard) -> OrderId {
        let attempts = model.reservations.values().flat_map(|record| &record.payment_attempts);
        let orders = attempts
            .filter(|payment| payment.stage.can_be_authorized())
            .map(|payment| payment.order)
            .collect::<Vec<_>>();
        match id {
            IdChoice::Reused(nth) if nth % 2 == 0 => pick_from(&orders, ExistingObjectChoice::Any(nth)),
            _ => None,
        }
        .unwrap_or_else(|| self.choose_order_id(id))
    }

    fn choose_refund_id(&mut self, id: IdChoice) -> RefundId {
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
    record.payment_attempts.last().is_some_and(|last| last.stage == PaymentStage::RequiresAction)
}

fn is_paying_externally(record: &Reservation) -> bool {
    record.status == ReservationStatus::Paying && record.payment_attempts.is_empty()
}

/// Picks a reservation and the buyer on whose behalf the command is sent.
fn pick_reservation_and_buyer(
    pick: ExistingObjectChoice,
    caller: Caller,
    model: &ModelShard,
    is_eligible: fn(&Reservation) -> bool,
) -> (ReservationId, Option<BuyerId>) {
    let id = pick_reservation(pick, model, |record| record.status.is_live() && is_eligible(record), |_| true);
    let owner = model.reservations.get(&id).map_or(fixtures::buyer_id(0), |record| record.buyer.clone());
    let buyer = match caller {
        Caller::Service => None,
        Caller::Owner => Some(owner),
        Caller::OtherBuyer => Some(fixtures::other_buyer(&owner)),
    };
    (id, buyer)
}

fn build_put_product(
    product_number: u8,
    change: TermsChange,
    has_current_revision: Option<bool>,
    model: &ModelShard,
) -> PutProduct {
    let product = fixtures::product_id(product_number);
    let existing = model.products.get(&product);
    let mut terms = existing.map_or_else(|| initial_terms(&product), |existing| existing.terms.clone());
    let from_now = |millis: i64| UnixMillis(model.now.0.saturating_add_signed(millis));
    match change {
        TermsChange::Nothing => {}
        TermsChange::Price(amount) => terms.price = usd(amount),
        TermsChange::Stock(stock) => terms.stock = stock,
        TermsChange::MaxPerBuyer(limit) => terms.max_per_buyer = limit,
        TermsChange::MaxPerBuyerInGroup(limit) => terms.max_per_buyer_in_group = limit,
        TermsChange::HoldDuration(hold) => terms.hold_duration = DurationMillis(hold),
        TermsChange::Opens(millis) => terms.opens_at = from_now(millis),
        TermsChange::Closes(millis) => terms.closes_at = millis.map(from_now),
        TermsChange::PaymentMode(0) => terms.payment_mode = PaymentMode::External,
        TermsChange::PaymentMode(1) => terms.payment_mode = PaymentMode::None,
        TermsChange::PaymentMode(_) => terms.payment_mode = PaymentMode::Provider,
        TermsChange::StockLaneCount(lane_count) => terms.lane_count = lane_count,
    }
    let if_revision =
        has_current_revision.map(|is_current| current_or_wrong_revision(&product, is_current, model));
    PutProduct { product, terms, if_revision }
}

/// Returns the product's revision if `is_current`, otherwise a wrong revision.
fn current_or_wrong_revision(product: &str, is_current: bool, model: &ModelShard) -> u64 {
    model.products.get(product).map_or(0, |existing| existing.revision) + u64::from(!is_current)
}

pub(crate) fn initial_terms(product: &str) -> SaleTerms {
    SaleTerms {
        max_per_buyer_in_group: product.starts_with("shoe").then_some(6),
        hold_duration: DurationMillis(if product == "card" { 600_000 } else { 60_000 }),
        payment_mode: match product {
            "slot" => PaymentMode::None,
            "card" | "shoe.44" => PaymentMode::Provider,
            _ => PaymentMode::External,
        },
        ..sale_terms(8, 5)
    }
}

/// Returns the scoped idempotency key with which `command` is sent. Returns `None` for
/// queue, waitlist and draw commands, which never have a key. Also returns `None` if the key must be
/// scoped to the command's own API route (`IdempotencyKeyChoice::Own`), but no route is known for it.
pub(crate) fn scoped_key(command: &Command, key: IdempotencyKeyChoice) -> Option<ScopedIdempotencyKey> {
    let (principal, route, key) = match key {
        _ if matches!(command, Command::Access(_)) => return None,
        IdempotencyKeyChoice::Own(key) => (principal_name(command), api_route(command)?, key),
        IdempotencyKeyChoice::Shared(key) => ("shared".to_owned(), "POST /anything".to_owned(), key),
    };
    Some(ScopedIdempotencyKey { principal, route, key: format!("key-{key}") })
}

fn principal_name(command: &Command) -> String {
    let principal_of =
        |buyer: &Option<BuyerId>| buyer.as_ref().map_or("service".to_owned(), |buyer| buyer.to_string());
    match command {
        Command::Reserve(reserve) => reserve.buyer.to_string(),
        Command::Purchase(purchase) => purchase.reserve.buyer.to_string(),
        Command::Cancel(cancel) => principal_of(&cancel.buyer),
        Command::Checkout(checkout) => principal_of(&checkout.buyer),
        Command::Confirm(confirm) => principal_of(&confirm.buyer),
        Command::AbandonCheckout(abandon_checkout) => principal_of(&abandon_checkout.buyer),
        Command::Pay(pay) => principal_of(&pay.buyer),
        Command::EditReservation(edit) => principal_of(&edit.buyer),
        Command::AbandonPayment(abandon) => principal_of(&abandon.buyer),
        _ => "admin".to_owned(),
    }
}

fn api_route(command: &Command) -> Option<String> {
    let product_route = |id: &str, action: &str| format!("POST /v1/products/{id}/{action}");
    let reservation_route = |id: ReservationId, action: &str| format!("POST /v1/reservations/{id}/{action}");
    let route = match command {
        Command::PutProduct(put) => format!("PUT /v1/products/{}", put.product),
        Command::PauseProduct(id) => product_route(id, "pause"),
        Command::ResumeProduct(id) => product_route(id, "resume"),
        Command::ArchiveProduct(id) => product_route(id, "archive"),
        Command::AdjustStock(adjust) => product_route(&adjust.product, "stock-adjustments"),
        Command::Reserve(reserve) => product_route(&reserve.product, "reservations"),
        Command::Purchase(purchase) => product_route(&purchase.reserve.product, "purchases"),
        Command::Cancel(cancel) => format!("DELETE /v1/reservations/{}", cancel.reservation),
        Command::Checkout(checkout) => reservation_route(checkout.reservation, "checkout"),
        Command::Confirm(confirm) => reservation_route(confirm.reservation, "confirm"),
        Command::AbandonCheckout(abandon_checkout) => {
            reservation_route(abandon_checkout.reservation, "release")
        }
        Command::Pay(pay) => reservation_route(pay.reservation, "payment"),
        Command::Refund(refund) => format!("POST /v1/orders/{}/refunds", refund.order),
        Command::EditReservation(edit) => format!("PATCH /v1/reservations/{}", edit.reservation),
        Command::AbandonPayment(abandon) => {
            format!("DELETE /v1/reservations/{}/payment", abandon.reservation)
        }
        Command::ReturnUnits(units) => format!("POST /v1/orders/{}/returns", units.order),
        Command::SyncOrder(order) => format!("POST /v1/orders/{order}/sync"),
        // The other commands need no route. Some are internal. Some concern stock that is split across
        // shards, which the model omits. The rest are product edits that this test sends only with
        // `IdempotencyKeyChoice::Shared`.
        _ => return None,
    };
    Some(route)
}

fn payment_params(card_choice: u8, total: u64) -> PaymentParams {
    let options = match card_choice {
        2 => PaymentOptions {
            is_confirmation_token: true,
            customer: Some(parse_valid("cus-1")),
            receipt_email: Some(parse_valid("a@b.example")),
            expected_amount: Some(total),
        },
        3 => PaymentOptions { expected_amount: Some(total ^ 1), ..PaymentOptions::default() },
        _ => PaymentOptions::default(),
    };
    let method = ["visa", "mastercard"][usize::from(card_choice) % 2];
    PaymentParams { options: OmittedIfDefault(options), ..crate::fixtures::payment_params("eu", method) }
}
