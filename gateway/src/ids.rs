//! Id generation. It happens in the gateway because the state machine must be deterministic. Ids are
//! unpredictable: rand's thread-local generator is cryptographically secure.

use engine::access::Ticket;
use engine::{AdjustmentId, OrderId, RefundId, ReservationId, ReturnId, ShardId};
use rand::random;

use crate::time;

/// Generates the ids of a reservation and of the order that it may become.
pub(crate) fn new_reservation_and_order(shard: ShardId) -> (ReservationId, OrderId) {
    let millis = time::now().0;
    (ReservationId::new(shard, millis, random()), OrderId::new(shard, millis, random()))
}

pub(crate) fn new_order(shard: ShardId) -> OrderId {
    OrderId::new(shard, time::now().0, random())
}

pub(crate) fn new_refund(shard: ShardId) -> RefundId {
    RefundId::new(shard, time::now().0, random())
}

pub(crate) fn new_return(shard: ShardId) -> ReturnId {
    ReturnId::new(shard, time::now().0, random())
}

pub(crate) fn new_adjustment(shard: ShardId) -> AdjustmentId {
    AdjustmentId::new(shard, time::now().0, random())
}

pub(crate) fn new_draw_ticket() -> Ticket {
    random()
}
