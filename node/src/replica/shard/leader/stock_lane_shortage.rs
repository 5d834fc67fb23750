//! Handles requests whose lane has too few units.
//!
//! Other lanes may still have units, so this shard's `SoldOut` refusal is not final. The leader parks such
//! requests, and sends one [`UnitRequest`] for all of them. It goes to the lane coordinator, which moves
//! stock between lanes ([`crate::jobs::lanes`]). The coordinator either moves units to this lane, or proves
//! that the whole product had too few units at some time after the unit request was sent.

use std::collections::BTreeSet;

use engine::lanes::{LaneDemand, StockBound};
use engine::view::{ReservationStatus, ReservationView};
use engine::{
    Command, IdempotencyFingerprint, ProductId, Proposal, Query, Refusal, Shard, ShardResponse,
    UncommittedStockClaim,
};

use super::LeaderState;
use super::inflight_batches::PendingProposal;
use crate::replica::shard::message::{CoreContext, ShardAction};
use crate::replica::shard::request::NotExecutedReason;

/// The latest request for units that was sent to the coordinator on behalf of a product's parked requests.
#[derive(Debug)]
pub(super) struct UnitRequest {
    /// Unit requests and parked requests are numbered by the same counter. A parked request with a lower
    /// sequence number therefore arrived before this unit request was sent.
    request_number: u64,
    is_answered: bool,
    /// The upper bound on the whole product's available stock, if the coordinator's answer proved a bound.
    stock_bound: Option<StockBound>,
    /// The idempotency keys of the duplicates (client retries) that arrived after this unit request was sent.
    /// `stock_bound` must not be used to refuse a parked request with one of these keys. The duplicate would
    /// share that refusal, although stock may have become available before the duplicate arrived.
    duplicate_keys: BTreeSet<[u8; 16]>,
}

impl UnitRequest {
    pub(super) fn record_answer(&mut self, request_number: u64, stock_bound: Option<StockBound>) {
        if request_number == self.request_number {
            self.is_answered = true;
            self.stock_bound = stock_bound;
        }
    }

    /// Returns the refusal of a parked request, if the coordinator's answer proves that the product had too
    /// few units at an instant after the request arrived.
    pub(super) fn proven_refusal(
        &self,
        parked_sequence: u64,
        proposal: &Proposal,
        quantity: u32,
    ) -> Option<Refusal> {
        let has_duplicate = proposal
            .key_fingerprint
            .as_ref()
            .is_some_and(|key| self.duplicate_keys.contains(&key.scope_hash));
        self.stock_bound
            .filter(|_| parked_sequence < self.request_number && !has_duplicate)?
            .sold_out_refusal(quantity.into())
    }
}

/// Returns whether `refusal` says only that this shard's lane of `product` has too few units.
#[inline]
pub(crate) fn is_lane_short(engine: &Shard, product: &ProductId, refusal: &Refusal) -> bool {
    engine.has_lanes() && matches!(refusal, Refusal::SoldOut { .. }) && engine.lane_count(product) > 1
}

/// Returns the product that `command` asks for, if `refusal` says only that this shard's lane of that product
/// has too few units.
pub(super) fn product_with_short_lane(
    engine: &Shard,
    command: &Command,
    refusal: &Refusal,
) -> Option<ProductId> {
    let product = engine.has_lanes().then(|| requested_product(engine, command))??;
    is_lane_short(engine, &product, refusal).then_some(product)
}

/// Returns a claim that sets aside the units that `command` sends to another lane, so that they are not
/// promised to a later request.
pub(super) fn outgoing_claim(engine: &Shard, command: &Command) -> Option<UncommittedStockClaim> {
    let Command::SendUnits(transfer) = command else { return None };
    Some(engine.stock_availability(&transfer.product, u32::try_from(transfer.units).ok()?)?.claim)
}

/// Returns how many additional units `command` would take now. Only a reservation request or an edit of a
/// reservation can take units.
pub(super) fn requested_units(engine: &Shard, command: &Command) -> u32 {
    match command {
        Command::EditReservation(edit) => edited_hold(engine, command)
            .filter(|hold| hold.status == ReservationStatus::Held)
            .map_or(0, |hold| edit.quantity.unwrap_or(0).saturating_sub(hold.quantity)),
        _ => command.reservation_attempt().map_or(0, |attempt| attempt.reserve.quantity),
    }
}

fn requested_product(engine: &Shard, command: &Command) -> Option<ProductId> {
    let product = command.reservation_attempt().map(|attempt| attempt.reserve.product.clone());
    product.or_else(|| Some(edited_hold(engine, command)?.product))
}

fn edited_hold(engine: &Shard, command: &Command) -> Option<ReservationView> {
    let Command::EditReservation(edit) = command else { return None };
    match engine.query(&Query::Reservation(edit.reservation, None)) {
        Ok(ShardResponse::Reservation(hold)) => Some(*hold),
        _ => None,
    }
}

impl<R> LeaderState<R> {
    /// Parks a request that found too few units in its lane when it was applied. Its idempotency key still
    /// counts as in flight.
    pub(super) fn park_again(
        &mut self,
        ctx: &mut CoreContext<'_, R>,
        product: ProductId,
        mut pending: PendingProposal<R>,
    ) {
        // The claim was released with its batch, and must not be released again.
        pending.meta.claim = None;
        if self.parked_requests.is_full() {
            return self.reject(ctx, pending, NotExecutedReason::Overloaded);
        }
        self.parked_requests.repark(product, pending);
    }

    /// Records that `command` is a duplicate of the in-flight request with `key`, and will share its result.
    pub(super) fn record_duplicate(
        &mut self,
        engine: &Shard,
        command: &Command,
        key: &IdempotencyFingerprint,
    ) {
        if engine.has_lanes()
            && let Some(product) = requested_product(engine, command)
            && let Some(unit_request) = self.parked_requests.unit_request_mut(&product)
        {
            unit_request.duplicate_keys.insert(key.scope_hash);
        }
    }

    /// Records the coordinator's answer to a unit request, and retries the parked requests.
    pub(crate) fn on_unit_request_answered(
        &mut self,
        engine: &Shard,
        ctx: &mut CoreContext<'_, R>,
        product: &ProductId,
        request_number: u64,
        stock_bound: Option<StockBound>,
    ) {
        self.parked_requests.record_unit_request_answer(product, request_number, stock_bound);
        self.unpark(engine, ctx);
    }

    /// Sends a unit request for each lane that has too few units for its first parked request, unless the
    /// lane's previous unit request is still unanswered.
    pub(super) fn request_units(&mut self, engine: &Shard, ctx: &mut CoreContext<'_, R>) {
        if !engine.has_lanes() || self.parked_requests.len() == 0 {
            return;
        }

        let request_number = self.parked_requests.take_sequence();
        self.parked_requests.update_queues(|product, queue| {
            if queue.unit_request.as_ref().is_some_and(|unit_request| !unit_request.is_answered) {
                return;
            }

            let (Some(lane), Some((_, head))) = (engine.lane_view(product), queue.head()) else { return };
            let first_request_units = u64::from(requested_units(engine, &head.proposal.command));
            if first_request_units > lane.stock.available {
                // Assume that each request behind the first needs one unit, to avoid scanning the queue. An
                // estimate is enough, because the coordinator sends some spare units beyond the demand.
                let demand = LaneDemand {
                    lane: lane.lane,
                    first_request_units,
                    other_request_units: queue.len() as u64 - 1,
                };
                ctx.actions.push(ShardAction::RequestUnits {
                    product: product.clone(),
                    request_number,
                    demand,
                });

                let duplicate_keys = BTreeSet::new();
                queue.unit_request = Some(UnitRequest {
                    request_number,
                    is_answered: false,
                    stock_bound: None,
                    duplicate_keys,
                });
            }
        });
    }
}
