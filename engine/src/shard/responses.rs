//! Builds a shard's responses to commands and queries.

use std::borrow::Cow;
use std::sync::Arc;

use super::Shard;
use super::shared::erasure_checks::check_erasable;
use crate::containers::StorageSlot;
use crate::state::orders::saga::Saga;
use crate::types::sign_in::SignInOutcome;
use crate::types::view::{Grant, PaymentView, RefundStatus, RefundView, ReservationStatus};
use crate::types::{
    BuyerId, CommandSuccess, OrderId, Query, RefundId, Refusal, ReservationId, ShardResponse, UnixMillis,
};

impl Shard {
    /// Builds the response to a command. The response shows the reservation or other record as the command
    /// left it, even if the record has changed since.
    pub fn response(&self, success: &CommandSuccess) -> ShardResponse {
        let response_with_status =
            |id: &ReservationId, status| self.reservation_response(*id, status, |_, _| None);

        match success {
            CommandSuccess::NoResponse => ShardResponse::Empty,
            CommandSuccess::Product { created, product } => ShardResponse::Product(product.clone(), *created),
            CommandSuccess::Adjusted(adjustment) => ShardResponse::Adjustment(adjustment.clone()),
            CommandSuccess::Group(summary) => ShardResponse::Group(*summary),
            CommandSuccess::Reservation(view) => ShardResponse::Reservation(view.clone()),
            CommandSuccess::Returned(view) => ShardResponse::Return(view.clone()),
            CommandSuccess::SyncRequested(view) | CommandSuccess::Order(view) => {
                ShardResponse::Order(view.clone())
            }
            CommandSuccess::Sale(view) => ShardResponse::Sale(view.clone()),
            CommandSuccess::SignIn(outcome) => ShardResponse::SignIn(outcome.clone()),
            CommandSuccess::Account(link) => ShardResponse::Account(link.clone()),
            CommandSuccess::Quota(view) => ShardResponse::Quotas(vec![(**view).clone()]),
            CommandSuccess::CodeChange(change) => ShardResponse::CodeChange(change.clone()),
            CommandSuccess::Access(view) => ShardResponse::Access(view.clone()),
            CommandSuccess::Gate(view) => ShardResponse::Gate(view.clone(), Vec::new()),
            CommandSuccess::GatePlace(place) => ShardResponse::GatePlace(place.clone()),
            CommandSuccess::Entry(view) => ShardResponse::Entry(view.clone()),
            CommandSuccess::Reserved(id) | CommandSuccess::CheckoutAbandoned(id) => {
                response_with_status(id, ReservationStatus::Held)
            }
            CommandSuccess::Ordered(id) | CommandSuccess::Confirmed(id) => {
                response_with_status(id, ReservationStatus::Paid)
            }
            CommandSuccess::Cancelled(id) => {
                self.reservation_response(*id, ReservationStatus::Cancelled, |saga, release_by| {
                    saga?.view_after_failure(release_by)
                })
            }
            CommandSuccess::CheckedOut { reservation: id, .. } => {
                response_with_status(id, ReservationStatus::Paying)
            }
            CommandSuccess::CheckoutAbandonedAndExpired(id) => {
                response_with_status(id, ReservationStatus::Expired)
            }
            CommandSuccess::PaymentStarted { reservation: id, attempt } => {
                self.reservation_response(*id, ReservationStatus::Paying, |_, release_by| {
                    Some(Saga::initial_view(*attempt, release_by))
                })
            }
            CommandSuccess::Refunded(id) => self.refund_response(*id, RefundStatus::Succeeded),
            CommandSuccess::RefundStarted(id) => self.refund_response(*id, RefundStatus::Pending),
        }
    }

    /// Like [`Shard::response`], but a new hold or order usually gets only a [`Grant`].
    ///
    /// Keep `cursor` between the outcomes of a batch. Its holds are mostly stored in a row, which saves their lookups.
    pub fn minimal_response(&self, success: &CommandSuccess, cursor: &mut u32) -> ShardResponse {
        self.grant(success, cursor).map_or_else(|| self.response(success), ShardResponse::Grant)
    }

    fn grant(&self, success: &CommandSuccess, cursor: &mut StorageSlot) -> Option<Grant> {
        let mut find = |id| {
            let (slot, reservation) = self.reservations.find_from(*cursor, id)?;
            *cursor = slot + 1;
            Some(reservation)
        };
        match *success {
            CommandSuccess::Reserved(reservation) => Some(Grant::Hold {
                reservation,
                expires_at: find(reservation)?.before_edits(&self.products).expires_at(),
            }),
            CommandSuccess::Ordered(reservation) => {
                Some(Grant::Order { reservation, order: self.orders.get(find(reservation)?.order_slot)?.id })
            }
            _ => None,
        }
    }

    /// Builds a reservation response with its status and payment at the time of the command.
    fn reservation_response(
        &self,
        id: ReservationId,
        status: ReservationStatus,
        payment_view: impl FnOnce(Option<&Saga>, UnixMillis) -> Option<PaymentView>,
    ) -> ShardResponse {
        let Some(slot) = self.reservations.find(id) else { return ShardResponse::Empty };
        let reservation = self.reservations.at(slot);
        // If the command left the reservation `Held` or `Paying`, it ran before any edit, so show the
        // unedited reservation. (Had it run after an edit, its whole response would have been stored, and
        // this function would not be called.) Any other status is final, so the command ran after all edits.
        let reservation = if status.is_live() {
            reservation.before_edits(&self.products)
        } else {
            Cow::Borrowed(reservation)
        };
        let payment = payment_view(self.sagas.find(id), reservation.release_by());
        ShardResponse::Reservation(Box::new(self.reservation_view_with(&reservation, status, payment)))
    }

    fn refund_response(&self, id: RefundId, status: RefundStatus) -> ShardResponse {
        let Some(slot) = self.refunds.find(id) else { return ShardResponse::Empty };
        let mut view = RefundView { status, error: None, ..self.refund_view(slot) };
        view.extension.is_outcome_unknown = false;
        view.price.amount = self.refunds.at(slot).requested_amount();
        ShardResponse::Refund(Box::new(view))
    }

    /// Returns the current state of the queried object.
    ///
    /// # Errors
    /// Returns [`Refusal::NotReady`] before the shard is initialized, and [`Refusal::NotFound`] if the object
    /// does not exist or belongs to another buyer.
    pub fn query(&self, query: &Query) -> Result<ShardResponse, Refusal> {
        let hash_key = self.hash_key.as_ref().ok_or(Refusal::NotReady)?;

        let response = match query {
            Query::Product(id) => self
                .products
                .find(hash_key, id)
                .map(|slot| ShardResponse::Product(Box::new(self.products.at(slot).view(self.now)), false)),
            Query::Reservation(id, buyer) => self
                .reservations
                .find(*id)
                .filter(|&slot| self.is_visible_to(self.reservations.at(slot).buyer_slot, buyer.as_ref()))
                .map(|slot| ShardResponse::Reservation(Box::new(self.reservation_view(slot)))),
            Query::Order(id, buyer) => self
                .find_order(*id, buyer.as_ref())
                .map(|slot| ShardResponse::Order(Box::new(self.order_view(slot)))),
            Query::Refund(id) => {
                self.refunds.find(*id).map(|slot| ShardResponse::Refund(Box::new(self.refund_view(slot))))
            }
            Query::Refunds { order, after, limit } => {
                let after = after.map(|id| self.refunds.find(id).ok_or(Refusal::NotFound)).transpose()?;
                self.orders.find(*order).map(|order| {
                    let page = self.refunds.iter_for_order(order, after).take(usize::from(*limit));
                    ShardResponse::Refunds(page.map(|slot| self.refund_view(slot)).collect())
                })
            }
            Query::EventSequence => Some(ShardResponse::EventSequence(self.event_sequence)),
            Query::ArchiveGeneration => {
                Some(ShardResponse::ArchiveGeneration(self.archive_manifest.generation()))
            }
            Query::Access(group) => Some(ShardResponse::Access(Box::new(self.group_access(group)?))),
            Query::Entry(name, buyer) => Some(ShardResponse::Entry(Box::new(self.buyer_entry(name, buyer)?))),
            Query::Entries { list, after, limit } => {
                Some(ShardResponse::Entries(self.entry_page(list, *after, (*limit).into())?))
            }
            Query::KnownBuyers(buyers) => Some(ShardResponse::Buyers(
                buyers.iter().filter(|buyer| self.knows_buyer(buyer)).cloned().collect(),
            )),
            Query::Account(account) => Some(ShardResponse::Account(Box::new(self.resolve_account(account)?))),
            Query::Gates => Some(ShardResponse::Gates(self.gate_views())),
            Query::Gate(name) => self.gate_with_passes(name),
            Query::GatePlace(name, visitor) => self.gate_place(name, visitor).map(ShardResponse::GatePlace),
            Query::CasRegister => Some(ShardResponse::CasRegister(Box::new(self.cas_register.clone()))),
            Query::Recovery => Some(ShardResponse::Recovery(Box::new(self.recovery.clone()))),
            Query::UsedKey(key) => self.idempotency.find(&key.hash(hash_key)).map(|_| ShardResponse::Empty),
            Query::ShopId => self.shop_id().map(ShardResponse::ShopId),
            Query::Sale(group) => Some(ShardResponse::Sale(Box::new(self.sale(group)?))),
            Query::ListedSales => Some(ShardResponse::Sales(self.listed_sales())),
            Query::SaleTitles(after) => Some(ShardResponse::SaleTitles(self.sale_titles(after.as_ref()))),
            Query::Withdrawals { after, limit } => {
                let page = self.orders.sale_index.open_withdrawals(*after).take(usize::from(*limit));
                let slots = page.filter_map(|id| self.orders.find(id));
                Some(ShardResponse::Orders(slots.map(|slot| self.order_view(slot)).collect()))
            }
            Query::SignInRevocation => {
                let until = self.sign_ins.revoked_until();
                Some(ShardResponse::SignIn(Box::new(SignInOutcome::Revoked { until })))
            }
            Query::Quotas(group) => self.quota_views(group).map(ShardResponse::Quotas),
            Query::CodeSets(group) => self.code_set_views(group).map(ShardResponse::CodeSets),
            Query::Code(group, hash) => Some(ShardResponse::Code(Box::new(self.code_view(group, hash)?))),
            Query::Cancellation(group) => {
                self.cancellation_view(group).map(Box::new).map(ShardResponse::Cancellation)
            }
            Query::OrdersNeedingAttention { group, after, limit } => self
                .orders_needing_attention(group, *after, *limit)
                .map(ShardResponse::OrdersNeedingAttention),
            Query::Activity(query) => Some(ShardResponse::Activity(self.activity.page(query))),
            Query::OrderActivity(id) => self.orders.find(*id).map(|slot| {
                let history = self.orders.at(slot).optional.history();
                ShardResponse::Activity(history.map(|history| history.activity.clone()).unwrap_or_default())
            }),
            Query::Revocations => Some(ShardResponse::Revocations(self.revocations.to_vec())),
            Query::Storefront(known) if self.storefront.view().revision <= *known => {
                Some(ShardResponse::Empty)
            }
            Query::Storefront(_) => Some(ShardResponse::Storefront(Arc::clone(self.storefront.view()))),
            Query::ImagePart(image, index) => self
                .storefront
                .part(*image, *index)
                .map(|part| ShardResponse::ImagePart(Arc::clone(&part.bytes))),
            Query::StaffTokens(skipped) => Some(ShardResponse::StaffTokens(self.staff_token_page(*skipped))),
            Query::OrderNote(id) => self.orders.find(*id).map(|slot| {
                let history = self.orders.at(slot).optional.history();
                ShardResponse::OrderNote(history.and_then(|history| history.note.0.clone()))
            }),
            Query::Report(group, after) => {
                self.report_view(group, after.as_ref()).map(Box::new).map(ShardResponse::Report)
            }
            Query::Lane(product) => self.lane_view(product).map(Box::new).map(ShardResponse::Lane),
            Query::LaneTerms(product) => self.lane_terms(product).map(Box::new).map(ShardResponse::LaneTerms),
            Query::CanErase(buyer) => {
                return check_erasable(self, buyer).map(|()| ShardResponse::Empty);
            }
        };

        response.ok_or(Refusal::NotFound)
    }

    /// Finds a reservation. If `buyer` is given, it must be the owner.
    pub(crate) fn find_reservation(
        &self,
        id: ReservationId,
        buyer: Option<&BuyerId>,
    ) -> Result<StorageSlot, Refusal> {
        let slot = self.reservations.find(id).ok_or(Refusal::NotFound)?;
        let is_visible = self.is_visible_to(self.reservations.at(slot).buyer_slot, buyer);
        if is_visible { Ok(slot) } else { Err(Refusal::NotFound) }
    }

    /// Like [`Shard::find_reservation`], for an order.
    pub(crate) fn find_order(&self, id: OrderId, buyer: Option<&BuyerId>) -> Option<StorageSlot> {
        self.orders.find(id).filter(|&slot| self.is_visible_to(self.orders.at(slot).buyer, buyer))
    }

    fn is_visible_to(&self, owner: StorageSlot, buyer: Option<&BuyerId>) -> bool {
        buyer.is_none_or(|buyer| self.buyers.id(owner) == buyer)
    }
}
