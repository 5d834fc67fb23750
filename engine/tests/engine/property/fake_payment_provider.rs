//! A fake payment provider with its own ledger and randomized results.

use std::collections::BTreeMap;

use engine::saga::{
    ObservedPayment, ObservedRefund, PaymentTask, PaymentTaskReport, PaymentTaskStep, ProviderResult,
};
use engine::view::RefundStatus;
use engine::{DurationMillis, IntentId, OrderId, ProviderRefundId};

use crate::fixtures::parse_valid;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IntentStatus {
    Open,
    Processing,
    Authorized,
    Captured,
    Cancelled,
}

/// The payment intents and refunds that the fake provider has recorded. Requests with the same idempotency
/// key take effect once.
#[derive(Default)]
pub(crate) struct FakePaymentProvider {
    pub(crate) intents: BTreeMap<IntentId, (IntentStatus, u64)>,
    /// Refunds by idempotency key: the intent, the amount and, once decided, whether the refund failed.
    pub(crate) refunds: BTreeMap<String, (IntentId, u64, Option<bool>)>,
}

impl FakePaymentProvider {
    /// Executes a payment task and returns the report that a real node would submit to the shard. The random
    /// `roll` selects the result; 0 is success.
    pub(crate) fn execute(&mut self, task: &PaymentTask, roll: u8) -> PaymentTaskReport {
        let result = match &task.step {
            PaymentTaskStep::Start if task.intent_options.is_some() => {
                ProviderResult::StartedWithWindow(DurationMillis(90_000))
            }
            PaymentTaskStep::Start => ProviderResult::Started,
            PaymentTaskStep::Create { .. } => self.create_intent(task),
            PaymentTaskStep::Confirm { intent, .. } => self.confirm(intent, roll),
            PaymentTaskStep::Poll { intent } => self.poll(intent, roll),
            PaymentTaskStep::Capture { intent, .. } => self.capture(intent, roll),
            PaymentTaskStep::Cancel { intent } => self.cancel(intent, roll),
            PaymentTaskStep::Compensate { intent, provider_refund } => {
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
                    Some(provider_refund) if self.decide_refund_failure(provider_refund, roll) => {
                        ProviderResult::CompensationFailed(parse_valid("random_failure"))
                    }
                    Some(_) => ProviderResult::Compensated,
                }
            }
            PaymentTaskStep::Refund { refund, intent, amount, provider_refund, .. } => {
                match provider_refund {
                    None => ProviderResult::RefundCreated(
                        *refund,
                        self.create_refund(refund.to_string(), intent, *amount),
                    ),
                    Some(provider_refund) if self.decide_refund_failure(provider_refund, roll) => {
                        ProviderResult::RefundFailed(*refund, parse_valid("random_failure"))
                    }
                    Some(_) => ProviderResult::RefundSucceeded(*refund),
                }
            }
            PaymentTaskStep::FindRefund { .. } => {
                unreachable!("this provider reports every refund's outcome")
            }
            PaymentTaskStep::Sync { intent, order } => self.observe_payment(intent, *order),
            PaymentTaskStep::Recheck { provider_refund, refund } => {
                match (self.decide_late_refund_failure(provider_refund, roll), refund) {
                    (false, None) => ProviderResult::Compensated,
                    (false, Some(refund)) => ProviderResult::RefundSucceeded(*refund),
                    (true, None) => ProviderResult::CompensationFailed(parse_valid("random_failure")),
                    (true, Some(refund)) => {
                        ProviderResult::RefundFailed(*refund, parse_valid("random_failure"))
                    }
                }
            }
        };
        let PaymentTask { reservation, attempt, pending_event, .. } = *task;
        PaymentTaskReport {
            reservation,
            attempt,
            marks: Default::default(),
            last_seen_event: pending_event.unwrap_or(0),
            result,
        }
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

    fn observe_payment(&self, intent: &IntentId, order: OrderId) -> ProviderResult {
        let refunds = self.refunds.iter().filter(|(_, (refunded_intent, ..))| refunded_intent == intent);
        let refunds = refunds.map(|(key, &(_, amount, failed))| ObservedRefund {
            id: parse_valid(&format!("re-{key}")),
            own_refund_id: key.parse().ok(),
            amount,
            status: failed.map_or(RefundStatus::Pending, |failed| {
                if failed { RefundStatus::Failed } else { RefundStatus::Succeeded }
            }),
            error: None,
        });
        let (captured_amount, refunds) = (self.intents[intent].1, refunds.collect());
        ProviderResult::PaymentObserved(Box::new(ObservedPayment {
            order,
            captured_amount,
            refunds,
            disputes: Vec::new(),
        }))
    }

    fn create_intent(&mut self, task: &PaymentTask) -> ProviderResult {
        let id = parse_valid::<IntentId>(&format!("pi-{}-{}", task.reservation, task.attempt));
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
            2 => return ProviderResult::Declined(parse_valid("random_failure")),
            3 => *status = IntentStatus::Processing,
            4 => {
                *status = IntentStatus::Processing;
                return ProviderResult::ActionRequired(parse_valid("{}"));
            }
            _ if roll >= 128 => return ProviderResult::RequestFailed(parse_valid("random_failure")),
            _ => return ProviderResult::Rejected(parse_valid("random_failure")),
        }
        self.current_result(id)
    }

    fn poll(&mut self, id: &IntentId, roll: u8) -> ProviderResult {
        let status = self.status_mut(id);
        match (*status, roll % 6) {
            (IntentStatus::Processing, 0 | 1) => *status = IntentStatus::Authorized,
            (IntentStatus::Processing, 2) => {
                *status = IntentStatus::Open;
                return ProviderResult::Declined(parse_valid("random_failure"));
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
            (IntentStatus::Authorized, 3) => return ProviderResult::CaptureFailed(parse_valid("spurious")),
            (IntentStatus::Authorized, _) => *status = IntentStatus::Captured,
            _ => {}
        }
        match *status {
            IntentStatus::Cancelled => ProviderResult::CaptureFailed(parse_valid("expired")),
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
        let id = parse_valid(&format!("re-{key}"));
        if !self.refunds.contains_key(&key) {
            assert!(amount <= self.net_captured(intent), "refund exceeds the remaining amount of {intent}");
            self.refunds.insert(key, (intent.clone(), amount, None));
        }
        id
    }

    fn decide_refund_failure(&mut self, provider_refund: &ProviderRefundId, roll: u8) -> bool {
        let key = provider_refund.strip_prefix("re-").expect("the id was issued by this provider");
        let refund = self.refunds.get_mut(key).expect("the refund exists");
        *refund.2.get_or_insert(roll % 6 == 2)
    }

    /// Uses `roll` to decide whether the bank sends back a refund that had succeeded, which makes the refund
    /// fail. Returns whether the refund has failed.
    fn decide_late_refund_failure(&mut self, provider_refund: &ProviderRefundId, roll: u8) -> bool {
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
