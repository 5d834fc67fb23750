//! Tests what is left from an earlier cluster of the same name: nodes, configuration files and event cursors.

use std::time::Duration;

use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, NodeRole, Product, wait_until};
use engine::EventId;

use super::frozen_reads::wait_until_unready;

const TIMEOUT: Duration = Duration::from_secs(30);

async fn wait_for_log(cluster: &mut Cluster, node: u64, text: &str, count: usize) {
    let node = &*cluster.node(node);
    wait_until(&format!("node {} logs {text}", node.id), TIMEOUT, async || node.count_in_log(text) >= count)
        .await;
}

/// Backs up the cluster, stops it, and renames it in its configuration.
async fn back_up_and_rename(cluster: &mut Cluster) {
    cluster.run_cli(&[1], "backup --out backup").await.assert_success();
    let nodes = cluster.running_nodes();
    cluster.wipe(&nodes);
    let config = std::fs::read_to_string(cluster.config_path()).expect("the configuration is readable");
    let config = config.replace("name = \"test\"", "name = \"second\"");
    std::fs::write(cluster.config_path(), config).expect("the configuration is written");
}

async fn restore(cluster: &mut Cluster, nodes: &[u64]) {
    for node in nodes {
        let args = format!("restore --from backup --config cluster.toml --node {node}");
        cluster.run_cli(&[1], &args).await.assert_success();
    }
    cluster.start_and_wait(nodes).await;
}

#[tokio::test]
async fn gateway_of_an_earlier_cluster_is_the_only_node_that_exits() {
    let mut cluster =
        Cluster::start(ClusterSettings { gateway_count: 1, ..ClusterSettings::light_load() }).await;
    wait_for_log(&mut cluster, 4, "connected", 3).await;
    cluster.kill(&[4]);
    cluster.wipe(&NODE_IDS);
    cluster.start_and_wait(&NODE_IDS).await;
    cluster
        .start_expecting_exit(4)
        .await
        .assert_last_stderr_line(1, &["node 4 cannot run", "earlier cluster"]);

    std::fs::remove_dir_all(cluster.data_dir(4)).expect("directory is removed");
    cluster.start_and_wait(&[4]).await;
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    assert!(cluster.nodes.iter_mut().all(|node| node.try_wait().is_none()));
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn wiped_gateway_exits_although_its_configuration_lists_only_one_voter() {
    let settings =
        ClusterSettings { gateway_count: 1, spare_nodes: &[5, 6], ..ClusterSettings::light_load() };
    let mut cluster = Cluster::start(settings.clone()).await;
    wait_for_log(&mut cluster, 4, "connected", 3).await;
    let outdated = cluster.file_path("outdated.toml");
    std::fs::write(&outdated, settings.to_toml_with_nodes(cluster.ports, &[3, 4, 5, 6]))
        .expect("the file is written");

    cluster.wipe(&[4]);
    let exit = cluster.node(4).run_until_exit(&outdated).await;

    exit.assert_last_stderr_line(1, &["node 4 cannot run", "different data directory"]);
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn spare_that_met_a_voter_without_its_volume_does_not_evict_it() {
    let mut cluster =
        Cluster::start(ClusterSettings { spare_nodes: &[4], ..ClusterSettings::light_load() }).await;
    cluster.kill(&NODE_IDS);
    let (data_dir, volume) = (cluster.data_dir(2), cluster.file_path("volume"));
    std::fs::rename(&data_dir, &volume).expect("rename succeeds");
    cluster.start_node(2);
    cluster.start_joining_nodes(&[4], NodeRole::Storage).await;
    wait_for_log(&mut cluster, 4, "connected", 1).await;
    cluster.wipe(&[2]);
    std::fs::rename(&volume, &data_dir).expect("rename succeeds");

    cluster.start_node_with_config(2, &cluster.file_path("cluster-with-4.toml"));
    wait_until_unready(&cluster, 2, "node 4 is refused").await;
    cluster.start_node(1);
    assert_eq!(cluster.node(4).wait_for_exit().await.code(), Some(1));
    cluster.api.put_product(&Product::new("shoe", 5)).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn voter_of_an_earlier_restore_does_not_evict_the_majority() {
    let mut cluster = Cluster::start(ClusterSettings::light_load()).await;
    back_up_and_rename(&mut cluster).await;
    restore(&mut cluster, &NODE_IDS).await;
    cluster.kill(&[3]);
    cluster.wipe(&[1, 2]);
    restore(&mut cluster, &[1, 2]).await;
    cluster.start_node(3);
    wait_until_unready(&cluster, 3, "earlier cluster").await;
    for node in [1, 2] {
        wait_for_log(&mut cluster, node, "node 3 is refused", 1).await;
    }
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    assert!(cluster.api.is_ready(1).await && cluster.api.is_ready(2).await);
}

#[tokio::test]
async fn each_restore_has_its_own_event_ids_and_cursors() {
    let settings = ClusterSettings {
        storage_node_count: 1,
        gateway_count: 1,
        shard_count: 1,
        ..ClusterSettings::light_load()
    };
    let mut cluster = Cluster::start(settings).await;
    let events = |query: &str| ApiRequest::get(format!("/v1/events{query}")).with_service_token();
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    let mut previous = cluster.api.call(1, &events("")).await;
    back_up_and_rename(&mut cluster).await;
    cluster.set_env("FLASHSALE__CLUSTER__BOOTSTRAP", "false");
    let mut new_ids = Vec::new();
    for _ in 0..2 {
        restore(&mut cluster, &[1, 2]).await;
        cluster.api.put_product(&Product::new("hat", 5)).await;
        let page = cluster.api.call(1, &events("")).await;
        assert_eq!(page.body["data"][0], previous.body["data"][0], "the backup's event keeps its id");
        new_ids.push(page.body["data"][1]["id"].as_str().expect("an id").parse::<EventId>().expect("a UUID"));
        for (source, status) in [(&previous, 410), (&page, 200)] {
            let response =
                cluster.api.call(2, &events(&format!("?after={}", source.str_field("next_cursor")))).await;
            assert_eq!(response.status, status, "{response:?}");
        }
        previous = page;
        cluster.wipe(&[1, 2]);
    }
    assert_ne!(new_ids[0].random_bits(), new_ids[1].random_bits(), "the ids must differ even at equal times");
}

#[tokio::test]
async fn empty_nodes_create_no_cluster_if_bootstrap_is_forbidden() {
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    cluster.set_env("FLASHSALE__CLUSTER__BOOTSTRAP", "false");
    // A late mount cures this exit, so it must not look like a retirement.
    cluster.set_env("FLASHSALE_RETIRED_EXIT_CODE", "3");
    let one_node_config = cluster.write_other_cluster_config("test", &[1], false);
    let exit = cluster.node(1).run_until_exit(&one_node_config).await;
    exit.assert_last_stderr_line(1, &["`cluster.bootstrap` is false", "mount its volume"]);

    NODE_IDS.into_iter().for_each(|node| cluster.start_node(node));
    wait_for_log(&mut cluster, 2, "`cluster.bootstrap` is false", 1).await;
    wait_until_unready(&cluster, 2, "`cluster.bootstrap` is false").await;
}
