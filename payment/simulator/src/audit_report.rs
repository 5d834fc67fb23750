//! A report of every payment intent, charge, refund, dispute and idempotency key that the Stripe simulator
//! stores. Tests compare the report with the records of the application under test.

use std::collections::{BTreeMap, HashMap};

use serde::Serialize;

use crate::object::{
    Charge, ChargeStatus, Dispute, DisputeStatus, Intent, IntentStatus, Metadata, Refund, RefundStatus,
};
use crate::store::AccountStore;

#[derive(Clone, Debug, Serialize)]
pub struct LedgerAudit {
    /// One audit per account, in the order of [`Options::accounts`](crate::Options::accounts).
    pub accounts: Vec<AccountAudit>,
}

#[derive(Clone, Debug, Serialize)]
pub struct AccountAudit {
    pub account: String,
    pub totals: AuditTotals,
    /// All intents, oldest first.
    pub intents: Vec<AuditedIntent>,
    /// All stored idempotency keys, oldest first.
    pub keys: Vec<AuditedKey>,
}

/// Aggregates for one account. Amounts are in minor units, summed across currencies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AuditTotals {
    pub intents: u64,
    /// Number of intents that are authorized and awaiting capture.
    pub held: u64,
    pub captured_charges: u64,
    /// Total amount captured.
    pub captured: i64,
    /// Number of refunds whose current status is `succeeded`.
    pub refunds: u64,
    /// Total amount of succeeded refunds.
    pub refunded: i64,
    /// Total amount of pending refunds.
    pub refund_pending: i64,
    pub events: u64,
    /// Number of pending webhook deliveries.
    pub deliveries_owed: u64,
    /// Number of stored idempotency keys.
    pub keys: u64,
    /// Number of writes that were answered with a 500 and are still to be executed.
    pub late_requests: u64,
    /// Invariant violations. Empty unless the simulator itself has a bug.
    pub violations: Vec<String>,
}

/// An intent with its charges, refunds and disputes.
#[derive(Clone, Debug, Serialize)]
pub struct AuditedIntent {
    pub id: String,
    /// Position of the intent in creation order across all accounts, starting at 1.
    pub order: u64,
    pub status: IntentStatus,
    /// Requested amount.
    pub amount: i64,
    pub currency: String,
    pub captured: i64,
    /// Total amount of succeeded refunds.
    pub refunded: i64,
    /// Creation time in seconds since the Unix epoch.
    pub created: i64,
    /// Metadata set by the client.
    pub metadata: Metadata,
    /// One charge per authorization attempt.
    pub charges: Vec<AuditedCharge>,
    /// Refunds of all charges.
    pub refunds: Vec<AuditedRefund>,
    /// Number of refunds that have not failed, for each value of `metadata[refund]`. More than one was paid twice.
    pub refund_counts: BTreeMap<String, u64>,
    /// Disputes of all charges, oldest first.
    pub disputes: Vec<AuditedDispute>,
}

#[derive(Clone, Debug, Serialize)]
pub struct AuditedCharge {
    pub id: String,
    /// Result of the authorization.
    pub status: ChargeStatus,
    /// Amount authorized or declined.
    pub amount: i64,
    pub captured: bool,
    pub amount_captured: i64,
    pub expired: bool,
    pub decline_code: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct AuditedRefund {
    pub id: String,
    /// Id of the refunded charge.
    pub charge: String,
    pub amount: i64,
    pub status: RefundStatus,
    /// Time of the next scheduled status change, in milliseconds on the simulator's clock. Even a succeeded
    /// refund can fail later, if the cardholder's bank rejects it.
    pub changes_at: Option<i64>,
    /// Metadata set by the client.
    pub metadata: Metadata,
}

#[derive(Clone, Debug, Serialize)]
pub struct AuditedDispute {
    pub id: String,
    pub amount: i64,
    pub status: DisputeStatus,
    pub reason: String,
}

#[derive(Clone, Debug, Serialize)]
pub struct AuditedKey {
    pub key: String,
    /// Path of the request that used the key.
    pub path: String,
    /// HTTP status of the stored response.
    pub status: u16,
    /// Id of the first request that used the key.
    pub request: String,
    /// The time at which the request ran, in milliseconds since the Unix epoch.
    pub at: i64,
}

impl AccountAudit {
    pub(crate) fn new(store: &AccountStore) -> AccountAudit {
        AccountAudit {
            account: store.id.clone(),
            totals: compute_totals(store),
            intents: audited_intents(store, 0, usize::MAX),
            keys: audited_keys(store).collect(),
        }
    }
}

/// Computes the totals of an account and checks its invariants.
pub(crate) fn compute_totals(store: &AccountStore) -> AuditTotals {
    let to_u64 = |number: usize| u64::try_from(number).unwrap_or(u64::MAX);
    let mut totals = AuditTotals {
        intents: to_u64(store.intents.rows().len()),
        events: to_u64(store.events.rows().len()),
        deliveries_owed: to_u64(store.pending_webhook_deliveries.len()),
        keys: to_u64(store.idempotency_keys.stored_responses().count()),
        late_requests: to_u64(store.late_requests.len()),
        ..AuditTotals::default()
    };

    let mut captures_by_intent: HashMap<&str, u64> = HashMap::new();
    for charge in store.charges.rows() {
        if charge.captured {
            totals.captured_charges += 1;
            totals.captured += charge.amount_captured;
            *captures_by_intent.entry(&charge.intent).or_default() += 1;
        }
        totals.violations.extend(charge_violation(store, charge));
    }

    for refund in store.refunds.rows() {
        match refund.status {
            RefundStatus::Succeeded => {
                totals.refunds += 1;
                totals.refunded += refund.amount;
            }
            RefundStatus::Pending => totals.refund_pending += refund.amount,
            RefundStatus::Failed => {}
        }
    }

    for intent in store.intents.rows() {
        totals.held += u64::from(intent.status == IntentStatus::RequiresCapture);
        let capture_count = captures_by_intent.get(intent.id.as_str()).copied().unwrap_or(0);
        if capture_count != u64::from(intent.status == IntentStatus::Succeeded) {
            let status = intent.status.as_str();
            totals
                .violations
                .push(format!("{} is {status} and has {capture_count} captured charges", intent.id));
        }
    }

    totals
}

/// Checks that the authorized, captured and refunded amounts of a charge are consistent.
fn charge_violation(store: &AccountStore, charge: &Charge) -> Option<String> {
    let refunds = charge.refunds.iter().filter_map(|id| store.refunds.get(id));
    let refunded: i64 =
        refunds.filter(|refund| refund.status != RefundStatus::Failed).map(|refund| refund.amount).sum();
    if charge.captured && refunded != charge.amount_refunded {
        return Some(format!(
            "{} has amount_refunded {}, but its refunds total {refunded}",
            charge.id, charge.amount_refunded
        ));
    }
    let is_consistent = charge.amount_captured <= charge.amount && refunded <= charge.amount_captured;
    (!is_consistent).then(|| {
        format!(
            "{} has inconsistent amounts: {refunded} refunded, {} captured",
            charge.id, charge.amount_captured
        )
    })
}

/// Returns a page of intents, oldest first.
pub(crate) fn audited_intents(store: &AccountStore, offset: usize, limit: usize) -> Vec<AuditedIntent> {
    let mut charges_by_intent: HashMap<&str, Vec<&Charge>> = HashMap::new();
    for charge in store.charges.rows() {
        charges_by_intent.entry(&charge.intent).or_default().push(charge);
    }
    let page = store.intents.rows().iter().skip(offset).take(limit);
    page.map(|intent| {
        let charges = charges_by_intent.get(intent.id.as_str()).map(Vec::as_slice).unwrap_or_default();
        audited_intent(store, intent, charges)
    })
    .collect()
}

fn audited_intent(store: &AccountStore, intent: &Intent, charges: &[&Charge]) -> AuditedIntent {
    let ids = charges.iter().flat_map(|charge| &charge.refunds);
    let refunds: Vec<&Refund> = ids.filter_map(|id| store.refunds.get(id)).collect();
    let succeeded = refunds.iter().filter(|refund| refund.status == RefundStatus::Succeeded);

    let mut refund_counts = BTreeMap::new();
    for refund in refunds.iter().filter(|refund| refund.status != RefundStatus::Failed) {
        if let Some(reference) = refund.metadata.get("refund") {
            *refund_counts.entry(reference.clone()).or_default() += 1;
        }
    }

    AuditedIntent {
        id: intent.id.clone(),
        order: intent.order,
        status: intent.status,
        amount: intent.amount,
        currency: intent.currency.clone(),
        captured: charges.iter().map(|charge| charge.amount_captured).sum(),
        refunded: succeeded.map(|refund| refund.amount).sum(),
        created: intent.created,
        metadata: intent.metadata.clone(),
        charges: charges.iter().map(|charge| audited_charge(charge)).collect(),
        refunds: refunds.into_iter().map(audited_refund).collect(),
        refund_counts,
        disputes: charges
            .iter()
            .flat_map(|charge| store.charge_disputes(charge))
            .map(audited_dispute)
            .collect(),
    }
}

fn audited_charge(charge: &Charge) -> AuditedCharge {
    AuditedCharge {
        id: charge.id.clone(),
        status: charge.status,
        amount: charge.amount,
        captured: charge.captured,
        amount_captured: charge.amount_captured,
        expired: charge.expired,
        decline_code: charge.decline_code.clone(),
    }
}

fn audited_refund(refund: &Refund) -> AuditedRefund {
    AuditedRefund {
        id: refund.id.clone(),
        charge: refund.charge.clone(),
        amount: refund.amount,
        status: refund.status,
        changes_at: refund.transition.map(|transition| transition.at),
        metadata: refund.metadata.clone(),
    }
}

fn audited_dispute(dispute: &Dispute) -> AuditedDispute {
    AuditedDispute {
        id: dispute.id.clone(),
        amount: dispute.amount,
        status: dispute.status,
        reason: dispute.reason.clone(),
    }
}

/// Returns the stored idempotency keys, oldest first.
pub(crate) fn audited_keys(store: &AccountStore) -> impl Iterator<Item = AuditedKey> {
    store.idempotency_keys.stored_responses().map(|record| AuditedKey {
        key: record.key.clone(),
        path: record.path.clone(),
        status: record.status,
        request: record.request.clone(),
        at: record.at,
    })
}
