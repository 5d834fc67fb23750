//! Idempotency records, retained for one day of log time.

use std::sync::Arc;

use bincode::{Decode, Encode};

use super::digest::{Kind, Mix};
use super::pages::{Frozen, Pages};
use super::queue::Queue;
use super::table::Table;
use super::{NONE, Slot, keyed};
use crate::codec;
use crate::vocabulary::idempotency::Fingerprint;
use crate::vocabulary::limits::RETENTION;
use crate::vocabulary::outcome::Done;
use crate::vocabulary::time::LogTime;

/// The kind of a recorded result. Together with the record's subject, it is enough to rebuild the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Act {
    Reserved,
    Ordered,
    Cancelled,
    CheckedOut,
    Confirmed,
    Released,
    ReleasedToExpired,
    Refunded,
    /// The whole result is stored. Used for operator commands, which are rare.
    Kept,
    /// A payment attempt, with its number.
    PaymentBegun(u8),
    RefundBegun,
}

impl Act {
    /// Returns this kind's value in the state hash.
    fn word(self) -> u64 {
        match self {
            Act::Reserved => 0,
            Act::Ordered => 1,
            Act::Cancelled => 2,
            Act::CheckedOut => 3,
            Act::Confirmed => 4,
            Act::Released => 5,
            Act::ReleasedToExpired => 6,
            Act::Refunded => 7,
            Act::Kept => 8,
            Act::RefundBegun => 9,
            Act::PaymentBegun(attempt) => 10 | u64::from(attempt) << 8,
        }
    }

    pub(crate) fn subject(self) -> Subject {
        match self {
            Act::Kept => Subject::Kept,
            Act::Refunded | Act::RefundBegun => Subject::Refund,
            _ => Subject::Reservation,
        }
    }
}

/// The kind of object that a record's `subject` slot refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    Reservation,
    Refund,
    /// A stored result.
    Kept,
}

/// A recorded result. Its slots stay valid because their objects are retained at least as long.
#[derive(Clone)]
pub(crate) struct Record {
    pub(crate) key: Fingerprint,
    pub(crate) at: LogTime,
    /// A reservation, a refund or a stored result.
    pub(crate) subject: Slot,
    /// The buyer whose key limit the record counts against, or [`NO_SLOT`] for operators.
    pub(crate) owner: Slot,
    pub(crate) act: Act,
}

impl Record {
    pub(crate) fn ends_at(&self) -> LogTime {
        self.at.after(RETENTION)
    }

    /// `subject` is the subject's digest, and `owner` is the keyed hash of the buyer's id.
    pub(crate) fn digest(&self, subject: u64, owner: u64) -> u64 {
        Mix::new(Kind::Memory)
            .id(self.key.scope)
            .id(self.key.request)
            .word(self.at.0)
            .word(self.act.word())
            .word(subject)
            .word(owner)
            .end()
    }
}

pub(crate) fn digest_of_kept(done: &Done) -> u64 {
    let mut bytes = Vec::with_capacity(256);
    codec::encode_into(done, &mut bytes);
    Mix::new(Kind::Text).bytes(&bytes).end()
}

/// All idempotency records, oldest first.
#[derive(Default)]
pub(crate) struct Memory {
    records: Queue<Record>,
    index: Table,
    kept: Pages<Arc<Done>>,
    operators: u32,
}

impl Memory {
    pub(crate) fn find(&self, scope: &[u8; 16]) -> Option<&Record> {
        let is_it = |slot| self.records.get(slot).is_some_and(|record| record.key.scope == *scope);
        self.records.get(self.index.find(keyed::of_scope(scope), is_it)?)
    }

    pub(crate) fn warm<'a>(&self, scopes: impl Iterator<Item = &'a [u8; 16]>) {
        self.index.warm(scopes.map(keyed::of_scope));
    }

    /// Adds a record. Its scope must be new, and it must not be older than any stored record.
    pub(crate) fn add(&mut self, record: Record) {
        let hash = keyed::of_scope(&record.key.scope);
        self.operators += u32::from(record.owner == NONE);
        let slot = self.records.push(record);
        self.index.insert(hash, slot);
    }

    /// Removes the oldest record if it has expired by `now`.
    pub(crate) fn take_due(&mut self, now: LogTime) -> Option<Record> {
        if self.records.nth(0)?.ends_at() > now {
            return None;
        }
        let (slot, record) = self.records.pop()?;
        self.index.remove(keyed::of_scope(&record.key.scope), slot);
        self.operators -= u32::from(record.owner == NONE);
        Some(record)
    }

    /// Returns the expiry time of the `n`th oldest record, counting from 0.
    pub(crate) fn end_of_nth(&self, places: usize) -> Option<LogTime> {
        let record = self.records.nth(u32::try_from(places).ok()?)?;
        Some(record.ends_at())
    }

    /// Returns the creation time of the newest record.
    pub(crate) fn newest(&self) -> Option<LogTime> {
        Some(self.records.nth(self.records.len().checked_sub(1)?)?.at)
    }

    /// Returns the number of records that belong to operators.
    pub(crate) fn of_operators(&self) -> u32 {
        self.operators
    }

    pub(crate) fn keep(&mut self, done: Done) -> Slot {
        self.kept.insert(Arc::new(done))
    }

    pub(crate) fn kept(&self, slot: Slot) -> Option<&Done> {
        self.kept.get(slot).map(|done| &**done)
    }

    pub(crate) fn drop_kept(&mut self, slot: Slot) -> Option<Arc<Done>> {
        self.kept.remove(slot)
    }

    pub(crate) fn len(&self) -> u32 {
        self.records.len()
    }

    pub(crate) fn kept_len(&self) -> usize {
        self.kept.len()
    }

    pub(crate) fn frozen(&self) -> (Frozen<Record>, Frozen<Arc<Done>>) {
        (self.records.frozen(), self.kept.frozen())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_takes_56_bytes_in_its_page() {
        assert_eq!(size_of::<Option<Record>>(), 56);
    }
}
