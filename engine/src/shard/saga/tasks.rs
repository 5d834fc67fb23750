//! Derives the pending payment tasks (calls to the payment provider) from a shard's state. A saga records one
//! reservation's payment attempts, and counts as open while it has a task.

use crate::codec::OmittedIfDefault;
use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::state::orders::order::Order;
use crate::state::orders::refund::RefundOrigin;
use crate::state::orders::saga::{PaymentAttempt, PaymentStage};
use crate::state::reservation::Reservation;
use crate::types::saga::{PaymentTask, PaymentTaskExtension, PaymentTaskStep, SagaTasks};
use crate::types::view::{AlarmCounts, AlarmCountsExtension, CaptureStatus};
use crate::types::{Money, ReservationId, UnixMillis};

impl Shard {
    /// Iterates over the tasks of the open sagas in reservation id order, starting after `after`. A new
    /// leader loads them page by page. Cost: O(log sagas + items read).
    pub fn payment_tasks(&self, after: Option<ReservationId>) -> impl Iterator<Item = SagaTasks> {
        self.pending_payment_tasks
            .reservations_with_tasks(after)
            .map(|reservation| self.payment_tasks_of(reservation))
    }

    /// Returns the pending tasks of a reservation and its order. An unknown reservation has none.
    pub fn payment_tasks_of(&self, reservation: ReservationId) -> SagaTasks {
        let saga = self.sagas.find(reservation).zip(self.reservations.find(reservation));
        let payment_tasks = saga.into_iter().flat_map(|(saga, slot)| {
            let numbered_attempts = saga.numbered_attempts();
            numbered_attempts.filter_map(move |(attempt, payment)| {
                self.payment_task(self.reservations.at(slot), attempt, payment)
            })
        });
        let mut refund_slots = self.pending_payment_tasks.open_refunds(reservation).collect::<Vec<_>>();
        refund_slots
            .sort_unstable_by_key(|&slot| (self.refunds.at(slot).created_at, self.refunds.at(slot).id));
        let mut orders = self
            .pending_payment_tasks
            .orders_to_sync(reservation)
            .map(|slot| self.orders.at(slot))
            .collect::<Vec<_>>();
        orders.sort_unstable_by_key(|order| order.id);
        let refund_tasks = refund_slots.into_iter().filter_map(|slot| self.refund_task(slot));
        let sync_tasks = orders.into_iter().filter_map(|order| self.sync_task(order));
        let tasks = payment_tasks.chain(refund_tasks).chain(sync_tasks);
        SagaTasks { reservation, tasks: tasks.filter_map(|task| self.runnable_task(task)).collect() }
    }

    /// Returns the complete task set of each saga that changed since the last call, in reservation id order.
    /// An empty set means that no task remains. After a snapshot load, returns all open sagas.
    ///
    /// Every replica must call this after it applies a batch, even a follower. Each replica keeps its own set
    /// of changed sagas, which otherwise grows by one id per saga.
    pub fn take_changed_tasks(&mut self) -> Vec<SagaTasks> {
        let changed = self.pending_payment_tasks.take_changed();
        changed.into_iter().map(|reservation| self.payment_tasks_of(reservation)).collect()
    }

    /// Counts the payments and refunds that need an operator's attention, in O(1).
    pub fn alarms(&self) -> AlarmCounts {
        AlarmCounts {
            disputed: OmittedIfDefault(self.orders.disputed_count()),
            refund_returned: self.orders.unpaid_refund_count(),
            extension: AlarmCountsExtension {
                refund_unknown: self.pending_payment_tasks.unknown_refund_count(),
            },
            ..self.sagas.alarms()
        }
    }

    fn payment_task(
        &self,
        reservation: &Reservation,
        attempt_number: u8,
        payment: &PaymentAttempt,
    ) -> Option<PaymentTask> {
        let release_by = reservation.release_by();
        let (step, deadline) = match &payment.stage {
            // After a restore, repeating the creation finds the intent that the old cluster may have
            // completed. The confirmation keeps its deadline, so that no card is charged late.
            PaymentStage::Queued => (PaymentTaskStep::Start, self.postpone_if_restored(payment, release_by)),
            PaymentStage::Started => (
                PaymentTaskStep::Create { method: payment.payment_method.clone()? },
                self.postpone_if_restored(payment, payment.pay_by(release_by)),
            ),
            PaymentStage::Created => {
                let intent = payment.intent.clone()?;
                let method = payment.payment_method.clone()?;
                let return_url = payment.return_url.clone();
                (PaymentTaskStep::Confirm { intent, method, return_url }, payment.pay_by(release_by))
            }
            PaymentStage::Processing | PaymentStage::RequiresAction(_) => {
                (PaymentTaskStep::Poll { intent: payment.intent.clone()? }, payment.pay_by(release_by))
            }
            PaymentStage::Authorized => {
                let due = payment.capture_before.unwrap_or(UnixMillis::NEVER);
                (PaymentTaskStep::Capture { intent: payment.intent.clone()?, order: payment.order }, due)
            }
            PaymentStage::Cancelling | PaymentStage::Declined | PaymentStage::Unsettled => {
                (PaymentTaskStep::Cancel { intent: payment.intent.clone()? }, UnixMillis::NEVER)
            }
            PaymentStage::Compensating => {
                let intent = payment.intent.clone()?;
                let provider_refund = payment.compensating_refund_id.clone();
                (PaymentTaskStep::Compensate { intent, provider_refund }, UnixMillis::NEVER)
            }
            PaymentStage::Closed if payment.needs_poll() => {
                (PaymentTaskStep::Poll { intent: payment.intent.clone()? }, UnixMillis::NEVER)
            }
            PaymentStage::Closed => {
                let due = payment.open_until().filter(|until| self.now < *until)?;
                (
                    PaymentTaskStep::Recheck {
                        provider_refund: payment.compensating_refund_id.clone()?,
                        refund: None,
                    },
                    due,
                )
            }
            PaymentStage::Captured => return None,
        };

        Some(PaymentTask {
            reservation: reservation.id,
            attempt: attempt_number,
            account: payment.account.clone(),
            product: self.products.at(reservation.product_slot).id.clone(),
            buyer: self.buyers.id(reservation.buyer_slot).clone(),
            price: Money {
                amount: payment.settings.amount.unwrap_or(reservation.amount),
                ..reservation.price()
            },
            step_started_at: payment.step_started_at,
            deadline,
            pending_event: payment.event_counter.pending_event(),
            intent_options: payment.settings.intent_options.clone(),
            extension: PaymentTaskExtension::default(),
            step,
        })
    }

    /// Returns a refund's task, or `None` if the refund needs no provider call or the payment is not captured
    /// yet.
    fn refund_task(&self, slot: StorageSlot) -> Option<PaymentTask> {
        let refund = self.refunds.at(slot);
        let order = self.orders.at(refund.order);
        let provider_state = refund.provider_refund.as_ref()?;
        let payment = order.provider_payment.as_ref()?;

        let deadline = refund.open_until().filter(|until| self.now < *until)?;
        let intent = payment.intent.clone();
        let amount = refund.amount;
        let provider_refund = provider_state.id.clone();
        let step = match provider_refund {
            None if refund.is_outcome_unknown() => PaymentTaskStep::FindRefund { refund: refund.id, intent },
            Some(provider_refund) if deadline != UnixMillis::NEVER => {
                PaymentTaskStep::Recheck { provider_refund, refund: Some(refund.id) }
            }
            provider_refund => {
                let remainder_of =
                    matches!(refund.origin(), RefundOrigin::Remainder(_)).then(|| order.paid_amount());
                PaymentTaskStep::Refund { refund: refund.id, intent, amount, remainder_of, provider_refund }
            }
        };
        let step_started_at = refund.created_at;
        let pending_event = provider_state.event_counter.pending_event();
        Some(PaymentTask { step_started_at, deadline, pending_event, ..self.order_task(order, step)? })
    }

    /// Returns the task that reads an order's payment, with its refunds and disputes, from the provider.
    fn sync_task(&self, order: &Order) -> Option<PaymentTask> {
        let step = PaymentTaskStep::Sync {
            intent: order.provider_payment.as_ref()?.intent.clone(),
            order: order.id,
        };
        Some(PaymentTask { pending_event: order.pending_sync_request(), ..self.order_task(order, step)? })
    }

    /// Builds a task for an order's payment, with no deadline. Returns `None` until the payment is captured.
    fn order_task(&self, order: &Order, step: PaymentTaskStep) -> Option<PaymentTask> {
        let payment = order
            .provider_payment
            .as_ref()
            .filter(|payment| payment.capture_status == CaptureStatus::Captured)?;
        Some(PaymentTask {
            reservation: order.reservation,
            attempt: payment.attempt_number,
            account: payment.account.clone(),
            product: self.products.at(order.product).id.clone(),
            buyer: self.buyers.id(order.buyer).clone(),
            price: order.price(),
            step_started_at: order.created_at,
            deadline: UnixMillis::NEVER,
            pending_event: None,
            intent_options: None,
            extension: PaymentTaskExtension { is_test_order: payment.marks.is_test_mode },
            step,
        })
    }
}
