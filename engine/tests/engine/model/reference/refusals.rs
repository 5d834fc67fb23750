//! Selects the refusal that the reference model expects when a command is refused for several reasons.

use engine::Refusal;

/// All refusals that apply to a command.
#[derive(Default)]
pub(crate) struct Refusals(Vec<Refusal>);

impl Refusals {
    pub(crate) fn add(&mut self, refusal: Refusal) {
        self.0.push(refusal);
    }

    pub(crate) fn add_if(&mut self, applies: bool, refusal: Refusal) {
        if applies {
            self.add(refusal);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the refusal whose error code is listed first in `docs/reference/api.md`. Ties go to the one added first.
    pub(crate) fn highest_precedence(self) -> Option<Refusal> {
        self.0.into_iter().min_by_key(precedence_rank)
    }
}

fn precedence_rank(refusal: &Refusal) -> usize {
    match refusal {
        Refusal::NotReady => 0,
        Refusal::TooLate => 1,
        Refusal::TooManyKeys => 2,
        Refusal::Invalid(_) => 3,
        Refusal::NotFound => 4,
        Refusal::EditForbidden | Refusal::WrongLane { .. } => 5,
        Refusal::KeyReused => 6,
        Refusal::RevisionMismatch { .. } | Refusal::SoldMismatch { .. } | Refusal::AmountMismatch { .. } => 7,
        Refusal::NotAdmitted(_) | Refusal::Code(_) => 8,
        Refusal::SaleNotStarted { .. } => 9,
        Refusal::SalePaused => 10,
        Refusal::SaleEnded => 11,
        Refusal::LimitReached { .. } => 12,
        Refusal::SoldOut { .. } | Refusal::ListFull { .. } => 13,
        Refusal::Conflict(_) => 14,
        Refusal::StockCommitted { .. } => 15,
        Refusal::ReservationExpired => 16,
        Refusal::Line(line) => precedence_rank(&line.refusal),
    }
}
