//! Tests when new rules wait for a gateway. A node poses as an older release by supporting only older rules.

use std::future::ready;
use std::time::Duration;

use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, NodeRole, wait_until};
use engine::MAX_STATE_MACHINE_VERSION;
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(60);
const NEW: u16 = MAX_STATE_MACHINE_VERSION;
const OLD: u16 = NEW - 1;
const GATEWAY: u64 = 4;
const ALL_NODES: [u64; 4] = [1, 2, 3, GATEWAY];

fn prepare(gateway_count: u64, spare_nodes: &'static [u64]) -> Cluster {
    Cluster::prepare(ClusterSettings { gateway_count, spare_nodes, ..ClusterSettings::light_load() })
}

fn install(cluster: &mut Cluster, nodes: &[u64], rules: u16) {
    for &node in nodes {
        cluster.node(node).set_env("FLASHSALE_INJECTED_RULES", rules);
    }
}

async fn roll(cluster: &mut Cluster, nodes: &[u64], rules: u16) {
    install(cluster, nodes, rules);
    for &node in nodes {
        cluster.stop(node).await;
        cluster.start_and_wait(&[node]).await;
    }
}

async fn await_rules(cluster: &Cluster, rules: u16) {
    let sum = u64::from(rules * cluster.shard_count());
    for node in cluster.running_nodes().into_iter().filter(|node| NODE_IDS.contains(node)) {
        wait_until(&format!("node {node} has rules {rules}"), TIMEOUT, async || {
            cluster.api.metric_sum(node, "flashsale_rules", "").await == Some(sum)
        })
        .await;
    }
}

async fn await_status(cluster: &Cluster, expected: &Value) {
    let request = ApiRequest::get("/v1/cluster").with_admin_token();
    wait_until(&format!("the status has the rules {expected}"), TIMEOUT, async || {
        cluster.api.try_fetch_json(1, &request).await.is_some_and(|status| status["rules"] == *expected)
    })
    .await;
}

/// Restarts all storage nodes, so that each shard's leader decides anew, and checks that the gateway holds back the rules.
async fn assert_held_back(cluster: &mut Cluster) {
    const DECISIONS: [&str; 2] = ["stays active until", "is active; older"];
    let count_decisions = |cluster: &mut Cluster| -> usize {
        NODE_IDS.iter().flat_map(|&node| DECISIONS.map(|text| cluster.node(node).count_in_log(text))).sum()
    };

    cluster.kill(&NODE_IDS);
    install(cluster, &NODE_IDS, NEW);
    let expected_count = count_decisions(cluster) + usize::from(cluster.shard_count());
    cluster.start_and_wait(&NODE_IDS).await;
    wait_until("the leaders have decided", TIMEOUT, || ready(count_decisions(cluster) >= expected_count))
        .await;

    await_rules(cluster, OLD).await;
    let expected = json!({ "active": OLD, "newest": NEW, "held_back_by": [GATEWAY], "outdated_nodes": [] });
    await_status(cluster, &expected).await;
    let text = cluster.run_cli(&[2], "cluster status").await.stdout;
    assert!(text.contains(&format!("version {NEW} waits for node {GATEWAY};")), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_wait_for_the_last_gateway_and_an_older_one_is_not_ready_afterwards() {
    let mut cluster = prepare(1, &[]);
    install(&mut cluster, &ALL_NODES, OLD);
    cluster.start_all().await;
    await_rules(&cluster, OLD).await;

    roll(&mut cluster, &NODE_IDS, NEW).await;
    assert_held_back(&mut cluster).await;
    roll(&mut cluster, &[3], OLD).await;
    roll(&mut cluster, &[3, GATEWAY], NEW).await;
    await_rules(&cluster, NEW).await;

    cluster.stop(GATEWAY).await;
    install(&mut cluster, &[GATEWAY], OLD);
    cluster.start_node(GATEWAY);
    await_status(
        &cluster,
        &json!({ "active": NEW, "newest": NEW, "held_back_by": [], "outdated_nodes": [GATEWAY] }),
    )
    .await;
    let text = cluster.run_cli(&[2], "cluster status").await.stdout;
    assert!(text.contains("the active rules are too new for node 4"), "{text}");

    let http = cluster::http_client_builder().build().expect("a client");
    let url = format!("http://{}/readyz", cluster.ports.http_address(GATEWAY));
    wait_until("the gateway asks for a newer release", TIMEOUT, async || {
        let Ok(response) = http.get(&url).send().await else { return false };
        assert_eq!(response.status(), 503);
        response.text().await.is_ok_and(|text| text.contains("start this node with a newer flashsale"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn added_gateway_that_is_down_holds_back_the_rules_until_it_is_removed() {
    let mut cluster = prepare(0, &[GATEWAY]);
    install(&mut cluster, &ALL_NODES, OLD);
    cluster.start_all().await;
    await_rules(&cluster, OLD).await;
    cluster.start_joining_nodes(&[GATEWAY], NodeRole::Gateway).await;
    cluster.add_nodes(&[GATEWAY], "").await.assert_success();
    cluster.kill(&[GATEWAY]);

    assert_held_back(&mut cluster).await;

    cluster.remove_node(GATEWAY).await;
    await_rules(&cluster, NEW).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_and_restored_clusters_wait_for_a_gateway_only_in_a_later_upgrade() {
    let mut cluster = prepare(1, &[]);
    cluster.start_and_wait(&NODE_IDS).await;
    await_rules(&cluster, NEW).await;

    cluster.wipe(&NODE_IDS);
    install(&mut cluster, &NODE_IDS, OLD);
    cluster.start_and_wait(&NODE_IDS).await;
    cluster.run_cli(&[1], "backup --out backup").await.assert_success();
    assert_held_back(&mut cluster).await;

    let config = std::fs::read_to_string(cluster.config_path()).expect("the configuration is readable");
    let config = config.replace("name = \"test\"", "name = \"second\"");
    std::fs::write(cluster.config_path(), config).expect("the configuration is written");
    restore(&mut cluster, NEW).await;
    await_rules(&cluster, NEW).await;

    restore(&mut cluster, OLD).await;
    assert_held_back(&mut cluster).await;
    cluster.remove_node(GATEWAY).await;
    await_rules(&cluster, NEW).await;
}

async fn restore(cluster: &mut Cluster, rules: u16) {
    cluster.wipe(&NODE_IDS);
    for node in NODE_IDS {
        let args = format!("restore --from backup --config cluster.toml --node {node}");
        cluster.run_cli(&[1], &args).await.assert_success();
    }

    install(cluster, &NODE_IDS, rules);
    cluster.start_and_wait(&NODE_IDS).await;
}
