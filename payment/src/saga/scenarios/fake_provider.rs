//! An in-memory fake of Stripe with payment intents, refunds and idempotency keys. It uses no HTTP.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::fixtures::{PRICE, intent_outcome_with_fields, refused_outcome};
use crate::client::{CallOutcome, Endpoint, ProviderCall, ProviderObject, RetryReason};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    /// The request never arrives.
    RequestLost,
    /// The request is executed, but the response is lost.
    ResponseLost,
    /// The provider fails before executing the request and stores the failure under the idempotency key.
    FailedBeforeExecution,
    /// The provider fails after executing the request and stores the failure under the idempotency key.
    FailedAfterExecution,
}

#[derive(Debug, Default)]
pub(super) struct FakeProvider {
    /// The status of each payment intent. Index `n` belongs to the intent `pi_n`.
    pub(super) intent_statuses: Vec<&'static str>,
    /// For each refund, the index of its payment intent and the refund's status.
    pub(super) refunds: Vec<(usize, &'static str)>,
    /// The first request and its outcome, by idempotency key.
    stored_responses: BTreeMap<String, (String, CallOutcome)>,
    /// Number of refunds that fail before the first one succeeds.
    pub(super) failing_refund_count: usize,
}

impl FakeProvider {
    /// Handles `call` with `fault` injected. A lost message appears as a connection reset.
    pub(super) fn handle(&mut self, call: &ProviderCall, fault: Fault) -> CallOutcome {
        if fault == Fault::RequestLost {
            return CallOutcome::retry(RetryReason::Reset);
        }
        let outcome = match call.idempotency_key() {
            Some(key) => self.handle_idempotent(key.to_owned(), call, fault),
            None => self.execute(call),
        };
        if fault == Fault::ResponseLost { CallOutcome::retry(RetryReason::Reset) } else { outcome }
    }

    fn handle_idempotent(&mut self, key: String, call: &ProviderCall, fault: Fault) -> CallOutcome {
        let request = format!("{} {}", call.path_and_query(), call.body());
        if let Some((first_request, outcome)) = self.stored_responses.get(&key) {
            assert_eq!(*first_request, request, "the key {key} was reused with a different body");
            return outcome.clone();
        }
        let stored_failure = || CallOutcome::IdempotencyKeyUnusable { status: 500 };
        let stored = match fault {
            Fault::FailedBeforeExecution => stored_failure(),
            Fault::FailedAfterExecution => {
                self.execute(call);
                stored_failure()
            }
            _ => self.execute(call),
        };
        self.stored_responses.insert(key, (request, stored.clone()));
        match stored {
            CallOutcome::IdempotencyKeyUnusable { status } => {
                CallOutcome::retry(RetryReason::ServerError(status))
            }
            outcome => outcome,
        }
    }

    fn execute(&mut self, call: &ProviderCall) -> CallOutcome {
        let path_segments: Vec<_> = call.path_and_query().split(['/', '?']).map(str::to_owned).collect();
        let intent_index =
            path_segments.get(3).and_then(|id| id.strip_prefix("pi_")?.parse::<usize>().ok()).unwrap_or(0);
        match call.endpoint {
            Endpoint::CreateIntent => {
                self.intent_statuses.push("requires_confirmation");
                self.intent_response(self.intent_statuses.len() - 1)
            }
            Endpoint::GetIntent => self.intent_response(intent_index),
            Endpoint::ConfirmIntent => {
                self.change_intent_status(intent_index, &["requires_confirmation"], "requires_capture")
            }
            Endpoint::CaptureIntent => {
                self.change_intent_status(intent_index, &["requires_capture"], "succeeded")
            }
            Endpoint::CancelIntent => self.change_intent_status(
                intent_index,
                &["requires_confirmation", "requires_capture"],
                "canceled",
            ),
            Endpoint::CreateRefund => self.create_refund(call),
            Endpoint::GetRefund => self
                .get_refund(path_segments[3].strip_prefix("re_").expect("an id").parse().expect("a number")),
            Endpoint::ListRefunds => self.list_refunds(),
            other => unreachable!("the scenarios do not call {other:?}"),
        }
    }

    fn change_intent_status(
        &mut self,
        intent_index: usize,
        allowed_statuses: &[&str],
        new_status: &'static str,
    ) -> CallOutcome {
        if !allowed_statuses.contains(&self.intent_statuses[intent_index]) {
            return refused_outcome("payment_intent_unexpected_state");
        }
        self.intent_statuses[intent_index] = new_status;
        self.intent_response(intent_index)
    }

    fn intent_response(&self, intent_index: usize) -> CallOutcome {
        let received = if self.intent_statuses[intent_index] == "succeeded" { PRICE } else { 0 };
        intent_outcome_with_fields(
            self.intent_statuses[intent_index],
            json!({"id": format!("pi_{intent_index}"), "amount_received": received}),
        )
    }

    fn create_refund(&mut self, call: &ProviderCall) -> CallOutcome {
        let body = call.body();
        let intent_index =
            body.strip_prefix("payment_intent=pi_").and_then(|rest| rest.split('&').next()?.parse().ok());
        let intent_index = intent_index.expect("a refund's intent");
        let is_refunded =
            self.refunds.iter().any(|(intent, status)| *intent == intent_index && *status != "failed");
        if self.intent_statuses[intent_index] != "succeeded" || is_refunded {
            return refused_outcome("charge_already_refunded");
        }
        self.refunds.push((intent_index, "pending"));
        self.get_refund(self.refunds.len() - 1)
    }

    /// Returns a refund as it is now. A pending refund then gets its final status, which the next read sees.
    fn get_refund(&mut self, refund_index: usize) -> CallOutcome {
        let value = self.refund_json(refund_index);
        if self.refunds[refund_index].1 == "pending" {
            self.refunds[refund_index].1 =
                if refund_index < self.failing_refund_count { "failed" } else { "succeeded" };
        }
        CallOutcome::Success(ProviderObject::Refund(serde_json::from_value(value).expect("a refund")))
    }

    fn list_refunds(&self) -> CallOutcome {
        let newest_first: Vec<_> =
            (0..self.refunds.len()).rev().map(|index| self.refund_json(index)).collect();
        super::fixtures::refund_page_outcome(&newest_first, false)
    }

    fn refund_json(&self, refund_index: usize) -> Value {
        json!({"id": format!("re_{refund_index}"), "status": self.refunds[refund_index].1, "amount": PRICE})
    }

    pub(super) fn unrefunded_charge_count(&self) -> usize {
        let is_refunded = |index: usize| {
            self.refunds.iter().any(|(intent, status)| *intent == index && *status == "succeeded")
        };
        (0..self.intent_statuses.len())
            .filter(|index| self.intent_statuses[*index] == "succeeded" && !is_refunded(*index))
            .count()
    }

    pub(super) fn uncaptured_intent_count(&self) -> usize {
        self.intent_statuses.iter().filter(|status| **status == "requires_capture").count()
    }
}
