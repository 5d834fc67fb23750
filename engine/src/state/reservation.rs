//! Reservation records and their index by id. A reservation is live while it is held or being paid. It is
//! final once it is paid, expired or cancelled, and is then retained for at least a day.

use std::borrow::Cow;

use super::optional_fields::{OptionalFields, OriginalHold, PurchaseDetails};
use super::products::product::Products;
use super::state_hash::{DigestKind, DigestMixer};
use crate::codec::OmittedIfDefault;
use crate::containers::hash_index::{DuplicateKey, HashIndex};
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::containers::{StorageSlot, hashing};
use crate::types::limits::{EXTERNAL_PAYMENT_GRACE, PROVIDER_PAYMENT_GRACE};
use crate::types::view::{PaymentView, ReservationStatus, ReservationView};
use crate::types::{BuyerId, Currency, DurationMillis, Money, OrderId, ProductId, ReservationId, UnixMillis};

#[derive(Clone)]
pub(crate) struct Reservation {
    pub(crate) id: ReservationId,
    /// For a live reservation, this is the sequence number of its creation event, which orders reservations
    /// created at the same time. For a final reservation, this is the time at which it will be purged.
    pub(crate) sequence_or_purge_time: u64,
    pub(crate) created_at: UnixMillis,
    /// The total price including added charges such as shipping, in the currency's smallest unit.
    pub(crate) amount: u64,
    pub(crate) optional: OptionalFields,
    pub(crate) product_slot: StorageSlot,
    pub(crate) buyer_slot: StorageSlot,
    pub(crate) quantity: u32,
    /// The slot of the resulting order, or `NO_SLOT` if there is none. This field can be rebuilt from the
    /// orders, because each order stores its reservation's id.
    pub(crate) order_slot: StorageSlot,
    /// The hold duration in milliseconds, at most 14 days.
    pub(crate) hold_ms: u32,
    pub(crate) currency: Currency,
    pub(crate) status: ReservationStatus,
}

impl Reservation {
    pub(crate) fn expires_at(&self) -> UnixMillis {
        self.created_at.after(DurationMillis(u64::from(self.hold_ms)))
    }

    /// Returns the deadline for the merchant to confirm a payment that the merchant collects itself. The
    /// deadline does not depend on when the payment started.
    pub(crate) fn confirm_by(&self) -> UnixMillis {
        self.expires_at().after(EXTERNAL_PAYMENT_GRACE)
    }

    /// Returns the time at which the reserved units are released, even if the payment provider is still
    /// processing the payment.
    pub(crate) fn release_by(&self) -> UnixMillis {
        self.expires_at().after(PROVIDER_PAYMENT_GRACE)
    }

    /// Returns a view with the given `status` and `payment`. They are parameters so that the caller can
    /// rebuild an earlier response for a retried request. `order` is shown only if `status` is `Paid`.
    pub(crate) fn view(
        &self,
        product: &ProductId,
        buyer: &BuyerId,
        order: Option<OrderId>,
        status: ReservationStatus,
        payment: Option<PaymentView>,
    ) -> ReservationView {
        let &Reservation {
            id,
            sequence_or_purge_time: _,
            created_at,
            amount: _,
            ref optional,
            product_slot: _,
            buyer_slot: _,
            quantity,
            order_slot: _,
            hold_ms: _,
            currency: _,
            status: _,
        } = self;

        let pay_by = payment.as_ref().map_or(self.confirm_by(), |payment| payment.pay_by);
        ReservationView {
            id,
            product: product.clone(),
            more_lines: OmittedIfDefault(optional.more_lines().to_vec()),
            buyer: buyer.clone(),
            charges: OmittedIfDefault(optional.charges().map(<[_]>::to_vec)),
            quantity,
            tax: OmittedIfDefault(optional.sale().tax),
            price: self.price(),
            metadata: OmittedIfDefault(optional.metadata()),
            reference: optional.reference().cloned(),
            status,
            created_at,
            expires_at: self.expires_at(),
            order: order.filter(|_| status == ReservationStatus::Paid),
            pay_by: (status == ReservationStatus::Paying).then_some(pay_by),
            payment: payment.map(Box::new),
        }
    }

    /// Returns the reservation as it was before its first edit.
    pub(crate) fn before_edits(&self, products: &Products) -> Cow<'_, Reservation> {
        let Some(original) = self.original_hold() else { return Cow::Borrowed(self) };
        let OriginalHold { quantity, amount, extension, hold_ms, metadata } = original.clone();
        let cart = extension.cart.as_deref();
        let product_slot = cart.and_then(|(first, _)| products.slot_of(first)).unwrap_or(self.product_slot);
        let more_lines = OmittedIfDefault(cart.map_or(self.optional.more_lines(), |(_, more)| more).to_vec());

        let details = PurchaseDetails { more_lines, ..PurchaseDetails::default() };
        let optional = OptionalFields::new(self.optional.reference().cloned(), metadata, details);
        Cow::Owned(Reservation { product_slot, quantity, amount, hold_ms, optional, ..*self })
    }

    /// Returns the values before the first edit, which are the current ones if there was none.
    pub(crate) fn to_original(&self) -> OriginalHold {
        let Reservation { quantity, amount, hold_ms, .. } = *self;
        let current = || OriginalHold {
            quantity,
            amount,
            extension: Default::default(),
            hold_ms,
            metadata: self.optional.metadata(),
        };
        self.original_hold().cloned().unwrap_or_else(current)
    }

    /// Returns the values before the first edit, or `None` if the reservation was never edited.
    pub(crate) fn original_hold(&self) -> Option<&OriginalHold> {
        self.optional.details()?.original.as_ref()
    }

    /// Returns when the reservation will be purged. Only valid once it is final.
    pub(crate) fn retained_until(&self) -> UnixMillis {
        UnixMillis(self.sequence_or_purge_time)
    }

    /// Returns when the hold or the payment times out, or `None` if the reservation is final.
    pub(crate) fn deadline(
        &self,
        provider_payment_deadline: impl FnOnce() -> Option<UnixMillis>,
    ) -> Option<UnixMillis> {
        match self.status {
            ReservationStatus::Held => Some(self.expires_at()),
            ReservationStatus::Paying => Some(provider_payment_deadline().unwrap_or(self.confirm_by())),
            _ => None,
        }
    }

    pub(crate) fn price(&self) -> Money {
        Money { amount: self.amount, currency: self.currency }
    }

    pub(crate) fn digest(&self, product_hash: u64, buyer_hash: u64) -> u64 {
        let &Reservation {
            id,
            sequence_or_purge_time,
            created_at,
            amount,
            ref optional,
            product_slot: _,
            buyer_slot: _,
            quantity,
            order_slot: _,
            hold_ms,
            currency,
            status,
        } = self;
        let [a, b, c] = *currency.as_bytes();
        let mixer = DigestMixer::new(DigestKind::Reservation)
            .mix_id(id.0)
            .mix_u64(sequence_or_purge_time)
            .mix_u64(created_at.0)
            .mix_u64(amount)
            .mix_u32_pair(quantity, hold_ms)
            .mix_u32_pair(u32::from_le_bytes([a, b, c, 0]), status as u32)
            .mix_u64(product_hash)
            .mix_u64(buyer_hash);
        optional.mix_into(mixer).finish()
    }
}

/// All live and retained reservations of a shard.
#[derive(Default)]
pub(crate) struct Reservations {
    records: PagedSlab<Reservation>,
    index: HashIndex,
}

impl Reservations {
    pub(crate) fn find(&self, id: ReservationId) -> Option<StorageSlot> {
        self.index.find(hashing::hash_random_bits(id.random_bits()), |slot| self.records.at(slot).id == id)
    }

    /// Like [`Reservations::find`], but tries the slot `guess` before the index.
    pub(crate) fn find_from(
        &self,
        guess: StorageSlot,
        id: ReservationId,
    ) -> Option<(StorageSlot, &Reservation)> {
        match self.records.get(guess) {
            Some(reservation) if reservation.id == id => Some((guess, reservation)),
            _ => self.find(id).map(|slot| (slot, self.at(slot))),
        }
    }

    pub(crate) fn prefetch(&self, ids: impl Iterator<Item = ReservationId>) {
        self.index.prefetch(ids.map(|id| hashing::hash_random_bits(id.random_bits())));
    }

    /// Prefetches the record that most likely has this id into the CPU cache, and returns its slot.
    pub(crate) fn prefetch_record(&self, id: ReservationId) -> Option<StorageSlot> {
        let slot = self.index.find_unverified(hashing::hash_random_bits(id.random_bits()))?;
        std::hint::black_box(self.at(slot).buyer_slot);
        Some(slot)
    }

    pub(crate) fn at(&self, slot: StorageSlot) -> &Reservation {
        self.records.at(slot)
    }

    pub(crate) fn at_mut(&mut self, slot: StorageSlot) -> &mut Reservation {
        self.records.at_mut(slot)
    }

    /// Adds a reservation. Its id must be unused.
    pub(crate) fn add(&mut self, reservation: Reservation) -> StorageSlot {
        let hash = hashing::hash_random_bits(reservation.id.random_bits());
        let slot = self.records.insert(reservation);
        self.index.insert(hash, slot);
        slot
    }

    /// See [`HashIndex::start_bulk_insert`].
    pub(crate) fn start_bulk_insert(&mut self) {
        self.index.start_bulk_insert();
    }

    pub(crate) fn finish_bulk_insert(&mut self) -> Result<(), DuplicateKey> {
        self.index.finish_bulk_insert(|a, b| self.records.at(a).id == self.records.at(b).id)
    }

    pub(crate) fn remove(&mut self, slot: StorageSlot) -> Option<Reservation> {
        let removed = self.records.remove(slot)?;
        self.index.remove(hashing::hash_random_bits(removed.id.random_bits()), slot);
        Some(removed)
    }

    pub(crate) fn len(&self) -> usize {
        self.records.len()
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<Reservation> {
        self.records.snapshot()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservation_is_72_bytes() {
        assert_eq!(size_of::<Option<Reservation>>(), 72);
    }
}
