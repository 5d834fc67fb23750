//! Interrupts the CLI command that replaces a cluster node, at different stages, and checks that running the
//! command again completes the replacement.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use cluster::{BuyerLoad, Cluster, ClusterSettings, LoadProfile, NODE_IDS, Product, wait_until};

use crate::e2e::membership::replacement_steps::{
    fetch_shard_roles, replace_command_args, replace_node, start_and_wait_for_http, start_replacement_node,
};

const STOCK: u64 = 300;
const TIMEOUT: Duration = Duration::from_secs(20);

/// The node that is killed during the replacement. The CLI process is killed too.
#[derive(Clone, Copy, Debug)]
enum Victim {
    /// The node that the CLI sends the replacement request to.
    Coordinator,
    NewNode,
    /// The coordinator and the new node.
    Both,
}

/// The stage of the replacement at which the victim is killed.
#[derive(Clone, Copy, Debug)]
enum KillStage {
    /// As soon as the new node is a learner in any shard.
    Learner,
    /// As soon as the new node is a voter in any shard.
    Voter,
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn interrupted_replacement_resumes() {
    let mut cluster =
        Cluster::start(ClusterSettings { spare_nodes: &[4, 5, 6], ..ClusterSettings::with_small_log() })
            .await;
    let load =
        BuyerLoad::start_with_stock_sampling(&cluster, Product::new("shoe", STOCK), LoadProfile::default())
            .await;
    load.wait_for_reserved_units(40).await;
    let mut config_paths = BTreeMap::from(NODE_IDS.map(|node| (node, cluster.config_path())));
    let replacements = [
        (2, 4, Victim::Coordinator, KillStage::Learner),
        (3, 5, Victim::NewNode, KillStage::Voter),
        // Node 4 joined the cluster in the first replacement above.
        (4, 6, Victim::Both, KillStage::Learner),
    ];
    for (old, new, victim, stage) in replacements {
        config_paths.insert(new, start_replacement_node(&mut cluster, old, new).await);
        start_and_interrupt_replacement(&mut cluster, &config_paths, (old, new), (victim, stage)).await;
        load.wait_for_reserved_units(20).await;
        let remaining_nodes: Vec<u64> =
            cluster.api.client.members().into_iter().filter(|&node| node != old).collect();
        replace_node(&cluster, &remaining_nodes, old, new).await;
        let status = cluster.node(old).wait_for_exit().await;
        assert_eq!(status.code(), Some(1), "node {old} should exit after its removal: {status}");
        load.wait_for_reserved_units(20).await;
        cluster.wait_until_ready().await;
    }
    // Restart all nodes with configurations that still list removed nodes.
    let members = cluster.api.client.members();
    assert_eq!(members, [1, 5, 6]);
    cluster.kill(&members);
    members.into_iter().for_each(|node| cluster.start_node_with_config(node, &config_paths[&node]));
    cluster.wait_until_ready().await;
    load.wait_for_reserved_units(20).await;
    load.stop_and_check(&cluster).await;
}

/// Starts replacing `old` with `new`, kills the victim at the given stage and restarts it.
async fn start_and_interrupt_replacement(
    cluster: &mut Cluster,
    config_paths: &BTreeMap<u64, PathBuf>,
    (old, new): (u64, u64),
    (victim, stage): (Victim, KillStage),
) {
    let remaining_nodes: Vec<u64> =
        cluster.api.client.members().into_iter().filter(|&node| node != old).collect();
    let (coordinator, observer) = (remaining_nodes[0], remaining_nodes[1]);
    let cli_process = cluster.spawn_cli(&[coordinator], &replace_command_args(cluster, old, new));
    let has_reached_stage = |roles: Vec<Option<String>>| {
        roles.into_iter().flatten().any(|role| match stage {
            KillStage::Learner => true,
            KillStage::Voter => role != "learner",
        })
    };
    wait_until("the new node reaches the stage", TIMEOUT, async || {
        has_reached_stage(fetch_shard_roles(cluster, observer, new).await)
    })
    .await;
    cluster.timeline.record(format!("killing {victim:?} at stage {stage:?}"));
    let victims = match victim {
        Victim::Coordinator => vec![coordinator],
        Victim::NewNode => vec![new],
        Victim::Both => vec![coordinator, new],
    };
    cluster.kill(&victims);
    drop(cli_process);
    // The old node is still running, so a quorum is available whichever nodes were killed.
    for victim in victims {
        start_and_wait_for_http(cluster, victim, &config_paths[&victim]).await;
    }
}
