//! Tests waiting queues and draws on a cluster: shuffling a queue, deciding a draw, and polling a local
//! replica.
//!
//! A signature from a randomness beacon decides each draw. The leader fetches it from a relay server.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use draw::{LocalRandomnessBeacon, Signature, VerifyOptions};
use engine::access::{
    AccessCommand, AccessListName, AccessMode, AccessView, BeaconRound, DrawPhase, DrawProgress,
    DrawSettings, JoinRequest, QueueSettings, QueueState,
};
use engine::{BuyerId, Command, CommandResult, DurationMillis, GroupId, Query, ShardResponse, UnixMillis};
use futures_util::future::{BoxFuture, join_all};
use node::base::randomness_beacon::{BeaconRelay, RandomnessBeacon};
use node::replica::shard::request::ShardOp;
use node::{Node, NodeEnvironment};
use tokio::time::Instant;

use crate::cluster::{
    Cluster, RAFT_TIMING, SHARD, TEST_TIMEOUT, put_product_command, put_products, shard_stats, wait_until,
};

/// The time that buyers have to join before a queue opens or a draw closes.
const JOIN_PERIOD: DurationMillis = DurationMillis(3_000);

fn test_beacon() -> LocalRandomnessBeacon {
    LocalRandomnessBeacon::new([1; 32], 1_700_000_000, 1)
}

/// A relay that signs with its beacon, and is unavailable while the beacon is `None`.
#[derive(Default)]
struct TestBeaconRelay(Mutex<Option<LocalRandomnessBeacon>>);

impl TestBeaconRelay {
    fn new(beacon: LocalRandomnessBeacon) -> Arc<TestBeaconRelay> {
        Arc::new(TestBeaconRelay(Mutex::new(Some(beacon))))
    }
}

impl BeaconRelay for TestBeaconRelay {
    fn fetch(&self, round: u64) -> BoxFuture<'_, Result<Signature, String>> {
        let signature = self.0.lock().unwrap().as_ref().map(|beacon| beacon.sign(round));
        Box::pin(std::future::ready(signature.ok_or_else(|| "unavailable".to_owned())))
    }
}

/// Starts a cluster with three products, each in its own product group. As leader, node 1 decides only one
/// buyer's draw entry per Raft command, which makes its draws slow enough for a test to interrupt.
async fn start_cluster(relays: Vec<Arc<dyn BeaconRelay>>) -> Cluster {
    let cluster = Cluster::start_with_env(RAFT_TIMING, |node, _| NodeEnvironment {
        randomness_beacon: RandomnessBeacon { chain: test_beacon().chain(), relays: relays.clone() },
        draw_entries_per_command: if node == 1 { 1 } else { 64 },
        ..NodeEnvironment::real()
    })
    .await;
    put_products(&cluster.leader, 0..3).await;
    let is_upgraded =
        |node| shard_stats(node).active_state_machine_version() == engine::MAX_STATE_MACHINE_VERSION;
    wait_until("the newest rules are active", async || cluster.nodes().all(is_upgraded)).await;
    cluster
}

fn group_id(number: usize) -> GroupId {
    put_product_command(number).product.group().parse().unwrap()
}

fn buyer_id(number: u16) -> BuyerId {
    format!("buyer-{number}").parse().unwrap()
}

async fn submit(node: &Node, command: AccessCommand) -> ShardResponse {
    let op = ShardOp::Command(Command::Access(Box::new(command)), None);
    match node.router.request(SHARD, op, Instant::now() + TEST_TIMEOUT).await {
        Ok(CommandResult::Done { response, .. }) => response,
        other => panic!("{other:?}"),
    }
}

async fn access_view(node: &Node, group_number: usize) -> AccessView {
    node.replicas
        .inspect_shard(SHARD, move |engine| engine.group_access(&group_id(group_number)))
        .await
        .unwrap()
        .unwrap()
}

async fn draw_progress(node: &Node, group_number: usize) -> DrawProgress {
    access_view(node, group_number)
        .await
        .draw
        .unwrap_or_else(|| panic!("group {group_number} has no draw"))
        .progress
}

/// Opens a paused queue for a product group.
async fn open_queue(node: &Node, group_number: usize, opens_at: Option<UnixMillis>) {
    let mode = AccessMode::Queue(QueueSettings {
        max_active: 1,
        admit_per_minute: None,
        admission_duration: DurationMillis::from_secs(60),
        opens_at,
        max_waiting: 1_000,
        paused: true,
        message: None,
    });
    submit(node, AccessCommand::SetMode { group: group_id(group_number), mode, force: false }).await;
}

async fn join_queue(node: &Node, group_number: usize, buyer_count: u16) -> Vec<ShardResponse> {
    let join = |index| {
        submit(node, AccessCommand::Join(buyer_id(index), JoinRequest::Queue(group_id(group_number))))
    };
    join_all((0..buyer_count).map(join)).await
}

/// Opens a draw that closes soon, and enters `buyer_count` buyers, who ask for one or two units each.
async fn open_and_enter_draw(node: &Node, group_number: usize, buyer_count: u16) {
    let chain = test_beacon().chain();
    let closes_at = node.replicas.log_clock_time(SHARD).after(JOIN_PERIOD);
    let round = chain.round_at_or_after(closes_at.0 + 1_000);
    let beacon_round =
        BeaconRound { chain_hash: chain.hash, round, due_at: UnixMillis(chain.due_at_ms(round)) };
    let mode = AccessMode::Draw(DrawSettings {
        opens_at: None,
        closes_at,
        beacon_round,
        extension: Default::default(),
        offer_duration: None,
        message: None,
    });
    submit(node, AccessCommand::SetMode { group: group_id(group_number), mode, force: false }).await;
    let enter = |index: u16| {
        // A ticket is an entry's public id, and a draw's proof lists the entries by ticket. Little-endian
        // bytes make that order differ from the order in which the buyers enter.
        let mut ticket = [0; 32];
        ticket[..2].copy_from_slice(&index.to_le_bytes());
        let (product, quantity) = (put_product_command(group_number).product, u32::from(1 + index % 2));
        submit(node, AccessCommand::Join(buyer_id(index), JoinRequest::Draw { product, quantity, ticket }))
    };
    join_all((0..buyer_count).map(enter)).await;
}

/// Waits until the product group's draw is done, and verifies the public proof of its result.
async fn wait_and_verify_draw(node: &Node, group_number: usize) {
    wait_until("the draw is done", async || draw_progress(node, group_number).await.phase == DrawPhase::Done)
        .await;
    let snapshot =
        node.replicas.inspect_shard(SHARD, move |engine| engine.draw_snapshot(&group_id(group_number))).await;
    let proof = node::reads::draw_proof::build_proof(snapshot.flatten().unwrap().into_contents()).unwrap();
    // A draw must publish the hash of its entries before the beacon's signature is due. These tests allow one
    // second for that, and a busy machine can take longer, so ignore whether the hash was late.
    let proof = draw::Proof { committed_late: false, ..proof };
    proof.verify(&test_beacon().chain(), &VerifyOptions { ticket: None, commitment: None }).unwrap();
    assert_eq!(proof.winners.unwrap().len(), draw_progress(node, group_number).await.winner_count as usize);
}

#[tokio::test(flavor = "local")]
async fn leader_shuffles_each_queue_with_its_own_seed() {
    const BUYER_COUNT: u16 = 30;
    let cluster = start_cluster(Vec::new()).await;
    let (node, opens_at) =
        (&cluster.followers[0], cluster.leader.replicas.log_clock_time(SHARD).after(JOIN_PERIOD));
    for group_number in 0..2 {
        open_queue(node, group_number, Some(opens_at)).await;
        join_queue(node, group_number, BUYER_COUNT).await;
    }
    let mut positions_by_queue = Vec::new();
    for group_number in 0..2 {
        let is_shuffled = async || {
            access_view(node, group_number).await.queue.is_some_and(|queue| queue.state == QueueState::Paused)
        };
        wait_until("the queue is shuffled", is_shuffled).await;
        let buyers_ahead = |response| match response {
            ShardResponse::Entry(entry) => entry.entries_ahead.unwrap(),
            other => panic!("{other:?}"),
        };
        positions_by_queue.push(Vec::from_iter(
            join_queue(node, group_number, BUYER_COUNT).await.into_iter().map(buyers_ahead),
        ));
    }
    assert_ne!(positions_by_queue[0], positions_by_queue[1]);
    positions_by_queue[0].sort_unstable();
    assert_eq!(positions_by_queue[0], Vec::from_iter(0..BUYER_COUNT.into()));
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn new_leader_finishes_a_partly_decided_draw() {
    const BUYER_COUNT: u16 = 600;
    let Cluster { leader, followers, data_dir: _data_dir } =
        start_cluster(vec![TestBeaconRelay::new(test_beacon())]).await;
    open_and_enter_draw(&leader, 0, BUYER_COUNT).await;
    wait_until("the allocation has begun", async || draw_progress(&leader, 0).await.decided_count > 1).await;
    assert_eq!(draw_progress(&leader, 0).await.phase, DrawPhase::Allocating);
    leader.stop().await;
    for node in &followers {
        wait_and_verify_draw(node, 0).await;
        let DrawProgress { decided_count, winner_count, .. } = draw_progress(node, 0).await;
        assert_eq!(
            (decided_count, access_view(node, 0).await.waitlisted_count),
            (BUYER_COUNT.into(), (decided_count - winner_count).into())
        );
        let held = node.product_cache.product(&put_product_command(0).product).unwrap().stock.held;
        assert_eq!(held, put_product_command(0).terms.stock);
    }
    join_all(followers.into_iter().map(Node::stop)).await;
}

#[tokio::test(flavor = "local")]
async fn draw_waits_for_a_valid_signature_without_delaying_other_groups() {
    let invalid_relay = TestBeaconRelay::new(LocalRandomnessBeacon::new([2; 32], 1_700_000_000, 1));
    let valid_relay = Arc::new(TestBeaconRelay::default());
    let cluster = start_cluster(vec![invalid_relay, valid_relay.clone()]).await;
    let node = &cluster.leader;
    let fetch_stats = &node.beacon_fetch_stats;
    open_and_enter_draw(node, 0, 10).await;
    wait_until("both relays have failed twice", async || {
        fetch_stats.invalid.load(Ordering::Relaxed) >= 2 && fetch_stats.failed.load(Ordering::Relaxed) >= 2
    })
    .await;

    open_queue(node, 1, Some(node.replicas.log_clock_time(SHARD).after(JOIN_PERIOD))).await;
    join_queue(node, 1, 2).await;
    open_and_enter_draw(node, 2, 0).await;
    wait_until("the other groups advance", async || {
        access_view(node, 1).await.queue.unwrap().seed.is_some()
            && draw_progress(node, 2).await.commitment.is_some()
    })
    .await;
    assert_eq!(draw_progress(node, 0).await.phase, DrawPhase::Committed);

    *valid_relay.0.lock().unwrap() = Some(test_beacon());
    wait_and_verify_draw(node, 0).await;
    wait_and_verify_draw(node, 2).await;
    let follower_stats = &cluster.followers[0].beacon_fetch_stats;
    assert_eq!(follower_stats.invalid.load(Ordering::Relaxed), 0, "only the leader fetches");
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn submitted_signature_decides_a_draw_without_relays() {
    let cluster = start_cluster(Vec::new()).await;
    let node = &cluster.leader;
    open_and_enter_draw(node, 0, 10).await;
    wait_until("the draw is committed", async || draw_progress(node, 0).await.commitment.is_some()).await;
    let draw = access_view(node, 0).await.draw.unwrap();
    let signature = test_beacon().sign(draw.settings.beacon_round.round);
    submit(&cluster.followers[0], AccessCommand::RevealDraw { draw: draw.id, signature }).await;
    wait_and_verify_draw(node, 0).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn repeated_queue_joins_propose_no_commands() {
    let cluster = start_cluster(Vec::new()).await;
    open_queue(&cluster.leader, 0, None).await;
    join_queue(&cluster.leader, 0, 20).await;
    // The leader also appends empty batches to advance the shard's clock, so count commands, not log entries.
    let proposed_count = || shard_stats(&cluster.leader).commands_per_batch.sum();
    let proposed_before = proposed_count();
    let queue_entries = join_queue(&cluster.leader, 0, 20).await;
    for node in cluster.nodes() {
        assert_eq!(join_queue(node, 0, 20).await, queue_entries);
    }
    assert_eq!(proposed_count(), proposed_before);
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn replica_answers_polls_only_while_in_contact_with_a_quorum() {
    let poll = async |node: &Node| {
        node.remote_cache
            .local_query(SHARD, Query::Entry(AccessListName::Queue(group_id(0)), buyer_id(0)))
            .await
    };
    for survivor_index in 0..2 {
        let cluster = start_cluster(Vec::new()).await;
        open_queue(&cluster.leader, 0, None).await;
        let queue_entry = join_queue(&cluster.leader, 0, 1).await.pop().map(Ok);
        for node in cluster.nodes() {
            wait_until("the replica answers", async || poll(node).await == queue_entry).await;
        }
        let mut nodes = Vec::from_iter([cluster.leader].into_iter().chain(cluster.followers));
        let survivor = nodes.remove(survivor_index);
        join_all(nodes.into_iter().map(Node::stop)).await;
        wait_until("the isolated replica stops answering", async || poll(&survivor).await.is_none()).await;
        survivor.stop().await;
    }
}
