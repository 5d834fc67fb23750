//! Tests that a failed fsync of the write-ahead log exits the process. The log runs on a simulated disk in a
//! child process.

use std::path::Path;
use std::process::Command;

use engine::ShardId;
use openraft::storage::RaftLogStorage;
use raft::disk::SimDisk;
use raft::log::{Log, Options};
use raft::types::{LeaderId, Vote};

/// Environment variable that marks the child process.
const CHILD_ENV_VAR: &str = "FLASHSALE_TEST_VICTIM";

#[test]
fn failed_sync_logs_one_error_and_exits_with_1() {
    let mut child = Command::new(std::env::current_exe().expect("a test binary"));
    child.args([
        "--exact",
        "chaos::faults::failed_fsync::exits_when_a_sync_fails",
        "--ignored",
        "--nocapture",
    ]);
    let output = child.env(CHILD_ENV_VAR, "1").output().expect("child process starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    let lines: Vec<&str> = stderr.lines().filter(|line| line.contains("ERROR")).collect();
    assert_eq!(lines.len(), 1, "{stderr}");
    for expected in ["fatal write-ahead log error, exiting", "syncing /log/", "check it"] {
        assert!(lines[0].contains(expected), "`{expected}` not found in: {}", lines[0]);
    }
    assert!(!stderr.contains("panicked") && !stderr.contains("STILL RUNNING"), "{stderr}");
}

#[tokio::test]
#[ignore = "exits its process; run as a child of the other test"]
async fn exits_when_a_sync_fails() {
    assert!(std::env::var_os(CHILD_ENV_VAR).is_some(), "must be run by the other test");
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let disk = SimDisk::new();
    let log = Log::open(disk.process_handle(), Path::new("/log"), Options::default()).expect("log opens");
    disk.fail_next_sync_of(Path::new("/log/00000000000000000001.log"));
    let vote = Vote { leader_id: LeaderId { term: 1, node_id: 1 }, committed: true };
    let saved = log.shard(ShardId(0)).save_vote(&vote).await;
    // The caller receives the error before the process exits.
    assert!(saved.is_err());
    tokio::time::sleep(std::time::Duration::from_secs(20)).await;
    eprintln!("STILL RUNNING");
}
