//! Simulated buyers: what they do with a hold, and the test cards that they pay with.

use std::time::{Duration, Instant};

use super::workload::{BuyerBehavior, Workload};

/// One reservation request of a simulated buyer. A buyer may return and make further attempts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BuyerAttempt {
    pub(super) buyer_number: u64,
    pub(super) earlier_attempt_count: u64,
    /// The scheduled send time. If it is set, latency is measured from it instead of from the first send.
    pub(super) scheduled_at: Option<Instant>,
    /// If false, the buyer tries to pay and every card is declined.
    pub(super) has_valid_card: bool,
    /// Whether the buyer cancels a hold, and never returns.
    pub(super) is_passing_by: bool,
}

/// The maximum number of attempts after a buyer's first attempt.
const REPEAT_ATTEMPTS_MAX: u64 = 8;
/// The percentage of `BuyerBehavior::Pay` buyers whose first card is declined.
const DECLINED_PERCENT: u64 = 5;

/// A buyer's action on a granted hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HoldAction {
    /// Lets the hold expire.
    Abandon,
    /// Cancels the hold after a delay.
    Cancel { think_time: Duration },
    /// Keeps the hold until all buyers have arrived, then cancels it.
    CancelAtEnd,
    /// Pays after `think_time`, and spends `auth_time` on the card authentication page if redirected there.
    Pay { think_time: Duration, auth_time: Duration, cards: CardSequence },
}

impl BuyerAttempt {
    pub(crate) fn first(buyer_number: u64) -> BuyerAttempt {
        BuyerAttempt {
            buyer_number,
            earlier_attempt_count: 0,
            scheduled_at: None,
            has_valid_card: true,
            is_passing_by: false,
        }
    }

    pub(crate) fn passing_by(buyer_number: u64) -> BuyerAttempt {
        BuyerAttempt { is_passing_by: true, ..BuyerAttempt::first(buyer_number) }
    }

    pub(crate) fn new_scheduled(
        buyer_number: u64,
        earlier_attempt_count: u64,
        scheduled_at: Instant,
    ) -> BuyerAttempt {
        BuyerAttempt {
            earlier_attempt_count,
            scheduled_at: Some(scheduled_at),
            ..BuyerAttempt::first(buyer_number)
        }
    }

    /// Returns the buyer's next attempt, or `None` after `REPEAT_ATTEMPTS_MAX` repeat attempts.
    pub(super) fn next_attempt(self) -> Option<BuyerAttempt> {
        (self.earlier_attempt_count < REPEAT_ATTEMPTS_MAX && !self.is_passing_by).then_some(BuyerAttempt {
            earlier_attempt_count: self.earlier_attempt_count + 1,
            scheduled_at: None,
            ..self
        })
    }

    /// Chooses the buyer's action on a hold, deterministically from `seed`.
    pub(super) fn choose_hold_action(
        self,
        behavior: BuyerBehavior,
        seed: u64,
        think_time_max: Duration,
    ) -> HoldAction {
        let mut random = SeededRng::new(seed, self.buyer_number);
        let think_time = think_time_max * u32::try_from(random.next_below(100)).unwrap_or(0) / 100;
        let auth_time = Duration::from_millis(40 + random.next_below(260));
        let roll = random.next_below(100);

        match behavior {
            _ if self.is_passing_by => HoldAction::Cancel { think_time },
            _ if !self.has_valid_card => {
                HoldAction::Pay { think_time, auth_time, cards: [TestCard::Declined; 3] }
            }
            BuyerBehavior::HoldOnly => HoldAction::CancelAtEnd,
            BuyerBehavior::Pay => {
                let first_card = if roll < DECLINED_PERCENT { TestCard::Declined } else { TestCard::Good };
                HoldAction::Pay { think_time, auth_time, cards: [first_card, TestCard::Good, TestCard::Good] }
            }
            // A buyer may abandon or cancel a hold only on the first attempt, and pays on later ones.
            BuyerBehavior::Realistic => match roll {
                0..15 if self.earlier_attempt_count == 0 => HoldAction::Abandon,
                15..25 if self.earlier_attempt_count == 0 => HoldAction::Cancel { think_time },
                _ => HoldAction::Pay { think_time, auth_time, cards: random_card_sequence(&mut random) },
            },
        }
    }

    pub(super) fn buyer_id(self, workload: &Workload) -> String {
        format!("{}-{}", workload.buyer_prefix, self.buyer_number)
    }

    pub(super) fn idempotency_key(self) -> String {
        format!("visit-{}-{}", self.buyer_number, self.earlier_attempt_count)
    }
}

/// A test card, and the buyer's response if it requires authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TestCard {
    /// The payment succeeds.
    Good,
    Declined,
    /// The card requires authentication, which the buyer passes.
    AuthSucceeds,
    /// The card requires authentication, which the buyer fails.
    AuthFails,
}

/// The cards that a buyer tries, in order: one for each payment attempt that a reservation allows.
pub(super) type CardSequence = [TestCard; 3];

/// Returns a random sequence of cards. The last card always succeeds.
fn random_card_sequence(random: &mut SeededRng) -> CardSequence {
    use TestCard::{AuthFails, AuthSucceeds, Declined, Good};
    match random.next_below(100) {
        0..70 => [Good; 3],
        70..80 => [Declined, Good, Good],
        80..85 => [Declined, Declined, Good],
        85..95 => [AuthSucceeds, Good, Good],
        _ => [AuthFails, AuthSucceeds, Good],
    }
}

impl TestCard {
    /// Returns the id of Stripe's test payment method for this card.
    pub(super) fn payment_method(self) -> &'static str {
        match self {
            TestCard::Good => "pm_card_visa",
            TestCard::Declined => "pm_card_visa_chargeDeclinedInsufficientFunds",
            TestCard::AuthSucceeds | TestCard::AuthFails => "pm_card_authenticationRequired",
        }
    }

    /// Returns the form body that the buyer submits on the authentication page.
    pub(super) fn auth_form(self) -> &'static str {
        if self == TestCard::AuthFails { "outcome=fail" } else { "outcome=succeed" }
    }
}

/// A stream of seeded pseudorandom numbers (SplitMix64).
struct SeededRng(u64);

impl SeededRng {
    /// Creates a generator. With the same `seed`, each `stream` number gives a different sequence.
    fn new(seed: u64, stream: u64) -> SeededRng {
        let mut random = SeededRng(seed ^ stream.wrapping_mul(0xd6e8_feb8_6659_fd93));
        random.next();
        random
    }

    /// Returns a number in `0..bound`.
    fn next_below(&mut self, bound: u64) -> u64 {
        self.next() % bound.max(1)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loadgen::DEFAULT_THINK_TIME_MAX;

    #[test]
    fn same_seed_gives_same_actions() {
        let action = |buyer, seed| {
            BuyerAttempt::first(buyer).choose_hold_action(
                BuyerBehavior::Realistic,
                seed,
                DEFAULT_THINK_TIME_MAX,
            )
        };
        let actions = |seed| (0..1_000).map(|buyer| action(buyer, seed)).collect::<Vec<_>>();
        assert_eq!(actions(7), actions(7));
        assert_ne!(actions(7), actions(8));
        let abandoned_count = actions(7).into_iter().filter(|action| *action == HoldAction::Abandon).count();
        assert!((100..200).contains(&abandoned_count), "{abandoned_count}");
    }

    #[test]
    fn returning_buyer_pays_and_repeat_attempts_are_bounded() {
        let mut attempt = BuyerAttempt::first(3);
        let mut attempt_count = 1;
        while let Some(next) = attempt.next_attempt() {
            assert!(matches!(
                next.choose_hold_action(BuyerBehavior::Realistic, 7, DEFAULT_THINK_TIME_MAX),
                HoldAction::Pay { .. }
            ));
            (attempt, attempt_count) = (next, attempt_count + 1);
        }
        assert_eq!(attempt_count, 9);
    }

    #[test]
    fn paying_buyer_has_valid_second_card() {
        let card_sequences = (0..1_000).map(|buyer| {
            match BuyerAttempt::first(buyer).choose_hold_action(BuyerBehavior::Pay, 7, DEFAULT_THINK_TIME_MAX)
            {
                HoldAction::Pay { cards, .. } => cards,
                action => panic!("{action:?}"),
            }
        });
        let checked_sequences = card_sequences.inspect(|cards| assert_eq!(cards[1], TestCard::Good));
        let declined_count = checked_sequences.filter(|cards| cards[0] == TestCard::Declined).count();
        assert!((20..80).contains(&declined_count), "{declined_count}");
    }
}
