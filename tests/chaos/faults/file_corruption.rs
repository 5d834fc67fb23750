//! Tests damaged data files. A node with a corrupt or missing file refuses to start and reports the file and
//! offset, while the other two nodes keep serving. A torn final write is discarded. A running node replaces a
//! damaged file.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::invariants::check_cluster_state;
use cluster::{
    AvailabilityProbe, BuyerLoad, CliOutput, Cluster, ClusterSettings, LoadProfile, NodeRole, Product,
    shard_of, wait_until,
};
use engine::ShardId;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use raft::disk::RealDisk;
use raft::log::{Log, Options};

/// Offset of the Raft log byte to corrupt. The log is written in frames. This byte is in one of the first
/// four, and never in the last frame, where damage would count as a torn write.
const CORRUPT_BYTE_OFFSET: u64 = 3 * 4_096 + 1_000;
/// The shard for which `append_torn_frame` writes a partial frame.
const TORN_FRAME_SHARD: u16 = 0;

#[tokio::test]
async fn node_with_corrupt_file_refuses_to_start() {
    let mut cluster = Cluster::start(ClusterSettings::with_small_log()).await;
    let mut probe = AvailabilityProbe::start(&cluster).await;
    let profile = LoadProfile { buyer_count: 2, ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", 1_000_000), profile).await;
    // A node notices a missing snapshot only if it has purged entries.
    wait_until_logs_are_purged(&cluster).await;

    let victim = cluster.leader_of("shoe").await;
    cluster.node(victim).wait_for_log("purge log").await;
    // The purge is on disk once a later entry is.
    load.wait_for_reserved_units(5).await;
    cluster.kill(&[victim]);
    let killed_at = Instant::now();
    let oldest_segment = files_with_suffix(&cluster.data_dir(victim).join("log"), ".log").remove(0);
    let offset = start_with_corrupt_byte(&mut cluster, victim, &oldest_segment, CORRUPT_BYTE_OFFSET).await;
    assert!(
        offset <= CORRUPT_BYTE_OFFSET,
        "the frame containing byte {CORRUPT_BYTE_OFFSET} is reported to start at {offset}"
    );

    let snapshot_file_name = format!("shard-{:05}.snapshot", shard_of("shoe"));
    let snapshot_path = cluster.data_dir(victim).join("snapshots").join(snapshot_file_name);
    let middle_offset = std::fs::metadata(&snapshot_path).expect("file exists").len() / 2;
    let offset = start_with_corrupt_byte(&mut cluster, victim, &snapshot_path, middle_offset).await;
    assert!(
        offset <= middle_offset,
        "the chunk containing byte {middle_offset} is reported to start at {offset}"
    );

    let moved_snapshot_path = snapshot_path.with_extension("elsewhere");
    cluster.timeline.record(format!("move {} away", snapshot_path.display()));
    std::fs::rename(&snapshot_path, &moved_snapshot_path).expect("rename succeeds");
    let exit = cluster.start_expecting_exit(victim).await;
    let directory = snapshot_path.parent().expect("path has a parent").display().to_string();
    exit.assert_last_stderr_line(1, &["a snapshot file is missing", &directory]);
    std::fs::rename(&moved_snapshot_path, &snapshot_path).expect("rename succeeds");

    probe.measure_recovery(killed_at).await;
    load.wait_for_reserved_units(1).await;
    cluster.start_and_wait(&[victim]).await;
    load.stop().await;
}

async fn wait_until_logs_are_purged(cluster: &Cluster) {
    wait_until("every node has purged its log", Duration::from_secs(90), || async {
        cluster.api.pad_log(1, "shoe").await;
        let shard = cluster.api.shard(1, shard_of("shoe")).await;
        shard.is_some_and(|shard| {
            let retained = node::Config::DEFAULT_RETAINED_ENTRY_COUNT;
            shard.replicas.iter().filter(|replica| replica.snapshot_index > retained).count() == 3
        })
    })
    .await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn leader_with_a_damaged_snapshot_still_fills_a_replacement() {
    let mut cluster =
        Cluster::start(ClusterSettings { spare_nodes: &[4], ..ClusterSettings::with_small_log() }).await;
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    wait_until_logs_are_purged(&cluster).await;
    let leader = cluster.leader_of("shoe").await;
    cluster.node(leader).wait_for_log("purge log").await;

    let snapshot = cluster.data_dir(leader).join(format!("snapshots/shard-{:05}.snapshot", shard_of("shoe")));
    flip_bit(&snapshot, std::fs::metadata(&snapshot).expect("file exists").len() / 2);
    let [lost, _] = cluster.other_nodes(leader);
    cluster.kill(&[lost]);
    cluster.api.client.replace_member(lost, 4);
    cluster.start_joining_nodes(&[4], NodeRole::Storage).await;

    let command = format!("cluster replace --old {lost} --new 4 --peer {}", cluster.ports.peer_address(4));
    cluster.run_cli(&[leader], &command).await.assert_success();
    assert_repaired(&mut cluster, leader, &snapshot).await;
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn leader_with_a_damaged_log_still_updates_a_follower() {
    let mut cluster = Cluster::prepare(ClusterSettings { shard_count: 1, ..ClusterSettings::light_load() });
    cluster.set_env("FLASHSALE__STORAGE__CACHE_BYTES", "1048576");
    cluster.start_all().await;
    let leader = cluster.leader_among(0, &[1]).await;
    cluster.kill(&[3]);
    cluster.api.put_product(&Product::new("only-on-disk", 5)).await;
    for _ in 0..150 {
        cluster.api.pad_log(leader, "only-on-disk").await;
    }

    let segment = files_with_suffix(&cluster.data_dir(leader).join("log"), ".log").remove(0);
    let bytes = std::fs::read(&segment).expect("file exists");
    let offset = bytes.windows(12).position(|text| text == b"only-on-disk").expect("the log has the entry");
    flip_bit(&segment, offset as u64);

    cluster.start_node(3);
    cluster.node(3).wait_for_log("installed the leader's snapshot").await;
    assert_repaired(&mut cluster, leader, &segment).await;
}

#[tokio::test]
async fn audit_finds_a_damaged_log_and_a_single_node_replaces_it() {
    let settings = ClusterSettings { storage_node_count: 1, ..ClusterSettings::light_load() };
    let mut cluster = Cluster::start(settings).await;
    cluster.api.put_product(&Product::new("shoe", 5)).await;
    let segment = files_with_suffix(&cluster.data_dir(1).join("log"), ".log").remove(0);
    flip_bit(&segment, CORRUPT_BYTE_OFFSET);

    assert_repaired(&mut cluster, 1, &segment).await;

    // The last segment is allocated ahead of use.
    let log_dir = cluster.data_dir(1).join("log");
    let has_next = async || files_with_suffix(&log_dir, ".log").len() >= 2;
    wait_until("the next segment exists", Duration::from_secs(30), has_next).await;
    let next = files_with_suffix(&log_dir, ".log").pop().expect("a segment");
    flip_bit(&next, 20);
    std::fs::remove_dir_all(cluster.data_dir(1).join("snapshots")).expect("the repair wrote snapshots");
    assert_repaired(&mut cluster, 1, &next).await;
    assert_eq!(cluster.api.fetch_stock(1, "shoe").await.expect("the product exists")["total"], 5);
}

/// Asserts that `node` replaces `file`, reports that, and starts again after a crash.
async fn assert_repaired(cluster: &mut Cluster, node: u64, file: &Path) {
    wait_until("the file is replaced", Duration::from_secs(60), async || {
        let Some(audit) = cluster.api.fetch_audit(node).await else { return false };
        audit["ok"] == true && audit["repaired_files"].to_string().contains(&*file.to_string_lossy())
    })
    .await;

    let audit = cluster.run_cli(&[node], "audit").await;
    audit.assert_success();
    assert!(
        audit.stdout.contains(&format!("node {node}: {} is corrupt", file.display())),
        "{}",
        audit.stdout
    );

    cluster.kill(&[node]);
    cluster.start_and_wait(&[node]).await;
}

/// Corrupts one byte, expects the node to refuse to start, and restores the byte. Returns the offset that the
/// error message reports.
async fn start_with_corrupt_byte(cluster: &mut Cluster, node: u64, file: &Path, offset: u64) -> u64 {
    cluster.timeline.record(format!("flip byte {offset} of {}", file.display()));
    flip_bit(file, offset);
    let exit = cluster.start_expecting_exit(node).await;
    flip_bit(file, offset);
    reported_offset(&exit, file)
}

fn flip_bit(file: &Path, offset: u64) {
    let file = std::fs::File::options().read(true).write(true).open(file).expect("file exists");
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).expect("offset is within the file");
    file.write_all_at(&[byte[0] ^ 0x10], offset).expect("write succeeds");
    file.sync_all().expect("sync succeeds");
}

/// Returns the files in `directory` whose names end with `suffix`, sorted by name.
fn files_with_suffix(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let entries =
        std::fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<PathBuf> = entries.filter(|path| path.to_string_lossy().ends_with(suffix)).collect();
    files.sort();
    files
}

/// Parses the offset of the corruption in `file` from the last line of stderr.
#[track_caller]
fn reported_offset(exit: &CliOutput, file: &Path) -> u64 {
    let prefix = format!("{} is corrupt at byte ", file.display());
    exit.assert_last_stderr_line(1, &[&prefix]);
    let (_, rest) = exit.stderr.rsplit_once(&prefix).expect("the last line has the prefix");
    let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
    digits.parse().expect("a number")
}

#[tokio::test]
#[ignore = "run by .ci/slow-tests"]
async fn torn_frame_is_discarded_on_restart() {
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    let load =
        BuyerLoad::start(&cluster, Product::on_shard(TORN_FRAME_SHARD, "shoe", 400), LoadProfile::default())
            .await;
    load.wait_for_reserved_units(20).await;
    let leader = cluster.leader_of(&load.current_product()).await;
    for victim in [leader, cluster.other_nodes(leader)[0]] {
        cluster.kill(&[victim]);
        append_torn_frame(&cluster.data_dir(victim).join("log")).await;
        cluster.start_and_wait(&[victim]).await;
        assert_eq!(cluster.node(victim).count_in_log("discarding torn final frame"), 1);
        load.wait_for_reserved_units(20).await;
    }
    check_cluster_state(&cluster, &load.stop().await).await;
}

/// Appends a partial frame (the header and a few more bytes) to the log of a killed node.
async fn append_torn_frame(directory: &Path) {
    const TORN_BYTES: usize = 40;
    // Write a complete frame to a copy of the log, then transfer only its first bytes.
    let log_copy_dir = directory.with_extension("whole");
    std::fs::create_dir(&log_copy_dir).expect("directory is created");
    for file in files_with_suffix(directory, "") {
        std::fs::copy(&file, log_copy_dir.join(file.file_name().expect("a file"))).expect("file is copied");
    }
    let options = Options { segment_bytes: ClusterSettings::default().segment_bytes, ..Options::default() };
    let log = Log::open(Arc::new(RealDisk), &log_copy_dir, options).expect("log of a killed node opens");
    let mut shard_log = log.shard(ShardId(TORN_FRAME_SHARD));
    let vote = shard_log.read_vote().await.expect("vote is readable").expect("log has a vote");
    shard_log.save_vote(&vote).await.expect("vote is saved");
    drop(shard_log);
    log.close().await;
    let torn_write = files_with_suffix(directory, ".log").into_iter().find_map(|file| {
        let written = std::fs::read(log_copy_dir.join(file.file_name()?)).ok()?;
        let before = std::fs::read(&file).expect("file exists");
        let offset = before.iter().zip(&written).position(|(before, written)| before != written)?;
        Some((file, offset, written[offset..offset + TORN_BYTES].to_vec()))
    });
    let (file, offset, bytes) = torn_write.expect("saving the vote changed a segment");
    let file = std::fs::File::options().write(true).open(file).expect("file exists");
    file.write_all_at(&bytes, offset as u64).expect("file is written");
    std::fs::remove_dir_all(log_copy_dir).expect("directory is removed");
}
