//! Restarts combined with network faults: one follower restarts while the other is isolated, and leaders
//! restart on slow links.

use super::sale::Sale;
use cluster::Weather;

#[tokio::test]
async fn what_was_promised_outlives_a_partition_and_a_restart_at_once() {
    let mut sale = Sale::open().await;
    for weather in [Weather::Silent, Weather::Cut] {
        let leader = sale.leader().await;
        let [alone, restarted] = sale.cluster.others(leader);
        sale.cluster.weather_around(alone, weather);
        sale.goes_on().await;
        sale.cluster.kill(&[restarted]);
        sale.cluster.start_node(restarted);
        sale.is_back().await;
        sale.goes_on().await;
        // The isolated node rejoins without the latest committed entries, and may start an election
        // immediately.
        sale.cluster.kill(&[restarted]);
        sale.cluster.weather_around(alone, Weather::Fair);
        sale.is_back().await;
        sale.cluster.start_node(restarted);
        sale.heal().await;
        sale.goes_on().await;
    }
    sale.close(Vec::new()).await;
}

#[tokio::test]
async fn leaders_change_under_load_on_slow_wires() {
    let mut sale = Sale::open().await;
    sale.cluster.weather_everywhere(Weather::Slow(std::time::Duration::from_millis(20)));
    for _ in 0..2 {
        let leader = sale.leader().await;
        let status = sale.cluster.stop(leader).await;
        assert!(status.success(), "{status}");
        sale.is_back().await;
        sale.goes_on().await;
        sale.cluster.start_node(leader);
        sale.cluster.ready().await;
        sale.goes_on().await;
    }
    sale.heal().await;
    sale.close(Vec::new()).await;
}
