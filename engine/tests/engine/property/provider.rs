//! A fake payment provider with its own ledger and randomized results.

use std::collections::BTreeMap;

use engine::saga::{ObservedPayment, ObservedRefund, ProviderResult, Task, TaskReport, TaskStep};
use engine::view::RefundStatus;
use engine::{IntentId, LogDuration, OrderId, ProviderRefundId};

use crate::fixtures::text;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IntentStatus {
    Open,
    Processing,
    Authorized,
    Captured,
    Cancelled,
}

/// The provider's ledger. Requests with the same idempotency key take effect once.
#[derive(Default)]
pub(crate) struct FakeProvider {
    pub(crate) intents: BTreeMap<IntentId, (IntentStatus, u64)>,
    /// Refunds by idempotency key: the intent, the amount and, once decided, whether the refund failed.
    pub(crate) refunds: BTreeMap<String, (IntentId, u64, Option<bool>)>,
}

impl FakeProvider {
    /// Executes a task and returns the report that the server would propose. The random `roll` selects the
    /// result; 0 is success.
    pub(crate) fn execute(&mut self, task: &Task, roll: u8) -> TaskReport {
        let result = match &task.step {
            TaskStep::Start if task.intent_options.is_some() => {
                ProviderResult::StartedWithWindow(LogDuration(90_000))
            }
            TaskStep::Start => ProviderResult::Started,
            TaskStep::Create { .. } => self.create(task),
            TaskStep::Confirm { intent, .. } => self.confirm(intent, roll),
            TaskStep::Poll { intent } => self.poll(intent, roll),
            TaskStep::Capture { intent, .. } => self.capture(intent, roll),
            TaskStep::Cancel { intent } => self.cancel(intent, roll),
            TaskStep::Compensate { intent, provider_refund } => {
                let amount = task.price.amount;
                match provider_refund {
                    None => {
                        let existing = self.refunds.iter().find(|(_, (refunded_intent, _, failed))| {
                            refunded_intent == intent && *failed != Some(true)
                        });
                        let key = existing
                            .map_or(format!("{intent}/{}", task.step_started_at.0), |(key, _)| key.clone());
                        ProviderResult::CompensationCreated(self.create_refund(key, intent, amount))
                    }
                    Some(provider_refund) if self.refund_fails(provider_refund, roll) => {
                        ProviderResult::CompensationFailed(text("random_failure"))
                    }
                    Some(_) => ProviderResult::Compensated,
                }
            }
            TaskStep::Refund { refund, intent, amount, provider_refund, .. } => match provider_refund {
                None => ProviderResult::RefundCreated(
                    *refund,
                    self.create_refund(refund.to_string(), intent, *amount),
                ),
                Some(provider_refund) if self.refund_fails(provider_refund, roll) => {
                    ProviderResult::RefundFailed(*refund, text("random_failure"))
                }
                Some(_) => ProviderResult::RefundSucceeded(*refund),
            },
            TaskStep::Sync { intent, order } => self.read(intent, *order),
            TaskStep::Recheck { provider_refund, refund } => {
                match (self.is_returned(provider_refund, roll), refund) {
                    (false, None) => ProviderResult::Compensated,
                    (false, Some(refund)) => ProviderResult::RefundSucceeded(*refund),
                    (true, None) => ProviderResult::CompensationFailed(text("random_failure")),
                    (true, Some(refund)) => ProviderResult::RefundFailed(*refund, text("random_failure")),
                }
            }
        };
        let Task { reservation, attempt, pending_event, .. } = *task;
        TaskReport { reservation, attempt, last_seen_event: pending_event.unwrap_or(0), result }
    }

    /// Returns an intent's captured amount minus its refunds that have not failed.
    pub(crate) fn net_captured(&self, intent: &IntentId) -> u64 {
        let Some(&(IntentStatus::Captured, amount)) = self.intents.get(intent) else { return 0 };
        let refunds = self
            .refunds
            .values()
            .filter(|(refunded_intent, _, failed)| refunded_intent == intent && *failed != Some(true));
        amount
            .checked_sub(refunds.map(|&(_, amount, _)| amount).sum())
            .expect("refunds never exceed the captured amount")
    }

    fn read(&self, intent: &IntentId, order: OrderId) -> ProviderResult {
        let refunds = self.refunds.iter().filter(|(_, (refunded_intent, ..))| refunded_intent == intent);
        let refunds = refunds.map(|(key, &(_, amount, failed))| ObservedRefund {
            id: text(&format!("re-{key}")),
            requested_as: key.parse().ok(),
            amount,
            status: failed.map_or(RefundStatus::Pending, |failed| {
                if failed { RefundStatus::Failed } else { RefundStatus::Succeeded }
            }),
            error: None,
        });
        let (captured, refunds) = (self.intents[intent].1, refunds.collect());
        ProviderResult::Synced(Box::new(ObservedPayment { order, captured, refunds, disputes: Vec::new() }))
    }

    fn create(&mut self, task: &Task) -> ProviderResult {
        let id = text::<IntentId>(&format!("pi-{}-{}", task.reservation, task.attempt));
        self.intents.entry(id.clone()).or_insert((IntentStatus::Open, task.price.amount));
        ProviderResult::Created(id)
    }

    fn confirm(&mut self, id: &IntentId, roll: u8) -> ProviderResult {
        let status = self.status_mut(id);
        if *status != IntentStatus::Open {
            return self.poll(id, 3);
        }
        match roll % 6 {
            0 | 1 => *status = IntentStatus::Authorized,
            2 => return ProviderResult::Declined(text("random_failure")),
            3 => *status = IntentStatus::Processing,
            4 => {
                *status = IntentStatus::Processing;
                return ProviderResult::ActionRequired(text("{}"));
            }
            _ if roll >= 128 => return ProviderResult::RequestFailed(text("random_failure")),
            _ => return ProviderResult::Rejected(text("random_failure")),
        }
        self.current_result(id)
    }

    fn poll(&mut self, id: &IntentId, roll: u8) -> ProviderResult {
        let status = self.status_mut(id);
        match (*status, roll % 6) {
            (IntentStatus::Processing, 0 | 1) => *status = IntentStatus::Authorized,
            (IntentStatus::Processing, 2) => {
                *status = IntentStatus::Open;
                return ProviderResult::Declined(text("random_failure"));
            }
            (IntentStatus::Processing, 4) => *status = IntentStatus::Cancelled,
            _ => {}
        }
        self.current_result(id)
    }

    fn capture(&mut self, id: &IntentId, roll: u8) -> ProviderResult {
        let status = self.status_mut(id);
        match (*status, roll % 6) {
            (IntentStatus::Authorized, 2) => *status = IntentStatus::Cancelled,
            (IntentStatus::Authorized, 3) => return ProviderResult::CaptureFailed(text("spurious")),
            (IntentStatus::Authorized, _) => *status = IntentStatus::Captured,
            _ => {}
        }
        match *status {
            IntentStatus::Cancelled => ProviderResult::CaptureFailed(text("expired")),
            _ => self.current_result(id),
        }
    }

    /// Cancels the intent, unless `roll` simulates that an operator captured it just before.
    fn cancel(&mut self, id: &IntentId, roll: u8) -> ProviderResult {
        let status = self.status_mut(id);
        *status = match *status {
            IntentStatus::Captured => IntentStatus::Captured,
            IntentStatus::Authorized if roll % 6 == 5 => IntentStatus::Captured,
            _ => IntentStatus::Cancelled,
        };
        self.current_result(id)
    }

    fn create_refund(&mut self, key: String, intent: &IntentId, amount: u64) -> ProviderRefundId {
        let id = text(&format!("re-{key}"));
        if !self.refunds.contains_key(&key) {
            assert!(amount <= self.net_captured(intent), "refund exceeds the remaining amount of {intent}");
            self.refunds.insert(key, (intent.clone(), amount, None));
        }
        id
    }

    fn refund_fails(&mut self, provider_refund: &ProviderRefundId, roll: u8) -> bool {
        let key = provider_refund.strip_prefix("re-").expect("the id was issued by this provider");
        let refund = self.refunds.get_mut(key).expect("the refund exists");
        *refund.2.get_or_insert(roll % 6 == 2)
    }

    /// Returns whether the bank has returned a succeeded refund.
    fn is_returned(&mut self, provider_refund: &ProviderRefundId, roll: u8) -> bool {
        let key = provider_refund.strip_prefix("re-").expect("the id was issued by this provider");
        let refund = self.refunds.get_mut(key).expect("the refund exists");
        if roll % 6 == 2 {
            refund.2 = Some(true);
        }
        refund.2 == Some(true)
    }

    fn current_result(&mut self, id: &IntentId) -> ProviderResult {
        match self.status_mut(id) {
            IntentStatus::Open => ProviderResult::Unchanged,
            IntentStatus::Processing => ProviderResult::Processing,
            IntentStatus::Authorized => ProviderResult::Authorized { capture_before: None },
            IntentStatus::Captured => ProviderResult::Captured,
            IntentStatus::Cancelled => ProviderResult::Cancelled,
        }
    }

    fn status_mut(&mut self, id: &IntentId) -> &mut IntentStatus {
        &mut self.intents.get_mut(id).expect("the intent exists").0
    }
}
