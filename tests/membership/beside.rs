//! Tests concurrent replacements. A second replacement of the same node is refused while the first is in
//! progress, and replacements of different nodes both complete.

use std::time::Duration;

use crate::operator::{begin_to_replace, is_up, roles, try_to_replace};
use cluster::invariants::check_all;
use cluster::{Cluster, Crowd, Manners, Product, Settings, Watcher, until};

const STOCK: u64 = 300;
const SOON: Duration = Duration::from_secs(20);

#[tokio::test]
async fn two_at_once_do_not_starve_each_other() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5, 6], ..Settings::small() }).await;
    let manners = Manners { pause: Duration::from_millis(80), ..Manners::default() };
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), manners).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    crowd.buys(20).await;
    let configs = [(2, 4), (3, 5), (3, 6)].map(|(old, new)| (new, cluster.config_with(old, new)));
    for (node, config) in &configs {
        cluster.start_node_with(*node, config);
        is_up(&cluster, *node).await;
    }
    let beside = begin_to_replace(&cluster, &[1], 2, 4);
    let first = begin_to_replace(&cluster, &[1], 3, 5);
    until("the first replacement has started", SOON, async || {
        roles(&cluster, 1, 5).await.iter().any(Option::is_some)
    })
    .await;
    let second = try_to_replace(&cluster, &[1], 3, 6).await;
    assert_eq!((second.status, second.stderr.lines().count()), (Some(1), 1), "{second:?}");
    let words = ["node 5 is still replacing node 3", "node 3 was already replaced by node 5"];
    assert!(
        words.iter().any(|words| second.stderr.contains(words)),
        "the error should name the first replacement: {second:?}"
    );
    for (running, old, new) in [(beside, 2, 4), (first, 3, 5)] {
        let run = running.ended().await;
        cluster.story.tell(format!("replacing node {old} with node {new} returned {run:?}"));
        assert_eq!(run.status, Some(0), "{}", run.stderr);
        cluster.api.door.replaced(old, new);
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
    cluster.ready().await;
    crowd.buys(20).await;
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    check_all(&cluster, &deals, &samples, STOCK, &[]).await;
}
