//! A simulated shop operator. It creates the products, then periodically adjusts stock, edits the products
//! and requests event replays. After a restore, it resumes the shards.

use engine::command::{
    AdjustStock, ChangeGroup, ChangeStatus, ChangeStock, GroupChange, RecountOptions, SaveProduct,
    StatusChange, StockChange,
};
use engine::{
    AdjustmentId, Command, CommandResult, ProductDetails, Query, ScopedIdempotencyKey, ShardId,
    ShardResponse, UnixMillis,
};
use node::jobs::delivery::ReplayStart;
use node::replica::shard::request::ShardOp;

use super::catalog::SimProduct;
use super::client::SimClient;

/// Runs the operator until the clients are stopped.
pub(super) async fn run(client: SimClient) {
    let env = &client.env;
    for product in &env.catalog.products {
        client.submit(product.shard, Command::PutProduct(Box::new(product.put_command.clone())), None).await;
    }
    env.catalog.is_created.set(true);
    let (product, details) =
        (&env.catalog.products[0], ProductDetails { buyer_can_edit: true, ..ProductDetails::default() });
    let save = SaveProduct {
        put: product.put_command.clone(),
        details,
        inherited: Default::default(),
        paused: None,
    };
    client.submit(product.shard, Command::SaveProduct(Box::new(save)), None).await;
    let mut round = 0;
    while client.may_start_work() {
        client.sleep_random_ms(500, 4_000).await;
        if client.may_start_work() {
            round += 1;
            adjust_stock(&client, client.rng.choose(&env.catalog.products), round).await;
            edit_catalog(&client, round).await;
        }
    }
}

/// Resumes `shard` after a review of a few seconds. The command needs state machine version 3, so in a rolling
/// upgrade this finishes only once the shard has activated that version.
pub(super) async fn resume_shard(client: SimClient, shard: ShardId) {
    client.sleep_random_ms(0, 6_000).await;
    while !matches!(client.submit(shard, Command::ResumeShard, None).await, Some(CommandResult::Done { .. }))
    {
        client.sleep_random_ms(200, 600).await;
    }
}

/// Occasionally asks the cluster to deliver past events again, until the clients are stopped.
pub(super) async fn replay_events(client: SimClient) {
    while client.may_start_work() {
        client.sleep_random_ms(200, 1_000).await;
        if client.may_start_work() && client.rng.percent_chance(5) {
            let time = UnixMillis(client.unix_millis() - client.rng.below(10_000));
            client
                .request_event_replay(
                    *client.rng.choose(&[ReplayStart::OldestRetained, ReplayStart::Time(time)]),
                )
                .await;
        }
    }
}

/// Reads a random product, then edits its stock, pause state or details. A shard accepts these edits only
/// from state machine version 2 on.
async fn edit_catalog(client: &SimClient, round: u64) {
    let (rng, sim_product) = (&client.rng, client.rng.choose(&client.env.catalog.products));
    let product_id = || sim_product.id.clone();
    let read_result =
        client.send_with_retry(sim_product.shard, || ShardOp::Query(Query::Product(product_id()))).await;
    let Some(CommandResult::Done { response: ShardResponse::Product(view, _), .. }) = read_result else {
        return;
    };
    let pause_group = |paused| {
        let change = GroupChange { paused: Some(paused), ..GroupChange::default() };
        Command::ChangeGroup(ChangeGroup {
            extension: Default::default(),
            group: sim_product.id.group().parse().expect("valid group"),
            change,
        })
    };
    // Random counts rarely leave a held unit missing, so some aim for that.
    let loses_held_units = view.stock.held > 1 && rng.percent_chance(20);
    let change_stock = |change| {
        let (reason, expected_sold) = ("sync".parse().expect("valid reason"), Some(view.stock.sold));
        let id = AdjustmentId::default();
        Command::ChangeStock(Box::new(ChangeStock {
            id,
            product: product_id(),
            change,
            reason,
            extension: RecountOptions {
                allows_shortfall: loses_held_units || rng.percent_chance(50),
                deducts_sales: rng.percent_chance(30),
                protects_payments: loses_held_units || rng.percent_chance(40),
            },
            expected_sold,
            if_revision: None,
        }))
    };
    let commands = match rng.below(5) {
        _ if loses_held_units => vec![change_stock(StockChange::OnHand(view.stock.held / 2))],
        0 => vec![change_stock(StockChange::Total(view.stock.total + rng.below(3)))],
        1 => vec![change_stock(StockChange::OnHand(rng.choose(&[0, view.stock.available]) + rng.below(3)))],
        2 => vec![pause_group(true), pause_group(false)],
        3 => {
            let pause = ChangeStatus {
                product: product_id(),
                change: StatusChange::Pause,
                if_revision: view.revision,
            };
            vec![Command::ChangeStatus(pause), Command::ResumeProduct(product_id())]
        }
        _ => {
            let details = ProductDetails {
                sku: format!("SKU {round}").parse().ok(),
                buyer_can_edit: rng.percent_chance(70),
                ..ProductDetails::default()
            };
            vec![Command::SaveProduct(Box::new(SaveProduct {
                put: sim_product.put_command.clone(),
                details,
                inherited: Default::default(),
                paused: Some(false),
            }))]
        }
    };
    for (step, command) in commands.into_iter().enumerate() {
        let scoped_key = operator_idempotency_key("catalog".to_owned(), format!("{round}-{step}"));
        let make_op = || {
            let mut command = command.clone();
            // Use a new adjustment id for each retry, as the real HTTP gateway does.
            if let Command::ChangeStock(change) = &mut command {
                change.id = AdjustmentId::new(sim_product.shard, client.unix_millis(), rng.next_u64());
            }
            ShardOp::Command(command, Some(scoped_key.clone()))
        };
        client.send_with_retry(sim_product.shard, make_op).await;
    }
}

pub(super) async fn adjust_stock(client: &SimClient, product: &SimProduct, adjustment_number: u64) {
    let units = i64::try_from(client.rng.in_range(1..=4)).expect("the unit count fits in i64");
    let delta = if client.rng.percent_chance(60) { units } else { -units };
    let make_op = || {
        let id = AdjustmentId::new(product.shard, client.unix_millis(), client.rng.next_u64());
        let reason = "counted again".parse().expect("valid reason");
        let command = AdjustStock { id, product: product.id.clone(), delta, reason };
        let scoped_key = operator_idempotency_key(
            format!("POST /v1/products/{}/stock", product.id),
            format!("adjust-{adjustment_number}"),
        );
        ShardOp::Command(Command::AdjustStock(command), Some(scoped_key))
    };
    client.send_with_retry(product.shard, make_op).await;
}

pub(super) fn operator_idempotency_key(route: String, key: String) -> ScopedIdempotencyKey {
    ScopedIdempotencyKey { principal: "operator".to_owned(), route, key }
}
