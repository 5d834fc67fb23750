//! Selects the refusal with the highest documented precedence.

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

    /// Returns the first refusal in the order of the codes in `docs/api.md`. Ties go to the one added first.
    pub(crate) fn first(self) -> Option<Refusal> {
        self.0.into_iter().min_by_key(rank)
    }
}

fn rank(refusal: &Refusal) -> usize {
    match refusal {
        Refusal::NotReady => 0,
        Refusal::TooLate => 1,
        Refusal::TooManyKeys => 2,
        Refusal::Invalid(_) => 3,
        Refusal::NotFound => 4,
        Refusal::KeyReused => 5,
        Refusal::RevisionMismatch { .. } | Refusal::SoldMismatch { .. } => 6,
        Refusal::SaleNotStarted { .. } => 7,
        Refusal::SalePaused => 8,
        Refusal::SaleEnded => 9,
        Refusal::LimitReached { .. } => 10,
        Refusal::SoldOut { .. } => 11,
        Refusal::Conflict(_) => 12,
        Refusal::StockCommitted { .. } => 13,
        Refusal::ReservationExpired => 14,
    }
}
