//! Records what test clients observed: each buyer's reservation request, its outcome, and what happened to
//! the resulting hold.

use std::time::Instant;

use crate::api::ReservationRequest;
use crate::client::RetryResult;

/// A buyer's reservation request ("attempt"), with its retries and the last known state of its hold.
#[derive(Clone, Debug)]
pub struct ReservationAttempt {
    pub product: String,
    pub buyer: String,
    pub idempotency_key: String,
    /// When the request was first sent.
    pub started_at: Instant,
    /// When retrying stopped, because a final response (any status but 503 or 504) arrived or time ran out.
    pub finished_at: Instant,
    pub send_count: u32,
    /// Whether any send ended without showing if the server had executed it.
    pub is_ambiguous: bool,
    pub outcome: ReservationOutcome,
    pub hold_state: HoldState,
    /// Units that the buyer holds or has bought: one, unless the hold was edited or units were returned.
    pub units: u64,
}

/// Outcome of a reservation request as seen by the buyer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReservationOutcome {
    /// Units were reserved.
    Granted { reservation: String },
    /// The server refused the request. The value is the error code.
    Refused(String),
    /// No final response arrived before the deadline.
    Unknown,
}

/// Last acknowledged state of a granted hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HoldState {
    Held,
    Cancelled,
    Paid {
        order: String,
    },
    /// The hold was paid, but the units went back on sale after a failed capture or a refund.
    Reversed {
        order: String,
    },
    /// The buyer started a payment and left before it finished.
    Paying,
    /// Expired before it was paid.
    Expired,
    /// A cancellation or payment was requested, but the client never learned the result.
    Unknown,
}

impl ReservationAttempt {
    /// Records the result of a reservation request.
    pub(crate) fn new(attempt: ReservationRequest, result: &RetryResult) -> ReservationAttempt {
        let outcome = match &result.response {
            Some(response) if response.is_success() => {
                ReservationOutcome::Granted { reservation: response.str_field("id").to_owned() }
            }
            Some(response) => ReservationOutcome::Refused(match response.str_field("code") {
                "" => format!("status {}", response.status),
                code => code.to_owned(),
            }),
            None => ReservationOutcome::Unknown,
        };
        let ReservationRequest { product, buyer, idempotency_key } = attempt;
        let RetryResult { started_at, finished_at, send_count, had_unknown_outcome, .. } = *result;
        let hold_state = HoldState::Held;
        ReservationAttempt {
            product,
            buyer,
            idempotency_key,
            started_at,
            finished_at,
            send_count,
            is_ambiguous: had_unknown_outcome,
            outcome,
            hold_state,
            units: 1,
        }
    }

    pub fn reservation(&self) -> Option<&str> {
        match &self.outcome {
            ReservationOutcome::Granted { reservation } => Some(reservation),
            _ => None,
        }
    }

    /// Returns the order id, if the hold was paid.
    pub fn order(&self) -> Option<&str> {
        match &self.hold_state {
            HoldState::Paid { order } | HoldState::Reversed { order } => Some(order),
            _ => None,
        }
    }

    /// Returns the status that the server must report for the reservation, or `None` if that is unknown. The
    /// result assumes that the hold has not run out since `hold_state` was recorded.
    pub fn expected_status(&self) -> Option<&'static str> {
        match self.hold_state {
            HoldState::Held => Some("held"),
            HoldState::Cancelled => Some("cancelled"),
            HoldState::Paid { .. } | HoldState::Reversed { .. } => Some("paid"),
            HoldState::Expired => Some("expired"),
            HoldState::Paying => Some("paying"),
            HoldState::Unknown => None,
        }
    }
}

pub fn count_granted(records: &[ReservationAttempt]) -> u64 {
    records.iter().filter_map(ReservationAttempt::reservation).count() as u64
}

/// Returns the number of requests that had a send with an unknown outcome.
pub fn count_unknown_outcomes(records: &[ReservationAttempt]) -> usize {
    records.iter().filter(|record| record.is_ambiguous).count()
}

/// Builds a record for the unit tests of this crate's invariant checks.
#[cfg(test)]
pub(crate) fn test_record(
    buyer: &str,
    outcome: ReservationOutcome,
    hold_state: HoldState,
) -> ReservationAttempt {
    let now = Instant::now();
    ReservationAttempt {
        product: "shoe".to_owned(),
        buyer: buyer.to_owned(),
        idempotency_key: format!("key-{buyer}"),
        started_at: now,
        finished_at: now,
        send_count: 1,
        is_ambiguous: false,
        outcome,
        hold_state,
        units: 1,
    }
}

#[cfg(test)]
pub(crate) fn granted_outcome(reservation: &str) -> ReservationOutcome {
    ReservationOutcome::Granted { reservation: reservation.to_owned() }
}
