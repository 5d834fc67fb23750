//! Replica reports with many products.

use crate::cluster::{Cluster, SHARD, put_products};

#[tokio::test(flavor = "local")]
async fn large_reports_are_complete() {
    // More than fit in one response.
    const PRODUCTS: usize = 50_000;
    let cluster = Cluster::start().await;
    put_products(&cluster.leader, 0..PRODUCTS).await;
    cluster.wait_applied().await;
    let reports = cluster.followers[1].reports(SHARD, true, None).await;
    assert_eq!(reports.iter().map(|report| report.node).collect::<Vec<_>>(), [3, 1, 2]);
    for report in &reports {
        let audit = report.audited.as_ref().unwrap();
        assert!(audit.hash_matches);
        assert_eq!(audit.products.len(), PRODUCTS, "node {}", report.node);
        assert_eq!(audit.products, reports[0].audited.as_ref().unwrap().products, "node {}", report.node);
        assert!(audit.products.iter().all(engine::ProductAudit::is_consistent));
    }
    let filtered = cluster.followers[1].reports(SHARD, true, Some("product-7".parse().unwrap())).await;
    assert!(filtered.iter().all(|report| report.audited.as_ref().unwrap().products.len() == 1));
    assert!(cluster.leader.reports(SHARD, false, None).await.iter().all(|report| report.audited.is_none()));
    cluster.stop().await;
}
