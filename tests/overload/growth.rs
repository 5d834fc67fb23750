//! Tests that `storage.prefault_bytes` avoids page faults while a node's state grows quickly.

use std::time::Duration;

use crate::buyer::PRODUCT;
use crate::crowd::Crowd;
use crate::load::Load;
use cluster::{Cluster, NODES, Product, Settings};

/// The memory that node 1 prefaults.
const AHEAD: u64 = 256 << 20;
/// Enough holds to cause most of a node's page faults, while using only a small part of the prefaulted
/// memory.
const HOLDS: u64 = 30_000;
const HELD_WITHIN: Duration = Duration::from_secs(120);
/// Longer than the one second after which the allocator returns free memory to the OS by default.
const CALM: Duration = Duration::from_secs(2);
/// Short enough that a fast machine does not overshoot `HOLDS` by much.
const STINT: Duration = Duration::from_millis(200);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn holds_go_into_memory_that_was_taken_ahead() {
    let mut cluster = Cluster::prepare(Settings::default());
    cluster.node(1).told(vec![("FLASHSALE__STORAGE__PREFAULT_BYTES".to_owned(), AHEAD.to_string())]);
    cluster.begin().await;
    cluster.api.put(&Product::new(PRODUCT, 100_000_000)).await;
    let doors = NODES.map(|node| cluster.ports.http(node));
    // The warm-up also pages in the program's code and stacks.
    Crowd::new(&doors, doors.len()).press(CALM).await;
    let mut crowd = Crowd::new(&doors, 128);
    let before = NODES.map(|node| (node, cluster.node(node).page_faults()));
    let mut load = Load::default();
    while load.granted() < HOLDS {
        load += crowd.press(STINT).await;
        assert!(load.took < HELD_WITHIN, "{load}");
    }
    let held = load.granted();
    let [with, one, other] = before.map(|(node, before)| cluster.node(node).page_faults() - before);
    eprintln!("page faults for {held} holds: {with} with prefaulting, {one} and {other} without");
    assert!(4 * with < one.min(other));
    let memory = cluster.node(1).memory_bytes();
    assert!((AHEAD..2 * AHEAD).contains(&memory), "node 1 uses {memory} bytes");
}
