//! Runs the provider simulator in process.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::{AccountName, BuyerId};
use node::payments::ProviderHandle;
use payment::config::Config;
use simulator::{Audit, ClockMode, FaultScript, InProcessSimulator, Options};

use super::config;
use super::link::ProviderLink;
use super::transport::ProviderTransport;
use crate::clock::{EPOCH_MS, SimClock};
use crate::machine::Liveness;
use crate::rng::SimRng;
use crate::stepped_runtime::SteppedRuntime;

/// The simulated payment provider. Its only faults come from its fault script and from the link to it.
pub(crate) struct SimProvider {
    runtime: RefCell<SteppedRuntime>,
    simulator: Rc<InProcessSimulator>,
    link: ProviderLink,
    clock: SimClock,
    config: Config,
    ledger: RefCell<Rc<Audit>>,
    /// The simulator's change count when `ledger` was read.
    ledger_version: Cell<u64>,
}

impl SimProvider {
    pub(crate) fn new(
        clock: SimClock,
        rng: &SimRng,
        faults: &str,
        has_short_timeouts: bool,
    ) -> Rc<SimProvider> {
        let faults = FaultScript::parse(faults).expect("the generated fault script is valid");
        let options = Options {
            seed: rng.next_u64(),
            faults,
            clock: ClockMode::Virtual(Some(i64::try_from(EPOCH_MS).expect("the epoch fits in i64"))),
            accounts: config::accounts(),
            ..Options::new("")
        };
        let config = config::node_config(&format!("http://{}", options.listen), has_short_timeouts);
        let simulator = InProcessSimulator::new(options).expect("account ids are unique");
        let ledger = RefCell::new(Rc::new(simulator.audit()));
        Rc::new(SimProvider {
            runtime: RefCell::new(SteppedRuntime::new()),
            simulator: Rc::new(simulator),
            link: ProviderLink::new(rng.fork("counter")),
            clock,
            config,
            ledger,
            ledger_version: Cell::new(0),
        })
    }

    /// Advances time by one millisecond.
    pub(crate) fn step(&self) {
        self.simulator.advance(Duration::from_millis(1));
        let mut runtime = self.runtime.borrow_mut();
        for (request, reply) in self.link.take_due_requests(self.clock.now()) {
            let (simulator, link) = (Rc::clone(&self.simulator), self.link.clone());
            runtime.spawn(async move { link.send_response(simulator.handle(request).await, reply) });
        }
        runtime.step();
        self.link.deliver_responses();
    }

    pub(crate) fn link(&self) -> &ProviderLink {
        &self.link
    }

    /// Creates the provider handle for a node's process. Must be called inside that process's runtime.
    pub(crate) fn provider_handle(&self, liveness: &Arc<Liveness>) -> ProviderHandle {
        ProviderHandle::new(
            Arc::new(ProviderTransport::for_process(self.link.clone(), Arc::clone(liveness))),
            &self.config,
        )
    }

    /// Returns a transport that is not tied to a process, for use by buyers.
    pub(crate) fn client_transport(&self) -> ProviderTransport {
        ProviderTransport::for_client(self.link.clone())
    }

    /// Returns the account that handles the buyer's payments.
    pub(crate) fn account_of(&self, buyer: &BuyerId) -> AccountName {
        self.config.accounts.for_buyer(buyer).name.clone()
    }

    /// Returns the simulator's change count. The ledger changes only when this does.
    pub(crate) fn change_count(&self) -> u64 {
        self.simulator.last_serial()
    }

    /// Returns the ledger, cached until the next change.
    pub(crate) fn ledger(&self) -> Rc<Audit> {
        let version = self.change_count();
        if self.ledger_version.replace(version) != version {
            self.ledger.replace(Rc::new(self.simulator.audit()));
        }
        Rc::clone(&self.ledger.borrow())
    }
}
