//! Tests invalid replacements. Each must fail with a one-line reason and leave the membership unchanged.

use std::time::Duration;

use cluster::{Cluster, Settings, until};

use crate::membership::operator::{replace, roles, try_replace, wait_until_up};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Asserts that a replacement fails with a one-line error that contains all of `expected`.
async fn assert_refused(cluster: &Cluster, old: u64, new: u64, expected: &[&str]) {
    let run = try_replace(cluster, &[1], old, new).await;
    assert_eq!((run.status, run.stdout.as_str()), (Some(1), ""), "{}", run.stderr);
    assert_eq!(run.stderr.lines().count(), 1, "{}", run.stderr);
    expected.iter().for_each(|fragment| {
        assert!(run.stderr.contains(fragment), "`{fragment}` is not in: {}", run.stderr)
    });
    for node in 1..=3 {
        assert_eq!(
            roles(cluster, 1, node).await,
            vec![Some("voter".to_owned()); 3],
            "membership must be unchanged"
        );
    }
}

#[tokio::test]
async fn unsafe_replacements_are_refused() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5, 6], ..Settings::small() }).await;
    assert_refused(&cluster, 2, 4, &["node 4 cannot join", "refused"]).await;
    assert_refused(&cluster, 2, 2, &["node 2 cannot replace itself"]).await;
    assert_refused(&cluster, 2, 3, &["node 3 is already a member"]).await;

    let config = cluster.config_replacing(2, 4);
    let text = std::fs::read_to_string(&config).expect("read config file");
    let other_cluster = cluster.file("foreign.toml");
    let other = text.replace("name = \"test\"", "name = \"another\"").replace("\"nodes\"", "\"others\"");
    std::fs::write(&other_cluster, other).expect("write file");
    cluster.start_node_with(4, &other_cluster);
    wait_until_up(&cluster, 4).await;
    assert_refused(&cluster, 2, 4, &["node 4 cannot join", "cluster \"another\""]).await;
    cluster.kill(&[4]);

    cluster.start_node_with(4, &config);
    wait_until_up(&cluster, 4).await;
    assert_refused(&cluster, 7, 4, &["node 7 is not a member"]).await;
    // A pair that never took part in a replacement must not be reported as done, and no node may be retired.
    assert_refused(&cluster, 7, 3, &["node 7 is not a member", "`--old` names the node to remove"]).await;
    assert_refused(&cluster, 4, 2, &["node 4 is not a member", "`flashsale cluster status`"]).await;
    cluster.kill(&[3]);
    check_refused_without_quorum(&cluster).await;
    let config = cluster.config();
    cluster.start_node_with(3, &config);
    until("node 3 is ready", TIMEOUT, || cluster.api.is_ready(3)).await;
    replace(&cluster, &[1, 3], 2, 4).await;
    check_after_replacement(&cluster).await;
}

/// Checks the refusals after node 4 has replaced node 2. Repeating the same replacement still succeeds.
async fn check_after_replacement(cluster: &Cluster) {
    let refusals = [
        (4, 2, "node 2 was already replaced, and its id cannot be reused"),
        (2, 5, "node 2 was already replaced by node 4: to replace that node, use `--old 4 --new 5`"),
        (2, 3, "node 2 was already replaced by node 4"),
        (7, 4, "node 4 is already the replacement for node 2"),
        (3, 4, "node 4 is already the replacement for node 2"),
    ];
    for (old, new, expected) in refusals {
        let run = try_replace(cluster, &[4, 1], old, new).await;
        assert_eq!((run.status, run.stderr.lines().count()), (Some(1), 1), "{run:?}");
        assert!(run.stderr.contains(expected), "{run:?}");
    }
    let again = try_replace(cluster, &[3], 2, 4).await;
    assert_eq!(again.status, Some(0), "{again:?}");
    for node in [1, 3, 4] {
        assert_eq!(
            roles(cluster, 1, node).await,
            vec![Some("voter".to_owned()); 3],
            "membership must be unchanged"
        );
    }
}

async fn check_refused_without_quorum(cluster: &Cluster) {
    let run = try_replace(cluster, &[1], 2, 4).await;
    assert_eq!(run.status, Some(1), "{}", run.stderr);
    assert!(run.stderr.contains("node 3 is not responding"), "{}", run.stderr);
    assert_eq!(roles(cluster, 1, 4).await, [None, None, None]);
}

#[tokio::test]
async fn node_with_different_history_is_refused() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5, 6], ..Settings::small() }).await;
    let text = std::fs::read_to_string(cluster.config()).expect("read config file");
    let (_, nodes) = text.split_once("\n[[node]]").expect("config has a node section");
    let others = [4, 5, 6].map(|node| {
        let (http, peer) = (cluster.ports.http(node), cluster.ports.peer(node));
        format!(
            "\n[[node]]\nid = {node}\nhttp = {{ listen = \"{http}\" }}\npeer = {{ listen = \"{peer}\" }}\n"
        )
    });
    let text = text.replace(&format!("\n[[node]]{nodes}"), &others.concat());
    let separate = cluster.file("apart.toml");
    std::fs::write(&separate, text).expect("write file");
    for node in [4, 5, 6] {
        cluster.start_node_with(node, &separate);
    }
    cluster.wait_until_ready().await;
    assert_refused(&cluster, 2, 4, &["node 4 already has data from a different history"]).await;
}
