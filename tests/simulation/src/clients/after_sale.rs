//! Simulated clients that run after a sale has ended. They archive the sale's products, which makes the
//! shards move the orders from memory to archive files. Meanwhile, the clients read and refund orders and
//! erase buyers' personal data.

use std::rc::Rc;

use engine::view::OrderView;
use engine::{Command, Query, RefundId};
use node::jobs::delivery::ReplayStart;
use node::replica::shard::request::ShardOp;

use super::client::SimClient;
use super::support_staff;

/// Number of orders that get half of the requests, so that requests for one order overlap.
const HOT_ORDER_COUNT: usize = 3;

/// The orders and refunds at the end of the sale.
pub(crate) struct FinishedSale {
    /// Never empty.
    pub(crate) orders: Vec<OrderView>,
    pub(crate) refunds: Vec<RefundId>,
}

impl FinishedSale {
    fn choose_order(&self, client: &SimClient) -> &OrderView {
        let count = if client.rng.percent_chance(50) { HOT_ORDER_COUNT } else { usize::MAX };
        client.rng.choose(&self.orders[..count.min(self.orders.len())])
    }
}

/// Archives every product, some of them later than others.
pub(super) async fn archive_products(client: SimClient) {
    let access_products = client.env.access_sales.iter().flat_map(|sale| &sale.products);
    let products_with_stock_lanes = client.env.lane_sales.iter().map(|sale| &sale.product);
    let cart_products = client.env.cart_sale.iter().flat_map(|sale| &sale.products);
    let others = access_products.chain(products_with_stock_lanes).chain(cart_products);
    for product in client.env.catalog.products.iter().chain(others) {
        let command = Command::ArchiveProduct(product.id.clone());
        client.submit(product.shard, command, None).await;
        if client.rng.percent_chance(30) {
            client.sleep_random_ms(0, 2_000).await;
        }
    }
}

/// Reads orders and refunds until the clients are stopped.
pub(super) async fn read_orders(client: SimClient, sale: Rc<FinishedSale>) {
    while client.may_start_work() {
        client.sleep_random_ms(10, 200).await;
        let order = sale.choose_order(&client).id;
        let (shard, query) = match client.rng.below(10) {
            0..=1 if !sale.refunds.is_empty() => {
                let refund = *client.rng.choose(&sale.refunds);
                (refund.shard(), Query::Refund(refund))
            }
            2 => (order.shard(), Query::Refunds { order, after: None, limit: u8::MAX }),
            _ => (order.shard(), Query::Order(order, None)),
        };
        client.send(shard, &ShardOp::Query(query)).await;
    }
}

/// Changes orders until the clients are stopped. A change is a refund, a return of units, or a request to
/// sync the order with the payment provider.
pub(super) async fn change_orders(client: SimClient, sale: Rc<FinishedSale>) {
    // Start above the keys that the sale used. Those keys have expired on the shards, but the simulation's
    // invariant checks would still treat a reused key as a retry.
    let mut idempotency_key = 1_000_000;
    // A changed order stays in memory for another day, so let the first orders move to the archive before
    // changing any.
    client.sleep_random_ms(1_000, 4_000).await;
    while client.may_start_work() {
        idempotency_key += 1;
        support_staff::change_order(&client, sale.choose_order(&client).id, idempotency_key).await;
        client.sleep_random_ms(100, 1_200).await;
    }
}

/// Erases buyers until the clients are stopped. After each erasure, reads the order and sometimes requests a
/// replay of past events. The order and the events must not show the erased buyer.
pub(super) async fn erase_buyers(client: SimClient, sale: Rc<FinishedSale>) {
    client.sleep_random_ms(1_000, 4_000).await;
    while client.may_start_work() {
        let order = sale.choose_order(&client);
        client.erase_buyer(&order.buyer, false).await;
        client.send(order.id.shard(), &ShardOp::Query(Query::Order(order.id, None))).await;
        if client.rng.percent_chance(15) {
            client.request_event_replay(ReplayStart::OldestRetained).await;
        }
        client.sleep_random_ms(100, 2_000).await;
    }
}
