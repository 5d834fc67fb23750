//! Copy-on-write snapshots of a shard. Records refer to each other by slot: their position in storage.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::containers::paged_slab::SlabSnapshot;
use crate::containers::{NO_SLOT, StorageSlot, hashing};
use crate::shard::{Shard, scalar_fields_digest};
use crate::state::access::access_codes::CodesSnapshot;
use crate::state::access::access_store::AccessSnapshot;
use crate::state::buyers::accounts::link_digest;
use crate::state::buyers::buyer_erasures::Tombstones;
use crate::state::buyers::sign_ins::{self, SignIn};
use crate::state::idempotency::{IdempotencyRecord, ResultObjectKind, digest_of_result};
use crate::state::operators::activity;
use crate::state::operators::revocations::Revocations;
use crate::state::operators::staff_tokens::StaffTokens;
use crate::state::operators::storefront::Storefront;
use crate::state::orders::archive::{ArchiveManifest, ArchivedPurchaseUnits};
use crate::state::orders::order::Order;
use crate::state::orders::payment_provider_events::digest_of_cursor;
use crate::state::orders::refund::Refund;
use crate::state::orders::saga::Saga;
use crate::state::outbox::{Outbox, digest_of_consumer};
use crate::state::products::product::{Product, digest_of_catalog_data};
use crate::state::products::quotas::Quota;
use crate::state::products::reports::Report;
use crate::state::products::sales::Sale;
use crate::state::reservation::Reservation;
use crate::state::state_hash::{self, DigestSum};
use crate::types::account::AccountLink;
use crate::types::command::CasRegister;
use crate::types::operator::Activity;
use crate::types::view::{OrderView, ReservationStatus, ReservationView};
use crate::types::{AccountName, BuyerId, CommandSuccess, Recovery, ReservationId, ShardId, UnixMillis};

/// A point-in-time copy of a shard's state that can be sent to another thread. While it exists, the shard
/// copies each storage page before its first write to that page. Cloning costs the same as taking a snapshot.
#[derive(Clone)]
pub struct StateSnapshot {
    pub(super) id: ShardId,
    pub(super) now: UnixMillis,
    pub(super) state_machine_version: u16,
    pub(super) hash_key: Option<[u8; 16]>,
    pub(super) event_sequence: u64,
    pub(super) state_hash: u64,
    pub(crate) products: SlabSnapshot<Product>,
    pub(crate) buyers: SlabSnapshot<BuyerId>,
    pub(crate) reservations: SlabSnapshot<Reservation>,
    pub(crate) sagas: SlabSnapshot<Saga>,
    pub(crate) orders: SlabSnapshot<Order>,
    pub(super) refunds: SlabSnapshot<Refund>,
    pub(super) idempotency_records: SlabSnapshot<IdempotencyRecord>,
    pub(super) stored_results: SlabSnapshot<Arc<CommandSuccess>>,
    pub(super) outbox: Outbox,
    pub(crate) archive: ArchiveManifest,
    pub(super) archived_units: SlabSnapshot<ArchivedPurchaseUnits>,
    pub(super) erasure_tombstones: Tombstones,
    /// The queues, waitlists and draws.
    pub(super) access: AccessSnapshot,
    pub(super) provider_event_cursors: BTreeMap<AccountName, UnixMillis>,
    /// Opaque bytes that the server stores in the shard and updates by compare-and-set. The server uses them
    /// for its list of cluster nodes.
    pub(super) cas_value: CasRegister,
    pub(super) recovery: Recovery,
    pub(super) sales: SlabSnapshot<Sale>,
    pub(super) quotas: SlabSnapshot<Quota>,
    pub(super) codes: CodesSnapshot,
    pub(super) account_links: SlabSnapshot<AccountLink>,
    pub(super) sign_ins: SlabSnapshot<SignIn>,
    pub(super) sign_ins_revoked_until: UnixMillis,
    pub(super) activity: SlabSnapshot<Activity>,
    pub(super) revocations: Revocations,
    pub(super) staff_tokens: StaffTokens,
    pub(super) storefront: Storefront,
    pub(super) reports: SlabSnapshot<Arc<Report>>,
}

impl Shard {
    /// Takes a snapshot. This copies only one pointer per 2,048 records.
    pub fn snapshot(&self) -> StateSnapshot {
        let (idempotency_records, stored_results) = self.idempotency.snapshot();
        StateSnapshot {
            id: self.id,
            now: self.now,
            state_machine_version: self.state_machine_version,
            hash_key: self.hash_key,
            event_sequence: self.event_sequence,
            state_hash: self.state_hash(),
            products: self.products.snapshot(),
            buyers: self.buyers.snapshot(),
            reservations: self.reservations.snapshot(),
            sagas: self.sagas.snapshot(),
            orders: self.orders.snapshot(),
            refunds: self.refunds.snapshot(),
            idempotency_records,
            stored_results,
            outbox: self.outbox.clone(),
            archive: self.archive_manifest.clone(),
            archived_units: self.archived_units.snapshot(),
            erasure_tombstones: self.erasure_tombstones.clone(),
            access: self.access.snapshot(),
            provider_event_cursors: self.payment_event_cursors.clone(),
            cas_value: self.cas_register.clone(),
            recovery: self.recovery.clone(),
            sales: self.sales.snapshot(),
            quotas: self.quotas.snapshot(),
            codes: self.codes.snapshot(),
            account_links: self.accounts.snapshot(),
            sign_ins: self.sign_ins.snapshot(),
            sign_ins_revoked_until: self.sign_ins.revoked_until(),
            activity: self.activity.snapshot(),
            revocations: self.revocations.clone(),
            staff_tokens: self.staff_tokens.clone(),
            storefront: self.storefront.clone(),
            reports: self.reports.snapshot(),
        }
    }
}

impl StateSnapshot {
    pub fn state_hash(&self) -> u64 {
        self.state_hash
    }

    /// Drops the data that is not needed to list reservations and orders (see [`crate::record_lists`]), so that the
    /// shard does not have to copy those pages on write.
    pub(crate) fn trim_for_listing(self) -> StateSnapshot {
        let refunds = SlabSnapshot::default();
        let idempotency_records = SlabSnapshot::default();
        let stored_results = SlabSnapshot::default();
        StateSnapshot {
            refunds,
            idempotency_records,
            stored_results,
            outbox: Outbox::default(),
            access: AccessSnapshot::default(),
            codes: CodesSnapshot::default(),
            account_links: SlabSnapshot::default(),
            sign_ins: SlabSnapshot::default(),
            activity: SlabSnapshot::default(),
            reports: SlabSnapshot::default(),
            ..self
        }
    }

    /// Recomputes the state hash from every object. Cost: O(state size).
    pub fn recompute_state_hash(&self) -> u64 {
        let mut digest = DigestSum::default();
        for product in self.products.iter() {
            digest.add(self.product_digest(product));
        }
        for reservation in self.reservations.iter() {
            digest.add(reservation.digest(
                self.product_id_hash(reservation.product_slot),
                self.buyer_id_hash(reservation.buyer_slot),
            ));
        }
        for saga in self.sagas.iter() {
            digest.add(saga.digest());
        }
        for order in self.orders.iter() {
            digest.add(order.digest(self.product_id_hash(order.product), self.buyer_id_hash(order.buyer)));
        }
        for refund in self.refunds.iter() {
            digest.add(refund.digest(self.orders.at(refund.order).id));
        }
        for record in self.idempotency_records.iter() {
            digest.add(self.idempotency_digest(record));
        }

        for page in self.outbox.pages() {
            digest.add(page.digest());
        }
        for (consumer, &sequence) in self.outbox.consumer_cursors() {
            digest.add(digest_of_consumer(consumer, sequence));
        }
        for (account, &cursor) in self.provider_event_cursors.iter() {
            digest.add(digest_of_cursor(account, cursor));
        }

        digest.add(self.outbox.journal_state().digest());
        digest.add(self.archive.digest());
        digest.add(self.access.digest());
        digest.add(state_hash::cas_value_digest(&self.cas_value));
        digest.add(state_hash::recovery_digest(&self.recovery));

        for sale in self.sales.iter() {
            digest.add(sale.digest());
        }
        for quota in self.quotas.iter() {
            digest.add(quota.digest());
        }
        digest.add(self.codes.digest());

        for link in self.account_links.iter() {
            digest.add(link_digest(link));
        }
        for sign_in in self.sign_ins.iter() {
            digest.add(sign_in.digest());
        }
        digest.add(sign_ins::revocation_digest(self.sign_ins_revoked_until));

        for entry in self.activity.iter() {
            digest.add(activity::digest(entry));
        }
        digest.add(self.revocations.digest());
        digest.add(self.staff_tokens.digest());
        digest.add(self.storefront.digest());
        for report in self.reports.iter() {
            digest.add(report.digest());
        }

        for units in self.archived_units.iter() {
            digest.add(units.digest(self.product_id_hash(units.product), self.buyer_id_hash(units.buyer)));
        }
        for tombstone in self.erasure_tombstones.iter() {
            digest.add(tombstone.digest());
        }

        scalar_fields_digest(self.now, self.state_machine_version, self.hash_key, self.event_sequence)
            .wrapping_add(digest.sum())
    }

    fn product_digest(&self, product: &Product) -> u64 {
        let catalog_digest = digest_of_catalog_data(&product.id, &product.terms, &product.details);
        Product { catalog_digest, ..product.clone() }.digest()
    }

    fn idempotency_digest(&self, record: &IdempotencyRecord) -> u64 {
        let result_object_digest = match record.kind.subject_kind() {
            ResultObjectKind::StoredResult => digest_of_result(self.stored_results.at(record.subject)),
            ResultObjectKind::Refund => state_hash::id_digest(self.refunds.at(record.subject).id.0),
            ResultObjectKind::Reservation => state_hash::id_digest(self.reservations.at(record.subject).id.0),
        };
        let owner_hash = if record.owner == NO_SLOT { 0 } else { self.buyer_id_hash(record.owner) };
        record.digest(result_object_digest, owner_hash)
    }

    fn product_id_hash(&self, slot: StorageSlot) -> u64 {
        hashing::hash_text(&self.hash_key_or_zero(), &self.products.at(slot).id)
    }

    pub(crate) fn buyer_id_hash(&self, slot: StorageSlot) -> u64 {
        hashing::hash_text(&self.hash_key_or_zero(), self.buyers.at(slot))
    }

    /// Returns the secret key for hashing ids. An uninitialized shard has no key, but it has no ids either,
    /// so the all-zero fallback is never used.
    pub(crate) fn hash_key_or_zero(&self) -> [u8; 16] {
        self.hash_key.unwrap_or_default()
    }

    pub(crate) fn reservation_view(&self, reservation: &Reservation, saga: Option<&Saga>) -> ReservationView {
        let status = reservation.status;
        let payment = saga.and_then(|saga| saga.view(reservation.release_by(), status));
        let order = (status == ReservationStatus::Paid).then(|| self.orders.at(reservation.order_slot).id);
        let product = &self.products.at(reservation.product_slot).id;
        reservation.view(product, self.buyers.at(reservation.buyer_slot), order, status, payment)
    }

    pub(crate) fn order_view(&self, order: &Order) -> OrderView {
        order.view(self.products.at(order.product), self.buyers.at(order.buyer), self.state_machine_version)
    }

    /// Indexes the sagas by reservation id, because a snapshot has no indexes.
    pub(super) fn sagas_by_reservation(&self) -> BTreeMap<ReservationId, &Saga> {
        self.sagas.iter().map(|saga| (saga.reservation, saga)).collect()
    }

    pub(super) fn reservations_with_saga(&self) -> impl Iterator<Item = (&Reservation, &Saga)> {
        let sagas = self.sagas_by_reservation();
        // Only a reservation with a provider payment has a saga. Without sagas, skip the scan.
        let reservations = (!sagas.is_empty()).then(|| self.reservations.iter());
        reservations
            .into_iter()
            .flatten()
            .filter_map(move |reservation| Some((reservation, *sagas.get(&reservation.id)?)))
    }
}
