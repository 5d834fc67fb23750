//! The provider's record of one payment, and an executor that runs the engine's tasks against it.

use engine::saga::{ObservedPayment, ObservedRefund, ProviderResult, Task, TaskStep};
use engine::view::{Dispute, RefundStatus};
use engine::{ProviderRefundId, RefundId};

use crate::fixtures::{START, text};

/// The payment's total.
pub(crate) const TOTAL: u64 = 2_000;

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) captured: Option<u64>,
    pub(crate) refunds: Vec<ObservedRefund>,
    pub(crate) disputes: Vec<Dispute>,
    /// One event per change to a refund or dispute, with the engine's refund id from the metadata.
    pub(crate) events: Vec<Option<RefundId>>,
}

impl Ledger {
    /// Returns the captured amount minus the refunds that have not failed.
    pub(crate) fn remaining(&self) -> u64 {
        let active = self.refunds.iter().filter(|refund| refund.status != RefundStatus::Failed);
        self.captured.unwrap_or(0) - active.map(|refund| refund.amount).sum::<u64>()
    }

    pub(crate) fn blocks_refunds(&self) -> bool {
        self.disputes.iter().any(|dispute| &*dispute.status != "won")
    }

    /// Creates a refund, unless its amount is zero or exceeds the remaining amount, or a dispute blocks it.
    pub(crate) fn refund(&mut self, requested_as: Option<RefundId>, amount: u64, status: RefundStatus) {
        if (1..=self.remaining()).contains(&amount) && !self.blocks_refunds() {
            let id = text(&format!("re-{}", self.refunds.len()));
            self.refunds.push(ObservedRefund { id, requested_as, amount, status, error: None });
            self.events.push(requested_as);
        }
    }

    /// Completes or fails a refund. A succeeded refund can still fail.
    pub(crate) fn settle(&mut self, index: usize, status: RefundStatus) {
        let refund = self.refunds.get_mut(index);
        if let Some(refund) = refund.filter(|refund| ![status, RefundStatus::Failed].contains(&refund.status))
        {
            refund.status = status;
            self.events.push(refund.requested_as);
        }
    }

    /// Gives the open dispute this status, or opens a dispute if none is open.
    pub(crate) fn dispute(&mut self, status: &str) {
        let (Some(amount), count) = (self.captured, self.disputes.len()) else { return };
        match self.disputes.last_mut() {
            Some(open) if open.is_open() => open.status = text(status),
            _ if count < 3 => self.disputes.push(Dispute {
                id: text(&format!("dp-{count}")),
                status: text("needs_response"),
                reason: text("fraudulent"),
                amount,
                evidence_due_by: None,
                created_at: START,
            }),
            _ => return,
        }
        self.events.push(None);
    }

    /// Runs a task and returns the results to report, in order. A new refund starts with `status`.
    pub(crate) fn execute(&mut self, task: &Task, status: RefundStatus) -> Vec<ProviderResult> {
        let result = match &task.step {
            TaskStep::Confirm { .. } if self.captured.is_none() => {
                ProviderResult::Authorized { capture_before: None }
            }
            TaskStep::Confirm { .. } | TaskStep::Capture { .. } => {
                match *self.captured.get_or_insert(TOTAL) {
                    TOTAL => ProviderResult::Captured,
                    amount => ProviderResult::PartiallyCaptured(amount),
                }
            }
            &TaskStep::Refund { refund, amount, remainder_of, provider_refund: None, .. } => {
                return self.create_refund(refund, amount, remainder_of, status);
            }
            TaskStep::Refund { refund, provider_refund: Some(id), .. }
            | TaskStep::Recheck { refund: Some(refund), provider_refund: id } => self.poll(*refund, id),
            &TaskStep::Sync { order, .. } => ProviderResult::Synced(Box::new(ObservedPayment {
                order,
                captured: self.captured.expect("only a captured payment is read"),
                refunds: self.refunds.clone(),
                disputes: self.disputes.clone(),
            })),
            step => panic!("unexpected task {step:?}"),
        };
        vec![result]
    }

    /// Sends a refund request to the provider. Its idempotency key consists of the refund's id and amount. A
    /// refusal is not stored under that key, so a repeated request can succeed after the first was refused.
    fn create_refund(
        &mut self,
        id: RefundId,
        amount: u64,
        remainder_of: Option<u64>,
        status: RefundStatus,
    ) -> Vec<ProviderResult> {
        let is_own = |refund: &&ObservedRefund| refund.requested_as == Some(id);
        if !self.refunds.iter().filter(is_own).any(|refund| refund.amount == amount) {
            self.refund(Some(id), amount, status);
        }
        if let Some(refund) = self.refunds.iter().filter(is_own).max_by_key(|refund| refund.amount == amount)
        {
            return vec![ProviderResult::RefundCreated(id, refund.id.clone()), self.poll(id, &refund.id)];
        }
        if remainder_of.is_some() && (1..amount).contains(&self.remaining()) {
            assert_eq!(remainder_of, self.captured, "the task states the captured amount");
            return vec![ProviderResult::RefundReduced(id, self.remaining())];
        }
        vec![ProviderResult::RefundFailed(id, text("refused"))]
    }

    fn poll(&self, id: RefundId, provider_id: &ProviderRefundId) -> ProviderResult {
        match self.refunds.iter().find(|refund| refund.id == *provider_id).expect("the refund exists").status
        {
            RefundStatus::Pending => ProviderResult::RefundUnchanged(id),
            RefundStatus::Succeeded => ProviderResult::RefundSucceeded(id),
            RefundStatus::Failed => ProviderResult::RefundFailed(id, text("account_closed")),
        }
    }
}
