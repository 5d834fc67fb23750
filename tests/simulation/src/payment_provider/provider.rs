//! Runs the Stripe simulator in-process, as the payment provider of the deterministic cluster simulation.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::{AccountName, BuyerId};
use http::{Request, StatusCode};
use node::payments::ProviderHandle;
use payment::client::Transport;
use payment::config::Config;
use simulator::{Audit, ClockMode, FaultScript, InProcessSimulator, Options};

use super::link::ProviderLink;
use super::transport::ProviderTransport;
use super::{ProviderPlan, config};
use crate::clock::{START_UNIX_MS, SimClock};
use crate::machine::ProcessLiveness;
use crate::rng::SimRng;
use crate::stepped_runtime::SteppedRuntime;

/// Maximum size of a response that [`SimProvider::post`] accepts.
const RESPONSE_BYTES_MAX: usize = 1 << 16;

/// The simulated payment provider. Faults come only from the script in `plan` and from the network `link`.
pub(crate) struct SimProvider {
    pub(crate) plan: ProviderPlan,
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
    pub(crate) fn new(clock: SimClock, rng: &SimRng, plan: &ProviderPlan) -> Rc<SimProvider> {
        let faults = FaultScript::parse(&plan.fault_script).expect("the generated fault script is valid");
        let options = Options {
            seed: rng.next_u64(),
            faults,
            clock: ClockMode::Virtual(Some(i64::try_from(START_UNIX_MS).expect("the epoch fits in i64"))),
            accounts: config::simulator_accounts(),
            ..Options::new("")
        };
        let config = config::node_payment_config(&format!("http://{}", options.listen), plan);
        let simulator = InProcessSimulator::new(options).expect("account ids are unique");
        let ledger = RefCell::new(Rc::new(simulator.audit()));
        Rc::new(SimProvider {
            plan: plan.clone(),
            runtime: RefCell::new(SteppedRuntime::new()),
            simulator: Rc::new(simulator),
            link: ProviderLink::new(rng.fork("counter")),
            clock,
            config,
            ledger,
            ledger_version: Cell::new(0),
        })
    }

    /// Advances the provider's clock by one millisecond, and delivers the requests and responses that are
    /// due.
    pub(crate) fn step(&self) {
        self.simulator.advance_clock(Duration::from_millis(1));
        let mut runtime = self.runtime.borrow_mut();
        for (request, reply) in self.link.take_due_requests(self.clock.now_ms()) {
            let (simulator, link) = (Rc::clone(&self.simulator), self.link.clone());
            runtime.spawn(async move { link.send_response(simulator.handle(request).await, reply) });
        }
        runtime.step();
        self.link.deliver_responses();
    }

    /// Moves the provider's clock forward.
    pub(crate) fn skip_time(&self, millis: u64) {
        self.simulator.advance_clock(Duration::from_millis(millis));
    }

    pub(crate) fn link(&self) -> &ProviderLink {
        &self.link
    }

    /// Creates the handle through which a simulated node calls the provider. Must be called inside the tokio
    /// runtime of that node.
    pub(crate) fn provider_handle(&self, liveness: &Arc<ProcessLiveness>) -> ProviderHandle {
        ProviderHandle::new(
            Arc::new(ProviderTransport::for_process(self.link.clone(), Arc::clone(liveness))),
            &self.config,
        )
    }

    /// Posts a form with the secret key of the Stripe `account`, or as a buyer if `account` is `None`.
    /// Returns the response's status, or `None` if the request or response was lost.
    pub(crate) async fn post(&self, account: Option<&str>, url: &str, form: String) -> Option<StatusCode> {
        let mut request = Request::post(url).header("content-type", "application/x-www-form-urlencoded");
        if let Some(account) = config::simulator_accounts().iter().find(|known| Some(&*known.id) == account) {
            request = request.header("authorization", format!("Bearer {}", account.secret_key));
        }
        let request = request.body(form.into()).expect("the URL is valid");
        let transport = ProviderTransport::for_client(self.link.clone());
        transport.round_trip(request, RESPONSE_BYTES_MAX).await.ok().map(|response| response.status())
    }

    /// Returns the Stripe account that handles the buyer's payments.
    pub(crate) fn account_of(&self, buyer: &BuyerId) -> AccountName {
        self.config.accounts.for_buyer(buyer).name.clone()
    }

    /// Returns the simulator's change count. [`SimProvider::ledger`] changes only when this does.
    pub(crate) fn change_count(&self) -> u64 {
        self.simulator.last_serial()
    }

    /// Returns the simulator's record of all payments, cached until the next change.
    pub(crate) fn ledger(&self) -> Rc<Audit> {
        let version = self.change_count();
        if self.ledger_version.replace(version) != version {
            self.ledger.replace(Rc::new(self.simulator.audit()));
        }
        Rc::clone(&self.ledger.borrow())
    }
}
