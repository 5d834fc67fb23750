//! Keeps the events of lost log entries out of the journal, and remembers a loss until the shard has recorded it.
//!
//! A file per loss is needed, because the shard may have no leader yet, or older rules. The log's own record of its
//! doubt ends before that.

use std::io;

use engine::EventPayload;
use engine::command::RecordLoss;
use engine::types::recovery::Loss;
use tracing::warn;

use super::Journal;
use super::store::JournalStore;

const FILE_PREFIX: &str = "loss-";

#[derive(Default)]
pub(super) struct Losses {
    unrecorded: Vec<RecordLoss>,
    /// The newest event of the entries that the replica knew to be committed when it started.
    recovered_through: u64,
    is_noted_since_start: bool,
}

impl Losses {
    pub(super) fn from_file_names(names: &[String]) -> Losses {
        let parse = |name: &String| {
            let (intact_through, id) = name.strip_prefix(FILE_PREFIX)?.split_once('-')?;
            let id = id.parse().ok().filter(|&id| id != 0)?;
            Some(RecordLoss { id, intact_through: intact_through.parse().ok()? })
        };
        Losses { unrecorded: names.iter().filter_map(parse).collect(), ..Losses::default() }
    }
}

fn file_name(loss: RecordLoss) -> String {
    format!("{FILE_PREFIX}{}-{}", loss.intact_through, loss.id)
}

impl Journal {
    /// Discards the events after the applied ones, and returns whether there were any. Call it once the replica has
    /// replayed its committed entries. Whichever entries follow those then produce their own events, even if the replica
    /// had applied others before it stopped.
    pub(crate) async fn discard_unapplied(&self) -> io::Result<bool> {
        let last_applied = self.store.index().watermarks.last_applied;
        self.store.losses.send_modify(|losses| losses.recovered_through = last_applied);
        self.run_blocking(move |store| store.discard_after(last_applied)).await?
    }

    /// Discards what may be events of lost entries, so that they are fetched from peers. A replica has such events if
    /// it was absent during one of `losses`, and a snapshot then replaced its state. Returns whether there were any.
    pub(crate) async fn discard_lost(&self, losses: Vec<Loss>) -> io::Result<bool> {
        let discard = move |store: &JournalStore| {
            let missed = losses.iter().filter(|loss| store.predates(loss));
            missed
                .map(|loss| loss.intact_through)
                .min()
                .map_or(Ok(false), |sequence| store.discard_after(sequence))
        };
        self.run_blocking(discard).await?
    }

    /// Durably notes that the shard goes on although it may have lost entries. Call it before the replica's doubt ends,
    /// or a crash would forget the loss.
    pub(crate) async fn note_loss(&self) -> io::Result<()> {
        let id = uuid::Uuid::new_v4().as_fields().0.max(1);
        let loss = RecordLoss { id, intact_through: self.store.losses.borrow().recovered_through };
        let shard = self.store.shard;

        let note = move |store: &JournalStore| {
            store.create_marker(&file_name(loss))?;
            store.losses.send_modify(|losses| {
                losses.unrecorded.push(loss);
                losses.is_noted_since_start = true;
            });
            Ok(())
        };
        let result: io::Result<()> = self.run_blocking(note).await?;
        result
            .inspect_err(|error| warn!(%shard, %error, "cannot note that events may be lost; check the disk"))
    }

    pub(crate) fn has_noted_loss_since_start(&self) -> bool {
        self.store.losses.borrow().is_noted_since_start
    }

    /// Waits for a loss that the shard has yet to record.
    pub(crate) async fn next_unrecorded_loss(&self) -> RecordLoss {
        let mut receiver = self.store.losses.subscribe();
        let losses = receiver.wait_for(|losses| !losses.unrecorded.is_empty()).await;
        losses.expect("the store owns the sender").unrecorded[0]
    }

    pub(crate) async fn wait_until_losses_are_recorded(&self) {
        let mut receiver = self.store.losses.subscribe();
        let is_recorded = receiver.wait_for(|losses| losses.unrecorded.is_empty()).await.is_ok();
        assert!(is_recorded, "the store owns the sender");
    }

    /// Forgets a loss that the shard has recorded.
    pub(crate) async fn forget_loss(&self, loss: RecordLoss) {
        self.store.losses.send_modify(|losses| losses.unrecorded.retain(|&other| other != loss));

        // A file that stays is harmless: after a restart, the shard ignores the id that it knows.
        if let Err(error) =
            self.run_blocking(move |store| store.remove_marker(&file_name(loss))).await.flatten()
        {
            warn!(shard = %self.store.shard, %error, "cannot remove the note of a recorded loss; check the disk");
        }
    }
}

impl JournalStore {
    /// Returns whether the journal ends before the notice of `loss`, or has another event in its place.
    fn predates(&self, loss: &Loss) -> bool {
        let sequence = loss.notice_sequence;
        if self.index().retention_floor >= sequence {
            return false;
        }
        if self.index().first_stored(&(sequence..=u64::MAX)).is_none() {
            return true;
        }

        // A notice that is merely unreadable proves nothing, and the later events may be the only copy.
        let blocks = self.read(&(sequence..=sequence), 1).unwrap_or_default();
        let event = blocks.first().and_then(|block| block.events_after(sequence - 1).next());
        matches!(event, Some(Ok(event)) if event.payload != EventPayload::Loss(loss.id))
    }
}
