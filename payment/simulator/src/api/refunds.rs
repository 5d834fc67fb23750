//! The Stripe simulator's `/v1/refunds` endpoints.

use super::operation::{Operation, TargetIntent};
use super::pagination::PageParams;
use super::radar;
use crate::card::CardBehavior;
use crate::currency::format_amount;
use crate::expand::{ExpandPaths, ObjectKind};
use crate::faults::OutcomeOverride;
use crate::form::FormFields;
use crate::object::{ApiError, Charge, EventObject, Metadata, Refund, RefundStatus, ScheduledTransition};
use crate::store::Transaction;

/// Some test cards make a refund change its status later. This is the delay before that change.
const STATUS_CHANGE_DELAY_MS: i64 = 5_000;

pub(super) fn create(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let intent = fields.take_text("payment_intent")?;
    let charge = fields.take_text("charge")?;
    let amount = fields.take_integer_at_least("amount", 1)?;
    let reason = fields.take_one_of("reason", &["duplicate", "fraudulent", "requested_by_customer"])?;
    let metadata = fields.take_metadata()?;
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Refund)?;
    fields.reject_unknown()?;

    let target = match (&intent, &charge) {
        (Some(intent), None) => TargetIntent::Intent(intent.clone()),
        (None, Some(charge)) => TargetIntent::Charge(charge.clone()),
        (None, None) => {
            let message =
                "One of the following params should be provided for this request: payment_intent or charge.";
            return Err(ApiError::invalid_request(message).with_code("parameter_missing"));
        }
        (Some(_), Some(_)) => {
            return Err(ApiError::mutually_exclusive_params("charge", "payment_intent").with_param("charge"));
        }
    };

    Ok(Operation::new(target, move |txn| {
        let mut charge = match charge {
            Some(id) => captured_charge(txn, &id)?,
            None => captured_charge_of_intent(txn, &intent.unwrap_or_default())?,
        };
        if txn.store.charge_disputes(&charge).any(|dispute| dispute.status.is_charged_back()) {
            let message = format!("Charge {} has been charged back; cannot issue a refund.", charge.id);
            return Err(ApiError::invalid_request(message).with_code("charge_disputed"));
        }
        let amount = refund_amount(&charge, amount)?;

        let (status, transition) = refund_status_and_transition(txn, &charge);
        let (id, serial) = txn.next_id("re");
        let refund = Refund {
            id: id.clone(),
            serial,
            charge: charge.id.clone(),
            intent: charge.intent.clone(),
            created: txn.now_secs(),
            amount,
            currency: charge.currency.clone(),
            status,
            reason,
            failure_reason: None,
            metadata: metadata.applied_to(&Metadata::new())?,
            transition,
        };

        charge.amount_refunded += amount;
        charge.refunds.push(id);
        txn.put_refund(refund.clone());
        txn.put_charge(charge.clone());

        txn.emit_event("refund.created", EventObject::Refund(Box::new(refund.clone())));
        txn.emit_event("charge.refunded", EventObject::Charge(Box::new(charge.clone())));
        if charge.refundable_amount() == 0 {
            let is_fraud = refund.reason.as_deref() == Some("fraudulent");
            radar::resolve(txn, &charge, if is_fraud { "refunded_as_fraud" } else { "refunded" });
        }
        Ok(txn.renderer().refund(&refund, &expand))
    }))
}

fn captured_charge(txn: &Transaction<'_>, id: &str) -> Result<Charge, ApiError> {
    match txn.store.charges.get(id) {
        Some(charge) if charge.captured => Ok(charge.clone()),
        Some(_) => Err(ApiError::invalid_request(format!(
            "Charge {id} has not been captured and cannot be refunded; cancel its PaymentIntent instead."
        ))
        .with_param("charge")),
        None => Err(ApiError::resource_missing(404, "charge", id, "charge")),
    }
}

fn captured_charge_of_intent(txn: &Transaction<'_>, id: &str) -> Result<Charge, ApiError> {
    let intent = txn.store.intents.get(id);
    let intent =
        intent.ok_or_else(|| ApiError::resource_missing(404, "payment_intent", id, "payment_intent"))?;
    txn.store.latest_charge(intent).filter(|charge| charge.captured).cloned().ok_or_else(|| {
        ApiError::invalid_request(format!(
            "This PaymentIntent ({id}) does not have a successful charge to refund."
        ))
        .with_param("payment_intent")
    })
}

/// Returns the amount to refund, which must not exceed the unrefunded amount.
fn refund_amount(charge: &Charge, requested: Option<i64>) -> Result<i64, ApiError> {
    let refundable = charge.refundable_amount();
    if refundable == 0 {
        return Err(ApiError::invalid_request(format!("Charge {} has already been refunded.", charge.id))
            .with_code("charge_already_refunded"));
    }
    let amount = requested.unwrap_or(refundable);
    if amount > refundable {
        let limit_name =
            if charge.amount_refunded == 0 { "charge amount" } else { "unrefunded amount on charge" };
        return Err(ApiError::invalid_request(format!(
            "Refund amount ({}) is greater than {limit_name} ({})",
            format_amount(amount, &charge.currency),
            format_amount(refundable, &charge.currency)
        ))
        .with_param("amount"));
    }
    Ok(amount)
}

/// Returns the initial status of a refund and its scheduled status change, if any. An injected fault takes
/// precedence over the test card's behavior.
fn refund_status_and_transition(
    txn: &Transaction<'_>,
    charge: &Charge,
) -> (RefundStatus, Option<ScheduledTransition>) {
    let transition_after = |delay_ms: i64, status| {
        Some(ScheduledTransition { at: txn.context.now_ms.saturating_add(delay_ms), status })
    };
    if let Some(OutcomeOverride::Refund { initial, eventual, delay_ms }) = txn.context.outcome_override {
        return (initial, transition_after(delay_ms, eventual));
    }
    match txn.store.find_test_card(&charge.payment_method).map(|card| card.behavior) {
        Some(CardBehavior::RefundsFail) => {
            (RefundStatus::Succeeded, transition_after(STATUS_CHANGE_DELAY_MS, RefundStatus::Failed))
        }
        Some(CardBehavior::RefundsPending) => {
            (RefundStatus::Pending, transition_after(STATUS_CHANGE_DELAY_MS, RefundStatus::Succeeded))
        }
        _ => (RefundStatus::Succeeded, None),
    }
}

pub(super) fn retrieve(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Refund)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Refund(id.clone()), move |txn| {
        Ok(txn.renderer().refund(&find_refund(txn, &id)?, &expand))
    }))
}

pub(super) fn update(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let metadata = fields.take_metadata()?;
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Refund)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Refund(id.clone()), move |txn| {
        let mut refund = find_refund(txn, &id)?;
        refund.metadata = metadata.applied_to(&refund.metadata)?;
        txn.put_refund(refund.clone());
        txn.emit_event("refund.updated", EventObject::Refund(Box::new(refund.clone())));
        Ok(txn.renderer().refund(&refund, &expand))
    }))
}

pub(super) fn list(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let page = PageParams::from_form_with_created_filter(&mut fields)?;
    let intent = fields.take_text("payment_intent")?;
    let charge = fields.take_text("charge")?;
    let expand = ExpandPaths::read_list(&mut fields, ObjectKind::Refund)?;
    fields.reject_unknown()?;
    Ok(Operation::new(intent.clone().map_or(TargetIntent::None, TargetIntent::Intent), move |txn| {
        let matches_filters = |refund: &Refund| {
            intent.as_ref().is_none_or(|intent| refund.intent == *intent)
                && charge.as_ref().is_none_or(|charge| refund.charge == *charge)
        };
        let to_json = |refund: &Refund| txn.renderer().refund(refund, &expand);
        page.render_list(&txn.store.refunds, "/v1/refunds", "refund", matches_filters, to_json)
    }))
}

fn find_refund(txn: &Transaction<'_>, id: &str) -> Result<Refund, ApiError> {
    txn.store.refunds.get(id).cloned().ok_or_else(|| ApiError::resource_missing(404, "refund", id, "refund"))
}
