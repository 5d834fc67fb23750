//! Client-side history: each buyer's attempt, its outcome, and what happened to the hold.

use std::time::Instant;

/// A buyer's attempt, from the first request to the last response about it.
#[derive(Clone, Debug)]
pub struct Deal {
    pub product: String,
    pub buyer: String,
    pub key: String,
    /// Start of the first request. `finished_at` is when the definite response arrived or retrying stopped.
    pub began: Instant,
    pub ended: Instant,
    pub sends: u32,
    /// Whether any send had an unknown outcome.
    pub unsure: bool,
    pub outcome: Outcome,
    pub fate: Fate,
}

/// Outcome of an attempt as seen by the buyer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Units were reserved.
    Granted { reservation: String, replayed: bool },
    /// A definite refusal, with its error code.
    Refused(String),
    /// No definite response arrived before the deadline.
    Unknown,
}

/// Last acknowledged state of a granted hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Still held.
    Kept,
    Cancelled,
    Paid {
        order: String,
    },
    /// Paid, but the units were restocked after a failed capture or a refund.
    Undone {
        order: String,
    },
    /// The buyer abandoned a payment in progress.
    Paying,
    /// Expired before it was paid.
    Expired,
    /// A cancellation or payment was requested, with no definite result.
    Unknown,
}

impl Deal {
    /// Returns the reservation id, if the attempt was granted.
    pub fn reservation(&self) -> Option<&str> {
        match &self.outcome {
            Outcome::Granted { reservation, .. } => Some(reservation),
            _ => None,
        }
    }

    /// Returns the order id, if the hold was paid.
    pub fn order(&self) -> Option<&str> {
        match &self.fate {
            Fate::Paid { order } | Fate::Undone { order } => Some(order),
            _ => None,
        }
    }

    /// Returns the status that the reservation must have while its hold lasts, if known.
    pub fn status(&self) -> Option<&'static str> {
        match self.fate {
            Fate::Kept => Some("held"),
            Fate::Cancelled => Some("cancelled"),
            Fate::Paid { .. } | Fate::Undone { .. } => Some("paid"),
            Fate::Expired => Some("expired"),
            Fate::Paying => Some("paying"),
            Fate::Unknown => None,
        }
    }
}

/// Builds a record for unit tests of the invariants.
#[cfg(test)]
pub(crate) fn told(buyer: &str, outcome: Outcome, fate: Fate) -> Deal {
    let now = Instant::now();
    Deal {
        product: "shoe".to_owned(),
        buyer: buyer.to_owned(),
        key: format!("key-{buyer}"),
        began: now,
        ended: now,
        sends: 1,
        unsure: false,
        outcome,
        fate,
    }
}

/// Builds a granted outcome for unit tests of the invariants.
#[cfg(test)]
pub(crate) fn granted(reservation: &str) -> Outcome {
    Outcome::Granted { reservation: reservation.to_owned(), replayed: false }
}
