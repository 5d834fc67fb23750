//! Tests nodes that start before their volumes are mounted, or on the wrong ones.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{BuyerLoad, Cluster, ClusterSettings, NODE_IDS, wait_until};

use super::self_healing::{await_cures, corrupt_log, prepare_with_healing, start_with_load, steps_for};

const TIMEOUT: Duration = Duration::from_secs(60);
const APPLIES: &str = "applying to rejoin";
const SERVES: &str = "serving requests";
const HAS_APPEARED: &str = "another directory has appeared";

fn volume(cluster: &Cluster, node: u64) -> PathBuf {
    cluster.file_path(&format!("volume-{node}"))
}

fn mount_point(cluster: &Cluster, node: u64) -> PathBuf {
    cluster.file_path(&format!("mount-point-{node}"))
}

/// Makes the node's path lead to `directory`. Like a mount, this is atomic, and leaves open files as they are.
fn mount(cluster: &Cluster, node: u64, directory: &Path) {
    let path = cluster.data_dir(node);
    let link = path.with_extension("link");

    fs::create_dir_all(directory).expect("the directory exists");
    fs::create_dir_all(path.parent().expect("a parent")).expect("the parent exists");
    symlink(directory, &link).expect("the link is created");
    fs::rename(link, path).expect("the link is in place");
}

async fn start_on_volumes() -> (Cluster, BuyerLoad) {
    let cluster = prepare_with_healing(ClusterSettings::default());
    for node in NODE_IDS {
        mount(&cluster, node, &volume(&cluster, node));
    }
    start_with_load(cluster).await
}

/// Runs `action`, and waits until `node` logs `text` once more.
async fn expect_log(cluster: &mut Cluster, node: u64, text: &str, action: impl FnOnce(&mut Cluster)) {
    let count = cluster.node(node).count_in_log(text);
    action(cluster);

    let process = &*cluster.node(node);
    wait_until(&format!("node {node} logs: {text}"), TIMEOUT, async || process.count_in_log(text) > count)
        .await;
}

async fn start_unmounted(cluster: &mut Cluster, node: u64, awaited_log: &str) {
    mount(cluster, node, &mount_point(cluster, node));
    expect_log(cluster, node, awaited_log, |cluster| cluster.start_node(node)).await;
}

async fn mount_while_waiting(cluster: &mut Cluster, node: u64) {
    expect_log(cluster, node, HAS_APPEARED, |cluster| mount(cluster, node, &volume(cluster, node))).await;
}

async fn await_status(cluster: &Cluster, text: &str) {
    let is_shown = async || cluster.run_cli(&[1], "cluster status").await.stdout.contains(text);
    wait_until(&format!("the status says: {text}"), TIMEOUT, is_shown).await;
}

/// Returns the checksum of each file below `dir`.
fn checksums(dir: &Path) -> BTreeMap<PathBuf, (u64, u32)> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(checksums(&path));
        } else {
            let checksum = node::backup::restore::file_size_and_crc32c(&path).expect("readable");
            found.insert(path, checksum);
        }
    }
    found
}

#[tokio::test]
async fn waiting_nodes_start_from_their_volumes_once_those_are_mounted() {
    let (mut cluster, load) = start_on_volumes().await;

    // Node 3 rejects the others, which then apply. It is paused for the mounts, so that it retires neither in between.
    cluster.kill(&NODE_IDS);
    cluster.start_node(3);
    for node in [1, 2] {
        start_unmounted(&mut cluster, node, APPLIES).await;
    }
    cluster.pause(3);
    for node in [1, 2] {
        mount_while_waiting(&mut cluster, node).await;
    }
    cluster.resume(3);
    load.wait_for_reserved_units(20).await;

    // This time nobody rejects them, and the mount points have the files of the first start.
    cluster.kill(&NODE_IDS);
    for node in [1, 2] {
        assert!(mount_point(&cluster, node).join("identity").exists());
        start_unmounted(&mut cluster, node, SERVES).await;
    }
    for node in [1, 2] {
        mount_while_waiting(&mut cluster, node).await;
    }
    load.wait_for_reserved_units(20).await;

    cluster.start_and_wait(&[3]).await;
    for node in [1, 2] {
        assert_eq!(steps_for(&cluster, node).await, [""; 0]);
    }
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
async fn late_volume_of_another_node_is_refused_and_a_damaged_one_is_set_aside() {
    let (mut cluster, load) = start_on_volumes().await;
    cluster.kill(&[1, 2]);
    start_unmounted(&mut cluster, 2, APPLIES).await;

    let files = checksums(&volume(&cluster, 1));
    mount(&cluster, 2, &volume(&cluster, 1));
    assert_eq!(cluster.node(2).wait_for_exit().await.code(), Some(1));
    assert_eq!(cluster.node(2).count_in_log("belongs to node 1"), 1);
    assert_eq!(checksums(&volume(&cluster, 1)), files);

    start_unmounted(&mut cluster, 2, APPLIES).await;
    corrupt_log(&volume(&cluster, 2));
    mount_while_waiting(&mut cluster, 2).await;
    cluster.start_node(1);
    await_cures(&cluster, 2, 1).await;

    assert!(volume(&cluster, 2).join("retired/1/identity").exists());
    cluster.wait_for_cluster_change().await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
async fn node_that_has_rejoined_on_its_mount_point_leaves_the_volume_alone_until_it_restarts() {
    let (mut cluster, load) = start_on_volumes().await;
    cluster.kill(&[2]);
    let files = checksums(&volume(&cluster, 2));
    start_unmounted(&mut cluster, 2, APPLIES).await;
    await_cures(&cluster, 2, 1).await;

    // A compaction makes the node create, rename and remove files.
    mount(&cluster, 2, &volume(&cluster, 2));
    cluster.node(2).wait_for_log("is no longer the directory that this node started with").await;
    cluster.run_cli(&[1], "cluster compact").await.assert_success();
    load.wait_for_reserved_units(20).await;
    assert_eq!(checksums(&volume(&cluster, 2)), files);
    await_status(&cluster, "node 2 runs on a data directory to which its path no longer leads").await;

    cluster.kill(&[2]);
    cluster.start_node(2);
    await_cures(&cluster, 2, 2).await;
    assert!(volume(&cluster, 2).join("retired/1/identity").exists());

    // The mount point's directory has data but is retired, which no running node can tell it.
    cluster.kill(&NODE_IDS);
    start_unmounted(&mut cluster, 2, SERVES).await;
    mount_while_waiting(&mut cluster, 2).await;
    cluster.start_and_wait(&[1, 3]).await;
    load.wait_for_reserved_units(20).await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
async fn node_starts_only_on_a_volume_with_its_mark() {
    let (mut cluster, load) = start_with_load(prepare_with_healing(ClusterSettings::default())).await;
    let wrong_disk = cluster.file_path("wrong-disk");
    fs::create_dir(&wrong_disk).expect("the directory is created");
    fs::write(wrong_disk.join("node-1.mark"), "").expect("another node's mark is written");
    fs::write(cluster.data_dir(2).with_extension("mark"), "").expect("the mark is written");
    let config = fs::read_to_string(cluster.config_path()).expect("a file");
    fs::write(cluster.config_path(), config.replace("[storage]\n", "[storage]\nrequire_mark = true\n"))
        .expect("the file is written");

    cluster.kill(&[2]);
    cluster.node(2).set_env("FLASHSALE__STORAGE__DATA", wrong_disk.display());
    expect_log(&mut cluster, 2, "waits for its volume", |cluster| cluster.start_node(2)).await;
    assert!(cluster.stop(2).await.success());
    assert!(!wrong_disk.join("node-2").exists());

    cluster.node(2).remove_env("FLASHSALE__STORAGE__DATA");
    cluster.start_and_wait(&[2]).await;
    assert_eq!(steps_for(&cluster, 2).await, [""; 0]);

    // The disk is replaced.
    cluster.wipe(&[2]);
    fs::remove_file(cluster.data_dir(2).with_extension("mark")).expect("the mark is removed");
    let check = cluster.run_cli(&[], "config check --config cluster.toml --node 2 --json").await;
    assert!(check.json()["warnings"].to_string().contains("node 2 will wait for its volume"), "{check:?}");
    expect_log(&mut cluster, 2, "waits for its volume", |cluster| cluster.start_node(2)).await;
    fs::write(cluster.data_dir(2).with_extension("mark"), "").expect("the mark is written");
    await_cures(&cluster, 2, 1).await;

    cluster.wait_for_cluster_change().await;
    load.stop_and_check(&cluster).await;
}

#[tokio::test]
async fn restored_node_starts_with_a_mark_in_its_own_directory() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    cluster.run_cli(&[1], "backup --out backup").await.assert_success();
    cluster.wipe(&NODE_IDS);

    let config = ClusterSettings { name: "restored", ..ClusterSettings::default() }
        .to_toml_with_nodes(cluster.ports, &NODE_IDS);
    fs::write(cluster.config_path(), config).expect("the file is written");
    cluster.set_env("FLASHSALE__STORAGE__REQUIRE_MARK", "true");
    for node in NODE_IDS {
        let dir = cluster.data_dir(node);
        fs::create_dir(&dir).expect("the directory is created");
        fs::write(dir.join(format!("node-{node}.mark")), "").expect("the mark is written");
        cluster.node(node).set_env(&format!("FLASHSALE__NODE__{node}__DATA"), dir.display());

        let restore =
            format!("restore --from backup --config {} --node {node}", cluster.config_path().display());
        cluster.run_cli(&[], &restore).await.assert_success();
    }
    cluster.start_all().await;
}

#[tokio::test]
async fn retired_files_are_deleted_in_time_or_else_named() {
    let mut cluster = prepare_with_healing(ClusterSettings::default());
    cluster.start_all().await;
    cluster.kill(&[2]);
    corrupt_log(&cluster.data_dir(2));
    cluster.start_node(2);
    await_cures(&cluster, 2, 1).await;
    cluster.wait_for_cluster_change().await;
    let retired = cluster.data_dir(2).join("retired");
    assert!(retired.join("1/identity").exists(), "the files stay for `events.retention`");
    assert_eq!(cluster.run_cli(&[1], "buyer erase ann").await.stderr, "");

    cluster.kill(&[2]);
    fs::write(cluster.data_dir(2).join("diverged"), "the state of shard 0 differs")
        .expect("the marker is written");
    cluster.set_env("FLASHSALE__EVENTS__RETENTION", "1s");
    cluster.start_node(2);
    cluster.run_cli(&[1], "cluster rejoin 2").await.assert_success();
    wait_until("the damaged files are deleted", TIMEOUT, async || !retired.join("1").exists()).await;
    assert!(retired.join("2/diverged").exists());

    await_status(&cluster, "node 2 has files from before a rejoin").await;
    let warning = "delete `retired` in the data directory of node 2\n";
    for asked in [1, 2] {
        let erasure = cluster.run_cli(&[asked], "buyer erase ann").await;
        assert!(erasure.stderr.ends_with(warning), "{erasure:?}");
    }

    fs::remove_dir_all(retired).expect("the old files are deleted");
    wait_until("the erasure no longer warns", TIMEOUT, async || {
        let erasure = cluster.run_cli(&[1], "buyer erase ann").await;
        erasure.stdout.contains("is erased") && erasure.stderr.is_empty()
    })
    .await;

    // A node that is down cannot say that it has none.
    cluster.kill(&[2]);
    wait_until("the erasure warns again", TIMEOUT, async || {
        cluster.run_cli(&[1], "buyer erase ann").await.stderr.ends_with(warning)
    })
    .await;
}
