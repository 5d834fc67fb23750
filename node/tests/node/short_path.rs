//! Tests which attempts a node refuses without giving them ids.

use std::cell::RefCell;
use std::time::Duration;

use engine::access::{AccessCommand, AccessMode, AccessModeKind, QueueSettings};
use engine::command::{Cancel, Reserve};
use engine::view::Grant;
use engine::{
    AttemptKey, Command, CommandResult, DurationMillis, GroupId, KeyedAttempt, OrderId, Refusal,
    ReservationId, ShardId, ShardResponse, SubmitError, UnverifiedResult,
};
use node::replica::shard::request::ShardOp;
use node::route::AttemptOptions;
use tokio::time::Instant;

use crate::cluster::{
    Cluster, SHARD, TEST_TIMEOUT, put_product_command, put_products, shard_stats, wait_until,
};

const SOLD_OUT: Result<CommandResult, SubmitError> =
    Ok(CommandResult::Refused(Refusal::SoldOut { available: 0, may_become_available: true }));

thread_local! {
    static BUYERS_ON_FULL_PATH: RefCell<Vec<u64>> = const { RefCell::new(Vec::new()) };
}

fn assign_ids(shard: ShardId, attempts: &mut [KeyedAttempt]) {
    for attempt in attempts {
        let buyer = attempt.command.reservation_attempt().unwrap().reserve.buyer.parse().unwrap();
        attempt.set_ids(ReservationId::new(shard, 1, buyer), OrderId::new(shard, 1, buyer));
        BUYERS_ON_FULL_PATH.with_borrow_mut(|buyers| buyers.push(buyer));
    }
}

fn options(timeout: Duration) -> AttemptOptions {
    AttemptOptions {
        shard: SHARD,
        date_us: None,
        read_at_us: None,
        deadline: Instant::now() + timeout,
        is_minimal: false,
        assign_ids,
    }
}

fn attempt(product: usize, buyer: u64) -> KeyedAttempt {
    let reserve = Reserve {
        reservation: ReservationId::default(),
        order: OrderId::default(),
        product: put_product_command(product).product,
        buyer: buyer.to_string().parse().unwrap(),
        quantity: 1,
        metadata: Default::default(),
        reference: None,
        extras: Default::default(),
        order_immediately: false,
    };
    KeyedAttempt { command: Command::Reserve(reserve), key: AttemptKey("k".into()) }
}

/// The buyers 0 to 6 hold all of product 0, and buyer 7 holds one unit of product 1.
async fn cluster_with_winners() -> Cluster {
    let cluster = Cluster::start().await;
    put_products(&cluster.leader, 0..2).await;
    // A leader rejects requests with a key just after its election.
    wait_until("the buyers have their holds", async || {
        let attempts = (0..8).map(|buyer| attempt(usize::from(buyer == 7), buyer)).collect();
        cluster.leader.router.attempt_all(attempts, options(TEST_TIMEOUT)).await.iter().all(Result::is_ok)
    })
    .await;
    cluster
}

#[tokio::test(flavor = "local")]
async fn only_winners_and_open_products_take_the_full_path() {
    let cluster = cluster_with_winners().await;
    let attempts = [attempt(0, 10), attempt(1, 7), attempt(0, 11), attempt(0, 3), attempt(0, 12)];
    for node in cluster.nodes() {
        // A follower must first learn the leader's secret, and catch up.
        wait_until("the node refuses on the short path", async || {
            BUYERS_ON_FULL_PATH.take();
            let results = node.router.attempt_all(attempts.to_vec(), options(TEST_TIMEOUT)).await;
            assert_eq!([&results[0], &results[2], &results[4]], [&SOLD_OUT; 3]);
            for result in [&results[1], &results[3]] {
                assert!(matches!(result, Ok(CommandResult::Done { replayed: true, .. })), "{result:?}");
            }
            BUYERS_ON_FULL_PATH.take() == [7, 3]
        })
        .await;
    }
    wait_until("the leader refuses a single attempt on the short path", async || {
        assert_eq!(cluster.leader.router.attempt(attempt(0, 13), options(TEST_TIMEOUT)).await, SOLD_OUT);
        BUYERS_ON_FULL_PATH.take().is_empty()
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn behind_a_queue_admitted_buyers_skip_the_short_path() {
    let cluster = cluster_with_winners().await;
    let group: GroupId = put_product_command(1).product.group().parse().unwrap();
    let mode = AccessMode::Queue(QueueSettings {
        max_active: 1,
        admit_per_minute: None,
        admission_duration: DurationMillis::from_secs(600),
        opens_at: None,
        max_waiting: 10,
        paused: false,
        message: None,
    });
    for command in [
        AccessCommand::SetMode { group: group.clone(), mode, force: true },
        AccessCommand::Admit { group, buyers: vec!["20".parse().unwrap()], expires_at: None },
    ] {
        let op = ShardOp::Command(Command::Access(Box::new(command)), None);
        wait_until("the shard accepts the command", async || {
            let result =
                cluster.leader.router.request(SHARD, op.clone(), Instant::now() + TEST_TIMEOUT).await;
            matches!(result, Ok(CommandResult::Done { .. }))
        })
        .await;
    }

    let not_admitted = Ok(CommandResult::Refused(Refusal::NotAdmitted(AccessModeKind::Queue)));
    let attempts = [7, 20, 10, 11, 12].map(|buyer| attempt(1, buyer));
    for node in cluster.nodes() {
        wait_until("the node refuses on the short path", async || {
            BUYERS_ON_FULL_PATH.take();
            let results = node.router.attempt_all(attempts.to_vec(), options(TEST_TIMEOUT)).await;
            assert!(matches!(results[0], Ok(CommandResult::Done { replayed: true, .. })), "{results:?}");
            assert!(matches!(results[1], Ok(CommandResult::Done { .. })), "{results:?}");
            assert!(results[2..].iter().all(|result| *result == not_admitted), "{results:?}");
            // The earlier winner is not admitted, and so comes by way of the short path.
            BUYERS_ON_FULL_PATH.take() == [20, 7]
        })
        .await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn leader_without_a_quorum_refuses_nothing() {
    let mut cluster = cluster_with_winners().await;
    for follower in std::mem::take(&mut cluster.followers) {
        follower.stop().await;
    }
    let result = cluster.leader.router.attempt(attempt(0, 10), options(Duration::from_millis(200))).await;
    assert_eq!(result, Err(SubmitError::Unavailable));

    let deadline = Instant::now() + Duration::from_millis(200);
    let unverified = cluster.leader.router.refuse_unverified(SHARD, attempt(0, 11), deadline);
    let result = tokio::time::timeout(Duration::from_secs(1), unverified).await;
    assert!(matches!(result, Ok(UnverifiedResult::Undecided) | Err(_)), "{result:?}");
}

#[tokio::test(flavor = "local")]
async fn unverified_attempt_is_refused_alone_and_its_key_is_fenced() {
    let cluster = cluster_with_winners().await;
    let sent_us = platform::micros_since_boot();
    wait_until("log time has moved on", async || platform::micros_since_boot() > sent_us + 20_000).await;

    for (buyer, node) in (10..).zip(cluster.nodes()) {
        let refuse = |attempt| node.router.refuse_unverified(SHARD, attempt, Instant::now() + TEST_TIMEOUT);
        wait_until("the node refuses", async || {
            matches!(refuse(attempt(0, buyer)).await, UnverifiedResult::Refused(Refusal::SoldOut { .. }))
        })
        .await;
        assert_eq!(
            refuse(attempt(0, 3)).await,
            UnverifiedResult::NotRefused,
            "a winner's retry is not refused"
        );
        assert_eq!(refuse(attempt(1, buyer)).await, UnverifiedResult::NotRefused, "the product has units");
    }

    let cancel = Cancel { reservation: ReservationId::new(SHARD, 1, 0), buyer: None };
    let op = ShardOp::Command(Command::Cancel(cancel), None);
    let cancelled = cluster.leader.router.request(SHARD, op, Instant::now() + TEST_TIMEOUT).await;
    assert!(matches!(cancelled, Ok(CommandResult::Done { .. })), "{cancelled:?}");
    for buyer in 10..13 {
        let delayed = cluster
            .leader
            .router
            .attempt(attempt(0, buyer), AttemptOptions { date_us: Some(sent_us), ..options(TEST_TIMEOUT) });
        assert_eq!(delayed.await, Err(SubmitError::Unavailable), "buyer {buyer}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn minimal_result_agrees_with_the_view_of_a_retry() {
    let cluster = cluster_with_winners().await;
    wait_until("all nodes have the newest rules", async || {
        cluster
            .nodes()
            .all(|node| shard_stats(node).active_state_machine_version() == engine::MAX_STATE_MACHINE_VERSION)
    })
    .await;
    for (buyer, node) in (20..).zip(cluster.nodes()) {
        let send = async |buyer, is_minimal| {
            let options = AttemptOptions { is_minimal, ..options(TEST_TIMEOUT) };
            match node.router.attempt_all(vec![attempt(1, buyer)], options).await.remove(0) {
                Ok(CommandResult::Done { response, .. }) => response,
                other => panic!("{other:?}"),
            }
        };
        // A follower learns the leader's secret from its first request.
        send(7, false).await;
        let minimal = send(buyer, true).await;
        let ShardResponse::Reservation(view) = send(buyer, false).await else { panic!("no view") };
        assert_eq!(minimal, ShardResponse::Grant(Grant::from(&*view)));
    }
    cluster.stop().await;
}
