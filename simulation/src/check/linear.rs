//! Checks I9: the history is linearizable, using the log as a witness.
//!
//! Every write is in the log, so the log fixes the order of writes. A read (a query, or a refusal that was
//! not logged) must observe the state at some log index. That index must be at least the index of every
//! operation that completed before the read was invoked, and some replica must have applied it by the time
//! the read completed. Choosing the smallest valid index is optimal because it constrains later reads the
//! least.
//!
//! Given the write order, this check is exact and takes O(n log n). Without it, the problem is NP-complete
//! (Gibbons and Korach, 1997).

use engine::command::Reserve;
use engine::{Answer, Command, ProductId, Query, Refusal, ReservationId, ShardId};
use raft::shard::request::Ask;

use super::attempt;
use super::course::{Course, first_fit};
use super::history::Sent;
use super::watch::Watch;

/// The constraint that an operation's result places on its position in the log.
enum Effect<'a> {
    /// A write that took effect at this index.
    At(u64),
    /// The product had fewer than this many units available.
    SoldOut(&'a ProductId, u32),
    /// The buyer's units plus the requested quantity exceeded this limit.
    Limit(&'a Reserve, u32),
    /// The object did not exist. It is created at this index, or never.
    Absent(Option<u64>),
    /// The product had this stock.
    Stock(&'a ProductId, engine::Stock),
    /// The reservation had this status.
    Reservation(ReservationId, engine::view::ReservationStatus),
    /// The result places no constraint that is checked here.
    Nothing,
}

/// Returns the operations that are inconsistent with the log order.
pub(crate) fn violations(sends: &[Sent], watch: &Watch) -> Vec<String> {
    watch.courses().flat_map(|(shard, course)| of_shard(shard, course, sends)).collect()
}

fn of_shard(shard: ShardId, course: &Course, sends: &[Sent]) -> Vec<String> {
    let heard = sends.iter().filter(|send| send.shard == shard && send.heard.is_some());
    let mut moments: Vec<(u64, bool, usize, &Sent)> = Vec::new();
    for (number, send) in heard.enumerate() {
        moments.push((send.asked, false, number, send));
        moments.push((send.heard.unwrap_or(send.asked), true, number, send));
    }
    // Within a millisecond, invocations sort before completions, so tied operations count as concurrent.
    moments.sort_by_key(|(at, hears, number, _)| (*at, *hears, *number));
    let (mut known, mut floors, mut violations) = (0, std::collections::BTreeMap::new(), Vec::new());
    for (at, hears, number, send) in moments {
        if !hears {
            floors.insert(number, known);
            continue;
        }
        let floor = floors.remove(&number).unwrap_or(0);
        match place(course, send, floor, course.last_at(at)) {
            Ok(Some(index)) => known = known.max(index),
            Ok(None) => {}
            Err(why) => violations.push(format!(
                "I9: shard {shard}, invoked at {} and completed at {at}: {why}, which matches no index from \
                 {floor} to {}",
                send.asked,
                course.last_at(at)
            )),
        }
    }
    violations
}

/// Returns the smallest index at which the operation can take effect, or `None` if it is unconstrained.
fn place(course: &Course, send: &Sent, from: u64, to: u64) -> Result<Option<u64>, String> {
    let found = match effect(course, send) {
        Effect::Nothing => return Ok(None),
        // No lower bound: a replayed response refers to the write of an earlier request with the same key.
        Effect::At(index) => (index <= to).then_some(index),
        Effect::SoldOut(product, quantity) => course
            .stocks
            .get(product)
            .and_then(|past| first_fit(past, from, to, |stock| stock.available < u64::from(quantity))),
        Effect::Limit(reserve, limit) => {
            let is_too_much = |units: &u64| units + u64::from(reserve.quantity) > u64::from(limit);
            match course.taken.units_of(&reserve.product, &reserve.buyer) {
                Some(past) => first_fit(past, from, to, is_too_much),
                None => is_too_much(&0).then_some(from),
            }
        }
        Effect::Absent(since) => since.is_none_or(|since| from < since).then_some(from),
        Effect::Stock(product, seen) => {
            course.stocks.get(product).and_then(|past| first_fit(past, from, to, |stock| *stock == seen))
        }
        Effect::Reservation(id, seen) => {
            course.reservations.get(&id).and_then(|past| first_fit(past, from, to, |status| *status == seen))
        }
    };
    // The state machine may also have refused the attempt partway through an entry, in a state that no index
    // shows.
    let refused = send.refusal().and(send.reservation()).and_then(|id| course.refused(id, from, to));
    found
        .into_iter()
        .chain(refused)
        .min()
        .map(Some)
        .ok_or_else(|| format!("{:?} returned {:?}", send.ask, send.said))
}

fn effect<'a>(course: &Course, send: &'a Sent) -> Effect<'a> {
    if let Some(mark) = send.mark() {
        return course.marks.get(&mark).map_or(Effect::Nothing, |index| Effect::At(*index));
    }
    if let Some(Answer::Reservation(view)) = send.answer() {
        return match &send.ask {
            Ask::Query(Query::Reservation(id, _)) => Effect::Reservation(*id, view.status),
            _ => Effect::Nothing,
        };
    }
    if let Some(Answer::Product(view, _)) = send.answer() {
        return match &send.ask {
            Ask::Query(Query::Product(product)) => Effect::Stock(product, view.stock),
            _ => Effect::Nothing,
        };
    }
    let Some(refusal) = send.refusal() else { return Effect::Nothing };
    match (refusal, attempt::asked(&send.ask)) {
        (Refusal::SoldOut { .. }, Some(reserve)) => Effect::SoldOut(&reserve.product, reserve.quantity),
        (Refusal::LimitReached { limit, in_group: false, .. }, Some(reserve)) => {
            Effect::Limit(reserve, *limit)
        }
        (Refusal::NotFound, _) => absent(course, &send.ask).map_or(Effect::Nothing, Effect::Absent),
        _ => Effect::Nothing,
    }
}

/// Returns the index at which the target of `op` was created: `Some(None)` if it never was, and `None` if
/// this kind of operation is not checked.
///
/// There is no other cause of "not found": clients request only their own objects, and records are retained
/// for a day.
fn absent(course: &Course, ask: &Ask) -> Option<Option<u64>> {
    let product = |id| course.stocks.get(id).and_then(|past| past.first()).map(|(index, _)| *index);
    let reservation = |id| course.reservations.get(id).and_then(|past| past.first()).map(|(index, _)| *index);
    let order = |id| course.orders.get(id).copied();
    if let Some(reserve) = attempt::asked(ask) {
        return Some(product(&reserve.product));
    }
    match ask {
        Ask::Query(Query::Product(id)) => Some(product(id)),
        Ask::Query(Query::Reservation(id, _)) => Some(reservation(id)),
        Ask::Query(Query::Order(id, _)) => Some(order(id)),
        Ask::Command(command, _) => match command {
            Command::AdjustStock(adjust) => Some(product(&adjust.product)),
            Command::Cancel(cancel) => Some(reservation(&cancel.reservation)),
            Command::Confirm(confirm) => Some(reservation(&confirm.reservation)),
            Command::Pay(pay) => Some(reservation(&pay.reservation)),
            Command::Refund(refund) => Some(order(&refund.order)),
            _ => None,
        },
        Ask::Query(Query::Refund(_) | Query::Refunds { .. } | Query::EventSequence) => None,
    }
}

#[cfg(test)]
mod tests {
    use engine::command::{Cancel, Found};
    use engine::{Batch, INITIAL_RULES, LogTime, OrderId, Proposal, Settled};
    use raft::shard::request::Leadership;
    use raft::types::{LeaderId, LogId};

    use super::*;
    use crate::chance::Chance;
    use crate::crowd::Shelf;
    use crate::machine::Said;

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
            purchase: false,
        })
    }

    /// Returns a product and a shard that creates it (index 2), reserves the per-buyer maximum (3) and
    /// cancels that (4).
    fn course() -> (Course, ProductId) {
        let shelf = Shelf::of(&Chance::new(1), 1, false);
        let mut put = shelf.products[0].put.clone();
        (put.description.stock, put.description.max_per_buyer) = (9, 2);
        let product = put.product.clone();
        let buyer = Some("ann".parse().expect("valid buyer id"));
        let commands = [
            Command::Found(Found { secret: [7; 16] }),
            Command::PutProduct(Box::new(put)),
            reserve(&product, 2),
            Command::Cancel(Cancel { reservation: reservation(), buyer }),
        ];
        let mut course = Course::new(ShardId(0));
        for (index, command) in (1..).zip(commands) {
            let log_id = LogId::new(LeaderId::from(Leadership { term: 1, node: 1 }), index);
            let batch =
                Batch { now: LogTime(index), rules: INITIAL_RULES, proposals: vec![Proposal::of(command)] };
            let Ok(Some(news)) = course.applied(index, log_id, Some(&batch)) else {
                panic!("entry {index} was not accepted as new")
            };
            assert!(matches!(news.outcomes[..], [engine::Outcome::Done(_)]), "{:?}", news.outcomes);
        }
        (course, product)
    }

    fn refused(ask: Ask, refusal: Refusal) -> Sent {
        Sent::told(ask, Said::Settled(Settled::Refused(refusal)))
    }

    #[test]
    fn not_found_is_true_until_it_is_there() {
        let (course, product) = course();
        let look = refused(Ask::Query(Query::Reservation(reservation(), None)), Refusal::NotFound);
        assert_eq!(place(&course, &look, 2, 4), Ok(Some(2)));
        assert!(place(&course, &look, 3, 4).is_err(), "the reservation exists from index 3");
        let look = refused(Ask::Query(Query::Product(product)), Refusal::NotFound);
        assert_eq!(place(&course, &look, 1, 4), Ok(Some(1)));
        assert!(place(&course, &look, 2, 4).is_err());
        let never = refused(
            Ask::Query(Query::Product("no.such".parse().expect("valid product id"))),
            Refusal::NotFound,
        );
        assert_eq!(place(&course, &never, 4, 4), Ok(Some(4)));
    }

    #[test]
    fn a_limit_is_reached_while_the_buyer_has_too_much() {
        let (course, product) = course();
        let of = |quantity| {
            let refusal = Refusal::LimitReached { limit: 2, in_group: false, live: Vec::new() };
            refused(Ask::Command(reserve(&product, quantity), None), refusal)
        };
        assert_eq!(place(&course, &of(1), 1, 3), Ok(Some(3)));
        assert!(place(&course, &of(1), 1, 2).is_err(), "the buyer holds nothing before index 3");
        assert!(place(&course, &of(1), 4, 4).is_err(), "the hold was cancelled at index 4");
        assert_eq!(place(&course, &of(3), 1, 1), Ok(Some(1)), "the quantity alone exceeds the limit");
    }
}
