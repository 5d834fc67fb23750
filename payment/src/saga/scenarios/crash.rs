//! Injects crashes, faults and concurrent leaders at every step of the payment saga. The saga must finish and
//! leave at most one unrefunded charge.

use engine::types::saga::PaymentTaskStep;
use engine::{ShardId, UnixMillis};

use super::fake_provider::{FakeProvider, Fault};
use super::fixtures::{SHARD, START_TIME, intent_id, reservation_id, saga_tasks};
use super::reservation_model::ReservationModel;
use crate::saga::core::{SagaAction, SagaCore};
use crate::saga::retry_policy::JitterRng;
use crate::saga::{ReportError, ReportStatus, RetryPolicy};

const STEPS_MAX: usize = 2_000;
const FAULTS: [Fault; 4] =
    [Fault::RequestLost, Fault::ResponseLost, Fault::FailedBeforeExecution, Fault::FailedAfterExecution];

/// A reservation, a fake provider and the leaders that run the saga. The last leader is the current one; the
/// others have been deposed but do not know it yet.
struct CrashScenario {
    reservation_model: ReservationModel,
    provider: FakeProvider,
    leaders: Vec<(SagaCore, Vec<SagaAction>)>,
    now: UnixMillis,
    trace: Vec<String>,
}

impl CrashScenario {
    fn new(reservation_model: ReservationModel) -> CrashScenario {
        let mut scenario = CrashScenario {
            reservation_model,
            provider: FakeProvider::default(),
            leaders: Vec::new(),
            now: START_TIME,
            trace: Vec::new(),
        };
        scenario.elect_leader();
        scenario
    }

    /// Adds a leader that starts from the replicated state.
    fn elect_leader(&mut self) {
        let seed = u64::try_from(self.trace.len()).expect("fits in u64");
        let mut core = SagaCore::new(RetryPolicy::default(), seed);
        core.on_leader_elected(self.now, SHARD, self.reservation_model.task().into_iter().collect());
        self.leaders.push((core, Vec::new()));
        self.trace.push("elected".to_owned());
    }

    /// Removes all leaders except the current one.
    fn crash_deposed_leaders(&mut self) {
        let current = self.leaders.pop().expect("there is a leader");
        self.leaders = vec![current];
    }

    /// Runs one action of the leader at `leader_index`, or advances time if it has none. An action may call
    /// the provider or report a result to the reservation. If `delivers_result` is false, the leader never
    /// learns the outcome.
    fn run_next_action(&mut self, leader_index: usize, fault: Fault, delivers_result: bool) {
        let (core, actions) = &mut self.leaders[leader_index];
        actions.extend(core.take_actions());
        if actions.is_empty() {
            if let Some(wake_at) = core.next_wake_time(SHARD) {
                self.now = self.now.max(wake_at);
                core.on_timer(self.now, SHARD);
            }
            return;
        }

        match actions.remove(0) {
            SagaAction::AwaitStart(op_id, ..) => core.on_start_permit(self.now, op_id, fault == Fault::None),
            SagaAction::Call(op_id, call, _) => {
                let outcome = self.provider.handle(&call, fault);
                self.trace.push(format!(
                    "{leader_index}: {:?} {:?}: {fault:?}, {outcome:?}",
                    call.endpoint,
                    call.idempotency_key()
                ));
                if delivers_result {
                    core.on_call_outcome(self.now, op_id, outcome);
                }
            }
            SagaAction::Report(op_id, report) => {
                let is_lost = matches!(fault, Fault::RequestLost | Fault::FailedBeforeExecution);
                let status =
                    if is_lost { ReportStatus::Stale } else { self.reservation_model.apply(&report) };
                self.trace.push(format!("{leader_index}: {:?}: {fault:?}, {status:?}", report.result));

                let result = if fault == Fault::None { Ok(status) } else { Err(ReportError::Unknown) };
                if delivers_result {
                    core.on_report_result(self.now, op_id, result);
                }
                self.send_task_to_leader();
            }
            SagaAction::Cancel(_) | SagaAction::Alarm(_) => {}
        }
    }

    /// Sends the reservation's pending payment task to the current leader. Deposed leaders keep their stale
    /// task.
    fn send_task_to_leader(&mut self) {
        let task = self.reservation_model.task();
        let (core, _) = self.leaders.last_mut().expect("there is a leader");
        core.update_tasks(self.now, SHARD, saga_tasks(task.into_iter().collect()));
    }

    fn abandon_payment(&mut self) {
        self.reservation_model.abandon_payment();
        self.trace.push("abandoned".to_owned());
        self.send_task_to_leader();
    }

    fn is_finished(&self) -> bool {
        self.reservation_model.step.is_none()
    }

    /// Runs the current leader to completion without faults, then checks the provider's charges.
    fn finish_and_verify(&mut self, seed: u64) {
        for _ in 0..STEPS_MAX {
            if self.is_finished() {
                break;
            }
            self.run_next_action(self.leaders.len() - 1, Fault::None, true);
        }
        // Let deposed leaders run their remaining actions, which must have no effect.
        for leader in 0..self.leaders.len() {
            for _ in 0..10 {
                self.run_next_action(leader, Fault::None, true);
            }
        }
        let expected_charges = usize::from(!self.reservation_model.is_abandoned);
        let is_correct = self.is_finished()
            && (self.provider.unrefunded_charge_count(), self.provider.uncaptured_intent_count())
                == (expected_charges, 0);
        assert!(
            is_correct,
            "seed {seed}: {:?}, {:?}\n{}",
            self.reservation_model,
            self.provider,
            self.trace.join("\n")
        );
    }
}

#[test]
fn next_leader_recovers_from_crash_at_any_step() {
    for crash_step in 0..12 {
        for delivers_result in [false, true] {
            for deposed_leader_survives in [false, true] {
                let mut scenario = CrashScenario::new(ReservationModel::new());
                for _ in 0..crash_step {
                    scenario.run_next_action(0, Fault::None, true);
                }
                scenario.run_next_action(0, Fault::None, delivers_result);
                scenario.elect_leader();
                if !deposed_leader_survives {
                    scenario.crash_deposed_leaders();
                }
                scenario.finish_and_verify(crash_step);
            }
        }
    }
}

#[test]
fn saga_recovers_from_fault_at_any_step() {
    for fault in FAULTS {
        for fault_step in 0..12 {
            let mut scenario = CrashScenario::new(ReservationModel::new());
            for _ in 0..fault_step {
                scenario.run_next_action(0, Fault::None, true);
            }
            scenario.run_next_action(0, fault, true);
            scenario.finish_and_verify(fault_step);
        }
    }
}

#[test]
fn saga_recovers_from_random_faults() {
    for seed in 0..2_000 {
        let mut rng = JitterRng::new(seed);
        let mut random_below = |bound: usize| usize::try_from(rng.next_u64()).expect("64 bits") % bound;
        let mut scenario = CrashScenario::new(ReservationModel::new());
        for _ in 0..random_below(60) {
            let fault = match random_below(3) {
                0 => FAULTS[random_below(4)],
                _ => Fault::None,
            };
            let leader = random_below(scenario.leaders.len());
            scenario.run_next_action(leader, fault, random_below(20) != 0);
            match random_below(40) {
                0 | 1 => scenario.elect_leader(),
                2 => {
                    scenario.elect_leader();
                    scenario.crash_deposed_leaders();
                }
                3 => scenario.abandon_payment(),
                _ => {}
            }
        }
        // Elect a new leader, because one that missed a result would wait forever. This is realistic: in
        // production, a leader misses a result only if it crashes.
        scenario.elect_leader();
        scenario.finish_and_verify(seed);
    }
}

#[test]
fn unwanted_capture_is_refunded_once_despite_failures() {
    for seed in 0..200 {
        let mut rng = JitterRng::new(seed);
        let model = ReservationModel {
            step: Some(PaymentTaskStep::Cancel { intent: intent_id("pi_0") }),
            is_abandoned: true,
        };
        let mut scenario = CrashScenario::new(model);
        scenario.provider.intent_statuses.push("succeeded");
        scenario.provider.failing_refund_count = 2;
        for _ in 0..rng.next_u64() % 40 {
            let leader = usize::try_from(rng.next_u64()).expect("64 bits") % scenario.leaders.len();
            let fault = if rng.next_u64().is_multiple_of(3) { Fault::ResponseLost } else { Fault::None };
            scenario.run_next_action(leader, fault, true);
            if rng.next_u64().is_multiple_of(10) {
                scenario.elect_leader();
            }
        }
        scenario.finish_and_verify(seed);
        assert_eq!(scenario.provider.refunds.iter().filter(|(_, status)| *status == "succeeded").count(), 1);
    }
}

#[test]
fn fixture_ids_belong_to_fixture_shard() {
    assert_eq!((reservation_id().shard(), SHARD), (SHARD, ShardId(3)));
}
