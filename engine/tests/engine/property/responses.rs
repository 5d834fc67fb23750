//! Oracle for idempotency: tracks the first response for each key.

use std::collections::BTreeMap;

use engine::{Outcome, Refusal, Shard, ShardResponse, limits};
use proptest::prelude::*;

use super::Request;

/// The request, execution time and response for each key.
#[derive(Default)]
pub(crate) struct ResponseOracle {
    first: BTreeMap<u8, (String, u64, ShardResponse)>,
}

impl ResponseOracle {
    pub(crate) fn check(
        &mut self,
        shard: &Shard,
        request: &Request,
        outcome: &Outcome,
    ) -> Result<(), TestCaseError> {
        let Some(key) = request.key else {
            prop_assert!(!matches!(outcome, Outcome::Replayed(_) | Outcome::Refused(Refusal::KeyReused)));
            return Ok(());
        };
        let now = shard.now().0;
        self.first.retain(|_, (_, at, _)| *at + limits::RETENTION.0 > now);
        match outcome {
            Outcome::Done(done) => {
                let response = shard.response(done);
                prop_assert!(response != ShardResponse::Empty || matches!(done, engine::Done::Internal));
                prop_assert!(self.first.insert(key, (canonical_request(request), now, response)).is_none());
            }
            Outcome::Replayed(done) => {
                let first = self
                    .first
                    .get(&key)
                    .map(|(canonical, _, response)| (canonical.clone(), response.clone()));
                prop_assert_eq!(first, Some((canonical_request(request), shard.response(done))));
            }
            Outcome::Refused(Refusal::KeyReused) => {
                let is_different =
                    self.first.get(&key).is_some_and(|(first, _, _)| *first != canonical_request(request));
                prop_assert!(is_different);
            }
            Outcome::Refused(_) => {
                let is_same =
                    self.first.get(&key).is_some_and(|(first, _, _)| *first == canonical_request(request));
                prop_assert!(!is_same, "a retry of a recorded request was refused");
            }
        }
        Ok(())
    }
}

/// Returns a request's canonical form, without the ids that the gateway generates.
fn canonical_request(request: &Request) -> String {
    let mut command = request.command.clone();
    match &mut command {
        engine::Command::Reserve(reserve) => {
            (reserve.reservation, reserve.order) = Default::default();
        }
        engine::Command::Confirm(confirm) => confirm.order = Default::default(),
        engine::Command::Refund(refund) => refund.id = Default::default(),
        engine::Command::Pay(pay) => pay.order = Default::default(),
        engine::Command::Purchase(purchase) => {
            (purchase.reserve.reservation, purchase.reserve.order) = Default::default();
        }
        _ => {}
    }
    format!("{command:?}")
}
