//! Generates test customers from a seed: the product that each buys, their cards and their checkout flow.

use cluster::{Customer, TestCard, TestRng};

/// The sequences of cards that customers try, each with the percentage of customers that use it. Cardholders
/// pass any 3-D Secure challenge, except with `AUTH_FAILS`.
const WEIGHTED_CARD_SEQUENCES: [(u64, &[TestCard]); 8] = [
    (44, &[GOOD_CARD]),
    (12, &[TestCard::INSUFFICIENT_FUNDS, GOOD_CARD]),
    (14, &[TestCard::AUTH_SUCCEEDS]),
    (8, &[TestCard::AUTH_FAILS, GOOD_CARD]),
    (5, &[TestCard::DECLINED_AFTER_AUTH, TestCard::INSUFFICIENT_FUNDS, GOOD_CARD]),
    (5, &[TestCard::INSUFFICIENT_FUNDS, TestCard::INSUFFICIENT_FUNDS, TestCard::INSUFFICIENT_FUNDS]),
    (6, &[TestCard::REFUND_FAILS.passing_challenge()]),
    (6, &[TestCard::REFUND_PENDS.passing_challenge()]),
];
const GOOD_CARD: TestCard = TestCard::GOOD.passing_challenge();
/// Card sequences for the product whose holds expire quickly. Each sequence triggers a 3-D Secure challenge,
/// which the cardholder answers after the hold's expiry time.
const LATE_AUTH_CARD_SEQUENCES: [&[TestCard]; 3] = [
    &[TestCard::AUTH_SUCCEEDS.responding_late()],
    &[TestCard::AUTH_FAILS.responding_late()],
    &[
        TestCard::INSUFFICIENT_FUNDS,
        TestCard::AUTH_SUCCEEDS.responding_late(),
        TestCard::AUTH_SUCCEEDS.responding_late(),
    ],
];

const SHORT_HOLD_PERCENT: u64 = 20;
const ABANDONED_CHALLENGE_PERCENT: u64 = 5;

/// Ids of the two products on sale.
#[derive(Clone, Debug)]
pub(crate) struct ProductIds {
    /// Product whose holds outlast the test.
    pub(crate) long_hold: String,
    /// Product whose holds reach their expiry time during payment.
    pub(crate) short_hold: String,
}

/// Generates customer `number`. With `allow_abandon`, some customers never answer their 3-D Secure challenge.
pub(crate) fn generate_customer(
    seed: u64,
    number: usize,
    products: &ProductIds,
    allow_abandon: bool,
) -> Customer {
    let mut rng = TestRng::new(seed, (1 << 32) + number as u64);
    let has_short_hold = rng.next_below(100) < SHORT_HOLD_PERCENT;
    let abandons_challenge = allow_abandon && rng.next_below(100) < ABANDONED_CHALLENGE_PERCENT;
    let cards = match (abandons_challenge, has_short_hold) {
        (true, _) => &[TestCard::AUTH_ABANDONED],
        (_, true) => rng.pick(&LATE_AUTH_CARD_SEQUENCES),
        (_, false) => card_sequence_at_percentile(rng.next_below(100)),
    };
    let customer =
        Customer::new(if has_short_hold { &products.short_hold } else { &products.long_hold }, number, cards);
    // Reserving and paying in a single request is the only way to guarantee that the payment starts before a
    // short hold expires.
    if has_short_hold || rng.next_below(2) == 0 { customer.paying_when_reserving() } else { customer }
}

fn card_sequence_at_percentile(mut percentile: u64) -> &'static [TestCard] {
    for (share, cards) in WEIGHTED_CARD_SEQUENCES {
        match percentile.checked_sub(share) {
            Some(rest) => percentile = rest,
            None => return cards,
        }
    }
    unreachable!("the shares add up to a hundred")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn customers_are_deterministic_and_varied() {
        assert_eq!(WEIGHTED_CARD_SEQUENCES.iter().map(|(share, _)| share).sum::<u64>(), 100);
        let products = ProductIds { long_hold: "long".to_owned(), short_hold: "short".to_owned() };
        let customers = |seed: u64| {
            (0..150).map(|number| generate_customer(seed, number, &products, true)).collect::<Vec<_>>()
        };
        assert_eq!(format!("{:?}", customers(7)), format!("{:?}", customers(7)));
        for seed in 0..20 {
            let (short, long): (Vec<_>, Vec<_>) =
                customers(seed).into_iter().partition(|customer| customer.product == "short");
            assert!(short.len() >= 10 && long.len() >= 100, "{} and {}", short.len(), long.len());
            assert!(long.iter().chain(&short).any(|customer| customer.cards == [TestCard::AUTH_ABANDONED]));
        }
    }
}
