//! A node that restarts without its data directory or log may have lost acknowledged writes, so it is
//! rejected or refuses to start.

use std::time::Duration;

use cluster::{BuyerLoad, Cluster, LoadProfile, Product, Settings, ShardState, until};

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of entries that a follower may lag under load.
const LAG_MAX: u64 = 64;

#[tokio::test]
async fn node_is_rejected_until_its_directory_is_restored() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let load = BuyerLoad::start(&cluster, Product::new("shoe", 200), LoadProfile::default()).await;
    load.wait_for_grants(20).await;
    cluster.kill(&[2]);
    let (data, moved) = (cluster.data_dir(2), cluster.data_dir(2).with_extension("aside"));
    std::fs::rename(&data, &moved).expect("rename succeeds");
    let exit = cluster.start_expecting_exit(2).await;
    let last_line = exit.stderr.lines().last().unwrap_or_default();
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    assert!(
        last_line.contains("node 2") && last_line.contains("restore access to its original directory"),
        "{last_line}"
    );
    load.wait_for_grants(20).await;

    std::fs::remove_dir_all(&data).expect("new directory is removed");
    std::fs::rename(&moved, &data).expect("rename succeeds");

    let (log, moved) = (data.join("log"), data.join("log-aside"));
    std::fs::rename(&log, &moved).expect("rename succeeds");
    let exit = cluster.start_expecting_exit(2).await;
    let last_line = exit.stderr.lines().last().unwrap_or_default();
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    assert!(last_line.contains(&format!("{} has no segments", log.display())), "{last_line}");
    std::fs::rename(&moved, &log).expect("rename succeeds");
    cluster.start_node(2);
    cluster.wait_until_ready().await;
    let is_lagging = async || {
        let shards = cluster.api.shards(1).await.unwrap_or_default();
        let index = |shard: &ShardState, node| shard.replica(node).map_or(0, |replica| replica.applied_index);
        shards.iter().any(|shard| index(shard, 2) + LAG_MAX < index(shard, 1))
    };
    until("node 2 has caught up", WAIT_TIMEOUT, || async { !is_lagging().await }).await;
    load.wait_for_grants(20).await;
    drop(load.stop().await);
}
