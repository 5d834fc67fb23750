//! Injects a bug into real nodes to verify that the cluster invariant checks detect it.
//!
//! Bug injection is compiled in only when the nodes are built together with the simulation (`cargo test
//! --workspace`), so benchmarked binaries never contain it.

use std::panic::AssertUnwindSafe;

use cluster::invariants::check_cluster_state;
use cluster::{BuyerLoad, Cluster, ClusterSettings, LoadProfile, Product};
use futures_util::FutureExt;

#[tokio::test]
async fn double_release_of_units_is_detected() {
    let mut cluster = Cluster::prepare(ClusterSettings::default());
    cluster.set_env("FLASHSALE_INJECTED_BUG", "units-twice");
    cluster.start_all().await;
    let payload = AssertUnwindSafe(run_load_and_check_state(&cluster))
        .catch_unwind()
        .await
        .expect_err("the injected bug was not detected; was the whole workspace built?");
    let message = payload.downcast::<String>().expect("panic payload is a string");
    // Nodes freeze a product whose stock is inconsistent, so a buyer may get `sale_paused` before the audit
    // runs. Nothing else pauses the sale in this test.
    assert!(message.contains("sale_paused") || message.contains("the audit of node"), "{message}");
}

async fn run_load_and_check_state(cluster: &Cluster) {
    let profile = LoadProfile {
        cancel_percent: 100,
        pay_percent: 0,
        replaces_sold_out_product: false,
        ..LoadProfile::default()
    };
    let load = BuyerLoad::start(cluster, Product::new("shoe", 1_000), profile).await;
    load.wait_for_grants(1).await;
    check_cluster_state(cluster, &load.stop().await).await;
}
