//! Performs two kinds of background task for the shards that this node leads: shuffling a queue when it
//! opens, and advancing a draw.
//!
//! After a draw closes, three steps decide it. `commit_draw` records the commitment, which is a hash of the
//! draw's entries and stock. `reveal_draw` records the signature that a public randomness beacon publishes in
//! a round chosen in advance. `allocate_draw` ranks the entries by that randomness and assigns the units.
//!
//! Each shuffle, and each phase of a draw, is a job that runs concurrently with the others. A job starts from
//! the replicated state and keeps no progress of its own, so a new leader can resume it. The engine refuses a
//! command that does not match the current progress, so two nodes can safely run the same job.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use draw::Signature;
use engine::access::{AccessCommand, AccessListId, AccessTask, DrawContents, DrawPhase, DrawView};
use engine::{Command, CommandResult, GroupId, ShardResponse, UnixMillis};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::blocking;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::base::randomness_beacon::{BeaconFetchStats, RandomnessBeacon};
use crate::reads::draw_proof;
use crate::replica::Replica;
use crate::replica::replicas::Replicas;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::request::ShardOp;
use crate::route::ShardRouter;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before a command is sent again, and before a job restarts.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
const BEACON_FETCH_BACKOFF_MAX: Duration = Duration::from_secs(10);
/// Maximum sleep while waiting for a beacon round, so that corrections of the leader's clock take effect.
const BEACON_WAIT_SLEEP_MAX: Duration = Duration::from_secs(60);
/// How long a beacon round may be overdue before the first warning is logged.
const OVERDUE_WARN_AFTER_MS: u64 = 10_000;
/// Interval between later warnings about the same overdue round.
const WARN_INTERVAL_MS: u64 = 300_000;
/// Maximum number of threads that compute commitments, and separately of threads that rank entries. The limit
/// bounds memory, because each thread holds a copy of a draw's entries.
const COMPUTE_THREADS_MAX: usize = 2;
/// `AllocateDraw` commands in flight per shard. More would share a commit, but other commands wait behind them.
const ALLOCATIONS_IN_FLIGHT_MAX: u32 = 4;
/// Entries in the one command that is in flight while the shard has other commands. It applies in under a millisecond.
const PACED_ENTRIES_PER_COMMAND: usize = 32;
/// How long after another command the draws stay paced.
const PACED_PERIOD: Duration = Duration::from_millis(250);

pub(crate) struct AccessTaskRunner {
    replicas: Replicas,
    router: ShardRouter,
    randomness_beacon: RandomnessBeacon,
    beacon_fetch_stats: Arc<BeaconFetchStats>,
    /// Maximum number of draw entries whose results are recorded in one Raft command.
    draw_entries_per_command: usize,
    /// Separate from `ranking_thread_permits`, so that a ranking never delays a commitment. A commitment must
    /// be recorded before the beacon publishes the draw's randomness.
    commitment_thread_permits: Semaphore,
    ranking_thread_permits: Semaphore,
}

impl AccessTaskRunner {
    pub(crate) fn new(
        replicas: Replicas,
        router: ShardRouter,
        randomness_beacon: RandomnessBeacon,
        beacon_fetch_stats: Arc<BeaconFetchStats>,
        draw_entries_per_command: usize,
    ) -> AccessTaskRunner {
        AccessTaskRunner {
            replicas,
            router,
            randomness_beacon,
            beacon_fetch_stats,
            draw_entries_per_command,
            commitment_thread_permits: Semaphore::new(COMPUTE_THREADS_MAX),
            ranking_thread_permits: Semaphore::new(COMPUTE_THREADS_MAX),
        }
    }

    pub(crate) async fn run(self) {
        self.replicas.run_for_each(|replica| self.run_replica_jobs(replica)).await;
    }

    /// Keeps one job running for each task that `replica` currently lists as pending.
    async fn run_replica_jobs(&self, replica: Arc<Replica>) {
        let replica = &*replica;
        let mut published_tasks = replica.access_tasks.tasks.clone();
        let allocation_permits = Semaphore::new(ALLOCATIONS_IN_FLIGHT_MAX as usize);
        let pacer = Mutex::default();
        let mut cancel_tokens_by_job = BTreeMap::<JobKey, CancellationToken>::new();
        let mut jobs = FuturesUnordered::new();

        loop {
            let mut tasks: BTreeMap<JobKey, AccessTask> = published_tasks
                .borrow_and_update()
                .iter()
                .map(|task| (job_key(task), task.clone()))
                .collect();
            for (key, cancel_token) in &cancel_tokens_by_job {
                if tasks.remove(key).is_none() {
                    cancel_token.cancel();
                }
            }

            for (key, task) in tasks {
                let cancel_token = cancel_tokens_by_job.entry(key).or_default().clone();
                let job = AccessJob {
                    runner: self,
                    replica,
                    allocation_permits: &allocation_permits,
                    pacer: &pacer,
                    cancel_token,
                };
                jobs.push(async move {
                    job.run(task).await;
                    key
                });
            }

            tokio::select! {
                biased;
                changed = published_tasks.changed() => if changed.is_err() { return },
                Some(key) = jobs.next() => drop(cancel_tokens_by_job.remove(&key)),
            }
        }
    }
}

/// Lets a shard's draws run at full speed only while it has no other commands.
#[derive(Default)]
struct AllocationPacer {
    own_command_count: u64,
    other_command_count: u64,
    paced_until: Option<Instant>,
}

impl AllocationPacer {
    /// Returns how many entries the next command decides, and how many permits it takes. `proposed_count` is the
    /// number of commands that this node has ever proposed for the shard.
    fn next_command(&mut self, proposed_count: u64, entries_max: usize, now: Instant) -> (usize, u32) {
        // Commands on their way to the shard make this too low, so only a new maximum counts.
        let other_count = proposed_count.saturating_sub(self.own_command_count);
        if other_count > self.other_command_count {
            self.other_command_count = other_count;
            self.paced_until = Some(now + PACED_PERIOD);
        }
        self.own_command_count += 1;

        if entries_max > PACED_ENTRIES_PER_COMMAND && self.paced_until.is_some_and(|until| now < until) {
            (PACED_ENTRIES_PER_COMMAND, ALLOCATIONS_IN_FLIGHT_MAX)
        } else {
            (entries_max, 1)
        }
    }
}

type JobKey = (AccessListId, Option<DrawPhase>);

fn job_key(task: &AccessTask) -> JobKey {
    match task {
        AccessTask::Shuffle { queue, .. } => (*queue, None),
        AccessTask::Draw(draw) => (draw.id, Some(draw.progress.phase)),
    }
}

/// One attempt to perform a pending shuffle or draw phase. The attempt ends when a method returns `None`. If
/// the task is then still pending, the runner starts a new job for it.
struct AccessJob<'a> {
    runner: &'a AccessTaskRunner,
    replica: &'a Replica,
    /// Shared by the shard's draws, because many can end together.
    allocation_permits: &'a Semaphore,
    pacer: &'a Mutex<AllocationPacer>,
    /// Cancelled once the task is no longer pending or this node no longer leads. A job's own successful
    /// command removes the task, which cancels the job before the reply arrives. The job therefore keeps
    /// waiting for a command in flight, so that it can log the result.
    cancel_token: CancellationToken,
}

impl AccessJob<'_> {
    async fn run(&self, task: AccessTask) {
        match task {
            AccessTask::Shuffle { queue, group } => self.shuffle_queue(queue, &group).await,
            AccessTask::Draw(draw) => match draw.progress.phase {
                DrawPhase::Closed => self.commit_draw(&draw).await,
                DrawPhase::Committed => self.reveal_draw(&draw).await,
                _ => self.allocate_draw(&draw).await,
            },
        };
        self.sleep_unless_cancelled(RETRY_INTERVAL).await;
    }

    async fn shuffle_queue(&self, queue: AccessListId, product_group: &GroupId) -> Option<()> {
        // The seed must be unpredictable. A version 4 UUID takes its random bits from the operating system.
        let seed = uuid::Uuid::new_v4().into_bytes();
        self.submit(AccessCommand::Shuffle { queue, seed }).await?;
        info!(group = %product_group, seed = hex::encode(seed), "shuffling the buyers who joined before the opening");
        Some(())
    }

    async fn commit_draw(&self, draw: &DrawView) -> Option<()> {
        let commitment = self
            .compute_on_draw_contents(
                draw,
                &self.runner.commitment_thread_permits,
                draw_proof::compute_commitment,
            )
            .await?;
        let response = self.submit(AccessCommand::CommitDraw { draw: draw.id, commitment }).await?;
        let group = &draw.group;
        let round = draw.settings.beacon_round.round;
        info!(%group, round, entries = draw.entry_count, commitment = hex::encode(commitment), "committed to a draw");
        if matches!(response, ShardResponse::Access(view) if view.draw.as_ref().is_some_and(DrawView::is_committed_late))
        {
            warn!(
                %group,
                round,
                "the draw was committed after its beacon round was due: it continues, but its proof is marked \
                 late and does not show that the result was unpredictable"
            );
        }
        Some(())
    }

    async fn reveal_draw(&self, draw: &DrawView) -> Option<()> {
        let signature = self.cancel_token.run_until_cancelled(self.wait_for_signature(draw)).await?;
        self.submit(AccessCommand::RevealDraw { draw: draw.id, signature }).await.map(drop)
    }

    /// Waits until the draw's beacon round is due, and fetches the round's signature. Retries forever,
    /// because a draw cannot switch to another round.
    async fn wait_for_signature(&self, draw: &DrawView) -> Signature {
        let AccessTaskRunner { randomness_beacon, beacon_fetch_stats, .. } = self.runner;
        let round = draw.settings.beacon_round;
        while let wait_ms @ 1.. = round.due_at.since(self.now()).0 {
            sleep(Duration::from_millis(wait_ms).min(BEACON_WAIT_SLEEP_MAX)).await;
        }

        let mut backoff = RETRY_INTERVAL;
        let mut warn_after_ms = OVERDUE_WARN_AFTER_MS;
        loop {
            let cause = if round.chain_hash == randomness_beacon.chain.hash {
                match randomness_beacon.fetch_signature(round.round, beacon_fetch_stats).await {
                    Ok(signature) => return signature,
                    Err(error) => error.to_string(),
                }
            } else {
                format!(
                    "the draw uses the chain {}; set `draw.chain_file` to it",
                    hex::encode(round.chain_hash)
                )
            };

            let overdue_ms = self.now().since(round.due_at).0;
            if overdue_ms >= warn_after_ms {
                warn_after_ms = overdue_ms + WARN_INTERVAL_MS;
                warn!(
                    group = %draw.group,
                    round = round.round,
                    overdue_seconds = overdue_ms / 1_000,
                    cause,
                    "a draw is waiting for its beacon round: restore access to a relay, or submit the signature \
                     to POST /v1/groups/{{group}}/draw/beacon"
                );
            }

            sleep(backoff).await;
            backoff = (backoff * 2).min(BEACON_FETCH_BACKOFF_MAX);
        }
    }

    async fn allocate_draw(&self, draw: &DrawView) -> Option<()> {
        let (commitment, signature) = draw.progress.commitment.zip(draw.progress.signature)?;
        let rank = move |contents: DrawContents| {
            (
                contents.view.progress.decided_count,
                draw_proof::rank_entries(&contents.entries, &commitment, &signature),
            )
        };
        let (decided_count, ranking) =
            self.compute_on_draw_contents(draw, &self.runner.ranking_thread_permits, rank).await?;

        let mut undecided = ranking.get(decided_count as usize..)?;
        // The commands are sent in order. If a retry reorders them, the engine refuses one and the job starts again.
        let mut in_flight = FuturesUnordered::new();
        while !undecided.is_empty() {
            let (entry_count, permit_count) =
                self.pacer.lock().unwrap_or_else(PoisonError::into_inner).next_command(
                    self.replica.stats.commands_per_batch.sum(),
                    self.runner.draw_entries_per_command,
                    Instant::now(),
                );
            let start = u32::try_from(ranking.len() - undecided.len()).ok()?;
            let entries = undecided.split_off(..entry_count.min(undecided.len()))?;

            let mut acquiring = pin!(self.allocation_permits.acquire_many(permit_count));
            let permit = loop {
                tokio::select! {
                    biased;
                    Some(response) = in_flight.next() => response?,
                    permit = &mut acquiring => break permit,
                }
            };

            let command = AccessCommand::AllocateDraw { draw: draw.id, start, entries: entries.to_vec() };
            in_flight.push(async move {
                let _permit = permit;
                self.submit(command).await.map(drop)
            });
        }

        while let Some(response) = in_flight.next().await {
            response?;
        }
        info!(group = %draw.group, entries = draw.entry_count, "finished a draw");
        Some(())
    }

    /// Runs `compute` on the draw's contents, on a blocking thread limited by `thread_permits`. Returns
    /// `None` if the draw has left its phase.
    async fn compute_on_draw_contents<T: Send + 'static>(
        &self,
        draw: &DrawView,
        thread_permits: &Semaphore,
        compute: impl FnOnce(DrawContents) -> T + Send + 'static,
    ) -> Option<T> {
        let permit = self.cancel_token.run_until_cancelled(thread_permits.acquire()).await?.ok()?;
        let group = draw.group.clone();
        let snapshot = self.replica.inbox.inspect(move |core| core.engine().draw_snapshot(&group)).await??;
        if (snapshot.view.id, snapshot.view.progress.phase) != (draw.id, draw.progress.phase) {
            return None;
        }
        let result = blocking::run(move || compute(snapshot.into_contents())).await;
        drop(permit);
        result.ok()
    }

    /// Sends `command` until it is applied or refused, or the job is cancelled.
    async fn submit(&self, command: AccessCommand) -> Option<ShardResponse> {
        let shard = self.replica.shard;
        let op = ShardOp::Command(Command::Access(Box::new(command)), None);
        while !self.cancel_token.is_cancelled() {
            match self.runner.router.request(shard, op.clone(), Instant::now() + COMMAND_TIMEOUT).await {
                Ok(CommandResult::Done { response, .. }) => return Some(response),
                Ok(CommandResult::Refused(refusal)) => {
                    debug!(%shard, ?refusal, "an access task has already advanced");
                    break;
                }
                Err(_) => self.sleep_unless_cancelled(RETRY_INTERVAL).await,
            }
        }
        None
    }

    async fn sleep_unless_cancelled(&self, duration: Duration) {
        self.cancel_token.run_until_cancelled(sleep(duration)).await;
    }

    fn now(&self) -> UnixMillis {
        let reading = ClockReading::now();
        let leader_info = self.replica.leader_info.borrow();
        leader_info.as_ref().map_or(UnixMillis(reading.wall_ms), |leader| leader.clock.now(reading))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn draw_is_paced_only_while_the_shard_has_other_commands() {
        let mut pacer = AllocationPacer::default();
        let start = Instant::now();
        let steps = [(0, 0), (1, 1), (3, 2), (4, 251), (5, 252), (5, 253), (7, 254), (9, 255)];
        let sizes = steps.map(|(proposed_count, ms)| {
            pacer.next_command(proposed_count, 250, start + Duration::from_millis(ms)).0
        });
        assert_eq!(sizes, [250, 250, 32, 32, 250, 250, 250, 32]);
    }
}
