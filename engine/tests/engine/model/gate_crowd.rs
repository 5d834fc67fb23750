//! Runs a crowd through a gate, in virtual time. Visitors poll as they are advised, and their
//! node reports a second later.

use engine::access::{EntryStatus, QueueSettings};
use engine::types::gate::{
    Entrance, GateAction, GatePutExtension, GateReport, GateSettings, GateView, VISITS_PER_REPORT, Visit,
};
use engine::types::gate_options::GateOption;
use engine::{DurationMillis, Query, ShardResponse};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use super::gates::{id, place, send};
use super::sale::Subject;
use crate::fixtures::*;

const SLOT_COUNT: u32 = 50;
const PLACE_COUNT: usize = 2_000;
const MEASURED_SECS: u64 = 900;
const NEVER: u64 = u64::MAX;
const GRACE_SECS: u64 = 60;

#[derive(Clone, Debug, Default)]
struct Visitor {
    leaves_at: u64,
    visit_secs: u64,
    /// A background tab polls only once a minute.
    poll_secs_min: u64,
    acts_at: u64,
    entered_at: Option<u64>,
    /// When each estimate was given, and its seconds.
    estimates: Vec<(u64, u64)>,
}

struct Crowd {
    subject: Subject,
    visitors: Vec<Visitor>,
    unreported: GateReport,
    now: u64,
}

impl Crowd {
    fn new(count: usize, leaving_percent: u64, patience_secs: u64) -> Crowd {
        Crowd::with_options(count, leaving_percent, patience_secs, Vec::new())
    }

    /// Lets `count` visitors join in order, and opens the gate. The given share of them leaves within `patience_secs`.
    fn with_options(
        count: usize,
        leaving_percent: u64,
        patience_secs: u64,
        options: Vec<GateOption>,
    ) -> Crowd {
        let visitor =
            (0..100_u64, 0..=patience_secs, 60..=180_u64).prop_map(|(percent, patience, visit_secs)| {
                let leaves_at = if percent < leaving_percent { patience } else { NEVER };
                Visitor { leaves_at, visit_secs, ..Visitor::default() }
            });
        let visitors = prop::collection::vec(visitor, count).new_tree(&mut TestRunner::deterministic());
        let visitors = prop::strategy::ValueTree::current(&visitors.expect("no filter"));

        let mut subject = Subject::new();
        assert!(send(&mut subject, put(true, None, without_limits(options))));
        for index in 0..count {
            assert!(send(&mut subject, GateAction::join(id(index), None, Entrance::Queue)));
        }
        assert!(send(&mut subject, put(false, None, Vec::new())));
        Crowd { subject, visitors, unreported: GateReport::default(), now: 0 }
    }

    fn view(&self) -> Box<GateView> {
        let Ok(ShardResponse::Gate(view, _)) = self.subject.shard.query(&Query::Gate(parse_valid("g")))
        else {
            panic!("the gate exists");
        };
        view
    }

    fn skip(&mut self, secs: u64) {
        self.now += secs;
        self.subject.now.0 += secs * 1_000;
    }

    fn run(&mut self, secs: u64) {
        for _ in 0..secs {
            self.skip(1);
            self.report();
            for index in 0..self.visitors.len() {
                if self.visitors[index].acts_at <= self.now {
                    self.visitors[index].acts_at = self.act(index);
                }
            }
            assert!(self.view().queue.active_count <= SLOT_COUNT);
        }
        self.subject.end_step(true);
    }

    /// Lets time pass in which the shard runs, but no visitor reaches it. Pages then retry within ten seconds.
    fn run_without_proxy(&mut self, secs: u64) {
        for _ in 0..secs {
            self.skip(1);
            self.report();
        }

        for (visitor, delay) in self.visitors.iter_mut().zip((1..=10).rev().cycle()) {
            if visitor.acts_at <= self.now {
                visitor.acts_at = self.now + delay;
            }
        }
    }

    fn report(&mut self) {
        let GateReport { visits, extension, .. } = std::mem::take(&mut self.unreported);
        assert!(send(&mut self.subject, GateAction::Report(GateReport { visits, ..GateReport::default() })));

        for polls in extension.polls.chunks(VISITS_PER_REPORT) {
            let mut report = GateReport::default();
            report.extension.polls = polls.to_vec();
            assert!(send(&mut self.subject, GateAction::Report(report)));
        }
    }

    /// Returns when the visitor acts next.
    fn act(&mut self, index: usize) -> u64 {
        let visitor = &mut self.visitors[index];
        let is_exit = visitor.entered_at.is_some();
        if !is_exit && self.now >= visitor.leaves_at {
            return NEVER;
        }

        let read = |subject: &Subject| place(subject, index).expect("no place is lost");
        if read(&self.subject).is_away() {
            assert!(visitor.poll_secs_min > 0, "{index} polled as advised, but is absent at {}", self.now);
            assert!(send(&mut self.subject, GateAction::join(id(index), None, Entrance::IfRoom)));
        }
        let place = read(&self.subject);
        assert_eq!(place.number as usize, index);

        if place.entry.status == EntryStatus::Admitted {
            let age = DurationMillis::from_secs(1);
            self.unreported.visits.push(Visit {
                visitor: id(index),
                number: Some(place.number),
                age,
                is_exit,
            });
            visitor.entered_at.get_or_insert(self.now);
            return if is_exit { NEVER } else { self.now + visitor.visit_secs };
        }

        self.unreported
            .extension
            .polls
            .extend(place.presence_to_report().map(|presence| (id(index), presence)));
        visitor.estimates.extend(place.estimated_wait().map(|wait| (self.now, wait.0.div_ceil(1_000))));
        self.now + place.poll_secs_max().max(visitor.poll_secs_min)
    }

    fn entered_count(&self) -> usize {
        self.visitors.iter().filter(|visitor| visitor.entered_at.is_some()).count()
    }

    /// Of all estimates that visitors got who then entered, returns the percentage within a factor of two.
    fn good_estimate_percent(&self) -> usize {
        let mut are_good = Vec::new();
        for visitor in &self.visitors {
            let Some(entered_at) = visitor.entered_at else { continue };
            for &(time, estimate) in &visitor.estimates {
                let wait = entered_at - time;
                are_good.push(estimate <= 2 * wait && wait <= 2 * estimate);
            }
        }
        100 * are_good.iter().filter(|&&is_good| is_good).count() / are_good.len()
    }
}

fn put(paused: bool, admit_per_minute: Option<u32>, options: Vec<GateOption>) -> GateAction {
    let queue = QueueSettings {
        max_active: SLOT_COUNT,
        admit_per_minute,
        admission_duration: DurationMillis::from_secs(300),
        opens_at: None,
        max_waiting: 10_000,
        paused,
        message: None,
    };
    let settings = Box::new(GateSettings {
        exit_paths: vec![parse_valid("/thanks")],
        pass_duration_max: DurationMillis::from_secs(3_600),
        ..GateSettings::default()
    });
    GateAction::Put {
        queue,
        settings,
        extension: GatePutExtension { options, skips_default_options: false },
        if_revision: None,
        force: false,
    }
}

/// The options of a gate from before rules 8, which had no [`limits`] by default.
fn without_limits(options: Vec<GateOption>) -> Vec<GateOption> {
    let off = vec![
        GateOption::SilenceGrace(None),
        GateOption::MissedTurnsMax(None),
        GateOption::CountsAbsent(false),
    ];
    [off, options].concat()
}

/// The options that a new gate has.
fn limits() -> Vec<GateOption> {
    vec![
        GateOption::SilenceGrace(Some(DurationMillis::from_secs(GRACE_SECS))),
        GateOption::MissedTurnsMax(Some(2)),
        GateOption::CountsAbsent(true),
    ]
}

#[test]
fn site_stays_full_and_estimates_hold_while_most_visitors_leave() {
    let cases = [(0, 0, vec![]), (70, 0, vec![]), (70, 120, vec![]), (70, 900, vec![]), (70, 120, limits())];
    let results = cases.map(|(leaving_percent, patience_secs, options)| {
        let mut crowd = Crowd::with_options(PLACE_COUNT, leaving_percent, patience_secs, options);
        crowd.run(MEASURED_SECS);
        assert!(crowd.view().queue.waiting_count > 0);
        let entered_count = crowd.entered_count();

        // The long waits must end before their estimates can be judged.
        crowd.run(MEASURED_SECS);
        (entered_count, crowd.good_estimate_percent())
    });

    eprintln!("entries, and percent of good estimates: {results:?}");
    let (full_count, _) = results[0];
    assert!(full_count > 350);
    assert!(results.iter().all(|&(count, percent)| 10 * count >= 9 * full_count && percent >= 90));
}

#[test]
fn background_tab_enters_in_its_turn() {
    let mut crowd = Crowd::with_options(400, 0, 0, limits());
    for visitor in crowd.visitors.iter_mut().step_by(5) {
        visitor.poll_secs_min = 60;
    }
    crowd.run(MEASURED_SECS);

    for pair in crowd.visitors[..250].chunks(5) {
        let [tab, next] = [0, 1].map(|index| pair[index].entered_at.expect("it was their turn"));
        assert!(tab <= next + 120, "a tab entered at {tab}, and the next visitor at {next}");
    }
}

#[test]
fn outage_with_a_lost_report_makes_nobody_absent() {
    for outage_secs in [0, 1, 2, 5, 20, 100] {
        let mut crowd = Crowd::new(800, 0, 0);
        crowd.run(130);
        crowd.unreported.extension.polls.clear();
        crowd.skip(outage_secs);
        // The pages whose polls failed have backed off.
        for visitor in
            crowd.visitors.iter_mut().filter(|it| it.acts_at <= crowd.now && it.entered_at.is_none())
        {
            visitor.acts_at = crowd.now + outage_secs.min(30);
        }

        crowd.run(200);
        let view = crowd.view();
        assert_eq!((view.extension.absent_count, view.queue.no_show_total), (0, 0), "{outage_secs} s");
    }
}

#[test]
fn absent_visitor_keeps_their_position_for_an_hour() {
    let mut crowd = Crowd::new(60, 100, 0);
    crowd.run(60);
    assert_eq!((crowd.view().extension.absent_count, crowd.view().entered_total()), (60, 0));

    crowd.skip(3_500);
    crowd.run(1);
    assert_eq!(crowd.view().extension.absent_count, 60);
    crowd.run(100);
    assert_eq!(crowd.view().extension.absent_count, 0);
    assert_eq!(crowd.subject.shard.next_deadline(), None, "an empty gate writes nothing");
}

#[test]
fn outage_of_the_proxy_within_the_grace_makes_nobody_absent() {
    for (count, start_secs, outage_secs) in
        [(52, 20, 22), (52, 21, 9), (300, 70, 5), (300, 131, 22), (300, 132, 50)]
    {
        let mut crowd = Crowd::with_options(count, 0, 0, limits());
        crowd.run(start_secs);
        crowd.run_without_proxy(outage_secs);
        assert_eq!(crowd.view().extension.absent_count, 0, "{count} visitors, {outage_secs} s");

        // A visitor who finds that they were absent fails the run.
        crowd.run(120);
        assert_eq!(crowd.view().queue.no_show_total, 0, "{count} visitors, {outage_secs} s");
    }
}

#[test]
fn crowd_that_leaves_together_gains_only_the_grace() {
    let secs_until_empty = |options| {
        let mut crowd = Crowd::with_options(60, 0, 0, options);
        crowd.run(10);
        while crowd.view().queue.waiting_count > 0 {
            crowd.run_without_proxy(1);
        }
        crowd.now
    };

    let gained = secs_until_empty(limits()) - secs_until_empty(Vec::new());
    assert!((GRACE_SECS - 10..=GRACE_SECS + 10).contains(&gained), "{gained} s");
}

/// Returns a shard with an open gate that has this many slots.
fn gate_with_slots(slot_count: u32, admit_per_minute: Option<u32>, options: Vec<GateOption>) -> Subject {
    let mut action = put(false, admit_per_minute, without_limits(options));
    if let GateAction::Put { queue, .. } = &mut action {
        queue.max_active = slot_count;
    }

    let mut subject = Subject::new();
    assert!(send(&mut subject, action));
    subject
}

#[test]
fn visitors_who_poll_only_after_a_missed_turn_keep_a_slot_empty_for_a_bounded_time() {
    let secs_until_turn = |options| {
        let subject = &mut gate_with_slots(1, None, options);
        for visitor in ["first", "cheat1", "cheat2", "honest"] {
            assert!(send(subject, GateAction::join(id(visitor), None, Entrance::Queue)));
        }
        let exit = Visit { visitor: id("first"), number: None, age: DurationMillis(0), is_exit: true };
        assert!(send(
            subject,
            GateAction::Report(GateReport { visits: vec![exit], ..GateReport::default() })
        ));

        // The cheats poll only while they have no turn, which a poll would claim.
        (0..MEASURED_SECS).find(|_| {
            subject.now.0 += 1_000;
            let mut report = GateReport::default();
            let polls = ["cheat1", "cheat2", "honest"].map(|it| (id(it), DurationMillis::from_secs(100)));
            report.extension.polls = polls.to_vec();
            assert!(send(subject, GateAction::Report(report)));
            place(subject, "honest").is_some_and(|place| place.entry.status == EntryStatus::Admitted)
        })
    };

    assert_eq!(secs_until_turn(Vec::new()), None, "the cheat works without the limit");
    let secs = secs_until_turn(limits());
    assert!(secs.is_some_and(|secs| secs <= 5 + 2 * 2 * 75), "{secs:?}");
}

#[test]
fn nobody_waits_well_below_the_rate_and_no_minute_exceeds_it_by_more_than_the_burst() {
    const RATE: u32 = 250;
    const BURST: u64 = 10;

    let subject = &mut gate_with_slots(10_000, Some(RATE), vec![GateOption::KeepPlaceFor(None)]);

    // Each millisecond has an arrival with the same chance, which makes 60 a minute.
    let draws = prop::collection::vec(0..1_000_u32, 600_000).new_tree(&mut TestRunner::deterministic());
    let mut count = 0;
    for draw in prop::strategy::ValueTree::current(&draws.expect("no filter")) {
        subject.now.0 += 1;
        if draw == 0 {
            assert!(send(subject, GateAction::join(id(count), None, Entrance::IfRoom)));
            assert_eq!(
                place(subject, count).map(|it| it.entry.status),
                Some(EntryStatus::Admitted),
                "{count}"
            );
            count += 1;
        }
    }
    assert!(count > 500);

    subject.now.0 += 60_000;
    for index in count..count + 1_000 {
        assert!(send(subject, GateAction::join(id(index), None, Entrance::Queue)));
    }
    for _ in 0..600 {
        subject.now.0 += 100;
        assert!(send(subject, GateAction::Report(GateReport::default())));
    }
    let admitted_total = place(subject, count + 999).expect("they wait").clock.issued_total;
    assert_eq!(admitted_total - count, u64::from(RATE) + BURST);
}
