//! Simulates Radar's reviews and early fraud warnings.

use super::operation::{Operation, TargetIntent};
use super::pagination::PageParams;
use crate::expand::{ExpandPaths, ObjectKind};
use crate::form::FormFields;
use crate::object::{ApiError, Charge, EarlyFraudWarning, EventObject, Review};
use crate::store::{Change, Transaction};

/// Places a charge in review. The payment goes on as usual, and can be captured.
pub(crate) fn open_review(txn: &mut Transaction<'_>, charge: &mut Charge, reason: &str) -> Review {
    let (id, _) = txn.next_id("prv");
    let review = Review {
        id: id.clone(),
        charge: charge.id.clone(),
        intent: charge.intent.clone(),
        created: txn.now_secs(),
        opened_reason: reason.to_owned(),
        closed_reason: None,
    };

    charge.review = Some(id);
    txn.put_charge(charge.clone());
    save_review(txn, &review, "review.opened");
    review
}

/// Closes the charge's review. Returns `None` if it has no open one.
pub(crate) fn close_review(txn: &mut Transaction<'_>, charge: &Charge, reason: &str) -> Option<Review> {
    let open =
        txn.store.reviews.get(charge.review.as_deref()?).filter(|review| review.closed_reason.is_none())?;
    let review = Review { closed_reason: Some(reason.to_owned()), ..open.clone() };
    save_review(txn, &review, "review.closed");
    Some(review)
}

pub(crate) fn issue_warning(txn: &mut Transaction<'_>, charge: &mut Charge) -> EarlyFraudWarning {
    let (id, _) = txn.next_id("issfr");
    let warning = EarlyFraudWarning {
        id: id.clone(),
        charge: charge.id.clone(),
        intent: charge.intent.clone(),
        created: txn.now_secs(),
        fraud_type: "made_with_stolen_card".to_owned(),
        actionable: charge.disputes.is_empty() && charge.refundable_amount() > 0,
    };

    charge.early_fraud_warning = Some(id);
    txn.put_charge(charge.clone());
    save_warning(txn, &warning, "radar.early_fraud_warning.created");
    warning
}

/// Ends the review and the warning of a charge that was disputed or fully refunded, because nothing is left to decide.
pub(super) fn resolve(txn: &mut Transaction<'_>, charge: &Charge, reason: &str) {
    close_review(txn, charge, reason);

    let warning = charge.early_fraud_warning.as_deref().and_then(|id| txn.store.early_fraud_warnings.get(id));
    if let Some(warning) = warning.filter(|warning| warning.actionable) {
        let warning = EarlyFraudWarning { actionable: false, ..warning.clone() };
        save_warning(txn, &warning, "radar.early_fraud_warning.updated");
    }
}

pub(super) fn retrieve_review(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Radar)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let review = txn.store.reviews.get(&id);
        let review = review.ok_or_else(|| ApiError::resource_missing(404, "review", &id, "review"))?;
        Ok(txn.renderer().review(review, &expand))
    }))
}

/// Lists the open reviews.
pub(super) fn list_reviews(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let page = PageParams::from_form_with_created_filter(&mut fields)?;
    let expand = ExpandPaths::read_list(&mut fields, ObjectKind::Radar)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let is_open = |review: &Review| review.closed_reason.is_none();
        let to_json = |review: &Review| txn.renderer().review(review, &expand);
        page.render_list(&txn.store.reviews, "/v1/reviews", "review", is_open, to_json)
    }))
}

pub(super) fn list_warnings(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let page = PageParams::from_form_with_created_filter(&mut fields)?;
    let intent = fields.take_text("payment_intent")?;
    let charge = fields.take_text("charge")?;
    let expand = ExpandPaths::read_list(&mut fields, ObjectKind::Radar)?;
    fields.reject_unknown()?;
    Ok(Operation::new(intent.clone().map_or(TargetIntent::None, TargetIntent::Intent), move |txn| {
        let matches_filters = |warning: &EarlyFraudWarning| {
            intent.as_ref().is_none_or(|intent| warning.intent == *intent)
                && charge.as_ref().is_none_or(|charge| warning.charge == *charge)
        };
        let to_json = |warning: &EarlyFraudWarning| txn.renderer().early_fraud_warning(warning, &expand);
        let url = "/v1/radar/early_fraud_warnings";
        page.render_list(
            &txn.store.early_fraud_warnings,
            url,
            "early fraud warning",
            matches_filters,
            to_json,
        )
    }))
}

fn save_review(txn: &mut Transaction<'_>, review: &Review, event_type: &str) {
    txn.put(Change::Review(Box::new(review.clone())));
    txn.emit_event(event_type, EventObject::Review(Box::new(review.clone())));
}

fn save_warning(txn: &mut Transaction<'_>, warning: &EarlyFraudWarning, event_type: &str) {
    txn.put(Change::EarlyFraudWarning(Box::new(warning.clone())));
    txn.emit_event(event_type, EventObject::EarlyFraudWarning(Box::new(warning.clone())));
}
