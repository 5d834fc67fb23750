//! Remembers why a shard's leader is about to be replaced, until its successor is known.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bincode::{Decode, Encode};
use raft::types::NodeId;
use tokio::time::Instant;

/// A cause that is not noted again within this time has led to no election, and must not explain a later one.
const NOTE_LIFETIME: Duration = Duration::from_secs(5);

/// Why a leader lost its shard. If nodes disagree, the greatest counts: an exit also looks like silence, and a leader
/// knows its own reason best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum DepartureCause {
    Silent,
    Exited,
    Shutdown,
    Balance,
    Disk,
    Memory,
    Links,
    Membership,
}

#[derive(Default)]
pub(crate) struct ExpectedDeparture(Mutex<Option<Note>>);

#[derive(Clone, Copy)]
struct Note {
    leader: NodeId,
    cause: DepartureCause,
    at: Instant,
}

impl ExpectedDeparture {
    /// Call it again for as long as the cause lasts.
    pub(crate) fn note(&self, leader: NodeId, cause: DepartureCause) {
        let cause = match (self.take(leader), cause) {
            (Some(DepartureCause::Exited), DepartureCause::Silent) => DepartureCause::Exited,
            _ => cause,
        };
        *self.lock() = Some(Note { leader, cause, at: Instant::now() });
    }

    pub(crate) fn take(&self, leader: NodeId) -> Option<DepartureCause> {
        let note = self.lock().take()?;
        (note.leader == leader && note.at.elapsed() < NOTE_LIFETIME).then_some(note.cause)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Note>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn cause_explains_one_prompt_departure_of_its_leader() {
        let departure = ExpectedDeparture::default();
        departure.note(1, DepartureCause::Exited);
        departure.note(1, DepartureCause::Silent);
        assert_eq!(departure.take(1), Some(DepartureCause::Exited));
        assert_eq!(departure.take(1), None);

        departure.note(1, DepartureCause::Balance);
        assert_eq!(departure.take(2), None);

        departure.note(1, DepartureCause::Balance);
        tokio::time::advance(NOTE_LIFETIME).await;
        assert_eq!(departure.take(1), None);
    }
}
