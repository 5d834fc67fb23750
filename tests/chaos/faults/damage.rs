//! Corrupt and missing files: the node refuses to start and reports the file and offset, while the other two
//! keep serving.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cluster::invariants::recovery;
use cluster::{AvailabilityProbe, BuyerLoad, Cluster, Exit, LoadProfile, Product, Settings, shard_of, until};

#[tokio::test]
async fn node_with_corrupt_file_refuses_to_start() {
    let mut cluster = Cluster::start(Settings::small()).await;
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    let profile =
        LoadProfile { buyers: 64, pause: Duration::ZERO, cancel_percent: 90, ..LoadProfile::default() };
    let load = BuyerLoad::start(&cluster, Product::new("shoe", 1_000_000), profile).await;
    until("every node has a snapshot", Duration::from_secs(90), || async {
        let shard = cluster.api.shard(1, shard_of("shoe")).await;
        shard.is_some_and(|shard| {
            shard.replicas.iter().filter(|replica| replica.snapshot_index > 0).count() == 3
        })
    })
    .await;

    let victim = cluster.leader_of("shoe").await;
    cluster.kill(&[victim]);
    let killed_at = Instant::now();
    let oldest = files_with_suffix(&cluster.data_dir(victim).join("log"), ".log").remove(0);
    let offset = start_with_corruption(&mut cluster, victim, &oldest, LOG_OFFSET).await;
    assert!(offset <= LOG_OFFSET, "the frame containing byte {LOG_OFFSET} is reported to start at {offset}");

    let name = format!("shard-{:05}.snapshot", shard_of("shoe"));
    let snapshot = cluster.data_dir(victim).join("snapshots").join(name);
    let middle = std::fs::metadata(&snapshot).expect("file exists").len() / 2;
    let offset = start_with_corruption(&mut cluster, victim, &snapshot, middle).await;
    assert!(offset <= middle, "the chunk containing byte {middle} is reported to start at {offset}");

    let moved = snapshot.with_extension("elsewhere");
    cluster.timeline.record(format!("move {} away", snapshot.display()));
    std::fs::rename(&snapshot, &moved).expect("rename succeeds");
    let exit = cluster.start_expecting_exit(victim).await;
    let last_line = exit.stderr.lines().last().unwrap_or_default();
    let directory = snapshot.parent().expect("path has a parent").display().to_string();
    assert!(exit.status == Some(1) && last_line.contains("a snapshot file is missing"), "{}", exit.stderr);
    assert!(last_line.contains(&directory), "{last_line}");
    std::fs::rename(&moved, &snapshot).expect("rename succeeds");

    let outage = recovery::measure(&mut probe, killed_at).await;
    load.wait_for_grants(1).await;
    cluster.start_node(victim);
    cluster.wait_until_ready().await;
    let records = load.stop().await;
    cluster.timeline.record(format!("{} attempts; recovered after {outage:?}", records.len()));
}

/// Offset in the log's third or fourth frame, or in an earlier long one. It is never in the last frame.
const LOG_OFFSET: u64 = 3 * 4_096 + 1_000;

/// Corrupts one byte, expects the node to refuse to start, and restores the byte. Returns the offset in the
/// error message.
async fn start_with_corruption(cluster: &mut Cluster, node: u64, file: &Path, offset: u64) -> u64 {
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
pub(super) fn files_with_suffix(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let entries =
        std::fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<PathBuf> = entries.filter(|path| path.to_string_lossy().ends_with(suffix)).collect();
    files.sort();
    files
}

/// Parses the offset of the corruption in `file` from the last line of stderr.
#[track_caller]
fn reported_offset(exit: &Exit, file: &Path) -> u64 {
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    let last_line = exit.stderr.lines().last().unwrap_or_default();
    let prefix = format!("{} is corrupt at byte ", file.display());
    let (_, rest) =
        last_line.split_once(&prefix).unwrap_or_else(|| panic!("`{prefix}` not found in: {last_line}"));
    let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
    digits.parse().expect("a number")
}
