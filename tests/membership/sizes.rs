//! Operating clusters of 1, 3, 5 and 7 nodes.

use std::future::ready;
use std::time::Duration;

use cluster::invariants::check_books;
use cluster::{Cluster, Crowd, Deal, Manners, Product, Settings, Weather, until};
use serde_json::Value;

use crate::operator::{Run, begin, is_up, replace, try_to_replace};

async fn check(cluster: &Cluster, nodes: &[u64], flags: &[&str]) -> Run {
    begin(cluster, nodes, &[&["cluster", "status", "--check"], flags].concat()).ended().await
}

async fn sell(cluster: &Cluster, product: &str) -> Vec<Deal> {
    let crowd = Crowd::enter(cluster, Product::new(product, 1_000), Manners::default()).await;
    crowd.buys(20).await;
    crowd.leave().await
}

fn configure(cluster: &Cluster, nodes: &[u64]) {
    std::fs::write(cluster.config(), Settings::default().text_of(cluster.ports, nodes)).expect("write file");
}

#[tokio::test]
async fn a_single_node_leads_and_reports_that_it_has_no_failover() {
    let mut cluster = Cluster::start(Settings { nodes: 1, ..Settings::default() }).await;
    assert_eq!(cluster.node(1).said("no failover"), 1);
    let run = check(&cluster, &[1], &[]).await;
    assert!(run.status == Some(0) && run.stdout.contains("no failover"), "{run:?}");
    // The alert for a shard without a leader reads this metric.
    assert_eq!(cluster.api.metric(1, "flashsale_raft_is_leader", "shard=\"0\"").await, Some(1));
    let run = try_to_replace(&cluster, &[1], 1, 2).await;
    assert!(run.status == Some(1) && run.stderr.contains("flashsale backup"), "{run:?}");
    assert!(cluster.stop(1).await.success());
    assert_eq!(check(&cluster, &[1], &[]).await.status, Some(1));
}

#[tokio::test]
async fn check_fails_as_soon_as_the_quorum_is_lost() {
    let mut cluster = Cluster::wired(Settings::default()).await;
    cluster.weather_around(1, Weather::Cut);
    let run = check(&cluster, &[1, 2, 3], &[]).await;
    assert_eq!(run.status, Some(0), "the quorum decides, not the isolated node: {run:?}");
    cluster.pause(2);
    let run = check(&cluster, &[3], &[]).await;
    assert!(run.status == Some(1) && run.stderr.contains("no quorum for shard 0, shard 1"), "{run:?}");
    cluster.kill(&[2]);
    let run = check(&cluster, &[1, 2, 3], &["--json"]).await;
    let status: Value = serde_json::from_str(&run.stdout).expect("valid JSON");
    assert_eq!((run.status, status["shards"][0].get("leader")), (Some(1), Some(&Value::Null)));
    assert_eq!(begin(&cluster, &[3], &["cluster", "status"]).ended().await.status, Some(0));
}

#[tokio::test]
async fn a_changed_node_count_is_refused_and_loses_nothing() {
    let mut cluster = Cluster::start(Settings { spares: &[4], ..Settings::default() }).await;
    let deals = sell(&cluster, "shoe").await;
    cluster.kill(&[1]);
    for nodes in [&[1][..], &[1, 2, 3, 4, 5]] {
        configure(&cluster, nodes);
        let exit = cluster.start_in_vain(1).await;
        assert_eq!(exit.status, Some(1), "{exit:?}");
        assert!(
            exit.stderr.contains("a 3-node cluster") && exit.stderr.contains("flashsale restore"),
            "{exit:?}"
        );
    }
    cluster.start_node(4);
    let warned = || ready(cluster.nodes[3].said("the running cluster has 3 nodes") > 0);
    until("the added node warns", Duration::from_secs(30), warned).await;
    assert!(!cluster.api.is_ready(4).await);
    cluster.kill(&[4]);

    configure(&cluster, &[5]);
    let config = cluster.config();
    let run = begin(&cluster, &[], &["config", "check", "--config", config.to_str().expect("valid UTF-8")])
        .ended()
        .await;
    assert!(run.stdout.contains("node-1 holds another node's data"), "{run:?}");

    configure(&cluster, &[1, 2, 3]);
    cluster.start_node(1);
    cluster.ready().await;
    check_books(&cluster, &deals).await;
}

#[tokio::test]
async fn a_backup_restores_into_any_size() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5, 6, 7], ..Settings::small() }).await;
    let mut deals = sell(&cluster, "three").await;
    for (name, size) in [("one", 1), ("seven", 7), ("five", 5)] {
        let backup = cluster.file(&format!("backup-{name}"));
        let backup = backup.to_str().expect("valid UTF-8");
        let run = begin(&cluster, &[1], &["backup", "--out", backup]).ended().await;
        assert_eq!(run.status, Some(0), "{run:?}");
        cluster.kill(&cluster.up());
        let config = cluster.config_of_another(name, &Vec::from_iter(1..=size), false);
        let restore = ["restore", "--from", backup, "--config", config.to_str().expect("valid UTF-8")];
        let run = begin(&cluster, &[], &restore).ended().await;
        assert_eq!(run.status, Some(0), "{run:?}");
        cluster.api.door.set_members(1..=size);
        (1..=size).for_each(|node| cluster.start_node_with(node, &config));
        cluster.ready().await;
        deals.extend(sell(&cluster, name).await);
    }
    check_books(&cluster, &deals).await;
}

#[tokio::test]
async fn two_lost_nodes_of_five_are_replaced() {
    let mut cluster = Cluster::start(Settings { nodes: 5, spares: &[6, 7], ..Settings::default() }).await;
    let deals = sell(&cluster, "shoe").await;
    cluster.kill(&[1, 2]);
    for (old, new) in [(1, 6), (2, 7)] {
        cluster.start_node_with(new, &cluster.config_with(old, new));
        is_up(&cluster, new).await;
        replace(&cluster, &[3, 4, 5], old, new).await;
    }
    check_books(&cluster, &deals).await;
    cluster.kill(&[3, 4]);
    sell(&cluster, "boot").await;
}
