//! Takes a backup under load and restores it into a new cluster on other nodes. The new cluster must have all
//! acknowledged writes and idempotency keys, and must keep selling.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use crate::operator::{Run, begin, begin_by};
use cluster::invariants::{check_answers, check_books};
use cluster::{Cluster, Crowd, Manners, Product, Settings, binary};

const STOCK: u64 = 80;

async fn restore(cluster: &Cluster, from: &Path, config: &Path) -> Run {
    let (from, config) = (from.to_str().expect("valid UTF-8"), config.to_str().expect("valid UTF-8"));
    begin(cluster, &[1], &["restore", "--from", from, "--config", config]).ended().await
}

/// Asserts that the restore exits with `status` and a one-line error that contains all of `expected`.
async fn refused(cluster: &Cluster, from: &Path, config: &Path, status: i32, words: &[&str]) {
    let run = restore(cluster, from, config).await;
    assert_eq!((run.status, run.stdout.as_str()), (Some(status), ""), "{}", run.stderr);
    assert_eq!(run.stderr.lines().count(), 1, "{}", run.stderr);
    words.iter().for_each(|word| assert!(run.stderr.contains(word), "`{word}` is not in: {}", run.stderr));
}

/// Asserts that only the owner has access to `dir`.
fn is_private(dir: &Path) {
    let mode = std::fs::metadata(dir).expect("directory exists").permissions().mode();
    assert_eq!(mode & 0o077, 0, "{} is accessible to other users: {mode:o}", dir.display());
}

/// Checks that a directory holding an interrupted backup is rejected.
async fn broken_off(cluster: &Cluster) {
    let out = cluster.file("broken-off");
    std::fs::create_dir(&out).expect("create directory");
    std::fs::write(out.join("shard-00000.snapshot"), "half of it").expect("write file");
    let args = ["backup", "--out", out.to_str().expect("valid UTF-8")];
    let run = begin(cluster, &[1], &args).ended().await;
    assert!(run.status == Some(2) && run.stderr.contains("contains an interrupted backup"), "{}", run.stderr);
}

/// Checks that no directory is created if no node responds.
async fn unanswered(cluster: &Cluster) {
    let (out, spare) = (cluster.file("unanswered"), 4);
    let run =
        begin(cluster, &[spare], &["backup", "--out", out.to_str().expect("valid UTF-8")]).ended().await;
    assert!(run.status == Some(1) && !out.exists(), "{run:?}");
}

/// Checks that exceeding the file size limit is reported as an error.
async fn too_long(cluster: &Cluster) {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", r#"ulimit -f 0 && exec "$0" backup --out "$1""#]);
    command.args([binary(), cluster.file("too-long")]);
    let run = begin_by(cluster, &[1], command).ended().await;
    assert!(run.status == Some(1) && run.stderr.contains("File too large"), "{run:?}");
}

#[tokio::test]
async fn a_backup_under_load_becomes_a_new_cluster_with_all_that_was_acknowledged() {
    let mut cluster = Cluster::start(Settings { spares: &[4, 5, 6], ..Settings::small() }).await;
    // Leaves every shard with a snapshot that is too old for the real backup to reuse.
    let early = cluster.file("early");
    let run =
        begin(&cluster, &[2, 1, 3], &["backup", "--out", early.to_str().expect("valid UTF-8")]).ended().await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), Manners::default()).await;
    crowd.reaches(STOCK + 20).await;
    let deals = crowd.leave().await;

    let crowd = Crowd::enter(&cluster, Product::new("boot", 10_000), Manners::default()).await;
    crowd.buys(20).await;
    let out = cluster.file("backup");
    let args = ["backup", "--out", out.to_str().expect("valid UTF-8")];
    let run = begin(&cluster, &[2, 1, 3], &args).ended().await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    crowd.buys(20).await;
    drop(crowd.leave().await);
    let again = begin(&cluster, &[1], &args).ended().await;
    assert!(again.status == Some(2) && again.stderr.contains("is not empty"), "{}", again.stderr);
    is_private(&out);
    is_private(&cluster.data(1));
    broken_off(&cluster).await;
    unanswered(&cluster).await;
    too_long(&cluster).await;

    refused(&cluster, &out, &cluster.config(), 2, &["choose another name"]).await;
    let banked = cluster.config_of_another("banked", &[4, 5, 6], true);
    for account in 1..=9 {
        let secret = format!("whsec_of_a_test_{account}");
        std::fs::write(cluster.file(&format!("webhook-{account}.secret")), secret).expect("write file");
    }
    refused(&cluster, &out, &banked, 1, &["node 1 of cluster \"test\" is still running"]).await;
    cluster.kill(&[1, 2, 3]);
    let restored = cluster.config_of_another("restored", &[4, 5, 6], false);
    let run = restore(&cluster, &out, &restored).await;
    assert_eq!(run.status, Some(0), "{}", run.stderr);
    refused(&cluster, &out, &restored, 1, &["node-4 already exists"]).await;

    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        cluster.api.door.replaced(old, new);
        cluster.start_node_with(new, &restored);
    }
    cluster.ready().await;
    check_books(&cluster, &deals).await;
    check_answers(&cluster, &deals).await;
    let crowd = Crowd::enter(&cluster, Product::new("hat", STOCK), Manners::default()).await;
    crowd.buys(40).await;
    // The restored cluster survives a restart of all nodes, because its own log continues from the backup.
    cluster.kill(&[4, 5, 6]);
    for node in [4, 5, 6] {
        cluster.start_node_with(node, &restored);
    }
    cluster.ready().await;
    crowd.buys(20).await;
    let later = crowd.leave().await;
    check_books(&cluster, &later).await;

    damaged(&cluster, &out).await;
}

/// Checks that restoring a corrupt or incomplete backup fails and creates nothing.
async fn damaged(cluster: &Cluster, out: &Path) {
    let config = cluster.config_of_another("damaged", &[1, 2, 3], false);
    let file = out.join("shard-00001.snapshot");
    let whole = std::fs::read(&file).expect("read snapshot");
    let middle = whole.len() / 2;
    let mut bytes = whole.clone();
    bytes[middle] ^= 0x10;
    std::fs::write(&file, &bytes).expect("write file");
    refused(cluster, out, &config, 1, &[file.to_str().expect("valid UTF-8"), "is corrupt at byte"]).await;
    // An intact snapshot file, but from another shard.
    std::fs::copy(out.join("shard-00000.snapshot"), &file).expect("copy file");
    refused(cluster, out, &config, 1, &["of another shard"]).await;
    std::fs::write(&file, &whole).expect("write file");
    let manifest = out.join("manifest.json");
    let text = std::fs::read_to_string(&manifest).expect("read manifest");
    std::fs::write(&manifest, text.replacen("\"log_index\": ", "\"log_index\": 1", 1)).expect("write file");
    refused(cluster, out, &config, 1, &["manifest.json", "checksum mismatch"]).await;
    std::fs::remove_file(&manifest).expect("remove file");
    refused(cluster, out, &config, 1, &["manifest.json"]).await;
    assert!(
        !cluster.file("damaged").join("node-1").exists(),
        "a failed restore must not create a data directory"
    );
}
