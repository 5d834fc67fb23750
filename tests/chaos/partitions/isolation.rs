//! Isolates the leader or a follower from all other nodes.

use std::time::{Duration, Instant};

use cluster::{Cluster, LinkState, Settings, let_time_pass};

use super::pinned_buyers::PinnedBuyers;
use super::sale::PartitionSale;

/// Duration of a follower's isolation. Spans several election timeouts.
const ISOLATION_TIME: Duration = Duration::from_millis(1_500);

#[tokio::test]
async fn isolated_leader_serves_nothing_while_others_keep_selling() {
    let mut sale = PartitionSale::start().await;
    let mut extra_records = Vec::new();
    for (number, link_state) in (0..).zip([LinkState::Blackhole, LinkState::Disconnected]) {
        let leader = sale.leader().await;
        sale.cluster.set_node_links(leader, link_state);
        let pinned = PinnedBuyers::start(&sale.cluster, leader, sale.product(), number);
        sale.assert_recovers().await;
        sale.wait_for_leader_among(&sale.cluster.others(leader)).await;
        sale.wait_for_progress().await;
        let healed_at = Instant::now();
        sale.heal().await;
        extra_records.extend(pinned.finish_after(healed_at).await);
        sale.wait_for_progress().await;
    }
    sale.finish(extra_records).await;
}

#[tokio::test]
async fn isolated_follower_rejoins_without_election() {
    let mut sale = PartitionSale::start_on(Cluster::start_with_proxies(Settings::exclusive()).await).await;
    for link_state in [LinkState::Blackhole, LinkState::Disconnected] {
        let leader = sale.leader().await;
        let term = sale.term(leader).await;
        let follower = sale.cluster.others(leader)[0];
        sale.cluster.set_node_links(follower, link_state);
        sale.assert_recovers().await;
        let_time_pass(ISOLATION_TIME).await;
        sale.wait_for_progress().await;
        sale.heal().await;
        sale.wait_for_progress().await;
        assert_eq!(sale.term(leader).await, term, "the rejoining follower must not force an election");
    }
    sale.finish(Vec::new()).await;
}
