//! Injects a bug into real nodes to verify that the cluster invariant checks detect it.
//!
//! Only a build that includes the simulation crate (`cargo test --workspace`) compiles the injectable bugs
//! into the nodes. Such a binary must not be mistaken for one that can run a sale.

use std::panic::AssertUnwindSafe;
use std::process::Command;

use cluster::invariants::check_cluster_state;
use cluster::{BuyerLoad, Cluster, ClusterSettings, LoadProfile, Product, flashsale_binary};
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
    // Either symptom proves that the bug was detected. The stock audit may fail, or a node may first freeze
    // the inconsistent product, so that a buyer gets `sale_paused`. Nothing else pauses this sale.
    assert!(message.contains("sale_paused") || message.contains("the audit of node"), "{message}");
}

#[tokio::test]
async fn build_with_fault_injection_says_so_and_cannot_be_packaged() {
    let settings = ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() };
    let mut cluster = Cluster::start(settings).await;
    assert_eq!(cluster.node(1).count_in_log("test build with fault injection"), 1);
    let version = cluster.run_cli(&[], "--version").await.stdout;
    assert!(version.contains("test build with fault injection"), "{version}");

    let mut package = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/package"));
    package.arg("--tarball-only").arg("--binary").arg(flashsale_binary());
    let output = package.arg("--out").arg(cluster.file_path("packages")).output().expect("the script runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains("is a test build"), "{stderr}");
}

async fn run_load_and_check_state(cluster: &Cluster) {
    let profile = LoadProfile {
        cancel_percent: 100,
        pay_percent: 0,
        replaces_sold_out_product: false,
        ..LoadProfile::default()
    };
    let load = BuyerLoad::start(cluster, Product::new("shoe", 1_000), profile).await;
    load.wait_for_reserved_units(1).await;
    check_cluster_state(cluster, &load.stop().await).await;
}
