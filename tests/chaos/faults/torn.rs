//! A node is killed during a log write, and only the start of the frame reaches the disk.

use cluster::invariants::check_state;
use cluster::{BuyerLoad, Cluster, LoadProfile, Product, Settings};

use super::log_tampering;

const SHARD: u16 = 0;

#[tokio::test]
async fn torn_frame_is_discarded_on_restart() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let load =
        BuyerLoad::start(&cluster, Product::on_shard(SHARD, "shoe", 400), LoadProfile::default()).await;
    load.wait_for_grants(20).await;
    let leader = cluster.leader_of(&load.product()).await;
    for victim in [leader, cluster.others(leader)[0]] {
        cluster.kill(&[victim]);
        log_tampering::append_torn_frame(
            &cluster.data_dir(victim).join("log"),
            SHARD,
            Settings::default().segment_bytes,
        )
        .await;
        cluster.start_node(victim);
        cluster.wait_until_ready().await;
        assert_eq!(cluster.node(victim).log_count("discarding torn final frame"), 1);
        load.wait_for_grants(20).await;
    }
    let records = load.stop().await;
    check_state(&cluster, &records).await;
}
