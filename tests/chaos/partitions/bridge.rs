//! Bridge partition: two nodes cannot reach each other, but both can reach the third.

use cluster::LinkState;

use super::sale::PartitionSale;

#[tokio::test]
async fn cluster_stays_available_in_bridge_partition() {
    let mut sale = PartitionSale::start().await;
    for link_state in [LinkState::Blackhole, LinkState::Disconnected] {
        let leader = sale.leader().await;
        let [one, other] = sale.cluster.others(leader);
        // The leader is first the bridge, then one of the separated nodes.
        for (left, right) in [(one, other), (leader, other)] {
            sale.cluster.set_links_between(left, right, link_state);
            sale.assert_recovers().await;
            sale.wait_for_progress().await;
            sale.heal().await;
        }
    }
    sale.finish(Vec::new()).await;
}
