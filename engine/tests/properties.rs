//! Property tests over random commands at random times.
//!
//! A failure prints the shrunk sequence and saves its seed in `property/regressions.txt`. Set
//! `PROPTEST_CASES` to run more cases.

mod property;

use engine::{INITIAL_RULES, Outcome};
use property::{Answers, Books, Lists, Replica, Shop, Turn, deeds, turns};
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;

fn config() -> ProptestConfig {
    let file = FileFailurePersistence::Direct("tests/property/regressions.txt");
    ProptestConfig {
        cases: ProptestConfig::default().cases.max(400),
        max_shrink_iters: 4_000,
        failure_persistence: Some(Box::new(file)),
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config())]

    /// Four replicas apply the same commands: in batches, one by one, with occasional snapshot reloads, and
    /// without collecting events. They must agree on outcomes, events and hashes. The stock must add up, and
    /// the incrementally updated lists must match the state.
    #[test]
    fn replicas_agree_and_books_add_up(turns in turns(80)) {
        let (mut whole, mut single, mut loaded) = (Replica::new(), Replica::new(), Replica::new());
        let mut quiet = Replica::new();
        let (mut books, mut lists) = (Books::default(), Lists::default());
        for turn in &turns {
            let came = whole.apply(turn);
            prop_assert_eq!(&came, &single.apply_one_by_one(turn));
            if turn.reload {
                loaded.reload();
            }
            prop_assert_eq!(&came, &loaded.apply(turn));
            prop_assert_eq!(&came.outcomes, &quiet.apply_quietly(turn));
            prop_assert_eq!(whole.hash(), single.hash());
            prop_assert_eq!(whole.hash(), loaded.hash());
            prop_assert_eq!(whole.hash(), quiet.hash());
            prop_assert_eq!(whole.hash(), whole.recomputed_hash());
            books.note(&came.events);
            books.check(whole.shard())?;
            lists.note(&came.events);
            if turn.reload {
                lists.check(whole.shard())?;
            }
            whole.check()?;
            loaded.check()?;
        }
        lists.check(loaded.shard())?;
    }

    /// The leader's check before proposing an attempt predicts the outcome of applying it.
    #[test]
    fn admission_knows_what_apply_will_do(turns in turns(80)) {
        let mut replica = Replica::new();
        for turn in &turns {
            replica.apply(&Turn { commands: Vec::new(), ..turn.clone() });
            for sent in &turn.commands {
                let expected = replica.foresee(sent);
                let came = replica.send(turn.now, INITIAL_RULES, std::slice::from_ref(sent));
                if let Some(expected) = expected {
                    prop_assert_eq!(expected.err(), match &came.outcomes[0] {
                        Outcome::Refused(refusal) => Some(refusal.clone()),
                        Outcome::Done(_) | Outcome::Replayed(_) => None,
                    });
                }
            }
        }
    }

    /// For a day, a retry with the same key returns the first response, regardless of later changes.
    #[test]
    fn a_retry_is_told_what_was_told_first(turns in turns(80)) {
        let mut replica = Replica::new();
        let mut answers = Answers::default();
        for turn in &turns {
            for sent in &turn.commands {
                let came = replica.send(turn.now, INITIAL_RULES, std::slice::from_ref(sent));
                answers.check(replica.shard(), sent, &came.outcomes[0])?;
            }
            if turn.reload {
                replica.reload();
            }
        }
    }

    /// Payments fail at random, reports are lost, delayed or duplicated, and a stale executor runs old tasks.
    /// Units are still never oversold. Once the provider recovers, every saga finishes and no buyer is
    /// charged without an order.
    #[test]
    fn every_saga_ends_and_the_money_is_where_the_books_say(deeds in deeds(250)) {
        let mut shop = Shop::new();
        for deed in &deeds {
            shop.does(deed);
            shop.check()?;
        }
        shop.comes_to_rest()?;
        shop.check()?;
        shop.balances()?;
    }
}

/// Guards against the saga property passing vacuously because no order is ever created.
#[test]
fn the_shop_of_the_properties_sells_something() {
    use proptest::strategy::{Strategy, ValueTree};
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let orders = (0..50).map(|_| {
        let mut shop = Shop::new();
        let deeds = deeds(250).new_tree(&mut runner).expect("the strategy generates a sequence").current();
        deeds.iter().for_each(|deed| shop.does(deed));
        shop.orders()
    });
    assert!(orders.sum::<usize>() > 50);
}
