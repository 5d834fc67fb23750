//! Remembers the events whose mail may have failed because of its address, so that they block nobody.
//!
//! The file has only their positions. Each retry reads the event again, and so sees erasures and later changes.

use std::path::Path;
use std::sync::Arc;

use engine::{DurationMillis, ShardId, UnixMillis};
use raft::disk::RealDisk;
use raft::disk::atomic_file::AtomicFile;
use tokio::sync::Mutex;
use tracing::warn;

use super::now;

const ENTRIES_MAX: usize = 1_000;
/// After this many refusals in a row, the server is the likelier cause, and mail waits in the journal.
const DOUBTS_IN_A_ROW_MAX: u32 = 5;
const RETRY_DELAY_MIN: DurationMillis = DurationMillis::from_secs(30);
const RETRY_DELAY_MAX: DurationMillis = DurationMillis::from_secs(900);
/// Outlasts a provider's daily quota, and a weekend.
const AGE_MAX: DurationMillis = DurationMillis::from_secs(3 * 86_400);

#[derive(Clone, Copy)]
pub(super) struct Entry {
    pub(super) shard: ShardId,
    pub(super) sequence: u64,
    added_at: UnixMillis,
    due_at: UnixMillis,
}

impl Entry {
    pub(super) fn is_last_try(&self) -> bool {
        now().since(self.added_at) >= AGE_MAX
    }
}

pub(super) struct Deferred {
    file: Arc<AtomicFile>,
    entries: Mutex<Vec<Entry>>,
}

impl Deferred {
    /// All entries are due at once, because the restart may have corrected `mail.url`.
    pub(super) fn load(data_dir: &Path) -> Deferred {
        let file = AtomicFile { magic: *b"FSDEFER1", path: data_dir.join("deferred-mail") };
        let rows: Option<Vec<_>> = file
            .read(&RealDisk)
            .inspect_err(|error| warn!(%error, "the deferred mail is lost"))
            .unwrap_or_default();
        let entry = |(shard, sequence, added_at)| Entry { shard, sequence, added_at, due_at: UnixMillis(0) };
        Deferred {
            file: Arc::new(file),
            entries: Mutex::new(rows.into_iter().flatten().map(entry).collect()),
        }
    }

    /// Returns whether the event is now on this node's disk.
    pub(super) async fn add(&self, shard: ShardId, sequence: u64, doubts_in_a_row: u32) -> bool {
        let mut entries = self.entries.lock().await;
        // One mail still passes now and then, in case the addresses are the cause after all.
        let is_due = entries.last().is_none_or(|last| now().since(last.added_at) >= RETRY_DELAY_MIN);
        if entries.len() >= ENTRIES_MAX || (doubts_in_a_row > DOUBTS_IN_A_ROW_MAX && !is_due) {
            return false;
        }
        entries.push(Entry { shard, sequence, added_at: now(), due_at: now().after(RETRY_DELAY_MIN) });
        let is_saved = self.save(&entries).await;
        if !is_saved {
            entries.pop();
        }
        is_saved
    }

    /// Returns an entry that is due, and schedules its next retry. The delay grows with its age.
    pub(super) async fn next_due(&self) -> Option<Entry> {
        let mut entries = self.entries.lock().await;
        let entry = entries.iter_mut().find(|entry| entry.due_at <= now())?;
        entry.due_at = now().after(now().since(entry.added_at).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX));
        Some(*entry)
    }

    pub(super) async fn remove(&self, done: Entry) {
        let mut entries = self.entries.lock().await;
        entries.retain(|entry| (entry.shard, entry.sequence) != (done.shard, done.sequence));
        self.save(&entries).await;
    }

    async fn save(&self, entries: &[Entry]) -> bool {
        let rows: Vec<_> =
            entries.iter().map(|entry| (entry.shard, entry.sequence, entry.added_at)).collect();
        let file = Arc::clone(&self.file);
        let write = move || {
            file.write(&RealDisk, &rows).inspect_err(|error| warn!(%error, "cannot save the deferred mail"))
        };
        matches!(tokio::task::spawn_blocking(write).await, Ok(Ok(())))
    }
}
