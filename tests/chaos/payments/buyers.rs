//! Seeded generation of customers: their product, cards and checkout flow.

use cluster::{Card, Customer, TestRng};

/// Card sequences, each with the percentage of customers that use it. Cardholders pass any 3-D Secure
/// challenge, except with `AUTH_FAILS`.
const WALLETS: [(u64, &[Card]); 8] = [
    (44, &[GOOD]),
    (12, &[Card::INSUFFICIENT_FUNDS, GOOD]),
    (14, &[Card::AUTH_SUCCEEDS]),
    (8, &[Card::AUTH_FAILS, GOOD]),
    (5, &[Card::DECLINED_AFTER_AUTH, Card::INSUFFICIENT_FUNDS, GOOD]),
    (5, &[Card::INSUFFICIENT_FUNDS, Card::INSUFFICIENT_FUNDS, Card::INSUFFICIENT_FUNDS]),
    (6, &[Card::REFUND_FAILS.passing_auth()]),
    (6, &[Card::REFUND_PENDS.passing_auth()]),
];
const GOOD: Card = Card::GOOD.passing_auth();
/// Card sequences for the product with short holds (unpaid reservations). Each sequence triggers a 3-D Secure
/// challenge, which the cardholder answers after the hold's expiry time.
const LATE_WALLETS: [&[Card]; 3] = [
    &[Card::AUTH_SUCCEEDS.responding_late()],
    &[Card::AUTH_FAILS.responding_late()],
    &[Card::INSUFFICIENT_FUNDS, Card::AUTH_SUCCEEDS.responding_late(), Card::AUTH_SUCCEEDS.responding_late()],
];

const SHORT_HOLD_PERCENT: u64 = 20;
const ABANDON_PERCENT: u64 = 5;

/// Ids of the two products on sale.
#[derive(Clone, Debug)]
pub(crate) struct ProductIds {
    /// Product whose holds outlast the test.
    pub(crate) long_hold: String,
    /// Product whose holds reach their expiry time during payment.
    pub(crate) short_hold: String,
}

/// Generates customer `number`. With `allow_abandon`, some customers never respond to the challenge.
pub(crate) fn generate_customer(
    seed: u64,
    number: usize,
    products: &ProductIds,
    allow_abandon: bool,
) -> Customer {
    let mut rng = TestRng::new(seed, (1 << 32) + number as u64);
    let has_short_hold = rng.below(100) < SHORT_HOLD_PERCENT;
    let abandons = allow_abandon && rng.below(100) < ABANDON_PERCENT;
    let cards = match (abandons, has_short_hold) {
        (true, _) => &[Card::AUTH_ABANDONED],
        (_, true) => rng.pick(&LATE_WALLETS),
        (_, false) => wallet(rng.below(100)),
    };
    let customer =
        Customer::new(if has_short_hold { &products.short_hold } else { &products.long_hold }, number, cards);
    // Reserving and paying in a single request is the only way to guarantee that the payment starts before a
    // short hold expires.
    if has_short_hold || rng.below(2) == 0 { customer.single_request() } else { customer }
}

fn wallet(mut percent: u64) -> &'static [Card] {
    for (share, cards) in WALLETS {
        match percent.checked_sub(share) {
            Some(rest) => percent = rest,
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
        assert_eq!(WALLETS.iter().map(|(share, _)| share).sum::<u64>(), 100);
        let products = ProductIds { long_hold: "long".to_owned(), short_hold: "short".to_owned() };
        let customers = |seed: u64| {
            (0..150).map(|number| generate_customer(seed, number, &products, true)).collect::<Vec<_>>()
        };
        assert_eq!(format!("{:?}", customers(7)), format!("{:?}", customers(7)));
        for seed in 0..20 {
            let (short, long): (Vec<_>, Vec<_>) =
                customers(seed).into_iter().partition(|customer| customer.product == "short");
            assert!(short.len() >= 10 && long.len() >= 100, "{} and {}", short.len(), long.len());
            assert!(long.iter().chain(&short).any(|customer| customer.cards == [Card::AUTH_ABANDONED]));
        }
    }
}
