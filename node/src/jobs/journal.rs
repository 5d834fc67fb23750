//! Writes, repairs, trims and verifies the journals of the open replicas.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use engine::UnixMillis;
use futures_util::future::join;
use raft::blocking;
use raft::disk::Disk;
use raft::peer::PeerPool;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::base::config::Config;
use crate::cluster::journal_repair;
use crate::replica::Replica;
use crate::replica::replicas::Replicas;
use crate::replica::shard::clock::ClockReading;
use crate::storage::event_journal::Journal;
use crate::storage::event_journal::retention::{expired_through, plan_retention};

/// Maximum number of shards that fetch events from peers at once. The limit leaves room for forwarded client
/// requests, which use the same connections.
const FETCH_CONCURRENCY: usize = 2;
/// Pause between verifying one segment and the next. A pass over 10 GiB takes about 11 hours.
const SEGMENT_CHECK_INTERVAL: Duration = Duration::from_secs(60);

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between checks of the free disk space while the journals do not change.
const IDLE_SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(15);
/// Minimum interval between warnings that events were dropped early.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// When the free disk space is less than the size of this many Raft log segments, events are dropped before
/// they expire. This affects only events that every consumer has acknowledged.
const FREE_LOG_SEGMENTS_MIN: u64 = 4;

pub(crate) async fn run(replicas: Replicas, peers: PeerPool, disk: Arc<dyn Disk>, config: Config) {
    let peers = &peers;
    let fetch_permits = &Semaphore::new(FETCH_CONCURRENCY);
    let write_and_repair = replicas.run_for_each(|replica| async move {
        join(replica.event_journal.write_continuously(), journal_repair::run(&replica, peers, fetch_permits))
            .await;
    });
    let maintenance = join(enforce_retention(&replicas, &disk, &config), verify_all_journals(&replicas));
    join(write_and_repair, maintenance).await;
}

/// Verifies the segments one at a time, so that damage is repaired while peers still have the events.
async fn verify_all_journals(replicas: &Replicas) {
    loop {
        sleep(SEGMENT_CHECK_INTERVAL).await;
        for slot in replicas.slots() {
            if let Some(replica) = slot.replica() {
                replica.while_open(verify_journal(&replica.event_journal)).await;
            }
        }
    }
}

async fn verify_journal(journal: &Journal) {
    if journal.store.index().segments().next().is_none() {
        return;
    }
    // Stop at the current end, or a busy shard would keep the others from being verified.
    let mut cursor = 0;
    let end = journal.store.index().watermarks.last_applied;
    while cursor < end
        && let Ok(Some(last)) = journal.run_blocking(move |store| store.verify_segment_after(cursor)).await
    {
        cursor = last;
        sleep(SEGMENT_CHECK_INTERVAL).await;
    }
}

/// Enforces the retention of all open journals. Never returns.
async fn enforce_retention(replicas: &Replicas, disk: &Arc<dyn Disk>, config: &Config) {
    let free_bytes_min = FREE_LOG_SEGMENTS_MIN * u64::from(config.segment_bytes);
    let mut previous_bytes = 0;
    let mut next_space_check = Instant::now();
    let mut next_warning = Instant::now();

    loop {
        sleep(CHECK_INTERVAL).await;
        let mut journals = Vec::new();
        for replica in replicas.open_replicas() {
            let now = retention_time(&replica, config.journal_retention.max_age).await;
            journals.push((replica.event_journal.clone(), now));
        }
        let journal_bytes: u64 =
            journals.iter().map(|(journal, _)| journal.store.index().stats().bytes).sum();

        let mut shortage_bytes = 0;
        if journal_bytes > 0 && (journal_bytes != previous_bytes || Instant::now() >= next_space_check) {
            let free_bytes = available_space(Arc::clone(disk), config.data_dir.clone()).await;
            shortage_bytes = free_bytes.map_or(0, |free_bytes| free_bytes_min.saturating_sub(free_bytes));
            previous_bytes = journal_bytes;
            next_space_check = Instant::now() + IDLE_SPACE_CHECK_INTERVAL;
        }

        let plan = plan_retention(&journals, config.journal_retention, shortage_bytes);
        if let Some(warning) = plan.warning.filter(|_| Instant::now() >= next_warning) {
            warn!("{warning}");
            next_warning = Instant::now() + WARNING_INTERVAL;
        }

        for (position, last_sequence) in plan.drop_through {
            let (journal, _) = &journals[position];
            if let Err(error) =
                journal.run_blocking(move |store| store.drop_through(last_sequence)).await.flatten()
            {
                warn!(shard = %journal.store.shard, %error, "cannot remove old journal segments");
            }
        }
    }
}

/// Returns [`Replica::agreed_time`]. While no event has expired even by the wall clock, returns 0 instead, so that an
/// idle shard's actor is not woken.
async fn retention_time(replica: &Replica, max_age: Duration) -> UnixMillis {
    let wall_time = UnixMillis(ClockReading::now().wall_ms);
    if expired_through(&replica.event_journal.store.index(), max_age, wall_time) == 0 {
        return UnixMillis(0);
    }
    replica.while_open(replica.agreed_time()).await.unwrap_or_default()
}

async fn available_space(disk: Arc<dyn Disk>, dir: PathBuf) -> Option<u64> {
    blocking::run(move || disk.available_space(&dir)).await.ok()?.ok()?
}
