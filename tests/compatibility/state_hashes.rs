//! Tests that this build replays each recorded log to the same state hash as a released binary. Replicas that
//! all run this build would also agree on a wrong state.

use std::path::Path;
use std::process::Command;

use cluster::{CliOutput, NODE_IDS, flashsale_binary};
use engine::{MAX_STATE_MACHINE_VERSION, ShardId};
use node::replica::shard::state_machine::load_snapshot;
use raft::disk::ReadOnlyDisk;
use raft::snapshot::SnapshotFile;

use super::idempotency_keys;
use super::recorded_call::{json_array, json_str};
use super::release::{RELEASES, Release};

const FILE: &str = "state-hashes.txt";

#[test]
fn released_logs_replay_to_the_released_state_hashes() {
    for release in RELEASES {
        assert_eq!(
            replay(release),
            Vec::from_iter(release.read(FILE).lines()),
            "the log of {} leads to another state; apply the change only under new rules",
            release.commit
        );
    }
}

#[test]
#[ignore = "writes fixtures; run `.ci/extended record`"]
fn record() {
    let release = Release::from_env();
    release.write(FILE, replay(release).join("\n") + "\n");
}

/// Lists the state hash at the end of each replica's log. No node starts, because it would append entries.
fn replay(release: Release) -> Vec<String> {
    let directory = tempfile::tempdir().expect("a directory");
    release.unpack_directory(directory.path(), "nodes");

    let mut hashes = Vec::new();
    for node in NODE_IDS {
        let data = directory.path().join(format!("nodes/node-{node}"));
        hashes.extend(replay_node(&data, &format!("node {node}")));
    }
    if release.rules >= 7 {
        release.unpack_directory(directory.path(), idempotency_keys::DATA_DIRECTORY);
        let data = directory.path().join(idempotency_keys::DATA_DIRECTORY).join("node-1");
        hashes.extend(replay_node(&data, "keyed node"));
    }
    hashes
}

fn replay_node(data: &Path, name: &str) -> Vec<String> {
    let out = data.with_extension("replayed");
    let mut command = Command::new(flashsale_binary());
    command.args(["backup", "--json", "--from-data"]).arg(data).arg("--out").arg(&out);
    let output = CliOutput::from(command.output().expect("the binary runs"));
    output.assert_success();

    let backup = output.json();
    let mut hashes = Vec::new();
    for (shard, entry) in (0..).map(ShardId).zip(json_array(&backup["manifest"]["shards"])) {
        let path = out.join(json_str(&entry["file"]));
        let file = SnapshotFile::open(&ReadOnlyDisk, &path, shard).expect("a snapshot");
        // A snapshot loads only if its state has the hash that the binary wrote into it.
        let state = load_snapshot(shard, &file, MAX_STATE_MACHINE_VERSION).expect("a valid snapshot");
        let index = &entry["log_index"];
        hashes.push(format!("{name}, shard {shard}, index {index}: {:016x}", state.state_hash()));
    }
    hashes
}
