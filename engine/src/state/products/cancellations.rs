//! A sale's cancellation, and an index of the work that is left for each cancelled sale.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};

use crate::state::state_hash::{DigestKind, DigestMixer};
use crate::types::cancellation::AttentionReason;
use crate::types::limits::CANCELLATION_REFUNDS_MAX;
use crate::types::operator::Activity;
use crate::types::{GroupId, OrderId, ReservationId, UnixMillis};

#[derive(Clone, Encode, Decode)]
pub(crate) struct Cancellation {
    pub(crate) group: GroupId,
    pub(crate) cancelled_at: UnixMillis,
    /// The number of requests so far. An order gets at most one refund per round.
    pub(crate) round: u32,
    /// The first request, which each order copies.
    pub(crate) activity: Option<Activity>,
}

impl Cancellation {
    pub(crate) fn digest(&self) -> u64 {
        DigestMixer::new(DigestKind::Cancellation).mix_encoded(self).finish()
    }
}

/// The holds and orders of one cancelled sale that need something. It is derived from their records.
#[derive(Default)]
pub(crate) struct Work {
    pub(crate) due_holds: BTreeSet<ReservationId>,
    pub(crate) unannounced: BTreeSet<OrderId>,
    pub(crate) due_refunds: BTreeSet<OrderId>,
    /// Orders with a refund that the provider does not have yet.
    pub(crate) sending: BTreeSet<OrderId>,
    pub(crate) attention: BTreeMap<OrderId, AttentionReason>,
}

impl Work {
    /// Returns the record that takes the next step. Holds go first, because their buyers could still pay.
    pub(crate) fn next(&self) -> Option<RecordId> {
        let has_room = self.sending.len() < CANCELLATION_REFUNDS_MAX;
        let order = self.due_refunds.first().filter(|_| has_room).or(self.unannounced.first());
        self.due_holds.first().map(|&id| RecordId::Hold(id)).or(order.map(|&id| RecordId::Order(id)))
    }
}

#[derive(Clone, Copy)]
pub(crate) enum RecordId {
    Hold(ReservationId),
    Order(OrderId),
}

#[derive(Default)]
pub(crate) struct Cancellations {
    /// By group number. Every cancelled sale has an entry.
    pub(crate) work: BTreeMap<u32, Work>,
    /// The records whose entry in `work` may be outdated, with their group numbers. It is empty between batches.
    pub(crate) changed: Vec<(u32, RecordId)>,
    /// The groups that can take a step. Group numbers can differ between replicas, so they are ordered by name.
    pub(crate) ready: BTreeMap<GroupId, u32>,
}
