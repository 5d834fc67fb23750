//! Tests requests that a node passes to the shard's leader only some time after it received them.

use std::time::Duration;

use engine::command::AdjustStock;
use engine::{AdjustmentId, Command, CommandResult, Query, Refusal, ScopedIdempotencyKey, SubmitError};
use node::base::peer_call::Call;
use node::replica::shard::clock::ClockReading;
use node::replica::shard::refusals::round::{DraftRefusal, RefusalRound};
use node::replica::shard::request::ShardOp;
use node::route::LeaderInfoCall;
use node::route::refusals::refuser::RefusalRoundCall;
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
    let date_us = ClockReading::now().since_boot_us;
    let router = &cluster.leader.router;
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

#[tokio::test(flavor = "local")]
async fn own_requests_wait_for_the_followers_round_trip_after_a_restock() {
    const ROUND_TRIP_US: u64 = 250_000;
    let cluster = Cluster::start().await;
    put_products(&cluster.leader, 0..1).await;
    let (product, deadline) = (put_product_command(0).product, Instant::now() + TEST_TIMEOUT);
    let run = async |op| {
        let result = cluster.leader.router.request(SHARD, op, deadline).await;
        assert!(matches!(result, Ok(CommandResult::Done { .. })), "{result:?}");
    };
    // A leader rejects requests with a key just after its election.
    wait_until("the product is sold out", async || {
        let result = cluster.leader.router.request(SHARD, adjust_stock_op(-7), deadline).await;
        matches!(result, Ok(CommandResult::Done { .. }))
    })
    .await;
    let leader = cluster.leader.config.node;
    let peers = &cluster.followers[0].peers;
    let info = LeaderInfoCall::send(peers, leader, SHARD, &(), deadline).await.unwrap();
    let refusal = Refusal::SoldOut { available: 0, may_become_available: false };
    let round = RefusalRound {
        leader_term: info.unwrap().leader_term,
        applied_index: 0,
        sender_votes_for_leader: true,
        round_trip_us: ROUND_TRIP_US,
        drafts: vec![DraftRefusal {
            product: product.clone(),
            refusal,
            extension: Default::default(),
            key_hashes: Vec::new(),
        }],
    };

    let started_at = Instant::now();
    RefusalRoundCall::send(peers, leader, SHARD, &round, deadline).await.unwrap();
    let (id, reason) = (AdjustmentId::new(SHARD, 2, 2), "delivery".parse().unwrap());
    let restock = AdjustStock { id, product: product.clone(), delta: 1, reason };
    run(ShardOp::Command(Command::AdjustStock(restock), None)).await;
    run(ShardOp::Query(Query::Product(product))).await;
    assert!(started_at.elapsed() >= Duration::from_micros(ROUND_TRIP_US));
}
