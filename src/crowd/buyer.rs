//! Simulated buyers and what they do with a hold.

use std::time::{Duration, Instant};

use super::random::Random;
use super::sale::{Manners, Sale};
use super::wallet::{Card, Wallet, wallet};

/// One visit of a buyer, which makes one reservation attempt.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Visit {
    /// The buyer's number.
    pub(super) buyer: u64,
    /// The number of earlier visits by this buyer.
    pub(super) returns: u64,
    /// The scheduled send time. If set, latency is measured from here instead of from the first send.
    pub(super) due: Option<Instant>,
}

/// The maximum number of times that a buyer returns.
const RETURNS_MAX: u64 = 8;
/// The percentage of `BuyerBehavior::Pay` buyers whose first card is declined.
const DECLINED_PERCENT: u64 = 5;

/// A buyer's action on a granted hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// Lets the hold expire.
    Abandons,
    /// Cancels the hold after a delay.
    GivesBack { thinks: Duration },
    /// Keeps the hold until all buyers have arrived, then cancels it.
    Returns,
    /// Pays after `think_time`, and spends `auth_time` on the card authentication page if redirected there.
    Buys { thinks: Duration, dwells: Duration, wallet: Wallet },
}

impl Visit {
    /// Creates a buyer's first visit.
    pub(crate) fn first(buyer: u64) -> Visit {
        Visit { buyer, returns: 0, due: None }
    }

    /// Creates a visit that is scheduled for `scheduled_at`.
    pub(crate) fn due(buyer: u64, returns: u64, due: Instant) -> Visit {
        Visit { buyer, returns, due: Some(due) }
    }

    /// Returns the buyer's next visit, or `None` after `RETURNS_MAX` returns.
    pub(super) fn again(self) -> Option<Visit> {
        (self.returns < RETURNS_MAX).then_some(Visit { returns: self.returns + 1, ..self })
    }

    /// Chooses the buyer's action on a hold, deterministically from `seed`.
    pub(super) fn fate(self, manners: Manners, seed: u64) -> Fate {
        let mut random = Random::new(seed, self.buyer);
        let thinks = Duration::from_millis(random.below(60));
        let dwells = Duration::from_millis(40 + random.below(260));
        let chance = random.below(100);
        match manners {
            Manners::Trying => Fate::Returns,
            Manners::Paying => {
                let first = if chance < DECLINED_PERCENT { Card::Declined } else { Card::Good };
                Fate::Buys { thinks, dwells, wallet: [first, Card::Good, Card::Good] }
            }
            // A returning buyer always pays.
            Manners::Human => match chance {
                0..15 if self.returns == 0 => Fate::Abandons,
                15..25 if self.returns == 0 => Fate::GivesBack { thinks },
                _ => Fate::Buys { thinks, dwells, wallet: wallet(&mut random) },
            },
        }
    }

    /// Returns the buyer's id.
    pub(super) fn id(self, sale: &Sale) -> String {
        format!("{}-{}", sale.guests, self.buyer)
    }

    /// Returns the idempotency key of this visit's attempt.
    pub(super) fn key(self) -> String {
        format!("visit-{}-{}", self.buyer, self.returns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_repeats_what_buyers_do() {
        let fate = |buyer, seed| Visit::first(buyer).fate(Manners::Human, seed);
        let fates = |seed| (0..1_000).map(|buyer| fate(buyer, seed)).collect::<Vec<_>>();
        assert_eq!(fates(7), fates(7));
        assert_ne!(fates(7), fates(8));
        let abandoned = fates(7).into_iter().filter(|fate| *fate == Fate::Abandons).count();
        assert!((100..200).contains(&abandoned), "{abandoned}");
    }

    #[test]
    fn who_came_back_pays_and_comes_a_bounded_number_of_times() {
        let mut visit = Visit::first(3);
        let mut visits = 1;
        while let Some(next) = visit.again() {
            assert!(matches!(next.fate(Manners::Human, 7), Fate::Buys { .. }));
            (visit, visits) = (next, visits + 1);
        }
        assert_eq!(visits, 9);
    }

    #[test]
    fn who_comes_to_pay_has_a_card_that_does_in_the_end() {
        let wallets = (0..1_000).map(|buyer| match Visit::first(buyer).fate(Manners::Paying, 7) {
            Fate::Buys { wallet, .. } => wallet,
            fate => panic!("{fate:?}"),
        });
        let declined = wallets.inspect(|wallet| assert_eq!(wallet[1], Card::Good));
        let declined = declined.filter(|wallet| wallet[0] == Card::Declined).count();
        assert!((20..80).contains(&declined), "{declined}");
    }
}
