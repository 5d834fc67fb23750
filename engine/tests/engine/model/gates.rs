//! Compares a gate with a list of waiting visitors and a map of passes.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Display;

use engine::access::{AccessCommand, QueueSettings};
use engine::access_code::{CodeAction, CodeCommand, CodeTerms};
use engine::types::gate::{
    Entrance, GateAction, GatePlace, GatePutExtension, GateReport, GateSettings, GateStock, Visit,
    VisitorAddress,
};
use engine::types::gate_options::GateOption;
use engine::{BuyerId, Command, DurationMillis, Query, ShardResponse};
use proptest::prelude::*;

use super::sale::{Subject, check};
use crate::fixtures::*;

const VISITOR_COUNT: u8 = 8;
const IDLE: u64 = 10_000;
const AGE_MAX: u64 = 25_000;
const CODE: [u8; 16] = [1; 16];
const CODE_USES: u32 = 3;
const VISITORS_PER_ADDRESS: u32 = 3;

#[derive(Clone, Debug)]
enum Step {
    Put { slots: u32, is_paused: bool },
    Recreate,
    Evict(u8),
    Join(u8, Entrance),
    Visit { visitor: u8, age: u64, is_exit: bool },
    Stock(u32),
    Wait(u64),
}

#[derive(Default)]
struct Model {
    slots: u32,
    is_paused: bool,
    units: u32,
    code_uses: u32,
    waiting: VecDeque<u8>,
    passes: BTreeMap<u8, Pass>,
}

struct Pass {
    deadline: u64,
    ends_at: u64,
    has_slot: bool,
    is_idle: bool,
}

impl Model {
    fn has_room(&self) -> bool {
        let active: u32 = self.passes.values().map(|pass| u32::from(pass.has_slot)).sum();
        !self.is_paused && active < self.slots.min(2 * self.units)
    }

    fn count_at(&self, wanted: VisitorAddress) -> u32 {
        self.waiting.iter().chain(self.passes.keys()).map(|&it| u32::from(address(it) == wanted)).sum()
    }

    fn admit(&mut self, visitor: u8, now: u64, has_slot: bool) {
        self.waiting.retain(|&other| other != visitor);
        self.passes
            .insert(visitor, Pass { deadline: now + IDLE, ends_at: now + AGE_MAX, has_slot, is_idle: false });
    }

    fn join(&mut self, visitor: u8, entrance: Entrance, now: u64) -> bool {
        match entrance {
            _ if self.passes.contains_key(&visitor) => {}
            Entrance::Code(_) if self.code_uses == CODE_USES => return false,
            Entrance::Code(_) => {
                self.code_uses += 1;
                self.admit(visitor, now, false);
            }
            _ if self.waiting.contains(&visitor) => {}
            Entrance::IfRoom if !self.has_room() => return false,
            _ if self.count_at(address(visitor)) >= VISITORS_PER_ADDRESS => return false,
            _ => self.waiting.push_back(visitor),
        }
        true
    }

    fn settle(&mut self, now: u64) {
        let gets_grace = |pass: &&mut Pass| pass.deadline + if pass.is_idle { 3_000 } else { 0 } <= now;
        for pass in self.passes.values_mut().filter(gets_grace) {
            pass.is_idle = true;
            pass.deadline = pass.ends_at.min(now + 5_000);
        }
        self.passes.retain(|_, pass| pass.deadline > now);
        while self.has_room()
            && let Some(&next) = self.waiting.front()
        {
            self.admit(next, now, true);
        }
    }

    fn put(&self) -> GateAction {
        let queue = QueueSettings {
            max_active: self.slots,
            admit_per_minute: None,
            admission_duration: DurationMillis(IDLE),
            opens_at: None,
            max_waiting: 100,
            paused: self.is_paused,
            message: None,
        };
        let settings = GateSettings {
            pass_duration_max: DurationMillis(AGE_MAX),
            group: Some(parse_valid("x")),
            visitors_per_unit: 2,
            ..GateSettings::default()
        };
        // `gate_crowd.rs` covers absence.
        let options = vec![
            GateOption::KeepPlaceFor(None),
            GateOption::SilenceGrace(None),
            GateOption::VisitorsPerAddressMax(Some(VISITORS_PER_ADDRESS)),
        ];
        GateAction::Put {
            queue,
            settings: Box::new(settings),
            extension: GatePutExtension { options, skips_default_options: false },
            if_revision: None,
            force: false,
        }
    }
}

#[test]
fn places_and_passes_match_model() {
    let entrance =
        prop_oneof![3 => Just(Entrance::IfRoom), 3 => Just(Entrance::Queue), 1 => Just(Entrance::Code(CODE))];
    let step = prop_oneof![
        3 => (1..5_u32, prop::bool::weighted(0.2))
            .prop_map(|(slots, is_paused)| Step::Put { slots, is_paused }),
        1 => Just(Step::Recreate),
        2 => (0..VISITOR_COUNT).prop_map(Step::Evict),
        16 => (0..VISITOR_COUNT, entrance).prop_map(|(visitor, entrance)| Step::Join(visitor, entrance)),
        16 => (0..VISITOR_COUNT, 0..8_000_u64, prop::bool::weighted(0.2))
            .prop_map(|(visitor, age, is_exit)| Step::Visit { visitor, age, is_exit }),
        5 => (0..4_u32).prop_map(Step::Stock),
        12 => (1..8_u64).prop_map(Step::Wait),
    ];
    check(step, run);
}

fn run(steps: Vec<(Step, bool)>) {
    let subject = &mut Subject::new();
    let mut model = Model { slots: 2, ..Model::default() };
    assert!(send(subject, model.put()));
    let terms = CodeTerms { max_uses: Some(CODE_USES), skips_queue: true, ..CodeTerms::default() };
    for action in
        [CodeAction::PutSet(parse_valid("crew"), terms), CodeAction::Add(parse_valid("crew"), vec![CODE])]
    {
        subject
            .send(Command::Code(Box::new(CodeCommand { group: parse_valid("g"), action })))
            .expect("accepted");
    }
    for (step, reloads) in steps {
        let now = subject.now.0;
        let mut report = GateReport::default();
        match step {
            Step::Put { slots, is_paused } => {
                model = Model { slots, is_paused, ..model };
                assert!(send(subject, model.put()));
            }
            Step::Recreate => {
                model = Model { slots: 2, code_uses: model.code_uses, ..Model::default() };
                assert!(send(subject, GateAction::Delete) && send(subject, model.put()));
            }
            Step::Evict(visitor) => {
                model.waiting.retain(|&other| address(other) != address(visitor));
                model.passes.retain(|&other, _| address(other) != address(visitor));
                assert!(send(subject, GateAction::Evict(address(visitor))));
            }
            Step::Join(visitor, entrance) => assert_eq!(
                send(subject, GateAction::join(id(visitor), Some(address(visitor)), entrance)),
                model.join(visitor, entrance, now)
            ),
            Step::Visit { visitor, age, is_exit } => {
                let number = place(subject, visitor).map(|place| place.number);
                report.visits.push(Visit { visitor: id(visitor), number, age: DurationMillis(age), is_exit });
                if let Some(pass) = model.passes.get_mut(&visitor) {
                    pass.is_idle = false;
                    if is_exit {
                        pass.ends_at = pass.ends_at.min(now - age + 5_000);
                    }
                    pass.deadline = pass.deadline.max(now - age + IDLE).min(pass.ends_at);
                }
            }
            Step::Stock(units) => {
                model.units = units;
                report.stock = Some(GateStock {
                    group: parse_valid("x"),
                    units: units.into(),
                    is_sold_out: units == 0,
                    version: now,
                });
            }
            Step::Wait(secs) => subject.now.0 += secs * 1_000,
        }
        assert!(send(subject, GateAction::Report(report)));
        model.settle(subject.now.0);
        subject.end_step(reloads);
        for visitor in 0..VISITOR_COUNT {
            let actual = place(subject, visitor)
                .map(|it| (it.entry.entries_ahead, it.entry.expires_at.map(|time| time.0)));
            let ahead =
                (0..).zip(&model.waiting).find_map(|(ahead, &other)| (other == visitor).then_some(ahead));
            assert_eq!(
                actual.unwrap_or_default(),
                (ahead, model.passes.get(&visitor).map(|pass| pass.deadline))
            );
        }
    }
    assert_eq!(subject.events, []);
}

fn address(visitor: u8) -> VisitorAddress {
    VisitorAddress::V4([10, 0, 0, visitor % 2])
}

pub(super) fn id(visitor: impl Display) -> BuyerId {
    parse_valid(&format!("v{visitor}"))
}

pub(super) fn send(subject: &mut Subject, action: GateAction) -> bool {
    subject.send(Command::Access(Box::new(AccessCommand::Gate(parse_valid("g"), action)))).is_ok()
}

pub(super) fn place(subject: &Subject, visitor: impl Display) -> Option<Box<GatePlace>> {
    match subject.shard.query(&Query::GatePlace(parse_valid("g"), id(visitor))) {
        Ok(ShardResponse::GatePlace(place)) => Some(place),
        _ => None,
    }
}
