//! Simulates a merchant's support staff. They refund orders, exchange and take back units, and ask for an order's
//! payment to be read again from the payment provider.

use engine::command::{Refund, RefundLines, RestockOptions, ReturnOptions, ReturnUnits};
use engine::exchange::ExchangeUnits;
use engine::marks::ClearableReason;
use engine::saga::PaymentTaskStep;
use engine::{Command, CommandResult, OmittedIfDefault, OrderId, Query, RefundId, ReturnId, ShardResponse};
use node::replica::shard::request::ShardOp;

use super::catalog::unit_price;
use super::client::SimClient;
use super::operator_changes;
use super::shop_operator::operator_idempotency_key;

/// Changes random recent orders until the simulation stops its clients.
pub(super) async fn run(client: SimClient) {
    let mut change_number = 0;
    while client.may_start_work() {
        client.sleep_random_ms(100, 1_200).await;
        let Some((order, _)) = client.choose_recent(&client.env.known_orders.borrow()) else { continue };
        change_number += 1;
        change_order(&client, order, change_number).await;
    }
}

/// Answers the alarms for refunds whose outcome is unknown, until the run ends. It sometimes abandons a refund that
/// the provider is about to make.
pub(super) async fn abandon_unknown_refunds(client: SimClient) {
    loop {
        client.sleep_random_ms(1_000, 8_000).await;
        for (order, refund) in unknown_refunds(&client) {
            client.submit(order.shard(), Command::AbandonRefund(order, refund), None).await;
        }
    }
}

fn unknown_refunds(client: &SimClient) -> Vec<(OrderId, RefundId)> {
    let mut refunds = Vec::new();
    for (_, reference) in client.env.checker.borrow().reference_shards() {
        for task in reference.state().payment_tasks(None).flat_map(|saga| saga.tasks) {
            if let PaymentTaskStep::FindRefund { refund, .. } = task.step
                && let Ok(ShardResponse::Refund(view)) = reference.state().query(&Query::Refund(refund))
            {
                refunds.push((view.order, refund));
            }
        }
    }
    refunds
}

/// Sends each kind of change to `order` with some probability. The return and the refund use `change_number` as their
/// idempotency key.
pub(super) async fn change_order(client: &SimClient, order: OrderId, change_number: u64) {
    if !change_number.is_multiple_of(3) {
        exchange_unit(client, order, change_number).await;
    }
    if client.rng.percent_chance(35) {
        return_units(client, order, change_number).await;
    }
    if client.rng.percent_chance(70) {
        refund(client, order, change_number).await;
    }
    if client.rng.percent_chance(10) {
        client.submit(order.shard(), Command::SyncOrder(order), None).await;
    }
    if client.rng.percent_chance(15) {
        client.submit(order.shard(), Command::RequestWithdrawal(order, None), None).await;
    }
    if client.rng.percent_chance(15) {
        operator_changes::correct_order(client, order).await;
        let note = format!("change {change_number}").parse().ok();
        client.submit(order.shard(), Command::SetOrderNote(order, note), None).await;
    }
    if client.rng.percent_chance(10) {
        client.submit(order.shard(), Command::ResendConfirmation(order), None).await;
    }
    if change_number.is_multiple_of(3) {
        let reason = if change_number.is_multiple_of(2) {
            ClearableReason::RefundFailed
        } else {
            ClearableReason::FraudWarning
        };
        client.submit(order.shard(), Command::ClearOrder(order, reason), None).await;
    }
}

/// Refunds a unit of one line, a random amount or all that has not been refunded yet.
async fn refund(client: &SimClient, order: OrderId, change_number: u64) {
    let amount = client.rng.percent_chance(50).then(|| client.rng.in_range(1..=unit_price().amount));
    let restock = client.rng.percent_chance(if amount.is_some() { 10 } else { 70 });
    let lines =
        OmittedIfDefault(if client.rng.percent_chance(30) { choose_line(client, order).await } else { None });
    let expects_amount = amount.is_some() && change_number.is_multiple_of(4);
    let amount = if expects_amount { Some(unit_price().amount) } else { amount };
    let is_exact = lines.is_some() && change_number.is_multiple_of(2);
    let extension = RestockOptions {
        exact_units: Vec::from_iter(is_exact.then_some(u32::from(restock))),
        ignores_write_offs: restock && !is_exact && change_number.is_multiple_of(5),
        is_amount_expected: expects_amount,
    };
    submit(client, order, "refunds", change_number, || {
        let id = RefundId::new(order.shard(), client.unix_millis(), client.rng.next_u64());
        Command::Refund(Refund {
            id,
            order,
            amount,
            restock,
            lines: lines.clone(),
            extension: extension.clone(),
        })
    })
    .await;
}

async fn choose_line(client: &SimClient, order: OrderId) -> Option<Box<RefundLines>> {
    let result = client.send_with_retry(order.shard(), || ShardOp::Query(Query::Order(order, None))).await?;
    let CommandResult::Done { response: ShardResponse::Order(order), .. } = result else { return None };
    let units = vec![(client.rng.choose(&order.lines()).product.clone(), 1)];
    Some(Box::new(RefundLines { units, amount_step: 1 }))
}

async fn return_units(client: &SimClient, order: OrderId, change_number: u64) {
    let quantity = *client.rng.choose(&[1, 1, 2]);
    // Only the order's id is known here, so the line is a guess.
    let sale = client.env.cart_sale.as_ref().filter(|_| client.rng.percent_chance(60));
    let product = OmittedIfDefault(sale.map(|sale| client.rng.choose(&sale.products).id.clone()));
    let extension = ReturnOptions { restocks_all: change_number.is_multiple_of(7) };
    submit(client, order, "returns", change_number, || {
        let id = ReturnId::new(order.shard(), client.unix_millis(), client.rng.next_u64());
        Command::ReturnUnits(ReturnUnits { id, order, quantity, product: product.clone(), extension })
    })
    .await;
}

/// Only the sale with carts has several products that a buyer may swap.
async fn exchange_unit(client: &SimClient, order: OrderId, change_number: u64) {
    let Some(sale) = client.env.cart_sale.as_ref().filter(|sale| sale.products[0].shard == order.shard())
    else {
        return;
    };
    let from = choose_line(client, order).await.map(|mut line| line.units.remove(0).0);
    let to = client.rng.choose(&sale.products).id.clone();
    let exchange = ExchangeUnits { order, from, to, quantity: 1, restock: client.rng.percent_chance(50) };
    submit(client, order, "exchanges", change_number, || Command::ExchangeUnits(Box::new(exchange.clone())))
        .await;
}

/// Sends a command with an idempotency key. Sometimes sends it again after a delay, during which the order
/// may change.
async fn submit(
    client: &SimClient,
    order: OrderId,
    path_suffix: &str,
    change_number: u64,
    make_command: impl Fn() -> Command,
) {
    let scoped_key =
        operator_idempotency_key(format!("POST /v1/orders/{order}/{path_suffix}"), change_number.to_string());
    let make_op = || ShardOp::Command(make_command(), Some(scoped_key.clone()));
    client.send_with_retry(order.shard(), make_op).await;
    if client.rng.percent_chance(25) {
        client.sleep_random_ms(0, 800).await;
        client.send_with_retry(order.shard(), make_op).await;
    }
}
