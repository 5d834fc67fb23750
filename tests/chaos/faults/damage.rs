//! Corrupt and missing files: the node refuses to start and reports the file and offset, while the other two
//! keep serving.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cluster::invariants::back;
use cluster::{Cluster, Crowd, Exit, Manners, Product, Pulse, Settings, shard_of, until};

#[tokio::test]
async fn a_node_with_a_damaged_file_does_not_start_and_the_others_go_on() {
    let mut cluster = Cluster::start(Settings::small()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    let manners = Manners { buyers: 64, pause: Duration::ZERO, cancel_percent: 90, ..Manners::default() };
    let crowd = Crowd::enter(&cluster, Product::new("shoe", 1_000_000), manners).await;
    until("every node has a snapshot", Duration::from_secs(90), || async {
        let shard = cluster.api.shard(1, shard_of("shoe")).await;
        shard.is_some_and(|shard| shard.replicas.iter().filter(|found| found.snapshot_index > 0).count() == 3)
    })
    .await;

    let victim = cluster.leader_of("shoe").await;
    cluster.kill(&[victim]);
    let killed = Instant::now();
    let oldest = files(&cluster.data(victim).join("log"), ".log").remove(0);
    let offset = refused_for(&mut cluster, victim, &oldest, FRAME).await;
    assert!(offset <= FRAME, "the frame containing byte {FRAME} is reported to start at {offset}");

    let name = format!("shard-{:05}.snapshot", shard_of("shoe"));
    let snapshot = cluster.data(victim).join("snapshots").join(name);
    let middle = std::fs::metadata(&snapshot).expect("file exists").len() / 2;
    let offset = refused_for(&mut cluster, victim, &snapshot, middle).await;
    assert!(offset <= middle, "the chunk containing byte {middle} is reported to start at {offset}");

    let elsewhere = snapshot.with_extension("elsewhere");
    cluster.story.tell(format!("move {} away", snapshot.display()));
    std::fs::rename(&snapshot, &elsewhere).expect("rename succeeds");
    let exit = cluster.start_in_vain(victim).await;
    let said = exit.stderr.lines().last().unwrap_or_default();
    let directory = snapshot.parent().expect("path has a parent").display().to_string();
    assert!(exit.status == Some(1) && said.contains("a snapshot file is missing"), "{}", exit.stderr);
    assert!(said.contains(&directory), "{said}");
    std::fs::rename(&elsewhere, &snapshot).expect("rename succeeds");

    let outage = back::look(&mut pulse, killed).await;
    crowd.buys(1).await;
    cluster.start_node(victim);
    cluster.ready().await;
    let deals = crowd.leave().await;
    cluster.story.tell(format!("{} attempts; recovered after {outage:?}", deals.len()));
}

/// Offset in the log's third or fourth frame, or in an earlier long one. It is never in the last frame.
const FRAME: u64 = 3 * 4_096 + 1_000;

/// Corrupts one byte, expects the node to refuse to start, and restores the byte. Returns the offset in the
/// error message.
async fn refused_for(cluster: &mut Cluster, node: u64, file: &Path, offset: u64) -> u64 {
    cluster.story.tell(format!("flip byte {offset} of {}", file.display()));
    flip(file, offset);
    let exit = cluster.start_in_vain(node).await;
    flip(file, offset);
    named_offset(&exit, file)
}

fn flip(file: &Path, offset: u64) {
    let file = std::fs::File::options().read(true).write(true).open(file).expect("file exists");
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).expect("offset is within the file");
    file.write_all_at(&[byte[0] ^ 0x10], offset).expect("write succeeds");
    file.sync_all().expect("sync succeeds");
}

/// Returns the files in `directory` whose names end with `suffix`, sorted by name.
pub(super) fn files(directory: &Path, ending: &str) -> Vec<PathBuf> {
    let entries =
        std::fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<PathBuf> = entries.filter(|path| path.to_string_lossy().ends_with(ending)).collect();
    files.sort();
    files
}

/// Parses the offset of the corruption in `file` from the last line of stderr.
#[track_caller]
fn named_offset(exit: &Exit, file: &Path) -> u64 {
    assert_eq!(exit.status, Some(1), "{}", exit.stderr);
    let said = exit.stderr.lines().last().unwrap_or_default();
    let damaged = format!("{} is corrupt at byte ", file.display());
    let (_, behind) = said.split_once(&damaged).unwrap_or_else(|| panic!("`{damaged}` not found in: {said}"));
    let digits: String = behind.chars().take_while(char::is_ascii_digit).collect();
    digits.parse().expect("a number")
}
