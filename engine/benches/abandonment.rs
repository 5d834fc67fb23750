//! Simulates, on the shard's own clock, a queue in which 70% of the buyers are no-shows: they are admitted
//! but never reserve. Reports whether the product sells out, the longest time that a no-show keeps a slot
//! (one of the queue's simultaneous admissions), and the median error of the estimated wait.
//!
//! The other buyers reserve 2 to 30 seconds after their admission. Nine in ten then pay, after a median of
//! one minute and at most nine.

mod harness;

use std::collections::{BTreeSet, VecDeque};

use engine::access::{EntryStatus, EntryView, JoinRequest, ListName, Mode, QueueSettings};
use engine::command::{Confirm, Reserve};
use engine::{Command, Done, EventPayload, LogDuration, LogTime, Outcome, PaymentMode, Proposal};
use harness::queue::{GROUP, PRODUCT, buyer, join, queue_settings, set_mode};
use harness::shop::{order, price, reservation, scatter, text};
use harness::{Options, Report, Shop};

const SLOTS: u32 = 500;
/// The rate of admissions counts as steady after this many admission periods.
const WARM_UP_PERIODS: u64 = 2;
const SAMPLE_INTERVAL: LogDuration = LogDuration::from_secs(7);

fn main() {
    let options = Options::from_args();
    let report = Report::new("abandonment", options);
    let units = if options.quick { 2_000 } else { 10_000 };
    // The slots allow about 125 admissions per minute, so only the limit of 100 per minute reduces the
    // throughput.
    for (case, rate) in
        [("no rate limit", None), ("300 per minute", Some(300)), ("100 per minute", Some(100))]
    {
        let mut sale = Sale::new(units, QueueSettings { admit_per_minute: rate, ..queue_settings(SLOTS) });
        while sale.sold() < units && sale.step() {}
        let steady_from = sale.opened_at.after(LogDuration(WARM_UP_PERIODS * sale.admission.0));
        let figures = [
            ("sold_percent", 100.0 * sale.sold() as f64 / units as f64),
            ("minutes", sale.shop.now.since(sale.opened_at).0 as f64 / 60_000.0),
            ("no_show_to_admission_ratio", sale.longest_no_show.0 as f64 / sale.admission.0 as f64),
            ("error_percent", sale.median_error(|estimate| estimate.at >= steady_from)),
            (
                "front_error_percent",
                sale.median_error(|estimate| estimate.at >= steady_from && estimate.ahead < SLOTS),
            ),
            ("warm_up_error_percent", sale.median_error(|estimate| estimate.at < steady_from)),
        ];
        report.figures(case, &figures);
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    Reserve(u64),
    Pay(u64),
    SampleEstimates,
}

struct Estimate {
    buyer: u64,
    at: LogTime,
    ahead: u32,
    wait: LogDuration,
}

struct Sale {
    shop: Shop,
    buyers: u64,
    opened_at: LogTime,
    admission: LogDuration,
    actions: BTreeSet<(LogTime, Action)>,
    /// The buyer and time of each admission. A buyer can be admitted twice, if no unit was free at the end of
    /// the first admission.
    admissions: BTreeSet<(u64, LogTime)>,
    /// The no-shows that still have a slot, oldest first.
    no_shows: VecDeque<(u64, LogTime)>,
    longest_no_show: LogDuration,
    estimates: Vec<Estimate>,
}

impl Sale {
    fn new(units: u64, settings: QueueSettings) -> Sale {
        let mut shop =
            Shop::with(units, LogDuration::from_secs(600), PaymentMode::External).with_latest_rules();
        let (buyers, admission, opened_at) = (5 * units, settings.admission, shop.now);
        let joins = (0..buyers).map(|number| join(number, JoinRequest::Queue(text(GROUP))));
        shop.execute([set_mode(Mode::Queue(settings))].into_iter().chain(joins));
        let mut sale = Sale {
            shop,
            buyers,
            opened_at,
            admission,
            actions: [(opened_at, Action::SampleEstimates)].into(),
            admissions: BTreeSet::new(),
            no_shows: VecDeque::new(),
            longest_no_show: LogDuration(0),
            estimates: Vec::new(),
        };
        sale.observe();
        sale
    }

    fn sold(&self) -> u64 {
        self.shop.shard.product(&text(PRODUCT)).map_or(0, |view| view.stock.sold)
    }

    fn place(&self, number: u64) -> Option<EntryView> {
        self.shop.shard.entry(&ListName::Queue(text(GROUP)), &buyer(number)).ok()
    }

    /// Applies a batch at the next action or deadline. Returns false if the shard has nothing left to wait
    /// for.
    fn step(&mut self) -> bool {
        let (Some(deadline), Some(&(time, action))) = (self.shop.shard.next_deadline(), self.actions.first())
        else {
            return false;
        };
        self.shop.now = self.shop.now.max(deadline.min(time));
        let command = self.actions.remove(&(self.shop.now, action)).then(|| self.command(action)).flatten();
        let batch = self.shop.batch(command.map(Proposal::new).into_iter().collect());
        self.shop.apply(&batch);
        if let (Action::Reserve(number), [Outcome::Done(Done::Reserved(_))]) =
            (action, &self.shop.outcomes[..])
            && random(number, 2, 10) > 0
        {
            // Multiplying uniform random factors gives the long tail of real checkout times.
            let millis = 15_000 + (3..6).map(|factor| 1 + random(number, factor, 80)).product::<u64>();
            self.actions.insert((self.shop.now.after(LogDuration(millis)), Action::Pay(number)));
        }
        self.observe();
        true
    }

    fn command(&mut self, action: Action) -> Option<Command> {
        match action {
            Action::Reserve(number) => {
                let Command::Reserve(reserve) = self.shop.attempt(number, number) else { return None };
                Some(Command::Reserve(Reserve { product: text(PRODUCT), buyer: buyer(number), ..reserve }))
            }
            Action::Pay(number) => {
                let (reservation, order) = (reservation(number), order(number));
                Some(Command::Confirm(Confirm {
                    reservation,
                    buyer: None,
                    order,
                    payment: text("pay-1"),
                    paid: price(100),
                }))
            }
            Action::SampleEstimates => {
                self.sample_estimates();
                None
            }
        }
    }

    /// Records the estimates of a random 0.5% of the buyers.
    fn sample_estimates(&mut self) {
        let at = self.shop.now;
        for buyer in (0..self.buyers / 200).map(|sample| random(at.0, sample, self.buyers)) {
            if let Some(EntryView { ahead: Some(ahead), queue: Some(queue), .. }) = self.place(buyer) {
                self.estimates.extend(queue.estimated_wait(ahead).map(|wait| Estimate {
                    buyer,
                    at,
                    ahead,
                    wait,
                }));
            }
        }
        self.actions.insert((at.after(SAMPLE_INTERVAL), Action::SampleEstimates));
    }

    /// Notes the last batch's admissions, and the no-shows that lost their slot.
    fn observe(&mut self) {
        let now = self.shop.now;
        for event in &self.shop.events {
            let EventPayload::Access(admission) = &event.payload else { continue };
            let number = text(&admission.buyer);
            self.admissions.insert((number, now));
            if random(number, 0, 10) < 7 {
                self.no_shows.push_back((number, now));
            } else {
                self.actions.insert((
                    now.after(LogDuration(2_000 + random(number, 1, 28_000))),
                    Action::Reserve(number),
                ));
            }
        }
        while let Some(&(oldest, admitted_at)) = self.no_shows.front() {
            self.longest_no_show = self.longest_no_show.max(now.since(admitted_at));
            if self.place(oldest).is_some_and(|place| place.status == EntryStatus::Admitted) {
                return;
            }
            self.no_shows.pop_front();
        }
    }

    /// Returns the median error of the selected estimates, in percent of the actual wait. Ignores buyers who
    /// were never admitted.
    fn median_error(&self, select: impl Fn(&Estimate) -> bool) -> f64 {
        let error = |estimate: &Estimate| {
            let later = (estimate.buyer, estimate.at)..(estimate.buyer, LogTime::NEVER);
            let actual = self.admissions.range(later).next()?.1.since(estimate.at).0.max(1);
            Some(100.0 * estimate.wait.0.abs_diff(actual) as f64 / actual as f64)
        };
        let mut errors: Vec<f64> =
            self.estimates.iter().filter(|estimate| select(estimate)).filter_map(error).collect();
        errors.sort_by(f64::total_cmp);
        errors[errors.len() / 2]
    }
}

/// Returns a number below `bound` that depends only on the other arguments.
fn random(subject: u64, purpose: u64, bound: u64) -> u64 {
    scatter(scatter(subject) ^ purpose) % bound
}
