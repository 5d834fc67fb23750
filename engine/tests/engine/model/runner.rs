//! Runs a test case on the engine and on a reference model in lockstep, and shrinks a failing case.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use engine::command::{Cancel, StockChange};
use engine::{ApplyOutcome, Command, CommandSuccess, DurationMillis, ScopedIdempotencyKey, UnixMillis};

use super::access_compare::{self, AnswerWithoutLogEntry};
use super::archiving::{ArchivingDriver, compare_refund_list};
use super::compare::{self, PreviousViews};
use super::coverage::Coverage;
use super::reference::{ModelShard, Request};
use super::replicas::{CheckResult, Replicas, check_eq};
use super::step_resolution::{ActionResolver, initial_terms, scoped_key};
use super::steps::{Action, DeadlineKind, TermsChange, TestStep, TimeChange};
use super::{fixtures, trace};
use crate::fixtures::{
    ApplyOutput, INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, put_product, reserve_one_unit,
};

/// An initial state and the steps to run from it.
#[derive(Clone, Debug)]
pub(crate) struct TestCase {
    pub(crate) initial_state: InitialState,
    pub(crate) steps: Vec<TestStep>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum InitialState {
    Uninitialized,
    /// Some products are on sale.
    Sale,
    /// Like `Sale`, and one buyer is close to the idempotency key limit.
    NearIdempotencyKeyLimit,
    /// Like `Sale`, and one buyer has reserved a unit of most products in a large product group.
    LargeProductGroup,
    /// Like `Sale`, with state machine version 2 active. Two products allow buyers to edit their
    /// reservations.
    StateMachineV2,
    /// Like `StateMachineV2`, but under version 3, and each product has a waitlist and only two units of stock.
    ScarceStock,
}

/// The number of idempotency keys that `InitialState::NearIdempotencyKeyLimit` uses: two below the per-buyer
/// limit.
const NEAR_LIMIT_KEY_COUNT: u64 = 998;

pub(crate) struct LockstepRunner<'a> {
    model: ModelShard,
    replicas: Replicas,
    action_resolver: ActionResolver,
    previous_views: PreviousViews,
    /// Builds and checks the commands that archive orders or erase buyers. It is set only for cases with such
    /// commands, because its checks are slow: they recount the whole state.
    archiving_driver: Option<ArchivingDriver>,
    /// The engine's first result for each idempotency key.
    first_results: Vec<(ScopedIdempotencyKey, CommandSuccess)>,
    coverage: &'a RefCell<Coverage>,
    /// A readable log of the steps. Set it to `Some` to turn recording on.
    pub(crate) trace: Option<Vec<String>>,
}

impl<'a> LockstepRunner<'a> {
    pub(crate) fn new(coverage: &'a RefCell<Coverage>) -> LockstepRunner<'a> {
        LockstepRunner {
            model: ModelShard::default(),
            replicas: Replicas::new(),
            action_resolver: ActionResolver::default(),
            previous_views: PreviousViews::default(),
            archiving_driver: None,
            first_results: Vec::new(),
            coverage,
            trace: None,
        }
    }

    /// Runs a case to its end or to the first mismatch.
    pub(crate) fn run(&mut self, case: &TestCase) -> CheckResult {
        let has_archiving = case.steps.iter().any(|step| matches!(step.action, Action::Archiving(_)));
        self.archiving_driver = has_archiving.then(ArchivingDriver::default);
        self.set_up(case.initial_state)?;
        for step in &case.steps {
            self.run_step(step)?;
        }
        self.replicas.flush_pending_batch()?;
        self.replicas.check_snapshot_round_trip(true)
    }

    fn set_up(&mut self, initial_state: InitialState) -> CheckResult {
        if matches!(initial_state, InitialState::Uninitialized) {
            return self.send(setup_request(INIT_SHARD, 0), false);
        }
        self.send(setup_request(INIT_SHARD, 1), false)?;
        let has_large_group = matches!(initial_state, InitialState::LargeProductGroup);
        let extra_products = fixtures::LARGE_GROUP_PRODUCTS.filter(|_| has_large_group);
        for number in fixtures::INITIAL_PRODUCTS.into_iter().chain(extra_products) {
            let product = fixtures::product_id(number);
            let mut terms = initial_terms(&product);
            if has_large_group {
                (terms.max_per_buyer_in_group, terms.hold_duration) = (Some(14), DurationMillis(600_000));
            }
            self.send(setup_request(put_product(&product, terms), 1), false)?;
        }
        match initial_state {
            InitialState::NearIdempotencyKeyLimit => self.use_up_idempotency_keys(),
            InitialState::LargeProductGroup => self.reserve_from_large_product_group(),
            InitialState::StateMachineV2 => {
                self.send(setup_request(UPGRADE_STATE_MACHINE_TO_V2, 1), false)?;
                [0, 4].into_iter().try_for_each(|product| {
                    let save = Action::SaveProduct(product, TermsChange::Nothing, None, 1, None);
                    let command = self.action_resolver.build_command(&save, &self.model);
                    self.send(setup_request(command, 2), false)
                })
            }
            InitialState::ScarceStock => self.set_up_scarce_stock(),
            InitialState::Uninitialized | InitialState::Sale => Ok(()),
        }
    }

    fn set_up_scarce_stock(&mut self) -> CheckResult {
        let upgrade = self.action_resolver.build_command(&Action::UpgradeStateMachine(3), &self.model);
        self.send(setup_request(upgrade, 1), false)?;
        for product in fixtures::INITIAL_PRODUCTS {
            let save = Action::SaveProduct(product, TermsChange::Nothing, None, 3 + product % 2, None);
            for action in [save, Action::ChangeStock(product, StockChange::Total(2), None, None)] {
                let command = self.action_resolver.build_command(&action, &self.model);
                self.send(setup_request(command, 2), false)?;
            }
        }
        Ok(())
    }

    /// Makes one buyer reserve most products of `fixtures::LARGE_GROUP_PRODUCTS`.
    fn reserve_from_large_product_group(&mut self) -> CheckResult {
        for number in fixtures::LARGE_GROUP_PRODUCTS.skip(1) {
            let reserve = reserve_one_unit(u64::from(number), &fixtures::product_id(number), "alice");
            self.send(setup_request(Command::Reserve(reserve), 1), false)?;
        }
        Ok(())
    }

    /// Uses up nearly all of one buyer's idempotency keys by cancelling the same reservation repeatedly, each
    /// time with a new key.
    fn use_up_idempotency_keys(&mut self) -> CheckResult {
        let reserve = reserve_one_unit(1, &fixtures::product_id(0), "alice");
        let reservation = reserve.reservation;
        self.send(setup_request(Command::Reserve(reserve), 1), false)?;
        let cancels = (0..NEAR_LIMIT_KEY_COUNT).map(|key| {
            let cancel = setup_request(Command::Cancel(Cancel { reservation, buyer: None }), 1);
            let (principal, route) = ("alice".to_owned(), "DELETE /v1/reservations".to_owned());
            Request {
                scoped_key: Some(ScopedIdempotencyKey { principal, route, key: key.to_string() }),
                ..cancel
            }
        });
        let cancels = cancels.collect::<Vec<_>>();
        let applied = self.replicas.apply(&cancels)?;
        self.action_resolver.sent_requests.extend(cancels.iter().cloned());
        for (request, outcome) in cancels.iter().zip(&applied.outcomes) {
            check_eq("outcome", &self.model.apply_request(request).0, outcome)?;
        }
        self.previous_views.compare(&self.model, &self.replicas.unbatched, &applied.events)
    }

    fn run_step(&mut self, step: &TestStep) -> CheckResult {
        let now = self.time_after(step.time_change);
        if let Action::RestoreBackup { is_paused } = step.action {
            return self.restore_backup(now, is_paused);
        }
        self.advance_time(now)?;
        let request = self.build_request(step, now);
        self.send(request, step.reloads_replica)?;
        // The command has ended the grace period of an overdue payment from a backup. The leader's next batch
        // times it out.
        if self.model.next_timeout().is_some_and(|(deadline, _)| deadline <= self.model.now) {
            self.model.edge_cases.push("payment from the backup loses its grace period".into());
            self.replicas.flush_pending_batch()?;
            self.apply_empty_batch(now)?;
        }
        self.coverage.borrow_mut().command_count += 1;
        if step.ends_batch { self.replicas.flush_pending_batch() } else { Ok(()) }
    }

    fn restore_backup(&mut self, now: UnixMillis, is_paused: bool) -> CheckResult {
        if let Some(trace) = &mut self.trace {
            trace.push(trace::format_restore(now, is_paused));
        }
        let applied = self.replicas.restore_backup(now, is_paused)?;
        self.model.engine_events = applied.events.iter().map(|event| event.payload.clone()).collect();
        self.model.restore_backup(now, is_paused);
        self.compare_state(&applied)
    }

    /// Advances the model's time to `now`.
    ///
    /// As time passes, the engine can create reservations for buyers on a waitlist. The model must copy the
    /// reservation ids from the engine's events. So once a queue, waitlist or draw exists, this method
    /// applies an empty batch to the `unbatched` replica to get those events. The `batched` replica gets the
    /// new time with the next command.
    fn advance_time(&mut self, now: UnixMillis) -> CheckResult {
        if self.model.access.created_count == 0 || now <= self.model.now {
            self.model.advance_time(now);
            return Ok(());
        }
        self.apply_empty_batch(now)
    }

    fn apply_empty_batch(&mut self, now: UnixMillis) -> CheckResult {
        if let Some(trace) = &mut self.trace {
            trace.push(trace::format_empty_batch(now));
        }
        let applied = self.replicas.apply_at(now, self.model.active_state_machine_version(), &[])?;
        self.model.engine_events = applied.events.iter().map(|event| event.payload.clone()).collect();
        self.model.advance_time(now);
        self.compare_state(&applied)
    }

    fn time_after(&self, time_change: TimeChange) -> UnixMillis {
        let now = self.model.now.0;
        match time_change {
            TimeChange::None => UnixMillis(now),
            TimeChange::Millis(millis) => UnixMillis(now + millis),
            TimeChange::BackdateMillis(millis) => UnixMillis(now - millis),
            TimeChange::Until(kind, nth, offset_ms) => {
                let mut deadlines = self.deadlines(kind).collect::<Vec<_>>();
                deadlines.sort_unstable();
                deadlines.dedup();
                let deadline = deadlines.get(usize::from(nth)).or(deadlines.last());
                deadline.map_or(UnixMillis(now), |deadline| {
                    UnixMillis(deadline.0.saturating_add_signed(offset_ms))
                })
            }
        }
    }

    fn deadlines(&self, kind: DeadlineKind) -> Box<dyn Iterator<Item = UnixMillis> + '_> {
        let model = &self.model;
        match kind {
            DeadlineKind::Timeout => {
                Box::new(model.reservations.values().filter_map(|record| record.deadline()))
            }
            DeadlineKind::AuthorizationDeadline => {
                Box::new(model.reservations.values().filter_map(|record| {
                    let last = record.payment_attempts.last().filter(|last| {
                        last.stage.can_be_authorized() && last.authorization_window_ms.is_some()
                    })?;
                    Some(last.authorization_deadline(record.final_payment_deadline()))
                }))
            }
            DeadlineKind::SaleWindow => Box::new(model.sale_window_times()),
            DeadlineKind::Access => {
                let draw_due_times = model.access.draws.iter().map(|draw| draw.settings.beacon_round.due_at);
                Box::new(model.list_deadlines().chain(draw_due_times.filter(|&at| at > model.now)))
            }
            DeadlineKind::IdempotencyKeyExpiry => {
                Box::new(model.idempotency_records.iter().map(|record| record.expires_at()))
            }
            DeadlineKind::ReservationPurge => {
                let finished = model.reservations.values().filter(|record| !record.status.is_live());
                Box::new(finished.map(|record| record.retained_until))
            }
        }
    }

    fn build_request(&mut self, step: &TestStep, now: UnixMillis) -> Request {
        if let Action::Resend(past, keeps_ids) = step.action
            && let Some(request) = self.action_resolver.resend(past, keeps_ids, now, &self.model)
        {
            return request;
        }
        let command = match (&step.action, &mut self.archiving_driver) {
            (Action::Archiving(action), Some(driver)) => {
                driver.build_command(*action, &mut self.model, &self.replicas.unbatched)
            }
            _ => None,
        };
        let command =
            command.unwrap_or_else(|| self.action_resolver.build_command(&step.action, &self.model));
        let key = step.idempotency_key.and_then(|key| scoped_key(&command, key));
        let deadline = |millis: i64| UnixMillis(self.model.now.0.saturating_add_signed(millis));
        let not_after = step.deadline_ms.map_or(UnixMillis::NEVER, deadline);
        Request {
            now,
            state_machine_version: step
                .state_machine_version
                .unwrap_or(self.model.active_state_machine_version()),
            command,
            scoped_key: key,
            not_after,
        }
    }

    /// Sends a request to the model and the engine, and compares all observable state.
    fn send(&mut self, request: Request, reloads_replica: bool) -> CheckResult {
        self.action_resolver.sent_requests.push(request.clone());
        self.model.advance_time(request.now);
        self.coverage.borrow_mut().record_state_before_request(&self.model, &request);
        let answer_without_log_entry = AnswerWithoutLogEntry::for_request(&request, &self.replicas.unbatched);
        let applied = self.replicas.apply(std::slice::from_ref(&request))?;
        if let Some(trace) = &mut self.trace {
            trace.push(trace::format_step(&request, &applied.outcomes[0], reloads_replica));
        }
        self.coverage.borrow_mut().record_outcome(&request.command, &applied.outcomes[0]);
        self.apply_to_model_and_compare(&request, &applied)?;
        answer_without_log_entry
            .map_or(Ok(()), |answer| answer.compare(&applied.outcomes[0], &self.replicas.unbatched))?;
        self.coverage.borrow_mut().record_edge_cases(std::mem::take(&mut self.model.edge_cases));
        self.replicas.check_snapshot_round_trip(reloads_replica)?;
        let shard = &mut self.replicas.unbatched;
        self.archiving_driver
            .as_mut()
            .map_or(Ok(()), |driver| driver.compare_with_model(&self.model, shard, reloads_replica))
    }

    fn apply_to_model_and_compare(&mut self, request: &Request, applied: &ApplyOutput) -> CheckResult {
        self.model.engine_events = applied.events.iter().map(|event| event.payload.clone()).collect();
        let (expected, response) = self.model.apply_request(request);
        let actual = &applied.outcomes[0];
        check_eq("outcome", &expected, &compare::normalize_outcome(actual, &expected))?;
        if let (Some(expected), ApplyOutcome::Done(done) | ApplyOutcome::Replayed(done)) = (&response, actual)
        {
            let actual_response = self.replicas.unbatched.response(done);
            check_eq(
                "response",
                &compare::normalize_response(expected.clone()),
                &compare::normalize_response(actual_response),
            )?;
            self.compare_with_first_result(request, actual, done)?;
        }
        match (&request.command, actual) {
            (Command::RestoreOrder(restore), ApplyOutcome::Done(_)) => {
                compare_refund_list(&restore.order, &self.replicas.unbatched)?;
                self.previous_views.sync_with_model(&self.model);
            }
            (Command::EraseBuyer(_), ApplyOutcome::Done(_)) => {
                // After a buyer is erased, the engine replays redacted results, which differ from the first
                // results. Forget the first results; replays are still compared with the model.
                self.first_results.clear();
                self.previous_views.sync_with_model(&self.model);
            }
            _ => {}
        }
        self.compare_state(applied)
    }

    fn compare_state(&mut self, applied: &ApplyOutput) -> CheckResult {
        access_compare::compare_events(std::mem::take(&mut self.model.access.events), &applied.events)?;
        if self.model.access.created_count > 0 {
            access_compare::compare_access(&self.model, &self.replicas.unbatched)?;
        }
        self.previous_views.compare(&self.model, &self.replicas.unbatched, &applied.events)
    }

    /// Checks that a replayed result is exactly the first result for its key.
    fn compare_with_first_result(
        &mut self,
        request: &Request,
        actual: &ApplyOutcome,
        success: &CommandSuccess,
    ) -> CheckResult {
        let Some(scoped_key) = &request.scoped_key else { return Ok(()) };
        let first_result_index = self.first_results.iter().position(|(recorded, _)| recorded == scoped_key);
        match (actual, first_result_index) {
            (ApplyOutcome::Replayed(_), Some(index)) => {
                check_eq("first and replayed result", &self.first_results[index].1, success)
            }
            (ApplyOutcome::Replayed(_), None) => Ok(()),
            (_, Some(index)) => {
                self.first_results[index].1 = success.clone();
                Ok(())
            }
            (_, None) => {
                self.first_results.push((scoped_key.clone(), success.clone()));
                Ok(())
            }
        }
    }
}

fn setup_request(command: Command, state_machine_version: u16) -> Request {
    Request {
        now: START_TIME,
        state_machine_version,
        command,
        scoped_key: None,
        not_after: UnixMillis::NEVER,
    }
}

/// Removes every step that the failure does not need. Proptest removes steps first and then simplifies the
/// rest, so it misses the steps that the simplification makes unnecessary.
pub(crate) fn shrink(mut case: TestCase) -> TestCase {
    let mut chunk_len = case.steps.len() / 2;
    while chunk_len > 0 {
        let mut has_shrunk = false;
        let mut start = 0;
        while start < case.steps.len() {
            let shorter = without_steps(&case, start, chunk_len);
            if is_failing(&shorter) {
                (case, has_shrunk) = (shorter, true);
            } else {
                start += chunk_len;
            }
        }
        chunk_len = if has_shrunk && chunk_len == 1 { 1 } else { chunk_len / 2 };
    }
    case
}

fn without_steps(case: &TestCase, start: usize, chunk_len: usize) -> TestCase {
    let mut shorter = case.clone();
    shorter.steps.drain(start..case.steps.len().min(start + chunk_len));
    shorter
}

fn is_failing(case: &TestCase) -> bool {
    let coverage = RefCell::<Coverage>::default();
    let result = catch_unwind(AssertUnwindSafe(|| LockstepRunner::new(&coverage).run(case)));
    !matches!(result, Ok(Ok(())))
}
