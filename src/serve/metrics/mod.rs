//! Prometheus metrics, read from the node's state and counters on each scrape. A test checks that they match
//! `docs/reference/metrics.md`.

mod access;
pub(super) mod event_delivery;
mod journal_and_archive;
pub(super) mod payments;
mod process;
mod sale;
mod shards;
mod stock_lanes;
mod writer;

use std::sync::{Arc, Weak};

use node::Node;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use tokio::runtime::{Handle, RuntimeMetrics};
use writer::{MetricWriter, WriteResult};

/// Registers the node's metrics. Must be called on the node's main thread.
pub(super) fn register(registry: &mut Registry, node: &Arc<Node>) {
    let config = &node.config;
    let identity = Info::new([("cluster", config.cluster_name.clone()), ("node", config.node.to_string())]);
    registry.register("flashsale_node", "Cluster name and node id", identity);
    registry.register_collector(Box::new(NodeMetrics(Arc::downgrade(node), Handle::current().metrics())));
}

/// A collector that reports nothing once the node is dropped.
#[derive(Debug)]
struct NodeMetrics(Weak<Node>, RuntimeMetrics);

impl Collector for NodeMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> WriteResult {
        let Some(node) = self.0.upgrade() else { return Ok(()) };
        let writer = &mut MetricWriter(&mut encoder);
        sale::write(writer, &node)?;
        access::write_access_metrics(writer, &node)?;
        stock_lanes::write(writer, &node)?;
        shards::write_request_metrics(writer, &node)?;
        shards::write_replication_metrics(writer, &node)?;
        shards::write_healing_metrics(writer, &node)?;
        shards::write_storage_metrics(writer, &node)?;
        journal_and_archive::write_journal_metrics(writer, &node)?;
        journal_and_archive::write_archive_metrics(writer, &node)?;
        process::write_process_metrics(writer, self.1.worker_total_busy_duration(0))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use engine::{Command, ShardId};
    use node::replica::shard::request::ShardOp;
    use tokio::time::Instant;

    use super::*;
    use crate::test_node::start_cluster;

    fn scrape(node: &Arc<Node>) -> String {
        let mut registry = Registry::default();
        register(&mut registry, node);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry)
            .expect("encoding to a string succeeds");
        text
    }

    fn metric_value(text: &str, name: &str) -> f64 {
        let line = text.lines().find_map(|line| line.strip_prefix(name));
        line.unwrap_or_else(|| panic!("no {name} in\n{text}")).trim().parse().expect("a number")
    }

    /// The test stops one of three nodes, so that the leader has a replication lag to report.
    #[tokio::test(flavor = "local")]
    async fn commands_update_stage_duration_and_replication_lag_metrics() {
        let data_dir = tempfile::tempdir().expect("a directory");
        let mut nodes = start_cluster(3, data_dir.path()).await;
        // The product does not exist, but the command still goes through the log, which is all that this test
        // needs.
        let pause = Command::PauseProduct("nothing".parse().expect("valid product id"));
        let deadline = Instant::now() + Duration::from_secs(60);
        let third_node = nodes.pop().expect("three were started");
        let result =
            third_node.router.request(ShardId(0), ShardOp::Command(pause.clone(), None), deadline).await;
        assert!(result.is_ok(), "the cluster bootstraps once all nodes are up: {result:?}");
        Arc::into_inner(third_node).expect("no other references").stop().await;
        for node in &nodes {
            let result =
                node.router.request(ShardId(0), ShardOp::Command(pause.clone(), None), deadline).await;
            assert!(result.is_ok(), "{result:?}");
        }
        let scrapes: Vec<String> = nodes.iter().map(scrape).collect();
        let is_leader = |text: &&String| metric_value(text, "flashsale_raft_is_leader{shard=\"0\"}") == 1.0;
        let leader_metrics = scrapes.iter().find(is_leader).expect("one node is the leader");
        let follower_metrics = scrapes.iter().find(|text| !is_leader(text)).expect("one node is a follower");
        for stage in ["queue", "commit"] {
            let count_metric =
                format!("flashsale_stage_duration_seconds_count{{shard=\"0\",stage=\"{stage}\"}}");
            let inf_bucket = format!(
                "flashsale_stage_duration_seconds_bucket{{le=\"+Inf\",shard=\"0\",stage=\"{stage}\"}}"
            );
            assert!(metric_value(leader_metrics, &count_metric) >= 2.0, "{stage}");
            assert_eq!(
                metric_value(leader_metrics, &inf_bucket),
                metric_value(leader_metrics, &count_metric),
                "{stage}"
            );
        }
        assert!(
            metric_value(
                follower_metrics,
                "flashsale_stage_duration_seconds_count{shard=\"0\",stage=\"forward\"}"
            ) >= 1.0
        );
        assert!(
            metric_value(leader_metrics, "flashsale_raft_replication_lag_entries{shard=\"0\",node=\"3\"}")
                > 0.0
        );
        assert!(
            !follower_metrics.contains("flashsale_raft_replication_lag_entries{"),
            "only the leader reports replication lag"
        );
        assert!(leader_metrics.contains("flashsale_log_sync_duration_seconds_bucket{le=\"+Inf\"}"));
        for node in nodes {
            Arc::into_inner(node).expect("no other references").stop().await;
        }
    }
}
