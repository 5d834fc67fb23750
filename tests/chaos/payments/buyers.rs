//! Seeded generation of customers: their product, cards and checkout flow.

use cluster::{Card, Chance, Customer};

/// Card sequences with their percentage of customers. Holders pass any challenge, except with `AUTH_FAILS`.
const WALLETS: [(u64, &[Card]); 8] = [
    (44, &[GOOD]),
    (12, &[Card::EMPTY, GOOD]),
    (14, &[Card::APPROVED]),
    (8, &[Card::STOLEN, GOOD]),
    (5, &[Card::APPROVED_AND_EMPTY, Card::EMPTY, GOOD]),
    (5, &[Card::EMPTY, Card::EMPTY, Card::EMPTY]),
    (6, &[Card::FAILS_LATER.approved()]),
    (6, &[Card::TAKES_TIME.approved()]),
];
const GOOD: Card = Card::GOOD.approved();
/// Card sequences for the short-hold product. Each triggers a challenge, to which the holder responds after
/// the hold's expiry time.
const SLOW: [&[Card]; 3] = [
    &[Card::APPROVED.dawdling()],
    &[Card::STOLEN.dawdling()],
    &[Card::EMPTY, Card::APPROVED.dawdling(), Card::APPROVED.dawdling()],
];

/// Percentage of customers that buy the short-hold product.
const SHORT_PERCENT: u64 = 20;
const GONE_PERCENT: u64 = 5;

/// Ids of the two products on sale.
#[derive(Clone, Debug)]
pub(crate) struct Goods {
    /// Product whose holds outlast the test.
    pub(crate) long: String,
    /// Product whose holds reach their expiry time during payment.
    pub(crate) short: String,
}

/// Generates customer `number`. With `allow_abandon`, some customers never respond to the challenge.
pub(crate) fn buyer(seed: u64, number: usize, goods: &Goods, some_leave: bool) -> Customer {
    let mut chance = Chance::new(seed, (1 << 32) + number as u64);
    let is_short = chance.below(100) < SHORT_PERCENT;
    let leaves = some_leave && chance.below(100) < GONE_PERCENT;
    let cards = match (leaves, is_short) {
        (true, _) => &[Card::ABANDONED],
        (_, true) => chance.pick(&SLOW),
        (_, false) => wallet(chance.below(100)),
    };
    let customer = Customer::new(if is_short { &goods.short } else { &goods.long }, number, cards);
    // Only a single request guarantees that the payment starts before a short hold expires.
    if is_short || chance.below(2) == 0 { customer.at_once() } else { customer }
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
    fn a_seed_brings_the_same_buyers_and_all_kinds_of_them() {
        assert_eq!(WALLETS.iter().map(|(share, _)| share).sum::<u64>(), 100);
        let goods = Goods { long: "long".to_owned(), short: "short".to_owned() };
        let all = |seed: u64| (0..150).map(|number| buyer(seed, number, &goods, true)).collect::<Vec<_>>();
        assert_eq!(format!("{:?}", all(7)), format!("{:?}", all(7)));
        for seed in 0..20 {
            let (short, long): (Vec<_>, Vec<_>) =
                all(seed).into_iter().partition(|one| one.product == "short");
            assert!(short.len() >= 10 && long.len() >= 100, "{} and {}", short.len(), long.len());
            assert!(long.iter().chain(&short).any(|one| one.cards == [Card::ABANDONED]));
        }
    }
}
