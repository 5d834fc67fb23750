//! Nodes without data look for backups of their cluster before they found it.

use std::fs;
use std::sync::Arc;

use axum::extract::{Query, State};
use cluster::{Cluster, ClusterSettings, NODE_IDS, Product, wait_until};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::scheduled_backups::{configure, start_single_node, wait_for_backup};
use super::scheduled_backups_s3::settings;
use super::self_healing::{await_cures, prepare_with_healing};
use crate::e2e::archive::backdated_sale::TIMEOUT;

const FOUND: &str = "has backups of cluster \"test\"";
const WAITS: &str = "waits to found cluster";

fn rename_cluster(cluster: &Cluster, old: &str, new: &str) {
    let config = fs::read_to_string(cluster.config_path()).expect("the configuration is readable");
    let config = config.replace(&format!("name = \"{old}\""), &format!("name = \"{new}\""));
    fs::write(cluster.config_path(), config).expect("the configuration is written");
}

fn prepare_single_node(backup_settings: &str) -> Cluster {
    let cluster =
        Cluster::prepare(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() });
    configure(&cluster, "cluster.toml", backup_settings);
    cluster
}

/// Starts a bucket that has one backup of the cluster `test`. It answers only while the returned value is `true`.
async fn start_bucket() -> (String, watch::Sender<bool>) {
    async fn list(State(is_open): State<Arc<watch::Receiver<bool>>>, Query(query): Query<Value>) -> String {
        drop(watch::Receiver::clone(&is_open).wait_for(|is_open| *is_open).await);

        let prefix = query["prefix"].as_str().unwrap_or_default();
        let name = match prefix.ends_with("/manifests/") {
            true => "00000001-20300101T000000.000Z.json",
            false => "test-0123456789abcdef/",
        };
        format!(
            "<ListBucketResult xmlns='http://s3.amazonaws.com/doc/2006-03-01/'>\
             <Contents><Key>{prefix}{name}</Key><ETag>0</ETag><Size>7</Size></Contents></ListBucketResult>"
        )
    }

    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let port = listener.local_addr().expect("an address").port();
    let (sender, receiver) = watch::channel(false);
    let app = axum::Router::new().fallback(list).with_state(Arc::new(receiver));
    tokio::spawn(axum::serve(listener, app).into_future());
    (settings(port, "secret").replace("größe+1", "backups"), sender)
}

#[tokio::test]
async fn single_node_without_its_volume_stops_and_its_remedies_work() {
    let mut sale = start_single_node("url = 'backups'").await;
    sale.buy("shoe", "ann", "ann").await;
    wait_for_backup(&sale.cluster).await;
    sale.cluster.wipe(&[1]);

    // After this status, systemd does not restart the node, which would found a cluster as soon as it is renamed.
    let exit = sale.cluster.start_expecting_exit(1).await;
    exit.assert_last_stderr_line(2, &[FOUND, "mount its volume", "start over", "`cluster.name`"]);
    assert!(!sale.cluster.data_dir(1).exists());

    rename_cluster(&sale.cluster, "test", "new-shop-2");
    let restore = exit.stderr.split('`').find_map(|text| text.strip_prefix("flashsale ")).expect("a command");
    sale.cluster.run_cli(&[], &restore.replace("FILE", "cluster.toml")).await.assert_success();
    sale.cluster.start_all().await;
    assert_eq!(sale.all_orders(1).await.len(), 1);
    let list = "backup verify --from backups --backup new-shop-2";
    wait_until("the new name has a backup", TIMEOUT, async || {
        sale.cluster.run_cli(&[], list).await.status == 0
    })
    .await;

    // Neither a longer nor a shorter name is the same cluster.
    for (old, new) in [("new-shop-2", "new-shop"), ("new-shop", "test-2")] {
        sale.cluster.wipe(&[1]);
        rename_cluster(&sale.cluster, old, new);
        sale.cluster.start_all().await;
        assert_eq!(sale.get("/v1/products").await["data"], json!([]));
    }
}

#[tokio::test]
async fn node_waits_for_a_missing_directory_unless_it_has_data() {
    let mut cluster = prepare_single_node("url = 'later'");
    cluster.start_node(1);
    cluster.node(1).wait_for_log("later is not a directory").await;
    assert_eq!(cluster.node(1).count_in_log(WAITS), 1);
    assert!(!cluster.data_dir(1).exists());

    fs::create_dir(cluster.file_path("later")).expect("the directory is created");
    cluster.wait_until_ready().await;
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    cluster.kill(&[1]);

    // The volume is mounted late, and the backups never are.
    fs::remove_dir_all(cluster.file_path("later")).expect("the directory is removed");
    fs::rename(cluster.file_path("nodes"), cluster.file_path("volume")).expect("the volume is moved");
    cluster.start_node(1);
    let node = cluster.node(1);
    wait_until("the node waits again", TIMEOUT, async || node.count_in_log(WAITS) == 2).await;
    fs::rename(cluster.file_path("volume"), cluster.file_path("nodes")).expect("the volume is moved");
    cluster.wait_until_ready().await;
    assert!(cluster.api.fetch_stock(1, "shoe").await.is_some());
}

#[tokio::test]
async fn node_that_waits_for_a_hanging_bucket_stops_on_a_signal() {
    let (bucket, is_open) = start_bucket().await;
    let mut cluster = prepare_single_node(&bucket);
    cluster.start_node(1);
    cluster.node(1).wait_for_log("the storage has not answered yet").await;
    assert!(cluster.stop(1).await.success());

    is_open.send_replace(true);
    cluster.start_expecting_exit(1).await.assert_last_stderr_line(2, &["s3://shop/backups/", FOUND]);
}

#[tokio::test]
async fn one_node_without_its_volume_heals_and_three_stop() {
    let mut cluster = prepare_with_healing(ClusterSettings::light_load());
    configure(&cluster, "cluster.toml", "url = 'backups'");
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    wait_for_backup(&cluster).await;

    cluster.wipe(&[2]);
    cluster.start_node(2);
    await_cures(&cluster, 2, 1).await;

    cluster.wipe(&NODE_IDS);
    NODE_IDS.into_iter().for_each(|node| cluster.start_node(node));
    // A slow node may still wait for the first one, which has stopped.
    let find_stopped =
        |cluster: &mut Cluster| NODE_IDS.into_iter().find(|&node| cluster.node(node).count_in_log(FOUND) > 0);
    let stopped =
        cluster::wait_until_some("a node stops", TIMEOUT, || std::future::ready(find_stopped(&mut cluster)))
            .await;
    assert_eq!(cluster.node(stopped).wait_for_exit().await.code(), Some(2));
    assert_eq!(cluster.node(stopped).count_in_log(&format!("node-{stopped} away")), 2, "in each remedy");
    for node in NODE_IDS {
        assert!(!cluster.api.is_ready(node).await);
    }
}

#[tokio::test]
async fn late_founder_ignores_the_backups_of_the_cluster_that_its_peers_have_founded() {
    let (bucket, is_open) = start_bucket().await;
    let mut cluster = Cluster::prepare(ClusterSettings::light_load());
    let slow_config = cluster.file_path("slow.toml");
    fs::copy(cluster.config_path(), &slow_config).expect("the file is copied");
    configure(&cluster, "slow.toml", &bucket);
    configure(&cluster, "cluster.toml", "url = 'later'");
    [1, 2].into_iter().for_each(|node| cluster.start_node(node));
    cluster.start_node_with_config(3, &slow_config);
    for node in NODE_IDS {
        cluster.node(node).wait_for_log(WAITS).await;
    }
    assert!(!cluster.api.is_ready(1).await);

    fs::create_dir(cluster.file_path("later")).expect("the directory is created");
    cluster.wait_until_ready().await;
    is_open.send_replace(true);
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    cluster.kill(&[1]);
    cluster.api.put_product(&Product::new("hat", 5)).await;
    assert_eq!(cluster.node(3).count_in_log(FOUND), 0);
}
