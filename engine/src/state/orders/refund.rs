//! Refund records, addressed by [`StorageSlot`], and their indexes. A refund is removed only with its order.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};

use super::payment_provider_events::{ProviderEventCounter, RecentEventHashes};
use crate::codec::OmittedIfDefault;
use crate::containers::hash_index::HashIndex;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::{StorageSlot, hashing};
use crate::state::state_hash::{DigestKind, DigestMixer};
use crate::types::command::RestockOptions;
use crate::types::limits::REFUND_RECHECK_PERIOD;
use crate::types::view::{RefundStatus, RefundView, RefundViewExtension};
use crate::types::{
    Currency, Money, OrderId, ProductId, ProviderErrorCode, ProviderRefundId, RefundId, UnixMillis,
};

/// The provider-side state of a refund.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ProviderRefund {
    pub(crate) status: RefundStatus,
    pub(crate) origin: OmittedIfDefault<RefundOrigin>,
    pub(crate) outcome: RefundOutcome,
    /// The provider's refund id, once the refund exists there.
    pub(crate) id: Option<ProviderRefundId>,
    pub(crate) error: Option<ProviderErrorCode>,
    pub(crate) event_counter: ProviderEventCounter,
    pub(crate) seen_events: RecentEventHashes,
}

crate::extension! {
    pub(crate) struct RefundOutcome {
        /// See [`RefundViewExtension::is_outcome_unknown`].
        1 => pub(crate) is_unknown: bool,
    }
}

/// How a provider refund came about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) enum RefundOrigin {
    /// An operator requested a fixed amount.
    #[default]
    FixedAmount,
    /// An operator requested all that was left to refund. The field is that amount at the time of the
    /// request. The refund is reduced if the provider reports that less is left.
    Remainder(u64),
    /// The refund was made directly at the provider, for example in its dashboard.
    AtProvider,
}

impl ProviderRefund {
    pub(crate) fn new(origin: RefundOrigin) -> ProviderRefund {
        ProviderRefund {
            status: RefundStatus::Pending,
            origin: OmittedIfDefault(origin),
            outcome: RefundOutcome::default(),
            id: None,
            error: None,
            event_counter: ProviderEventCounter::default(),
            seen_events: RecentEventHashes::default(),
        }
    }

    /// Returns whether the refund is pending, and is not known to exist at the provider.
    pub(crate) fn awaits_creation(&self) -> bool {
        self.status == RefundStatus::Pending && self.id.is_none()
    }

    /// Returns whether the provider's id is known and a webhook event has arrived since the last poll.
    pub(crate) fn needs_poll(&self) -> bool {
        self.event_counter.pending_event().is_some() && self.id.is_some()
    }

    fn digest(&self) -> u64 {
        DigestMixer::new(DigestKind::ProviderRefund).mix_encoded(self).finish()
    }
}

#[derive(Clone)]
pub(crate) struct Refund {
    pub(crate) id: RefundId,
    pub(crate) created_at: UnixMillis,
    /// The amount, in minor units of the order's currency.
    pub(crate) amount: u64,
    pub(crate) order: StorageSlot,
    /// The refunded products and their units. Empty for a refund of only an amount.
    pub(crate) lines: Vec<(ProductId, u32)>,
    pub(crate) restock_options: RestockOptions,
    pub(crate) wants_restock: bool,
    /// `None` if the merchant refunded the money itself and only recorded it here. Such a refund is complete
    /// at once.
    pub(crate) provider_refund: Option<Box<ProviderRefund>>,
}

impl Refund {
    pub(crate) fn status(&self) -> RefundStatus {
        self.provider_refund.as_ref().map_or(RefundStatus::Succeeded, |provider| provider.status)
    }

    pub(crate) fn origin(&self) -> RefundOrigin {
        self.provider_refund.as_ref().map(|provider| *provider.origin).unwrap_or_default()
    }

    /// Returns the amount at the time of the request, before any reduction.
    pub(crate) fn requested_amount(&self) -> u64 {
        if let RefundOrigin::Remainder(requested) = self.origin() { requested } else { self.amount }
    }

    pub(crate) fn is_outcome_unknown(&self) -> bool {
        self.provider_refund.as_ref().is_some_and(|provider| provider.outcome.is_unknown)
    }

    pub(crate) fn restocks_whole_order(&self) -> bool {
        self.wants_restock && self.lines.is_empty()
    }

    pub(crate) fn is_reduced(&self) -> bool {
        self.amount != self.requested_amount()
    }

    /// Returns whether the refund failed without having been created at the provider.
    pub(crate) fn failed_before_creation(&self) -> bool {
        self.provider_refund
            .as_ref()
            .is_some_and(|provider| provider.status == RefundStatus::Failed && provider.id.is_none())
    }

    /// Returns the time until which the refund needs calls to the payment provider, or `None` if it needs
    /// none. The time is `NEVER` (no end) while the refund is pending or needs a poll. A succeeded refund is
    /// polled for a limited period, because it can still fail at the buyer's bank. Assumes that the order's
    /// payment is captured.
    pub(crate) fn open_until(&self) -> Option<UnixMillis> {
        // A refund made directly at the provider is never polled individually. The provider's events announce
        // its changes.
        let provider = self.provider_refund.as_ref().filter(|_| self.origin() != RefundOrigin::AtProvider)?;
        match provider.status {
            _ if provider.needs_poll() => Some(UnixMillis::NEVER),
            RefundStatus::Pending => Some(UnixMillis::NEVER),
            RefundStatus::Succeeded => {
                provider.id.as_ref().map(|_| self.created_at.after(REFUND_RECHECK_PERIOD))
            }
            RefundStatus::Failed => None,
        }
    }

    pub(crate) fn is_open(&self, now: UnixMillis) -> bool {
        self.open_until().is_some_and(|until| now < until)
    }

    /// `currency` is the order's currency.
    pub(crate) fn view(&self, order: OrderId, currency: Currency) -> RefundView {
        RefundView {
            id: self.id,
            order,
            lines: OmittedIfDefault(self.lines.clone()),
            price: Money { amount: self.amount, currency },
            is_made_at_provider: OmittedIfDefault(self.origin() == RefundOrigin::AtProvider),
            extension: RefundViewExtension {
                exact_units: self.restock_options.exact_units.clone(),
                ignores_write_offs: self.restock_options.ignores_write_offs,
                is_outcome_unknown: self.is_outcome_unknown(),
            },
            restock: self.wants_restock,
            status: self.status(),
            error: self.provider_refund.as_ref().and_then(|provider| provider.error.clone()),
            created_at: self.created_at,
        }
    }

    pub(crate) fn digest(&self, order: OrderId) -> u64 {
        let mixer = DigestMixer::new(DigestKind::Refund)
            .mix_id(self.id.0)
            .mix_id(order.0)
            .mix_u64(self.created_at.0)
            .mix_u64(self.amount)
            .mix_u64(u64::from(self.wants_restock));
        let mixer = if self.lines.is_empty() { mixer } else { mixer.mix_encoded(&self.lines) };
        let has_options = self.restock_options != RestockOptions::default();
        let mixer = if has_options { mixer.mix_encoded(&self.restock_options) } else { mixer };
        self.provider_refund.as_ref().map_or(mixer, |provider| mixer.mix_u64(provider.digest())).finish()
    }
}

#[derive(Default)]
pub(crate) struct Refunds {
    records: PagedSlab<Refund>,
    index: HashIndex,
    /// Pairs of order slot and refund slot. Each new refund gets a higher slot than all earlier ones, so an
    /// order's refunds are in creation order on every replica.
    by_order: BTreeSet<(StorageSlot, StorageSlot)>,
}

impl Refunds {
    pub(crate) fn find(&self, id: RefundId) -> Option<StorageSlot> {
        self.index.find(hashing::hash_random_bits(id.random_bits()), |slot| self.records.at(slot).id == id)
    }

    pub(crate) fn at(&self, slot: StorageSlot) -> &Refund {
        self.records.at(slot)
    }

    pub(crate) fn at_mut(&mut self, slot: StorageSlot) -> &mut Refund {
        self.records.at_mut(slot)
    }

    /// Adds a refund. Its id must be unused.
    pub(crate) fn add(&mut self, refund: Refund) -> StorageSlot {
        let hash = hashing::hash_random_bits(refund.id.random_bits());
        let order = refund.order;
        let slot = self.records.append(refund);
        self.by_order.insert((order, slot));
        self.index.insert(hash, slot);
        slot
    }

    pub(crate) fn remove(&mut self, slot: StorageSlot) -> Option<Refund> {
        let refund = self.records.remove(slot)?;
        self.by_order.remove(&(refund.order, slot));
        self.index.remove(hashing::hash_random_bits(refund.id.random_bits()), slot);
        Some(refund)
    }

    /// Iterates over an order's refunds that are older than the refund `before`, newest first.
    pub(crate) fn iter_for_order(
        &self,
        order: StorageSlot,
        before: Option<StorageSlot>,
    ) -> impl Iterator<Item = StorageSlot> {
        self.by_order
            .range((order, 0)..(order, before.unwrap_or(StorageSlot::MAX)))
            .rev()
            .map(|&(_, slot)| slot)
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<Refund> {
        self.records.snapshot()
    }
}
