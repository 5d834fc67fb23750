//! Runs the provider simulator in process.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cashier::Till;
use engine::{AccountName, BuyerId};
use payment::config::Config;
use simulator::{Audit, InProcess, Options, Script, Time};

use super::config;
use super::counter::Counter;
use super::line::Line;
use crate::chance::Chance;
use crate::clock::{Clock, EPOCH};
use crate::clockwork::Clockwork;
use crate::machine::Life;

/// The simulated payment provider. Its only faults come from its fault script and from the link to it.
pub(crate) struct Bank {
    runtime: RefCell<Clockwork>,
    provider: Rc<InProcess>,
    counter: Counter,
    clock: Clock,
    config: Config,
    ledger: RefCell<Rc<Audit>>,
    /// The simulator's change count when `ledger` was read.
    changes: Cell<u64>,
}

impl Bank {
    /// Creates a provider with the fault script `faults`.
    pub(crate) fn open(clock: Clock, chance: &Chance, faults: &str, short_patience: bool) -> Rc<Bank> {
        let faults = Script::parse(faults).expect("the generated fault script is valid");
        let options = Options {
            seed: chance.next(),
            faults,
            clock: Time::Virtual(Some(i64::try_from(EPOCH).expect("the epoch fits in i64"))),
            accounts: config::accounts(),
            ..Options::new("")
        };
        let config = config::config(&format!("http://{}", options.listen), short_patience);
        let provider = InProcess::new(options).expect("account ids are unique");
        let ledger = RefCell::new(Rc::new(provider.audit()));
        Rc::new(Bank {
            runtime: RefCell::new(Clockwork::new()),
            provider: Rc::new(provider),
            counter: Counter::new(chance.fork("counter")),
            clock,
            config,
            ledger,
            changes: Cell::new(0),
        })
    }

    /// Advances time by one millisecond.
    pub(crate) fn step(&self) {
        self.provider.advance(Duration::from_millis(1));
        let mut runtime = self.runtime.borrow_mut();
        for (request, asker) in self.counter.come_in(self.clock.now()) {
            let (provider, counter) = (Rc::clone(&self.provider), self.counter.clone());
            runtime.spawn(async move { counter.answered(provider.answer(request).await, asker) });
        }
        runtime.step();
        self.counter.go_out();
    }

    pub(crate) fn counter(&self) -> &Counter {
        &self.counter
    }

    /// Creates the provider handle for a node's process. Must be called inside that process's runtime.
    pub(crate) fn till(&self, life: &Arc<Life>) -> Till {
        Till::over(Arc::new(Line::of(self.counter.clone(), Arc::clone(life))), &self.config)
    }

    /// Returns a transport that is not tied to a process, for use by buyers.
    pub(crate) fn line(&self) -> Line {
        Line::open(self.counter.clone())
    }

    /// Returns the account that handles the buyer's payments.
    pub(crate) fn account_of(&self, buyer: &BuyerId) -> AccountName {
        self.config.accounts.of_buyer(buyer).name.clone()
    }

    /// Returns the simulator's change count. The ledger changes only when this does.
    pub(crate) fn changes(&self) -> u64 {
        self.provider.changes()
    }

    /// Returns the ledger, cached until the next change.
    pub(crate) fn ledger(&self) -> Rc<Audit> {
        let changes = self.changes();
        if self.changes.replace(changes) != changes {
            self.ledger.replace(Rc::new(self.provider.audit()));
        }
        Rc::clone(&self.ledger.borrow())
    }
}
