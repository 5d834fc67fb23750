//! Tests that a node whose state has diverged exits once a quorum disagrees with it, and not earlier.

use std::sync::Arc;
use std::time::Duration;

use cluster::{BuyerLoad, Cluster, ClusterSettings, LoadProfile, Product, wait_until};
use engine::{Command, ShardId};
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use raft::disk::RealDisk;
use raft::log::{Log, Options};
use raft::types::{Entry, Payload, RaftTypes};

/// A shard that node 1 leads whenever it can.
const SHARD: u16 = 0;
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
const MISMATCH_MESSAGE: &str = "replica states differ at log index";

#[tokio::test]
async fn diverged_node_exits_and_refuses_to_restart() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let load =
        BuyerLoad::start(&cluster, Product::on_shard(SHARD, "shoe", 400), LoadProfile::default()).await;
    load.wait_for_reserved_units(20).await;
    assert!(cluster.stop(3).await.success());
    corrupt_stock_in_log(&cluster, 3).await;

    let exit = cluster.start_expecting_exit(3).await;
    assert_eq!(exit.status, 1, "{}", exit.stderr);
    let divergence_lines: Vec<&str> = exit.stderr.lines().filter(|line| line.contains("diverged")).collect();
    let directory = cluster.data_dir(3).display().to_string();
    assert_eq!(divergence_lines.len(), 1, "divergence is logged once: {}", exit.stderr);
    for expected in ["node 3", "shard 0", "at log index", "keep", &*directory, "replace the node"] {
        assert!(divergence_lines[0].contains(expected), "`{expected}` not found in: {}", divergence_lines[0]);
    }

    cluster
        .start_expecting_exit(3)
        .await
        .assert_last_stderr_line(1, &["node 3 diverged", "refusing to start"]);

    load.wait_for_reserved_units(20).await;
    load.stop().await;
    for node in [1, 2] {
        assert!(cluster.node(node).describe_status().contains("is running"), "the other nodes keep running");
        wait_for_differing_replicas(&cluster, node, 0).await;
    }
}

#[tokio::test]
async fn two_differing_nodes_keep_running_until_third_breaks_tie() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let product = Product::on_shard(SHARD, "shoe", 400);
    let product_id = product.id.clone();
    let load = BuyerLoad::start(&cluster, product, LoadProfile::default()).await;
    load.wait_for_reserved_units(20).await;
    load.stop().await;
    for node in [3, 2, 1] {
        assert!(cluster.stop(node).await.success());
    }
    corrupt_stock_in_log(&cluster, 1).await;

    cluster.start_node(1);
    cluster.start_node(2);
    for node in [1, 2] {
        wait_for_differing_replicas(&cluster, node, 1).await;
    }
    wait_until("the diverged node leads", WAIT_TIMEOUT, || async {
        cluster.api.shard(2, SHARD).await.is_some_and(|shard| shard.leader == Some(1))
    })
    .await;
    for node in [1, 2] {
        assert!(
            cluster.node(node).describe_status().contains("is running"),
            "no node exits without a quorum against it"
        );
        assert_eq!(
            cluster.node(node).count_in_log(MISMATCH_MESSAGE),
            1,
            "the mismatch is logged once a minute"
        );
    }

    cluster.start_node(3);
    let status = cluster.node(1).wait_for_exit().await;
    assert_eq!(status.code(), Some(1));
    assert_eq!(cluster.node(1).count_in_log("node 1 diverged"), 1);
    let leader = cluster.leader_of(&product_id).await;
    assert!([2, 3].contains(&leader), "unexpected leader: {leader}");
    let load = BuyerLoad::start(&cluster, Product::on_shard(SHARD, "hat", 400), LoadProfile::default()).await;
    load.wait_for_reserved_units(20).await;
    load.stop().await;
    for node in [2, 3] {
        wait_for_differing_replicas(&cluster, node, 0).await;
    }
}

/// Waits until `node` reports that `count` other replicas of the shard differ from its own replica.
async fn wait_for_differing_replicas(cluster: &Cluster, node: u64, count: u64) {
    wait_until(&format!("node {node} reports {count} differing replicas"), WAIT_TIMEOUT, || async {
        cluster.api.metric_sum(node, "flashsale_raft_differing_replicas", "shard=\"0\"").await == Some(count)
    })
    .await;
}

/// Simulates memory corruption (valid checksums, different content) in the log of a stopped node: adds one
/// unit to the stock in the shard's last `SaveProduct` command.
async fn corrupt_stock_in_log(cluster: &Cluster, node: u64) {
    cluster.timeline.record(format!("alter the log of {node}"));
    let options = Options { segment_bytes: ClusterSettings::default().segment_bytes, ..Options::default() };
    let directory = cluster.data_dir(node).join("log");
    let log = Log::open(Arc::new(RealDisk), &directory, options).expect("log of a stopped node opens");
    let mut shard_log = log.shard(ShardId(SHARD));
    let entries = shard_log.try_get_log_entries(..).await.expect("entries can be read");
    let altered = entries
        .iter()
        .enumerate()
        .rev()
        .find_map(|(index, entry)| Some((index, with_extra_stock_unit(entry)?)));
    let (index, altered) = altered.expect("log has a SaveProduct command");
    let new_tail: Vec<Entry> = std::iter::once(altered).chain(entries[index + 1..].iter().cloned()).collect();
    shard_log.truncate_after(Some(entries[index - 1].log_id)).await.expect("truncation succeeds");
    let (sender, synced) = RaftTypes::oneshot();
    shard_log.append(new_tail, IOFlushed::signal(sender)).await.expect("append succeeds");
    synced.await.expect("log reports the flush").expect("sync succeeds");
    log.close().await;
}

fn with_extra_stock_unit(entry: &Entry) -> Option<Entry> {
    let EntryPayload::Normal(payload) = &entry.payload else { return None };
    let mut decoded = node::base::log_entry::decode(&payload.bytes).expect("valid entry");
    let mut commands = decoded.batch.proposals.iter_mut().map(|proposal| match &mut proposal.command {
        Command::Recorded(recorded) => &mut recorded.command,
        command => command,
    });
    let put = commands.find_map(|command| match command {
        Command::SaveProduct(save) => Some(&mut save.put),
        _ => None,
    })?;
    put.terms.stock += 1;
    let payload = Payload::from(node::base::log_entry::encode(decoded.nonce, &decoded.batch));
    Some(Entry { log_id: entry.log_id, payload: EntryPayload::Normal(payload) })
}
