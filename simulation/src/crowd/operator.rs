//! An operator that creates the products, then periodically adjusts stock, issues refunds and edits the
//! catalog.

use engine::command::{
    AdjustStock, ChangeGroup, ChangeStatus, ChangeStock, GroupChange, Refund, SaveProduct, StatusChange,
    StockChange,
};
use engine::{AdjustmentId, Answer, Command, Details, Query, RefundId, Scope, Settled};
use raft::shard::request::Ask;

use super::asker::Asker;
use super::shelf::price;

/// Runs the operator until the clients are stopped.
pub(super) async fn work(asker: Asker) {
    let town = std::rc::Rc::clone(&asker.town);
    for product in &town.shelf.products {
        let put = || Ask::Command(Command::PutProduct(Box::new(product.put.clone())), None);
        asker.settle(product.shard, put).await;
    }
    town.shelf.stocked.set(true);
    let mut changes = 0;
    while asker.is_open() {
        asker.pause(500, 4_000).await;
        if asker.is_open() {
            changes += 1;
            adjust(&asker, changes).await;
            refund(&asker, changes).await;
            edit_catalog(&asker, changes).await;
        }
    }
}

/// Reads a product, then changes it with one of the commands added in rules version 2.
async fn edit_catalog(asker: &Asker, number: u64) {
    let (chance, target) = (&asker.chance, asker.chance.pick(&asker.town.shelf.products));
    let product = || target.id.clone();
    let read = asker.settle(target.shard, || Ask::Query(Query::Product(product()))).await;
    let Some(Settled::Done { answer: Answer::Product(view, _), .. }) = read else { return };
    let group = |paused| {
        let change = GroupChange { paused: Some(paused), ..GroupChange::default() };
        Command::ChangeGroup(ChangeGroup { group: target.id.group().parse().expect("valid group"), change })
    };
    let stock = |change| {
        let (reason, expected_sold) = ("sync".parse().expect("valid reason"), Some(view.stock.sold));
        let id = AdjustmentId::default();
        Command::ChangeStock(Box::new(ChangeStock {
            id,
            product: product(),
            change,
            reason,
            expected_sold,
            if_revision: None,
        }))
    };
    let commands = match chance.below(5) {
        0 => vec![stock(StockChange::Total(view.stock.total + chance.below(3)))],
        1 => vec![stock(StockChange::OnHand(view.stock.available + chance.below(3)))],
        2 => vec![group(true), group(false)],
        3 => {
            let pause =
                ChangeStatus { product: product(), change: StatusChange::Pause, if_revision: view.revision };
            vec![Command::ChangeStatus(pause), Command::ResumeProduct(product())]
        }
        _ => {
            let details = Details { sku: format!("SKU {number}").parse().ok(), ..Details::default() };
            vec![Command::SaveProduct(Box::new(SaveProduct {
                put: target.put.clone(),
                details,
                paused: Some(false),
            }))]
        }
    };
    for (step, command) in commands.into_iter().enumerate() {
        let scope = Scope {
            principal: "operator".to_owned(),
            route: "catalog".to_owned(),
            key: format!("{number}-{step}"),
        };
        let send = || {
            let mut command = command.clone();
            // The gateway generates a new id for each retry.
            if let Command::ChangeStock(change) = &mut command {
                change.id = AdjustmentId::new(target.shard, asker.millis(), chance.next());
            }
            Ask::Command(command, Some(scope.clone()))
        };
        asker.settle(target.shard, send).await;
    }
}

/// Refunds a random paid order, fully or in part.
async fn refund(asker: &Asker, number: u64) {
    let mut orders = asker.town.orders.borrow().clone();
    if orders.is_empty() {
        return;
    }
    let order = orders.swap_remove(
        usize::try_from(asker.chance.below(orders.len() as u64)).expect("an index fits in usize"),
    );
    let amount = asker.chance.percent(60).then(|| asker.chance.within(1..=price().amount));
    let restock = asker.chance.percent(40);
    let scope = Scope {
        principal: "operator".to_owned(),
        route: format!("POST /v1/orders/{order}/refunds"),
        key: format!("refund-{number}"),
    };
    let refund = || {
        let id = RefundId::new(order.shard(), asker.millis(), asker.chance.next());
        let refund = Refund { id, order, amount, restock };
        Ask::Command(Command::Refund(refund), Some(scope.clone()))
    };
    asker.settle(order.shard(), refund).await;
}

async fn adjust(asker: &Asker, number: u64) {
    let product = asker.chance.pick(&asker.town.shelf.products);
    let units = i64::try_from(asker.chance.within(1..=4)).expect("the unit count fits in i64");
    let delta = if asker.chance.percent(60) { units } else { -units };
    let adjust = || {
        let id = AdjustmentId::new(product.shard, asker.millis(), asker.chance.next());
        let reason = "counted again".parse().expect("valid reason");
        let command = AdjustStock { id, product: product.id.clone(), delta, reason };
        let scope = Scope {
            principal: "operator".to_owned(),
            route: format!("POST /v1/products/{}/stock", product.id),
            key: format!("adjust-{number}"),
        };
        Ask::Command(Command::AdjustStock(command), Some(scope))
    };
    asker.settle(product.shard, adjust).await;
}
