//! Runs the steps of a text-based test script against one shard with a simulated clock.

use std::collections::BTreeMap;

use engine::command::ReservationAttempt;
use engine::{
    ApplyOutcome, Batch, Command, ConsumerName, Event, INITIAL_STATE_MACHINE_VERSION, IdempotencyFingerprint,
    ProductId, Proposal, Query, Refusal, ReservationId, SalesStats, Shard, ShardResponse, Stock, UnixMillis,
};

use super::archive::{ArchiveStepRunner, lines_or_fallback};
use super::id_names::{self, SHARD};
use super::parse::{self, ParsedCommand};
use super::tokenizer::Tokenizer;
use super::{access, after_sale, carts, clock, print, sale, storefront};
use crate::fixtures::{
    ApplyOutput, INIT_SHARD, apply, apply_batch, reload_from_snapshot, snapshot_contains, take_decoded_events,
};

const HOUR_MS: u64 = 3_600_000;
/// Limits how many states are set back, because each takes ten snapshots.
const EVENTS_PER_REWIND: u64 = 5;

/// The state of a running script. It remembers the stock and payment tasks that it last printed, so that it
/// prints only changes.
pub(crate) struct ScriptSession {
    shard: Shard,
    now: UnixMillis,
    printed_stock: BTreeMap<ProductId, Stock>,
    printed_payment_tasks: BTreeMap<ReservationId, Vec<String>>,
    /// The shard's events by sequence number. This field and the next two store data that the shard hands
    /// over to its node in production: events, archived orders and sales statistics.
    events_by_sequence: BTreeMap<u64, Event>,
    archiver: ArchiveStepRunner,
    sales_stats: BTreeMap<ProductId, SalesStats>,
    /// Whether the shard is reloaded from its snapshot before every step.
    reloads_before_each_step: bool,
}

impl ScriptSession {
    /// Creates a session with an initialized shard and the clock at 12:00:00.
    pub(crate) fn new() -> ScriptSession {
        id_names::reset_generated_ids();
        let now = clock::parse_time("12:00:00").expect("a time");
        let mut session = ScriptSession {
            shard: Shard::new(SHARD),
            now,
            printed_stock: BTreeMap::new(),
            printed_payment_tasks: BTreeMap::new(),
            events_by_sequence: BTreeMap::new(),
            archiver: ArchiveStepRunner::default(),
            sales_stats: BTreeMap::new(),
            reloads_before_each_step: false,
        };
        session.apply(vec![Proposal::new(INIT_SHARD)], INITIAL_STATE_MACHINE_VERSION);
        session
    }

    /// Creates a session that reloads its shard from a snapshot before every step, and sets back the time of some copies.
    pub(crate) fn with_reloads() -> ScriptSession {
        ScriptSession { reloads_before_each_step: true, ..ScriptSession::new() }
    }

    /// Runs a step and returns its output lines. `scripts/README.md` describes the steps.
    pub(crate) fn run_step(&mut self, line: &str) -> Vec<String> {
        if self.reloads_before_each_step {
            self.reload();
            if self.shard.event_sequence().is_multiple_of(EVENTS_PER_REWIND) {
                self.check_rewinds();
            }
        }
        let words = &mut Tokenizer::new(line);
        match words.next_word().unwrap_or_default() {
            "at" => self.now = words.parse_time(),
            "after" => self.now = self.now.after(words.parse_duration()),
            "uninitialized" => self.shard = Shard::new(SHARD),
            "together" => {}
            "restore-backup" => {
                self.shard.mark_restored(words.next_word() == Some("paused"));
                self.reload();
            }
            "set-back" => {
                self.now = words.parse_time();
                self.shard = self.shard.snapshot().rewind(self.now).expect("the state is consistent");
                self.reload();
            }
            "due-by" => return vec![format!("{:?}", self.shard.work_due_by(words.parse_time()))],
            "plan" => {
                let archived_by = words.next_word().map_or(self.now, |_| words.parse_time());
                return self.archiver.plan_files(&self.shard, archived_by);
            }
            "tick" => return self.apply(Vec::new(), INITIAL_STATE_MACHINE_VERSION),
            "snapshot" => {
                self.reload();
                return vec!["loaded, with the same hash".into()];
            }
            verb => return self.run_read_only_step(verb, words).unwrap_or_else(|| self.send_batch(&[line])),
        }
        Vec::new()
    }

    /// Sets back copies of the shard. They must go on through every deadline and retention, with the engine's assertions
    /// on, and their snapshots must load.
    fn check_rewinds(&self) {
        for excess_ms in [90_000, 8 * HOUR_MS] {
            let target = UnixMillis(self.shard.now().0.saturating_sub(excess_ms));
            let mut copy = self.shard.snapshot().rewind(target).expect("the state is consistent");
            assert_eq!(copy.now(), target);

            for hours in [0, 17, 25, 1_000] {
                apply(&mut copy, UnixMillis(target.0 + hours * HOUR_MS), []);
                copy = reload_from_snapshot(&copy);
            }
        }
    }

    fn reload(&mut self) {
        self.shard = reload_from_snapshot(&self.shard);
        self.sales_stats = self.shard.take_changed_stats().into_iter().collect();
        for event in take_decoded_events(&mut self.shard) {
            assert_eq!(
                self.events_by_sequence.get(&event.sequence),
                Some(&event),
                "a snapshot holds only known events"
            );
        }
    }

    /// Runs a step that changes nothing. Returns `None` if `verb` is not such a step.
    fn run_read_only_step(&self, verb: &str, words: &mut Tokenizer<'_>) -> Option<Vec<String>> {
        let shard = &self.shard;
        let audit_product =
            |words: &mut Tokenizer<'_>| shard.snapshot().audit_stock(Some(&words.parse("a product")));
        Some(match verb {
            "show" => vec![self.format_query_result(&parse::parse_query(words))],
            "refunds" => {
                let (order, limit) = (words.parse_order_id(), words.parse("a page size"));
                vec![self.format_query_result(&Query::Refunds {
                    order,
                    limit,
                    after: words.next_word().and_then(id_names::parse_refund_id),
                })]
            }
            "check" => {
                let (reserve, params) = parse::parse_reserve(words);
                let expected_amount = params.as_ref().and_then(|params| params.options.expected_amount);
                let attempt = ReservationAttempt {
                    reserve: &reserve,
                    has_payment_params: params.is_some(),
                    expected_amount,
                };
                match shard.check_reservation_attempt(attempt, false) {
                    Ok(availability) => vec![print::format_availability(&availability)],
                    Err(refusal) => vec![format_refused(&refusal)],
                }
            }
            "deadline" => vec![shard.next_deadline().map_or("none".into(), clock::format_time)],
            "cursor" => {
                vec![
                    shard
                        .payment_event_cursor(&words.parse("an account"))
                        .map_or("none".into(), clock::format_time),
                ]
            }
            "cap" => vec![clock::format_time(shard.capped_batch_time(self.now, words.parse("a number")))],
            "audit" => audit_product(words).iter().map(print::format_audit).collect(),
            "totals" => audit_product(words)
                .iter()
                .flat_map(|audit| &audit.payments.totals)
                .map(print::format_payment_totals)
                .collect(),
            "payments" => self.format_payments(&words.parse("a product")),
            "tasks" => self.format_payment_tasks(),
            "alarms" => vec![print::format_alarm_counts(&shard.alarms())],
            "outbox" => self.format_unacknowledged_events(&words.parse("a consumer")),
            "files" => self.archiver.describe_archive(shard),
            "stats" => print::format_sales_stats(&self.sales_stats[&words.parse::<ProductId>("a product")]),
            "purge-time" => vec![shard.next_purge_time().map_or("none".into(), clock::format_time)],
            "recovery" => vec![self.format_query_result(&Query::Recovery)],
            "shop-id" => vec![self.format_query_result(&Query::ShopId)],
            "register" => vec![self.format_query_result(&Query::CasRegister)],
            "can-erase" => vec![self.format_query_result(&Query::CanErase(words.parse("a buyer")))],
            "find" => {
                let is_found = snapshot_contains(shard, words.parse::<String>("a text").as_bytes());
                vec![if is_found { "in the snapshot" } else { "not in the snapshot" }.into()]
            }
            "lane" => shard
                .lane_view(&words.parse("a product"))
                .as_ref()
                .map_or(vec!["no lane".into()], print::format_stock_lane),
            "access" => vec![self.format_query_result(&Query::Access(words.parse("a group")))],
            "gates" => vec![self.format_query_result(&Query::Gates)],
            "passes" => vec![self.format_query_result(&Query::Gate(words.parse("a gate")))],
            "place" => vec![
                self.format_query_result(&Query::GatePlace(words.parse("a gate"), words.parse("a visitor"))),
            ],
            "entries" => vec![self.format_query_result(&access::parse_entries_query(words))],
            "entry" => vec![self.format_query_result(&access::parse_entry_query(words))],
            "settings" => vec![self.format_query_result(&Query::Sale(words.parse("a group")))],
            "quotas" => vec![self.format_query_result(&Query::Quotas(words.parse("a group")))],
            "code-sets" => vec![self.format_query_result(&Query::CodeSets(words.parse("a group")))],
            "code" => {
                vec![self.format_query_result(&Query::Code(words.parse("a group"), carts::parse_hash(words)))]
            }
            "sale-titles" => vec![self.format_query_result(&Query::SaleTitles(None))],
            "listed-sales" => vec![self.format_query_result(&Query::ListedSales)],
            "withdrawals" => vec![self.format_query_result(&Query::Withdrawals {
                limit: words.parse("a page size"),
                after: words.next_word().and_then(id_names::parse_order_id),
            })],
            "revocation" => vec![self.format_query_result(&Query::SignInRevocation)],
            "unmailed" => lines_or_fallback(sale::format_unmailed(shard, self.now), "none"),
            "leader-tasks" => lines_or_fallback(access::format_leader_tasks(shard), "none"),
            "draw" => {
                let snapshot = shard.draw_snapshot(&words.parse("a group"));
                snapshot.map_or(vec!["no draw".into()], |snapshot| {
                    access::format_draw_contents(snapshot.into_contents())
                })
            }
            "transfers" => shard.unsettled_transfers().iter().map(print::format_lane_transfer).collect(),
            "files-to-refund" => {
                let files = shard.archive_files_to_refund().map(|file| format!("file {}", file.id.number));
                lines_or_fallback(files.collect(), "none")
            }
            _ => self
                .format_query_result(
                    &after_sale::parse_query(verb, words).or_else(|| storefront::parse_query(verb, words))?,
                )
                .lines()
                .map(Into::into)
                .collect(),
        })
    }

    fn format_unacknowledged_events(&self, consumer: &ConsumerName) -> Vec<String> {
        let Some(cursor) = self.shard.consumer_cursor(consumer) else {
            return vec!["no consumer of that name: subscribe first".into()];
        };
        let mut events: Vec<Event> =
            self.events_by_sequence.range(cursor + 1..).map(|(_, event)| event.clone()).collect();
        events.iter_mut().for_each(|event| _ = self.shard.erased_buyers().redact_event(event));
        lines_or_fallback(events.iter().map(print::format_event).collect(), "no content")
    }

    /// Sends commands as one batch.
    pub(crate) fn send_batch(&mut self, commands: &[&str]) -> Vec<String> {
        let requests: Vec<_> = commands
            .iter()
            .map(|line| parse::parse_command_line(line, &self.shard, self.now, &mut self.archiver))
            .collect();
        let state_machine_version = requests
            .iter()
            .map(|request| request.state_machine_version)
            .max()
            .unwrap_or(INITIAL_STATE_MACHINE_VERSION);
        let fingerprint_key = self.shard.hash_key().copied().unwrap_or_default();
        let proposals = requests.into_iter().map(|ParsedCommand { mut proposal, scoped_key, .. }| {
            proposal.key_fingerprint = scoped_key.map(|scoped_key| {
                IdempotencyFingerprint::new(&fingerprint_key, &scoped_key, &proposal.command)
            });
            proposal
        });
        let proposals = proposals.collect();
        self.apply(proposals, state_machine_version)
    }

    fn apply(&mut self, proposals: Vec<Proposal>, state_machine_version: u16) -> Vec<String> {
        let batch = Batch { now: self.now, state_machine_version, proposals };
        let unlogged_response = self.unlogged_response(&batch);
        let ApplyOutput { outcomes, events } = apply_batch(&mut self.shard, &batch);
        if let Some(answer) = unlogged_response {
            let applied = match &outcomes[0] {
                ApplyOutcome::Done(done) | ApplyOutcome::Replayed(done) => Ok(self.shard.response(done)),
                ApplyOutcome::Refused(refusal) => Err(refusal.clone()),
            };
            assert_eq!(answer, applied, "the leader's answer should agree with apply");
        }
        assert_eq!(
            self.shard.state_hash(),
            self.shard.recompute_state_hash(),
            "the incremental hash should match the recomputed one"
        );
        self.assert_payments_consistent();
        self.events_by_sequence
            .extend(take_decoded_events(&mut self.shard).into_iter().map(|event| (event.sequence, event)));
        self.sales_stats.extend(self.shard.take_changed_stats());
        let outcomes = outcomes.iter().map(|outcome| self.format_outcome(outcome));
        let mut lines = outcomes.collect::<Vec<_>>();
        lines.extend(events.iter().map(print::format_event));
        lines.extend(self.format_changed_stocks());
        lines.extend(self.format_changed_payment_tasks());
        lines
    }

    /// Returns the response that a leader would give without writing `batch` to the Raft log, if there is
    /// one. That is possible only for a single queue, waitlist or draw command.
    fn unlogged_response(&self, batch: &Batch) -> Option<Result<ShardResponse, Refusal>> {
        let [Proposal { command: Command::Access(command), key_fingerprint: None, .. }] =
            &batch.proposals[..]
        else {
            return None;
        };
        let is_current =
            batch.now == self.shard.now() && batch.state_machine_version > INITIAL_STATE_MACHINE_VERSION;
        self.shard.answer_without_log_entry(command).filter(|_| is_current)
    }

    fn assert_payments_consistent(&self) {
        let payments = self.shard.snapshot().audit_payments(None);
        assert!(payments.is_consistent(), "orders and charges disagree: {:?}", payments.mismatches);
        assert_eq!(payments.alarms.counts(), self.shard.alarms(), "every alarm is listed");
    }

    /// Formats a product's payment counts and its alarms.
    fn format_payments(&self, product: &ProductId) -> Vec<String> {
        let snapshot = self.shard.snapshot();
        let mut lines: Vec<String> = snapshot
            .audit_stock(Some(product))
            .iter()
            .map(|audit| print::format_payment_stats(&audit.payments))
            .collect();
        lines.extend(print::format_open_alarms(&snapshot.audit_payments(Some(product)).alarms));
        lines
    }

    /// Formats all pending payment tasks, reading one reservation's tasks per page.
    fn format_payment_tasks(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut after = None;
        while let Some(page) = self.shard.payment_tasks(after).next() {
            assert_eq!(
                page,
                self.shard.payment_tasks_of(page.reservation),
                "paged tasks should match a direct lookup"
            );
            after = Some(page.reservation);
            lines.extend(page.tasks.iter().map(print::format_payment_task));
        }
        if lines.is_empty() {
            lines.push("nothing to do".into());
        }
        lines
    }

    /// Formats the changes to payment tasks that the shard reports, and asserts that it omitted no change.
    fn format_changed_payment_tasks(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for saga in self.shard.take_changed_tasks() {
            let tasks = saga.tasks.iter().map(print::format_payment_task).collect::<Vec<_>>();
            let previous =
                self.printed_payment_tasks.insert(saga.reservation, tasks.clone()).unwrap_or_default();
            lines.extend(
                tasks.iter().filter(|task| !previous.contains(task)).map(|task| format!("to do: {task}")),
            );
            if tasks.is_empty() && !previous.is_empty() {
                lines
                    .push(format!("nothing more to do for {}", id_names::reservation_name(saga.reservation)));
            }
        }
        self.printed_payment_tasks.retain(|_, tasks| !tasks.is_empty());
        let pending = self.shard.payment_tasks(None).map(|saga| {
            (saga.reservation, saga.tasks.iter().map(print::format_payment_task).collect::<Vec<_>>())
        });
        let pending = pending.filter(|(_, tasks)| !tasks.is_empty()).collect::<BTreeMap<_, _>>();
        assert_eq!(pending, self.printed_payment_tasks, "every task change should be reported");
        lines
    }

    fn format_outcome(&self, outcome: &ApplyOutcome) -> String {
        match outcome {
            ApplyOutcome::Done(done) => {
                format!("done: {}", print::format_response(&self.shard.response(done)))
            }
            ApplyOutcome::Replayed(done) => {
                format!("again: {}", print::format_response(&self.shard.response(done)))
            }
            ApplyOutcome::Refused(refusal) => format_refused(refusal),
        }
    }

    fn format_query_result(&self, query: &Query) -> String {
        let response = self.shard.query(query);
        response.map_or_else(|refusal| format_refused(&refusal), |response| print::format_response(&response))
    }

    fn format_changed_stocks(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for view in self.shard.products() {
            if self.printed_stock.get(&view.id) != Some(&view.stock) {
                lines.push(format!("stock of {}: {}", view.id, print::format_stock(&view.stock)));
                self.printed_stock.insert(view.id, view.stock);
            }
        }
        lines
    }
}

fn format_refused(refusal: &Refusal) -> String {
    format!("refused: {}", print::format_refusal(refusal))
}
