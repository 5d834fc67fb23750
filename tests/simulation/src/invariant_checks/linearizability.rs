//! Checks that the clients' operations are linearizable, using the order of the Raft log.
//!
//! Every write is in the log, so the log fixes the order of writes. A read (a query, or a refusal that was
//! not logged) must observe the state at some log index. That index must be at least the index of every
//! operation that completed before the read was invoked, and of every entry that a replica had applied by then,
//! because a client can learn of such an entry from a local read. Some replica must also have applied that index
//! by the time the read completed. The check picks the smallest valid index, which constrains later reads the
//! least.
//!
//! Because the write order is known, this check is exact and takes O(n log n). With an unknown write order,
//! the problem is NP-complete (Gibbons and Korach, 1997).

use std::collections::BTreeMap;

use engine::command::Reserve;
use engine::view::{OrderView, RefundView};
use engine::{Command, ProductId, ProductStatus, Query, Refusal, ReservationId, ShardId, ShardResponse};
use node::replica::shard::request::ShardOp;

use super::checker::InvariantChecker;
use super::op_record::OpRecord;
use super::reference_shard::ReferenceShard;
use super::value_history::ValueHistory;
use super::write_id::reservation_request_of_op;
use crate::clients::BACKLOG_GROUP_PREFIX;

/// The constraint that an operation's result places on its position in the log.
enum Observation<'a> {
    /// A write that took effect at this index.
    Write(u64),
    /// The product had fewer than this many units available.
    SoldOut(&'a ProductId, u32),
    /// The product with this history was paused or had ended.
    OffSale(&'a ValueHistory<ProductStatus>),
    /// The product required a code, was a draft, or did not exist.
    Hidden(&'a ProductId),
    /// The buyer's units plus the requested quantity exceeded this per-buyer purchase limit.
    LimitReached(&'a Reserve, u32),
    /// The object did not exist. Holds the log index at which it was created, or `None` if it never was.
    NotFound(Option<u64>),
    /// The product had this stock.
    Stock(&'a ProductId, engine::Stock),
    /// The reservation had this status.
    Reservation(ReservationId, engine::view::ReservationStatus),
    /// The order had this state. The first field holds all states that the order ever had.
    Order(&'a ValueHistory<OrderView>, &'a OrderView),
    Refund(&'a ValueHistory<RefundView>, &'a RefundView),
    /// The result depends on a queue, waitlist or draw. Holds the first log index whose state is consistent
    /// with the result, if any.
    Access(Option<u64>),
    /// The result places no constraint that is checked here.
    Unchecked,
}

/// Returns the operations that are inconsistent with the log order.
pub(crate) fn violations(records: &[OpRecord], checker: &InvariantChecker) -> Vec<String> {
    checker.reference_shards().flat_map(|(shard, reference)| check_shard(shard, reference, records)).collect()
}

fn check_shard(shard: ShardId, reference: &ReferenceShard, records: &[OpRecord]) -> Vec<String> {
    let completed_ops =
        records.iter().filter(|record| record.shard == shard && record.completed_at.is_some());
    let mut events: Vec<(u64, bool, usize, &OpRecord)> = Vec::new();
    for (record_id, record) in completed_ops.enumerate() {
        events.push((record.invoked_at, false, record_id, record));
        events.push((record.completed_at.unwrap_or(record.invoked_at), true, record_id, record));
    }
    // Within a millisecond, invocations sort before completions, so tied operations count as concurrent.
    events.sort_by_key(|(time, is_completion, record_id, _)| (*time, *is_completion, *record_id));
    let (mut max_completed_index, mut lower_bounds, mut violations) = (0, BTreeMap::new(), Vec::new());
    for (time, is_completion, record_id, record) in events {
        if !is_completion {
            let visible_index = time.checked_sub(1).map_or(0, |before| reference.last_index_at(before));
            lower_bounds.insert(record_id, max_completed_index.max(visible_index));
            continue;
        }
        let lower_bound = lower_bounds.remove(&record_id).unwrap_or(0);
        match linearization_index(reference, record, lower_bound, reference.last_index_at(time)) {
            Ok(Some(index)) => max_completed_index = max_completed_index.max(index),
            Ok(None) => {}
            Err(reason) => violations.push(format!(
                "linearizability (I9): shard {shard}, invoked at {} and completed at {time}: {reason}, \
                 which matches no index from {lower_bound} to {}",
                record.invoked_at,
                reference.last_index_at(time)
            )),
        }
    }
    violations
}

/// Returns the smallest index at which the operation can take effect, or `None` if it is unconstrained.
fn linearization_index(
    reference: &ReferenceShard,
    record: &OpRecord,
    from: u64,
    to: u64,
) -> Result<Option<u64>, String> {
    let access_match =
        reference.access_check.as_ref().and_then(|check| check.history.first_match(record, from, to));
    let matching_index = match access_match
        .map_or_else(|| observation(reference, record), Observation::Access)
    {
        Observation::Access(index) => index,
        Observation::Unchecked => return Ok(None),
        // The index may be below `from`, because a retried request gets the result of an earlier write
        // with the same idempotency key.
        Observation::Write(index) => (index <= to).then_some(index),
        Observation::SoldOut(product, quantity) => reference
            .room_history
            .get(product)
            .and_then(|versions| versions.first_matching_index(from, to, |&room| room < u64::from(quantity))),
        Observation::OffSale(versions) => versions.first_matching_index(from, to, |status| {
            !matches!(status, ProductStatus::Open | ProductStatus::SoldOut)
        }),
        Observation::Hidden(product) => match reference.is_hidden_history.get(product) {
            Some(versions) if versions.creation_index() <= Some(from) => {
                versions.first_matching_index(from, to, |&is_hidden| is_hidden)
            }
            _ => Some(from),
        },
        Observation::LimitReached(reserve, limit) => {
            let exceeds_limit = |units: &u64| units + u64::from(reserve.quantity) > u64::from(limit);
            match reference.buyer_limit_check.units_of(&reserve.product, &reserve.buyer) {
                Some(versions) => versions.first_matching_index(from, to, exceeds_limit),
                None => exceeds_limit(&0).then_some(from),
            }
        }
        Observation::NotFound(created_at) => created_at
            .is_none_or(|created_at| from < created_at)
            .then_some(from)
            .or_else(|| first_index_hiding_late_payment(reference, &record.op, from, to)),
        Observation::Stock(product, observed) => reference
            .stock_history
            .get(product)
            .and_then(|versions| versions.first_matching_index(from, to, |stock| *stock == observed)),
        Observation::Reservation(id, observed) => reference
            .reservation_status_history
            .get(&id)
            .and_then(|versions| versions.first_matching_index(from, to, |status| *status == observed)),
        Observation::Order(..) if reference.order_history().is_some_and(|it| to <= it.start_index) => {
            return Ok(None);
        }
        Observation::Order(versions, observed) => {
            let Some(index) = versions.first_matching_index(from, to, |order| order == observed) else {
                return Err(format!(
                    "a read returned {observed:?}, of an order with the versions {versions:?}"
                ));
            };
            Some(index)
        }
        Observation::Refund(versions, observed) => {
            versions.first_matching_index(from, to, |refund| refund == observed)
        }
    };
    // Also accept the index of a log entry in which this request was refused. An entry holds a batch of
    // commands, so the refusal may reflect a state partway through the batch, which has no index.
    let refusal_index = record
        .refusal()
        .and(record.intended_reservation_id())
        .and_then(|id| reference.first_refusal_index(id, from, to));
    let index = matching_index.into_iter().chain(refusal_index).min();
    index.map(Some).ok_or_else(|| format!("{:?} returned {:?}", record.op, record.result))
}

/// A late payment reserves again, so it does not find a product that has become hidden.
fn first_index_hiding_late_payment(
    reference: &ReferenceShard,
    op: &ShardOp,
    from: u64,
    to: u64,
) -> Option<u64> {
    let ShardOp::Command(Command::Confirm(confirm), _) = op else { return None };
    confirm.options.as_ref()?.replacement?;
    let request = reference.logged_request(confirm.reservation)?;

    let histories = request.lines().filter_map(|(product, _)| reference.is_hidden_history.get(product));
    histories.filter_map(|history| history.first_matching_index(from, to, |&is_hidden| is_hidden)).min()
}

fn observation<'a>(reference: &'a ReferenceShard, record: &'a OpRecord) -> Observation<'a> {
    if let Some(write) = record.acknowledged_write_id() {
        return reference
            .write_indexes
            .get(&write)
            .map_or(Observation::Unchecked, |index| Observation::Write(*index));
    }
    match (&record.op, record.response()) {
        (ShardOp::Query(Query::Reservation(id, _)), Some(ShardResponse::Reservation(view))) => {
            return Observation::Reservation(*id, view.status);
        }
        (ShardOp::Query(Query::Product(product)), Some(ShardResponse::Product(view, _))) => {
            return Observation::Stock(product, view.stock);
        }
        (ShardOp::Query(Query::Order(id, _)), Some(ShardResponse::Order(view))) => {
            let versions = reference.order_history().and_then(|history| history.orders.get(id));
            return versions.map_or(Observation::Unchecked, |versions| Observation::Order(versions, view));
        }
        (ShardOp::Query(Query::Refund(id)), Some(ShardResponse::Refund(view))) => {
            let versions = reference.order_history().and_then(|history| history.refunds.get(id));
            return versions.map_or(Observation::Unchecked, |versions| Observation::Refund(versions, view));
        }
        (ShardOp::Command(Command::EraseBuyer(buyer), _), Some(_)) => {
            return Observation::Write(reference.erasure_indexes.get(buyer).copied().unwrap_or(u64::MAX));
        }
        _ => {}
    }
    let Some(refusal) = record.refusal() else { return Observation::Unchecked };
    match (refusal, reservation_request_of_op(&record.op)) {
        // Its free units may be owed to its waitlist.
        (Refusal::SoldOut { .. }, Some(reserve)) if reserve.product.starts_with(BACKLOG_GROUP_PREFIX) => {
            Observation::Unchecked
        }
        (Refusal::SoldOut { .. }, Some(reserve)) => Observation::SoldOut(&reserve.product, reserve.quantity),
        // At worst, all earlier lines took room in the same quota.
        (Refusal::Line(line), Some(cart)) if matches!(line.refusal, Refusal::SoldOut { .. }) => {
            Observation::SoldOut(
                &line.product,
                cart.lines().take(usize::from(line.index) + 1).map(|it| it.1).sum(),
            )
        }
        (Refusal::LimitReached { limit, is_group_limit: false, .. }, Some(reserve)) => {
            Observation::LimitReached(reserve, *limit)
        }
        (Refusal::SalePaused | Refusal::SaleEnded, Some(reserve)) if !reference.is_restored => reference
            .product_status_history
            .get(&reserve.product)
            .map_or(Observation::Unchecked, Observation::OffSale),
        (Refusal::NotFound, Some(reserve)) => Observation::Hidden(&reserve.product),
        (Refusal::Line(line), _) if line.refusal == Refusal::NotFound => Observation::Hidden(&line.product),
        (Refusal::NotFound, None) => {
            creation_index(reference, &record.op).map_or(Observation::Unchecked, Observation::NotFound)
        }
        _ => Observation::Unchecked,
    }
}

/// Returns the index at which the target of `op` was created: `Some(None)` if it never was, and `None` if
/// this kind of operation is not checked.
///
/// A "not found" result can only mean that the target was not created yet: simulated clients request only
/// their own objects, reservations are retained for a day, and archived orders are still found.
fn creation_index(reference: &ReferenceShard, op: &ShardOp) -> Option<Option<u64>> {
    let product_creation_index = |id| reference.stock_history.get(id).and_then(ValueHistory::creation_index);
    let reservation_creation_index =
        |id| reference.reservation_status_history.get(id).and_then(ValueHistory::creation_index);
    let order_creation_index = |id| reference.order_creation_indexes.get(id).copied();

    match op {
        ShardOp::Query(Query::Product(id)) => Some(product_creation_index(id)),
        ShardOp::Query(Query::Reservation(id, _)) => Some(reservation_creation_index(id)),
        ShardOp::Query(
            Query::Order(id, _)
            | Query::Refunds { order: id, .. }
            | Query::OrderActivity(id)
            | Query::OrderNote(id),
        ) => Some(order_creation_index(id)),
        ShardOp::Query(Query::Refund(id)) => {
            Some(reference.order_history()?.refunds.get(id).and_then(ValueHistory::creation_index))
        }
        ShardOp::Command(command, _) => match command.unrecorded() {
            Command::AdjustStock(adjust) => Some(product_creation_index(&adjust.product)),
            Command::Cancel(cancel) => Some(reservation_creation_index(&cancel.reservation)),
            Command::Confirm(confirm) => Some(reservation_creation_index(&confirm.reservation)),
            Command::Pay(pay) => Some(reservation_creation_index(&pay.reservation)),
            Command::EditReservation(edit) => Some(reservation_creation_index(&edit.reservation)),
            Command::AbandonPayment(abandon) => Some(reservation_creation_index(&abandon.reservation)),
            Command::Refund(refund) => Some(order_creation_index(&refund.order)),
            Command::ReturnUnits(units) => Some(order_creation_index(&units.order)),
            Command::ExchangeUnits(exchange) => Some(order_creation_index(&exchange.order)),
            Command::SyncOrder(id)
            | Command::RequestWithdrawal(id, _)
            | Command::EditOrder(id, _)
            | Command::SetOrderNote(id, _)
            | Command::ClearOrder(id, _)
            | Command::ResendConfirmation(id) => Some(order_creation_index(id)),
            _ => None,
        },
        ShardOp::Query(Query::EventSequence | Query::ArchiveGeneration | Query::CanErase(_)) => None,
        ShardOp::Query(Query::Lane(_) | Query::LaneTerms(_) | Query::Recovery | Query::ShopId) => None,
        ShardOp::Query(Query::CasRegister | Query::Access(_) | Query::Entry(..)) => None,
        ShardOp::Query(Query::Entries { .. } | Query::KnownBuyers(_) | Query::UsedKey(_)) => None,
        ShardOp::Query(Query::Gates | Query::Gate(_) | Query::GatePlace(..)) => None,
        ShardOp::Query(Query::Sale(_) | Query::ListedSales | Query::SaleTitles(_)) => None,
        ShardOp::Query(Query::Quotas(_) | Query::CodeSets(_) | Query::Code(..)) => None,
        ShardOp::Query(Query::Withdrawals { .. } | Query::SignInRevocation | Query::Account(_)) => None,
        ShardOp::Query(Query::Cancellation(_) | Query::OrdersNeedingAttention { .. }) => None,
        ShardOp::Query(Query::Activity(_) | Query::Revocations | Query::Report(..)) => None,
        ShardOp::Query(Query::Storefront(_) | Query::ImagePart(..) | Query::StaffTokens(_)) => None,
    }
}

#[cfg(test)]
mod tests {
    use engine::command::{Cancel, InitShard};
    use engine::{Batch, CommandResult, INITIAL_STATE_MACHINE_VERSION, OrderId, Proposal, UnixMillis};
    use node::replica::shard::request::LeaderTerm;
    use raft::types::{LeaderId, LogId};

    use super::*;
    use crate::clients::SimCatalog;
    use crate::machine::ClientResult;
    use crate::rng::SimRng;

    fn reservation() -> ReservationId {
        ReservationId::new(ShardId(0), 1, 1)
    }

    fn reserve(product: &ProductId, quantity: u32) -> Command {
        Command::Reserve(Reserve {
            reservation: reservation(),
            order: OrderId::new(ShardId(0), 1, 1),
            product: product.clone(),
            buyer: "ann".parse().expect("valid buyer id"),
            quantity,
            metadata: Default::default(),
            reference: None,
            order_immediately: false,
            extras: Default::default(),
        })
    }

    /// Returns a shard and its product. The shard's log creates the product (index 2), reserves the per-buyer
    /// maximum (index 3) and cancels the reservation (index 4).
    fn sample_shard() -> (ReferenceShard, ProductId) {
        let catalog = SimCatalog::random(&SimRng::new(1), 1, false);
        let mut put = catalog.products[0].put_command.clone();
        (put.terms.stock, put.terms.max_per_buyer) = (9, 2);
        let product = put.product.clone();
        let buyer = Some("ann".parse().expect("valid buyer id"));
        let commands = [
            Command::InitShard(InitShard { secret: [7; 16] }),
            Command::PutProduct(Box::new(put)),
            reserve(&product, 2),
            Command::Cancel(Cancel { reservation: reservation(), buyer }),
        ];
        let mut reference = ReferenceShard::new(ShardId(0));
        for (index, command) in (1..).zip(commands) {
            let log_id = LogId::new(LeaderId::from(LeaderTerm { term: 1, node: 1 }), index);
            let batch = Batch {
                now: UnixMillis(index),
                state_machine_version: INITIAL_STATE_MACHINE_VERSION,
                proposals: vec![Proposal::new(command)],
            };
            let Ok(Some(effects)) = reference.on_applied(index, log_id, Some(&batch)) else {
                panic!("entry {index} was not accepted as new")
            };
            assert!(
                matches!(effects.outcomes[..], [engine::ApplyOutcome::Done(_)]),
                "{:?}",
                effects.outcomes
            );
        }
        (reference, product)
    }

    fn refused_op_record(op: ShardOp, refusal: Refusal) -> OpRecord {
        OpRecord::completed(op, ClientResult::Answered(CommandResult::Refused(refusal)))
    }

    #[test]
    fn not_found_is_valid_only_before_creation() {
        let (reference, product) = sample_shard();
        let read =
            refused_op_record(ShardOp::Query(Query::Reservation(reservation(), None)), Refusal::NotFound);
        assert_eq!(linearization_index(&reference, &read, 2, 4), Ok(Some(2)));
        assert!(linearization_index(&reference, &read, 3, 4).is_err(), "the reservation exists from index 3");
        let read = refused_op_record(ShardOp::Query(Query::Product(product)), Refusal::NotFound);
        assert_eq!(linearization_index(&reference, &read, 1, 4), Ok(Some(1)));
        assert!(linearization_index(&reference, &read, 2, 4).is_err());
        let unknown_product = refused_op_record(
            ShardOp::Query(Query::Product("no.such".parse().expect("valid product id"))),
            Refusal::NotFound,
        );
        assert_eq!(linearization_index(&reference, &unknown_product, 4, 4), Ok(Some(4)));
    }

    #[test]
    fn limit_refusal_is_valid_only_if_request_would_exceed_buyer_limit() {
        let (reference, product) = sample_shard();
        let limit_refusal = |quantity| {
            let refusal = Refusal::LimitReached {
                limit: 2,
                is_group_limit: false,
                live_reservations: Vec::new(),
                is_article_limit: Default::default(),
            };
            refused_op_record(ShardOp::Command(reserve(&product, quantity), None), refusal)
        };
        assert_eq!(linearization_index(&reference, &limit_refusal(1), 1, 3), Ok(Some(3)));
        assert!(
            linearization_index(&reference, &limit_refusal(1), 1, 2).is_err(),
            "the buyer holds nothing before index 3"
        );
        assert!(
            linearization_index(&reference, &limit_refusal(1), 4, 4).is_err(),
            "the hold was cancelled at index 4"
        );
        assert_eq!(
            linearization_index(&reference, &limit_refusal(3), 1, 1),
            Ok(Some(1)),
            "the quantity alone exceeds the limit"
        );
    }
}
