//! Remembers the events whose mail may have failed because of its address, so that they block nobody.
//!
//! One file has their positions, in the format that earlier releases read. A second has the events themselves, because
//! the journal may drop them once they are acknowledged. It has no metadata: each retry reads the current state, and so
//! sees erasures and later changes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::{BuyerId, DurationMillis, Event, EventPayload, Metadata, ShardId, UnixMillis};
use raft::disk::Disk;
use raft::disk::atomic_file::AtomicFile;
use tokio::sync::Mutex;
use tracing::warn;

use super::now;

const ENTRIES_MAX: usize = 1_000;
pub(super) const RETRY_DELAY_MIN: DurationMillis = DurationMillis::from_secs(30);
const RETRY_DELAY_MAX: DurationMillis = DurationMillis::from_secs(900);
/// Outlasts a provider's daily quota, and a weekend.
const AGE_MAX: DurationMillis = DurationMillis::from_secs(3 * 86_400);

/// Each has a list of its own, because one event can cause a mail to both.
#[derive(Clone, Copy)]
pub(super) enum Recipient {
    Buyer,
    Seller,
}

#[derive(Clone)]
pub(super) struct Entry {
    pub(super) shard: ShardId,
    pub(super) sequence: u64,
    /// `None` in an entry that release 0.3.0 wrote.
    pub(super) event: Option<Event>,
    added_at: UnixMillis,
    /// `None` during a retry.
    due_at: Option<Instant>,
}

impl Entry {
    pub(super) fn gives_up_at(&self) -> UnixMillis {
        // The entry cannot be older than its event, whatever the wall clock said when it was added.
        let occurred_at = self.event.as_ref().map(|event| event.occurred_at).unwrap_or_default();
        self.added_at.max(occurred_at).after(AGE_MAX)
    }
}

struct Files {
    disk: Arc<dyn Disk>,
    positions: AtomicFile,
    events: AtomicFile,
}

pub(super) struct Deferred {
    files: Arc<Files>,
    entries: Mutex<Vec<Entry>>,
}

impl Deferred {
    /// All entries are due at once, because the restart may have corrected `mail.url`.
    pub(super) fn load(disk: Arc<dyn Disk>, data_dir: &Path, recipient: Recipient) -> Deferred {
        let name = match recipient {
            Recipient::Buyer => "deferred-mail",
            Recipient::Seller => "deferred-seller-mail",
        };
        let files = Files {
            disk,
            positions: AtomicFile { magic: *b"FSDEFER1", path: data_dir.join(name) },
            events: AtomicFile { magic: *b"FSDEFEV1", path: data_dir.join(format!("{name}-events")) },
        };

        let report = |error: &_| warn!(%error, "the deferred mail is lost");
        let positions: Option<Vec<_>> =
            files.positions.read(&*files.disk).inspect_err(report).unwrap_or_default();
        let events: Option<BTreeMap<(ShardId, u64), Event>> =
            files.events.read(&*files.disk).inspect_err(report).unwrap_or_default();
        let mut events = events.unwrap_or_default();

        let entry = |(shard, sequence, added_at)| {
            let event = events.remove(&(shard, sequence));
            Entry { shard, sequence, event, added_at, due_at: Some(Instant::now()) }
        };
        Deferred {
            files: Arc::new(files),
            entries: Mutex::new(positions.into_iter().flatten().map(entry).collect()),
        }
    }

    /// Returns whether the event is now on this node's disk. While the server `refuses_everything`, most mail must
    /// wait in the journal instead.
    pub(super) async fn add(
        &self,
        shard: ShardId,
        event: &Event,
        delay: DurationMillis,
        refuses_everything: bool,
    ) -> bool {
        let mut entries = self.entries.lock().await;
        // One mail still passes now and then, in case the addresses are the cause after all.
        let is_due = entries.last().is_none_or(|last| now().since(last.added_at) >= RETRY_DELAY_MIN);
        if entries.len() >= ENTRIES_MAX || (refuses_everything && !is_due) {
            return false;
        }
        let sequence = event.sequence;
        let event = Some(without_contact_details(event.clone()));
        entries.push(Entry { shard, sequence, event, added_at: now(), due_at: Some(after(delay)) });
        let is_saved = self.save(&entries).await;
        if !is_saved {
            entries.pop();
        }
        is_saved
    }

    /// Returns an entry that is due, for the caller to remove or to [retry later](Deferred::retry_later).
    pub(super) async fn next_due(&self) -> Option<Entry> {
        let mut entries = self.entries.lock().await;
        let entry =
            entries.iter_mut().find(|entry| entry.due_at.is_some_and(|time| time <= Instant::now()))?;
        entry.due_at = None;
        Some(entry.clone())
    }

    /// The delay grows with the entry's age.
    pub(super) async fn retry_later(&self, shard: ShardId, sequence: u64) {
        let mut entries = self.entries.lock().await;
        for entry in entries.iter_mut().filter(|entry| (entry.shard, entry.sequence) == (shard, sequence)) {
            entry.due_at = Some(after(now().since(entry.added_at).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX)));
        }
    }

    pub(super) async fn remove(&self, shard: ShardId, sequence: u64) {
        let mut entries = self.entries.lock().await;
        entries.retain(|entry| (entry.shard, entry.sequence) != (shard, sequence));
        self.save(&entries).await;
    }

    async fn save(&self, entries: &[Entry]) -> bool {
        let positions = Vec::from_iter(entries.iter().map(|it| (it.shard, it.sequence, it.added_at)));
        let events = BTreeMap::from_iter(
            entries.iter().filter_map(|it| Some(((it.shard, it.sequence), it.event.clone()?))),
        );
        let files = Arc::clone(&self.files);
        let write = move || {
            let result = files
                .events
                .write(&*files.disk, &events)
                .and_then(|()| files.positions.write(&*files.disk, &positions));
            result.inspect_err(|error| warn!(%error, "cannot save the deferred mail"))
        };
        matches!(tokio::task::spawn_blocking(write).await, Ok(Ok(())))
    }
}

fn after(delay: DurationMillis) -> Instant {
    Instant::now() + Duration::from_millis(delay.0)
}

fn without_contact_details(mut event: Event) -> Event {
    match &mut event.payload {
        EventPayload::Order(order)
        | EventPayload::Withdrawal(order)
        | EventPayload::SaleCancellation(order) => {
            order.buyer = BuyerId::erased();
            order.metadata.0 = Metadata::default();
        }
        EventPayload::Reservation(hold) => hold.metadata.0 = Metadata::default(),
        _ => {}
    }
    event
}

#[cfg(test)]
mod tests {
    use engine::OmittedIfDefault;
    use raft::disk::RealDisk;

    use super::*;

    #[tokio::test]
    async fn entries_with_and_without_their_event_outlast_a_restart() {
        let directory = tempfile::tempdir().expect("a directory");
        let released_rows = vec![(ShardId(1), 300_u64, UnixMillis(5))];
        let released_file = AtomicFile { magic: *b"FSDEFER1", path: directory.path().join("deferred-mail") };
        released_file.write(&RealDisk, &released_rows).expect("the file is written");
        let payload = EventPayload::ConfirmationRequest(Default::default());
        let event =
            Event { sequence: 7, occurred_at: UnixMillis(9), restore_id: OmittedIfDefault(0), payload };
        assert!(
            Deferred::load(Arc::new(RealDisk), directory.path(), Recipient::Buyer)
                .add(ShardId(2), &event, RETRY_DELAY_MIN, false)
                .await
        );
        let entries =
            Deferred::load(Arc::new(RealDisk), directory.path(), Recipient::Buyer).entries.into_inner();
        let entries = entries.into_iter().map(|entry| (entry.shard, entry.sequence, entry.event));
        assert_eq!(Vec::from_iter(entries), [(ShardId(1), 300, None), (ShardId(2), 7, Some(event))]);
        let rows: Option<Vec<(ShardId, u64, UnixMillis)>> =
            released_file.read(&RealDisk).expect("0.3.0 can read it");
        assert_eq!(rows.map(|rows| rows.len()), Some(2));
    }
}
