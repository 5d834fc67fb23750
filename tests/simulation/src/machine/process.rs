//! A simulated server process. It runs a real node in a runtime that advances only when the simulation steps
//! it.

use std::cell::{Cell, OnceCell, RefCell};
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::ShardId;
use engine::record_lists::ListPage;
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use futures_util::future::join3;
use node::cluster::healing::applicant::{self, Outcome};
use node::jobs::payments::PaymentWorker;
use node::replica::shard::leader::payment_admission::{AdmitAllPayments, SharedPaymentAdmission};
use node::{Config, DataLoss, Eviction, LocalReservationsAndOrders, Node, NodeEnvironment, PageQuery};
use payment::Provider;
use raft::log::FatalErrorHook;
use tokio::task::{JoinHandle, spawn_local};

use super::liveness::ProcessLiveness;
use super::node_environment::SimNodeEnvironment;
use crate::event_receiver::SimEventReceiver;
use crate::network::Dialer;
use crate::payment_provider::SimPaymentProvider;
use crate::stepped_runtime::SteppedRuntime;

/// A node, its payment worker and its background tasks.
pub(crate) struct SimProcess {
    runtime: SteppedRuntime,
    host: Rc<SimNodeEnvironment>,
    state: Rc<RefCell<NodeState>>,
    payment_worker: Rc<RefCell<Option<PaymentWorker>>>,
    /// The task that delivers events, serves other nodes' reads and waits for the node's eviction from the
    /// cluster.
    services_task: Rc<RefCell<Option<JoinHandle<()>>>>,
    eviction: Rc<OnceCell<Eviction>>,
    job_count: Rc<Cell<usize>>,
    applicant: Applicant,
}

/// What the process needs to apply for a rejoin, as `serve` does.
#[derive(Clone)]
struct Applicant {
    env: NodeEnvironment,
    config: Config,
    dialer: Dialer,
}

impl Applicant {
    /// Returns the state in which the process ends. `if_refused` is that without a rejoin.
    async fn apply(self, loss: Option<DataLoss>, if_refused: NodeState) -> NodeState {
        let Some(loss) = loss else { return if_refused };

        match applicant::apply(self.env, self.config, Box::new(self.dialer.listen()), loss).await {
            Ok(Outcome::Admitted) => NodeState::Admitted,
            Ok(Outcome::Refused) => if_refused,
            Err(error) => NodeState::Failed(error.to_string()),
        }
    }
}

/// The lifecycle state of the node.
#[derive(Clone)]
pub(crate) enum NodeState {
    Starting,
    Up(Arc<Node>),
    Failed(String),
    Stopping,
    /// Graceful shutdown has completed.
    Stopped,
    /// The node may start with a new data directory.
    Admitted,
}

impl SimProcess {
    /// Starts a node in `env`, with a payment worker if there is a `payment_provider`.
    pub(crate) fn start(
        host: Rc<SimNodeEnvironment>,
        env: NodeEnvironment,
        dialer: &Dialer,
        config: Config,
        payment_provider: Option<Rc<SimPaymentProvider>>,
        event_receiver: SimEventReceiver,
    ) -> SimProcess {
        let (runtime, state) = (SteppedRuntime::new(), Rc::new(RefCell::new(NodeState::Starting)));
        let (listener, task_state) = (dialer.listen(), Rc::clone(&state));
        let payment_worker = Rc::<RefCell<Option<PaymentWorker>>>::default();
        let services_task = Rc::<RefCell<Option<JoinHandle<()>>>>::default();
        let eviction = Rc::<OnceCell<Eviction>>::default();

        let liveness = Arc::clone(&host.liveness);
        let checker = Rc::clone(&host.checker);
        let worker_slot = Rc::clone(&payment_worker);
        let services_slot = Rc::clone(&services_task);
        let eviction_slot = Rc::clone(&eviction);
        let applicant = Applicant { env: env.clone(), config: config.clone(), dialer: dialer.clone() };
        let task_applicant = applicant.clone();
        let _host_guard = node::replica::simulation::enter_host(host.clone());
        runtime.spawn(async move {
            let provider_handle = payment_provider.map(|provider| provider.create_node_handle(&liveness));
            let payment_admission = provider_handle.as_ref().map_or_else(
                || Arc::new(AdmitAllPayments) as SharedPaymentAdmission,
                |provider_handle| provider_handle.admission(),
            );
            match Node::start_with_env(env, config, listener, payment_admission).await {
                Ok(node) => {
                    let node = Arc::new(node);
                    *worker_slot.borrow_mut() = provider_handle.map(|provider_handle| {
                        PaymentWorker::start(provider_handle, &node.orders, &node.payment_tasks)
                    });
                    let services = run_services(Arc::clone(&node), event_receiver, liveness, eviction_slot);
                    services_slot.replace(Some(spawn_local(services)));
                    *task_state.borrow_mut() = NodeState::Up(node);
                }
                Err(error) => {
                    // No operator asks for the rejoin of a damaged node, and none is possible during an upgrade.
                    let can_rejoin = task_applicant.config.auto_heal_after.is_some()
                        && checker.borrow().are_all_shards_upgraded();
                    let loss = DataLoss::behind(&error).filter(|_| can_rejoin);
                    let end = task_applicant.apply(loss, NodeState::Failed(error.to_string())).await;
                    task_state.replace(end);
                }
            }
        });
        SimProcess {
            runtime,
            host,
            state,
            payment_worker,
            services_task,
            eviction,
            job_count: Rc::default(),
            applicant,
        }
    }

    /// Returns a hook that terminates the simulated process after a fatal error in the Raft log.
    pub(crate) fn fatal_error_hook(liveness: &Arc<ProcessLiveness>) -> FatalErrorHook {
        let liveness = Arc::clone(liveness);
        FatalErrorHook::new(move |error| liveness.terminate(&format!("fatal log error: {error}")))
    }

    /// Advances time by one millisecond.
    pub(crate) fn step(&mut self) {
        let _host_guard = node::replica::simulation::enter_host(self.host.clone());
        self.runtime.step();
    }

    /// Resumes after a pause of `millis`. Timers that expired during the pause fire late.
    pub(crate) fn resume_after(&mut self, millis: u64) {
        let _host_guard = node::replica::simulation::enter_host(self.host.clone());
        self.runtime.resume_after(millis);
    }

    pub(crate) fn state(&self) -> NodeState {
        self.state.borrow().clone()
    }

    /// Returns why the node was evicted from the cluster, or `None` if the node knows of no eviction.
    pub(crate) fn eviction(&self) -> Option<&Eviction> {
        self.eviction.get()
    }

    /// Returns the node's client for the payment provider, if the payment worker is running.
    pub(crate) fn payment_provider(&self) -> Option<Arc<Provider>> {
        self.payment_worker.borrow().as_ref().map(|worker| Arc::clone(&worker.provider_handle.provider))
    }

    /// Spawns `job` on the node. Returns `false` if the node is not up.
    pub(crate) fn spawn_job<F: Future<Output = ()> + 'static>(
        &self,
        job: impl FnOnce(Arc<Node>) -> F,
    ) -> bool {
        let NodeState::Up(node) = self.state() else { return false };
        let (job_count, job) = (Rc::clone(&self.job_count), job(node));
        job_count.set(job_count.get() + 1);
        self.runtime.spawn(async move {
            job.await;
            job_count.set(job_count.get() - 1);
        });
        true
    }

    /// Starts a graceful shutdown: transfers leadership, waits for running jobs and stops the node. Returns
    /// `false` if the node is not up.
    pub(crate) fn shut_down(&self) -> bool {
        let NodeState::Up(node) = self.state() else { return false };
        self.state.replace(NodeState::Stopping);
        let (job_count, state) = (Rc::clone(&self.job_count), Rc::clone(&self.state));
        let (payment_worker, services) = (self.payment_worker.take(), self.services_task.take());
        let applicant = self.applicant.clone();
        let loss = self.eviction().and_then(|eviction| eviction.loss);
        self.runtime.spawn(async move {
            node.transfer_leadership().await;
            let mut poll_interval = tokio::time::interval(Duration::from_millis(5));
            while job_count.get() > 0 {
                poll_interval.tick().await;
            }
            if let Some(payment_worker) = payment_worker {
                payment_worker.shutdown().await;
            }
            if let Some(services) = services {
                services.abort();
                let _cancelled = services.await;
            }
            let node = Arc::into_inner(node).expect("finished jobs hold no reference to the node");
            node.stop().await;
            let end = applicant.apply(loss, NodeState::Stopped).await;
            state.replace(end);
        });
        true
    }

    /// Drops the process's tasks. The process must already be marked as terminated in its `ProcessLiveness`,
    /// so that destructors have no external effect.
    pub(crate) fn destroy(self) {
        let SimProcess { runtime, host, state, payment_worker, services_task, .. } = self;
        let _host_guard = node::replica::simulation::enter_host(host);
        // Drop the join handle first. Otherwise it would keep the task's memory allocated after the runtime
        // shuts down.
        drop(services_task);
        runtime.shutdown();
        drop((state, payment_worker));
    }
}

async fn run_services(
    node: Arc<Node>,
    event_receiver: SimEventReceiver,
    liveness: Arc<ProcessLiveness>,
    eviction: Rc<OnceCell<Eviction>>,
) {
    let record_eviction =
        async { eviction.set(node.wait_for_eviction().await).expect("it is set only here") };
    join3(
        event_receiver.run_delivery(Arc::clone(&node), liveness),
        node.serve_remote_reads(&StubReservationsAndOrders),
        record_eviction,
    )
    .await;
}

/// A stub that lists no reservations or orders. A stub is enough, because no simulated client lists them.
struct StubReservationsAndOrders;

impl LocalReservationsAndOrders for StubReservationsAndOrders {
    async fn shard_reservations(
        &self,
        _: ShardId,
        _: u64,
        _: PageQuery<ReservationStatus>,
    ) -> Option<ListPage<ReservationView>> {
        None
    }

    async fn shard_orders(
        &self,
        _: ShardId,
        _: u64,
        _: PageQuery<OrderStatus>,
    ) -> Option<ListPage<OrderView>> {
        None
    }
}
