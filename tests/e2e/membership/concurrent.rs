//! Tests concurrent replacements. A second replacement of the same node is refused while the first is in
//! progress, and replacements of different nodes both complete.

use std::time::Duration;

use cluster::invariants::check_all;
use cluster::{BuyerLoad, Cluster, LoadProfile, Product, Settings, StockSampler, until};

use crate::membership::operator::{roles, spawn_replace, try_replace, wait_until_up};

const STOCK: u64 = 300;
const TIMEOUT: Duration = Duration::from_secs(20);

#[tokio::test]
async fn concurrent_replacements_both_complete() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5, 6], ..Settings::small() }).await;
    let profile = LoadProfile { pause: Duration::from_millis(80), ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), profile).await;
    let sampler = StockSampler::for_load(&cluster, &load);
    load.wait_for_grants(20).await;
    let configs = [(2, 4), (3, 5), (3, 6)].map(|(old, new)| (new, cluster.config_replacing(old, new)));
    for (node, config) in &configs {
        cluster.start_node_with(*node, config);
        wait_until_up(&cluster, *node).await;
    }
    let unrelated = spawn_replace(&cluster, &[1], 2, 4);
    let first = spawn_replace(&cluster, &[1], 3, 5);
    until("the first replacement has started", TIMEOUT, async || {
        roles(&cluster, 1, 5).await.iter().any(Option::is_some)
    })
    .await;
    let second = try_replace(&cluster, &[1], 3, 6).await;
    assert_eq!((second.status, second.stderr.lines().count()), (Some(1), 1), "{second:?}");
    let messages = ["node 5 is still replacing node 3", "node 3 was already replaced by node 5"];
    assert!(
        messages.iter().any(|message| second.stderr.contains(message)),
        "the error should name the first replacement: {second:?}"
    );
    for (running, old, new) in [(unrelated, 2, 4), (first, 3, 5)] {
        let run = running.wait().await;
        cluster.timeline.record(format!("replacing node {old} with node {new} returned {run:?}"));
        assert_eq!(run.status, Some(0), "{}", run.stderr);
        cluster.api.client.replace_member(old, new);
    }
    for node in [1, 4, 5] {
        assert_eq!(roles(&cluster, 4, node).await, vec![Some("voter".to_owned()); 3]);
    }
    assert_eq!(
        roles(&cluster, 4, 6).await,
        [None, None, None],
        "the refused replacement must change nothing"
    );
    // Nodes 2 and 3 would also exit on their own; another test covers that.
    cluster.kill(&[2, 3, 6]);
    cluster.wait_until_ready().await;
    load.wait_for_grants(20).await;
    let (records, samples) = (load.stop().await, sampler.stop().await);
    check_all(&cluster, &records, &samples, STOCK, &[]).await;
}
