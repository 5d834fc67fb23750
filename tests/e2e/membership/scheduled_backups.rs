//! Scheduled backups to a directory.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use backups::retention::{Retention, expired};
use backups::series::BackupId;
use cluster::{
    ApiRequest, Cluster, ClusterSettings, NODE_IDS, Product, SmallDisk, wait_until, wait_until_some,
};
use serde_json::{Value, json};

use super::backup_events_and_archive::read_event_feed;
use crate::e2e::archive::backdated_sale::{BackdatedSale, TIMEOUT, files_under, id_of};

/// Adds a `[backup]` section with `settings` to a configuration file.
pub(super) fn configure(cluster: &Cluster, file: &str, settings: &str) {
    std::fs::create_dir_all(cluster.file_path("backups")).expect("directory is created");
    let text = std::fs::read_to_string(cluster.file_path(file)).expect("file is readable");
    let text = text.split("[backup]").next().expect("a first part");
    std::fs::write(cluster.file_path(file), format!("{text}\n[backup]\ninterval = '100ms'\n{settings}"))
        .expect("file is written");
}

pub(super) async fn start_single_node(settings: &str) -> BackdatedSale {
    let mut cluster =
        Cluster::prepare(ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() });
    configure(&cluster, "cluster.toml", settings);
    cluster.start_all().await;
    let sale = BackdatedSale { cluster };
    sale.put_product("shoe", json!({})).await;
    sale
}

pub(super) async fn list(cluster: &Cluster) -> Vec<Value> {
    let output = cluster.run_cli(&[], "backup list --config cluster.toml --json").await.json();
    output["backups"].as_array().expect("a list").clone()
}

/// Waits until the newest backup has every write, and returns it.
pub(super) async fn wait_for_backup(cluster: &Cluster) -> Value {
    let shards = cluster.api.shards(cluster.running_nodes()[0]).await.expect("the node responds");
    let has_every_write = |backup: &Value| {
        shards.iter().enumerate().all(|(id, shard)| {
            backup["log_indexes"][id].as_u64()
                >= shard.replicas.iter().map(|replica| replica.applied_index).max()
        })
    };
    wait_until_some("a backup has every write", TIMEOUT, async || {
        list(cluster).await.pop().filter(has_every_write)
    })
    .await
}

pub(super) async fn wait_for_metric(cluster: &Cluster, name: &str, minimum: u64) {
    wait_until(name, TIMEOUT, async || cluster.api.metric_sum(1, name, "").await >= Some(minimum)).await;
}

/// Adds 15 KB per hold to the snapshot and the journal of the product `bulky`.
pub(super) async fn place_large_holds(sale: &BackdatedSale, count: u64) {
    sale.cluster.api.put_product(&Product::new("bulky", 1_000).with_hold_seconds(3_600)).await;
    let metadata: Value = (0..30).map(|key| (key.to_string(), "x".repeat(500))).collect();
    for number in 0..count {
        let request = ApiRequest::post("/v1/products/bulky/reservations").buyer(format!("b-{number}"));
        let request = request.idempotency_key("hold").body(json!({ "quantity": 1, "metadata": metadata }));
        sale.send_expecting_success(&request).await;
    }
}

/// Returns the stored parts that `backup` lists and whose names contain `pattern`.
fn parts(cluster: &Cluster, backup: &Value, pattern: &str) -> BTreeSet<PathBuf> {
    let text = |value: &Value| value.as_str().expect("text").replace('/', "-");
    let series = cluster.file_path("backups").join(text(&backup["series"]));
    let manifest =
        std::fs::read(series.join(format!("manifests/{}.json", id_of(backup)))).expect("a manifest");
    let manifest: Value = serde_json::from_slice(&manifest).expect("JSON");
    let entries = manifest["manifest"]["shards"].as_array().expect("a list").iter().flat_map(|shard| {
        ["journal", "archive"]
            .map(|kind| shard[kind].as_array())
            .into_iter()
            .flatten()
            .flatten()
            .chain([shard])
    });
    let entries = entries.filter(|entry| entry["bytes"] != 0 && text(&entry["file"]).contains(pattern));
    entries
        .map(|entry| series.join(format!("files/{}-{}.0", text(&entry["stored_by"]), text(&entry["file"]))))
        .collect()
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn backups_reuse_files_across_a_failover_and_drop_an_erased_buyer() {
    let mut sale = BackdatedSale::start(ClusterSettings::light_load()).await;
    sale.put_product("shoe", json!({})).await;
    sale.put_product("laned", json!({ "lanes": 3 })).await;
    sale.put_product("bulky", json!({ "stock": 1_000 })).await;
    sale.buy("shoe", "ann", "shoe").await;
    sale.reserve("bulky", "erika-mustermann", "erased").await;
    configure(&sale.cluster, "cluster.toml", "url = 'backups'");
    sale.archive_and_advance_clocks(&["shoe"], 1).await;
    place_large_holds(&sale, 80).await;
    let first = wait_for_backup(&sale.cluster).await;

    let leader = sale.cluster.leader_among(0, &NODE_IDS).await;
    sale.cluster.kill(&[leader]);
    sale.buy("laned", "bob", "laned").await;
    sale.buy("bulky", "bob", "bulky").await;
    let second = wait_for_backup(&sale.cluster).await;
    assert_eq!(first["series"], second["series"]);
    for pattern in ["archive".to_owned(), format!("journal-{}", sale.cluster.shard_of("bulky"))] {
        let [first, second] = [&first, &second].map(|backup| parts(&sale.cluster, backup, &pattern));
        assert!(!first.is_disjoint(&second), "nothing is reused: {first:?} {second:?}");
    }

    sale.cluster.start_and_wait(&[leader]).await;
    sale.send_expecting_success(&ApiRequest::post("/v1/buyers/erika-mustermann/erase").with_admin_token())
        .await;
    let third = wait_for_backup(&sale.cluster).await;
    let has_buyer =
        |path: &PathBuf| String::from_utf8_lossy(&std::fs::read(path).expect("a part")).contains("erika-");
    assert!(parts(&sale.cluster, &second, "journal").iter().any(has_buyer));
    assert_eq!(parts(&sale.cluster, &third, "").into_iter().find(has_buyer), None);

    let (orders, events) = (sale.all_orders(1).await, read_event_feed(&sale).await);
    sale.cluster.kill(&NODE_IDS);
    let config = sale.cluster.write_other_cluster_config("restored", &NODE_IDS, false);
    sale.cluster
        .run_cli(&[], "restore --from backups --config restored.toml --no-paused")
        .await
        .assert_success();
    NODE_IDS.into_iter().for_each(|node| sale.cluster.start_node_with_config(node, &config));
    sale.cluster.wait_until_ready().await;
    assert_eq!(sale.all_orders(1).await, orders);
    assert!(read_event_feed(&sale).await == events, "the feed differs");
    sale.buy("laned", "cy", "after").await;
    sale.assert_clean_audit().await;
}

#[tokio::test]
async fn an_empty_cluster_neither_prunes_nor_hides_the_lost_one() {
    let mut sale = start_single_node("url = 'backups'\nkeep = '1s'").await;
    assert_eq!(sale.get("/v1/cluster").await["scheduled_backups"], true);
    let order = sale.buy("shoe", "ann", "ann").await;
    wait_for_backup(&sale.cluster).await;
    sale.cluster.kill(&[1]);
    let lost_backups = list(&sale.cluster).await;
    let lost = lost_backups.last().expect("a backup");
    std::fs::remove_dir_all(sale.cluster.data_dir(1)).expect("directory is removed");
    // Only a node that knows of no backups founds a cluster of the same name.
    let without_backups = sale.cluster.write_other_cluster_config("test", &[1], false);
    sale.cluster.set_env("FLASHSALE__STORAGE__DATA", "nodes");
    sale.cluster.start_node_with_config(1, &without_backups);
    sale.cluster.wait_until_ready().await;
    sale.cluster.kill(&[1]);
    sale.cluster.node(1).remove_env("FLASHSALE__STORAGE__DATA");
    sale.cluster.start_all().await;
    wait_for_metric(&sale.cluster, "flashsale_backups_total", 1).await;
    sale.put_product("hat", json!({})).await;
    wait_until("the idle cluster has only one backup's files", TIMEOUT, async || {
        let newest = wait_for_backup(&sale.cluster).await;
        let series = sale.cluster.file_path("backups").join(newest["series"].as_str().expect("a name"));
        files_under(&series).len() == parts(&sale.cluster, &newest, "").len() + 1
    })
    .await;
    sale.cluster.kill(&[1]);
    assert_eq!(list(&sale.cluster).await.split_last().expect("backups").1, lost_backups);

    let config = sale.cluster.write_other_cluster_config("restored", &[1], false);
    // The data directory is a link to the root of an empty volume.
    let volume = sale.cluster.file_path("volume");
    for dir in [volume.join("lost+found"), sale.cluster.file_path("restored")] {
        std::fs::create_dir_all(dir).expect("directory is created");
    }
    std::os::unix::fs::symlink(&volume, sale.cluster.file_path("restored/node-1")).expect("link is created");
    let verify = format!("backup verify --from backups/{}/ --json", lost["series"].as_str().expect("a name"));
    assert_eq!(sale.cluster.run_cli(&[], &verify).await.json()["id"], lost["id"]);
    let restore = "restore --from backups --config restored.toml --json";
    sale.cluster.run_cli(&[], restore).await.assert_one_line_error(2, &["several clusters", "--backup"]);
    assert_eq!(
        sale.cluster.run_cli(&[], &format!("{restore} --backup {}", id_of(lost))).await.json()["paused"],
        true
    );
    sale.cluster.start_node_with_config(1, &config);
    sale.cluster.wait_until_ready().await;
    assert_eq!(id_of(&sale.all_orders(1).await[0]), order);
    sale.cluster.run_cli(&[], "backup verify --from volume").await.assert_one_line_error(2, &["--from-data"]);
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn a_missing_volume_is_reported() {
    let mut sale = start_single_node("url = 'backups'").await;
    wait_for_backup(&sale.cluster).await;
    wait_for_metric(&sale.cluster, "flashsale_backups_total", 1).await;
    let (dir, cluster) = (sale.cluster.file_path("backups"), &mut sale.cluster);
    std::fs::rename(&dir, cluster.file_path("unmounted")).expect("directory is moved");
    cluster.node(1).wait_for_log("mount its volume").await;
    cluster.run_cli(&[], "backup list --from backups").await.assert_one_line_error(1, &["not a directory"]);
    std::fs::create_dir(dir).expect("the node has not created it");
    cluster.node(1).wait_for_log("the earlier backups have disappeared").await;

    configure(cluster, "cluster.toml", "url = 'backups'\nkeep = '1h'\nkeep_all = '2d'");
    cluster
        .run_cli(&[], "config check --config cluster.toml")
        .await
        .assert_fails(2, "longer than `backup.keep`");
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn a_damaged_backup_is_reported_and_never_displaces_a_good_one() {
    let sale = start_single_node("url = 'backups'").await;
    let good = wait_for_backup(&sale.cluster).await;
    sale.buy("shoe", "ann", "ann").await;
    wait_for_backup(&sale.cluster).await;
    let mut cluster = sale.cluster;
    cluster.kill(&[1]);
    let newest = list(&cluster).await.pop().expect("a backup");
    let part = parts(&cluster, &newest, "").pop_last().expect("a part");
    let mut bytes = std::fs::read(&part).expect("file is readable");
    bytes[60] ^= 1;
    for (content, problem) in
        [(&bytes[..], "does not match its checksum"), (&bytes[..9], "has 9 bytes instead of")]
    {
        std::fs::write(&part, content).expect("file is written");
        cluster
            .run_cli(&[], "backup verify --from backups")
            .await
            .assert_one_line_error(1, &["is damaged", problem]);
    }
    assert!(cluster.run_cli(&[], "backup list --from backups").await.stdout.contains("DAMAGED"));

    // The good backup has expired, the newest has the right sizes, and a file makes new ones fail.
    std::fs::write(&part, bytes).expect("file is written");
    configure(&cluster, "cluster.toml", "url = 'backups'\nkeep = '1s'");
    cluster::let_time_pass(Duration::from_secs(1)).await;
    let obstacle = cluster.data_dir(1).join("backup.tmp");
    drop(std::fs::remove_dir_all(&obstacle));
    std::fs::write(&obstacle, "").expect("file is written");
    cluster.start_all().await;
    wait_for_metric(&cluster, "flashsale_backup_failures_total", 3).await;
    assert_eq!(cluster.node(1).count_in_log("a scheduled backup failed"), 1);
    cluster
        .run_cli(&[], &format!("backup verify --from backups --backup {}", id_of(&good)))
        .await
        .assert_success();

    std::fs::remove_file(obstacle).expect("file is removed");
    cluster.node(1).wait_for_log("replaces a damaged one").await;
    cluster.kill(&[1]);
    cluster.run_cli(&[], "backup verify --from backups").await.assert_success();
}

#[tokio::test]
async fn backups_on_the_data_disk_leave_the_node_its_space_and_are_not_deleted_early() {
    if SmallDisk::should_skip_test() {
        return;
    }
    let settings =
        ClusterSettings { storage_node_count: 1, segment_bytes: 1 << 20, ..ClusterSettings::light_load() };
    let mut cluster = Cluster::prepare(settings);
    configure(&cluster, "cluster.toml", "url = 'nodes/backups'");
    let disk = SmallDisk::mount(&cluster.file_path("nodes"), "48m");
    std::fs::create_dir(disk.path("backups")).expect("directory is created");
    std::fs::write(disk.path("other"), vec![0; 12 << 20]).expect("file is written");
    cluster.node(1).set_wrapper_command(disk.wrapper_command());
    cluster.start_all().await;
    let mut sale = BackdatedSale { cluster };
    place_large_holds(&sale, 80).await;

    // Each purchase makes the next backup copy the large snapshot again.
    let manifests = || {
        let files = files_under(&disk.path("backups")).into_iter();
        BTreeSet::from_iter(
            files.filter(|path| path.extension().is_some_and(|extension| extension == "json")),
        )
    };
    let mut taken = manifests();
    let failure_count = async || sale.cluster.api.metric_sum(1, "flashsale_backup_failures_total", "").await;
    for number in 0.. {
        let buyer = format!("buyer-{number}");
        sale.buy("bulky", &buyer, &buyer).await;
        let has_tried = async || manifests() != taken || failure_count().await > Some(0);
        wait_until("a backup is taken or fails", TIMEOUT, &has_tried).await;

        assert!(manifests().is_superset(&taken), "a backup was deleted");
        taken = manifests();
        if failure_count().await > Some(0) {
            break;
        }
    }
    assert!(taken.len() > 2, "{taken:?}");

    wait_for_metric(&sale.cluster, "flashsale_backup_failures_total", 3).await;
    sale.cluster.node(1).wait_for_log("shares the node's disk").await;
    let space = rustix::fs::statvfs(disk.path("")).expect("the disk is mounted");
    assert!(space.f_bavail * space.f_frsize >= 8 << 20, "{} blocks are free", space.f_bavail);
    assert!(manifests().is_superset(&taken), "a backup was deleted");
    sale.buy("bulky", "late", "late").await;

    std::fs::remove_file(disk.path("other")).expect("file is removed");
    wait_until("backups resume", TIMEOUT, async || manifests().len() > taken.len()).await;
    sale.cluster.node(1).wait_for_log("scheduled backups work again").await;
}

#[test]
fn retention_thins_out_backups_by_the_age_of_their_successor() {
    let backups = [
        ("01T1000", false),
        ("02T1000", true), // It was the newest until two days ago.
        ("18T1000", false),
        ("18T2300", true),
        ("20T0910", false),
        ("20T0950", true),
        ("20T1010", true),
        ("20T1150", true),
        ("20T1151", true),
        ("20T1200", true),
    ];
    let id = |(number, (time, _))| BackupId::parse(&format!("{number}-202611{time}00.000Z")).expect("an id");
    let ids: Vec<_> = backups.into_iter().enumerate().map(id).collect();
    let retention = Retention { keep: Duration::from_hours(7 * 24), keep_all: Duration::from_hours(1) };
    let now = ids[9].started_at;
    let expired_at = |now, damaged: &[usize]| {
        let is_complete = |id| Ok(damaged.iter().all(|&index| &ids[index] != id));
        expired(&ids, retention, now, is_complete).expect("nothing is read")
    };
    let is_kept = ids.iter().map(|id| !expired_at(now, &[]).contains(&id));
    assert_eq!(Vec::from_iter(is_kept), backups.map(|(_, is_kept)| is_kept));
    assert_eq!(expired_at(now + retention.keep * 9, &[]), Vec::from_iter(&ids[..9]));
    assert_eq!(expired_at(now, &[3, 5]), [&ids[0]], "a damaged backup replaces no other");
    assert_eq!(expired_at(now, &[2]), [&ids[0], &ids[2], &ids[4]]);
}

#[test]
fn foreign_object_names_are_not_backup_ids() {
    let id = "00000042-20261123T210000.123Z";
    for start in 0..id.len() {
        for (end, text) in (start..id.len()).flat_map(|end| ["é", "€", "/"].map(|text| (end, text))) {
            assert_eq!(BackupId::parse(&format!("{}{text}{}", &id[..start], &id[end..])), None);
        }
    }
}
