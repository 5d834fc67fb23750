//! Asymmetric partitions, in which a node cannot send requests or cannot receive responses.

use cluster::LinkState;

use super::sale::PartitionSale;

#[tokio::test]
async fn leader_with_broken_outgoing_links_is_replaced() {
    let mut sale = PartitionSale::start().await;
    // With `OneWay`, the leader's entries arrive but it gets no acknowledgements. With the other states, it
    // cannot send at all.
    for link_state in [LinkState::Blackhole, LinkState::OneWay, LinkState::Disconnected] {
        let leader = sale.leader().await;
        let others = sale.cluster.others(leader);
        others.into_iter().for_each(|other| sale.cluster.set_link(leader, other, link_state));
        sale.assert_recovers().await;
        sale.wait_for_progress().await;
        sale.heal().await;
        sale.wait_for_progress().await;
    }
    sale.finish(Vec::new()).await;
}

#[tokio::test]
async fn followers_with_broken_links_to_leader_do_not_disrupt() {
    let mut sale = PartitionSale::start().await;
    for link_state in [LinkState::Blackhole, LinkState::OneWay, LinkState::Disconnected] {
        let leader = sale.leader().await;
        let others = sale.cluster.others(leader);
        others.into_iter().for_each(|other| sale.cluster.set_link(other, leader, link_state));
        sale.assert_recovers().await;
        sale.wait_for_progress().await;
        sale.heal().await;
        sale.wait_for_progress().await;
    }
    sale.finish(Vec::new()).await;
}
