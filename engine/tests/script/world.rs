//! The shard and clock that a script runs against.

use std::collections::BTreeMap;

use engine::command::Attempt;
use engine::lane::Transfer;
use engine::{
    Batch, Command, Description, Event, Fingerprint, INITIAL_RULES, Loader, LogDuration, LogTime, Outcome,
    PaymentMode, ProductId, Proposal, ReservationId, Shard, Stock,
};

use super::names::SHARD;
use super::step::{Request, Step};
use super::{clock, lanes, names, print};

/// A shard, its clock, and the stock and tasks last printed, so that only changes are shown.
pub(crate) struct World {
    shard: Shard,
    now: LogTime,
    printed_stock: BTreeMap<ProductId, Stock>,
    descriptions: BTreeMap<ProductId, Description>,
    tasks: BTreeMap<ReservationId, Vec<String>>,
    reloads: bool,
}

impl World {
    /// Creates an initialized shard at 12:00:00.
    pub(crate) fn new() -> World {
        let now = clock::parse_time("12:00:00").expect("a time");
        let mut world = World {
            shard: Shard::new(SHARD),
            now,
            printed_stock: BTreeMap::new(),
            descriptions: BTreeMap::new(),
            tasks: BTreeMap::new(),
            reloads: false,
        };
        let init = engine::command::InitShard { secret: [7; 16] };
        world.apply(vec![Proposal::new(Command::InitShard(init))], INITIAL_RULES);
        world
    }

    /// Creates a world that reloads its shard from a snapshot before every step.
    pub(crate) fn with_reloads() -> World {
        World { reloads: true, ..World::new() }
    }

    /// Returns the active rules version.
    pub(crate) fn rules(&self) -> u16 {
        self.shard.rules()
    }

    /// Returns a product's current description, or the defaults for a new product.
    pub(crate) fn description(&self, product: &ProductId) -> Description {
        let defaults = || Description {
            name: "A thing".parse().expect("a name"),
            price: engine::Money { amount: 10_000, currency: "usd".parse().expect("a currency") },
            stock: 10,
            max_per_buyer: 1,
            max_per_buyer_in_group: None,
            hold: LogDuration::from_secs(600),
            opens_at: self.now,
            closes_at: None,
            payment: PaymentMode::External,
            lanes: 1,
        };
        self.descriptions.get(product).cloned().unwrap_or_else(defaults)
    }

    /// Runs a step and returns its output lines.
    pub(crate) fn run(&mut self, step: Step) -> Vec<String> {
        if self.reloads {
            self.reload();
        }
        match step {
            Step::At(time) => self.now = time,
            Step::After(duration) => self.now = self.now.after(duration),
            Step::Uninitialized => self.shard = Shard::new(SHARD),
            Step::Tick => return self.apply(Vec::new(), INITIAL_RULES),
            Step::Propose(request) => return self.send(vec![request]),
            Step::StartBatch => {}
            Step::Show(query) => return vec![self.show(&query)],
            Step::CheckAttempt(reserve, has_payment_params) => {
                let availability =
                    self.shard.check_attempt(Attempt { reserve: &reserve, has_payment_params }, false);
                return vec![availability.map_or_else(
                    |refusal| refused(&refusal),
                    |availability| print::availability(&availability),
                )];
            }
            Step::Deadline => {
                return vec![self.shard.next_deadline().map_or("none".into(), clock::format_time)];
            }
            Step::Cap(max) => return vec![clock::format_time(self.shard.capped_time(self.now, max))],
            Step::Audit(product) => {
                return self.shard.snapshot().audit(Some(&product)).iter().map(print::audit).collect();
            }
            Step::Outbox(consumer) => {
                return match self.shard.unacknowledged_events(&consumer, 100) {
                    Err(error) => vec![error.to_string()],
                    Ok(events) if events.is_empty() => vec!["nothing to tell".into()],
                    Ok(events) => events.iter().map(print::event).collect(),
                };
            }
            Step::Lane(product) => {
                return self
                    .shard
                    .lane(&product)
                    .map_or(vec!["no lane".into()], |view| lanes::format_lane(&view));
            }
            Step::Transfers => {
                let transfers = self.shard.transfers();
                let line = |transfer: &Transfer| {
                    let Transfer { product, from, to, number, units } = transfer;
                    format!("transfer {number} of {units} {product} from lane {from} to {to}")
                };
                return transfers.iter().map(line).collect();
            }
            Step::Tasks => return self.tasks(),
            Step::Alarms => return vec![print::alarms(&self.shard.alarms())],
            Step::Payments(product) => return self.payments(&product),
            Step::PaymentTotals(product) => {
                let audits = self.shard.snapshot().audit(Some(&product));
                return audits.iter().flat_map(|audit| &audit.payments.totals).map(print::totals).collect();
            }
            Step::Reload => {
                self.reload();
                return vec!["loaded, with the same hash".into()];
            }
        }
        Vec::new()
    }

    /// Sends commands as one batch.
    pub(crate) fn send(&mut self, requests: Vec<Request>) -> Vec<String> {
        let rules = requests.iter().map(|request| request.rules).max().unwrap_or(INITIAL_RULES);
        let secret = self.shard.secret().copied().unwrap_or_default();
        let proposals = requests.into_iter().map(|Request { mut proposal, scope, .. }| {
            proposal.key = scope.map(|scope| Fingerprint::new(&secret, &scope, &proposal.command));
            proposal
        });
        let proposals = proposals.collect();
        self.apply(proposals, rules)
    }

    fn apply(&mut self, proposals: Vec<Proposal>, rules: u16) -> Vec<String> {
        let batch = Batch { now: self.now, rules, proposals };
        let (mut outcomes, mut events) = (Vec::new(), Vec::new());
        self.shard.apply(&batch, &mut outcomes, &mut events);
        assert_eq!(outcomes.len(), batch.proposals.len(), "one outcome per command");
        assert_eq!(
            self.shard.hash(),
            self.shard.recomputed_hash(),
            "the incremental hash should match the recomputed one"
        );
        self.check_payments();
        self.refresh_descriptions();
        let outcomes = outcomes.iter().map(|outcome| self.outcome(outcome));
        let mut lines = outcomes.collect::<Vec<_>>();
        lines.extend(events.iter().map(|event: &Event| print::event(event)));
        lines.extend(self.changed_stocks());
        lines.extend(self.changed_tasks());
        lines
    }

    fn check_payments(&self) {
        let payments = self.shard.snapshot().audit_payments(None);
        assert!(payments.is_consistent(), "orders and charges disagree: {:?}", payments.mismatches);
        assert_eq!(payments.alarms.counts(), self.shard.alarms(), "every alarm is listed");
    }

    /// Formats a product's payment counts and open alarms.
    fn payments(&self, product: &ProductId) -> Vec<String> {
        let snapshot = self.shard.snapshot();
        let mut lines: Vec<String> =
            snapshot.audit(Some(product)).iter().map(|audit| print::payments(&audit.payments)).collect();
        lines.extend(print::open_alarms(&snapshot.audit_payments(Some(product)).alarms));
        lines
    }

    /// Formats all tasks, reading one saga per page.
    fn tasks(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut after = None;
        while let Some(page) = self.shard.tasks(after).next() {
            assert_eq!(
                page,
                self.shard.tasks_of(page.reservation),
                "paged tasks should match a direct lookup"
            );
            after = Some(page.reservation);
            lines.extend(page.tasks.iter().map(print::task));
        }
        if lines.is_empty() {
            lines.push("nothing to do".into());
        }
        lines
    }

    /// Formats the task changes that the shard reports, and asserts that they account for all pending tasks.
    fn changed_tasks(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for saga in self.shard.take_changed_tasks() {
            let tasks = saga.tasks.iter().map(print::task).collect::<Vec<_>>();
            let previous = self.tasks.insert(saga.reservation, tasks.clone()).unwrap_or_default();
            lines.extend(
                tasks.iter().filter(|task| !previous.contains(task)).map(|task| format!("to do: {task}")),
            );
            if tasks.is_empty() && !previous.is_empty() {
                lines.push(format!("nothing more to do for {}", names::reservation_name(saga.reservation)));
            }
        }
        self.tasks.retain(|_, tasks| !tasks.is_empty());
        let all = self
            .shard
            .tasks(None)
            .map(|saga| (saga.reservation, saga.tasks.iter().map(print::task).collect::<Vec<_>>()));
        let all = all.filter(|(_, tasks)| !tasks.is_empty()).collect::<BTreeMap<_, _>>();
        assert_eq!(all, self.tasks, "every task change should be reported");
        lines
    }

    fn outcome(&self, outcome: &Outcome) -> String {
        match outcome {
            Outcome::Done(done) => format!("done: {}", print::response(&self.shard.response(done))),
            Outcome::Replayed(done) => format!("again: {}", print::response(&self.shard.response(done))),
            Outcome::Refused(refusal) => refused(refusal),
        }
    }

    fn show(&self, query: &engine::Query) -> String {
        let response = self.shard.query(query);
        response.map_or_else(|refusal| refused(&refusal), |response| print::response(&response))
    }

    fn refresh_descriptions(&mut self) {
        self.descriptions = self.shard.products().map(|view| (view.id, view.description)).collect();
    }

    fn changed_stocks(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for view in self.shard.products() {
            if self.printed_stock.get(&view.id) != Some(&view.stock) {
                lines.push(format!("stock of {}: {}", view.id, print::stock(&view.stock)));
                self.printed_stock.insert(view.id, view.stock);
            }
        }
        lines
    }

    fn reload(&mut self) {
        let mut loader = Loader::new(SHARD);
        for chunk in self.shard.snapshot().chunks() {
            loader.feed(&chunk).expect("a fresh snapshot should load");
        }
        let loaded = loader.finish().expect("a fresh snapshot should load");
        assert_eq!(loaded.hash(), self.shard.hash(), "a loaded shard has the same hash");
        self.shard = loaded;
    }
}

fn refused(refusal: &engine::Refusal) -> String {
    format!("refused: {}", print::refusal(refusal))
}
