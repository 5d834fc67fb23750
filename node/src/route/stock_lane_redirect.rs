//! Redirects a reservation request that reached the wrong lane. Each buyer reserves from one fixed lane, the
//! home lane. The sending node chooses the lane from its product cache, so it can choose wrongly for a new
//! product that is not cached yet.
//!
//! The router resends the request, instead of asking the client to retry, so that the request keeps its
//! original arrival time. A shard needs that time to recognize and reject a delayed request whose retry was
//! already refused (see [`crate::replica::shard::duplicates::key_fence`]).

use engine::lanes::{home_lane, lane_shard};
use engine::{Command, CommandResult, OrderId, Refusal, ReservationId, ShardId, SubmitError};

use crate::replica::shard::request::ShardOp;

/// What the router does after one send of an operation.
pub(super) enum NextStep {
    Reply(Result<CommandResult, SubmitError>),
    /// Send the operation again, to this shard. Its reservation and order ids already refer to the shard.
    Resend(ShardId),
}

/// Decides whether to return `result` or to resend `op` to the buyer's home lane. Reservation and order ids
/// contain their shard's id, so a resend also rewrites those ids in `op`.
#[inline]
pub(super) fn redirect_or_reply<K>(
    op: &mut ShardOp<K>,
    result: Result<CommandResult, SubmitError>,
    shard_count: usize,
) -> NextStep {
    let Ok(CommandResult::Refused(refusal @ (Refusal::WrongLane { .. } | Refusal::NotFound))) = &result
    else {
        return NextStep::Reply(result);
    };
    let reserve = match op {
        ShardOp::Command(Command::Reserve(reserve), _) => reserve,
        ShardOp::Command(Command::Purchase(purchase), _) => &mut purchase.reserve,
        _ => return NextStep::Reply(result),
    };

    let product = &reserve.product;
    let reservation = reserve.reservation;
    let order = reserve.order;
    let shard_count = u16::try_from(shard_count).unwrap_or(u16::MAX);
    let shard = match *refusal {
        Refusal::WrongLane { lane_count } => {
            lane_shard(product, home_lane(product, &reserve.buyer, lane_count), shard_count)
        }
        _ if reservation.shard() == product.shard(shard_count) => return NextStep::Reply(result),
        // The product's own shard holds lane 0. A node sends to another shard only if it knows that the
        // product exists. `NotFound` from that shard therefore means that its lane is still being created.
        _ => reservation.shard(),
    };
    if shard == reservation.shard() {
        return NextStep::Reply(Err(SubmitError::Unavailable));
    }

    reserve.reservation = ReservationId::new(shard, reservation.timestamp_ms(), reservation.random_bits());
    reserve.order = OrderId::new(shard, order.timestamp_ms(), order.random_bits());
    NextStep::Resend(shard)
}

#[cfg(test)]
mod tests {
    use engine::command::Reserve;

    use super::*;

    #[test]
    fn request_is_resent_to_home_lane_and_is_unavailable_if_that_lane_is_missing() {
        // With 16 lanes, this buyer's home lane is lane 2.
        let (product, buyer) = ("shoe.42".parse().expect("valid id"), "buyer-0".parse().expect("valid id"));
        let [lane_0_shard, home_shard] = [0, 2].map(|lane| lane_shard(&product, lane, 16));
        let (reservation, order) = (ReservationId::new(lane_0_shard, 1, 2), OrderId::new(lane_0_shard, 1, 3));
        let (metadata, reference) = (Default::default(), None);
        let reserve = Reserve {
            reservation,
            order,
            product,
            buyer,
            quantity: 1,
            metadata,
            reference,
            order_immediately: false,
            extras: Default::default(),
        };
        let mut op: ShardOp = ShardOp::Command(Command::Reserve(reserve), None);
        let mut refuse = |refusal| redirect_or_reply(&mut op, Ok(CommandResult::Refused(refusal)), 16);

        assert!(matches!(refuse(Refusal::NotFound), NextStep::Reply(Ok(_))));
        assert!(
            matches!(refuse(Refusal::WrongLane { lane_count: 16 }), NextStep::Resend(shard) if shard == home_shard)
        );
        assert!(matches!(refuse(Refusal::NotFound), NextStep::Reply(Err(SubmitError::Unavailable))));
        let ShardOp::Command(Command::Reserve(moved), _) = op else { panic!("the command is a reserve") };
        assert_eq!(
            (moved.reservation, moved.order),
            (ReservationId::new(home_shard, 1, 2), OrderId::new(home_shard, 1, 3))
        );
    }
}
