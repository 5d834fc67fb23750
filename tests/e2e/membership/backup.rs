//! Takes a backup under load and restores it into a new cluster on other nodes. The new cluster must have all
//! acknowledged writes and idempotency keys, and must keep selling.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cluster::invariants::{check_all_invariants, check_cluster_state};
use cluster::{
    ApiRequest, BuyerLoad, CliOutput, Cluster, ClusterSettings, LoadProfile, Product, RunningCommand,
    flashsale_binary,
};
use reqwest::Method;
use serde_json::{Value, json};

use crate::e2e::archive::backdated_sale::BackdatedSale;

const STOCK: u64 = 80;

async fn restore(cluster: &Cluster, config_file_name: &str) -> CliOutput {
    cluster.run_cli(&[1], &format!("restore --from backup --config {config_file_name}")).await
}

/// Sends a request to the waiting-room queue of the product group `coat` for each of three buyers. Returns
/// each buyer's status and position.
async fn request_queue_entries(cluster: &Cluster, node: u64, method: Method) -> Value {
    let mut entries = Vec::new();
    for buyer in ["alice", "bob", "carol"] {
        let request = ApiRequest::new(method.clone(), "/v1/groups/coat/queue").buyer(buyer);
        let entry = cluster.api.call(node, &request).await.body;
        entries.push(json!([entry["status"], entry["position"]]));
    }
    entries.into()
}

/// Asserts that only the owner has access to `dir`.
fn assert_private(dir: &Path) {
    let mode = std::fs::metadata(dir).expect("directory exists").permissions().mode();
    assert_eq!(mode & 0o077, 0, "{} is accessible to other users: {mode:o}", dir.display());
}

/// Checks the errors of `flashsale backup`. The directory `backup` must already contain a backup.
async fn check_backup_errors(cluster: &Cluster) {
    cluster.run_cli(&[1], "backup --out backup").await.assert_fails(2, "is not empty");

    let interrupted_backup_dir = cluster.file_path("interrupted");
    std::fs::create_dir(&interrupted_backup_dir).expect("create directory");
    std::fs::write(interrupted_backup_dir.join("shard-00000.snapshot"), "half of it").expect("write file");
    cluster.run_cli(&[1], "backup --out interrupted").await.assert_fails(2, "contains an interrupted backup");

    // Node 4 is not running.
    let run = cluster.run_cli(&[4], "backup --out unanswered").await;
    assert!(run.status == 1 && !cluster.file_path("unanswered").exists(), "{run:?}");

    let mut size_limited_backup = cluster.command("/bin/sh", &[1]);
    size_limited_backup
        .args(["-c", r#"ulimit -f 0 && exec "$0" backup --out too-large"#])
        .arg(flashsale_binary());
    RunningCommand::spawn(&mut size_limited_backup).wait().await.assert_fails(1, "File too large");
}

#[tokio::test]
async fn backup_under_load_restores_all_acknowledged_writes() {
    let mut cluster =
        Cluster::start(ClusterSettings { spare_nodes: &[4, 5, 6], ..ClusterSettings::with_small_log() })
            .await;
    // This early backup leaves every shard with an outdated snapshot, which the later backup must not reuse.
    cluster.run_cli(&[2, 1, 3], "backup --out early").await.assert_success();
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), LoadProfile::default()).await;
    load.wait_for_total_reserved_units(STOCK + 20).await;
    let reservation_attempts = load.stop().await;
    cluster.api.put_product(&Product::new("coat", STOCK)).await;
    let queue_settings = json!({ "mode": "queue", "max_active": 1, "admission_seconds": 3_600 });
    let enable_queue_request =
        ApiRequest::new(Method::PUT, "/v1/groups/coat/access").with_admin_token().body(queue_settings);
    assert_eq!(cluster.api.call(1, &enable_queue_request).await.status, 200);
    request_queue_entries(&cluster, 1, Method::POST).await;

    let load = BuyerLoad::start(&cluster, Product::new("boot", 10_000), LoadProfile::default()).await;
    load.wait_for_reserved_units(20).await;
    let backup_dir = cluster.file_path("backup");
    cluster.run_cli(&[2, 1, 3], "backup --out backup").await.assert_success();
    load.wait_for_reserved_units(20).await;
    load.stop().await;
    assert_private(&backup_dir);
    assert_private(&cluster.data_dir(1));
    check_backup_errors(&cluster).await;

    restore(&cluster, "cluster.toml").await.assert_one_line_error(2, &["choose another name"]);
    cluster.write_other_cluster_config("with-provider", &[4, 5, 6], true);
    for account in 1..=9 {
        let secret = format!("whsec_of_a_test_{account}");
        std::fs::write(cluster.file_path(&format!("webhook-{account}.secret")), secret).expect("write file");
    }
    let premature_restore = restore(&cluster, "with-provider.toml").await;
    premature_restore.assert_one_line_error(1, &["node 1 of cluster \"test\" is still running"]);
    cluster.kill(&[1, 2, 3]);
    let restored_config_path = cluster.write_other_cluster_config("restored", &[4, 5, 6], false);
    restore(&cluster, "restored.toml").await.assert_success();
    restore(&cluster, "restored.toml").await.assert_one_line_error(1, &["node-4 already exists"]);

    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        cluster.api.client.replace_member(old, new);
        cluster.start_node_with_config(new, &restored_config_path);
    }
    cluster.wait_until_ready().await;
    cluster.run_cli(&[4], "cluster resume").await.assert_success();
    check_all_invariants(&cluster, &reservation_attempts).await;
    let queue_entries = request_queue_entries(&cluster, 4, Method::GET).await;
    assert_eq!(queue_entries, json!([["admitted", null], ["waiting", 1], ["waiting", 2]]));
    let load = BuyerLoad::start(&cluster, Product::new("hat", STOCK), LoadProfile::default()).await;
    load.wait_for_reserved_units(40).await;
    // The restored cluster survives a restart of all nodes, because its own log continues from the backup.
    cluster.kill(&[4, 5, 6]);
    for node in [4, 5, 6] {
        cluster.start_node_with_config(node, &restored_config_path);
    }
    cluster.wait_until_ready().await;
    load.wait_for_reserved_units(20).await;
    let request_records_after_restore = load.stop().await;
    check_cluster_state(&cluster, &request_records_after_restore).await;

    check_corrupt_backup(&cluster, &backup_dir).await;
}

#[tokio::test]
async fn units_sold_after_a_manual_backup_are_not_sold_again() {
    let settings = ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() };
    let mut sale = BackdatedSale { cluster: Cluster::start(settings).await };
    sale.put_product("shoe", json!({ "stock": 5 })).await;
    sale.cluster.run_cli(&[1], "backup --out backup").await.assert_success();
    for buyer in ["ann", "bob", "cy", "dee", "eve"] {
        sale.buy("shoe", buyer, buyer).await;
    }
    sale.cluster.kill(&[1]);

    let config = sale.cluster.write_other_cluster_config("restored", &[1], false);
    let output = restore(&sale.cluster, "restored.toml").await;
    sale.cluster.start_node_with_config(1, &config);
    sale.cluster.wait_until_ready().await;
    let refused = sale.reserve("shoe", "fay", "paused").await;
    assert_eq!(refused.body["code"], "sale_paused", "{refused:?}");
    assert!(output.stdout.contains("flashsale cluster resume"), "{output:?}");

    for command in ["product adjust shoe --delta -5 --reason sold", "cluster resume"] {
        sale.cluster.run_cli(&[1], command).await.assert_success();
    }
    assert_eq!(sale.reserve("shoe", "fay", "resumed").await.body["code"], "sold_out");
}

/// Checks that restoring a corrupt or incomplete backup fails and creates nothing.
async fn check_corrupt_backup(cluster: &Cluster, backup_dir: &Path) {
    cluster.write_other_cluster_config("damaged", &[1, 2, 3], false);
    let assert_refused =
        async |expected: &[&str]| restore(cluster, "damaged.toml").await.assert_one_line_error(1, expected);
    let snapshot_path = backup_dir.join("shard-00001.snapshot");
    let original = std::fs::read(&snapshot_path).expect("read snapshot");
    let middle = original.len() / 2;
    let mut bytes = original.clone();
    bytes[middle] ^= 0x10;
    std::fs::write(&snapshot_path, &bytes).expect("write file");
    assert_refused(&["backup/shard-00001.snapshot", "is corrupt at byte"]).await;
    // An intact snapshot file, but from another shard.
    std::fs::copy(backup_dir.join("shard-00000.snapshot"), &snapshot_path).expect("copy file");
    assert_refused(&["of another shard"]).await;
    std::fs::write(&snapshot_path, &original).expect("write file");
    let manifest_path = backup_dir.join("manifest.json");
    let text = std::fs::read_to_string(&manifest_path).expect("read manifest");
    std::fs::write(&manifest_path, text.replacen("\"log_index\": ", "\"log_index\": 1", 1))
        .expect("write file");
    assert_refused(&["manifest.json", "checksum mismatch"]).await;
    std::fs::remove_file(&manifest_path).expect("remove file");
    assert_refused(&["manifest.json"]).await;
    assert!(
        !cluster.file_path("damaged").join("node-1").exists(),
        "a failed restore must not create a data directory"
    );
}
