//! Takes a backup under load and restores it into a new cluster on other nodes. The new cluster must have all
//! acknowledged writes and idempotency keys, and must keep selling.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use cluster::invariants::{check_replays, check_state};
use cluster::{BuyerLoad, Cluster, LoadProfile, Product, Settings, binary};

use crate::membership::operator::{CommandOutput, spawn, spawn_command};

const STOCK: u64 = 80;

async fn restore(cluster: &Cluster, from: &Path, config: &Path) -> CommandOutput {
    let (from, config) = (from.to_str().expect("valid UTF-8"), config.to_str().expect("valid UTF-8"));
    spawn(cluster, &[1], &["restore", "--from", from, "--config", config]).wait().await
}

/// Asserts that the restore exits with `status` and a one-line error that contains all of `expected`.
async fn assert_restore_fails(cluster: &Cluster, from: &Path, config: &Path, status: i32, expected: &[&str]) {
    let run = restore(cluster, from, config).await;
    assert_eq!((run.status, run.stdout.as_str()), (Some(status), ""), "{}", run.stderr);
    assert_eq!(run.stderr.lines().count(), 1, "{}", run.stderr);
    expected.iter().for_each(|fragment| {
        assert!(run.stderr.contains(fragment), "`{fragment}` is not in: {}", run.stderr)
    });
}

/// Asserts that only the owner has access to `dir`.
fn assert_private(dir: &Path) {
    let mode = std::fs::metadata(dir).expect("directory exists").permissions().mode();
    assert_eq!(mode & 0o077, 0, "{} is accessible to other users: {mode:o}", dir.display());
}

/// Checks that a directory holding an interrupted backup is rejected.
async fn check_interrupted_backup(cluster: &Cluster) {
    let out = cluster.file("broken-off");
    std::fs::create_dir(&out).expect("create directory");
    std::fs::write(out.join("shard-00000.snapshot"), "half of it").expect("write file");
    let args = ["backup", "--out", out.to_str().expect("valid UTF-8")];
    let run = spawn(cluster, &[1], &args).wait().await;
    assert!(run.status == Some(2) && run.stderr.contains("contains an interrupted backup"), "{}", run.stderr);
}

/// Checks that no directory is created if no node responds.
async fn check_unreachable_cluster(cluster: &Cluster) {
    let (out, spare) = (cluster.file("unanswered"), 4);
    let run = spawn(cluster, &[spare], &["backup", "--out", out.to_str().expect("valid UTF-8")]).wait().await;
    assert!(run.status == Some(1) && !out.exists(), "{run:?}");
}

/// Checks that exceeding the file size limit is reported as an error.
async fn check_file_size_limit(cluster: &Cluster) {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", r#"ulimit -f 0 && exec "$0" backup --out "$1""#]);
    command.args([binary(), cluster.file("too-long")]);
    let run = spawn_command(cluster, &[1], command).wait().await;
    assert!(run.status == Some(1) && run.stderr.contains("File too large"), "{run:?}");
}

#[tokio::test]
async fn backup_under_load_restores_all_acknowledged_writes() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5, 6], ..Settings::small() }).await;
    // Leaves every shard with a snapshot that is too old for the real backup to reuse.
    let early = cluster.file("early");
    let run =
        spawn(&cluster, &[2, 1, 3], &["backup", "--out", early.to_str().expect("valid UTF-8")]).wait().await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    let load = BuyerLoad::start(&cluster, Product::new("shoe", STOCK), LoadProfile::default()).await;
    load.wait_for_total_grants(STOCK + 20).await;
    let records = load.stop().await;

    let load = BuyerLoad::start(&cluster, Product::new("boot", 10_000), LoadProfile::default()).await;
    load.wait_for_grants(20).await;
    let out = cluster.file("backup");
    let args = ["backup", "--out", out.to_str().expect("valid UTF-8")];
    let run = spawn(&cluster, &[2, 1, 3], &args).wait().await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    load.wait_for_grants(20).await;
    drop(load.stop().await);
    let again = spawn(&cluster, &[1], &args).wait().await;
    assert!(again.status == Some(2) && again.stderr.contains("is not empty"), "{}", again.stderr);
    assert_private(&out);
    assert_private(&cluster.data_dir(1));
    check_interrupted_backup(&cluster).await;
    check_unreachable_cluster(&cluster).await;
    check_file_size_limit(&cluster).await;

    assert_restore_fails(&cluster, &out, &cluster.config(), 2, &["choose another name"]).await;
    let with_provider = cluster.other_cluster_config("banked", &[4, 5, 6], true);
    for account in 1..=9 {
        let secret = format!("whsec_of_a_test_{account}");
        std::fs::write(cluster.file(&format!("webhook-{account}.secret")), secret).expect("write file");
    }
    assert_restore_fails(&cluster, &out, &with_provider, 1, &["node 1 of cluster \"test\" is still running"])
        .await;
    cluster.kill(&[1, 2, 3]);
    let restored = cluster.other_cluster_config("restored", &[4, 5, 6], false);
    let run = restore(&cluster, &out, &restored).await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    assert_restore_fails(&cluster, &out, &restored, 1, &["node-4 already exists"]).await;

    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        cluster.api.client.replace_member(old, new);
        cluster.start_node_with(new, &restored);
    }
    cluster.wait_until_ready().await;
    check_state(&cluster, &records).await;
    check_replays(&cluster, &records).await;
    let load = BuyerLoad::start(&cluster, Product::new("hat", STOCK), LoadProfile::default()).await;
    load.wait_for_grants(40).await;
    // The restored cluster survives a restart of all nodes, because its own log continues from the backup.
    cluster.kill(&[4, 5, 6]);
    for node in [4, 5, 6] {
        cluster.start_node_with(node, &restored);
    }
    cluster.wait_until_ready().await;
    load.wait_for_grants(20).await;
    let later_records = load.stop().await;
    check_state(&cluster, &later_records).await;

    check_corrupt_backup(&cluster, &out).await;
}

/// Checks that restoring a corrupt or incomplete backup fails and creates nothing.
async fn check_corrupt_backup(cluster: &Cluster, out: &Path) {
    let config = cluster.other_cluster_config("damaged", &[1, 2, 3], false);
    let file = out.join("shard-00001.snapshot");
    let original = std::fs::read(&file).expect("read snapshot");
    let middle = original.len() / 2;
    let mut bytes = original.clone();
    bytes[middle] ^= 0x10;
    std::fs::write(&file, &bytes).expect("write file");
    assert_restore_fails(
        cluster,
        out,
        &config,
        1,
        &[file.to_str().expect("valid UTF-8"), "is corrupt at byte"],
    )
    .await;
    // An intact snapshot file, but from another shard.
    std::fs::copy(out.join("shard-00000.snapshot"), &file).expect("copy file");
    assert_restore_fails(cluster, out, &config, 1, &["of another shard"]).await;
    std::fs::write(&file, &original).expect("write file");
    let manifest = out.join("manifest.json");
    let text = std::fs::read_to_string(&manifest).expect("read manifest");
    std::fs::write(&manifest, text.replacen("\"log_index\": ", "\"log_index\": 1", 1)).expect("write file");
    assert_restore_fails(cluster, out, &config, 1, &["manifest.json", "checksum mismatch"]).await;
    std::fs::remove_file(&manifest).expect("remove file");
    assert_restore_fails(cluster, out, &config, 1, &["manifest.json"]).await;
    assert!(
        !cluster.file("damaged").join("node-1").exists(),
        "a failed restore must not create a data directory"
    );
}
