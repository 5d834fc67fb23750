//! Runs the Stripe simulator in-process, as the payment provider of the deterministic cluster simulation.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::{AccountName, BuyerId};
use http::{Request, StatusCode};
use node::jobs::payments::ProviderHandle;
use payment::client::Transport;
use payment::config::Config;
use simulator::{ClockMode, FaultScript, InProcessSimulator, LedgerAudit, Options};

use super::link::ProviderLink;
use super::transport::ProviderTransport;
use super::{PaymentProviderPlan, config};
use crate::clock::{START_UNIX_MS, SimClock};
use crate::machine::ProcessLiveness;
use crate::rng::SimRng;
use crate::stepped_runtime::SteppedRuntime;

/// Maximum size of a response that [`SimPaymentProvider::post`] accepts.
const RESPONSE_BYTES_MAX: usize = 1 << 16;

/// The simulated payment provider. Faults come only from the script in `plan` and from the network `link`.
pub(crate) struct SimPaymentProvider {
    pub(crate) plan: PaymentProviderPlan,
    runtime: RefCell<SteppedRuntime>,
    simulator: Rc<InProcessSimulator>,
    network_link: ProviderLink,
    clock: SimClock,
    node_payment_config: Config,
    ledger: RefCell<Rc<LedgerAudit>>,
    /// The simulator's change count when `ledger` was read.
    ledger_change_count: Cell<u64>,
}

impl SimPaymentProvider {
    pub(crate) fn new(clock: SimClock, rng: &SimRng, plan: &PaymentProviderPlan) -> Rc<SimPaymentProvider> {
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
        Rc::new(SimPaymentProvider {
            plan: plan.clone(),
            runtime: RefCell::new(SteppedRuntime::new()),
            simulator: Rc::new(simulator),
            network_link: ProviderLink::new(rng.fork("counter")),
            clock,
            node_payment_config: config,
            ledger,
            ledger_change_count: Cell::new(0),
        })
    }

    /// Advances the provider's clock by one millisecond, and delivers the requests and responses that are
    /// due.
    pub(crate) fn step(&self) {
        self.simulator.advance_clock(Duration::from_millis(1));
        let mut runtime = self.runtime.borrow_mut();
        for (request, reply) in self.network_link.take_due_requests(self.clock.now_ms()) {
            let (simulator, link) = (Rc::clone(&self.simulator), self.network_link.clone());
            runtime.spawn(async move { link.send_response(simulator.handle(request).await, reply) });
        }
        runtime.step();
        self.network_link.deliver_responses();
    }

    /// Moves the provider's clock forward.
    pub(crate) fn skip_time(&self, millis: u64) {
        self.simulator.advance_clock(Duration::from_millis(millis));
    }

    pub(crate) fn network_link(&self) -> &ProviderLink {
        &self.network_link
    }

    /// Creates the handle through which a simulated node calls the provider. Must be called inside the tokio
    /// runtime of that node.
    pub(crate) fn create_node_handle(&self, liveness: &Arc<ProcessLiveness>) -> ProviderHandle {
        ProviderHandle::new(
            Arc::new(ProviderTransport::for_process(self.network_link.clone(), Arc::clone(liveness))),
            &self.node_payment_config,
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
        let transport = ProviderTransport::for_client(self.network_link.clone());
        transport.round_trip(request, RESPONSE_BYTES_MAX).await.ok().map(|response| response.status())
    }

    /// Returns the Stripe account that handles the buyer's payments.
    pub(crate) fn account_of(&self, buyer: &BuyerId) -> AccountName {
        self.node_payment_config.accounts.for_buyer(buyer).name.clone()
    }

    /// Returns the simulator's change count. The payments in [`SimPaymentProvider::ledger`] change only when this does.
    pub(crate) fn change_count(&self) -> u64 {
        self.simulator.created_object_count()
    }

    /// Returns the simulator's record of all payments, cached until the next change.
    pub(crate) fn ledger(&self) -> Rc<LedgerAudit> {
        let change_count = self.change_count();
        // A late request that fails creates no object, so the count does not show that it has run.
        let awaits_late_request = self.clock.now_ms().is_multiple_of(100)
            && self.ledger.borrow().accounts.iter().any(|account| account.totals.late_requests > 0);
        if self.ledger_change_count.replace(change_count) != change_count || awaits_late_request {
            self.ledger.replace(Rc::new(self.simulator.audit()));
        }
        Rc::clone(&self.ledger.borrow())
    }
}
