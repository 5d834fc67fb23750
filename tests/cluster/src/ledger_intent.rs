//! The payment intents that the Stripe simulator recorded, reduced to the fields that tests check.

use std::time::{Duration, SystemTime};

use simulator::{Account, AccountAudit, AuditedDispute, AuditedIntent, IntentStatus, RefundStatus};

/// A payment intent in the simulator's ledger. Amounts are in minor units.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerIntent {
    pub account_id: String,
    pub id: String,
    /// Sequence number across all accounts, starting at 1.
    pub sequence_number: u64,
    pub reservation_id: String,
    pub status: IntentStatus,
    pub created_at: SystemTime,
    /// Number of charges, including failed ones.
    pub charge_count: usize,
    /// Number of refunds, including failed ones.
    pub refund_count: usize,
    /// The cluster's refunds that the provider has made more than once.
    pub repeated_refunds: Vec<String>,
    /// The amount that was requested.
    pub amount: i64,
    pub captured_amount: i64,
    /// Total of the refunds that succeeded and have not failed since.
    pub refunded_amount: i64,
    /// Total of the pending refunds.
    pub pending_refund_amount: i64,
    /// Times at which the simulator will change the status of a pending or succeeded refund.
    pub refund_transition_times: Vec<SystemTime>,
    /// Id and status of each dispute.
    pub disputes: Vec<(String, String)>,
}

impl LedgerIntent {
    /// Returns the intents of an account.
    pub fn from_account(account: &AccountAudit) -> impl Iterator<Item = LedgerIntent> {
        account.intents.iter().map(|intent| LedgerIntent::from_audit(&account.account, intent))
    }

    fn from_audit(account_id: &str, intent: &AuditedIntent) -> LedgerIntent {
        let pending_refunds = intent.refunds.iter().filter(|refund| refund.status == RefundStatus::Pending);
        let repeated_refunds = intent.refund_counts.iter().filter(|(_, count)| **count > 1);
        LedgerIntent {
            account_id: account_id.to_owned(),
            id: intent.id.clone(),
            sequence_number: intent.order,
            reservation_id: intent.metadata.get("reservation").cloned().unwrap_or_default(),
            status: intent.status,
            created_at: SystemTime::UNIX_EPOCH + Duration::from_secs(intent.created.unsigned_abs()),
            charge_count: intent.charges.len(),
            refund_count: intent.refunds.len(),
            repeated_refunds: repeated_refunds.map(|(id, _)| id.clone()).collect(),
            amount: intent.amount,
            captured_amount: intent.captured,
            refunded_amount: intent.refunded,
            pending_refund_amount: pending_refunds.map(|refund| refund.amount).sum(),
            refund_transition_times: intent
                .refunds
                .iter()
                .filter_map(|refund| Some(from_unix_ms(refund.changes_at?)))
                .collect(),
            disputes: intent.disputes.iter().map(id_and_status).collect(),
        }
    }

    /// Returns the number of the intent's account, starting at 1.
    pub fn account_number(&self) -> u16 {
        self.account_id.trim_start_matches("acct_1flashsale").parse().expect("a number")
    }

    /// Returns the secret API key of the intent's account.
    pub fn secret_key(&self) -> String {
        Account::numbered(self.account_number()).secret_key
    }

    /// Returns the captured amount minus refunds.
    pub fn net_captured_amount(&self) -> i64 {
        self.captured_amount - self.refunded_amount
    }

    /// Returns whether the intent is authorized but not yet captured or cancelled.
    pub fn is_uncaptured(&self) -> bool {
        self.status == IntentStatus::RequiresCapture
    }
}

fn id_and_status(dispute: &AuditedDispute) -> (String, String) {
    let status = serde_json::json!(dispute.status);
    (dispute.id.clone(), status.as_str().expect("a status is a string").to_owned())
}

fn from_unix_ms(ms: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(ms.unsigned_abs())
}

/// Builds an intent for unit tests of the payment checks.
#[cfg(test)]
pub(crate) fn test_intent(
    reservation_id: &str,
    status: IntentStatus,
    captured_amount: i64,
    refunded_amount: i64,
) -> LedgerIntent {
    LedgerIntent {
        account_id: "acct".to_owned(),
        id: format!("pi-{reservation_id}"),
        sequence_number: 1,
        reservation_id: reservation_id.to_owned(),
        status,
        created_at: SystemTime::UNIX_EPOCH,
        charge_count: 1,
        refund_count: usize::from(refunded_amount > 0),
        repeated_refunds: Vec::new(),
        amount: 10,
        captured_amount,
        refunded_amount,
        pending_refund_amount: 0,
        refund_transition_times: Vec::new(),
        disputes: Vec::new(),
    }
}
