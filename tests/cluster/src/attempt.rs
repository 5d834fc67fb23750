//! One buyer's flow: reserve a unit, then randomly cancel, pay for or keep the hold.

use crate::api::{self, Api, ReserveAttempt};
use crate::client::{ApiResponse, RetryResult};
use crate::load::LoadProfile;
use crate::record::{AttemptOutcome, AttemptRecord, HoldState};
use crate::rng::TestRng;

/// Runs one buyer's flow and returns its record.
pub async fn run(
    api: &Api,
    attempt: ReserveAttempt,
    profile: LoadProfile,
    rng: &mut TestRng,
) -> AttemptRecord {
    let result = api.send_with_retry(rng.pick(&api.client.members()), &attempt.request()).await;
    let outcome = outcome(&result);
    let mut record = AttemptRecord {
        product: attempt.product,
        buyer: attempt.buyer,
        key: attempt.key,
        started_at: result.started_at,
        finished_at: result.finished_at,
        sends: result.sends,
        is_ambiguous: result.is_ambiguous,
        outcome,
        hold_state: HoldState::Held,
    };
    let roll = rng.below(100);
    if let Some(reservation) = record.reservation().map(str::to_owned) {
        record.hold_state = if roll < profile.cancel_percent {
            cancel(api, &reservation, &record.buyer, rng).await
        } else if roll < profile.cancel_percent + profile.pay_percent {
            pay(api, &reservation, &record.buyer, rng).await
        } else {
            HoldState::Held
        };
    }
    record
}

/// Classifies the result of a reservation request.
pub(crate) fn outcome(result: &RetryResult) -> AttemptOutcome {
    match &result.response {
        Some(response) if response.is_success() => AttemptOutcome::Granted {
            reservation: response.text("id").to_owned(),
            replayed: response.replayed,
        },
        Some(response) => AttemptOutcome::Refused(refusal_code(response)),
        None => AttemptOutcome::Unknown,
    }
}

fn refusal_code(response: &ApiResponse) -> String {
    match response.text("code") {
        "" => format!("status {}", response.status),
        code => code.to_owned(),
    }
}

async fn cancel(api: &Api, reservation: &str, buyer: &str, rng: &mut TestRng) -> HoldState {
    let result = api.send_with_retry(rng.pick(&api.client.members()), &api::cancel(reservation, buyer)).await;
    let Some(response) = result.response else { return HoldState::Unknown };
    assert_eq!(
        (response.status, response.text("status")),
        (200, "cancelled"),
        "cannot cancel hold: {response:?} after {:?}",
        result.failures
    );
    HoldState::Cancelled
}

async fn pay(api: &Api, reservation: &str, buyer: &str, rng: &mut TestRng) -> HoldState {
    let result =
        api.send_with_retry(rng.pick(&api.client.members()), &api::confirm(reservation, buyer)).await;
    let Some(response) = result.response else { return HoldState::Unknown };
    assert_eq!(
        (response.status, response.text("status")),
        (200, "paid"),
        "cannot pay for hold: {response:?} after {:?}",
        result.failures
    );
    HoldState::Paid { order: response.text("order_id").to_owned() }
}
