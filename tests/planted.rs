//! Injects a bug into real nodes to verify that the cluster invariant checks detect it.
//!
//! Bug injection is compiled in only when the nodes are built together with the simulation (`cargo test
//! --workspace`), so benchmarked binaries never contain it.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;

use cluster::invariants::check_books;
use cluster::{Cluster, Crowd, Manners, NODES, Product, Settings};

#[tokio::test]
async fn units_that_are_given_back_twice_are_found() {
    let mut cluster = Cluster::prepare(Settings::default());
    for node in NODES {
        cluster.node(node).told(vec![("FLASHSALE_PLANTED".to_owned(), "units-twice".to_owned())]);
    }
    cluster.begin().await;
    let found = AssertUnwindSafe(sell(&cluster))
        .catch_unwind()
        .await
        .expect_err("the injected bug was not detected; was the whole workspace built?");
    let found = found.downcast::<String>().expect("panic payload is a string");
    // Nodes freeze a product whose stock is inconsistent, so a buyer may get `sale_paused` before the audit
    // runs. Nothing else pauses the sale in this test.
    assert!(found.contains("sale_paused") || found.contains("the audit of node"), "{found}");
}

async fn sell(cluster: &Cluster) {
    let manners = Manners { cancel_percent: 100, pay_percent: 0, restocked: false, ..Manners::default() };
    let crowd = Crowd::enter(cluster, Product::new("shoe", 1_000), manners).await;
    crowd.buys(1).await;
    check_books(cluster, &crowd.leave().await).await;
}
