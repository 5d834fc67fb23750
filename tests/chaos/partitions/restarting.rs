//! Restarts combined with network faults: one follower restarts while the other is isolated, and leaders
//! restart on slow links.

use cluster::LinkState;

use super::sale::PartitionSale;

#[tokio::test]
async fn acknowledged_writes_survive_partition_with_restart() {
    let mut sale = PartitionSale::start().await;
    for link_state in [LinkState::Blackhole, LinkState::Disconnected] {
        let leader = sale.leader().await;
        let [isolated, restarted] = sale.cluster.others(leader);
        sale.cluster.set_node_links(isolated, link_state);
        sale.wait_for_progress().await;
        sale.cluster.kill(&[restarted]);
        sale.cluster.start_node(restarted);
        sale.assert_recovers().await;
        sale.wait_for_progress().await;
        // The isolated node rejoins without the latest committed entries, and may start an election
        // immediately.
        sale.cluster.kill(&[restarted]);
        sale.cluster.set_node_links(isolated, LinkState::Healthy);
        sale.assert_recovers().await;
        sale.cluster.start_node(restarted);
        sale.heal().await;
        sale.wait_for_progress().await;
    }
    sale.finish(Vec::new()).await;
}

#[tokio::test]
async fn leadership_transfers_under_load_on_slow_links() {
    let mut sale = PartitionSale::start().await;
    sale.cluster.set_all_links(LinkState::Delayed(std::time::Duration::from_millis(20)));
    for _ in 0..2 {
        let leader = sale.leader().await;
        let status = sale.cluster.stop(leader).await;
        assert!(status.success(), "{status}");
        sale.assert_recovers().await;
        sale.wait_for_progress().await;
        sale.cluster.start_node(leader);
        sale.cluster.wait_until_ready().await;
        sale.wait_for_progress().await;
    }
    sale.heal().await;
    sale.finish(Vec::new()).await;
}
