//! A crowd makes a node's state grow fast: into memory that it has already, if it was told to take some ahead.

use std::time::Duration;

use crate::buyer::PRODUCT;
use crate::crowd::Crowd;
use crate::load::Load;
use cluster::{Cluster, NODES, Product, Settings};

/// What node 1 takes ahead.
const AHEAD: u64 = 256 << 20;
/// Enough for their pages to be most of what a node touches for the first time, and for a small part of what was taken ahead.
const HOLDS: u64 = 30_000;
const HELD_WITHIN: Duration = Duration::from_secs(120);
/// Longer than the second after which the allocator gives back what is free, unless it is told not to.
const CALM: Duration = Duration::from_secs(2);
/// So short that a fast machine does not hold many more than it is to.
const STINT: Duration = Duration::from_millis(200);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn holds_go_into_memory_that_was_taken_ahead() {
    let mut cluster = Cluster::prepare(Settings::default());
    cluster.node(1).told(vec![("FLASHSALE__STORAGE__PREFAULT_BYTES".to_owned(), AHEAD.to_string())]);
    cluster.begin().await;
    cluster.api.put(&Product::new(PRODUCT, 100_000_000)).await;
    let doors = NODES.map(|node| cluster.ports.http(node));
    // Meanwhile the program and its stacks are paged in as well.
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
    eprintln!("page faults for {held} holds: {with} with memory taken ahead, {one} and {other} without");
    assert!(4 * with < one.min(other));
    let memory = cluster.node(1).memory_bytes();
    assert!((AHEAD..2 * AHEAD).contains(&memory), "it has {memory} bytes");
}
