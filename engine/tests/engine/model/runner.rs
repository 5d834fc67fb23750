//! Runs one sequence on the model and the engine in lockstep, and shrinks a failing sequence.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use engine::command::{Cancel, StockChange};
use engine::{Command, Done, IdempotencyScope, LogDuration, LogTime, Outcome};

use super::access_compare::{self, EarlyAnswer};
use super::compare::{self, PreviousViews};
use super::coverage::Coverage;
use super::history::{History, compare_refund_list};
use super::moves::{Action, DeadlineKind, Move, TermsChange, Wait};
use super::reference::{Request, Shop};
use super::replicas::{CheckResult, Replicas, check_eq};
use super::resolve::{Resolver, initial_terms, scope};
use super::{fixtures, trace};
use crate::fixtures::{ACTIVATE_RULES_2, Applied, INIT, START, one_unit, put_product};

/// A setup and the sequence of moves that follows it.
#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) setup: Setup,
    pub(crate) moves: Vec<Move>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Setup {
    Uninitialized,
    /// Some products are on sale.
    Sale,
    /// Like `Sale`, and one buyer is close to the idempotency key limit.
    NearKeyLimit,
    /// Like `Sale`, and one buyer holds a unit of most products in a large group.
    LargeGroup,
    /// Like `Sale`, with version 2 of the state machine's rules active and two products whose buyers can edit
    /// their holds.
    Upgraded,
    /// Like `Upgraded`, with two units of each product, and waitlists.
    Scarce,
}

/// The number of keys that `Setup::NearKeyLimit` uses: two below the per-buyer limit.
const SETUP_KEYS: u64 = 998;

pub(crate) struct Runner<'a> {
    shop: Shop,
    replicas: Replicas,
    resolver: Resolver,
    previous_views: PreviousViews,
    /// The checker for archived orders and erased buyers. It is set only for sequences that archive or erase,
    /// because its checks recount the whole state.
    history: Option<History>,
    /// The engine's first result for each idempotency key.
    first_results: Vec<(IdempotencyScope, Done)>,
    coverage: &'a RefCell<Coverage>,
    /// A readable log of the steps, recorded only if set.
    pub(crate) trace: Option<Vec<String>>,
}

impl<'a> Runner<'a> {
    pub(crate) fn new(coverage: &'a RefCell<Coverage>) -> Runner<'a> {
        Runner {
            shop: Shop::default(),
            replicas: Replicas::new(),
            resolver: Resolver::default(),
            previous_views: PreviousViews::default(),
            history: None,
            first_results: Vec::new(),
            coverage,
            trace: None,
        }
    }

    /// Runs a case to its end or to the first mismatch.
    pub(crate) fn run(&mut self, case: &Case) -> CheckResult {
        let has_history = case.moves.iter().any(|step| matches!(step.action, Action::History(_)));
        self.history = has_history.then(History::default);
        self.set_up(case.setup)?;
        for step in &case.moves {
            self.run_move(step)?;
        }
        self.replicas.catch_up()?;
        self.replicas.reload(true)
    }

    fn set_up(&mut self, setup: Setup) -> CheckResult {
        if matches!(setup, Setup::Uninitialized) {
            return self.send(setup_request(INIT, 0), false);
        }
        self.send(setup_request(INIT, 1), false)?;
        let has_large_group = matches!(setup, Setup::LargeGroup);
        let extra = fixtures::LARGE_GROUP.filter(|_| has_large_group);
        for number in fixtures::ON_SALE.into_iter().chain(extra) {
            let product = fixtures::product(number);
            let mut terms = initial_terms(&product);
            if has_large_group {
                (terms.max_per_buyer_in_group, terms.hold) = (Some(14), LogDuration(600_000));
            }
            self.send(setup_request(put_product(&product, terms), 1), false)?;
        }
        match setup {
            Setup::NearKeyLimit => self.use_up_keys(),
            Setup::LargeGroup => self.hold_large_group(),
            Setup::Upgraded => {
                self.send(setup_request(ACTIVATE_RULES_2, 1), false)?;
                [0, 4].into_iter().try_for_each(|product| {
                    let save = Action::Save(product, TermsChange::Nothing, None, 1, None);
                    let command = self.resolver.command(&save, &self.shop);
                    self.send(setup_request(command, 2), false)
                })
            }
            Setup::Scarce => self.set_up_scarce_stock(),
            Setup::Uninitialized | Setup::Sale => Ok(()),
        }
    }

    fn set_up_scarce_stock(&mut self) -> CheckResult {
        self.send(setup_request(ACTIVATE_RULES_2, 1), false)?;
        for product in fixtures::ON_SALE {
            let save = Action::Save(product, TermsChange::Nothing, None, 3 + product % 2, None);
            for action in [save, Action::Stock(product, StockChange::Total(2), None, None)] {
                let command = self.resolver.command(&action, &self.shop);
                self.send(setup_request(command, 2), false)?;
            }
        }
        Ok(())
    }

    /// Reserves most products of the large group for one buyer.
    fn hold_large_group(&mut self) -> CheckResult {
        for number in fixtures::LARGE_GROUP.skip(1) {
            let reserve = one_unit(u64::from(number), &fixtures::product(number), "alice");
            self.send(setup_request(Command::Reserve(reserve), 1), false)?;
        }
        Ok(())
    }

    /// Uses up one buyer's keys by cancelling the same hold repeatedly, each time with a new key.
    fn use_up_keys(&mut self) -> CheckResult {
        let reserve = one_unit(1, &fixtures::product(0), "alice");
        let reservation = reserve.reservation;
        self.send(setup_request(Command::Reserve(reserve), 1), false)?;
        let cancels = (0..SETUP_KEYS).map(|key| {
            let cancel = setup_request(Command::Cancel(Cancel { reservation, buyer: None }), 1);
            let (principal, route) = ("alice".to_owned(), "DELETE /v1/reservations".to_owned());
            Request { key: Some(IdempotencyScope { principal, route, key: key.to_string() }), ..cancel }
        });
        let cancels = cancels.collect::<Vec<_>>();
        let applied = self.replicas.apply(&cancels)?;
        self.resolver.history.extend(cancels.iter().cloned());
        for (request, outcome) in cancels.iter().zip(&applied.outcomes) {
            check_eq("outcome", &self.shop.send(request).0, outcome)?;
        }
        self.previous_views.compare(&self.shop, &self.replicas.first, &applied.events)
    }

    fn run_move(&mut self, step: &Move) -> CheckResult {
        let now = self.time_after(step.wait);
        self.advance_time(now)?;
        let request = self.build_request(step, now);
        self.send(request, step.reloads)?;
        self.coverage.borrow_mut().commands += 1;
        if step.ends_batch { self.replicas.catch_up() } else { Ok(()) }
    }

    /// Advances the model's time. The passing of time can create waitlist offers, and the model copies their
    /// ids from the engine's events. So once a queue, waitlist or draw (lottery) exists, the first replica
    /// gets an empty batch here. The second replica still gets the new time together with the next command.
    fn advance_time(&mut self, now: LogTime) -> CheckResult {
        if self.shop.lists.created == 0 || now <= self.shop.now {
            self.shop.advance_time(now);
            return Ok(());
        }
        if let Some(trace) = &mut self.trace {
            trace.push(trace::tick(now));
        }
        let applied = self.replicas.apply_at(now, self.shop.active_rules_version(), &[])?;
        self.shop.published = applied.events.iter().map(|event| event.payload.clone()).collect();
        self.shop.advance_time(now);
        self.compare_state(&applied)
    }

    fn time_after(&self, wait: Wait) -> LogTime {
        let now = self.shop.now.0;
        match wait {
            Wait::None => LogTime(now),
            Wait::Millis(millis) => LogTime(now + millis),
            Wait::Back(millis) => LogTime(now - millis),
            Wait::Until(kind, nth, offset_ms) => {
                let mut deadlines = self.deadlines(kind).collect::<Vec<_>>();
                deadlines.sort_unstable();
                deadlines.dedup();
                let deadline = deadlines.get(usize::from(nth)).or(deadlines.last());
                deadline.map_or(LogTime(now), |deadline| LogTime(deadline.0.saturating_add_signed(offset_ms)))
            }
        }
    }

    fn deadlines(&self, kind: DeadlineKind) -> Box<dyn Iterator<Item = LogTime> + '_> {
        let shop = &self.shop;
        match kind {
            DeadlineKind::Timeout => {
                Box::new(shop.reservations.values().filter_map(|record| record.deadline()))
            }
            DeadlineKind::PayBy => Box::new(shop.reservations.values().filter_map(|record| {
                let last =
                    record.attempts.last().filter(|last| last.stage.is_active() && last.window.is_some())?;
                Some(last.pay_by(record.release_by()))
            })),
            DeadlineKind::Window => Box::new(shop.window_times()),
            DeadlineKind::List => {
                let rounds = shop.lists.draws.iter().map(|draw| draw.settings.beacon.due_at);
                Box::new(shop.list_deadlines().chain(rounds.filter(|&at| at > shop.now)))
            }
            DeadlineKind::KeyExpiry => {
                Box::new(shop.idempotency_records.iter().map(|record| record.expires_at()))
            }
            DeadlineKind::Purge => {
                let finished = shop.reservations.values().filter(|record| !record.status.is_live());
                Box::new(finished.map(|record| record.retained_until))
            }
        }
    }

    fn build_request(&mut self, step: &Move, now: LogTime) -> Request {
        if let Action::Resend(past, keeps_ids) = step.action
            && let Some(request) = self.resolver.resend(past, keeps_ids, now, &self.shop)
        {
            return request;
        }
        let command = match (&step.action, &mut self.history) {
            (Action::History(action), Some(history)) => {
                history.command(*action, &mut self.shop, &self.replicas.first)
            }
            _ => None,
        };
        let command = command.unwrap_or_else(|| self.resolver.command(&step.action, &self.shop));
        let key = step.key.and_then(|key| scope(&command, key));
        let deadline = |millis: i64| LogTime(self.shop.now.0.saturating_add_signed(millis));
        let not_after = step.deadline_ms.map_or(LogTime::NEVER, deadline);
        Request {
            now,
            rules: step.rules.unwrap_or(self.shop.active_rules_version()),
            command,
            key,
            not_after,
        }
    }

    /// Sends a request to the model and the engine, and compares all observable state.
    fn send(&mut self, request: Request, reloads: bool) -> CheckResult {
        self.resolver.history.push(request.clone());
        self.shop.advance_time(request.now);
        self.coverage.borrow_mut().record_before(&self.shop, &request);
        let early_answer = EarlyAnswer::of(&request, &self.replicas.first);
        let applied = self.replicas.apply(std::slice::from_ref(&request))?;
        if let Some(trace) = &mut self.trace {
            trace.push(trace::step(&request, &applied.outcomes[0], reloads));
        }
        self.coverage.borrow_mut().record_outcome(&request.command, &applied.outcomes[0]);
        self.compare(&request, &applied)?;
        early_answer.map_or(Ok(()), |answer| answer.compare(&applied.outcomes[0], &self.replicas.first))?;
        self.coverage.borrow_mut().record_edge_cases(std::mem::take(&mut self.shop.edge_cases));
        self.replicas.reload(reloads)?;
        let shard = &mut self.replicas.first;
        self.history.as_mut().map_or(Ok(()), |history| history.compare(&self.shop, shard, reloads))
    }

    fn compare(&mut self, request: &Request, applied: &Applied) -> CheckResult {
        self.shop.published = applied.events.iter().map(|event| event.payload.clone()).collect();
        let (expected, response) = self.shop.send(request);
        let actual = &applied.outcomes[0];
        check_eq("outcome", &expected, &compare::normalize_outcome(actual, &expected))?;
        if let (Some(expected), Outcome::Done(done) | Outcome::Replayed(done)) = (&response, actual) {
            let actual_response = self.replicas.first.response(done);
            check_eq(
                "response",
                &compare::normalize_response(expected.clone()),
                &compare::normalize_response(actual_response),
            )?;
            self.compare_with_first(request, actual, done)?;
        }
        match (&request.command, actual) {
            (Command::RestoreOrder(restore), Outcome::Done(_)) => {
                compare_refund_list(&restore.order, &self.replicas.first)?;
                self.previous_views.accept(&self.shop);
            }
            (Command::EraseBuyer(_), Outcome::Done(_)) => {
                // After an erasure, replays return redacted results. The model has those, so forget the
                // originals.
                self.first_results.clear();
                self.previous_views.accept(&self.shop);
            }
            _ => {}
        }
        self.compare_state(applied)
    }

    fn compare_state(&mut self, applied: &Applied) -> CheckResult {
        access_compare::compare_events(std::mem::take(&mut self.shop.lists.events), &applied.events)?;
        if self.shop.lists.created > 0 {
            access_compare::compare_lists(&self.shop, &self.replicas.first)?;
        }
        self.previous_views.compare(&self.shop, &self.replicas.first, &applied.events)
    }

    /// Checks that a replayed result is exactly the first result for its key.
    fn compare_with_first(&mut self, request: &Request, actual: &Outcome, done: &Done) -> CheckResult {
        let Some(scope) = &request.key else { return Ok(()) };
        let recorded = self.first_results.iter().position(|(recorded, _)| recorded == scope);
        match (actual, recorded) {
            (Outcome::Replayed(_), Some(index)) => {
                check_eq("first and replayed result", &self.first_results[index].1, done)
            }
            (Outcome::Replayed(_), None) => Ok(()),
            (_, Some(index)) => {
                self.first_results[index].1 = done.clone();
                Ok(())
            }
            (_, None) => {
                self.first_results.push((scope.clone(), done.clone()));
                Ok(())
            }
        }
    }
}

fn setup_request(command: Command, rules: u16) -> Request {
    Request { now: START, rules, command, key: None, not_after: LogTime::NEVER }
}

/// Removes every move that the failure does not need. Proptest can leave such moves behind, because it tries
/// to remove moves before it simplifies the remaining ones.
pub(crate) fn shrink(mut case: Case) -> Case {
    let mut size = case.moves.len() / 2;
    while size > 0 {
        let mut has_shrunk = false;
        let mut start = 0;
        while start < case.moves.len() {
            let shorter = without_moves(&case, start, size);
            if fails(&shorter) {
                (case, has_shrunk) = (shorter, true);
            } else {
                start += size;
            }
        }
        size = if has_shrunk && size == 1 { 1 } else { size / 2 };
    }
    case
}

fn without_moves(case: &Case, start: usize, size: usize) -> Case {
    let mut shorter = case.clone();
    shorter.moves.drain(start..case.moves.len().min(start + size));
    shorter
}

fn fails(case: &Case) -> bool {
    let coverage = RefCell::<Coverage>::default();
    let result = catch_unwind(AssertUnwindSafe(|| Runner::new(&coverage).run(case)));
    !matches!(result, Ok(Ok(())))
}
