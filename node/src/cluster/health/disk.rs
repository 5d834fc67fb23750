//! Measures how long this node's log, journals and state machines keep their work waiting.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bincode::{Decode, Encode};
use engine::ShardId;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use super::Health;
use super::probation::Probation;

/// Waits are counted in ticks, so that a pause of the process is not blamed on the disk.
const TICK: Duration = Duration::from_millis(250);
/// The number of samples by which a disk is judged. They cover three seconds.
const WINDOW_TICKS: usize = 12;
/// How many of the fastest samples in the window are ignored, so that a slow disk does not look healthy
/// because it has just finished one write.
const IGNORED_TICKS: usize = 2;
/// A node is degraded if its usual delay is at least this long.
const SLOW_DELAY_MIN: Duration = Duration::from_millis(100);
/// Stands for an endless delay, so that a full or failing disk compares as worse than any slow one.
const FAILING_DELAY: Duration = Duration::from_secs(86_400);
/// How many times faster a disk must be to count as better. A smaller gain is not worth an election.
const BETTER_FACTOR: u32 = 4;
/// Shorter shortages are ignored, because the log often frees an old segment a moment later and reuses it.
const SHORTAGE_DEBOUNCE: Duration = Duration::from_millis(250);
/// How long space must be available before a shortage is over.
const SHORTAGE_RECOVERY: Duration = Duration::from_secs(10);

/// Why a node is degraded. If several problems have the same delay, the one that is declared last is
/// reported, because it can cause the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum DiskProblem {
    SlowApply,
    SlowJournal,
    SlowLog,
    FailingJournal,
    Full,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DiskHealth {
    pub problem: Option<DiskProblem>,
    /// The delay that nearly all of the last three seconds reached.
    pub(crate) usual_delay: Duration,
    /// The longest delay in that time.
    pub(crate) worst_delay: Duration,
    /// How long the log's current write has taken. Raft can neither vote nor acknowledge meanwhile.
    pub(crate) log_wait: Duration,
    /// Whether the disk is fast now, and has had no problem recently.
    pub(crate) is_settled: bool,
}

impl DiskHealth {
    /// Compares this disk at its worst with the other as it usually is, so that noise cannot reverse the result.
    pub(crate) fn is_better_than(&self, other: &DiskHealth) -> bool {
        other.problem.is_some() && self.worst_delay.saturating_mul(BETTER_FACTOR) < other.usual_delay
    }

    pub fn describe_problem(&self) -> Option<String> {
        let millis = self.worst_delay.as_millis();
        Some(match self.problem? {
            DiskProblem::SlowApply => format!("committed entries have waited {millis} ms to be applied"),
            DiskProblem::SlowJournal => format!("the event journal has waited {millis} ms for the disk"),
            DiskProblem::SlowLog => format!("the log has waited {millis} ms for the disk"),
            DiskProblem::FailingJournal => "the event journal cannot be written".to_owned(),
            DiskProblem::Full => "the next log segment cannot be allocated".to_owned(),
        })
    }
}

/// The longest delay at one tick. Samples are ordered by their delay, and then by their cause.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Sample {
    delay: Duration,
    cause: DiskProblem,
}

/// Work that can be kept waiting.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Log,
    Journal(ShardId),
    Apply(ShardId),
}

impl Work {
    fn problem_if_slow(self) -> DiskProblem {
        match self {
            Work::Log => DiskProblem::SlowLog,
            Work::Journal(_) => DiskProblem::SlowJournal,
            Work::Apply(_) => DiskProblem::SlowApply,
        }
    }
}

/// How long some work has made no progress.
struct Wait {
    /// A number that changes whenever the work advances.
    position: u64,
    duration: Duration,
}

/// Has no entry for work that is idle.
type Waits = BTreeMap<Work, Wait>;

impl Health {
    pub(super) async fn watch_disk(&self) {
        let mut waits = Waits::new();
        let mut history = History::default();
        loop {
            let mut disk = history.add(self.sample(&mut waits));
            disk.log_wait = waits.get(&Work::Log).map_or(Duration::ZERO, |wait| wait.duration);

            let before = std::mem::replace(&mut self.state().disk, disk);
            match (before.problem, disk.describe_problem()) {
                (None, Some(problem)) => warn!(
                    "this node is degraded: {problem}; it gives its leaderships to healthier nodes, if there are any; \
                     check its disk"
                ),
                (Some(_), None) => info!("this node is no longer degraded"),
                _ => {}
            }

            sleep(TICK).await;
        }
    }

    /// Returns the longest current delay, and its cause.
    fn sample(&self, waits: &mut Waits) -> Sample {
        // Start from an empty table, so that work which has finished, or whose replica has closed, is
        // forgotten.
        let before = std::mem::take(waits);
        let mut record = |work: Work, position: Option<u64>| {
            let Some(position) = position else { return };
            let unmoved = before.get(&work).filter(|wait| wait.position == position);
            let duration = unmoved.map_or(Duration::ZERO, |wait| wait.duration + TICK);
            waits.insert(work, Wait { position, duration });
        };

        // The latest sync shows a slow disk. A hung one finishes no sync, and shows only as queued records
        // with no new frame.
        let log = self.log.stats();
        let mut worst = Sample { delay: log.latest_sync_time, cause: DiskProblem::SlowLog };
        record(Work::Log, (log.queued_bytes > 0).then_some(log.frames_written));

        for replica in self.cluster_view.replicas.open_replicas() {
            record(Work::Journal(replica.shard), replica.event_journal.running_flush());
            if replica.event_journal.is_write_failing() {
                worst = Sample { delay: FAILING_DELAY, cause: DiskProblem::FailingJournal };
            }

            let applied = replica.stats.applied_index();
            let committed = replica.raft.metrics().borrow_watched().local_committed;
            // Count only committed entries that the log has. The others may have to arrive in a snapshot, and
            // a long transfer is no fault of this disk.
            let stored =
                self.cluster_view.replicas.slot(replica.shard).and_then(|slot| slot.log.last_log_id());
            let has_work = committed.min(stored).is_some_and(|last| last.index > applied);
            record(Work::Apply(replica.shard), has_work.then_some(applied));
        }

        if self.disk_shortage().is_some() {
            return Sample { delay: FAILING_DELAY, cause: DiskProblem::Full };
        }
        let samples =
            waits.iter().map(|(work, wait)| Sample { delay: wait.duration, cause: work.problem_if_slow() });
        samples.fold(worst, Sample::max)
    }

    /// Repeats a sync while the latest one was slow. An idle log would otherwise be judged by that sync
    /// forever, and its node would stay degraded after the disk has recovered.
    pub(super) async fn remeasure_slow_syncs(&self) {
        loop {
            sleep(TICK).await;
            let is_slow = self.log.stats().latest_sync_time >= SLOW_DELAY_MIN;
            // Each measurement writes a frame. During a shortage, that would use up the last segment and stop
            // the node.
            if is_slow && self.disk_shortage().is_none() && self.log.measure_sync().await.is_err() {
                return;
            }
        }
    }

    /// Publishes a shortage of disk space once it has lasted for [`SHORTAGE_DEBOUNCE`], and withdraws it once
    /// space has been available for [`SHORTAGE_RECOVERY`].
    pub(super) async fn watch_space(&self) {
        let mut errors = self.log.watch_allocation_error();
        loop {
            let Ok(Some(reason)) = errors.wait_for(Option::is_some).await.map(|error| error.clone()) else {
                return;
            };
            if timeout(SHORTAGE_DEBOUNCE, errors.wait_for(Option::is_none)).await.is_ok() {
                continue;
            }

            error!(
                "cannot allocate the next log segment: {reason}; if the disk is full, free some space; until \
                 allocation succeeds, this node transfers leadership where possible, and it will exit when \
                 the current segment is full"
            );
            self.state().shortage = Some(reason);

            // A disk that is nearly full can fail again at once. Ending the shortage at the first success
            // would move leaderships back and forth.
            while errors.wait_for(Option::is_none).await.is_ok() {
                if timeout(SHORTAGE_RECOVERY, errors.wait_for(Option::is_some)).await.is_err() {
                    break;
                }
            }
            self.state().shortage = None;
            info!("disk space for the log is available again; this node accepts leadership again");
        }
    }
}

#[derive(Default)]
struct History {
    /// Newest first.
    samples: VecDeque<Sample>,
    probation: Probation,
}

impl History {
    fn add(&mut self, latest: Sample) -> DiskHealth {
        // Resizing drops the oldest sample. After a start, it fills the window with samples without a delay,
        // so that one slow sync does not degrade the node.
        self.samples.push_front(latest);
        self.samples.resize(WINDOW_TICKS, Sample { delay: Duration::ZERO, cause: DiskProblem::SlowLog });
        let mut sorted = Vec::from(self.samples.clone());
        sorted.sort_unstable();

        // A delay counts only once it has lasted for most of the window. A failure is no noise, so it counts
        // at once.
        let usual = if latest.delay == FAILING_DELAY { latest } else { sorted[IGNORED_TICKS] };
        let problem = (usual.delay >= SLOW_DELAY_MIN).then_some(usual.cause);
        self.probation.advance(TICK, problem.is_some());

        let health = DiskHealth {
            problem,
            usual_delay: usual.delay,
            worst_delay: sorted[WINDOW_TICKS - 1].delay,
            log_wait: Duration::ZERO,
            is_settled: self.probation.is_over() && latest.delay < SLOW_DELAY_MIN,
        };
        debug_assert!(
            health.usual_delay <= health.worst_delay,
            "the usual delay is at most the worst, so two disks cannot each be better than the other"
        );
        debug_assert!(problem.is_none() || !health.is_settled, "a disk with a problem is not settled");
        health
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(history: &mut History, ticks: usize, delay_ms: u64) -> DiskHealth {
        let mut health = DiskHealth::default();
        for _ in 0..ticks {
            health =
                history.add(Sample { delay: Duration::from_millis(delay_ms), cause: DiskProblem::SlowLog });
        }
        health
    }

    #[test]
    fn only_a_lasting_delay_is_a_problem() {
        let mut history = History::default();
        assert_eq!(after(&mut history, 8, 2_000).problem, None);
        assert!(after(&mut history, WINDOW_TICKS, 1).is_settled);
        assert_eq!(after(&mut history, 10, 400).problem, Some(DiskProblem::SlowLog));
    }

    #[test]
    fn similar_disks_are_not_better_than_each_other() {
        let disk = |delay_ms| after(&mut History::default(), WINDOW_TICKS, delay_ms);
        assert!(disk(1).is_better_than(&disk(400)));
        assert!(disk(400).is_better_than(&disk(5_000)));
        assert!(!disk(90).is_better_than(&disk(300)));
        assert!(!disk(1).is_better_than(&disk(90)));
    }

    #[test]
    fn each_relapse_doubles_the_probation() {
        let mut history = History::default();
        for seconds in [5, 10, 20] {
            after(&mut history, WINDOW_TICKS, 400);
            assert!(!after(&mut history, 4 * seconds, 1).is_settled);
            assert!(after(&mut history, 4, 1).is_settled);
        }
    }
}
