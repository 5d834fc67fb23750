//! Tests a node that loses an acknowledged write without being sure of it: the last frame of its log is damaged after
//! a crash, or its directory is an older copy.

use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use cluster::{
    ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, ReservationRequest, confirm_payment_request,
    wait_until,
};
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(30);
const PAGE_BYTES: usize = 4_096;

#[derive(Clone, Copy)]
pub(crate) enum Damage {
    FlippedBit,
    Zeros,
}

/// Starts a cluster whose only shard has one unit of "shoe", and is led by node 1.
async fn start(storage_node_count: u64) -> Cluster {
    let replica_count = (storage_node_count == 5).then_some(5);
    let settings = ClusterSettings {
        shard_count: 1,
        storage_node_count,
        replica_count,
        ..ClusterSettings::light_load()
    };
    let cluster = Cluster::start(settings).await;
    cluster.leader_among(0, &[1]).await;

    cluster.api.put_product(&Product::new("shoe", 1).with_hold_seconds(3_600)).await;
    wait_until("every replica has the product", TIMEOUT, async || {
        let Some(shard) = cluster.api.shard(1, 0).await else { return false };
        shard.replicas.len() as u64 == storage_node_count
            && shard.replicas.iter().all(|replica| replica.applied_index == shard.replicas[0].last_log_index)
    })
    .await;
    cluster
}

fn attempt(buyer: &str) -> ApiRequest {
    ReservationRequest::new("shoe", buyer, buyer).to_api_request()
}

/// Returns the id of the buyer's hold.
pub(super) async fn hold(cluster: &Cluster, node: u64, buyer: &str) -> String {
    let response = cluster.api.call(node, &attempt(buyer)).await;
    assert_eq!(response.status, 201, "{response:?}");
    response.str_field("id").to_owned()
}

pub(super) async fn assert_sold_out(cluster: &Cluster, node: u64) {
    let response = cluster.api.call(node, &attempt("second-buyer")).await;
    assert_eq!(response.body["code"], "sold_out", "{response:?}");
}

/// Damages the log of a killed node from the frame that contains `text` on, or only its last frame.
pub(crate) fn damage_log(cluster: &Cluster, node: u64, text: Option<&str>, damage: Damage) {
    cluster.timeline.record(format!("damage the log of {node}"));
    let path = cluster.data_dir(node).join("log/00000000000000000001.log");
    let bytes = std::fs::read(&path).expect("the first segment exists");
    let frames = Vec::from_iter(
        (0..bytes.len()).step_by(PAGE_BYTES).filter(|&offset| bytes[offset..].starts_with(b"FRAM")),
    );

    let find = |text: &str| bytes.windows(text.len()).position(|window| window == text.as_bytes());
    let inside = text.map_or(bytes.len(), |text| find(text).expect("the log has the text"));
    let first = frames.iter().rposition(|&start| start <= inside).expect("the log has a frame");

    let file = std::fs::File::options().write(true).open(&path).expect("the segment opens");
    let write =
        |offset: usize, bytes: &[u8]| file.write_all_at(bytes, offset as u64).expect("the write succeeds");
    match damage {
        Damage::FlippedBit => write(frames[first] + 40, &[bytes[frames[first] + 40] ^ 1]),
        Damage::Zeros => write(frames[first], &[0; PAGE_BYTES]),
    }
    // A background job may have logged something before the kill. An intact later frame would reveal the damage.
    for &later in &frames[first + 1..] {
        write(later, &[0; PAGE_BYTES]);
    }
}

async fn shard_status(cluster: &Cluster, node: u64) -> Value {
    let status = cluster.api.try_fetch_json(node, &ApiRequest::get("/v1/cluster").with_admin_token()).await;
    status.map_or(Value::Null, |mut status| status["shards"][0].take())
}

pub(super) async fn wait_until_awaited(cluster: &Cluster, observer: u64, absent: u64) {
    wait_until("the shard waits for the absent voter", TIMEOUT, async || {
        shard_status(cluster, observer).await["awaited_voters"] == Value::from(vec![absent])
    })
    .await;
}

pub(super) async fn wait_until_settled(cluster: &Cluster, nodes: &[u64]) {
    for &node in nodes {
        wait_until("no replica is in doubt", TIMEOUT, async || {
            cluster.api.metric_sum(node, "flashsale_replicas_in_doubt", "").await == Some(0)
        })
        .await;
    }
}

/// Leaves nodes 2 and 3 running, and the only intact copy of a hold on node 1. Returns the hold's id.
async fn lose_the_hold_on_a_quorum(cluster: &mut Cluster, damage: Damage) -> String {
    cluster.kill(&[3]);
    let id = hold(cluster, 1, "first-buyer").await;
    cluster.kill(&[1, 2]);
    damage_log(cluster, 2, Some("first-buyer"), damage);

    cluster.start_node(2);
    cluster.start_node(3);
    wait_until_awaited(cluster, 3, 1).await;
    id
}

#[tokio::test]
async fn shard_waits_for_the_only_intact_copy_of_a_hold() {
    let mut cluster = start(3).await;
    let id = lose_the_hold_on_a_quorum(&mut cluster, Damage::FlippedBit).await;

    assert!(cluster.stop(2).await.success());
    cluster.start_node(2);
    wait_until_awaited(&cluster, 3, 1).await;
    let response = cluster.api.client.send(3, &attempt("second-buyer")).await;
    assert!(!response.is_ok_and(|response| response.is_final()), "the shard must not answer");
    let check = cluster.run_cli(&[3], "cluster status --check").await;
    check.assert_last_stderr_line(
        1,
        &["shard 0 must wait for node 1", "node 2 dropped", "cluster accept-loss"],
    );

    cluster.start_and_wait(&[1]).await;
    assert_sold_out(&cluster, 3).await;
    wait_until_settled(&cluster, &[2]).await;

    // Node 2 is a full voter again, also after a restart.
    cluster.kill(&[1, 2]);
    cluster.start_and_wait(&[2]).await;
    assert_eq!(hold(&cluster, 2, "first-buyer").await, id);
}

#[tokio::test]
async fn operator_accepts_the_loss_of_what_only_an_absent_voter_has() {
    let mut cluster = start(3).await;
    lose_the_hold_on_a_quorum(&mut cluster, Damage::Zeros).await;

    let preview = cluster.run_cli(&[3], "cluster accept-loss").await;
    assert!(preview.stdout.contains("must wait for node 1") && preview.stdout.contains("--yes"));

    cluster.kill(&[3]);
    cluster.run_cli(&[2], "cluster accept-loss --yes").await.assert_last_stderr_line(1, &["no quorum"]);
    cluster.start_node(3);
    wait_until_awaited(&cluster, 3, 1).await;

    let accepted = cluster.run_cli(&[3], "cluster accept-loss --yes").await;
    accepted.assert_success();
    assert!(accepted.stdout.contains("shard 0 goes on without node 1"), "{}", accepted.stdout);
    hold(&cluster, 3, "second-buyer").await;
    wait_until_settled(&cluster, &[2]).await;

    let activity = cluster.run_cli(&[3], "activity --object 1").await;
    assert!(activity.stdout.contains("gave up any writes that only node 1 had"), "{activity:?}");
}

#[tokio::test]
async fn leader_refills_a_follower_that_dropped_an_acknowledged_frame() {
    let mut cluster = start(3).await;
    let id = hold(&cluster, 1, "first-buyer").await;
    wait_until("node 2 has the hold", TIMEOUT, async || {
        cluster.api.fetch_stock(2, "shoe").await.is_some_and(|stock| stock["held"] == 1)
    })
    .await;

    cluster.kill(&[2]);
    damage_log(&cluster, 2, Some("first-buyer"), Damage::FlippedBit);
    let salvage = cluster.run_cli(&[], "backup --from-data nodes/node-2 --out salvaged").await;
    assert!(salvage.stderr.contains("the last write is torn or damaged"), "{salvage:?}");

    cluster.start_and_wait(&[2]).await;
    cluster.node(2).wait_for_log("no longer in doubt").await;

    cluster.kill(&[1]);
    assert_eq!(hold(&cluster, 2, "first-buyer").await, id);
    assert!(cluster.node(2).try_wait().is_none(), "node 2 keeps running");
}

#[tokio::test]
async fn leader_with_a_quorum_of_its_own_ends_the_doubt_while_a_voter_is_absent() {
    let mut cluster = start(5).await;
    cluster.kill(&[5]);
    let id = hold(&cluster, 1, "first-buyer").await;
    cluster.kill(&[2]);
    damage_log(&cluster, 2, None, Damage::Zeros);

    cluster.start_node(2);
    cluster.node(2).wait_for_log("no longer in doubt").await;
    cluster.kill(&[1]);
    assert_eq!(hold(&cluster, 2, "first-buyer").await, id);
}

#[tokio::test]
async fn nodes_that_all_dropped_a_frame_recover_unaided() {
    for nodes in [&NODE_IDS[..], &[1]] {
        let mut cluster = start(nodes.len() as u64).await;
        let id = hold(&cluster, 1, "first-buyer").await;
        cluster.api.put_product(&Product::new("torn-write", 1)).await;
        for &node in nodes {
            wait_until("the node has the last write", TIMEOUT, async || {
                cluster.api.fetch_stock(node, "torn-write").await.is_some()
            })
            .await;
        }

        cluster.kill(nodes);
        for &node in nodes {
            damage_log(&cluster, node, Some("torn-write"), Damage::FlippedBit);
        }
        cluster.start_and_wait(nodes).await;

        assert_eq!(hold(&cluster, 1, "first-buyer").await, id);
        wait_until_settled(&cluster, nodes).await;
    }
}

pub(super) fn copy_dir(from: &Path, to: &Path) {
    let status = std::process::Command::new("cp").arg("-a").args([from, to]).status();
    assert!(status.expect("cp runs").success());
}

#[tokio::test]
async fn intact_node_that_an_older_copy_outvotes_says_how_to_list_its_orders() {
    let mut cluster = start(3).await;
    cluster.kill(&[2, 3]);
    let disk_snapshot = cluster.file_path("disk-snapshot");
    copy_dir(&cluster.data_dir(2), &disk_snapshot);
    cluster.start_and_wait(&[2]).await;

    let id = hold(&cluster, 1, "first-buyer").await;
    let order = cluster.api.call(1, &confirm_payment_request(&id, "first-buyer")).await;
    assert!(order.is_success(), "{order:?}");
    cluster.api.put_product(&Product::new("hat", 1)).await;
    cluster.kill(&[1, 2]);

    std::fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is removed");
    copy_dir(&disk_snapshot, &cluster.data_dir(2));
    cluster.start_and_wait(&[2, 3]).await;
    hold(&cluster, 2, "second-buyer").await;
    for _ in 0..5 {
        cluster.api.pad_log(2, "shoe").await;
    }

    // The leader's entries contradict what node 1 has committed. In a test build, they would trip an assertion of openraft if
    // they came before the comparison of the hashes. Node 1 therefore listens where the leader does not look for it.
    let [listen, advertise] = ["LISTEN", "ADVERTISE"].map(|key| format!("FLASHSALE__NODE__1__PEER__{key}"));
    let address = cluster.ports.peer_address(1);
    let unused_address = cluster.ports.peer_address(4);
    cluster.node(1).set_env(&listen, unused_address);
    cluster.node(1).set_env(&advertise, address);

    for _ in 0..2 {
        let exit = cluster.start_expecting_exit(1).await;
        exit.assert_last_stderr_line(
            1,
            &["node 1 diverged", "only copy of acknowledged orders", "--from-data"],
        );
    }

    cluster.node(1).remove_env(&listen);
    cluster.node(1).remove_env(&advertise);

    // The steps of the runbook.
    cluster.run_cli(&[], "backup --from-data nodes/node-1 --out salvaged").await.assert_success();
    let config = cluster.write_other_cluster_config("inspection", &[1], false);
    cluster.run_cli(&[], "restore --from salvaged --config inspection.toml").await.assert_success();
    cluster.kill(&[2, 3]);
    cluster.start_node_with_config(1, &config);
    cluster.wait_until_ready().await;

    let orders = cluster.run_cli(&[1], "order export").await;
    assert!(
        orders.stdout.contains("first-buyer") && !orders.stdout.contains("second-buyer"),
        "{}",
        orders.stdout
    );
}
