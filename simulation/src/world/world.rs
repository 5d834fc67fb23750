//! Builds a simulation from a seed and runs its main loop.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::calm;
use super::nemesis::Nemesis;
use super::plan::Plan;
use crate::bank::Bank;
use crate::chance::Chance;
use crate::check::{History, Watch, charged_twice};
use crate::clock::Clock;
use crate::crowd::{Crowd, Shelf, Town};
use crate::machine::{Around, CrashedAt, Door, End, Lives, Machine, Mail, Pace, Stage};
use crate::network::{Delivered, Network};
use crate::panics;
use crate::story::Story;
use crate::strike::{Strike, Toll};
use crate::watchdog::Pulse;

/// Interval between checks of the provider's ledger.
const BOOKS_EVERY: u64 = 100;

/// A machine with its pending faults and restart time.
pub(crate) struct Ward {
    pub(crate) machine: Machine,
    /// The kind of crash to apply when a scheduled crash occurs.
    pub(crate) planned: End,
    /// Whether a disk fault allows this process to exit or fail to start.
    pub(crate) excused: bool,
    pub(crate) full: bool,
    /// Crashes scheduled before a disk operation and before a send.
    pub(crate) at_disk: Option<Strike>,
    pub(crate) at_act: Option<Strike>,
    /// The pending sync-failure and disk-full faults, each with the disk's failure count at injection.
    pub(crate) sync_fails: Option<(u64, Strike)>,
    pub(crate) refuses: Option<(u64, Strike)>,
    /// Time of the next start.
    pub(crate) start_at: Option<u64>,
}

impl Ward {
    /// Marks disk faults as effective if the disk's failure counts have increased.
    fn look_at_disk(&self) {
        let disk = &self.machine.disk;
        let sync_failed = self.sync_fails.iter().filter(|(before, _)| disk.failed_syncs() > *before);
        let was_full = self.refuses.iter().filter(|(before, _)| disk.refused_writes() > *before);
        sync_failed.chain(was_full).for_each(|(_, strike)| strike.lands());
    }

    /// Marks the fault that scheduled this crash as effective.
    fn ran_into(&self, crash: CrashedAt) {
        let laid = match crash {
            CrashedAt::Disk => &self.at_disk,
            CrashedAt::Act => &self.at_act,
        };
        laid.iter().for_each(Strike::lands);
    }
}

/// All simulated components of one run.
pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) clock: Clock,
    pub(crate) story: Rc<Story>,
    pub(crate) toll: Toll,
    pub(crate) network: Network,
    pub(crate) watch: Rc<RefCell<Watch>>,
    pub(crate) history: Rc<History>,
    pub(crate) wards: Vec<Ward>,
    pub(crate) crowd: Crowd,
    pub(crate) bank: Option<Rc<Bank>>,
    mail: Rc<Mail>,
    pulse: Pulse,
    order: Chance,
    restarts: Chance,
}

/// The result of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) seed: u64,
    /// Hash of all events, which is the same for the same seed and build.
    pub(crate) trace: u64,
    /// Virtual duration in milliseconds.
    pub(crate) lasted: u64,
    pub(crate) counts: BTreeMap<String, u64>,
    pub(crate) violations: Vec<String>,
    /// The last lines of the timeline if there was a violation.
    pub(crate) story: Vec<String>,
}

impl World {
    /// Builds the simulation for `seed`. If `is_verbose`, the timeline is printed during the run.
    pub(crate) fn of(seed: u64, nodes: u64, aloud: bool) -> World {
        let (chance, clock) = (Chance::new(seed), Clock::default());
        let plan = Plan::of(&chance.fork("plan"), nodes);
        let story = Rc::new(Story::new(clock.clone(), aloud));
        let watch = Rc::new(RefCell::new(Watch::new(clock.clone(), Rc::clone(&story), plan.shards)));
        let history = History::new(clock.clone(), Rc::clone(&story), Rc::clone(&watch));
        let network = Network::new(chance.fork("network"));
        let bank = plan
            .bank
            .as_ref()
            .map(|bank| Bank::open(clock.clone(), &chance.fork("bank"), &bank.mishaps, bank.short_patience));
        let mail = Mail::new(clock.clone(), chance.fork("mail"));
        let around = Around {
            clock: clock.clone(),
            network: network.clone(),
            lives: Lives::default(),
            watch: Rc::clone(&watch),
            bank: bank.clone(),
        };
        let ward = |node| Ward {
            machine: Machine::new(
                plan.config(node),
                Pace::new(chance.fork(&format!("pace {node}"))),
                around.clone(),
            ),
            planned: End::Kill,
            excused: false,
            full: false,
            at_disk: None,
            at_act: None,
            sync_fails: None,
            refuses: None,
            start_at: Some(0),
        };
        let wards = plan.nodes.iter().copied().map(ward).collect();
        let town = Town {
            clock: clock.clone(),
            door: Door(Rc::clone(&mail)),
            history: Rc::clone(&history),
            shelf: Rc::new(Shelf::of(&chance.fork("shelf"), plan.shards, bank.is_some())),
            nodes: plan.nodes.clone(),
            bank: bank.clone(),
            orders: RefCell::default(),
        };
        let crowd = Crowd::gather(town, plan.buyers, &chance.fork("crowd"));
        story.tell(format_args!("seed {seed}: {plan:?}"));
        let pulse = Pulse::default();
        pulse.watch();
        let (order, restarts) = (chance.fork("order"), chance.fork("restarts"));
        World {
            plan,
            clock,
            story,
            toll: Toll::default(),
            network,
            watch,
            history,
            wards,
            crowd,
            bank,
            mail,
            pulse,
            order,
            restarts,
        }
    }

    /// Runs the fault injection phase and the final checks.
    pub(crate) fn run(mut self, seed: u64) -> Report {
        let mut nemesis = Nemesis::new(Chance::new(seed).fork("nemesis"), &self.plan);
        while self.clock.now() < self.plan.stormy_for && self.is_sound() {
            nemesis.act(&mut self);
            self.tick();
        }
        nemesis.relent(&mut self);
        if self.is_sound() {
            calm::end(&mut self);
        }
        self.report(seed)
    }

    /// Returns whether there is no violation so far. A run stops at the first one, because later events only
    /// obscure it.
    pub(crate) fn is_sound(&self) -> bool {
        self.watch.borrow().violations().is_empty()
    }

    /// Advances time by one millisecond.
    pub(crate) fn tick(&mut self) {
        self.clock.advance();
        self.pulse.beat();
        let now = self.clock.now();
        for Delivered { from, to, bytes, is_belated } in self.network.advance(now) {
            self.story.trace_numbers(&[3, from, to, bytes as u64]);
            self.story.count_more(
                "bytes of a connection that a newer one had replaced",
                if is_belated { bytes as u64 } else { 0 },
            );
        }
        self.deliver();
        let mut order: Vec<usize> = (0..self.wards.len()).collect();
        self.order.shuffle(&mut order);
        for at in order {
            self.wards[at].machine.step();
            self.look_after(at);
        }
        self.crowd.step();
        if let Some(bank) = &self.bank {
            bank.step();
            if now.is_multiple_of(BOOKS_EVERY) {
                let violations = charged_twice(&bank.ledger());
                violations.into_iter().for_each(|what| self.watch.borrow_mut().violated(what));
            }
        }
        for panic in panics::take() {
            self.watch.borrow_mut().violated(format!("panic: {panic}"));
        }
    }

    fn deliver(&mut self) {
        let machines: Vec<&Machine> = self.wards.iter().map(|ward| &ward.machine).collect();
        self.mail.deliver(&machines);
    }

    /// Cleans up the machine's process if it has ended, and starts a new one when that is due.
    fn look_after(&mut self, at: usize) {
        let (now, restart_in) = (self.clock.now(), self.restarts.within(20..=2_500));
        let ward = &mut self.wards[at];
        let node = ward.machine.node;
        ward.look_at_disk();
        if ward.machine.has_fallen() {
            let (cause, crash) = (ward.machine.life().ended_by(), ward.machine.life().crashed_at());
            crash.into_iter().for_each(|crash| ward.ran_into(crash));
            self.story.tell(format_args!("node {node} is down: {cause} ({:?})", ward.planned));
            if crash.is_none() && !ward.excused {
                self.watch.borrow_mut().violated(format!("node {node} exited unexpectedly: {cause}"));
            }
            ward.machine.end(ward.planned);
            ward.start_at.get_or_insert(now + restart_in);
        }
        match ward.machine.stage() {
            Some(Stage::Failed(why)) => {
                self.story.tell(format_args!("node {node} failed to start: {why}"));
                if !ward.excused {
                    self.watch.borrow_mut().violated(format!("node {node} failed to start: {why}"));
                }
                ward.machine.end(End::Kill);
                ward.start_at = Some(now + restart_in);
            }
            Some(Stage::Stopped) => {
                self.story.tell(format_args!("node {node} shut down gracefully"));
                ward.machine.end(End::Kill);
                ward.start_at.get_or_insert(now + restart_in);
            }
            _ => {}
        }
        if ward.start_at.is_some_and(|start_at| start_at <= now) && !ward.machine.is_up() {
            self.start(at);
        }
    }

    fn start(&mut self, at: usize) {
        let ward = &mut self.wards[at];
        self.story.tell(format_args!("node {} is starting", ward.machine.node));
        self.story.count("starts");
        // Faults scheduled for the previous process do not carry over, but a full disk stays full.
        (ward.planned, ward.start_at, ward.excused) = (End::Kill, None, ward.full);
        (ward.at_disk, ward.at_act, ward.sync_fails) = (None, None, None);
        ward.machine.disk.fail_sync_after(u64::MAX);
        ward.machine.start();
    }

    fn report(self, seed: u64) -> Report {
        let violations = self.watch.borrow().violations().to_vec();
        let story = if violations.is_empty() { Vec::new() } else { self.story.lines() };
        let mut counts: BTreeMap<String, u64> =
            self.story.counts().into_iter().map(|(kind, count)| (kind.to_owned(), count)).collect();
        counts.extend(self.toll.counts());
        counts.insert("holds timed while all was well".to_owned(), self.watch.borrow().punctual.timed);
        Report { seed, trace: self.story.hash(), lasted: self.clock.now(), counts, violations, story }
    }
}
