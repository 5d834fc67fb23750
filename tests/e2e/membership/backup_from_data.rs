//! `flashsale backup --from-data`.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use cluster::invariants::wait_until_caught_up;
use cluster::{ApiRequest, CliOutput, Cluster, ClusterSettings, NODE_IDS, ReservationRequest, shard_of};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::backup_events_and_archive::read_event_feed;
use crate::e2e::archive::backdated_sale::{BackdatedSale, files_under};

fn settings(storage_node_count: u64) -> ClusterSettings {
    ClusterSettings { storage_node_count, segment_bytes: 1 << 20, ..ClusterSettings::light_load() }
}

fn contents(cluster: &Cluster, dir: &str) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = files_under(&cluster.file_path(dir)).into_iter();
    files.map(|path| (path.clone(), fs::read(path).expect("file is readable"))).collect()
}

fn find(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text.as_bytes())
}

async fn salvage(cluster: &Cluster, dirs: &str, out: &str) -> CliOutput {
    cluster.run_cli(&[], &format!("backup --from-data {dirs} --out {out} --json")).await
}

/// Restores the backup `name` on node 1.
async fn restore(cluster: &mut Cluster, name: &'static str) {
    cluster.kill(&cluster.running_nodes());
    drop(fs::remove_dir_all(cluster.file_path("restored")));
    let config = cluster.write_other_cluster_config("restored", &[1], false);
    cluster.run_cli(&[], &format!("restore --from {name} --config restored.toml")).await.assert_success();
    cluster.api.client.set_members(vec![1]);
    cluster.start_node_with_config(1, &config);
    cluster.wait_until_ready().await;
}

#[tokio::test]
async fn refuses_running_and_foreign_nodes_and_reads_a_damaged_log_up_to_the_damage() {
    let mut sale = BackdatedSale { cluster: Cluster::start(settings(1)).await };
    sale.cluster.run_cli(&[1], "backup --out foreign-backup").await.assert_success();
    salvage(&sale.cluster, "nodes", "out").await.assert_one_line_error(1, &["node-1", "running node"]);
    sale.cluster.kill(&[1]);
    fs::rename(sale.cluster.file_path("nodes"), sale.cluster.file_path("foreign")).expect("renamed");
    sale.cluster.start_all().await;
    sale.put_product("shoe", json!({})).await;
    sale.buy("shoe", "ann", "ann").await;
    let orders = sale.all_orders(1).await;
    sale.buy("shoe", "damaged-buyer", "damaged").await;
    sale.cluster.kill(&[1]);
    for (dirs, expected) in [
        ("nodes foreign", "different clusters"),
        ("nodes foreign-backup", "different clusters"),
        ("nodes/node-1/log", "not a node's data directory"),
        ("nodes typo", "typo is not a node's data directory"),
    ] {
        salvage(&sale.cluster, dirs, "out").await.assert_one_line_error(1, &[expected]);
    }
    salvage(&sale.cluster, "nodes", "nodes/node-1/new/out")
        .await
        .assert_one_line_error(2, &["--out is inside"]);

    for (path, mut bytes) in contents(&sale.cluster, "nodes/node-1/log") {
        if let Some(offset) = find(&bytes, "damaged-buyer") {
            bytes[offset] ^= 1;
            fs::write(path, bytes).expect("file is written");
        }
    }
    let before = contents(&sale.cluster, "nodes");
    let output = salvage(&sale.cluster, "nodes", "out").await;
    output.assert_last_stderr_line(0, &["outcome was unknown", "later writes may be missing"]);
    assert!(output.stderr.contains("is corrupt at byte"), "{output:?}");
    assert!(contents(&sale.cluster, "nodes") == before, "the directory changed");
    restore(&mut sale.cluster, "out").await;
    assert_eq!(sale.all_orders(1).await, orders);
    assert!(!json!(read_event_feed(&sale).await).to_string().contains("damaged-buyer"));
}

#[tokio::test]
async fn directories_from_before_and_after_a_rejoin_belong_to_one_cluster() {
    let mut sale = BackdatedSale { cluster: Cluster::start(settings(3)).await };
    sale.put_product("shoe", json!({})).await;
    sale.buy("shoe", "ann", "ann").await;
    wait_until_caught_up(&sale.cluster).await;
    sale.cluster.kill(&[2, 3]);
    let mut copy = sale.cluster.command("/bin/cp", &[]);
    assert!(copy.args(["-a", "nodes/node-3", "old-3"]).status().expect("cp runs").success());
    fs::rename(sale.cluster.data_dir(2), sale.cluster.file_path("old-2")).expect("renamed");
    sale.cluster.start_and_wait(&[3]).await;

    let rejoin = sale.cluster.spawn_cli(&[1, 3], "cluster rejoin 2");
    sale.cluster.node(2).set_env("FLASHSALE__CLUSTER__AUTO_HEAL", "true");
    sale.cluster.start_node(2);
    rejoin.wait().await.assert_success();
    sale.buy("shoe", "bob", "bob").await;
    wait_until_caught_up(&sale.cluster).await;
    sale.cluster.kill(&NODE_IDS);

    // The node's own earlier directory, a peer that knows only that one, and a peer that knows only the later one.
    for (out, dirs) in
        [("own", "old-2 nodes/node-2"), ("earlier", "old-3 nodes/node-2"), ("later", "old-2 nodes/node-1")]
    {
        salvage(&sale.cluster, dirs, out).await.assert_success();
        restore(&mut sale.cluster, out).await;
        assert_eq!(sale.all_orders(1).await.len(), 2, "{dirs}");
    }
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn uncommitted_tail_is_kept_unless_a_later_term_replaced_it() {
    let mut sale = BackdatedSale { cluster: Cluster::start(settings(3)).await };
    sale.put_product("shoe", json!({})).await;
    let cluster = &mut sale.cluster;
    let has_buyer = |cluster: &Cluster, dir: &str, buyer: &str| {
        contents(cluster, dir).values().any(|bytes| find(bytes, buyer).is_some())
    };
    // A leader that is new, or that notices the loss of its quorum first, logs nothing.
    let mut buyers = (0..10).map(|number| format!("unconfirmed-{number}"));
    let (dir, buyer, others) = loop {
        let (leader, buyer) = (cluster.leader_of("shoe").await, buyers.next().expect("a leader logs a hold"));
        let (dir, others) = (format!("nodes/node-{leader}"), cluster.other_nodes(leader));
        others.into_iter().for_each(|node| cluster.pause(node));
        let request = ReservationRequest::new("shoe", &buyer, "key").to_api_request();
        drop(timeout(Duration::from_secs(1), cluster.api.client.send(leader, &request)).await);
        if has_buyer(cluster, &format!("{dir}/log"), &buyer) {
            break (dir, buyer, others);
        }
        others.into_iter().for_each(|node| cluster.resume(node));
        cluster.wait_until_ready().await;
    };
    cluster.kill(&NODE_IDS);
    cluster.start_and_wait(&others).await;
    let read = ApiRequest::get("/v1/orders?consistent=true").with_admin_token();
    assert!(cluster.api.call(others[0], &read).await.is_success());
    cluster.kill(&others);

    let shoe = |output: CliOutput| -> Value { output.json()["shards"][usize::from(shard_of("shoe"))].take() };
    let alone = shoe(salvage(cluster, &dir, "alone").await);
    assert!(alone["unknown_entries"].as_u64() > Some(0), "{alone}");
    let all = shoe(salvage(cluster, &format!("{dir} nodes"), "all").await);
    assert!(all["term"].as_u64() > alone["term"].as_u64(), "{all} {alone}");
    assert_eq!(["alone", "all"].map(|out| has_buyer(cluster, out, &buyer)), [true, false]);
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn merges_journals_and_archives_and_finishes_an_erasure() {
    let mut sale = BackdatedSale::start(settings(3)).await;
    sale.put_product("shoe", json!({})).await;
    sale.buy("shoe", "ann", "kept").await;
    sale.buy("shoe", "erika-mustermann", "erased").await;
    wait_until_caught_up(&sale.cluster).await;
    for node in NODE_IDS {
        // After a snapshot, only the journal has the events.
        sale.cluster.run_cli(&[node], &format!("backup --out backup-{node}")).await.assert_success();
    }
    let event_count = read_event_feed(&sale).await.len();
    sale.archive_and_advance_clocks(&["shoe"], 2).await;
    sale.cluster.kill(&[3]);
    sale.send_expecting_success(&ApiRequest::post("/v1/buyers/erika-mustermann/erase").with_admin_token())
        .await;
    sale.cluster.kill(&[1, 2]);
    for dir in ["node-1/journal", "node-2/journal", "node-3/archive"] {
        fs::remove_dir_all(sale.cluster.file_path("nodes").join(dir)).expect("directory is removed");
    }

    salvage(&sale.cluster, "nodes/node-3 nodes/node-2 nodes/node-1", "all").await.assert_success();
    for (path, bytes) in contents(&sale.cluster, "all") {
        assert_eq!(find(&bytes, "erika-mustermann"), None, "{}", path.display());
    }
    // The node gives up the end of its log. If it already has a later snapshot, the backup steps in.
    let output = salvage(&sale.cluster, "nodes/node-3 backup-3", "without-archive").await;
    assert!(output.status == 0 && output.stderr.contains(".orders: No such file"), "{output:?}");
    for backup in ["all", "without-archive"] {
        restore(&mut sale.cluster, backup).await;
        assert_eq!(sale.all_orders(1).await.len(), 2, "{backup}");
        assert!(read_event_feed(&sale).await.len() >= event_count, "{backup}");
        sale.assert_clean_audit().await;
    }
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn older_backup_supplies_a_lost_shard_and_inconsistent_lanes_sell_nothing() {
    let mut sale = BackdatedSale {
        cluster: Cluster::start(ClusterSettings { replica_count: Some(1), ..settings(3) }).await,
    };
    sale.put_product("shoe", json!({ "lanes": 3 })).await;
    sale.buy("shoe", "bob", "bob").await;
    sale.cluster.run_cli(&[1], "backup --out older").await.assert_success();
    // This hold needs units from every lane.
    let hold = ReservationRequest::new("shoe", "alice", "all").to_api_request_with_quantity(99);
    sale.send_expecting_success(&hold).await;
    let (orders, lost) = (sale.all_orders(1).await, sale.cluster.leader_of("shoe").await);
    sale.cluster.kill(&NODE_IDS);
    fs::remove_dir_all(sale.cluster.data_dir(lost)).expect("directory is removed");

    salvage(&sale.cluster, "nodes", "out")
        .await
        .assert_one_line_error(1, &["no directory has a usable replica"]);
    let output = salvage(&sale.cluster, "nodes older", "out").await;
    assert!(output.status == 0 && output.stderr.contains("the lanes of shoe disagree"), "{output:?}");
    restore(&mut sale.cluster, "out").await;
    assert_eq!(sale.all_orders(1).await, orders);
    assert_eq!(sale.cluster.api.fetch_stock(1, "shoe").await.expect("the stock")["available"], 0);
    for command in ["product adjust shoe --total 5 --reason counted", "product resume shoe", "cluster resume"]
    {
        sale.cluster.run_cli(&[1], command).await.assert_success();
    }
    sale.buy("shoe", "alice", "again").await;
    sale.assert_clean_audit().await;
}
