//! Generates random ids for the commands that the HTTP gateway sends to shards. A shard cannot generate them,
//! because its replicated state machine must be deterministic. The ids are unpredictable, because `rand`'s
//! thread-local generator is cryptographically secure.

use engine::access::DrawTicket;
use engine::{AdjustmentId, OrderId, RefundId, ReservationId, ReturnId, ShardId};
use rand::random;

use crate::time;

/// Generates the ids of a reservation and of the order that it may become.
pub(crate) fn new_reservation_and_order_ids(shard: ShardId) -> (ReservationId, OrderId) {
    let millis = time::now().0;
    (ReservationId::new(shard, millis, random()), OrderId::new(shard, millis, random()))
}

pub(crate) fn new_order_id(shard: ShardId) -> OrderId {
    OrderId::new(shard, time::now().0, random())
}

pub(crate) fn new_refund_id(shard: ShardId) -> RefundId {
    RefundId::new(shard, time::now().0, random())
}

pub(crate) fn new_return_id(shard: ShardId) -> ReturnId {
    ReturnId::new(shard, time::now().0, random())
}

pub(crate) fn new_adjustment_id(shard: ShardId) -> AdjustmentId {
    AdjustmentId::new(shard, time::now().0, random())
}

/// Generates the public identifier of a buyer's entry in a draw.
pub(crate) fn new_draw_ticket() -> DrawTicket {
    random()
}
