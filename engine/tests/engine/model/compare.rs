//! Compares the observable state of the engine with that of the reference model.

use std::collections::BTreeMap;

use engine::saga::PaymentTaskStep;
use engine::view::{OrderView, OrderViewExtension, ProductView, RefundStatus, RefundView, ReservationView};
use engine::{
    ApplyOutcome, CommandSuccess, Event, EventPayload, OrderId, ProductId, Query, RefundId, Refusal,
    ReservationId, Shard, ShardResponse,
};

use super::reference::ModelShard;
use super::replicas::{CheckResult, check_eq};
use crate::fixtures::{parse_valid, with_payment_amount};

/// The maximum number of the buyer's live reservations that a `LimitReached` refusal lists.
const LISTED_RESERVATIONS_MAX: usize = 20;

/// The views (query results) of all records after the previous test step, used to detect what changed.
#[derive(Default)]
pub(crate) struct PreviousViews {
    is_state_machine_v2: bool,
    is_state_machine_v7: bool,
    products: BTreeMap<ProductId, ProductView>,
    reservations: BTreeMap<ReservationId, ReservationView>,
    orders: BTreeMap<OrderId, OrderView>,
    refunds: BTreeMap<RefundId, RefundView>,
}

impl PreviousViews {
    /// Compares all views and checks that changed reservations, orders and refunds produced events.
    pub(crate) fn compare(&mut self, model: &ModelShard, shard: &Shard, events: &[Event]) -> CheckResult {
        check_eq("log time", &model.now, &shard.now())?;
        check_eq("pause", &model.is_paused, &shard.is_paused())?;
        let timeout = model.next_timeout().map(|(at, _)| at);
        let deadline =
            timeout.into_iter().chain(model.sale_window_times()).chain(model.list_deadlines()).min();
        check_eq("next deadline", &deadline, &shard.next_deadline())?;
        self.compare_products(model, shard)?;
        self.compare_reservations(model, shard, events)?;
        self.compare_orders(model, shard, events)?;
        self.compare_refunds(model, shard, events)?;
        self.is_state_machine_v2 = model.is_state_machine_v2;
        self.is_state_machine_v7 = model.is_state_machine_v7;
        compare_funnels(model, shard)?;
        compare_payment_state_and_cas_value(model, shard)
    }

    /// Stores the model's current views as the previous views. Call it after a command that changes views
    /// without emitting events.
    pub(crate) fn sync_with_model(&mut self, model: &ModelShard) {
        self.reservations.extend(model.reservations.keys().map(|&id| (id, model.reservation_view(id))));
        self.orders.extend(model.orders.keys().map(|&id| (id, model.order_view(id))));
        self.refunds.extend(model.refunds.keys().map(|&id| (id, model.refund_view(id))));
    }

    /// Compares the products and checks that every change increases the stock version.
    fn compare_products(&mut self, model: &ModelShard, shard: &Shard) -> CheckResult {
        let views = shard.products().map(|view| (view.id.clone(), view)).collect::<BTreeMap<_, _>>();
        check_eq("product ids", &model.products.keys().collect(), &views.keys().collect::<Vec<_>>())?;
        for (id, view) in &views {
            let expected = model.product_view(id);
            check_eq("product", &expected, &without_stock_version(view))?;
            let Some(before) = self.products.get(id) else { continue };
            let is_newer = view.stock.version > before.stock.version;
            let has_changed = without_stock_version(before) != expected;
            if view.stock.version < before.stock.version || (has_changed && !is_newer) {
                return Err(format!(
                    "the stock version of {id} did not increase: from {before:?} to {view:?}"
                ));
            }
        }
        self.products = views;
        Ok(())
    }

    fn compare_reservations(&mut self, model: &ModelShard, shard: &Shard, events: &[Event]) -> CheckResult {
        let views = model.reservations.keys().map(|&id| (id, model.reservation_view(id)));
        let views = views.collect::<BTreeMap<_, _>>();
        for (&id, view) in &views {
            let response = shard.query(&Query::Reservation(id, None));
            check_eq("reservation", &Ok(ShardResponse::Reservation(Box::new(view.clone()))), &response)?;
            if self.reservations.get(&id) != Some(view) {
                let mut published = events.iter().rev().filter_map(|event| match &event.payload {
                    EventPayload::Reservation(published) if published.id == id => Some(&**published),
                    _ => None,
                });
                check_eq("last reservation event", &Some(view), &published.next())?;
            }
        }
        for &purged in self.reservations.keys().filter(|id| !views.contains_key(id)) {
            let response = shard.query(&Query::Reservation(purged, None));
            check_eq("purged reservation", &Err(Refusal::NotFound), &response)?;
        }
        self.reservations = views;
        Ok(())
    }

    fn compare_orders(&mut self, model: &ModelShard, shard: &Shard, events: &[Event]) -> CheckResult {
        for &id in model.orders.keys() {
            let view = model.order_view(id);
            let response = shard.query(&Query::Order(id, Some(view.buyer.clone())));
            check_eq("order", &Ok(ShardResponse::Order(Box::new(view.clone()))), &response)?;
            // Ignore four changes that produce no order event:
            // - The product's SKU changed, and the order shows it because the order has no SKU of its own.
            // - The captured amount was corrected.
            // - `returned_units` appeared, because state machine version 2 was activated.
            // - Version 7 was activated, and has marked an order whose pending refunds were all made at the provider.
            let mut pending =
                model.refunds.values().filter(|it| it.order == id && it.status == RefundStatus::Pending);
            let are_marks_announced = self.is_state_machine_v7 || pending.any(|it| !it.is_made_at_provider);
            let before = self.orders.get(&id).map(|before| OrderView {
                extension: OrderViewExtension {
                    marks: if are_marks_announced { before.extension.marks } else { view.extension.marks },
                    ..before.extension.clone()
                },
                sku: view.sku.clone(),
                uncaptured_amount: view.uncaptured_amount,
                returned_units: if self.is_state_machine_v2 {
                    before.returned_units
                } else {
                    view.returned_units
                },
                ..before.clone()
            });
            if before.as_ref() != Some(&view) {
                let mut published = events.iter().rev().filter_map(|event| match &event.payload {
                    EventPayload::Order(published) | EventPayload::OrderCorrection(published)
                        if published.id == id =>
                    {
                        Some(&**published)
                    }
                    EventPayload::Return(published) if published.order.id == id => Some(&published.order),
                    EventPayload::Dispute(published) if published.order.id == id => Some(&published.order),
                    _ => None,
                });
                check_eq("last order event", &Some(&view), &published.next())?;
            }
            self.orders.insert(id, view);
        }
        Ok(())
    }

    fn compare_refunds(&mut self, model: &ModelShard, shard: &Shard, events: &[Event]) -> CheckResult {
        for &id in model.refunds.keys() {
            let view = model.refund_view(id);
            let response = shard.query(&Query::Refund(id));
            check_eq("refund", &Ok(ShardResponse::Refund(Box::new(view.clone()))), &response)?;
            if self.refunds.get(&id) != Some(&view) {
                let mut published = events.iter().rev().filter_map(|event| match &event.payload {
                    EventPayload::Refund(published) if published.id == id => Some(&**published),
                    _ => None,
                });
                check_eq("last refund event", &Some(&view), &published.next())?;
                self.refunds.insert(id, view);
            }
        }
        Ok(())
    }
}

fn compare_funnels(model: &ModelShard, shard: &Shard) -> CheckResult {
    model.funnels.iter().try_for_each(|(group, funnel)| {
        let Ok(ShardResponse::Report(report)) = shard.query(&Query::Report(parse_valid(group), None)) else {
            return Err(format!("{group} has no report"));
        };
        check_eq("funnel", &Some(funnel), &report.timeline.last().map(|point| &point.totals))
    })
}

/// Compares the following between the model and the engine:
/// - the orders whose payment is due to be read again from the payment provider;
/// - the amounts of the pending payment tasks, which may only read while the shard is paused;
/// - the numbers of orders that need an operator's attention;
/// - the shard's compare-and-set value;
/// - each provider account's position in the provider's event list.
fn compare_payment_state_and_cas_value(model: &ModelShard, shard: &Shard) -> CheckResult {
    let mut pending_payment_syncs = Vec::new();
    for task in shard.payment_tasks(None).flat_map(|saga| saga.tasks) {
        use PaymentTaskStep::{Poll, Recheck, Sync};
        if model.is_paused && !matches!(task.step, Poll { .. } | Recheck { .. } | Sync { .. }) {
            return Err(format!("a paused shard writes to the provider: {task:?}"));
        }
        match task.step {
            PaymentTaskStep::Sync { order, .. } => {
                pending_payment_syncs.push((order, task.pending_event.unwrap_or(0)))
            }
            PaymentTaskStep::Refund { .. } | PaymentTaskStep::Recheck { .. } => {}
            _ => {
                let reservation_and_payment = model.payment_attempt(task.reservation, task.attempt);
                let amount = reservation_and_payment
                    .map(|(record, payment)| payment.amount.unwrap_or(record.price.amount));
                check_eq("amount of a payment task", &amount, &Some(task.price.amount))?;
            }
        }
    }
    pending_payment_syncs.sort_unstable();
    check_eq("pending syncs", &model.pending_syncs(), &pending_payment_syncs)?;
    let disputed = model.orders.values().filter(|order| order.newest_open_dispute().is_some());
    let unrefunded = model.orders.keys().filter(|&&id| model.is_restocked_without_full_refund(id));
    let (expected, alarms) = ((disputed.count() as u64, unrefunded.count() as u64), shard.alarms());
    check_eq(
        "alarms for disputes and returned refunds",
        &expected,
        &(*alarms.disputed, alarms.refund_returned),
    )?;
    check_eq("register", &model.compare_and_set_value, shard.cas_register())?;
    model.payment_event_cursors.iter().try_for_each(|(account, &cursor)| {
        check_eq("provider cursor", &Some(cursor), &shard.payment_event_cursor(account))
    })
}

/// Removes from an outcome the details that the model does not predict: the stock version, and the selection
/// and order of the reservations that a `LimitReached` refusal lists.
pub(crate) fn normalize_outcome(actual: &ApplyOutcome, expected: &ApplyOutcome) -> ApplyOutcome {
    match actual {
        ApplyOutcome::Done(actual) => ApplyOutcome::Done(normalize_success(actual)),
        ApplyOutcome::Replayed(actual) => ApplyOutcome::Replayed(normalize_success(actual)),
        ApplyOutcome::Refused(Refusal::LimitReached {
            limit,
            is_group_limit,
            live_reservations,
            is_article_limit: _,
        }) => {
            let mut live_reservations = live_reservations.clone();
            live_reservations.sort_unstable();
            if let ApplyOutcome::Refused(Refusal::LimitReached { live_reservations: expected_live, .. }) =
                expected
                && live_reservations.len() == LISTED_RESERVATIONS_MAX
                && live_reservations.iter().all(|id| expected_live.contains(id))
            {
                live_reservations.clone_from(expected_live);
            }
            ApplyOutcome::Refused(Refusal::LimitReached {
                limit: *limit,
                is_group_limit: *is_group_limit,
                live_reservations,
                is_article_limit: Default::default(),
            })
        }
        ApplyOutcome::Refused(refusal) => ApplyOutcome::Refused(refusal.clone()),
    }
}

/// Removes the stock version from a response, and fills in its payment's amount if that is omitted.
pub(crate) fn normalize_response(mut response: ShardResponse) -> ShardResponse {
    match &mut response {
        ShardResponse::Product(product, _) => product.stock.version = 0,
        ShardResponse::Adjustment(adjustment) => adjustment.stock.version = 0,
        _ => {}
    }
    with_payment_amount(response)
}

fn normalize_success(success: &CommandSuccess) -> CommandSuccess {
    let mut normalized = success.clone();
    match &mut normalized {
        CommandSuccess::Product { product, .. } => product.stock.version = 0,
        CommandSuccess::Adjusted(adjustment) => adjustment.stock.version = 0,
        _ => {}
    }
    normalized
}

fn without_stock_version(product: &ProductView) -> ProductView {
    let mut product = product.clone();
    product.stock.version = 0;
    product
}
