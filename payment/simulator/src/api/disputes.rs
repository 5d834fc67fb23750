//! Simulates Stripe's dispute endpoints, and the bank that opens and decides disputes.

use super::operation::{Operation, TargetIntent};
use super::pagination::PageParams;
use super::radar;
use crate::card::{CardBehavior, DisputeGrounds};
use crate::expand::{ExpandPaths, ObjectKind};
use crate::form::FormFields;
use crate::object::{ApiError, Charge, Dispute, DisputeStatus, EVIDENCE_FIELDS, EventObject, Metadata};
use crate::store::{Change, Transaction};

const DAY_SECS: i64 = 24 * 60 * 60;
/// Number of days that the merchant has to submit evidence. The deadline is the end of the last day in UTC.
const EVIDENCE_DEADLINE_DAYS: i64 = 8;

/// Opens a dispute over `amount` of a captured charge.
pub(crate) fn open_dispute(
    txn: &mut Transaction<'_>,
    charge: &mut Charge,
    amount: i64,
    grounds: DisputeGrounds<'_>,
) -> Dispute {
    let (id, serial) = txn.next_id("du");
    let created = txn.now_secs();
    let dispute = Dispute {
        id: id.clone(),
        serial,
        charge: charge.id.clone(),
        intent: charge.intent.clone(),
        created,
        amount,
        currency: charge.currency.clone(),
        status: if grounds.is_inquiry {
            DisputeStatus::WarningNeedsResponse
        } else {
            DisputeStatus::NeedsResponse
        },
        reason: grounds.reason.to_owned(),
        due_by: (created.div_euclid(DAY_SECS) + EVIDENCE_DEADLINE_DAYS + 1) * DAY_SECS - 1,
        evidence: Metadata::new(),
        submission_count: 0,
        metadata: Metadata::new(),
    };

    charge.disputes.push(id);
    txn.put_charge(charge.clone());
    save_and_emit(txn, &dispute, "charge.dispute.created");
    if !grounds.is_inquiry {
        emit(txn, &dispute, "charge.dispute.funds_withdrawn");
    }
    radar::resolve(txn, charge, "disputed");
    dispute
}

/// Opens the disputes, or issues the early fraud warning, that the test card of a newly captured charge triggers.
pub(super) fn report_test_card(txn: &mut Transaction<'_>, mut charge: Charge) {
    match txn.store.find_test_card(&charge.payment_method).map(|card| card.behavior) {
        Some(CardBehavior::Disputed(all_grounds)) => {
            let amount = charge.amount_captured;
            for &grounds in all_grounds {
                open_dispute(txn, &mut charge, amount, grounds);
            }
        }
        Some(CardBehavior::ReportedAsFraud) => {
            radar::issue_warning(txn, &mut charge);
        }
        _ => {}
    }
}

pub(super) fn retrieve(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Dispute)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Dispute(id.clone()), move |txn| {
        Ok(txn.renderer().dispute(&find_dispute(txn, &id)?, &expand))
    }))
}

pub(super) fn list(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let page_params = PageParams::from_form_with_created_filter(&mut fields)?;
    let intent_id = fields.take_text("payment_intent")?;
    let charge_id = fields.take_text("charge")?;
    let expand = ExpandPaths::read_list(&mut fields, ObjectKind::Dispute)?;
    fields.reject_unknown()?;
    Ok(Operation::new(intent_id.clone().map_or(TargetIntent::None, TargetIntent::Intent), move |txn| {
        let matches_filters = |dispute: &Dispute| {
            intent_id.as_ref().is_none_or(|intent| dispute.intent == *intent)
                && charge_id.as_ref().is_none_or(|charge| dispute.charge == *charge)
        };
        let to_json = |dispute: &Dispute| txn.renderer().dispute(dispute, &expand);
        page_params.render_list(&txn.store.disputes, "/v1/disputes", "dispute", matches_filters, to_json)
    }))
}

/// Updates metadata or evidence. Evidence is submitted to the bank unless `submit` is false.
pub(super) fn update(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let evidence = read_evidence(&mut fields)?;
    let should_submit = fields.take_boolean("submit")?.unwrap_or(!evidence.is_empty());
    let metadata = fields.take_metadata()?;
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Dispute)?;
    fields.reject_unknown()?;

    Ok(Operation::new(TargetIntent::Dispute(id.clone()), move |txn| {
        let mut dispute = find_dispute(txn, &id)?;
        if should_submit || !evidence.is_empty() {
            check_open(&dispute)?;
        }

        dispute.metadata = metadata.applied_to(&dispute.metadata)?;
        dispute.evidence.extend(evidence);
        dispute.evidence.retain(|_, text| !text.is_empty());
        if should_submit {
            dispute.submission_count = dispute.submission_count.saturating_add(1);
            dispute.status = if dispute.status.is_inquiry() {
                DisputeStatus::WarningUnderReview
            } else {
                DisputeStatus::UnderReview
            };
        }
        save_and_emit(txn, &dispute, "charge.dispute.updated");

        // As at Stripe, the response shows the dispute before the bank's decision.
        let response = txn.renderer().dispute(&dispute, &expand);
        if should_submit {
            simulate_bank_decision(txn, dispute);
        }
        Ok(response)
    }))
}

/// Accepts a dispute without contesting it.
pub(super) fn close(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Dispute)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Dispute(id.clone()), move |txn| {
        let mut dispute = find_dispute(txn, &id)?;
        check_open(&dispute)?;
        close_with_outcome(txn, &mut dispute, DisputeStatus::Lost);
        Ok(txn.renderer().dispute(&dispute, &expand))
    }))
}

/// Simulates the bank's decision if the `uncategorized_text` evidence is one of Stripe's test values. With
/// any other evidence, the dispute stays under review.
fn simulate_bank_decision(txn: &mut Transaction<'_>, mut dispute: Dispute) {
    match dispute.evidence.get("uncategorized_text").map(String::as_str) {
        Some("winning_evidence") => close_with_outcome(txn, &mut dispute, DisputeStatus::Won),
        Some("losing_evidence") => close_with_outcome(txn, &mut dispute, DisputeStatus::Lost),
        Some("escalate_inquiry_evidence") if dispute.status.is_inquiry() => {
            dispute.status = DisputeStatus::NeedsResponse;
            save_and_emit(txn, &dispute, "charge.dispute.updated");
            emit(txn, &dispute, "charge.dispute.funds_withdrawn");
        }
        _ => {}
    }
}

/// Closes a dispute with `outcome`. A Stripe inquiry (the stage before a chargeback) is neither won nor lost,
/// so it becomes `warning_closed`.
fn close_with_outcome(txn: &mut Transaction<'_>, dispute: &mut Dispute, outcome: DisputeStatus) {
    dispute.status = if dispute.status.is_inquiry() { DisputeStatus::WarningClosed } else { outcome };
    if dispute.status == DisputeStatus::Won {
        emit(txn, dispute, "charge.dispute.funds_reinstated");
    }
    save_and_emit(txn, dispute, "charge.dispute.closed");
}

fn read_evidence(fields: &mut FormFields) -> Result<Metadata, ApiError> {
    let mut evidence = Metadata::new();
    let Some(mut evidence_fields) = fields.take_object("evidence")? else { return Ok(evidence) };
    for &name in EVIDENCE_FIELDS {
        evidence.extend(evidence_fields.take_text_or_unset(name)?.map(|text| (name.to_owned(), text)));
    }
    evidence_fields.reject_unknown()?;
    Ok(evidence)
}

fn check_open(dispute: &Dispute) -> Result<(), ApiError> {
    if dispute.status.is_closed() {
        Err(ApiError::invalid_request("This dispute is already closed"))
    } else {
        Ok(())
    }
}

fn find_dispute(txn: &Transaction<'_>, id: &str) -> Result<Dispute, ApiError> {
    txn.store
        .disputes
        .get(id)
        .cloned()
        .ok_or_else(|| ApiError::resource_missing(404, "dispute", id, "dispute"))
}

/// Stores the dispute and emits an event about it.
fn save_and_emit(txn: &mut Transaction<'_>, dispute: &Dispute, event_type: &str) {
    txn.put(Change::Dispute(Box::new(dispute.clone())));
    emit(txn, dispute, event_type);
}

fn emit(txn: &mut Transaction<'_>, dispute: &Dispute, event_type: &str) {
    txn.emit_event(event_type, EventObject::Dispute(Box::new(dispute.clone())));
}
