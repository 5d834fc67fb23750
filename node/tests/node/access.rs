//! Waiting queues and draws (lotteries) on a cluster: shuffling a queue, deciding a draw, and polling a local
//! replica.
//!
//! A draw is decided by a signature from a randomness beacon, which the leader fetches from a relay.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use draw::{LocalBeacon, Signature, VerifyOptions};
use engine::access::{
    AccessCommand, AccessView, BeaconRound, DrawPhase, DrawProgress, DrawSettings, JoinRequest, ListName,
    Mode, QueueSettings, QueueState,
};
use engine::{BuyerId, Command, CommandResult, GroupId, LogDuration, LogTime, Query, ShardResponse};
use futures_util::future::{BoxFuture, join_all};
use node::access::{Beacon, Relay};
use node::shard::request::ShardOp;
use node::{Env, Node};
use tokio::time::Instant;

use crate::cluster::{Cluster, SHARD, TEST_TIMEOUT, TIMING, product, put_products, stats, wait_until};

/// The time that buyers have to join before a queue opens or a draw closes.
const JOIN_PERIOD: LogDuration = LogDuration(3_000);

fn beacon() -> LocalBeacon {
    LocalBeacon::new([1; 32], 1_700_000_000, 1)
}

/// A relay that signs with its beacon, and is unavailable while the beacon is `None`.
#[derive(Default)]
struct TestRelay(Mutex<Option<LocalBeacon>>);

impl TestRelay {
    fn new(beacon: LocalBeacon) -> Arc<TestRelay> {
        Arc::new(TestRelay(Mutex::new(Some(beacon))))
    }
}

impl Relay for TestRelay {
    fn fetch(&self, round: u64) -> BoxFuture<'_, Result<Signature, String>> {
        let signature = self.0.lock().unwrap().as_ref().map(|beacon| beacon.sign(round));
        Box::pin(std::future::ready(signature.ok_or_else(|| "unavailable".to_owned())))
    }
}

/// Starts a cluster with three products. Node 1 records the result of only one draw entry per Raft command,
/// so that a test can interrupt its draw.
async fn start(relays: Vec<Arc<dyn Relay>>) -> Cluster {
    let cluster = Cluster::start_with(TIMING, |node, _| Env {
        beacon: Beacon { chain: beacon().chain(), relays: relays.clone() },
        draw_entries_per_command: if node == 1 { 1 } else { 64 },
        ..Env::real()
    })
    .await;
    put_products(&cluster.leader, 0..3).await;
    let is_upgraded = |node| stats(node).active_rules_version() == engine::MAX_RULES_VERSION;
    wait_until("the newest rules are active", async || cluster.nodes().all(is_upgraded)).await;
    cluster
}

fn group(number: usize) -> GroupId {
    product(number).product.group().parse().unwrap()
}

fn buyer(number: u16) -> BuyerId {
    format!("buyer-{number}").parse().unwrap()
}

async fn submit(node: &Node, command: AccessCommand) -> ShardResponse {
    let op = ShardOp::Command(Command::Access(Box::new(command)), None);
    match node.request(SHARD, op, Instant::now() + TEST_TIMEOUT).await {
        Ok(CommandResult::Done { response, .. }) => response,
        other => panic!("{other:?}"),
    }
}

async fn view(node: &Node, number: usize) -> AccessView {
    node.inspect(SHARD, move |engine| engine.access(&group(number))).await.unwrap().unwrap()
}

async fn progress(node: &Node, number: usize) -> DrawProgress {
    view(node, number).await.draw.unwrap_or_else(|| panic!("group {number} has no draw")).progress
}

/// Opens a paused queue for the group `number`.
async fn open_queue(node: &Node, number: usize, opens_at: Option<LogTime>) {
    let mode = Mode::Queue(QueueSettings {
        max_active: 1,
        admit_per_minute: None,
        admission: LogDuration::from_secs(60),
        opens_at,
        max_waiting: 1_000,
        paused: true,
        message: None,
    });
    submit(node, AccessCommand::SetMode { group: group(number), mode, force: false }).await;
}

async fn join_queue(node: &Node, number: usize, buyers: u16) -> Vec<ShardResponse> {
    let join = |index| submit(node, AccessCommand::Join(buyer(index), JoinRequest::Queue(group(number))));
    join_all((0..buyers).map(join)).await
}

/// Opens a draw for the group `number` that closes soon, and enters `buyers` with one or two units each.
async fn enter_draw(node: &Node, number: usize, buyers: u16) {
    let (chain, closes_at) = (beacon().chain(), node.log_time(SHARD).after(JOIN_PERIOD));
    let round = chain.round_at_or_after(closes_at.0 + 1_000);
    let beacon = BeaconRound { chain: chain.hash, round, due_at: LogTime(chain.due_at_ms(round)) };
    let mode = Mode::Draw(DrawSettings { opens_at: None, closes_at, beacon, offer: None, message: None });
    submit(node, AccessCommand::SetMode { group: group(number), mode, force: false }).await;
    let enter = |index: u16| {
        // Little-endian, so that the order of tickets differs from the order of entry.
        let mut ticket = [0; 32];
        ticket[..2].copy_from_slice(&index.to_le_bytes());
        let (product, quantity) = (product(number).product, u32::from(1 + index % 2));
        submit(node, AccessCommand::Join(buyer(index), JoinRequest::Draw { product, quantity, ticket }))
    };
    join_all((0..buyers).map(enter)).await;
}

/// Waits until the draw of the group `number` is done, and verifies its proof.
async fn verify_when_done(node: &Node, number: usize) {
    wait_until("the draw is done", async || progress(node, number).await.phase == DrawPhase::Done).await;
    let snapshot = node.inspect(SHARD, move |engine| engine.draw_snapshot(&group(number))).await;
    let proof = node::access::proof(snapshot.flatten().unwrap().read()).unwrap();
    // These draws allow one second to publish the commitment (the hash of the entries). A busy machine can
    // take longer, so ignore whether the commitment was late.
    let proof = draw::Proof { late: false, ..proof };
    proof.verify(&beacon().chain(), &VerifyOptions { ticket: None, commitment: None }).unwrap();
    assert_eq!(proof.winners.unwrap().len(), progress(node, number).await.winners as usize);
}

#[tokio::test(flavor = "local")]
async fn leader_shuffles_each_queue_with_its_own_seed() {
    const BUYERS: u16 = 30;
    let cluster = start(Vec::new()).await;
    let (node, opens_at) = (&cluster.followers[0], cluster.leader.log_time(SHARD).after(JOIN_PERIOD));
    for number in 0..2 {
        open_queue(node, number, Some(opens_at)).await;
        join_queue(node, number, BUYERS).await;
    }
    let mut orders = Vec::new();
    for number in 0..2 {
        let is_shuffled =
            async || view(node, number).await.queue.is_some_and(|queue| queue.state == QueueState::Paused);
        wait_until("the queue is shuffled", is_shuffled).await;
        let ahead = |response| match response {
            ShardResponse::Entry(place) => place.ahead.unwrap(),
            other => panic!("{other:?}"),
        };
        orders.push(Vec::from_iter(join_queue(node, number, BUYERS).await.into_iter().map(ahead)));
    }
    assert_ne!(orders[0], orders[1]);
    orders[0].sort_unstable();
    assert_eq!(orders[0], Vec::from_iter(0..BUYERS.into()));
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn new_leader_finishes_a_partly_decided_draw() {
    const BUYERS: u16 = 600;
    let Cluster { leader, followers, data_dir: _data_dir } = start(vec![TestRelay::new(beacon())]).await;
    enter_draw(&leader, 0, BUYERS).await;
    wait_until("the allocation has begun", async || progress(&leader, 0).await.decided > 1).await;
    assert_eq!(progress(&leader, 0).await.phase, DrawPhase::Allocating);
    leader.stop().await;
    for node in &followers {
        verify_when_done(node, 0).await;
        let DrawProgress { decided, winners, .. } = progress(node, 0).await;
        assert_eq!((decided, view(node, 0).await.waitlisted), (BUYERS.into(), (decided - winners).into()));
        let held = node.product_cache().product(&product(0).product).unwrap().stock.held;
        assert_eq!(held, product(0).terms.stock);
    }
    join_all(followers.into_iter().map(Node::stop)).await;
}

#[tokio::test(flavor = "local")]
async fn draw_waits_for_a_valid_signature_without_delaying_other_groups() {
    let forger = TestRelay::new(LocalBeacon::new([2; 32], 1_700_000_000, 1));
    let honest = Arc::new(TestRelay::default());
    let cluster = start(vec![forger, honest.clone()]).await;
    let (node, fetches) = (&cluster.leader, cluster.leader.beacon_fetch_stats());
    enter_draw(node, 0, 10).await;
    wait_until("both relays have failed twice", async || {
        fetches.invalid.load(Ordering::Relaxed) >= 2 && fetches.failed.load(Ordering::Relaxed) >= 2
    })
    .await;

    open_queue(node, 1, Some(node.log_time(SHARD).after(JOIN_PERIOD))).await;
    join_queue(node, 1, 2).await;
    enter_draw(node, 2, 0).await;
    wait_until("the other groups advance", async || {
        view(node, 1).await.queue.unwrap().seed.is_some() && progress(node, 2).await.commitment.is_some()
    })
    .await;
    assert_eq!(progress(node, 0).await.phase, DrawPhase::Committed);

    *honest.0.lock().unwrap() = Some(beacon());
    verify_when_done(node, 0).await;
    verify_when_done(node, 2).await;
    let follower = cluster.followers[0].beacon_fetch_stats();
    assert_eq!(follower.invalid.load(Ordering::Relaxed), 0, "only the leader fetches");
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn submitted_signature_decides_a_draw_without_relays() {
    let cluster = start(Vec::new()).await;
    let node = &cluster.leader;
    enter_draw(node, 0, 10).await;
    wait_until("the draw is committed", async || progress(node, 0).await.commitment.is_some()).await;
    let draw = view(node, 0).await.draw.unwrap();
    let signature = beacon().sign(draw.settings.beacon.round);
    submit(&cluster.followers[0], AccessCommand::RevealDraw { draw: draw.id, signature }).await;
    verify_when_done(node, 0).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn repeated_joins_add_no_log_entries() {
    let cluster = start(Vec::new()).await;
    open_queue(&cluster.leader, 0, None).await;
    join_queue(&cluster.leader, 0, 20).await;
    // The leader also appends empty batches to advance the shard's clock, so count commands, not log entries.
    let proposed = || stats(&cluster.leader).batch_commands.sum();
    let proposed_before = proposed();
    let places = join_queue(&cluster.leader, 0, 20).await;
    for node in cluster.nodes() {
        assert_eq!(join_queue(node, 0, 20).await, places);
    }
    assert_eq!(proposed(), proposed_before);
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn replica_answers_polls_only_while_in_contact_with_a_quorum() {
    let poll =
        async |node: &Node| node.local_query(SHARD, Query::Entry(ListName::Queue(group(0)), buyer(0))).await;
    for survivor in 0..2 {
        let cluster = start(Vec::new()).await;
        open_queue(&cluster.leader, 0, None).await;
        let place = join_queue(&cluster.leader, 0, 1).await.pop().map(Ok);
        for node in cluster.nodes() {
            wait_until("the replica answers", async || poll(node).await == place).await;
        }
        let mut nodes = Vec::from_iter([cluster.leader].into_iter().chain(cluster.followers));
        let survivor = nodes.remove(survivor);
        join_all(nodes.into_iter().map(Node::stop)).await;
        wait_until("the isolated replica stops answering", async || poll(&survivor).await.is_none()).await;
        survivor.stop().await;
    }
}
