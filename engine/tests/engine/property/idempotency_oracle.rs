//! Checks idempotency: a retry with the same idempotency key must get the same response as the first request.

use std::collections::BTreeMap;

use engine::{ApplyOutcome, Command, CommandSuccess, Refusal, Shard, ShardResponse, limits};
use proptest::prelude::*;

use super::command_batches::TestRequest;
use crate::fixtures::with_payment_amount;

/// Remembers the first request, its execution time and its response for each idempotency key.
#[derive(Default)]
pub(crate) struct IdempotencyOracle {
    first_responses: BTreeMap<u8, (String, u64, ShardResponse)>,
}

impl IdempotencyOracle {
    pub(crate) fn check(
        &mut self,
        shard: &Shard,
        request: &TestRequest,
        outcome: &ApplyOutcome,
    ) -> Result<(), TestCaseError> {
        let Some(key) = request.idempotency_key else {
            prop_assert!(!matches!(
                outcome,
                ApplyOutcome::Replayed(_) | ApplyOutcome::Refused(Refusal::KeyReused)
            ));
            return Ok(());
        };
        let now = shard.now().0;
        self.first_responses.retain(|_, (_, executed_at, _)| *executed_at + limits::RECORD_RETENTION.0 > now);
        let canonical = canonical_request(request);
        let recorded = self.first_responses.get(&key);
        let is_retry = recorded.map(|(first, _, _)| *first == canonical);
        match outcome {
            ApplyOutcome::Done(success) => {
                let response = with_payment_amount(shard.response(success));
                prop_assert!(
                    response != ShardResponse::Empty || matches!(success, CommandSuccess::NoResponse)
                );
                prop_assert!(self.first_responses.insert(key, (canonical, now, response)).is_none());
            }
            ApplyOutcome::Replayed(success) => {
                let recorded = recorded.map(|(canonical, _, response)| (canonical.clone(), response.clone()));
                prop_assert_eq!(recorded, Some((canonical, with_payment_amount(shard.response(success)))));
            }
            ApplyOutcome::Refused(Refusal::KeyReused) => prop_assert_eq!(is_retry, Some(false)),
            ApplyOutcome::Refused(_) => {
                prop_assert!(is_retry != Some(true), "a recorded request was refused")
            }
        }
        Ok(())
    }
}

/// Formats a request for comparison. Clears the ids that the HTTP layer generates anew for each retry.
fn canonical_request(request: &TestRequest) -> String {
    let mut command = request.command.clone();
    match &mut command {
        Command::Reserve(reserve) => {
            (reserve.reservation, reserve.order) = Default::default();
        }
        Command::Confirm(confirm) => confirm.order = Default::default(),
        Command::Refund(refund) => refund.id = Default::default(),
        Command::ReturnUnits(units) => units.id = Default::default(),
        Command::Pay(pay) => pay.order = Default::default(),
        Command::Purchase(purchase) => {
            (purchase.reserve.reservation, purchase.reserve.order) = Default::default();
        }
        _ => {}
    }
    format!("{command:?}")
}
