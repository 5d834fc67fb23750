//! Tests that an evacuation takes no node past its memory or its disk, and that one that is stuck can be ended.

use std::fs;

use cluster::{BuyerLoad, Cluster, ClusterSettings, LinkState, SmallDisk, wait_until, wait_until_some};

use super::self_healing::{
    HEAL_TIMEOUT, await_cures, await_obstacle, prepare_with_healing, start_with_load, steps_for,
};

pub(super) const MEMORY_LIMIT_ENV: &str = "FLASHSALE__LIMITS__MEMORY_BYTES";

pub(super) fn four_nodes(shard_count: u16) -> ClusterSettings {
    ClusterSettings {
        storage_node_count: 4,
        replica_count: Some(3),
        shard_count,
        ..ClusterSettings::default()
    }
}

async fn count_replicas(cluster: &Cluster) -> [usize; 4] {
    let voters = cluster.voters_by_shard().await.concat();
    [1, 2, 3, 4].map(|node| voters.iter().filter(|&&voter| voter == node).count())
}

async fn await_replicas(cluster: &Cluster, counts: [usize; 4]) {
    let description = format!("the nodes have {counts:?} replicas");
    wait_until(&description, HEAL_TIMEOUT, async || count_replicas(cluster).await == counts).await;
}

pub(super) fn restart_with_memory(cluster: &mut Cluster, node: u64, bytes: u64) {
    cluster.kill(&[node]);
    cluster.node(node).set_env(MEMORY_LIMIT_ENV, bytes);
    cluster.start_node(node);
}

#[tokio::test]
async fn evacuation_moves_what_fits_on_the_disks_and_the_rest_when_there_is_space() {
    if SmallDisk::should_skip_test() {
        return;
    }
    let settings = four_nodes(4);
    let free_bytes = 7 * u64::from(settings.segment_bytes);
    let mut cluster = prepare_with_healing(settings);
    let disk = SmallDisk::mount(&cluster.data_dir(1), "128m");
    cluster.node(1).set_wrapper_command(disk.wrapper_command());
    let (mut cluster, load) = start_with_load(cluster).await;

    let available = cluster.api.metric_sum(1, "flashsale_disk_available_bytes", "").await.expect("a metric");
    let filler_bytes = usize::try_from(available - free_bytes).expect("a small disk");
    fs::write(disk.path("other"), vec![0; filler_bytes]).expect("file is written");

    let plan = cluster.run_cli(&[2], "cluster remove-node 4 --dry-run").await;
    plan.assert_success();
    assert!(format!("{plan:?}").contains("may not fit: node 1 would need about"), "{plan:?}");

    cluster.kill(&[4]);
    cluster.api.client.set_members([1, 2, 3]);
    await_cures(&cluster, 4, 1).await;
    await_obstacle(&cluster, 2, 4, "of free disk space").await;
    await_replicas(&cluster, [3, 4, 4, 1]).await;
    load.wait_for_reserved_units(20).await;

    fs::remove_file(disk.path("other")).expect("file exists");
    await_cures(&cluster, 4, 2).await;
    await_replicas(&cluster, [4, 4, 4, 0]).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
async fn evacuation_waits_until_its_target_has_the_memory() {
    let (mut cluster, load) = start_with_load(prepare_with_healing(four_nodes(1))).await;
    let used =
        async || cluster.api.metric_sum(4, "flashsale_memory_used_bytes", "").await.filter(|&it| it > 0);
    let used_bytes = wait_until_some("node 4 has measured its memory", HEAL_TIMEOUT, used).await;
    restart_with_memory(&mut cluster, 4, used_bytes);

    cluster.kill(&[3]);
    cluster.api.client.set_members([1, 2]);
    await_obstacle(&cluster, 1, 3, "there is no room for shard 0: node 4").await;
    let leader = cluster.leader_among(0, &[1, 2]).await;
    assert_eq!(cluster.api.metric_sum(leader, "flashsale_healing_blocked_nodes", "").await, Some(1));
    assert_eq!(steps_for(&cluster, 3).await, [""; 0]);
    load.wait_for_reserved_units(20).await;

    restart_with_memory(&mut cluster, 4, used_bytes * 20);
    await_cures(&cluster, 3, 1).await;
    await_replicas(&cluster, [1, 1, 0, 1]).await;
    load.stop_and_check(&cluster).await;
}

/// Returns a cluster that cannot finish moving its shard from node 3 to node 4.
async fn start_stuck_evacuation() -> (Cluster, BuyerLoad) {
    let mut cluster = prepare_with_healing(four_nodes(1));
    cluster.install_proxies();
    let (mut cluster, load) = start_with_load(cluster).await;
    cluster.kill(&[3]);
    cluster.api.client.set_members([1, 2]);

    // A node becomes a voter only once it is connected to all the others. Node 1 is the preferred leader.
    wait_until("node 1 leads", HEAL_TIMEOUT, async || cluster.leader_among(0, &[1, 2]).await == 1).await;
    cluster.set_links_between(2, 4, LinkState::Disconnected);
    wait_until("the evacuation waits", HEAL_TIMEOUT, async || {
        cluster.run_cli(&[1], "cluster status").await.stdout.contains("node 2 cannot reach node 4 yet")
    })
    .await;
    (cluster, load)
}

#[tokio::test]
async fn aborted_evacuation_stays_stopped_until_an_operator_moves_the_replicas() {
    let (cluster, load) = start_stuck_evacuation().await;

    cluster.run_cli(&[1], "cluster abort").await.assert_success();
    cluster.set_links_between(2, 4, LinkState::Healthy);
    await_obstacle(&cluster, 1, 3, "its evacuation was aborted").await;
    assert_eq!(count_replicas(&cluster).await, [1, 1, 1, 0]);

    cluster.run_cli(&[1], "cluster rebalance").await.assert_success();
    await_replicas(&cluster, [1, 1, 0, 1]).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn node_that_returns_empty_rejoins_in_place_of_its_stuck_evacuation() {
    let (mut cluster, load) = start_stuck_evacuation().await;

    fs::remove_dir_all(cluster.data_dir(3)).expect("the directory is removed");
    cluster.start_node(3);
    await_cures(&cluster, 3, 1).await;
    let steps = ["evacuate_node", "retire_directory", "admit_directory", "finish_healing"];
    assert_eq!(steps_for(&cluster, 3).await[..4], steps);
    await_replicas(&cluster, [1, 1, 1, 0]).await;

    cluster.set_links_between(2, 4, LinkState::Healthy);
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn move_is_given_back_when_its_target_runs_short() {
    let (mut cluster, load) = start_stuck_evacuation().await;

    restart_with_memory(&mut cluster, 4, 1 << 20);
    await_obstacle(&cluster, 1, 3, "node 4 ran short during the last move").await;
    assert_eq!(count_replicas(&cluster).await, [1, 1, 1, 0]);
    load.wait_for_reserved_units(20).await;

    restart_with_memory(&mut cluster, 4, 4 << 30);
    cluster.set_links_between(2, 4, LinkState::Healthy);
    cluster.start_node(3);
    load.stop_and_check(&cluster).await;
}
