//! A shard wrapper for property tests. It applies generated batches of commands and checks invariants.

use engine::{
    ApplyOutcome, Batch, Command, DurationMillis, PaymentMode, Proposal, Refusal, SaleTerms, Shard, ShardId,
    UnixMillis,
};
use proptest::prelude::*;

use super::command_batches::{TestBatch, TestRequest};
use super::sales_stats_check::SalesStatsChecker;
use crate::fixtures::{
    self, ApplyOutput, INIT_SHARD, apply, apply_batch, put_product, reload_from_snapshot, sale_terms,
};

pub(crate) struct Replica {
    pub(crate) shard: Shard,
    stats_oracle: SalesStatsChecker,
}

impl Replica {
    /// Creates an initialized shard with five products.
    pub(crate) fn new() -> Replica {
        let mut shard = Shard::new(ShardId(0));
        let products = ["shoe.42", "shoe.43", "shoe.44", "slot", "card"].map(initial_product_command);
        apply(&mut shard, UnixMillis(0), [INIT_SHARD].into_iter().chain(products).map(Proposal::new));
        Replica { shard, stats_oracle: SalesStatsChecker::default() }
    }

    pub(crate) fn apply(&mut self, batch: &TestBatch) -> ApplyOutput {
        self.apply_requests(batch.now, &batch.requests)
    }

    pub(crate) fn apply_without_events(&mut self, batch: &TestBatch) -> Vec<ApplyOutcome> {
        let mut outcomes = Vec::new();
        let proposals = batch.requests.iter().map(to_proposal).collect();
        let batch =
            Batch { now: batch.now, state_machine_version: self.shard.state_machine_version(), proposals };
        self.shard.apply_without_events(&batch, &mut outcomes);
        outcomes
    }

    pub(crate) fn apply_one_by_one(&mut self, batch: &TestBatch) -> ApplyOutput {
        let mut combined_output = self.apply_requests(batch.now, &[]);
        // Give every single-command batch the original batch's state machine version. A command may activate
        // a newer version, but that must not affect the rest of the original batch.
        let state_machine_version = self.shard.state_machine_version();
        for request in &batch.requests {
            let single_batch =
                Batch { now: batch.now, state_machine_version, proposals: vec![to_proposal(request)] };
            let single_output = apply_batch(&mut self.shard, &single_batch);
            combined_output.outcomes.extend(single_output.outcomes);
            combined_output.events.extend(single_output.events);
        }
        combined_output
    }

    pub(crate) fn apply_requests(&mut self, now: UnixMillis, requests: &[TestRequest]) -> ApplyOutput {
        apply(&mut self.shard, now, requests.iter().map(to_proposal))
    }

    /// Runs the check that a leader makes before it proposes a reservation request. Returns `None` if the
    /// command is not a reservation request, repeats a stored idempotency key, is past its deadline or needs
    /// a newer state machine version.
    pub(crate) fn precheck_reservation(&self, request: &TestRequest) -> Option<Result<(), Refusal>> {
        let attempt = request.command.reservation_attempt()?;
        let key_fingerprint = to_proposal(request).key_fingerprint;
        if key_fingerprint.is_some_and(|key| self.shard.lookup_idempotency_key(&key).is_some())
            || request.not_after < self.shard.now()
            || request.command.required_state_machine_version() > self.shard.state_machine_version()
        {
            return None;
        }
        let availability = self.shard.check_reservation_attempt(attempt, key_fingerprint.is_some());
        Some(
            availability
                .map(|availability| assert!(availability.available >= u64::from(attempt.reserve.quantity))),
        )
    }

    /// Replaces the shard with a copy loaded from its snapshot.
    pub(crate) fn reload_snapshot(&mut self) {
        self.shard = reload_from_snapshot(&self.shard);
        self.stats_oracle = SalesStatsChecker::default();
    }

    /// Checks the invariants that hold after every batch.
    pub(crate) fn check_invariants(&mut self) -> Result<(), TestCaseError> {
        self.stats_oracle.check(&mut self.shard)?;
        for audit in self.shard.snapshot().audit_stock(None) {
            prop_assert!(audit.is_consistent(), "{:?}", audit);
        }
        let payment_audit = self.shard.snapshot().audit_payments(None);
        prop_assert!(payment_audit.is_consistent(), "{:?}", payment_audit.mismatches);
        prop_assert_eq!(payment_audit.alarms.counts(), self.shard.alarms());
        prop_assert!(self.shard.next_deadline().is_none_or(|at| at > self.shard.now()));
        Ok(())
    }
}

fn to_proposal(request: &TestRequest) -> Proposal {
    let proposal = fixtures::proposal(request.idempotency_key.map(u32::from), request.command.clone());
    Proposal { not_after: request.not_after, ..proposal }
}

fn initial_product_command(product: &str) -> Command {
    let payment_mode = match product {
        "slot" => PaymentMode::None,
        "card" => PaymentMode::Provider,
        _ => PaymentMode::External,
    };
    put_product(
        product,
        SaleTerms { hold_duration: DurationMillis(10_000), payment_mode, ..sale_terms(12, 5) },
    )
}
