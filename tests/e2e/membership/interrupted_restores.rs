//! Restores that are killed, run as another user, or get different backups.

use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use cluster::{CliOutput, Cluster, ClusterSettings, NODE_IDS, RunningCommand, flashsale_binary};
use serde_json::json;

use super::scheduled_backups::{start_single_node, wait_for_backup};
use crate::e2e::archive::backdated_sale::BackdatedSale;

const UNFINISHED: &str = "is still running or was interrupted";
/// The user `nobody`.
const OTHER_USER: u32 = 65_534;

/// Returns whether `probe` fails, and prints the reason if so.
fn should_skip_test(probe: &[&str]) -> bool {
    if Command::new(probe[0]).args(&probe[1..]).output().is_ok_and(|output| output.status.success()) {
        return false;
    }

    // The test harness would hide the output of `eprintln!`, because the test passes.
    let notice =
        format!("skipped {}: cannot run {probe:?}\n", std::thread::current().name().unwrap_or("a test"));
    std::io::stderr().write_all(notice.as_bytes()).expect("stderr is writable");
    true
}

/// Returns a stopped cluster with one order, and its scheduled backups in `backups`.
async fn lost_shop() -> BackdatedSale {
    let mut sale = start_single_node("url = 'backups'").await;
    sale.buy("shoe", "ann", "ann").await;
    wait_for_backup(&sale.cluster).await;
    sale.cluster.kill(&[1]);
    sale
}

async fn assert_order_is_restored(sale: &mut BackdatedSale, config: &Path) {
    sale.cluster.start_node_with_config(1, config);
    sale.cluster.wait_until_ready().await;
    assert_eq!(sale.all_orders(1).await.len(), 1);
    sale.cluster.kill(&[1]);
}

#[tokio::test]
async fn node_refuses_a_restore_that_was_killed_while_it_read_the_backup() {
    let mut sale = lost_shop().await;
    let config = sale.cluster.write_other_cluster_config("restored", &[1], false);
    // Reading this manifest blocks for ever.
    fs::create_dir(sale.cluster.file_path("slow")).expect("directory is created");
    let status = Command::new("mkfifo").arg(sale.cluster.file_path("slow/manifest.json")).status();
    assert!(status.expect("mkfifo runs").success());

    let restore = sale.cluster.spawn_cli(&[], "restore --from slow --config restored.toml");
    let manifest = sale.cluster.file_path("slow/manifest.json");
    let open = tokio::task::spawn_blocking(|| fs::File::options().write(true).open(manifest));
    let _writer = open.await.expect("the task ends").expect("the restore opens the manifest");
    let second = sale.cluster.run_cli(&[], "restore --from backups --config restored.toml").await;
    second.assert_one_line_error(1, &["in use by another process"]);
    drop(restore);

    // A refused restore does not lift the mark of the killed one.
    sale.cluster.run_cli(&[], "restore --from typo --config restored.toml").await.assert_fails(1, "typo");
    sale.cluster
        .node(1)
        .run_until_exit(&config)
        .await
        .assert_last_stderr_line(1, &[UNFINISHED, "flashsale restore"]);

    sale.cluster.run_cli(&[], "restore --from backups --config restored.toml").await.assert_success();
    assert_order_is_restored(&mut sale, &config).await;
}

/// Runs a restore that is killed just before its `count`th use of one of the system `calls`.
async fn restore_until(cluster: &Cluster, calls: &str, count: u32) -> CliOutput {
    let mut command = cluster.command("/usr/bin/strace", &[]);
    command.args(["-o", "/dev/null", "-e", &format!("trace={calls}")]);
    command.args(["-e", &format!("inject={calls}:signal=KILL:when={count}")]).arg(flashsale_binary());
    RunningCommand::spawn(command.args(["restore", "--from", "backups", "--config", "restored.toml"]))
        .wait()
        .await
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn restore_that_is_killed_at_any_step_is_refused_and_can_be_repeated() {
    if should_skip_test(&["/usr/bin/strace", "-o", "/dev/null", "true"]) {
        return;
    }
    let mut sale = lost_shop().await;
    let cluster = &mut sale.cluster;
    let config = cluster.write_other_cluster_config("restored", &NODE_IDS, false);
    cluster.set_env("FLASHSALE__CLUSTER__AUTO_HEAL", "true");
    let root = cluster.file_path("restored");
    let names = |node: u64| {
        let entries = fs::read_dir(root.join(format!("node-{node}"))).into_iter().flatten();
        let mut names = Vec::from_iter(entries.map(|entry| entry.expect("an entry").file_name()));
        names.sort();
        names
    };
    cluster.run_cli(&[], "restore --from backups --config restored.toml").await.assert_success();
    let complete = NODE_IDS.map(names);

    let mut refusal_count = 0;
    for calls in ["?mkdir,mkdirat", "?rename,?renameat,renameat2", "?unlink", "unlinkat", "?rmdir"] {
        for count in 1.. {
            fs::remove_dir_all(&root).expect("directory is removed");
            let output = restore_until(cluster, calls, count).await;
            if output.status == 0 {
                break;
            }
            assert_eq!(output.status, 128 + 9, "{output:?}");

            // The restore may have finished one of the nodes, or may not have begun it.
            if !names(1).is_empty() && names(1) != complete[0] {
                cluster.node(1).run_until_exit(&config).await.assert_last_stderr_line(1, &[UNFINISHED]);
                refusal_count += 1;
            }
            cluster.run_cli(&[], "restore --from backups --config restored.toml").await.assert_success();
            assert_eq!(NODE_IDS.map(names), complete, "{calls} {count}");
        }
    }
    assert!(refusal_count > 20, "only {refusal_count} kills");
}

#[tokio::test]
async fn restore_as_root_succeeds_and_both_it_and_the_node_name_the_remedy() {
    let as_other_user = ["/usr/bin/setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"];
    if should_skip_test(
        &[&as_other_user[..], &[flashsale_binary().to_str().expect("UTF-8"), "--version"]].concat(),
    ) {
        return;
    }
    let mut sale = lost_shop().await;

    // The cluster's own directory may be under root's home, which no other user can enter.
    let shared = tempfile::tempdir_in("/tmp").expect("a directory");
    let config = shared.path().join("restored.toml");
    fs::copy(sale.cluster.write_other_cluster_config("restored", &[1], false), &config).expect("a copy");
    for (path, mode) in [(shared.path(), 0o755), (&config, 0o644)] {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("mode is set");
    }
    let root = shared.path().join("restored");
    fs::create_dir(&root).expect("directory is created");
    std::os::unix::fs::chown(&root, Some(OTHER_USER), Some(OTHER_USER)).expect("root may give it away");

    let restore = format!("restore --from backups --config {}", config.display());
    let output = sale.cluster.run_cli(&[], &restore).await;
    output.assert_last_stderr_line(0, &["warning", "belong to root"]);
    sale.cluster.node(1).set_wrapper_command(as_other_user.map(str::to_owned).into());
    sale.cluster
        .node(1)
        .run_until_exit(&config)
        .await
        .assert_last_stderr_line(1, &["Permission denied", "chown -R"]);

    let remedy = output.stderr.split('`').nth(1).expect("a command");
    let mut command = sale.cluster.command("/bin/sh", &[]);
    RunningCommand::spawn(command.args(["-c", remedy])).wait().await.assert_success();
    assert_order_is_restored(&mut sale, &config).await;
}

/// Restores an earlier backup on nodes 1 and 2, and a later one on node 3.
async fn restore_different_backups(replica_count: u16) -> (Cluster, PathBuf) {
    let settings = ClusterSettings { replica_count: Some(replica_count), ..ClusterSettings::light_load() };
    let sale = BackdatedSale { cluster: Cluster::start(settings).await };
    sale.put_product("shoe", json!({})).await;
    sale.cluster.run_cli(&NODE_IDS, "backup --out earlier").await.assert_success();
    for number in 0..10 {
        sale.buy("shoe", &format!("buyer-{number}"), "key").await;
    }
    sale.cluster.run_cli(&NODE_IDS, "backup --out later").await.assert_success();

    let mut cluster = sale.cluster;
    cluster.kill(&NODE_IDS);
    let config = cluster.write_other_cluster_config("restored", &NODE_IDS, false);
    for (node, backup) in [(1, "earlier"), (2, "earlier"), (3, "later")] {
        let restore = format!("restore --from {backup} --config restored.toml --node {node}");
        cluster.run_cli(&[], &restore).await.assert_success();
    }
    (cluster, config)
}

#[tokio::test]
async fn node_with_a_later_backup_than_its_leader_names_the_cause() {
    let (mut cluster, config) = restore_different_backups(3).await;
    [1, 2].into_iter().for_each(|node| cluster.start_node_with_config(node, &config));
    cluster.wait_until_ready().await;

    let output = cluster.node(3).run_until_exit(&config).await;
    output.assert_fails(1, "restored from a later backup");
    assert!(output.stderr.contains("restore the same backup"), "{output:?}");
}

#[tokio::test]
async fn nodes_that_share_no_shard_report_their_different_backups() {
    let (mut cluster, config) = restore_different_backups(1).await;
    NODE_IDS.into_iter().for_each(|node| cluster.start_node_with_config(node, &config));

    for (node, other) in [(1, 3), (2, 3), (3, 1), (3, 2)] {
        cluster.node(node).wait_for_log(&format!("and node {other} has the backup of test taken at")).await;
    }
    assert_eq!(cluster.node(1).count_in_log("restored from different backups"), 1);
}
