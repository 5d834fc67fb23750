//! Simulates a waiting-room queue in which 70% of the buyers are no-shows: they are admitted but never
//! reserve. The other buyers reserve 2 to 30 seconds after their admission. Nine in ten of those then pay,
//! after a median of one minute and at most nine minutes.
//!
//! The queue has a fixed number of slots, and each admitted buyer occupies one. Reports whether the product
//! sells out, how long a no-show keeps a slot at most, and the median error of the estimated wait.

mod harness;

use std::collections::{BTreeSet, VecDeque};

use engine::access::{AccessListName, AccessMode, EntryStatus, EntryView, JoinRequest, QueueSettings};
use engine::command::{Confirm, Reserve};
use engine::{
    ApplyOutcome, Command, CommandSuccess, DurationMillis, EventPayload, PaymentMode, Proposal, UnixMillis,
};
use harness::access::{
    PRODUCT_GROUP_ID, PRODUCT_ID, buyer_id, join_command, queue_settings, set_access_mode_command,
};
use harness::fixture::{order_id, parse_text, reservation_id, splitmix64, usd};
use harness::{Options, Reporter, ShardFixture};

const ADMISSION_SLOT_COUNT: u32 = 500;
/// The admission rate counts as steady after this many multiples of the queue's `admission_duration`.
const WARM_UP_ADMISSION_DURATIONS: u64 = 2;
const SAMPLE_INTERVAL: DurationMillis = DurationMillis::from_secs(7);

fn main() {
    let options = Options::from_args();
    let reporter = Reporter::new("abandonment", options);
    let units = if options.quick { 2_000 } else { 10_000 };
    // The slots alone limit the queue to about 125 admissions per minute. A rate limit of 300 per minute
    // therefore does not reduce the throughput, but one of 100 does.
    for (case, rate) in
        [("no rate limit", None), ("300 per minute", Some(300)), ("100 per minute", Some(100))]
    {
        let mut simulation = QueueSimulation::new(
            units,
            QueueSettings { admit_per_minute: rate, ..queue_settings(ADMISSION_SLOT_COUNT) },
        );
        while simulation.units_sold() < units && simulation.step() {}
        let steady_from = simulation
            .opened_at
            .after(DurationMillis(WARM_UP_ADMISSION_DURATIONS * simulation.admission_duration.0));
        let figures = [
            ("sold_percent", 100.0 * simulation.units_sold() as f64 / units as f64),
            ("minutes", simulation.fixture.now.since(simulation.opened_at).0 as f64 / 60_000.0),
            (
                "no_show_to_admission_ratio",
                simulation.longest_no_show_duration.0 as f64 / simulation.admission_duration.0 as f64,
            ),
            ("error_percent", simulation.median_error_percent(|estimate| estimate.sampled_at >= steady_from)),
            (
                "front_error_percent",
                simulation.median_error_percent(|estimate| {
                    estimate.sampled_at >= steady_from && estimate.buyers_ahead < ADMISSION_SLOT_COUNT
                }),
            ),
            (
                "warm_up_error_percent",
                simulation.median_error_percent(|estimate| estimate.sampled_at < steady_from),
            ),
        ];
        reporter.print_figures(case, &figures);
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ScheduledAction {
    Reserve(u64),
    Pay(u64),
    SampleEstimates,
}

struct WaitEstimate {
    buyer: u64,
    sampled_at: UnixMillis,
    buyers_ahead: u32,
    estimated_wait: DurationMillis,
}

struct QueueSimulation {
    fixture: ShardFixture,
    buyer_count: u64,
    opened_at: UnixMillis,
    admission_duration: DurationMillis,
    scheduled_actions: BTreeSet<(UnixMillis, ScheduledAction)>,
    /// The buyer and time of each admission. If no unit is free when an admission expires, the buyer returns
    /// to the queue and can be admitted again.
    admissions: BTreeSet<(u64, UnixMillis)>,
    /// The no-shows that still have a slot, oldest first.
    no_shows: VecDeque<(u64, UnixMillis)>,
    longest_no_show_duration: DurationMillis,
    estimates: Vec<WaitEstimate>,
}

impl QueueSimulation {
    fn new(units: u64, settings: QueueSettings) -> QueueSimulation {
        let mut fixture =
            ShardFixture::with_terms(units, DurationMillis::from_secs(600), PaymentMode::External)
                .with_latest_state_machine();
        let (buyer_count, admission_duration, opened_at) =
            (5 * units, settings.admission_duration, fixture.now);
        let joins = (0..buyer_count)
            .map(|number| join_command(number, JoinRequest::Queue(parse_text(PRODUCT_GROUP_ID))));
        fixture.execute([set_access_mode_command(AccessMode::Queue(settings))].into_iter().chain(joins));
        let mut simulation = QueueSimulation {
            fixture,
            buyer_count,
            opened_at,
            admission_duration,
            scheduled_actions: [(opened_at, ScheduledAction::SampleEstimates)].into(),
            admissions: BTreeSet::new(),
            no_shows: VecDeque::new(),
            longest_no_show_duration: DurationMillis(0),
            estimates: Vec::new(),
        };
        simulation.record_admissions_and_no_shows();
        simulation
    }

    fn units_sold(&self) -> u64 {
        self.fixture.shard.product(&parse_text(PRODUCT_ID)).map_or(0, |view| view.stock.sold)
    }

    fn queue_entry(&self, buyer_number: u64) -> Option<EntryView> {
        self.fixture
            .shard
            .buyer_entry(&AccessListName::Queue(parse_text(PRODUCT_GROUP_ID)), &buyer_id(buyer_number))
            .ok()
    }

    /// Advances the simulated clock to the next action or shard deadline, and applies one command batch.
    /// Returns false if there is nothing left to wait for.
    fn step(&mut self) -> bool {
        let (Some(deadline), Some(&(time, action))) =
            (self.fixture.shard.next_deadline(), self.scheduled_actions.first())
        else {
            return false;
        };
        self.fixture.now = self.fixture.now.max(deadline.min(time));
        let command = self
            .scheduled_actions
            .remove(&(self.fixture.now, action))
            .then(|| self.perform_action(action))
            .flatten();
        let batch = self.fixture.build_batch(command.map(Proposal::new).into_iter().collect());
        self.fixture.apply(&batch);
        if let (ScheduledAction::Reserve(buyer_number), [ApplyOutcome::Done(CommandSuccess::Reserved(_))]) =
            (action, &self.fixture.outcomes[..])
            && deterministic_random(buyer_number, 2, 10) > 0
        {
            // Multiplying uniform random factors gives the long tail of real checkout times.
            let millis = 15_000
                + (3..6).map(|factor| 1 + deterministic_random(buyer_number, factor, 80)).product::<u64>();
            self.scheduled_actions
                .insert((self.fixture.now.after(DurationMillis(millis)), ScheduledAction::Pay(buyer_number)));
        }
        self.record_admissions_and_no_shows();
        true
    }

    fn perform_action(&mut self, action: ScheduledAction) -> Option<Command> {
        match action {
            ScheduledAction::Reserve(buyer_number) => {
                let Command::Reserve(reserve) = self.fixture.reserve_command(buyer_number, buyer_number)
                else {
                    return None;
                };
                Some(Command::Reserve(Reserve {
                    product: parse_text(PRODUCT_ID),
                    buyer: buyer_id(buyer_number),
                    ..reserve
                }))
            }
            ScheduledAction::Pay(buyer_number) => {
                let (reservation, order) = (reservation_id(buyer_number), order_id(buyer_number));
                Some(Command::Confirm(Confirm {
                    reservation,
                    buyer: None,
                    order,
                    payment: parse_text("pay-1"),
                    paid: usd(100),
                }))
            }
            ScheduledAction::SampleEstimates => {
                self.sample_estimates();
                None
            }
        }
    }

    /// Records the estimated wait that the queue reports for a random 0.5% of the buyers.
    fn sample_estimates(&mut self) {
        let sampled_at = self.fixture.now;
        for buyer in (0..self.buyer_count / 200)
            .map(|sample| deterministic_random(sampled_at.0, sample, self.buyer_count))
        {
            if let Some(EntryView { entries_ahead: Some(buyers_ahead), queue: Some(queue), .. }) =
                self.queue_entry(buyer)
            {
                self.estimates.extend(
                    queue.estimated_wait(buyers_ahead).map(|estimated_wait| WaitEstimate {
                        buyer,
                        sampled_at,
                        buyers_ahead,
                        estimated_wait,
                    }),
                );
            }
        }
        self.scheduled_actions.insert((sampled_at.after(SAMPLE_INTERVAL), ScheduledAction::SampleEstimates));
    }

    /// Notes the last batch's admissions, and the no-shows that lost their slot.
    fn record_admissions_and_no_shows(&mut self) {
        let now = self.fixture.now;
        for event in &self.fixture.events {
            let EventPayload::Access(admission) = &event.payload else { continue };
            let buyer_number = parse_text(&admission.buyer);
            self.admissions.insert((buyer_number, now));
            if deterministic_random(buyer_number, 0, 10) < 7 {
                self.no_shows.push_back((buyer_number, now));
            } else {
                self.scheduled_actions.insert((
                    now.after(DurationMillis(2_000 + deterministic_random(buyer_number, 1, 28_000))),
                    ScheduledAction::Reserve(buyer_number),
                ));
            }
        }
        while let Some(&(oldest, admitted_at)) = self.no_shows.front() {
            self.longest_no_show_duration = self.longest_no_show_duration.max(now.since(admitted_at));
            if self.queue_entry(oldest).is_some_and(|place| place.status == EntryStatus::Admitted) {
                return;
            }
            self.no_shows.pop_front();
        }
    }

    /// Returns the median error of the selected estimates, in percent of the actual wait. Ignores buyers who
    /// were never admitted.
    fn median_error_percent(&self, select: impl Fn(&WaitEstimate) -> bool) -> f64 {
        let error = |estimate: &WaitEstimate| {
            let later = (estimate.buyer, estimate.sampled_at)..(estimate.buyer, UnixMillis::NEVER);
            let actual = self.admissions.range(later).next()?.1.since(estimate.sampled_at).0.max(1);
            Some(100.0 * estimate.estimated_wait.0.abs_diff(actual) as f64 / actual as f64)
        };
        let mut errors: Vec<f64> =
            self.estimates.iter().filter(|estimate| select(estimate)).filter_map(error).collect();
        errors.sort_by(f64::total_cmp);
        errors[errors.len() / 2]
    }
}

/// Returns a pseudo-random number below `bound`. The same arguments always give the same number.
fn deterministic_random(subject: u64, purpose: u64, bound: u64) -> u64 {
    splitmix64(splitmix64(subject) ^ purpose) % bound
}
