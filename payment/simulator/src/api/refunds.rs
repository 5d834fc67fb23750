//! Refund endpoints.

use serde_json::Value;

use super::operation::{Operation, TargetIntent};
use super::page::PageParams;
use crate::card::{CardBehavior, TestCard};
use crate::currency::format_amount;
use crate::faults::OutcomeOverride;
use crate::form::{Fields, MetadataUpdate};
use crate::object::charge::Charge;
use crate::object::error::ApiError;
use crate::object::event::EventObject;
use crate::object::intent::Metadata;
use crate::object::refund::{Refund, RefundStatus, ScheduledTransition};
use crate::render::{Expand, ObjectKind};
use crate::store::Transaction;

/// Delay before a refund changes status on the test cards for pending and failing refunds.
const SETTLES_AFTER_MS: i64 = 5_000;

struct Create {
    intent: Option<String>,
    charge: Option<String>,
    amount: Option<i64>,
    reason: Option<String>,
    metadata: MetadataUpdate,
    expand: Expand,
}

pub(super) fn create(_: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let create = Create {
        intent: fields.text("payment_intent")?,
        charge: fields.text("charge")?,
        amount: fields.integer_min("amount", 1)?,
        reason: fields.one_of("reason", &["duplicate", "fraudulent", "requested_by_customer"])?,
        metadata: fields.metadata()?,
        expand: Expand::read(&mut fields, ObjectKind::Refund)?,
    };
    fields.finish()?;
    match (&create.intent, &create.charge) {
        (None, None) => Err(ApiError::invalid(
            "One of the following params should be provided for this request: payment_intent or charge.",
        )
        .code("parameter_missing")),
        (Some(_), Some(_)) => {
            Err(ApiError::invalid("You may only specify one of these parameters: charge, payment_intent.")
                .param("charge"))
        }
        _ => Ok(Box::new(create)),
    }
}

impl Create {
    fn charge(&self, txn: &Transaction<'_>) -> Result<Charge, ApiError> {
        if let Some(id) = &self.charge {
            let charge = txn
                .store
                .charges
                .get(id)
                .ok_or_else(|| ApiError::resource_missing(404, "charge", id, "charge"))?;
            return if charge.captured {
                Ok(charge.clone())
            } else {
                Err(ApiError::invalid(format!("Charge {id} has not been captured and cannot be refunded; cancel its PaymentIntent instead."))
                    .param("charge"))
            };
        }
        let id = self.intent.as_deref().unwrap_or_default();
        let intent = txn.store.intents.get(id);
        let intent =
            intent.ok_or_else(|| ApiError::resource_missing(404, "payment_intent", id, "payment_intent"))?;
        let charge = intent.latest_charge.as_deref().and_then(|id| txn.store.charges.get(id));
        charge.filter(|charge| charge.captured).cloned().ok_or_else(|| {
            ApiError::invalid(format!(
                "This PaymentIntent ({id}) does not have a successful charge to refund."
            ))
            .param("payment_intent")
        })
    }

    /// Returns the amount to refund, which must not exceed the unrefunded amount.
    fn amount(&self, charge: &Charge) -> Result<i64, ApiError> {
        let refundable = charge.refundable();
        if refundable == 0 {
            return Err(ApiError::invalid(format!("Charge {} has already been refunded.", charge.id))
                .code("charge_already_refunded"));
        }
        let amount = self.amount.unwrap_or(refundable);
        if amount > refundable {
            let what =
                if charge.amount_refunded == 0 { "charge amount" } else { "unrefunded amount on charge" };
            return Err(ApiError::invalid(format!(
                "Refund amount ({}) is greater than {what} ({})",
                format_amount(amount, &charge.currency),
                format_amount(refundable, &charge.currency)
            ))
            .param("amount"));
        }
        Ok(amount)
    }
}

impl Operation for Create {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let mut charge = self.charge(txn)?;
        let amount = self.amount(&charge)?;
        let (status, transition) = refund_outcome(txn, &charge);
        let (id, serial) = txn.next_id("re");
        let metadata = self.metadata.applied_to(&Metadata::new())?;
        let refund = Refund {
            id: id.clone(),
            serial,
            charge: charge.id.clone(),
            intent: charge.intent.clone(),
            created: txn.now_secs(),
            amount,
            currency: charge.currency.clone(),
            status,
            reason: self.reason,
            failure_reason: None,
            metadata,
            fate: transition,
        };
        charge.amount_refunded += amount;
        charge.refunds.push(id);
        txn.put_refund(refund.clone());
        txn.put_charge(charge.clone());
        txn.emit("refund.created", EventObject::Refund(Box::new(refund.clone())));
        txn.emit("charge.refunded", EventObject::Charge(Box::new(charge)));
        Ok(txn.renderer().refund(&refund, &self.expand))
    }

    fn target_intent(&self) -> TargetIntent {
        match (&self.intent, &self.charge) {
            (Some(intent), _) => TargetIntent::Intent(intent.clone()),
            (None, Some(charge)) => TargetIntent::Charge(charge.clone()),
            (None, None) => TargetIntent::None,
        }
    }
}

/// Returns the initial status of a refund and its scheduled status change, if any. A fault takes precedence
/// over the test card's behavior.
fn refund_outcome(txn: &Transaction<'_>, charge: &Charge) -> (RefundStatus, Option<ScheduledTransition>) {
    let transition_after =
        |ms: i64, status| Some(ScheduledTransition { at: txn.context.now.saturating_add(ms), status });
    if let Some(OutcomeOverride::Refund { initial, eventual, delay_ms: ms }) = txn.context.outcome_override {
        return (initial, transition_after(ms, eventual));
    }
    let stored = txn.store.methods.get(&charge.payment_method);
    let card =
        TestCard::by_name(stored.map_or(charge.payment_method.as_str(), |method| method.card.as_str()));
    match card.map(|card| card.behavior) {
        Some(CardBehavior::RefundsFail) => {
            (RefundStatus::Succeeded, transition_after(SETTLES_AFTER_MS, RefundStatus::Failed))
        }
        Some(CardBehavior::RefundsPending) => {
            (RefundStatus::Pending, transition_after(SETTLES_AFTER_MS, RefundStatus::Succeeded))
        }
        _ => (RefundStatus::Succeeded, None),
    }
}

struct Retrieve {
    id: String,
    expand: Expand,
}

pub(super) fn retrieve(id: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let retrieve = Retrieve { id: id.to_owned(), expand: Expand::read(&mut fields, ObjectKind::Refund)? };
    fields.finish()?;
    Ok(Box::new(retrieve))
}

impl Operation for Retrieve {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let refund = txn.store.refunds.get(&self.id);
        let refund = refund.ok_or_else(|| ApiError::resource_missing(404, "refund", &self.id, "refund"))?;
        Ok(txn.renderer().refund(refund, &self.expand))
    }

    fn target_intent(&self) -> TargetIntent {
        TargetIntent::Refund(self.id.clone())
    }
}

struct Update {
    id: String,
    metadata: MetadataUpdate,
    expand: Expand,
}

pub(super) fn update(id: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let update = Update {
        id: id.to_owned(),
        metadata: fields.metadata()?,
        expand: Expand::read(&mut fields, ObjectKind::Refund)?,
    };
    fields.finish()?;
    Ok(Box::new(update))
}

impl Operation for Update {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let refund = txn.store.refunds.get(&self.id).cloned();
        let mut refund =
            refund.ok_or_else(|| ApiError::resource_missing(404, "refund", &self.id, "refund"))?;
        refund.metadata = self.metadata.applied_to(&refund.metadata)?;
        txn.put_refund(refund.clone());
        txn.emit("refund.updated", EventObject::Refund(Box::new(refund.clone())));
        Ok(txn.renderer().refund(&refund, &self.expand))
    }

    fn target_intent(&self) -> TargetIntent {
        TargetIntent::Refund(self.id.clone())
    }
}

struct List {
    page: PageParams,
    intent: Option<String>,
    charge: Option<String>,
    expand: Expand,
}

pub(super) fn list(_: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let list = List {
        page: PageParams::read_with_created(&mut fields)?,
        intent: fields.text("payment_intent")?,
        charge: fields.text("charge")?,
        expand: Expand::read_list(&mut fields, ObjectKind::Refund)?,
    };
    fields.finish()?;
    Ok(Box::new(list))
}

impl Operation for List {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let renderer = txn.renderer();
        self.page.list(
            &renderer.store.refunds,
            "/v1/refunds",
            "refund",
            |refund| {
                self.intent.as_ref().is_none_or(|intent| refund.intent == *intent)
                    && self.charge.as_ref().is_none_or(|charge| refund.charge == *charge)
            },
            |refund| renderer.refund(refund, &self.expand),
        )
    }

    fn target_intent(&self) -> TargetIntent {
        self.intent.clone().map_or(TargetIntent::None, TargetIntent::Intent)
    }
}
