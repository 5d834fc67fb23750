//! A node restarted from an older copy of its data has lost acknowledged entries, so it exits and refuses to
//! restart.

use std::path::Path;

use cluster::{Cluster, Crowd, Manners, Product, Settings};

#[tokio::test]
async fn a_node_with_an_older_copy_of_its_data_finds_out_and_stays_away() {
    let mut cluster = Cluster::start(Settings::default()).await;
    // Use a shard that node 2 does not lead, so that the leader remembers what node 2 acknowledged.
    let crowd = Crowd::enter(&cluster, Product::on_shard(0, "shoe", 1_000), Manners::default()).await;
    crowd.buys(20).await;
    cluster.kill(&[2]);
    let (data, older) = (cluster.data(2), cluster.data(2).with_extension("older"));
    copy(&data, &older);
    cluster.start_node(2);
    cluster.ready().await;
    crowd.buys(60).await;

    cluster.kill(&[2]);
    std::fs::remove_dir_all(&data).expect("directory is removed");
    std::fs::rename(&older, &data).expect("rename succeeds");
    let exit = cluster.start_in_vain(2).await;
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    assert!(exit.stderr.contains("lost acknowledged entries"), "{}", exit.stderr);
    let exit = cluster.start_in_vain(2).await;
    let words = exit.stderr.lines().last().unwrap_or_default();
    assert!(words.contains("refusing to start") && words.contains("with a new one"), "{words}");

    crowd.buys(20).await;
    drop(crowd.leave().await);
    for node in [1, 3] {
        assert_eq!(cluster.node(node).said("panicked"), 0, "the other nodes must not panic");
    }
}

/// Copies a directory recursively.
fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("directory is created");
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("directory entry is readable");
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy(&from, &to);
        } else {
            std::fs::copy(&from, &to).expect("file is copied");
        }
    }
}
