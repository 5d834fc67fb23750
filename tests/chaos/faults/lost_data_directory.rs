//! Tests restarting a node without its data directory, without its log, or from an older copy of its data.
//! Such a node may have lost acknowledged writes, so it must refuse to start or be rejected by the cluster.

use std::path::Path;
use std::time::Duration;

use cluster::{BuyerLoad, Cluster, ClusterSettings, LoadProfile, Product, ShardState, wait_until};

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// A follower counts as caught up under load if it lags by at most this many log entries.
const LAG_ENTRIES_MAX: u64 = 64;

#[tokio::test]
async fn node_is_rejected_until_its_directory_is_restored() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", 200), LoadProfile::default()).await;
    load.wait_for_reserved_units(20).await;
    cluster.kill(&[2]);
    let (data_dir, moved_data_dir) = (cluster.data_dir(2), cluster.data_dir(2).with_extension("aside"));
    std::fs::rename(&data_dir, &moved_data_dir).expect("rename succeeds");
    let exit = cluster.start_expecting_exit(2).await;
    exit.assert_last_stderr_line(1, &["node 2", "restore access to its original directory"]);
    load.wait_for_reserved_units(20).await;

    std::fs::remove_dir_all(&data_dir).expect("new directory is removed");
    std::fs::rename(&moved_data_dir, &data_dir).expect("rename succeeds");

    let (log_dir, moved_log_dir) = (data_dir.join("log"), data_dir.join("log-aside"));
    std::fs::rename(&log_dir, &moved_log_dir).expect("rename succeeds");
    let exit = cluster.start_expecting_exit(2).await;
    exit.assert_last_stderr_line(1, &[&format!("{} has no segments", log_dir.display())]);
    std::fs::rename(&moved_log_dir, &log_dir).expect("rename succeeds");
    cluster.start_and_wait(&[2]).await;
    let is_lagging = async || {
        let shards = cluster.api.shards(1).await.unwrap_or_default();
        let applied_index =
            |shard: &ShardState, node| shard.replica(node).map_or(0, |replica| replica.applied_index);
        shards.iter().any(|shard| applied_index(shard, 2) + LAG_ENTRIES_MAX < applied_index(shard, 1))
    };
    wait_until("node 2 has caught up", WAIT_TIMEOUT, || async { !is_lagging().await }).await;
    load.wait_for_reserved_units(20).await;
    load.stop().await;
}

#[tokio::test]
async fn node_with_outdated_data_exits_and_refuses_to_restart() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    // Use shard 0, which node 2 does not lead. Its leader survives when node 2 is killed, and so remembers
    // which entries node 2 acknowledged.
    let load = BuyerLoad::start(&cluster, Product::on_shard(0, "shoe", 1_000), LoadProfile::default()).await;
    load.wait_for_reserved_units(20).await;
    cluster.kill(&[2]);
    let (data_dir, outdated_copy) = (cluster.data_dir(2), cluster.data_dir(2).with_extension("older"));
    copy_dir(&data_dir, &outdated_copy);
    cluster.start_and_wait(&[2]).await;
    load.wait_for_reserved_units(60).await;

    cluster.kill(&[2]);
    std::fs::remove_dir_all(&data_dir).expect("directory is removed");
    std::fs::rename(&outdated_copy, &data_dir).expect("rename succeeds");
    cluster.start_expecting_exit(2).await.assert_fails(1, "lost acknowledged entries");
    cluster
        .start_expecting_exit(2)
        .await
        .assert_last_stderr_line(1, &["refusing to start", "with a new one"]);

    load.wait_for_reserved_units(20).await;
    load.stop().await;
    for node in [1, 3] {
        assert_eq!(cluster.node(node).count_in_log("panicked"), 0, "the other nodes must not panic");
    }
}

fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("directory is created");
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("directory entry is readable");
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_dir(&from, &to);
        } else {
            std::fs::copy(&from, &to).expect("file is copied");
        }
    }
}
