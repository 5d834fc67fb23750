//! Seeded crash tests of the Raft log store. They run random operations, crash at a random point, and check
//! the recovered state against a model.
//!
//! The model records each shard's state after every step. The recovered state must be one of the recorded
//! states, and no older than the last acknowledged state. This shows that no acknowledged write is lost,
//! votes never regress, and stale data never reappears.

use std::collections::BTreeMap;
use std::{fmt, io};

use openraft::storage::{RaftLogReader, RaftLogStorage};
use raft::disk::SimDisk;
use raft::log::{Log, Options, ShardLog, WriteMode};
use raft::types::{Entry, LogId, Vote};

use crate::log_store::support::*;

const SHARD_COUNT: u16 = 3;
const FIRST_SEGMENT_FILE_NAME: &str = "00000000000000000001.log";

#[derive(Clone, Default, PartialEq)]
struct ShardModel {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: Vec<Entry>,
}

impl ShardModel {
    fn last_id(&self) -> Option<LogId> {
        self.entries.last().map(|entry| entry.log_id).or(self.purged)
    }

    fn next_index(&self) -> u64 {
        self.last_id().map_or(0, |last| last.index + 1)
    }
}

impl fmt::Display for ShardModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ShardModel { vote, committed, purged, entries } = self;
        let [committed, purged] = [committed, purged].map(|id| id.map(|id| id.to_string()));
        let entries: Vec<_> = entries.iter().map(|entry| entry.log_id.to_string()).collect();
        let vote = vote.map(|vote| vote.leader_id.term);
        write!(f, "vote {vote:?}, committed {committed:?}, purged {purged:?}, {}", entries.join(" "))
    }
}

/// A shard's state after each step. Recovery must not return a state older than `states[acknowledged_index]`.
#[derive(Default)]
struct ShardHistory {
    states: Vec<ShardModel>,
    acknowledged_index: usize,
    /// The log id last passed to `save_committed`. The log writes it to disk only with a later operation, so
    /// it may not be in `states` yet.
    committed: Option<LogId>,
}

impl ShardHistory {
    fn current(&self) -> ShardModel {
        self.states.last().cloned().unwrap_or_default()
    }

    /// Records the state after one step. If the commit index has changed, first records a state with only
    /// that change.
    fn record_step(&mut self, change: impl FnOnce(&mut ShardModel)) {
        let mut state = self.current();
        if self.states.is_empty() {
            self.states.push(state.clone());
        }
        if state.committed != self.committed {
            state.committed = self.committed;
            self.states.push(state.clone());
        }
        change(&mut state);
        self.states.push(state);
    }

    fn acknowledge(&mut self) {
        self.acknowledged_index = self.states.len() - 1;
    }

    /// Checks that `recovered` is an allowed state and restarts the history from it.
    fn check_recovered(&mut self, recovered: ShardModel) -> Result<(), String> {
        if self.states.is_empty() {
            self.states.push(ShardModel::default());
        }
        if !self.states[self.acknowledged_index..].contains(&recovered) {
            let expected: String =
                self.states[self.acknowledged_index..].iter().map(|state| format!("\n{state}")).collect();
            return Err(format!(
                "recovered\n{recovered}\nbut expected one of these states since the last \
                 acknowledgement:{expected}"
            ));
        }
        *self =
            ShardHistory { committed: recovered.committed, states: vec![recovered], acknowledged_index: 0 };
        Ok(())
    }
}

struct CrashTestRun {
    disk: SimDisk,
    write_mode: WriteMode,
    rng: SeededRng,
    term: u64,
    shard_histories: BTreeMap<u16, ShardHistory>,
    fatal_errors: FatalErrors,
    coverage: Coverage,
}

/// Counts of the events that the runs must trigger for the test to be meaningful.
#[derive(Debug, Default)]
struct Coverage {
    fatal_error_count: usize,
    power_cut_count: usize,
    entries_relocated: u64,
    entries_reread: u64,
    /// Number of times that the log's first segment was found to have been freed.
    first_segment_freed_count: usize,
}

impl CrashTestRun {
    fn new(seed: u64, write_mode: WriteMode) -> CrashTestRun {
        let (disk, rng, fatal_errors) = (SimDisk::new(), SeededRng(seed), FatalErrors::default());
        CrashTestRun {
            disk,
            write_mode,
            rng,
            term: 1,
            shard_histories: BTreeMap::new(),
            fatal_errors,
            coverage: Coverage::default(),
        }
    }

    fn options(&self) -> Options {
        let (cache_bytes, frame_bytes_max) = (5000, 12 << 10);
        Options {
            cache_bytes,
            frame_bytes_max,
            on_fatal: self.fatal_errors.hook(),
            ..small_log_options(self.write_mode)
        }
    }

    fn record_coverage(&mut self, log: &Log) {
        let stats = log.stats();
        self.coverage.power_cut_count += usize::from(self.disk.is_powered_off());
        self.coverage.entries_relocated += stats.entries_relocated;
        self.coverage.entries_reread += stats.entries_reread;
        self.coverage.fatal_error_count = self.fatal_errors.messages().len();
        let first = segment_paths(&self.disk).first().cloned();
        self.coverage.first_segment_freed_count +=
            usize::from(first.is_some_and(|first| !first.ends_with(FIRST_SEGMENT_FILE_NAME)));
    }

    /// Opens the log, sometimes after crashing during earlier attempts, and checks it against the model.
    async fn open_and_check_log(&mut self) -> Result<Log, String> {
        while self.rng.next_below(4) == 0 {
            self.disk.cut_power_after(self.rng.next_below(12));
            drop(open_log_with_options(&self.disk, self.options()));
            self.disk.crash(self.rng.next_below(u64::MAX));
        }
        let log = open_log_with_options(&self.disk, self.options()).map_err(|error| error.to_string())?;
        for shard_id in 0..SHARD_COUNT {
            let recovered =
                read_state(&mut shard_log(&log, shard_id)).await.map_err(|error| error.to_string())?;
            let check_result = self.shard_histories.entry(shard_id).or_default().check_recovered(recovered);
            check_result.map_err(|reason| format!("shard {shard_id}: {reason}"))?;
        }
        Ok(log)
    }

    /// Runs a random number of random operations, stopping early if the log fails.
    async fn run_operations(&mut self, log: &Log) {
        let operation_count = 5 + self.rng.next_below(60);
        for _ in 0..operation_count {
            let shard_id = u16::try_from(self.rng.next_below(u64::from(SHARD_COUNT))).unwrap();
            if self.run_random_operation(shard_id, &mut shard_log(log, shard_id)).await.is_err() {
                return;
            }
        }
    }

    async fn run_random_operation(&mut self, shard_id: u16, log: &mut ShardLog) -> io::Result<()> {
        let history = self.shard_histories.entry(shard_id).or_default();
        let state = history.current();
        match self.rng.next_below(12) {
            0 => {
                self.term += 1;
                let vote = vote(self.term);
                history.record_step(|model| model.vote = Some(vote));
                log.save_vote(&vote).await?;
                history.acknowledge();
            }
            1 | 2 => {
                history.committed = state.last_id();
                log.save_committed(state.last_id()).await?;
            }
            3 if !state.entries.is_empty() => {
                let pos = usize::try_from(self.rng.next_below(state.entries.len() as u64)).unwrap();
                let last_purged = state.entries[pos].log_id;
                history.record_step(|model| {
                    model.purged = Some(last_purged);
                    model.entries.drain(..=pos);
                });
                log.purge(last_purged).await?;
            }
            4 if !state.entries.is_empty() => {
                let last_kept_position =
                    usize::try_from(self.rng.next_below(state.entries.len() as u64)).unwrap();
                let last_kept_id = state.entries.get(last_kept_position).map(|entry| entry.log_id);
                history.record_step(|model| model.entries.truncate(last_kept_position + 1));
                self.term += 1;
                log.truncate_after(last_kept_id).await?;
            }
            5 => {
                history.record_step(|model| model.entries.clear());
                self.term += 1;
                log.truncate_after(None).await?;
            }
            _ => self.append(shard_id, log).await?,
        }
        Ok(())
    }

    async fn append(&mut self, shard_id: u16, log: &mut ShardLog) -> io::Result<()> {
        let history = self.shard_histories.entry(shard_id).or_default();
        let next_index = history.current().next_index();
        let count = 1 + self.rng.next_below(6);
        let entry_bytes = usize::try_from(self.rng.next_below(4000)).unwrap();
        let new_entries = entries(self.term, next_index..next_index + count, entry_bytes);
        for entry in &new_entries {
            history.record_step(|model| model.entries.push(entry.clone()));
        }
        let waits_for_sync = self.rng.next_below(3) > 0;
        let sync_result = start_append(log, new_entries).await?;
        if waits_for_sync {
            sync_result.await.expect("sync callback always runs")?;
            history.acknowledge();
        }
        Ok(())
    }

    /// Restarts the process, or the machine if its power was cut. Clears any injected faults.
    fn restart(&mut self) {
        if self.disk.is_powered_off() {
            self.disk.crash(self.rng.next_below(u64::MAX));
        } else {
            self.disk.kill();
        }
    }

    /// Records that closing the log may have written each shard's commit index. The new state does not count
    /// as acknowledged, because a log that has failed writes nothing on close.
    fn record_close(&mut self) {
        for history in self.shard_histories.values_mut() {
            history.record_step(|_| {});
        }
    }
}

async fn read_state(log: &mut ShardLog) -> io::Result<ShardModel> {
    let purged = log.get_log_state().await?.last_purged_log_id;
    let entries = log.try_get_log_entries(..).await?;
    Ok(ShardModel { vote: log.read_vote().await?, committed: log.read_committed().await?, purged, entries })
}

/// Runs a node through several restarts, each after a random clean shutdown, kill or power loss.
async fn run_seed(seed: u64, write_mode: WriteMode) -> Result<Coverage, String> {
    let mut run = CrashTestRun::new(seed, write_mode);
    for _ in 0..6 {
        let log = run.open_and_check_log().await?;
        match run.rng.next_below(4) {
            0 => run.disk.cut_power_after(run.rng.next_below(80)),
            1 => run.disk.fail_sync_after(run.rng.next_below(40)),
            _ => {}
        }
        run.run_operations(&log).await;
        run.record_coverage(&log);
        match run.rng.next_below(3) {
            0 => {
                log.close().await;
                run.record_close();
                run.restart();
            }
            1 => {
                run.disk.kill();
                drop(log);
            }
            _ => {
                run.disk.crash(run.rng.next_below(u64::MAX));
                drop(log);
            }
        }
        // Sometimes recover and then lose power at once. The recovered state must survive, which shows that
        // recovery relied on the disk and not on the page cache.
        if run.rng.next_below(2) == 0 {
            drop(run.open_and_check_log().await?);
            run.disk.crash(run.rng.next_below(u64::MAX));
        }
    }
    run.open_and_check_log().await?;
    Ok(run.coverage)
}

/// Returns the seed range from `LOG_CRASH_SEEDS=first..last`, or `default` if the variable is unset.
fn seed_range(default: std::ops::Range<u64>) -> std::ops::Range<u64> {
    let Ok(range) = std::env::var("LOG_CRASH_SEEDS") else { return default };
    let (first, last) = range.split_once("..").expect("LOG_CRASH_SEEDS must have the form first..last");
    first.parse().unwrap()..last.parse().unwrap()
}

async fn run_seeds(seeds: std::ops::Range<u64>, write_mode: WriteMode) {
    let mut total = Coverage::default();
    for seed in seeds {
        let coverage =
            run_seed(seed, write_mode).await.unwrap_or_else(|reason| panic!("seed {seed}: {reason}"));
        total.fatal_error_count += coverage.fatal_error_count;
        total.power_cut_count += coverage.power_cut_count;
        total.entries_relocated += coverage.entries_relocated;
        total.entries_reread += coverage.entries_reread;
        total.first_segment_freed_count += coverage.first_segment_freed_count;
    }
    let Coverage {
        fatal_error_count,
        power_cut_count,
        entries_relocated,
        entries_reread,
        first_segment_freed_count,
    } = total;
    assert!(
        fatal_error_count > 0
            && power_cut_count > 0
            && entries_relocated > 0
            && entries_reread > 0
            && first_segment_freed_count > 0,
        "{total:?}"
    );
}

#[tokio::test]
async fn recovery_matches_model() {
    run_seeds(seed_range(0..300), WriteMode::CallerThread).await;
}

#[tokio::test]
async fn recovery_matches_model_with_threads() {
    run_seeds(seed_range(1_000..1_060), WriteMode::BackgroundThreads).await;
}
