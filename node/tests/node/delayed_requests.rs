//! Tests requests that a node passes to the shard's leader only some time after it received them.

use engine::command::AdjustStock;
use engine::{AdjustmentId, Command, CommandResult, Refusal, ScopedIdempotencyKey, SubmitError};
use node::shard::clock::ClockReading;
use node::shard::request::ShardOp;
use tokio::time::Instant;

use crate::cluster::{Cluster, SHARD, TEST_TIMEOUT, put_product_command, put_products, wait_until};

fn adjust_stock_op(delta: i64) -> ShardOp {
    let (id, reason) = (AdjustmentId::new(SHARD, 1, 1), "recount".parse().unwrap());
    let command =
        Command::AdjustStock(AdjustStock { id, product: put_product_command(0).product, delta, reason });
    let scoped_key =
        ScopedIdempotencyKey { principal: "admin".into(), route: "POST /".into(), key: "key".into() };
    ShardOp::Command(command, Some(scoped_key))
}

#[tokio::test(flavor = "local")]
async fn delayed_request_is_rejected_if_its_key_was_refused_meanwhile() {
    let cluster = Cluster::start().await;
    put_products(&cluster.leader, 0..1).await;
    let (date_us, router) = (ClockReading::now().since_boot_us, cluster.leader.router());
    let deadline = Instant::now() + TEST_TIMEOUT;
    wait_until("the key is refused", async || {
        let result = router.request(SHARD, adjust_stock_op(-8), deadline).await;
        matches!(result, Ok(CommandResult::Refused(Refusal::StockCommitted { .. })))
    })
    .await;
    // Advance the shard's clock past the time of the refusal. The leader would now accept a new request with
    // the same idempotency key.
    put_products(&cluster.leader, 1..500).await;
    // The leader rejects any request that arrived before its idempotency key was refused, even one with a
    // different command. Otherwise a late duplicate could succeed after the client saw the refusal.
    let result = router.request_without_timeout(SHARD, adjust_stock_op(-1), Some(date_us), deadline).await;
    assert!(matches!(result, Err(SubmitError::Unavailable)), "{result:?}");
    cluster.stop().await;
}
