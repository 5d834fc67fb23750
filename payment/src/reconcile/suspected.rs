//! Apparent differences, which may only reflect a payment in progress.

use engine::OrderId;

use super::order_source::{CaptureState, ReservationProgress, SaleRecord};
use crate::client::Intent;

/// An apparent difference that must be verified against current state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SuspectedDifference {
    /// The intent does not match its order, which was read earlier.
    Sale(Box<SaleRecord>),
    /// The intent keeps or holds funds but matches no listed order.
    Orphan(OrphanIntent),
}

/// An intent with funds that no listed sale accounts for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OrphanIntent {
    /// Reservation that the intent was created for.
    pub(super) reservation: String,
    /// Payment attempt, from the intent's metadata.
    attempt: Option<u8>,
    /// The intent's order, if that was cancelled.
    pub(super) order: Option<OrderId>,
}

impl OrphanIntent {
    pub(super) fn new(intent: &Intent, reservation: String) -> OrphanIntent {
        let attempt = intent.metadata("try").and_then(|attempt| attempt.parse().ok());
        OrphanIntent { reservation, attempt, order: None }
    }

    /// Returns `None` if `progress` explains the intent: its payment is being made or reversed, or it belongs
    /// to a valid order. While an attempt is in progress, earlier attempts may still be being reversed.
    pub(super) fn unexplained_by(
        self,
        intent: &Intent,
        progress: &ReservationProgress,
    ) -> Option<OrphanIntent> {
        match progress {
            ReservationProgress::InProgress { attempt } => {
                self.attempt.is_some_and(|intent_attempt| intent_attempt > *attempt).then_some(self)
            }
            ReservationProgress::Sold(sale) if *sale.intent == *intent.id => {
                let SaleRecord { order, capture, .. } = sale;
                (*capture == CaptureState::Failed).then_some(OrphanIntent { order: Some(*order), ..self })
            }
            ReservationProgress::Sold(_) | ReservationProgress::Closed => Some(self),
        }
    }
}
