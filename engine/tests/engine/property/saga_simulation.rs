//! Simulates the payment saga with one shard and a fake payment provider. The shard issues tasks (provider
//! calls to make), and the simulation runs them and reports the results to the shard. It also reruns outdated
//! tasks, as a deposed leader would.

use std::collections::BTreeSet;

use engine::command::{
    AbandonPayment, Pay, ProviderEvent, Purchase, Refund, Reserve, ReturnUnits, UpgradeStateMachine,
};
use engine::record_lists::{self, ListFilter, ShardListIndex};
use engine::saga::{PaymentParams, PaymentTask, PaymentTaskReport, PaymentTaskStep};
use engine::view::{AlarmCounts, CaptureStatus, OrderStatus, OrderView};
use engine::{
    Command, EditReservation, ExtraChargeKind, ExtraChargeLine, Proposal, Query, Shard, ShardResponse,
    UnixMillis,
};
use proptest::prelude::*;

use super::fake_payment_provider::{FakePaymentProvider, IntentStatus};
use super::replica::Replica;
use crate::fixtures::{
    START_TIME, UPGRADE_STATE_MACHINE_TO_V2, apply, cancel_reservation_command, order_id, parse_valid,
    refund_id, reload_from_snapshot, reservation_id, reserve_one_unit, return_id,
};

/// One step of the simulation. An index into the tasks or reports wraps around at the end of that list.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    Purchase(u64, u64),
    Reserve(u64),
    Pay(u64, u64),
    Cancel(u64),
    Refund(u64, u64, Option<u64>, bool),
    ProviderEvent(u64, u8),
    UpgradeStateMachineToV2,
    /// Sets a reservation's quantity and shipping charge.
    EditReservation(u64, u32, i64),
    AbandonPayment(u64),
    ReturnUnits(u64),
    /// Executes the pending task at an index. The `u8` selects the provider's result, and the flag says
    /// whether that result is reported to the shard.
    ExecuteTask(usize, u8, bool),
    /// Like `ExecuteTask`, but chooses among all tasks that were ever pending.
    ExecuteStaleTask(usize, u8, bool),
    /// Sends the shard the report of an earlier task, so that the report arrives late or twice.
    RedeliverReport(usize),
    WaitMillis(u64),
    ReloadFromSnapshot,
}

pub(crate) fn actions_strategy(max_len: usize) -> impl Strategy<Value = Vec<Action>> {
    let id = || 0..24_u64;
    let action = prop_oneof![
        6 => (id(), id()).prop_map(|(reservation, order)| Action::Purchase(reservation, order)),
        2 => id().prop_map(Action::Reserve),
        4 => (id(), id()).prop_map(|(reservation, order)| Action::Pay(reservation, order)),
        1 => id().prop_map(Action::Cancel),
        3 => (id(), id(), prop::option::of(1..200_u64), any::<bool>())
            .prop_map(|(refund, order, amount, restock)| Action::Refund(refund, order, amount, restock)),
        1 => (id(), any::<u8>()).prop_map(|(reservation, event)| Action::ProviderEvent(reservation, event)),
        2 => Just(Action::UpgradeStateMachineToV2),
        6 => (id(), 1..4_u32, 0..100_i64).prop_map(|(reservation, quantity, shipping)| Action::EditReservation(reservation, quantity, shipping)),
        3 => id().prop_map(Action::AbandonPayment),
        2 => id().prop_map(Action::ReturnUnits),
        40 => (any::<usize>(), any::<u8>(), prop::bool::weighted(0.85))
            .prop_map(|(task, result_choice, is_delivered)| Action::ExecuteTask(task, result_choice, is_delivered)),
        8 => (any::<usize>(), any::<u8>(), prop::bool::weighted(0.85))
            .prop_map(|(task, result_choice, is_delivered)| Action::ExecuteStaleTask(task, result_choice, is_delivered)),
        6 => any::<usize>().prop_map(Action::RedeliverReport),
        6 => prop_oneof![0..60_000_u64, Just(120_000), Just(900_000)].prop_map(Action::WaitMillis),
        1 => Just(Action::ReloadFromSnapshot),
    ];
    prop::collection::vec(action, 1..max_len)
}

pub(crate) struct SagaSimulation {
    shard: Shard,
    /// Applies the same batches as `shard`, and never loads a snapshot.
    twin: Shard,
    now: UnixMillis,
    provider: FakePaymentProvider,
    /// Every task that was ever pending.
    past_tasks: Vec<PaymentTask>,
    past_reports: Vec<PaymentTaskReport>,
}

impl SagaSimulation {
    pub(crate) fn new() -> SagaSimulation {
        let (shard, now) = (Replica::new().shard, START_TIME);
        SagaSimulation {
            shard,
            twin: Replica::new().shard,
            now,
            provider: FakePaymentProvider::default(),
            past_tasks: Vec::new(),
            past_reports: Vec::new(),
        }
    }

    pub(crate) fn perform(&mut self, action: &Action) {
        match *action {
            Action::Purchase(number, order_number) => {
                let purchase =
                    Purchase { reserve: reserve_command(number, order_number), params: payment_params() };
                self.apply_command(Command::Purchase(Box::new(purchase)));
            }
            Action::Reserve(number) => self.apply_command(Command::Reserve(reserve_command(number, number))),
            Action::Pay(number, order_number) => {
                let (reservation, order) = (reservation_id(number), order_id(order_number));
                let pay = Pay { reservation, buyer: None, order, params: payment_params() };
                self.apply_command(Command::Pay(Box::new(pay)));
            }
            Action::Cancel(number) => self.apply_command(cancel_reservation_command(number)),
            Action::Refund(number, order_number, amount, restock) => {
                let (id, order) = (refund_id(number), order_id(order_number));
                self.apply_command(Command::Refund(Refund {
                    id,
                    order,
                    amount,
                    restock,
                    lines: Default::default(),
                    extension: Default::default(),
                }));
            }
            Action::ProviderEvent(number, event) => {
                let (event, reservation) = (parse_valid(&format!("evt-{event}")), reservation_id(number));
                let event = ProviderEvent { event, reservation, intent: None, refund: None };
                self.apply_command(Command::ProviderEvent(event));
            }
            Action::UpgradeStateMachineToV2 => self.apply_command(UPGRADE_STATE_MACHINE_TO_V2),
            Action::EditReservation(number, quantity, amount) => {
                self.apply_command(Command::EditReservation(Box::new(EditReservation {
                    reservation: reservation_id(number),
                    quantity: Some(quantity),
                    charges: Some(Some(vec![ExtraChargeLine { kind: ExtraChargeKind::Shipping, amount }])),
                    ..EditReservation::default()
                })))
            }
            Action::AbandonPayment(number) => self.apply_command(Command::AbandonPayment(AbandonPayment {
                reservation: reservation_id(number),
                buyer: None,
            })),
            Action::ReturnUnits(number) => self.apply_command(Command::ReturnUnits(ReturnUnits {
                id: return_id(1),
                order: order_id(number),
                quantity: 1,
                product: Default::default(),
                extension: Default::default(),
            })),
            Action::ExecuteTask(index, result_choice, is_delivered) => {
                let pending_tasks = self.pending_tasks();
                if let Some(task) = pending_tasks.get(index % pending_tasks.len().max(1)) {
                    self.execute(task, result_choice, is_delivered);
                }
            }
            Action::ExecuteStaleTask(index, result_choice, is_delivered) => {
                if let Some(task) = self.past_tasks.get(index % self.past_tasks.len().max(1)).cloned() {
                    self.execute(&task, result_choice, is_delivered);
                }
            }
            Action::RedeliverReport(index) => {
                if let Some(report) = self.past_reports.get(index % self.past_reports.len().max(1)).cloned() {
                    self.apply_command(Command::ReportTask(report));
                }
            }
            Action::WaitMillis(millis) => {
                self.now = UnixMillis(self.now.0 + millis);
                self.apply_batch(&[]);
            }
            Action::ReloadFromSnapshot => self.shard = reload_from_snapshot(&self.shard),
        }
    }

    /// Runs all tasks successfully while time advances, and fails if any saga does not finish.
    pub(crate) fn run_to_completion(&mut self) -> Result<(), TestCaseError> {
        for _ in 0..200 {
            let (rechecks, other_tasks): (Vec<PaymentTask>, Vec<PaymentTask>) = self
                .pending_tasks()
                .into_iter()
                .partition(|task| matches!(task.step, PaymentTaskStep::Recheck { .. }));
            if other_tasks.is_empty() && self.shard.next_deadline().is_none() {
                let hash = self.shard.state_hash();
                rechecks.iter().for_each(|task| self.execute(task, 0, true));
                if self.shard.state_hash() == hash {
                    return Ok(());
                }
            }
            other_tasks.iter().for_each(|task| self.execute(task, 0, true));
            self.perform(&Action::WaitMillis(30_000));
        }
        Err(TestCaseError::fail(format!("tasks did not finish: {:?}", self.pending_tasks())))
    }

    /// Checks the invariants that hold after every step.
    pub(crate) fn check_invariants(&mut self) -> Result<(), TestCaseError> {
        prop_assert_eq!(self.shard.state_hash(), self.shard.recompute_state_hash());
        prop_assert!(self.shard.next_deadline().is_none_or(|at| at > self.shard.now()));
        for audit in self.shard.snapshot().audit_stock(None) {
            prop_assert!(audit.is_consistent(), "{:?}", audit);
        }
        let payment_audit = self.shard.snapshot().audit_payments(None);
        prop_assert!(payment_audit.is_consistent(), "{:?}", payment_audit.mismatches);
        prop_assert_eq!(payment_audit.alarms.counts(), self.shard.alarms());
        let mut ordered_reservations = BTreeSet::new();
        for order in self.list_orders() {
            prop_assert!(ordered_reservations.insert(order.reservation), "one order for each reservation");
        }
        let tasks = self.pending_tasks();
        self.past_tasks
            .extend(tasks.into_iter().filter(|task| !self.past_tasks.contains(task)).collect::<Vec<_>>());
        Ok(())
    }

    /// Checks the final state: the orders match the provider's ledger, no buyer is charged without an order,
    /// and no authorization is left open.
    pub(crate) fn check_balances(&self) -> Result<(), TestCaseError> {
        let mut intents = self.provider.intents.iter();
        let open_intent = intents
            .find(|(_, (status, _))| matches!(status, IntentStatus::Authorized | IntentStatus::Processing));
        prop_assert_eq!(open_intent, None);
        prop_assert_eq!(
            AlarmCounts { capture_failed: 0, refund_returned: 0, ..self.shard.alarms() },
            AlarmCounts::default()
        );
        let mut expected_net_by_intent =
            self.provider.intents.keys().map(|id| (id.to_string(), 0)).collect::<Vec<_>>();
        for order in self.list_orders() {
            let intent = order.payment.expect("every order was paid by the provider").to_string();
            prop_assert_eq!(order.capture == CaptureStatus::Captured, order.status != OrderStatus::Cancelled);
            let net = if order.capture == CaptureStatus::Captured {
                order.price.amount - order.refunded_amount
            } else {
                0
            };
            expected_net_by_intent.retain(|(id, _)| *id != intent);
            expected_net_by_intent.push((intent, net));
        }
        for (id, net) in expected_net_by_intent {
            let id = id.parse().expect("well formed");
            prop_assert_eq!(self.provider.net_captured(&id), net, "{}", id);
        }
        Ok(())
    }

    pub(crate) fn cancel_sale(&mut self) {
        self.apply_command(Command::UpgradeStateMachine(UpgradeStateMachine { version: 4 }));
        self.apply_command(Command::CancelSale(parse_valid("card")));
    }

    /// Checks that the provider keeps money only for the orders that the cancellation lists after a failed refund.
    /// Returns their number.
    pub(crate) fn check_cancellation(&self) -> Result<usize, TestCaseError> {
        let query = Query::OrdersNeedingAttention { group: parse_valid("card"), after: None, limit: u8::MAX };
        let Ok(ShardResponse::OrdersNeedingAttention(listed)) = self.shard.query(&query) else {
            return Err(TestCaseError::fail("no list of orders"));
        };
        for intent in self.provider.intents.keys() {
            let is_listed = listed.iter().any(|(_, order)| order.payment.as_deref() == Some(&**intent));
            let has_failure =
                self.provider.refunds.values().any(|(of, _, failed)| of == intent && *failed == Some(true));
            prop_assert_eq!(self.provider.net_captured(intent) > 0, is_listed, "{}", intent);
            prop_assert!(has_failure || !is_listed, "no refund of {} failed", intent);
        }
        Ok(listed.len())
    }

    pub(crate) fn order_count(&self) -> usize {
        self.list_orders().len()
    }

    fn list_orders(&self) -> Vec<OrderView> {
        let lists = ShardListIndex::new(self.shard.snapshot());
        record_lists::list_orders([&lists], &ListFilter::default(), None, usize::MAX).items
    }

    fn pending_tasks(&self) -> Vec<PaymentTask> {
        self.shard.payment_tasks(None).flat_map(|saga| saga.tasks).collect()
    }

    fn execute(&mut self, task: &PaymentTask, result_choice: u8, is_delivered: bool) {
        let report = self.provider.execute(task, result_choice);
        self.past_reports.push(report.clone());
        if is_delivered {
            self.apply_command(Command::ReportTask(report));
        }
    }

    fn apply_command(&mut self, command: Command) {
        self.apply_batch(&[Proposal::new(command)]);
    }

    fn apply_batch(&mut self, proposals: &[Proposal]) {
        let [output, twin_output] =
            [&mut self.shard, &mut self.twin].map(|shard| apply(shard, self.now, proposals.to_vec()));
        assert_eq!(output, twin_output, "loading a snapshot should change nothing");
    }
}

fn reserve_command(reservation_number: u64, order_number: u64) -> Reserve {
    let quantity = 1 + u32::from(reservation_number % 2 == 1);
    let reserve = reserve_one_unit(reservation_number, "card", &format!("buyer-{}", reservation_number % 5));
    Reserve { order: order_id(order_number), quantity, order_immediately: true, ..reserve }
}

fn payment_params() -> PaymentParams {
    crate::fixtures::payment_params("main", "visa")
}
