//! Identifies writes, so that acknowledgements can be matched with log entries.

use engine::{AdjustmentId, Answer, Command, Done, RefundId, ReservationId};

use super::attempt::wanted;

/// The kind and id of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mark {
    Reserved(ReservationId),
    Cancelled(ReservationId),
    Confirmed(ReservationId),
    /// The start of a numbered payment attempt at the provider.
    Paying(ReservationId, u8),
    Refunded(RefundId),
    Adjusted(AdjustmentId),
}

impl Mark {
    /// Returns the write that a successfully applied command made.
    pub(super) fn left(command: &Command, done: &Done) -> Option<Mark> {
        if let Some(reserve) = wanted(command) {
            return Some(Mark::Reserved(reserve.reservation));
        }
        match done {
            Done::Cancelled(id) => Some(Mark::Cancelled(*id)),
            Done::Confirmed(id) => Some(Mark::Confirmed(*id)),
            Done::PaymentBegun { reservation, attempt } => Some(Mark::Paying(*reservation, *attempt)),
            Done::Refunded(id) | Done::RefundBegun(id) => Some(Mark::Refunded(*id)),
            Done::Adjusted(adjustment) => Some(Mark::Adjusted(adjustment.id)),
            _ => None,
        }
    }

    /// Returns the write that a response acknowledges.
    pub(super) fn told(command: &Command, answer: &Answer) -> Option<Mark> {
        match (command, answer) {
            (Command::Reserve(_) | Command::Purchase(_), Answer::Reservation(view)) => {
                Some(Mark::Reserved(view.id))
            }
            (Command::Cancel(_), Answer::Reservation(view)) => Some(Mark::Cancelled(view.id)),
            (Command::Confirm(_), Answer::Reservation(view)) => Some(Mark::Confirmed(view.id)),
            (Command::Pay(_), Answer::Reservation(view)) => {
                let attempt = view.payment.as_ref().map_or(0, |payment| payment.attempt);
                Some(Mark::Paying(view.id, attempt))
            }
            (Command::Refund(_), Answer::Refund(view)) => Some(Mark::Refunded(view.id)),
            (Command::AdjustStock(_) | Command::ChangeStock(_), Answer::Adjustment(adjustment)) => {
                Some(Mark::Adjusted(adjustment.id))
            }
            _ => None,
        }
    }
}
