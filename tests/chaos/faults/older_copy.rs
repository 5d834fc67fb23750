//! A node restarted from an older copy of its data has lost acknowledged entries, so it exits and refuses to
//! restart.

use std::path::Path;

use cluster::{BuyerLoad, Cluster, LoadProfile, Product, Settings};

#[tokio::test]
async fn node_with_outdated_data_exits_and_refuses_to_restart() {
    let mut cluster = Cluster::start(Settings::default()).await;
    // Use a shard that node 2 does not lead, so that the leader remembers what node 2 acknowledged.
    let load = BuyerLoad::start(&cluster, Product::on_shard(0, "shoe", 1_000), LoadProfile::default()).await;
    load.wait_for_grants(20).await;
    cluster.kill(&[2]);
    let (data, older) = (cluster.data_dir(2), cluster.data_dir(2).with_extension("older"));
    copy_dir(&data, &older);
    cluster.start_node(2);
    cluster.wait_until_ready().await;
    load.wait_for_grants(60).await;

    cluster.kill(&[2]);
    std::fs::remove_dir_all(&data).expect("directory is removed");
    std::fs::rename(&older, &data).expect("rename succeeds");
    let exit = cluster.start_expecting_exit(2).await;
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    assert!(exit.stderr.contains("lost acknowledged entries"), "{}", exit.stderr);
    let exit = cluster.start_expecting_exit(2).await;
    let last_line = exit.stderr.lines().last().unwrap_or_default();
    assert!(last_line.contains("refusing to start") && last_line.contains("with a new one"), "{last_line}");

    load.wait_for_grants(20).await;
    drop(load.stop().await);
    for node in [1, 3] {
        assert_eq!(cluster.node(node).log_count("panicked"), 0, "the other nodes must not panic");
    }
}

/// Copies a directory recursively.
fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("directory is created");
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("directory entry is readable");
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_dir(&from, &to);
        } else {
            std::fs::copy(&from, &to).expect("file is copied");
        }
    }
}
