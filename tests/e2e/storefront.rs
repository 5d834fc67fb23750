//! Tests that images and staff tokens reach every node, and that images outlast a quorum and come back with a restore.

use std::fs;
use std::time::Duration;

use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, wait_until};

const TIMEOUT: Duration = Duration::from_secs(30);
const GATEWAY: u64 = 4;
const RESTORED: u64 = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn photos_and_staff_tokens_are_on_every_node_and_photos_in_backups() {
    let settings =
        ClusterSettings { gateway_count: 1, spare_nodes: &[RESTORED], ..ClusterSettings::light_load() };
    let mut cluster = Cluster::start(settings).await;
    let api = cluster.api.clone();
    api.put_product(&Product::new("shoe", 1)).await;
    let file =
        format!("RIFF\x04\0\0\0WEBP{}", String::from_iter((0..50_000).map(|number| number.to_string())));
    fs::write(cluster.file_path("shoe.webp"), &file).expect("file is written");
    let photos = cluster.run_cli(&[GATEWAY], "photo add shoe shoe.webp --json").await.json();
    let photo = ApiRequest::get(photos["photos"][0]["url"].as_str().expect("a path"));
    let token = cluster.run_cli(&[1], "token create Desk --role viewer").await.stdout.leak().trim();
    let as_staff = ApiRequest::get("/v1/products").bearer_token(token);
    let check = async |node| {
        let accepts_token = async || api.client.send(node, &as_staff).await.is_ok_and(|it| it.is_success());
        wait_until("the node accepts the token", TIMEOUT, accepts_token).await;
        assert!(api.client.send_for_text(node, &photo).await.as_ref() == Some(&file), "node {node}");
    };
    for node in 1..=GATEWAY {
        check(node).await;
    }
    cluster.run_cli(&NODE_IDS, "audit").await.assert_success();
    cluster.run_cli(&NODE_IDS, "backup --out backup").await.assert_success();
    cluster.kill(&NODE_IDS);
    assert!(api.client.send_for_text(GATEWAY, &photo).await.as_ref() == Some(&file));

    cluster.kill(&[GATEWAY]);
    let config = cluster.write_other_cluster_config("restored", &[RESTORED], false);
    cluster.run_cli(&[], "restore --from backup --config restored.toml").await.assert_success();
    cluster.start_node_with_config(RESTORED, &config);
    let has_photo = async || api.client.send_for_text(RESTORED, &photo).await.as_ref() == Some(&file);
    wait_until("the restored node has the photo", TIMEOUT, has_photo).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cli_publishes_a_photo_without_its_position() {
    let cluster = Cluster::start(ClusterSettings::light_load()).await;
    cluster.api.put_product(&Product::new("shoe", 1)).await;
    let chunks = "WEBPVP8X\x0a\0\0\0\0\0\0\0\0\0\0\0\0\0VP8L\x02\0\0\0..";
    let file = format!("RIFF\x2e\0\0\0{chunks}XMP \x06\0\0\0N52E13");
    fs::write(cluster.file_path("shoe.webp"), file).expect("file is written");

    let photos = cluster.run_cli(&[1], "photo add shoe shoe.webp --json").await.json();
    let photo = ApiRequest::get(photos["photos"][0]["url"].as_str().expect("a path"));
    assert_eq!(cluster.api.client.send_for_text(1, &photo).await, Some(format!("RIFF\x20\0\0\0{chunks}")));
}
