//! Simulated buyers and operators of a product whose stock is split into lanes, each on a different shard.
//! They call the nodes in the same way as the HTTP gateway does.
//!
//! Each buyer always reserves from the same lane, its home lane. Operators edit the product in lane 0. A
//! background task on the leader of lane 0's shard, the coordinator, copies edits to the other lanes and
//! moves units between lanes.

use std::cell::Cell;
use std::rc::Rc;

use engine::command::{AdjustStock, SaveProduct};
use engine::lanes::{home_lane, lane_shard};
use engine::{AdjustmentId, BuyerId, Command, CommandResult, ProductDetails, Query, Refusal};
use node::replica::shard::request::ShardOp;

use super::buyer::Buyer;
use super::catalog::{SimProduct, random_product};
use super::client::SimClient;
use super::shop_operator::operator_idempotency_key;
use crate::rng::SimRng;

pub(super) const BUYERS_PER_PRODUCT: u64 = 8;
/// Maximum attempts to reduce a product's stock, as in the HTTP gateway. Each attempt moves the surplus units
/// to lane 0 and then removes them. It fails if buyers reserve those units between the two steps.
const STOCK_REDUCTION_ATTEMPTS_MAX: u32 = 8;
/// The most units that [`check_last_units_can_be_reserved`] reserves. Every product's per-buyer limit allows
/// this many.
const REMAINDER_UNITS_MAX: u32 = 2;

pub(crate) struct LaneSale {
    /// The product, with `shard` set to the shard of lane 0.
    pub(super) product: SimProduct,
    /// Whether lane 0 exists. The other lanes may not exist yet.
    is_created: Cell<bool>,
}

impl LaneSale {
    /// Generates a product that sells out, and sometimes a second product with more stock. `shard_count` must
    /// be at least two.
    pub(crate) fn random(rng: &SimRng, shard_count: u16, has_payment_provider: bool) -> Vec<Rc<LaneSale>> {
        let stocks = [1..=8, 10..=60].into_iter().take(if rng.percent_chance(40) { 2 } else { 1 });
        let sales = stocks.enumerate().map(|(number, stock)| {
            // Most of these products avoid the payment provider, because its payments keep units reserved for
            // a long time.
            let uses_payment_provider = has_payment_provider && rng.percent_chance(50);
            let mut product =
                random_product(&format!("split{number}.a"), rng, shard_count, uses_payment_provider);
            let terms = &mut product.put_command.terms;
            (terms.stock, terms.lane_count) =
                (rng.in_range(stock), *rng.choose(&Vec::from_iter(2..=shard_count)));
            Rc::new(LaneSale { product, is_created: Cell::new(false) })
        });
        sales.collect()
    }

    /// Returns a buyer, and a copy of the product whose `shard` is the shard of that buyer's home lane.
    fn buyer_with_home_lane(&self, client: SimClient, name: &str) -> (Buyer, SimProduct) {
        let SimProduct { id: product, put_command, .. } = &self.product;
        let id: BuyerId = format!("{}-{name}", product.group()).parse().expect("valid buyer id");
        let shard = lane_shard(
            product,
            home_lane(product, &id, put_command.terms.lane_count),
            client.env.shard_count,
        );
        (Buyer { id, client }, SimProduct { id: product.clone(), shard, put_command: put_command.clone() })
    }
}

/// Runs a buyer until the clients are stopped.
pub(super) async fn run_buyer(client: SimClient, sale: Rc<LaneSale>, number: u64) {
    let (buyer, home_product) = sale.buyer_with_home_lane(client, &number.to_string());
    let (client, mut purchase_count) = (&buyer.client, 0);
    while client.may_start_work() {
        if !sale.is_created.get() {
            client.sleep_random_ms(10, 200).await;
            continue;
        }
        if client.rng.percent_chance(10) {
            client.send(home_product.shard, &ShardOp::Query(Query::Product(home_product.id.clone()))).await;
        }
        purchase_count += 1;
        buyer.buy(&home_product, purchase_count).await;
        client.sleep_random_ms(50, 900).await;
        // Synchronize with the other buyers, so that several lanes compete for the same units.
        if client.rng.percent_chance(30) {
            client.wait_for_next_second().await;
        }
    }
}

/// Creates the product, then restocks, reduces, edits and pauses it until the clients are stopped.
pub(super) async fn run_operator(client: SimClient, sale: Rc<LaneSale>) {
    let (product, rng, mut request_number) = (&sale.product, &client.rng, 0);
    // Retry, because the cluster refuses products with lanes while a rolling upgrade is in progress.
    while client.may_start_work() && !sale.is_created.get() {
        request_number += 1;
        sale.is_created.set(save_product(&client, product, request_number, false).await);
        // The gateway would now call `LaneClient::sync_terms` to create the other lanes. Skip that call to
        // simulate a crash, so that the coordinator has to create them.
        client.sleep_random_ms(200, 600).await;
    }
    while client.may_start_work() {
        request_number += 2;
        match rng.below(6) {
            0..=2 => adjust_stock(&client, product, *rng.choose(&[1, 2, 3, 5]), request_number).await,
            3 => adjust_stock(&client, product, *rng.choose(&[-1, -2, -3]), request_number).await,
            choice => {
                if choice == 4 {
                    edit_and_sync_product(&client, product, request_number, true).await;
                }
                // Retry until the product is unpaused, however long its shard is down.
                while !edit_and_sync_product(&client, product, request_number + 1, false).await {}
            }
        }
        client.sleep_random_ms(300, 2_000).await;
    }
}

/// Checks that no unit of an idle product is stranded in a lane. The operator removes all but a few units,
/// and one buyer must be able to reserve the rest, whichever lanes they are in.
pub(super) async fn check_last_units_can_be_reserved(client: SimClient, sale: Rc<LaneSale>) {
    let (env, product) = (Rc::clone(&client.env), &sale.product);
    let available = || env.checker.borrow().stock_lane_check.available_units(&product.id);
    let Some(available_before) = available() else { return };
    let quantity =
        u32::try_from(available_before).map_or(REMAINDER_UNITS_MAX, |units| units.min(REMAINDER_UNITS_MAX));
    let surplus = i64::try_from(available_before - u64::from(quantity)).expect("the stock fits in i64");
    if surplus > 0 {
        adjust_stock(&client, product, -surplus, 0).await;
    }
    let name = format!("last{}", client.rng.below(100));
    let (buyer, home_product) = sale.buyer_with_home_lane(client, &name);
    let hold = if quantity > 0 { buyer.reserve_exactly(&home_product, quantity).await } else { None };
    if let Some(stranded) = available().filter(|&units| units > 0) {
        let violation = format!(
            "lanes (I20): {stranded} of the last {available_before} units of {} are stranded",
            product.id
        );
        env.checker.borrow_mut().report_violation(violation);
    }
    if let Some(hold) = hold {
        env.timeline.increment("lanes: last units reserved");
        buyer.cancel(&home_product, hold).await;
    }
}

/// Creates or edits the product in lane 0, and returns whether that succeeded.
async fn save_product(
    client: &SimClient,
    product: &SimProduct,
    request_number: u64,
    is_paused: bool,
) -> bool {
    let details = ProductDetails {
        sku: format!("SKU {request_number}").parse().ok(),
        buyer_can_edit: true,
        ..ProductDetails::default()
    };
    let save = SaveProduct {
        put: product.put_command.clone(),
        details,
        inherited: Default::default(),
        paused: Some(is_paused),
    };
    let scoped_key =
        operator_idempotency_key(format!("PUT /v1/products/{}", product.id), request_number.to_string());
    let result = client.submit(product.shard, Command::SaveProduct(Box::new(save)), Some(scoped_key)).await;
    matches!(result, Some(CommandResult::Done { .. }))
}

/// Edits the product, and checks that every lane has the edit once `sync_lanes` has succeeded. Returns
/// whether lane 0 accepted the edit.
async fn edit_and_sync_product(
    client: &SimClient,
    product: &SimProduct,
    request_number: u64,
    is_paused: bool,
) -> bool {
    let is_saved = save_product(client, product, request_number, is_paused).await;
    // Sometimes skip `sync_lanes`, as if the node had crashed. The coordinator must then copy the edit by
    // itself.
    if !is_saved || client.rng.percent_chance(30) {
        return is_saved;
    }
    let id = product.id.clone();
    let synced = client.call_random_node(move |node, deadline| async move {
        node.lane_client.sync_terms(&id, deadline).await.ok()
    });
    if synced.await.is_some() {
        client.env.timeline.increment("lanes: edits synced");
        let mut checker = client.env.checker.borrow_mut();
        let violation = checker.stock_lane_check.check_terms(&product.id);
        checker.report_violations(violation);
    }
    true
}

/// Adds `delta` units to lane 0. If `delta` is negative, moves that many units to lane 0 and removes them.
async fn adjust_stock(client: &SimClient, product: &SimProduct, delta: i64, request_number: u64) {
    let make_op = || {
        let id = AdjustmentId::new(product.shard, client.unix_millis(), client.rng.next_u64());
        let reason = "counted again".parse().expect("valid reason");
        let command = AdjustStock { id, product: product.id.clone(), delta, reason };
        let scoped_key = operator_idempotency_key(
            format!("POST /v1/products/{}/stock", product.id),
            request_number.to_string(),
        );
        ShardOp::Command(Command::AdjustStock(command), Some(scoped_key))
    };
    for _ in 0..STOCK_REDUCTION_ATTEMPTS_MAX {
        let (id, removed) = (product.id.clone(), delta.min(0).unsigned_abs());
        if removed > 0 {
            client
                .call_random_node(move |node, deadline| async move {
                    node.stock_lanes.gather_units(&id, removed, deadline).await.ok()
                })
                .await;
        }
        let result = client.send_with_retry(product.shard, make_op).await;
        let has_enough_units =
            client.env.checker.borrow().stock_lane_check.available_units(&product.id) >= Some(removed);
        if !has_enough_units
            || !matches!(result, Some(CommandResult::Refused(Refusal::StockCommitted { .. })))
        {
            return;
        }
    }
}
