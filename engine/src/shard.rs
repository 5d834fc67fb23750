//! The state machine of one shard. A shard is a partition of the products, replicated as one Raft group.

mod access;
mod access_codes;
mod accounts;
mod admission;
mod advance_time;
mod apply;
mod archive_reads;
mod attempt_check;
mod cancellation;
mod commands;
mod context;
mod dispatch;
mod group_features;
mod hold_run;
mod holds;
pub mod line_refunds;
mod lines;
mod operators;
mod outbox;
mod past_refusals;
mod prefetch;
mod quotas;
mod records;
mod recovery;
mod reports;
mod responses;
mod saga;
mod sale_settings;
mod shared;
mod sign_in;
mod storefront;
#[cfg(test)]
mod tests;
mod views;

use std::collections::BTreeMap;

pub use access::DrawSnapshot;
pub use attempt_check::AttemptCheck;
use past_refusals::ChangeTimes;
pub use prefetch::PREFETCH_LOOKUP_COUNT;
pub use shared::claims::{Availability, LimitClaim, UncommittedStockClaim};

use crate::state::access::access_codes::AccessCodes;
use crate::state::access::access_store::Access;
use crate::state::buyers::accounts::Accounts;
use crate::state::buyers::buyer::Buyers;
use crate::state::buyers::buyer_erasures::Tombstones;
use crate::state::buyers::sign_ins::SignIns;
use crate::state::idempotency::IdempotencyStore;
use crate::state::operators::activity::ActivityLog;
use crate::state::operators::revocations::Revocations;
use crate::state::operators::staff_tokens::StaffTokens;
use crate::state::operators::storefront::Storefront;
use crate::state::orders::archive::{ArchiveManifest, ArchivedUnitsTable};
use crate::state::orders::order_store::Orders;
use crate::state::orders::pending_tasks::PendingTaskIndex;
use crate::state::orders::refund::Refunds;
use crate::state::orders::saga::Sagas;
use crate::state::outbox::Outbox;
use crate::state::products::cancellations::Cancellations;
use crate::state::products::product::Products;
use crate::state::products::quotas::Quotas;
use crate::state::products::reports::Reports;
use crate::state::products::sales::Sales;
use crate::state::products::sales_stats::StatsByProduct;
use crate::state::reservation::Reservations;
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::state::timers::ReservationTimers;
use crate::types::command::CasRegister;
use crate::types::view::ProductView;
use crate::types::{
    AccountName, EventBlock, Feature, INITIAL_STATE_MACHINE_VERSION, MAX_STATE_MACHINE_VERSION, ProductId,
    Recovery, SalesStats, ShardId, UnixMillis,
};

/// The state of one shard. An unpaid reservation uses about 200 bytes of memory, including its indexes, timer
/// and buyer. An idempotency record uses about 64 bytes.
///
/// Only [`Shard::apply`] changes the replicated state. It applies a batch: the commands of one log entry.
/// Equal batches produce equal states, which [`Shard::state_hash`] can verify.
pub struct Shard {
    pub(crate) id: ShardId,
    pub(crate) now: UnixMillis,
    /// Selects how commands are applied, so that replicas agree during a rolling upgrade.
    pub(crate) state_machine_version: u16,
    /// The newest state machine version that this replica supports. Not replicated.
    pub(crate) max_state_machine_version: u16,
    /// The key for hashing client-controlled input. `None` until the shard is initialized.
    pub(crate) hash_key: Option<[u8; 16]>,
    pub(crate) event_sequence: u64,
    pub(crate) products: Products,
    pub(crate) buyers: Buyers,
    pub(crate) reservations: Reservations,
    pub(crate) sagas: Sagas,
    pub(crate) orders: Orders,
    pub(crate) refunds: Refunds,
    pub(crate) idempotency: IdempotencyStore,
    pub(crate) timers: ReservationTimers,
    pub(crate) pending_payment_tasks: PendingTaskIndex,
    /// The event consumers and their positions in the event stream.
    pub(crate) outbox: Outbox,
    /// New events that the node has yet to collect and write to its event journal on disk. Not replicated.
    pub(crate) event_blocks: Vec<EventBlock>,
    /// The event journal does not need the events up to this sequence number, for example because it already
    /// stored them. Those events need not be added to `event_blocks`. Not replicated.
    pub(crate) journaled_through: u64,
    /// The list of archive files, which hold the orders of finished sales.
    pub(crate) archive_manifest: ArchiveManifest,
    /// Each buyer's units in archived orders, which still count against purchase limits.
    pub(crate) archived_units: ArchivedUnitsTable,
    /// Records of the buyers whose personal data was erased.
    pub(crate) erasure_tombstones: Tombstones,
    /// The queues, waitlists and draws, which decide who may reserve.
    pub(crate) access: Access,
    /// For each payment provider account, the time up to which its events have been handled.
    pub(crate) payment_event_cursors: BTreeMap<AccountName, UnixMillis>,
    /// A compare-and-set value that the shard does not interpret. Nodes store the cluster's layout in it.
    pub(crate) cas_register: CasRegister,
    pub(crate) recovery: Recovery,
    pub(crate) sales: Sales,
    pub(crate) quotas: Quotas,
    pub(crate) codes: AccessCodes,
    pub(crate) sign_ins: SignIns,
    pub(crate) accounts: Accounts,
    pub(crate) cancellations: Cancellations,
    pub(crate) activity: ActivityLog,
    pub(crate) revocations: Revocations,
    pub(crate) reports: Reports,
    pub(crate) staff_tokens: StaffTokens,
    pub(crate) storefront: Storefront,
    pub(crate) stats: StatsByProduct,
    /// Not replicated.
    pub(crate) change_times: ChangeTimes,
    /// The sum of the hashes of all stored objects, used in the state hash. When a product changes, its hash
    /// is updated only at the end of the batch.
    pub(crate) digest: DigestSum,
}

impl Shard {
    /// Creates an empty shard, which refuses all commands until it is initialized.
    pub fn new(id: ShardId) -> Shard {
        Shard {
            id,
            now: UnixMillis::default(),
            state_machine_version: INITIAL_STATE_MACHINE_VERSION,
            max_state_machine_version: MAX_STATE_MACHINE_VERSION,
            hash_key: None,
            event_sequence: 0,
            products: Products::default(),
            buyers: Buyers::default(),
            reservations: Reservations::default(),
            sagas: Sagas::default(),
            orders: Orders::default(),
            refunds: Refunds::default(),
            idempotency: IdempotencyStore::default(),
            timers: ReservationTimers::default(),
            pending_payment_tasks: PendingTaskIndex::default(),
            outbox: Outbox::default(),
            event_blocks: Vec::new(),
            journaled_through: 0,
            archive_manifest: ArchiveManifest::default(),
            archived_units: ArchivedUnitsTable::default(),
            erasure_tombstones: Tombstones::default(),
            access: Access::default(),
            payment_event_cursors: BTreeMap::new(),
            cas_register: CasRegister::default(),
            recovery: Recovery::default(),
            sales: Sales::default(),
            quotas: Quotas::default(),
            codes: AccessCodes::default(),
            sign_ins: SignIns::default(),
            accounts: Accounts::default(),
            cancellations: Cancellations::default(),
            activity: ActivityLog::default(),
            revocations: Revocations::default(),
            reports: Reports::default(),
            staff_tokens: StaffTokens::default(),
            storefront: Storefront::default(),
            stats: StatsByProduct::default(),
            change_times: ChangeTimes::default(),
            digest: DigestSum::default(),
        }
    }

    /// Overrides [`MAX_STATE_MACHINE_VERSION`], so that tests can simulate rolling upgrades.
    #[must_use]
    pub fn with_max_state_machine_version(self, version: u16) -> Shard {
        Shard { max_state_machine_version: version, ..self }
    }

    pub fn id(&self) -> ShardId {
        self.id
    }

    /// Returns the leader's timestamp on the last applied batch.
    pub fn now(&self) -> UnixMillis {
        self.now
    }

    pub fn state_machine_version(&self) -> u16 {
        self.state_machine_version
    }

    #[inline]
    pub fn has(&self, feature: Feature) -> bool {
        feature.is_in(self.state_machine_version)
    }

    /// Returns the key used to hash client-controlled input, or `None` before initialization.
    pub fn hash_key(&self) -> Option<&[u8; 16]> {
        self.hash_key.as_ref()
    }

    /// Returns the sequence number of the newest event.
    pub fn event_sequence(&self) -> u64 {
        self.event_sequence
    }

    /// Returns the time up to which the provider's events for `account` have been handled.
    pub fn payment_event_cursor(&self, account: &AccountName) -> Option<UnixMillis> {
        self.payment_event_cursors.get(account).copied()
    }

    pub fn cas_register(&self) -> &CasRegister {
        &self.cas_register
    }

    /// Returns the state hash in O(1), because it is maintained incrementally. Equal states have equal
    /// hashes.
    pub fn state_hash(&self) -> u64 {
        scalar_fields_digest(self.now, self.state_machine_version, self.hash_key, self.event_sequence)
            .wrapping_add(self.digest.sum())
    }

    /// Recomputes the state hash from every object, for tests and audits. Cost: O(state size).
    pub fn recompute_state_hash(&self) -> u64 {
        self.snapshot().recompute_state_hash()
    }

    /// Iterates over all products in id order.
    pub fn products(&self) -> impl Iterator<Item = ProductView> {
        self.products.iter_by_id().map(|product| product.view(self.now))
    }

    pub fn product(&self, id: &ProductId) -> Option<ProductView> {
        let slot = self.products.find(self.hash_key.as_ref()?, id)?;
        Some(self.products.at(slot).view(self.now))
    }

    /// Returns each product that changed since the last call, or all products after a snapshot load. Call
    /// this after each [`Shard::apply`]. The record of changes is not replicated, and has at most one entry
    /// per product.
    pub fn take_changed_products(&mut self) -> Vec<ProductView> {
        let slots = self.products.take_changed();
        slots.into_iter().map(|slot| self.products.at(slot).view(self.now)).collect()
    }

    /// Returns the sales statistics of products whose reservations or orders changed since the last call.
    /// After a snapshot load, returns the statistics of all products that have reservations or orders. The
    /// record of changes is not replicated.
    pub fn take_changed_stats(&mut self) -> Vec<(ProductId, SalesStats)> {
        let changed = self.stats.take_changed();
        changed.into_iter().map(|(slot, stats)| (self.products.at(slot).id.clone(), stats)).collect()
    }
}

/// Returns the contribution of the shard's scalar fields to the state hash.
pub(crate) fn scalar_fields_digest(
    now: UnixMillis,
    state_machine_version: u16,
    hash_key: Option<[u8; 16]>,
    event_sequence: u64,
) -> u64 {
    let mixer = DigestMixer::new(DigestKind::Scalars)
        .mix_u64(now.0)
        .mix_u64(u64::from(state_machine_version))
        .mix_u64(event_sequence);
    hash_key.map_or(mixer, |secret| mixer.mix_id(secret)).finish()
}
