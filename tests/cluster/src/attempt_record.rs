//! Client-side history: each buyer's reservation request, its outcome, and what happened to the hold.

use std::time::Instant;

use crate::api::ReserveAttempt;
use crate::client::RetryResult;

/// A buyer's reservation request ("attempt"), with its retries and the last known state of its hold.
#[derive(Clone, Debug)]
pub struct AttemptRecord {
    pub product: String,
    pub buyer: String,
    pub key: String,
    /// Start of the first request. `finished_at` is when the definite response arrived or retrying stopped.
    pub started_at: Instant,
    pub finished_at: Instant,
    pub send_count: u32,
    /// Whether any send had an unknown outcome.
    pub is_ambiguous: bool,
    pub outcome: AttemptOutcome,
    pub hold_state: HoldState,
    /// Units that the buyer holds or has bought: one, unless the hold was edited or units were returned.
    pub units: u64,
}

/// Outcome of a reservation request as seen by the buyer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttemptOutcome {
    /// Units were reserved.
    Granted { reservation: String },
    /// A definite refusal, with its error code.
    Refused(String),
    /// No definite response arrived before the deadline.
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
    /// Paid, but the units were restocked after a failed capture or a refund.
    Reversed {
        order: String,
    },
    /// The buyer abandoned a payment in progress.
    Paying,
    /// Expired before it was paid.
    Expired,
    /// A cancellation or payment was requested, with no definite result.
    Unknown,
}

impl AttemptRecord {
    /// Records the result of a reservation request.
    pub(crate) fn new(attempt: ReserveAttempt, result: &RetryResult) -> AttemptRecord {
        let outcome = match &result.response {
            Some(response) if response.is_success() => {
                AttemptOutcome::Granted { reservation: response.str_field("id").to_owned() }
            }
            Some(response) => AttemptOutcome::Refused(match response.str_field("code") {
                "" => format!("status {}", response.status),
                code => code.to_owned(),
            }),
            None => AttemptOutcome::Unknown,
        };
        let ReserveAttempt { product, buyer, key } = attempt;
        let RetryResult { started_at, finished_at, send_count, is_ambiguous, .. } = *result;
        let hold_state = HoldState::Held;
        AttemptRecord {
            product,
            buyer,
            key,
            started_at,
            finished_at,
            send_count,
            is_ambiguous,
            outcome,
            hold_state,
            units: 1,
        }
    }

    pub fn reservation(&self) -> Option<&str> {
        match &self.outcome {
            AttemptOutcome::Granted { reservation } => Some(reservation),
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

    /// Returns the status that the reservation must have while its hold lasts, if known.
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

pub fn count_granted(records: &[AttemptRecord]) -> u64 {
    records.iter().filter_map(AttemptRecord::reservation).count() as u64
}

/// Returns the number of requests that had a send with an unknown outcome.
pub fn count_ambiguous(records: &[AttemptRecord]) -> usize {
    records.iter().filter(|record| record.is_ambiguous).count()
}

/// Builds a record for unit tests of the invariants.
#[cfg(test)]
pub(crate) fn test_record(buyer: &str, outcome: AttemptOutcome, hold_state: HoldState) -> AttemptRecord {
    let now = Instant::now();
    AttemptRecord {
        product: "shoe".to_owned(),
        buyer: buyer.to_owned(),
        key: format!("key-{buyer}"),
        started_at: now,
        finished_at: now,
        send_count: 1,
        is_ambiguous: false,
        outcome,
        hold_state,
        units: 1,
    }
}

/// Builds a granted outcome for unit tests of the invariants.
#[cfg(test)]
pub(crate) fn granted_outcome(reservation: &str) -> AttemptOutcome {
    AttemptOutcome::Granted { reservation: reservation.to_owned() }
}
