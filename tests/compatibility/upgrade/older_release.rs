//! Tests the upgrade from a release before 0.7.0, which needs all nodes stopped.

use std::future::ready;

use cluster::invariants::{check_cluster_state, check_idempotent_replays};
use cluster::{
    BuyerLoad, ClusterSettings, LoadProfile, NODE_IDS, PaymentProviderSimulator, Product, wait_until,
};

use super::super::TIMEOUT;
use super::super::release::Release;
use super::{Build, SHARD_IDS, select_build, wait_for_state_machine_upgrade};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the released binary; run `.ci/extended upgrade`"]
async fn older_peers_are_refused_and_a_sale_that_was_killed_goes_on() {
    let mut cluster = Release::from_env().prepare_cluster(ClusterSettings::with_payment_provider());
    let _provider = PaymentProviderSimulator::start(&cluster, "").await;
    NODE_IDS.into_iter().for_each(|node| select_build(&mut cluster, node, Build::Released));
    cluster.start_all().await;
    let mut loads = Vec::new();
    for shard in SHARD_IDS {
        let profile = LoadProfile { buyer_count: 3, pay_percent: 60, ..LoadProfile::default() };
        loads.push(BuyerLoad::start(&cluster, Product::on_shard(shard, "load", 1_000_000), profile).await);
    }

    cluster.stop(1).await;
    select_build(&mut cluster, 1, Build::Current);
    cluster.start_node(1);
    wait_until("the upgraded node names the upgrade step", TIMEOUT, || {
        ready(cluster.node(1).count_in_log("node 2 runs a release before 0.7.0") > 0)
    })
    .await;
    for load in &loads {
        load.wait_for_reserved_units(20).await;
    }

    // The new rules wait for node 3, but those of 0.7.0 do not.
    cluster.kill(&NODE_IDS);
    NODE_IDS.into_iter().for_each(|node| select_build(&mut cluster, node, Build::Current));
    cluster.start_and_wait(&[1, 2]).await;
    for load in &loads {
        load.wait_for_reserved_units(20).await;
    }
    cluster.start_and_wait(&[3]).await;
    wait_for_state_machine_upgrade(&cluster).await;

    let mut history = Vec::new();
    for load in loads {
        history.extend(load.stop().await);
    }
    check_cluster_state(&cluster, &history).await;
    check_idempotent_replays(&cluster, &history).await;
}
