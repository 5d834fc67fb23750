//! Sample reservations and events for the unit tests of the simulation's invariant checks.

use engine::view::{ReservationStatus, ReservationView};
use engine::{Event, EventPayload, ReservationId, ShardId, UnixMillis};

use crate::clients::unit_price;

/// Returns a reservation of one unit, created at time 0 and held for five seconds.
pub(super) fn sample_reservation(number: u64, status: ReservationStatus) -> ReservationView {
    ReservationView {
        id: ReservationId::new(ShardId(0), 1, number),
        product: "thing0.a".parse().expect("valid product id"),
        more_lines: Default::default(),
        buyer: "ann".parse().expect("valid buyer id"),
        charges: Default::default(),
        tax: Default::default(),
        quantity: 1,
        price: unit_price(),
        metadata: Default::default(),
        reference: None,
        status,
        created_at: UnixMillis(0),
        expires_at: UnixMillis(5_000),
        order: None,
        pay_by: None,
        payment: None,
    }
}

pub(super) fn reservation_event(time: u64, view: ReservationView) -> Event {
    Event {
        sequence: 1,
        restore_id: engine::OmittedIfDefault(0),
        occurred_at: UnixMillis(time),
        payload: EventPayload::Reservation(Box::new(view)),
    }
}
