//! Simulates one order whose payment is also changed from outside this server: in the payment provider's
//! dashboard, or by the buyer's bank.

use std::collections::{BTreeMap, BTreeSet};

use engine::command::{PaymentChanged, ProviderEvent, Purchase, Refund, Reserve, ReturnUnits};
use engine::saga::{PaymentTask, PaymentTaskReport, PaymentTaskStep, ProviderResult};
use engine::view::{OrderStatus, OrderView, RefundStatus, RefundView};
use engine::{ApplyOutcome, Command, PaymentMode, Proposal, Query, RefundId, SaleTerms, ShardResponse};
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::one_payment_fake_provider::{OnePaymentFakeProvider, PAYMENT_TOTAL};
use super::replica::Replica;
use crate::fixtures::{
    START_TIME, UPGRADE_STATE_MACHINE_TO_V2, apply, order_id, parse_valid, payment_params, put_product,
    refund_id, reservation_id, reserve_one_unit, return_id, sale_terms, usd,
};

const ORDER_QUANTITY: u32 = 4;

#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// Captures this amount in the provider's dashboard.
    CaptureInDashboard(u64),
    /// Creates a refund in the provider's dashboard.
    RefundInDashboard(u64, RefundStatus),
    /// Makes one of the provider's refunds succeed or fail.
    SettleRefund(Index, RefundStatus),
    SetDisputeStatus(&'static str),
    /// Requests a refund through this server's API. The fields are the amount (`None` for all that remains)
    /// and whether to restock the units.
    RequestRefund(Option<u64>, bool),
    ReturnUnit,
    SyncOrderPayment,
    DeliverEvent(Index),
    /// Runs a pending task (a call to the provider). If `is_stale` is set, picks among all past tasks
    /// instead, as a deposed leader would. If the task creates a refund, that refund gets `status`. If
    /// `is_reported` is set, the shard gets the results at once.
    ExecuteTask {
        task: Index,
        is_stale: bool,
        status: RefundStatus,
        is_reported: bool,
    },
    /// Delivers the results of an earlier `ExecuteTask` step to the shard, late or again.
    DeliverTaskReports(Index),
    ReloadFromSnapshot,
}

pub(crate) fn steps_strategy(max_len: usize) -> impl Strategy<Value = Vec<Step>> {
    use RefundStatus::{Failed, Pending, Succeeded};
    let (index, amount) = (any::<Index>, || select(vec![300, 500, 500, 1_000, 1_500, PAYMENT_TOTAL]));
    let initial_status = || select(vec![Pending, Succeeded]);
    let step = prop_oneof![
        6 => amount().prop_map(Step::CaptureInDashboard),
        12 => (amount(), initial_status()).prop_map(|(amount, status)| Step::RefundInDashboard(amount, status)),
        16 => (index(), select(vec![Succeeded, Failed, Failed])).prop_map(|(refund, status)| Step::SettleRefund(refund, status)),
        2 => select(vec!["under_review", "won", "won", "won", "lost"]).prop_map(Step::SetDisputeStatus),
        12 => (prop::option::of(amount()), prop::bool::weighted(0.3)).prop_map(|(amount, restock)| Step::RequestRefund(amount, restock)),
        2 => Just(Step::ReturnUnit),
        1 => Just(Step::SyncOrderPayment),
        14 => index().prop_map(Step::DeliverEvent),
        50 => (index(), prop::bool::weighted(0.3), initial_status(), prop::bool::weighted(0.6))
            .prop_map(|(task, is_stale, status, is_reported)| Step::ExecuteTask { task, is_stale, status, is_reported }),
        16 => index().prop_map(Step::DeliverTaskReports),
        2 => Just(Step::ReloadFromSnapshot),
    ];
    prop::collection::vec(step, 1..max_len)
}

pub(crate) struct OrderSimulation {
    replica: Replica,
    payment_provider: OnePaymentFakeProvider,
    past_tasks: Vec<PaymentTask>,
    /// The results of each task execution so far, as reports for the shard.
    task_reports: Vec<Vec<PaymentTaskReport>>,
    /// The indexes in `ledger.events` of the provider events that the shard has accepted.
    accepted_event_indexes: BTreeSet<usize>,
    /// The refund requests that the shard has accepted.
    refund_requests: BTreeMap<RefundId, Refund>,
    returned_units: u32,
}

impl OrderSimulation {
    /// Starts with one reservation, whose payment intent exists but is not confirmed yet.
    pub(crate) fn new() -> OrderSimulation {
        let mut simulation = OrderSimulation {
            replica: Replica::new(),
            payment_provider: OnePaymentFakeProvider::default(),
            past_tasks: Vec::new(),
            task_reports: Vec::new(),
            accepted_event_indexes: BTreeSet::new(),
            refund_requests: BTreeMap::new(),
            returned_units: 0,
        };
        let price = usd(PAYMENT_TOTAL / u64::from(ORDER_QUANTITY));
        let terms =
            SaleTerms { price, payment_mode: PaymentMode::Provider, ..sale_terms(10, ORDER_QUANTITY) };
        let reserve = Reserve { quantity: ORDER_QUANTITY, ..reserve_one_unit(1, "coat", "alice") };
        let purchase = Purchase { reserve, params: payment_params("main", "visa") };
        for command in [
            UPGRADE_STATE_MACHINE_TO_V2,
            put_product("coat", terms),
            Command::Purchase(Box::new(purchase)),
            Command::ReportTask(task_report(0, ProviderResult::Started)),
            Command::ReportTask(task_report(0, ProviderResult::Created(parse_valid("pi-1")))),
        ] {
            assert!(simulation.send(command));
        }
        simulation
    }

    pub(crate) fn perform(&mut self, step: &Step) {
        let pick = |index: &Index, len: usize| (len > 0).then(|| index.index(len));
        match step {
            Step::CaptureInDashboard(amount) => {
                self.payment_provider.captured_amount =
                    self.payment_provider.captured_amount.or(Some(*amount))
            }
            Step::RefundInDashboard(amount, status) => {
                self.payment_provider.add_refund(None, *amount, *status)
            }
            Step::SettleRefund(index, status) => self
                .payment_provider
                .settle_refund(index.index(self.payment_provider.refunds.len().max(1)), *status),
            Step::SetDisputeStatus(status) => self.payment_provider.open_or_update_dispute(status),
            Step::RequestRefund(amount, restock) => _ = self.request_refund(*amount, *restock),
            Step::ReturnUnit => {
                let units = ReturnUnits {
                    id: return_id(1),
                    order: order_id(1),
                    quantity: 1,
                    product: Default::default(),
                    extension: Default::default(),
                };
                self.returned_units += u32::from(self.send(Command::ReturnUnits(units)));
            }
            Step::SyncOrderPayment => _ = self.send(Command::SyncOrder(order_id(1))),
            Step::DeliverEvent(index) => pick(index, self.payment_provider.events.len())
                .into_iter()
                .for_each(|index| self.deliver_event(index)),
            Step::ExecuteTask { task, is_stale, status, is_reported } => {
                let tasks = if *is_stale { self.past_tasks.clone() } else { self.pending_tasks() };
                if let Some(index) = pick(task, tasks.len()) {
                    self.execute(&tasks[index], *status, *is_reported);
                }
            }
            Step::DeliverTaskReports(index) => {
                pick(index, self.task_reports.len()).into_iter().for_each(|index| self.deliver_reports(index))
            }
            Step::ReloadFromSnapshot => self.replica.reload_snapshot(),
        }
    }

    /// Checks the invariants that hold after every step.
    pub(crate) fn check_invariants(&mut self) -> Result<(), TestCaseError> {
        self.replica.check_invariants()?;
        prop_assert_eq!(self.replica.shard.state_hash(), self.replica.shard.recompute_state_hash());
        let Some(order) = self.order() else { return Ok(()) };
        let ever_refunded = self.payment_provider.refunds.iter().map(|refund| refund.amount).sum::<u64>();
        prop_assert!(order.refunded_amount <= ever_refunded, "a refund is counted twice");
        for request in self.refund_requests.values().filter(|request| request.amount.is_some()) {
            let provider_refunds = self
                .payment_provider
                .refunds
                .iter()
                .filter(|refund| refund.own_refund_id == Some(request.id));
            let amounts = provider_refunds.map(|refund| Some(refund.amount)).collect::<Vec<_>>();
            prop_assert!(
                amounts.is_empty() || amounts == [request.amount],
                "{:?} refunded {:?}",
                request,
                amounts
            );
        }
        if !self.refund_requests.values().any(|request| request.restock) {
            prop_assert_eq!(*order.returned_units, self.returned_units, "an outside refund restocked units");
        }
        Ok(())
    }

    /// Delivers every task result to the shard again, completes the pending refunds, and runs the tasks until
    /// none is left. Also delivers lost provider events, which a real node would find by polling the
    /// provider.
    pub(crate) fn deliver_everything(&mut self) -> Result<(), TestCaseError> {
        (0..self.task_reports.len()).rev().for_each(|index| self.deliver_reports(index));
        for _ in 0..20 {
            (0..self.payment_provider.refunds.len())
                .for_each(|index| self.payment_provider.settle_refund(index, RefundStatus::Succeeded));
            let mut lost_events = Vec::from_iter(0..self.payment_provider.events.len());
            lost_events.retain(|index| !self.accepted_event_indexes.contains(index));
            lost_events.iter().for_each(|&index| self.deliver_event(index));
            let mut tasks = self.pending_tasks();
            tasks.retain(|task| !matches!(task.step, PaymentTaskStep::Recheck { .. }));
            if tasks.is_empty() && lost_events.is_empty() {
                return self.check_invariants();
            }
            tasks.iter().for_each(|task| self.execute(task, RefundStatus::Succeeded, true));
        }
        Err(TestCaseError::fail(format!("tasks did not finish: {:?}", self.pending_tasks())))
    }

    pub(crate) fn check_against_ledger(&self) -> Result<(), TestCaseError> {
        let (order, ledger) = (self.order().expect("the payment succeeded"), &self.payment_provider);
        let recorded = self.refunds().into_iter().map(|refund| (refund.price.amount, refund.status));
        let actual = ledger.refunds.iter().map(|refund| (refund.amount, refund.status));
        prop_assert_eq!(sorted_non_failed(recorded), sorted_non_failed(actual));
        prop_assert_eq!(Some(PAYMENT_TOTAL - *order.uncaptured_amount), ledger.captured_amount);
        prop_assert_eq!(Some(order.refunded_amount + ledger.refundable_amount()), ledger.captured_amount);
        let status = match (order.refunded_amount, ledger.refundable_amount()) {
            (0, _) => OrderStatus::Confirmed,
            (_, 0) => OrderStatus::Refunded,
            _ => OrderStatus::PartiallyRefunded,
        };
        prop_assert_eq!(order.status, status);
        prop_assert_eq!(order.dispute.as_deref(), ledger.disputes.last());
        let is_disputed = ledger.disputes.iter().any(|dispute| dispute.is_open());
        prop_assert_eq!(*self.replica.shard.alarms().disputed, u64::from(is_disputed));
        let wants_restock =
            self.refunds().iter().any(|refund| refund.restock && refund.status == RefundStatus::Succeeded);
        prop_assert!(
            !(wants_restock && status == OrderStatus::Refunded) || *order.returned_units == ORDER_QUANTITY
        );
        Ok(())
    }

    /// Checks that a refund request can refund exactly what remains at the provider, and nothing after that.
    pub(crate) fn check_remainder_is_refundable(&mut self) -> Result<(), TestCaseError> {
        if self.payment_provider.has_dispute_blocking_refunds() {
            return Ok(());
        }
        let remaining = self.payment_provider.refundable_amount();
        prop_assert!(!self.request_refund(Some(remaining + 1), false));
        prop_assert_eq!(self.request_refund(None, false), remaining > 0);
        self.deliver_everything()?;
        prop_assert_eq!(self.payment_provider.refundable_amount(), 0);
        prop_assert!(!self.request_refund(None, false));
        self.check_against_ledger()
    }

    fn request_refund(&mut self, amount: Option<u64>, restock: bool) -> bool {
        let refund = Refund {
            id: refund_id(self.refund_requests.len() as u64),
            order: order_id(1),
            amount,
            restock,
            lines: Default::default(),
            extension: Default::default(),
        };
        let is_accepted = self.send(Command::Refund(refund.clone()));
        self.refund_requests.extend(is_accepted.then_some((refund.id, refund)));
        is_accepted
    }

    /// Routes a provider event as a node does: to the refund whose id it carries, or else to the order.
    fn deliver_event(&mut self, index: usize) {
        let (event, reservation, intent) =
            (parse_valid(&format!("evt-{index}")), reservation_id(1), parse_valid("pi-1"));
        let command = match self.payment_provider.events[index] {
            None => Command::PaymentChanged(Box::new(PaymentChanged {
                event,
                reservation,
                marks: Default::default(),
                intent,
            })),
            refund => {
                Command::ProviderEvent(ProviderEvent { event, reservation, intent: Some(intent), refund })
            }
        };
        if self.send(command) {
            self.accepted_event_indexes.insert(index);
        }
    }

    fn execute(&mut self, task: &PaymentTask, status: RefundStatus, is_reported: bool) {
        let results = self.payment_provider.execute(task, status).into_iter();
        self.task_reports
            .push(results.map(|result| task_report(task.pending_event.unwrap_or(0), result)).collect());
        if is_reported {
            self.deliver_reports(self.task_reports.len() - 1);
        }
    }

    fn deliver_reports(&mut self, index: usize) {
        for report in self.task_reports[index].clone() {
            self.send(Command::ReportTask(report));
        }
    }

    /// Sends a command and returns whether it was executed.
    fn send(&mut self, command: Command) -> bool {
        let applied = apply(&mut self.replica.shard, START_TIME, [Proposal::new(command)]);
        let mut tasks = self.pending_tasks();
        tasks.retain(|task| {
            !matches!(task.step, PaymentTaskStep::Start | PaymentTaskStep::Create { .. })
                && !self.past_tasks.contains(task)
        });
        self.past_tasks.extend(tasks);
        matches!(applied.outcomes[0], ApplyOutcome::Done(_))
    }

    fn pending_tasks(&self) -> Vec<PaymentTask> {
        self.replica.shard.payment_tasks(None).flat_map(|saga| saga.tasks).collect()
    }

    fn order(&self) -> Option<OrderView> {
        match self.replica.shard.query(&Query::Order(order_id(1), None)) {
            Ok(ShardResponse::Order(order)) => Some(*order),
            _ => None,
        }
    }

    fn refunds(&self) -> Vec<RefundView> {
        match self.replica.shard.query(&Query::Refunds { order: order_id(1), after: None, limit: u8::MAX }) {
            Ok(ShardResponse::Refunds(refunds)) => refunds,
            _ => Vec::new(),
        }
    }
}

fn task_report(last_seen_event: u64, result: ProviderResult) -> PaymentTaskReport {
    PaymentTaskReport {
        reservation: reservation_id(1),
        attempt: 1,
        marks: Default::default(),
        last_seen_event,
        result,
    }
}

/// Returns the refunds that have not failed, sorted by amount.
fn sorted_non_failed(refunds: impl Iterator<Item = (u64, RefundStatus)>) -> Vec<(u64, RefundStatus)> {
    let mut refunds = refunds.filter(|&(_, status)| status != RefundStatus::Failed).collect::<Vec<_>>();
    refunds.sort_by_key(|&(amount, _)| amount);
    refunds
}
