//! Tests that a node rejoins under its id, and that a cluster with `cluster.auto_heal` heals without a command.

use std::fs;
use std::path::Path;
use std::time::Duration;

use cluster::invariants::{check_settled_payments, unknown_outcome_violations, wait_until_caught_up};
use cluster::{
    ApiRequest, BuyerLoad, CheckoutClient, Cluster, ClusterSettings, Customer, HoldState, LoadProfile,
    NODE_IDS, NodeRole, PaymentProviderSimulator, Product, ReservationRequest, TestCard, wait_until,
    wait_until_some,
};
use serde_json::Value;

/// Allows for `cluster.auto_heal_after`, and for moving the replicas on a loaded machine.
pub(super) const HEAL_TIMEOUT: Duration = Duration::from_secs(90);
const CUSTOMERS_PER_ROUND: usize = 12;

pub(super) fn prepare_with_healing(settings: ClusterSettings) -> Cluster {
    let mut cluster = Cluster::prepare(settings);
    cluster.set_env("FLASHSALE__CLUSTER__AUTO_HEAL", "true");
    cluster.set_env("FLASHSALE__CLUSTER__AUTO_HEAL_AFTER", "10s");
    cluster
}

pub(super) async fn start_with_load(mut cluster: Cluster) -> (Cluster, BuyerLoad) {
    cluster.start_all().await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", 100_000), LoadProfile::default()).await;
    load.wait_for_reserved_units(20).await;
    (cluster, load)
}

async fn fetch(cluster: &Cluster, asked: u64, path: &str) -> Value {
    cluster.api.try_fetch_json(asked, &ApiRequest::get(path).with_admin_token()).await.unwrap_or_default()
}

/// Returns what the activity log says that the cluster did about `node`, oldest first.
pub(super) async fn steps_for(cluster: &Cluster, node: u64) -> Vec<String> {
    let asked = cluster.api.client.members().into_iter().find(|&other| other != node).expect("another node");
    let page = fetch(cluster, asked, &format!("/v1/activity?object={node}")).await;

    let entries = page["data"].as_array().into_iter().flatten().rev();
    entries.filter_map(|entry| Some(entry["action"].as_str()?.to_owned())).collect()
}

/// Waits until the cluster has finished `count` cures for `node` in all.
pub(super) async fn await_cures(cluster: &Cluster, node: u64, count: usize) {
    wait_until(&format!("cure {count} of node {node} has finished"), HEAL_TIMEOUT, async || {
        steps_for(cluster, node).await.iter().filter(|step| *step == "finish_healing").count() >= count
    })
    .await;
}

/// Waits until `cluster status` gives a reason with `text` for which `node` is not healed.
pub(super) async fn await_obstacle(cluster: &Cluster, asked: u64, node: u64, text: &str) {
    wait_until_some(&format!("node {node} is not healed, because {text}"), HEAL_TIMEOUT, async || {
        let status = cluster.run_cli(&[asked], "cluster status").await.stdout;
        let prefix = format!("warning: the cluster cannot heal node {node}: ");
        status.lines().find(|line| line.starts_with(&prefix) && line.contains(text)).map(drop)
    })
    .await;
}

pub(super) fn corrupt_log(data_dir: &Path) {
    let paths =
        fs::read_dir(data_dir.join("log")).expect("a log").map(|entry| entry.expect("an entry").path());
    let first = paths.filter(|path| path.extension().is_some_and(|it| it == "log")).min().expect("a segment");

    let mut bytes = fs::read(&first).expect("readable");
    bytes[..16_384].fill(0xa5);
    fs::write(&first, bytes).expect("writable");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_node_in_turn_loses_its_volume_during_a_card_sale() {
    let mut cluster =
        prepare_with_healing(ClusterSettings { has_tls: true, ..ClusterSettings::with_payment_provider() });
    let provider = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("phone", 100).with_provider_payment()).await;
    cluster.set_env("FLASHSALE__CLUSTER__BOOTSTRAP", "false");

    let mut attempts = Vec::new();
    for (round, node) in NODE_IDS.into_iter().enumerate() {
        let numbers = round * CUSTOMERS_PER_ROUND..(round + 1) * CUSTOMERS_PER_ROUND;
        let customers = numbers.map(|number| Customer::new("phone", number, &[TestCard::GOOD])).collect();
        let sale = tokio::spawn(CheckoutClient::new(&cluster).run_all(customers, 2));
        wait_until("a buyer of this round has paid", HEAL_TIMEOUT, async || {
            let stock = cluster.api.fetch_stock(node, "phone").await.unwrap_or_default();
            stock["sold"].as_u64() > Some(attempts.len() as u64)
        })
        .await;

        cluster.wipe(&[node]);
        cluster.start_node(node);
        await_cures(&cluster, node, 1).await;
        cluster.wait_for_cluster_change().await;

        attempts.extend(sale.await.expect("the buyers do not panic"));
        assert_eq!(
            steps_for(&cluster, node).await,
            ["retire_directory", "admit_directory", "finish_healing"]
        );
        assert!(!cluster.data_dir(node).join("retired").exists(), "an empty directory has nothing to keep");
        assert_eq!(cluster.node(node).count_in_log("has found no running cluster"), 0);
    }

    assert_eq!(unknown_outcome_violations(&attempts), [""; 0]);
    assert!(
        attempts.iter().all(|attempt| matches!(attempt.hold_state, HoldState::Paid { .. })),
        "{attempts:?}"
    );
    assert_eq!(cluster.voters_by_shard().await, vec![NODE_IDS; cluster.shard_count().into()]);
    provider.wait_until_settled().await;
    cluster.api.wait_for_payment_tasks(&NODE_IDS, 0, HEAL_TIMEOUT).await;
    check_settled_payments(&cluster, &provider, &["phone"], &attempts).await;
}

#[tokio::test]
async fn damaged_and_returning_directories_are_set_aside_and_a_diverged_one_is_left_alone() {
    let (mut cluster, load) = start_with_load(prepare_with_healing(ClusterSettings::default())).await;
    let data_dir = cluster.data_dir(2);
    let unmounted = data_dir.with_extension("unmounted");

    cluster.kill(&[2]);
    fs::rename(&data_dir, &unmounted).expect("the directory is moved");
    cluster.start_node(2);
    await_cures(&cluster, 2, 1).await;

    cluster.wipe(&[2]);
    fs::rename(&unmounted, &data_dir).expect("the directory is back");
    cluster.start_node(2);
    await_cures(&cluster, 2, 2).await;
    let listing = format!("backup --from-data {} --out old-orders", data_dir.join("retired/1").display());
    cluster.run_cli(&[], &listing).await.assert_success();

    cluster.kill(&[2]);
    corrupt_log(&data_dir);
    cluster.start_node(2);
    await_cures(&cluster, 2, 3).await;
    assert!(data_dir.join("retired/1/identity").exists() && data_dir.join("retired/2/identity").exists());

    cluster.kill(&[2]);
    fs::write(data_dir.join("diverged"), "the state of shard 0 differs").expect("the marker is written");
    cluster.start_node(2);
    await_obstacle(&cluster, 1, 2, "may hold the only copy").await;
    assert_eq!(cluster.voters_by_shard().await, vec![NODE_IDS; cluster.shard_count().into()]);

    cluster.run_cli(&[1], "cluster rejoin 2").await.assert_success();
    assert!(data_dir.join("retired/3/diverged").exists());
    cluster.wait_for_cluster_change().await;
    load.wait_for_reserved_units(20).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
async fn empty_node_rejoins_although_its_configuration_lists_no_member() {
    let settings = ClusterSettings { spare_nodes: &[4, 5], ..ClusterSettings::default() };
    let (mut cluster, load) = start_with_load(prepare_with_healing(settings.clone())).await;
    let outdated = cluster.file_path("outdated.toml");
    fs::write(&outdated, settings.to_toml_with_nodes(cluster.ports, &[2, 4, 5]))
        .expect("the file is written");

    cluster.wipe(&[2]);
    cluster.start_node_with_config(2, &outdated);

    await_cures(&cluster, 2, 1).await;
    cluster.wait_for_cluster_change().await;
    assert_eq!(cluster.voters_by_shard().await, vec![NODE_IDS; cluster.shard_count().into()]);
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
async fn wiped_node_claims_nothing_and_answers_waiting_buyers_once_it_is_rejected() {
    let mut cluster = prepare_with_healing(ClusterSettings::default());
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 10)).await;
    let hold = cluster.api.call(1, &ReservationRequest::new("shoe", "bob", "first").to_api_request()).await;

    // The node cannot learn of its loss while its peers are paused, so it accepts requests.
    cluster.wipe(&[2]);
    cluster.pause(1);
    cluster.pause(3);
    cluster.set_env("FLASHSALE__LIMITS__REQUEST_TIMEOUT", "60s");
    cluster.start_node(2);
    let in_flight = async || cluster.api.metric_sum(2, "flashsale_http_requests_in_flight", "public").await;
    let idle = wait_until_some("node 2 listens", HEAL_TIMEOUT, in_flight).await;

    let client = cluster.api.client.with_timeout(Duration::from_secs(20));
    let request = ReservationRequest::new("shoe", "alice", "first").to_api_request();
    let attempt = tokio::spawn(async move { client.send(2, &request).await });
    wait_until("the attempt waits", HEAL_TIMEOUT, async || in_flight().await > Some(idle)).await;

    let activity =
        ApiRequest::get(format!("/v1/orders/{}/activity", hold.str_field("id"))).with_admin_token();
    let client = cluster.api.client.with_timeout(Duration::from_secs(20));
    let read = tokio::spawn(async move { client.send(2, &activity).await });
    wait_until("the read waits too", HEAL_TIMEOUT, async || in_flight().await > Some(idle + 1)).await;

    cluster.resume(1);
    cluster.resume(3);
    let response = read.await.expect("no panic").expect("an answer");
    assert_eq!(response.status, 503, "an empty list would deny what the other nodes have recorded");
    let response = attempt.await.expect("no panic").expect("an answer before the request's deadline");
    assert_eq!((response.status, response.str_field("code")), (503, "unavailable"));
    await_cures(&cluster, 2, 1).await;
}

#[tokio::test]
async fn command_lets_a_node_rejoin_once_and_survives_the_loss_of_its_driver() {
    let (mut cluster, load) = start_with_load(Cluster::prepare(ClusterSettings::default())).await;
    let output = cluster.run_cli(&[1], "cluster rejoin 2").await;
    assert!(output.stdout.starts_with("nothing to do"), "{output:?}");

    cluster.wipe(&[2]);
    cluster.start_expecting_exit(2).await.assert_last_stderr_line(1, &["flashsale cluster rejoin 2"]);
    cluster.run_cli(&[1], "cluster can-stop 1").await.assert_fails(1, "node 2 is not reachable");
    cluster.run_cli(&[1], "cluster rejoin 2 --within 1s").await.assert_fails(1, "not complete yet");
    cluster.run_cli(&[1], "cluster abort").await.assert_fails(1, "cannot be aborted");

    cluster.kill(&[1, 3]);
    cluster.start_and_wait(&[1, 3]).await;
    cluster.start_node(2);
    cluster.run_cli(&[1, 3], "cluster rejoin 2").await.assert_success();
    cluster.wait_for_cluster_change().await;
    cluster.run_cli(&NODE_IDS, "cluster can-stop 1 --strict --within 1m").await.assert_success();

    cluster.wipe(&[2]);
    cluster.start_expecting_exit(2).await.assert_last_stderr_line(1, &["flashsale cluster rejoin 2"]);
    let rejoin = cluster.spawn_cli(&[1], "cluster rejoin 2");
    wait_until("the rejoin is recorded", HEAL_TIMEOUT, async || {
        fetch(&cluster, 1, "/v1/cluster").await["change"]["type"] == "rejoin"
    })
    .await;
    cluster.start_node(2);
    rejoin.wait().await.assert_success();

    cluster.wait_for_cluster_change().await;
    load.wait_for_reserved_units(20).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn five_nodes_survive_two_deaths_in_turn() {
    let settings =
        ClusterSettings { storage_node_count: 5, replica_count: Some(3), ..ClusterSettings::default() };
    let (mut cluster, load) = start_with_load(prepare_with_healing(settings)).await;

    for (dead, alive) in [(1, vec![2, 3, 4, 5]), (2, vec![3, 4, 5])] {
        cluster.kill(&[dead]);
        cluster.api.client.set_members(alive);
        await_cures(&cluster, dead, 1).await;
        load.wait_for_reserved_units(20).await;
    }
    assert_eq!(cluster.voters_by_shard().await, vec![[3, 4, 5]; cluster.shard_count().into()]);
    assert!(cluster.run_cli(&[3], "cluster status").await.stdout.contains("node 2 is evacuated"));

    cluster.start_node(1);
    fs::remove_dir_all(cluster.data_dir(2)).expect("the directory is removed");
    cluster.start_node(2);
    await_cures(&cluster, 1, 2).await;
    cluster.api.client.set_members(1..=5);
    wait_until("both nodes have a share again", HEAL_TIMEOUT, async || {
        let voters = cluster.voters_by_shard().await.concat();
        voters.contains(&1) && voters.contains(&2)
    })
    .await;

    cluster.wait_for_cluster_change().await;
    assert_eq!(steps_for(&cluster, 1).await[..2], ["evacuate_node", "finish_healing"]);
    wait_until_caught_up(&cluster).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn cluster_says_why_it_waits_and_an_evacuated_node_can_be_replaced() {
    let settings = ClusterSettings { spare_nodes: &[4, 5], ..ClusterSettings::default() };
    let (mut cluster, load) = start_with_load(prepare_with_healing(settings)).await;

    cluster.kill(&[3]);
    cluster.api.client.set_members([1, 2]);
    await_obstacle(&cluster, 2, 3, "no other storage node can take its replicas").await;
    let leader = cluster.leader_among(0, &[1, 2]).await;
    assert_eq!(cluster.api.metric_sum(leader, "flashsale_healing_blocked_nodes", "").await, Some(1));

    cluster.start_joining_nodes(&[4], NodeRole::Storage).await;
    cluster.run_cli(&[1], &cluster.add_node_args(&[4])).await.assert_success();
    await_cures(&cluster, 3, 1).await;
    assert_eq!(cluster.voters_by_shard().await, vec![[1, 2, 4]; cluster.shard_count().into()]);

    cluster.start_joining_nodes(&[5], NodeRole::Storage).await;
    let replace = format!("cluster replace --old 3 --new 5 --peer {}", cluster.ports.peer_address(5));
    cluster.run_cli(&[1], &replace).await.assert_success();
    cluster.api.client.set_members([1, 2, 4, 5]);
    cluster.wait_for_cluster_change().await;
    load.stop_and_check(&cluster).await;
}
