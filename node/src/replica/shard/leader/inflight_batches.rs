//! Batches that were proposed to Raft and whose outcome is not known yet. Each is identified by a nonce.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use engine::{Proposal, UncommittedStockClaim};

use crate::base::log_entry::BatchWithNonce;
use crate::replica::shard::duplicates::inflight_keys::Waiter;

/// Maximum number of batches in flight. Pipelining lets fsync and replication overlap.
pub(super) const INFLIGHT_BATCHES_MAX: usize = 4;

/// A command that the leader has accepted but not yet proposed to Raft.
#[derive(Debug)]
pub(super) struct PendingProposal<R> {
    pub(super) proposal: Proposal,
    pub(super) meta: ProposalMeta<R>,
}

/// The commands that wait for a batch. They are split as a batch needs them, which saves copies.
pub(super) struct CommandQueue<R> {
    proposals: VecDeque<Proposal>,
    metas: VecDeque<ProposalMeta<R>>,
}

impl<R> CommandQueue<R> {
    pub(super) fn new() -> CommandQueue<R> {
        CommandQueue { proposals: VecDeque::new(), metas: VecDeque::new() }
    }

    pub(super) fn proposals(&self) -> &VecDeque<Proposal> {
        &self.proposals
    }

    #[inline(always)]
    pub(super) fn push(&mut self, proposal: Proposal, meta: ProposalMeta<R>) {
        self.proposals.push_back(proposal);
        self.metas.push_back(meta);
    }

    pub(super) fn take_first(&mut self, count: usize) -> (Vec<Proposal>, Vec<ProposalMeta<R>>) {
        #[cfg(feature = "injected-bugs")]
        if engine::injected_bugs::is_active(engine::injected_bugs::Bug::NewestFirst) {
            return (
                self.proposals.drain(..count).rev().collect(),
                self.metas.drain(..count).rev().collect(),
            );
        }
        (take_first(&mut self.proposals, count), take_first(&mut self.metas, count))
    }
}

/// Usually a batch takes the whole queue, and with it the queue's buffer. The next batch is likely as long.
fn take_first<T>(queue: &mut VecDeque<T>, count: usize) -> Vec<T> {
    if count < queue.len() || count == 0 {
        return queue.drain(..count).collect();
    }
    std::mem::replace(queue, VecDeque::with_capacity(count.next_power_of_two())).into()
}

/// Leader-local data attached to a proposal until it completes.
#[derive(Debug)]
pub(super) struct ProposalMeta<R> {
    /// The client that waits for the reply. `None` if the command has an idempotency key, because
    /// `InflightKeys` tracks those clients.
    pub(super) waiter: Option<Waiter<R>>,
    /// The units set aside for the command until it commits. They count against the stock and the buyer's
    /// purchase limit. Set when the command is queued.
    pub(super) claim: Option<UncommittedStockClaim>,
    /// When the command arrived, in microseconds since boot.
    pub(super) arrived_at_us: u64,
    /// Whether capacity at the payment provider is reserved for the command.
    pub(super) has_payment_slot: bool,
}

#[derive(Debug)]
pub(super) struct InflightBatch<R> {
    pub(super) batch: Arc<BatchWithNonce>,
    /// One per proposal, in batch order.
    pub(super) metas: Vec<ProposalMeta<R>>,
    /// When the batch was proposed, in microseconds since boot.
    pub(super) proposed_at_us: u64,
}

#[derive(Debug)]
pub(super) struct InflightBatches<R> {
    next_nonce: u64,
    by_nonce: BTreeMap<u64, InflightBatch<R>>,
}

impl<R> InflightBatches<R> {
    /// Creates an empty set whose first batch gets `first_nonce`.
    pub(super) fn new(first_nonce: u64) -> InflightBatches<R> {
        InflightBatches { next_nonce: first_nonce, by_nonce: BTreeMap::new() }
    }

    pub(super) fn next_nonce(&self) -> u64 {
        self.next_nonce
    }

    pub(super) fn proposals(&self) -> impl Iterator<Item = &Proposal> {
        self.by_nonce.values().flat_map(|inflight| &inflight.batch.batch.proposals)
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.by_nonce.len() < INFLIGHT_BATCHES_MAX
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_nonce.is_empty()
    }

    pub(super) fn insert(
        &mut self,
        batch: Arc<BatchWithNonce>,
        metas: Vec<ProposalMeta<R>>,
        proposed_at_us: u64,
    ) {
        debug_assert!(self.has_capacity(), "the proposer's queue is sized for this limit");
        debug_assert_eq!(batch.batch.proposals.len(), metas.len(), "each proposal has its metadata");

        self.next_nonce = batch.nonce.wrapping_add(1);
        self.by_nonce.insert(batch.nonce, InflightBatch { batch, metas, proposed_at_us });
    }

    pub(super) fn remove(&mut self, nonce: u64) -> Option<InflightBatch<R>> {
        self.by_nonce.remove(&nonce)
    }

    /// Removes and returns the waiting clients whose request deadline has passed.
    pub(super) fn take_expired_waiters(&mut self, now: engine::UnixMillis) -> Vec<Waiter<R>> {
        let metas = self.by_nonce.values_mut().flat_map(|inflight| &mut inflight.metas);
        metas.filter_map(|meta| meta.waiter.take_if(|waiter| waiter.deadline < now)).collect()
    }

    /// Removes all batches and returns the waiting clients stored in them.
    pub(super) fn drain(&mut self) -> Vec<Waiter<R>> {
        let by_nonce = std::mem::take(&mut self.by_nonce);
        by_nonce.into_values().flat_map(|inflight| inflight.metas).filter_map(|meta| meta.waiter).collect()
    }
}
