//! Checks that each idempotency key has one result. Resending a granted reservation request must return the
//! original reservation. Once a client has been refused, a delayed copy of its request must never be granted.

use std::collections::HashMap;

use futures_util::StreamExt;

use crate::api::{Api, ReservationRequest};
use crate::client::ApiResponse;
use crate::reservation_attempt::{ReservationAttempt, ReservationOutcome};

const CONCURRENT_RESENDS_MAX: usize = 8;
/// Maximum number of granted requests to resend. Resending all would double the duration of a long test.
const RESENT_GRANTS_MAX: usize = 200;

/// A reservation request that was resent after the test's workload ended, and its response.
#[derive(Clone, Debug)]
pub struct ResentAttempt {
    pub record: ReservationAttempt,
    pub response: Option<ApiResponse>,
}

/// Resends reservation requests with their original keys: every refused request for which an earlier try had
/// an unknown outcome, and up to `RESENT_GRANTS_MAX` granted ones.
pub async fn resend(api: &Api, records: &[ReservationAttempt]) -> Vec<ResentAttempt> {
    let ambiguous_refusals = records
        .iter()
        .filter(|record| record.is_ambiguous && matches!(record.outcome, ReservationOutcome::Refused(_)));
    let granted = records.iter().rev().filter(|record| record.reservation().is_some());
    let grants_ambiguous_first = granted
        .clone()
        .filter(|record| record.is_ambiguous)
        .chain(granted.filter(|record| !record.is_ambiguous));
    let selected = ambiguous_refusals.chain(grants_ambiguous_first.take(RESENT_GRANTS_MAX)).cloned();
    let sends = selected.zip(api.client.members().into_iter().cycle()).map(|(record, node)| async move {
        let attempt = ReservationRequest::new(&record.product, &record.buyer, &record.idempotency_key);
        let result = api.send_with_retry(node, &attempt.to_api_request()).await;
        ResentAttempt { record, response: result.response }
    });
    futures_util::stream::iter(sends.collect::<Vec<_>>())
        .buffer_unordered(CONCURRENT_RESENDS_MAX)
        .collect()
        .await
}

/// Checks the responses to resent requests.
///
/// A refused request is evaluated again when resent, so it may validly be granted now. But a grant with the
/// `Idempotent-Replayed` header is a violation: it shows that a delayed copy of the refused request had
/// already been granted.
pub fn violations(resent: &[ResentAttempt]) -> Vec<String> {
    let mut violations = Vec::new();
    for ResentAttempt { record, response } in resent {
        let Some(response) = response else {
            violations.push(format!("idempotency (I7): no definite response to {record:?}"));
            continue;
        };
        let is_replay = response.is_idempotent_replay && response.is_success();
        match &record.outcome {
            ReservationOutcome::Granted { reservation }
                if !is_replay || response.str_field("id") != reservation =>
            {
                violations.push(format!(
                    "idempotency (I7): granted as {record:?}, but the resend returned {response:?}"
                ));
            }
            ReservationOutcome::Refused(_) if is_replay => {
                violations.push(format!(
                    "idempotency (I7): delayed duplicate: refused as {record:?}, but the resend returned {response:?}"
                ));
            }
            _ => {}
        }
    }
    violations
}

/// Reports reservations that were granted to more than one request.
pub fn shared_reservation_violations(records: &[ReservationAttempt]) -> Vec<String> {
    let mut request_by_reservation: HashMap<&str, &ReservationAttempt> = HashMap::new();
    let mut violations = Vec::new();
    for record in records {
        let Some(reservation) = record.reservation() else { continue };
        if let Some(other) = request_by_reservation.insert(reservation, record) {
            violations.push(format!(
                "idempotency (I7): two attempts share a reservation: {other:?} and {record:?}"
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::reservation_attempt::{HoldState, granted_outcome, test_record};

    fn violation_count(
        outcome: ReservationOutcome,
        status: u16,
        id: &str,
        is_idempotent_replay: bool,
    ) -> usize {
        let response = ApiResponse { node: 1, status, is_idempotent_replay, body: json!({"id": id}) };
        violations(&[ResentAttempt {
            record: test_record("b", outcome, HoldState::Held),
            response: Some(response),
        }])
        .len()
    }

    #[test]
    fn detects_changed_response_and_delayed_duplicate() {
        let refused = || ReservationOutcome::Refused("sold_out".to_owned());
        assert_eq!(violation_count(granted_outcome("r"), 201, "r", true), 0);
        assert_eq!(violation_count(refused(), 409, "", false), 0);
        assert_eq!(violation_count(refused(), 201, "new", false), 0, "new attempt");
        assert_eq!(violation_count(granted_outcome("r"), 201, "other", true), 1);
        assert_eq!(violation_count(granted_outcome("r"), 201, "r", false), 1);
        assert_eq!(violation_count(granted_outcome("r"), 409, "", false), 1);
        assert_eq!(violation_count(refused(), 201, "r", true), 1, "delayed duplicate");
        let unanswered =
            ResentAttempt { record: test_record("b", refused(), HoldState::Held), response: None };
        assert_eq!(violations(&[unanswered]).len(), 1);
    }

    #[test]
    fn detects_shared_reservation() {
        let record = |buyer: &str, reservation: &str| {
            test_record(buyer, granted_outcome(reservation), HoldState::Held)
        };
        assert!(shared_reservation_violations(&[record("a", "r1"), record("b", "r2")]).is_empty());
        assert_eq!(shared_reservation_violations(&[record("a", "r1"), record("b", "r1")]).len(), 1);
    }
}
