//! A node is killed during a log write, and only the start of the frame reaches the disk.

use super::forgery;
use cluster::invariants::check_books;
use cluster::{Cluster, Crowd, Manners, Product, Settings};

const SHARD: u16 = 0;

#[tokio::test]
async fn what_was_half_written_is_cut_and_the_node_goes_on() {
    let mut cluster = Cluster::start(Settings::default()).await;
    let crowd = Crowd::enter(&cluster, Product::on_shard(SHARD, "shoe", 400), Manners::default()).await;
    crowd.buys(20).await;
    let leader = cluster.leader_of(&crowd.product()).await;
    for victim in [leader, cluster.others(leader)[0]] {
        cluster.kill(&[victim]);
        forgery::tear(&cluster.data(victim).join("log"), SHARD, Settings::default().segment_bytes).await;
        cluster.start_node(victim);
        cluster.ready().await;
        assert_eq!(cluster.node(victim).said("discarding torn final frame"), 1);
        crowd.buys(20).await;
    }
    let deals = crowd.leave().await;
    check_books(&cluster, &deals).await;
}
