//! A simulated client's random edits of a held reservation. The merchant or the buyer changes the quantity.
//! The merchant can also change the expiry time and the extra charges, such as shipping.

use engine::view::ReservationView;
use engine::{
    AmountLimits, Command, DurationMillis, EditReservation, ExtraChargeKind, ExtraChargeLine,
    ScopedIdempotencyKey,
};

use super::catalog::HOLD_SECONDS_RANGE;
use super::client::{SimClient, into_reservation};
use crate::rng::SimRng;

const PAYMENT_AMOUNT_LIMITS: AmountLimits = AmountLimits { min: 50, max: 99_999_999, step: 1 };

/// Edits `hold` once or twice. Returns its last known state.
pub(super) async fn edit_hold(client: &SimClient, hold: &ReservationView) -> ReservationView {
    let (shard, mut latest, mut first_request) = (hold.id.shard(), hold.clone(), None);
    for _ in 0..client.rng.in_range(1..=2) {
        client.sleep_random_ms(0, 600).await;
        let command = Command::EditReservation(Box::new(random_edit(&client.rng, hold)));
        let scoped_key = ScopedIdempotencyKey {
            principal: hold.buyer.to_string(),
            route: format!("PATCH /v1/reservations/{}", hold.id),
            key: format!("edit-{}", client.rng.next_u64()),
        };
        let result = client.submit(shard, command.clone(), Some(scoped_key.clone())).await;
        let Some(edited) = result.and_then(into_reservation) else { continue };
        latest = *edited;
        // After the second edit, retry the first. The retry must return the first edit's original response
        // and must not undo the second edit.
        if let Some((command, scoped_key)) = first_request.replace((command, scoped_key)) {
            client.submit(shard, command, Some(scoped_key)).await;
        }
    }
    latest
}

fn random_edit(rng: &SimRng, hold: &ReservationView) -> EditReservation {
    let is_from_buyer = rng.percent_chance(25);
    let sets_merchant_field = || !is_from_buyer && rng.percent_chance(50);
    let duration = || DurationMillis(rng.in_range(500..=HOLD_SECONDS_RANGE.end() * 1_000));
    EditReservation {
        reservation: hold.id,
        buyer: is_from_buyer.then(|| hold.buyer.clone()),
        is_from_buyer,
        is_contact_details: false,
        quantity: rng.percent_chance(70).then(|| *rng.choose(&[1, 2, 3, 4])),
        metadata: None,
        expires_at: sets_merchant_field().then(|| hold.created_at.after(duration())),
        charges: sets_merchant_field().then(|| rng.percent_chance(80).then(|| random_charges(rng))),
        provider_limits: Some(PAYMENT_AMOUNT_LIMITS),
        included_tax: Default::default(),
        extension: Default::default(),
    }
}

/// Returns random extra charges. The discount can push the total below the payment provider's minimum, or
/// even below zero.
fn random_charges(rng: &SimRng) -> Vec<ExtraChargeLine> {
    let lines =
        [(ExtraChargeKind::Shipping, 495), (ExtraChargeKind::Tax, 19), (ExtraChargeKind::Discount, -160)];
    lines
        .into_iter()
        .filter(|_| rng.percent_chance(50))
        .map(|(kind, amount)| ExtraChargeLine { kind, amount })
        .collect()
}
