//! Apparent differences, which may only reflect a payment in progress.

use engine::OrderId;

use super::books::Standing;
use super::sale::{Sale, Taken};
use crate::client::Intent;

/// An apparent difference that must be verified against current state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    /// The intent does not match its order, which was read earlier.
    Differs(Box<Sale>),
    /// The intent keeps or holds funds but matches no listed order.
    Stray(Stray),
}

/// An intent with funds that no listed sale accounts for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stray {
    /// Reservation that the intent was created for.
    pub(super) reservation: String,
    /// Payment attempt, from the intent's metadata.
    attempt: Option<u8>,
    /// The intent's order, if that was cancelled.
    pub(super) order: Option<OrderId>,
}

impl Stray {
    pub(super) fn about(intent: &Intent, reservation: String) -> Stray {
        let attempt = intent.metadata("try").and_then(|attempt| attempt.parse().ok());
        Stray { reservation, attempt, order: None }
    }

    /// Returns `None` if `progress` explains the intent: its payment is being made or reversed, or it belongs
    /// to a valid order. While an attempt is in progress, earlier attempts may still be being reversed.
    pub(super) fn remains(self, intent: &Intent, standing: &Standing) -> Option<Stray> {
        match standing {
            Standing::UnderWay { attempt } => self.attempt.is_some_and(|own| own > *attempt).then_some(self),
            Standing::Sold(sale) if *sale.intent == *intent.id => {
                let Sale { order, taken, .. } = sale;
                (*taken == Taken::Failed).then_some(Stray { order: Some(*order), ..self })
            }
            Standing::Sold(_) | Standing::Over => Some(self),
        }
    }
}
