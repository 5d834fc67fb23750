//! A node's disk fills up.

use std::time::Duration;

use reqwest::Method;

use cluster::invariants::check_books;
use cluster::{Answer, Cluster, Crowd, Errand, Manners, Placing, Product, Settings, SmallDisk, until};

/// The shard whose preferred leader is node 1.
const SHARD: u16 = 0;
const SOON: Duration = Duration::from_secs(20);
/// Time allowed for the load to fill a segment on a busy machine.
const SEGMENT_WITHIN: Duration = Duration::from_secs(60);
/// Number of holds that the paused follower misses. Exceeds the lag allowed for the target of a leadership
/// transfer.
const BEHIND: u32 = 100;
/// Number of holds that fills more than two 2 MiB segments. Each hold is its own entry and takes at least one
/// page.
const FILLED_BY: u64 = 1_100;

#[tokio::test]
async fn a_full_disk_takes_the_lead_away_then_the_node_and_nothing_that_was_promised() {
    // No snapshot frees a segment here, but the log can free one by rewriting its live entries. Only small
    // segments fill with live entries quickly.
    let manners = Manners { buyers: 48, pause: Duration::from_millis(150), ..Manners::default() };
    let settings = Settings { segment_bytes: 1 << 20, ..Settings::default() };
    let mut cluster = Cluster::prepare(settings);
    // Large enough that the load does not fill the disk while the test waits for the node to report free
    // space.
    let disk = SmallDisk::mount(&cluster.data(1), "256m");
    cluster.node(1).launched_by(disk.launcher());
    cluster.begin().await;
    let product = Product::on_shard(SHARD, "shoe", 100_000);
    let name = product.id.clone();
    until("node 1 leads", SOON, || async { cluster.leader_of(&name).await == 1 }).await;
    let crowd = Crowd::enter(&cluster, product, manners).await;
    crowd.buys(20).await;

    cluster.story.tell("fill the disk of 1");
    disk.fill();
    until("node 1 reports low disk space", SEGMENT_WITHIN, || async {
        short_of_room(&cluster).await == Some(1)
    })
    .await;
    until("another node leads", SOON, || async { leader(&cluster).await.is_some_and(|leader| leader != 1) })
        .await;
    assert!(why_not_ready(&cluster).await.contains("no disk space"), "{}", why_not_ready(&cluster).await);
    crowd.buys(20).await;

    cluster.story.tell("free space on the disk of 1");
    disk.free();
    until("node 1 reports enough disk space", SOON, || async { short_of_room(&cluster).await == Some(0) })
        .await;
    until("node 1 leads again", SOON, || async { leader(&cluster).await == Some(1) }).await;
    assert!(cluster.api.is_ready(1).await);

    cluster.story.tell("fill the disk of 1 until it exits");
    crowd.hurry();
    disk.fill();
    let status = loop {
        crowd.buys(50).await;
        if let Some(status) = cluster.node(1).has_ended() {
            break status;
        }
    };
    assert_eq!(status.code(), Some(1), "expected exit code 1: {status}");
    assert_eq!(cluster.node(1).said("no disk space left in"), 1, "the cause is logged once");
    assert_eq!(cluster.node(1).said("panicked"), 0);
    crowd.buys(20).await;

    disk.free();
    cluster.start_node(1);
    cluster.ready().await;
    crowd.buys(20).await;
    let deals = crowd.leave().await;
    check_books(&cluster, &deals).await;
}

#[tokio::test]
async fn a_node_short_of_room_leads_what_no_other_can() {
    let mut cluster = Cluster::prepare(Settings { segment_bytes: 2 << 20, ..Settings::default() });
    let disk = SmallDisk::mount(&cluster.data(1), "256m");
    cluster.node(1).launched_by(disk.launcher());
    cluster.begin().await;
    let product = Product::on_shard(SHARD, "shoe", 100_000);
    let name = product.id.clone();
    cluster.api.put(&product).await;
    until("node 1 leads", SOON, || async { cluster.leader_of(&name).await == 1 }).await;
    // Send holds one at a time, so that the last segment does not fill before the test ends.
    let mut held = 0;
    disk.fill();
    while short_of_room(&cluster).await != Some(1) {
        assert!(
            held < FILLED_BY,
            "node 1 has not reported low disk space after {held} holds (over two segments)"
        );
        hold(&cluster, &name, &mut held, 1).await;
    }
    until("another node leads", SOON, || async { cluster.leader_of(&name).await != 1 }).await;

    let leader = cluster.leader_of(&name).await;
    let behind = if leader == 2 { 3 } else { 2 };
    cluster.pause(behind);
    for _ in 0..BEHIND {
        hold(&cluster, &name, &mut held, leader).await;
    }
    cluster.kill(&[leader]);
    cluster.resume(behind);
    // Only node 1 has the latest entries, so it must lead first.
    hold(&cluster, &name, &mut held, behind).await;
    until("the node with disk space leads", SOON, || async { cluster.leader_of(&name).await == behind })
        .await;
    hold(&cluster, &name, &mut held, behind).await;
    until("node 1 has every hold", SOON, || async {
        cluster.api.stock(1, &name).await.is_some_and(|stock| stock["held"] == held)
    })
    .await;
}

/// Reserves one unit for a new buyer, trying node `first` first.
async fn hold(cluster: &Cluster, product: &str, held: &mut u64, first: u64) {
    *held += 1;
    let buyer = format!("buyer-{held}");
    let placing = Placing { product: product.to_owned(), buyer, key: "hold".to_owned() };
    let sent = cluster.api.settle(first, &placing.errand()).await;
    assert!(sent.answer.as_ref().is_some_and(Answer::is_done), "{sent:?}");
}

/// Returns the shard's leader according to node 2.
async fn leader(cluster: &Cluster) -> Option<u64> {
    cluster.api.shard(2, SHARD).await?.leader
}

async fn short_of_room(cluster: &Cluster) -> Option<u64> {
    cluster.api.metric(1, "flashsale_log_short_of_room", "").await
}

/// Returns the body of node 1's 503 response to `/readyz`.
async fn why_not_ready(cluster: &Cluster) -> String {
    let answer = cluster.api.door.send(1, &Errand::new(Method::GET, "/readyz")).await.expect("node responds");
    assert_eq!(answer.status, 503);
    answer.body.to_string()
}
