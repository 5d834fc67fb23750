//! Property tests that apply random commands to a shard at random times.
//!
//! A failure prints the shrunk sequence and saves its seed in `regressions.txt`. Set
//! `PROPTEST_CASES` to run more cases.

mod command_batches;
mod fake_payment_provider;
mod idempotency_oracle;
mod list_oracle;
mod one_payment_fake_provider;
mod provider_side_changes;
mod replica;
mod saga_simulation;
mod sales_stats_check;
mod stock_oracle;

use command_batches::{TestBatch, batches_strategy};
use engine::ApplyOutcome;
use idempotency_oracle::IdempotencyOracle;
use list_oracle::ListOracle;
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;
use provider_side_changes::OrderSimulation;
use replica::Replica;
use saga_simulation::{SagaSimulation, actions_strategy};
use stock_oracle::StockOracle;

use crate::fixtures::{case_count, env_number};

fn proptest_settings() -> ProptestConfig {
    let regressions_file = FileFailurePersistence::Direct("tests/engine/property/regressions.txt");
    ProptestConfig {
        cases: env_number("PROPTEST_CASES").map_or(case_count(400), |cases| cases.try_into().expect("fits")),
        max_shrink_iters: 4_000,
        failure_persistence: Some(Box::new(regressions_file)),
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(proptest_settings())]

    /// Four replicas apply the same commands: in batches, one by one, with occasional snapshot reloads, and
    /// without collecting events. They must agree on outcomes, events and hashes. The stock must match a
    /// recount from the events, and the lists of reservations and orders must match the shard's state.
    #[test]
    fn replicas_agree_and_stock_is_conserved(batches in batches_strategy(80)) {
        let (mut batched, mut single, mut loaded) = (Replica::new(), Replica::new(), Replica::new());
        let mut eventless = Replica::new();
        let (mut stock, mut lists) = (StockOracle::default(), ListOracle::default());
        for batch in &batches {
            let applied = batched.apply(batch);
            prop_assert_eq!(&applied, &single.apply_one_by_one(batch));
            if batch.should_reload_from_snapshot {
                loaded.reload_snapshot();
            }
            prop_assert_eq!(&applied, &loaded.apply(batch));
            prop_assert_eq!(&applied.outcomes, &eventless.apply_without_events(batch));
            prop_assert_eq!(batched.shard.state_hash(), single.shard.state_hash());
            prop_assert_eq!(batched.shard.state_hash(), loaded.shard.state_hash());
            prop_assert_eq!(batched.shard.state_hash(), eventless.shard.state_hash());
            prop_assert_eq!(batched.shard.state_hash(), batched.shard.recompute_state_hash());
            stock.record(&applied.events);
            stock.check(&batched.shard)?;
            lists.record_ids(&applied.events);
            if batch.should_reload_from_snapshot {
                lists.check(&batched.shard)?;
            }
            batched.check_invariants()?;
            loaded.check_invariants()?;
        }
        lists.check(&loaded.shard)?;
    }

    /// The leader's check before proposing a reservation request predicts the outcome of applying it.
    #[test]
    fn leader_precheck_predicts_apply_outcome(batches in batches_strategy(80)) {
        let mut replica = Replica::new();
        for batch in &batches {
            replica.apply(&TestBatch { requests: Vec::new(), ..batch.clone() });
            for request in &batch.requests {
                let expected = replica.precheck_reservation(request);
                let applied = replica.apply_requests(batch.now, std::slice::from_ref(request));
                if let Some(expected) = expected {
                    prop_assert_eq!(expected.err(), match &applied.outcomes[0] {
                        ApplyOutcome::Refused(refusal) => Some(refusal.clone()),
                        ApplyOutcome::Done(_) | ApplyOutcome::Replayed(_) => None,
                    });
                }
            }
        }
    }

    /// For a day, a retry with the same idempotency key returns the first response, despite later changes.
    #[test]
    fn retry_returns_first_response(batches in batches_strategy(80)) {
        let mut replica = Replica::new();
        let mut idempotency_oracle = IdempotencyOracle::default();
        for batch in &batches {
            for request in &batch.requests {
                let applied = replica.apply_requests(batch.now, std::slice::from_ref(request));
                idempotency_oracle.check(&replica.shard, request, &applied.outcomes[0])?;
            }
            if batch.should_reload_from_snapshot {
                replica.reload_snapshot();
            }
        }
    }

    /// Payments fail at random, their results reach the shard late, twice or never, and a former leader still
    /// runs outdated payment tasks. Units must never be oversold. Once the payment provider recovers, every
    /// saga must finish, and no buyer may be charged without an order.
    #[test]
    fn sagas_finish_and_match_provider_balances(actions in actions_strategy(250)) {
        let mut simulation = SagaSimulation::new();
        for action in &actions {
            simulation.perform(action);
            simulation.check_invariants()?;
        }
        simulation.run_to_completion()?;
        simulation.check_invariants()?;
        simulation.check_balances()?;
    }

    /// The sale is cancelled at a random point of those sagas. Every captured payment must end refunded exactly
    /// once, or be listed. Repeating the cancellation must refund the listed ones.
    #[test]
    fn cancelled_sale_refunds_or_lists_every_payment(before in actions_strategy(200), after in actions_strategy(80)) {
        let mut simulation = SagaSimulation::new();
        before.iter().for_each(|action| simulation.perform(action));
        simulation.cancel_sale();
        let order_count = simulation.order_count();
        for action in &after {
            simulation.perform(action);
            simulation.check_invariants()?;
        }
        simulation.run_to_completion()?;
        simulation.check_cancellation()?;
        simulation.cancel_sale();
        simulation.run_to_completion()?;
        prop_assert_eq!(simulation.check_cancellation()?, 0);
        prop_assert_eq!(simulation.order_count(), order_count, "no hold is paid after the cancellation");
        simulation.check_balances()?;
    }

    /// A payment is partially captured, refunded and disputed at the payment provider, while the merchant
    /// also refunds it through this server. The provider's events and call results are lost, repeated, stale
    /// and reordered. The shard's invariants must hold, and no refund may be counted twice. Once everything
    /// is delivered, the order's amounts must match the provider's ledger.
    #[test]
    fn order_converges_to_the_provider_ledger(steps in provider_side_changes::steps_strategy(120)) {
        let mut simulation = OrderSimulation::new();
        for step in &steps {
            simulation.perform(step);
            simulation.check_invariants()?;
        }
        simulation.deliver_everything()?;
        simulation.check_against_ledger()?;
        simulation.check_remainder_is_refundable()?;
    }
}

/// Checks that the random actions create orders. Otherwise the saga property test above would pass vacuously.
#[test]
fn saga_strategy_produces_orders() {
    use proptest::strategy::{Strategy, ValueTree};
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let order_counts = (0..50).map(|_| {
        let mut simulation = SagaSimulation::new();
        let actions =
            actions_strategy(250).new_tree(&mut runner).expect("the strategy generates a sequence").current();
        actions.iter().for_each(|action| simulation.perform(action));
        simulation.order_count()
    });
    assert!(order_counts.sum::<usize>() > 50);
}
