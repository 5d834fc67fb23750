//! Test fixtures for payment sagas: payment tasks, Stripe objects, and the outcomes of calls to Stripe.

use engine::types::saga::{PaymentTask, PaymentTaskStep, ProviderResult, SagaTasks};
use engine::types::text::{
    AccountName, IntentId, NextAction, PaymentMethod, ProviderErrorCode, ProviderRefundId, ReturnUrl,
};
use engine::{BuyerId, Money, OrderId, ProductId, RefundId, ReservationId, ShardId, UnixMillis};
use serde_json::{Value, json};

use crate::client::{CallOutcome, Decline, ErrorTypeAndCode, ProviderObject, RefusedRequest, RetryReason};

pub(super) const SHARD: ShardId = ShardId(3);
pub(super) const START_TIME: UnixMillis = UnixMillis(1_763_856_000_000);
pub(super) const AUTHORIZATION_DEADLINE: UnixMillis = UnixMillis(START_TIME.0 + 120_000);
pub(super) const PRICE: u64 = 99_900;

pub(super) fn reservation_id() -> ReservationId {
    ReservationId::new(SHARD, START_TIME.0, 1)
}

/// Wraps `tasks` as the complete task list of the reservation whose id is [`reservation_id`].
pub(super) fn saga_tasks(tasks: Vec<PaymentTask>) -> Vec<SagaTasks> {
    vec![SagaTasks { reservation: reservation_id(), tasks }]
}

pub(super) fn order_id() -> OrderId {
    OrderId::new(SHARD, START_TIME.0, 2)
}

pub(super) fn refund_id() -> RefundId {
    RefundId::new(SHARD, START_TIME.0, 3)
}

pub(super) fn intent_id(id: &str) -> IntentId {
    IntentId::new(id).expect("an id")
}

pub(super) fn provider_refund_id(id: &str) -> ProviderRefundId {
    ProviderRefundId::new(id).expect("an id")
}

pub(super) fn decline_code(text: &str) -> ProviderErrorCode {
    ProviderErrorCode::new(text).expect("a code")
}

pub(super) fn visa_card() -> PaymentMethod {
    PaymentMethod::new("pm_card_visa").expect("a card")
}

pub(super) fn next_action(text: &str) -> NextAction {
    NextAction::new(text).expect("an action")
}

pub(super) fn task_at_step(step: PaymentTaskStep) -> PaymentTask {
    let has_deadline = matches!(
        step,
        PaymentTaskStep::Start
            | PaymentTaskStep::Create { .. }
            | PaymentTaskStep::Confirm { .. }
            | PaymentTaskStep::Poll { .. }
    );
    PaymentTask {
        reservation: reservation_id(),
        attempt: 1,
        account: AccountName::new("eu").expect("a name"),
        product: ProductId::new("iphone-17").expect("an id"),
        buyer: BuyerId::new("b-1").expect("an id"),
        price: Money { amount: PRICE, currency: "usd".parse().expect("a currency") },
        step_started_at: START_TIME,
        deadline: if has_deadline { AUTHORIZATION_DEADLINE } else { UnixMillis::NEVER },
        pending_event: None,
        intent_options: None,
        extension: Default::default(),
        step,
    }
}

pub(super) fn create_step() -> PaymentTaskStep {
    PaymentTaskStep::Create { method: visa_card() }
}

pub(super) fn confirm_step() -> PaymentTaskStep {
    let return_url = Some(ReturnUrl::new("https://shop.example/back").expect("a URL"));
    PaymentTaskStep::Confirm { intent: intent_id("pi_1"), method: visa_card(), return_url }
}

pub(super) fn poll_step() -> PaymentTaskStep {
    PaymentTaskStep::Poll { intent: intent_id("pi_1") }
}

pub(super) fn capture_step() -> PaymentTaskStep {
    PaymentTaskStep::Capture { intent: intent_id("pi_1"), order: order_id() }
}

pub(super) fn cancel_step() -> PaymentTaskStep {
    PaymentTaskStep::Cancel { intent: intent_id("pi_1") }
}

pub(super) fn compensating_refund_step(provider_refund: Option<&str>) -> PaymentTaskStep {
    PaymentTaskStep::Compensate {
        intent: intent_id("pi_1"),
        provider_refund: provider_refund.map(provider_refund_id),
    }
}

pub(super) fn refund_step(provider_refund: Option<&str>) -> PaymentTaskStep {
    PaymentTaskStep::Refund {
        refund: refund_id(),
        intent: intent_id("pi_1"),
        amount: 1_000,
        remainder_of: None,
        provider_refund: provider_refund.map(provider_refund_id),
    }
}

pub(super) fn refund_recheck_step(refund: Option<RefundId>) -> PaymentTaskStep {
    PaymentTaskStep::Recheck { provider_refund: provider_refund_id("re_1"), refund }
}

fn merge_json(mut object: Value, extra: Value) -> Value {
    if let (Some(object), Value::Object(extra)) = (object.as_object_mut(), extra) {
        object.extend(extra);
    }
    object
}

/// Returns the outcome of a successful call whose PaymentIntent has `status` and the `extra` fields.
pub(super) fn intent_outcome_with_fields(status: &str, extra: Value) -> CallOutcome {
    let object = json!({"id": "pi_1", "status": status, "amount": PRICE, "currency": "usd"});
    let object = serde_json::from_value(merge_json(object, extra)).expect("an intent");
    CallOutcome::Success(ProviderObject::Intent(object))
}

pub(super) fn intent_outcome(status: &str) -> CallOutcome {
    intent_outcome_with_fields(status, json!({}))
}

/// Returns the outcome of a successful call whose PaymentIntent has captured the amount `amount_received`.
pub(super) fn captured_intent_outcome(amount_received: u64) -> CallOutcome {
    intent_outcome_with_fields("succeeded", json!({"amount_received": amount_received}))
}

pub(super) fn refund_json(id: &str, status: &str, amount: u64) -> Value {
    let reason = (status == "failed").then_some("expired_or_canceled_card");
    let metadata = json!({"refund": refund_id().to_string()});
    json!({"id": id, "status": status, "amount": amount, "failure_reason": reason, "metadata": metadata})
}

pub(super) fn refund_outcome(id: &str, status: &str, amount: u64) -> CallOutcome {
    CallOutcome::Success(ProviderObject::Refund(
        serde_json::from_value(refund_json(id, status, amount)).expect("a refund"),
    ))
}

pub(super) fn full_refund_outcome(id: &str, status: &str) -> CallOutcome {
    refund_outcome(id, status, PRICE)
}

pub(super) fn refund_page_outcome(refunds: &[Value], has_more: bool) -> CallOutcome {
    let page = json!({"data": refunds, "has_more": has_more});
    CallOutcome::Success(ProviderObject::Refunds(serde_json::from_value(page).expect("a page")))
}

pub(super) fn compensating_refund_created_result(id: &str) -> ProviderResult {
    ProviderResult::CompensationCreated(provider_refund_id(id))
}

pub(super) fn timed_out_outcome() -> CallOutcome {
    CallOutcome::retry(RetryReason::TimedOut)
}

pub(super) fn declined_outcome(decline_code: &str) -> CallOutcome {
    CallOutcome::Declined(Decline { code: decline_code.to_owned(), intent: None })
}

pub(super) fn refused_outcome(error_code: &str) -> CallOutcome {
    let error =
        ErrorTypeAndCode { kind: "invalid_request_error".to_owned(), code: Some(error_code.to_owned()) };
    CallOutcome::Refused(RefusedRequest { status: 400, error, param: None, message: None, request_id: None })
}
