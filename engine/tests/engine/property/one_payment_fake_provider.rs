//! A fake payment provider that tracks a single payment and executes the engine's payment tasks.

use engine::saga::{ObservedPayment, ObservedRefund, PaymentTask, PaymentTaskStep, ProviderResult};
use engine::view::{Dispute, RefundStatus};
use engine::{ProviderRefundId, RefundId};

use crate::fixtures::{START_TIME, parse_valid};

pub(crate) const PAYMENT_TOTAL: u64 = 2_000;

#[derive(Debug, Default)]
pub(crate) struct OnePaymentFakeProvider {
    pub(crate) captured_amount: Option<u64>,
    pub(crate) refunds: Vec<ObservedRefund>,
    pub(crate) disputes: Vec<Dispute>,
    /// The provider's events, one for each change to a refund or dispute. An event holds the engine's id of
    /// the refund. It holds `None` for a dispute, and for a refund that the engine did not request.
    pub(crate) events: Vec<Option<RefundId>>,
}

impl OnePaymentFakeProvider {
    /// Returns the captured amount minus the refunds that have not failed.
    pub(crate) fn refundable_amount(&self) -> u64 {
        let active = self.refunds.iter().filter(|refund| refund.status != RefundStatus::Failed);
        self.captured_amount.unwrap_or(0) - active.map(|refund| refund.amount).sum::<u64>()
    }

    pub(crate) fn has_dispute_blocking_refunds(&self) -> bool {
        self.disputes.iter().any(|dispute| &*dispute.status != "won")
    }

    /// Creates a refund, unless its amount is zero or exceeds the remaining amount, or a dispute blocks it.
    pub(crate) fn add_refund(&mut self, own_refund_id: Option<RefundId>, amount: u64, status: RefundStatus) {
        if (1..=self.refundable_amount()).contains(&amount) && !self.has_dispute_blocking_refunds() {
            let id = parse_valid(&format!("re-{}", self.refunds.len()));
            self.refunds.push(ObservedRefund { id, own_refund_id, amount, status, error: None });
            self.events.push(own_refund_id);
        }
    }

    /// Completes or fails a refund. A succeeded refund can still fail.
    pub(crate) fn settle_refund(&mut self, index: usize, status: RefundStatus) {
        let refund = self.refunds.get_mut(index);
        if let Some(refund) = refund.filter(|refund| ![status, RefundStatus::Failed].contains(&refund.status))
        {
            refund.status = status;
            self.events.push(refund.own_refund_id);
        }
    }

    /// Sets the open dispute's status to `status`. If no dispute is open, opens one, up to three in total.
    pub(crate) fn open_or_update_dispute(&mut self, status: &str) {
        let (Some(amount), dispute_count) = (self.captured_amount, self.disputes.len()) else { return };
        match self.disputes.last_mut() {
            Some(open) if open.is_open() => open.status = parse_valid(status),
            _ if dispute_count < 3 => self.disputes.push(Dispute {
                id: parse_valid(&format!("dp-{dispute_count}")),
                status: parse_valid("needs_response"),
                reason: parse_valid("fraudulent"),
                amount,
                evidence_due_by: None,
                created_at: START_TIME,
            }),
            _ => return,
        }
        self.events.push(None);
    }

    /// Runs a task and returns the results to report, in order. A new refund starts with `new_refund_status`.
    pub(crate) fn execute(
        &mut self,
        task: &PaymentTask,
        new_refund_status: RefundStatus,
    ) -> Vec<ProviderResult> {
        let result = match &task.step {
            PaymentTaskStep::Confirm { .. } if self.captured_amount.is_none() => {
                ProviderResult::Authorized { capture_before: None }
            }
            PaymentTaskStep::Confirm { .. } | PaymentTaskStep::Capture { .. } => {
                match *self.captured_amount.get_or_insert(PAYMENT_TOTAL) {
                    PAYMENT_TOTAL => ProviderResult::Captured,
                    amount => ProviderResult::PartiallyCaptured(amount),
                }
            }
            &PaymentTaskStep::Refund { refund, amount, remainder_of, provider_refund: None, .. } => {
                return self.create_refund(refund, amount, remainder_of, new_refund_status);
            }
            PaymentTaskStep::Refund { refund, provider_refund: Some(id), .. }
            | PaymentTaskStep::Recheck { refund: Some(refund), provider_refund: id } => {
                self.poll_refund(*refund, id)
            }
            &PaymentTaskStep::Sync { order, .. } => {
                ProviderResult::PaymentObserved(Box::new(ObservedPayment {
                    order,
                    captured_amount: self.captured_amount.expect("only a captured payment is read"),
                    refunds: self.refunds.clone(),
                    disputes: self.disputes.clone(),
                }))
            }
            step => panic!("unexpected task {step:?}"),
        };
        vec![result]
    }

    /// Handles a refund request, whose idempotency key consists of the refund's id and amount. A refusal is
    /// not stored under that key, so a repeated request can succeed after the first was refused.
    fn create_refund(
        &mut self,
        id: RefundId,
        amount: u64,
        remainder_of: Option<u64>,
        status: RefundStatus,
    ) -> Vec<ProviderResult> {
        let has_same_id = |refund: &&ObservedRefund| refund.own_refund_id == Some(id);
        if !self.refunds.iter().filter(has_same_id).any(|refund| refund.amount == amount) {
            self.add_refund(Some(id), amount, status);
        }
        if let Some(refund) =
            self.refunds.iter().filter(has_same_id).max_by_key(|refund| refund.amount == amount)
        {
            return vec![
                ProviderResult::RefundCreated(id, refund.id.clone()),
                self.poll_refund(id, &refund.id),
            ];
        }
        if remainder_of.is_some() && (1..amount).contains(&self.refundable_amount()) {
            assert_eq!(remainder_of, self.captured_amount, "the task states the captured amount");
            return vec![ProviderResult::RefundReduced(id, self.refundable_amount())];
        }
        vec![ProviderResult::RefundFailed(id, parse_valid("refused"))]
    }

    fn poll_refund(&self, id: RefundId, provider_id: &ProviderRefundId) -> ProviderResult {
        match self.refunds.iter().find(|refund| refund.id == *provider_id).expect("the refund exists").status
        {
            RefundStatus::Pending => ProviderResult::RefundUnchanged(id),
            RefundStatus::Succeeded => ProviderResult::RefundSucceeded(id),
            RefundStatus::Failed => ProviderResult::RefundFailed(id, parse_valid("account_closed")),
        }
    }
}
