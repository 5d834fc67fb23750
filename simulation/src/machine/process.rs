//! A simulated process: a real node in a runtime that advances only when stepped.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cashier::Cashier;
use raft::log::OnFatal;
use raft::node::{Config, Ground, Node};
use raft::shard::gate::{Open, SharedGate};

use super::host::Host;
use super::life::Life;
use crate::bank::Bank;
use crate::clockwork::Clockwork;
use crate::network::Dialer;

/// A node and its payment worker.
pub(crate) struct Process {
    runtime: Clockwork,
    host: Rc<Host>,
    node: Rc<RefCell<Stage>>,
    cashier: Rc<RefCell<Option<Cashier>>>,
    jobs: Rc<Cell<usize>>,
}

/// The lifecycle state of the node.
#[derive(Clone)]
pub(crate) enum Stage {
    Starting,
    Up(Arc<Node>),
    /// Startup failed with this error.
    Failed(String),
    Leaving,
    /// Graceful shutdown has completed.
    Stopped,
}

impl Process {
    /// Starts a node in `env`, with a payment worker if there is a `provider`.
    pub(crate) fn start(
        host: Rc<Host>,
        ground: Ground,
        dialer: &Dialer,
        config: Config,
        bank: Option<Rc<Bank>>,
    ) -> Process {
        let (runtime, node) = (Clockwork::new(), Rc::new(RefCell::new(Stage::Starting)));
        let (listening, stage) = (dialer.listen(), Rc::clone(&node));
        let cashier = Rc::<RefCell<Option<Cashier>>>::default();
        let (life, employed) = (Arc::clone(&host.life), Rc::clone(&cashier));
        let _entered = raft::simulation::enter(host.clone());
        runtime.spawn(async move {
            let till = bank.map(|bank| bank.till(&life));
            let gate = till.as_ref().map_or_else(|| Arc::new(Open) as SharedGate, |till| till.gate());
            match Node::start_on(ground, config, listening, gate).await {
                Ok(started) => {
                    let started = Arc::new(started);
                    *employed.borrow_mut() = till.map(|till| Cashier::employ(till, &started));
                    *stage.borrow_mut() = Stage::Up(started);
                }
                Err(error) => *stage.borrow_mut() = Stage::Failed(error.to_string()),
            }
        });
        Process { runtime, host, node, cashier, jobs: Rc::default() }
    }

    /// Returns a handler for fatal log errors that terminates the process.
    pub(crate) fn on_fatal(life: &Arc<Life>) -> OnFatal {
        let life = Arc::clone(life);
        OnFatal::call(move |error| life.end(&format!("fatal log error: {error}")))
    }

    /// Advances time by one millisecond.
    pub(crate) fn step(&mut self) {
        let _entered = raft::simulation::enter(self.host.clone());
        self.runtime.step();
    }

    /// Resumes after a pause of `millis`. Timers that expired during the pause fire late.
    pub(crate) fn wake_after(&mut self, millis: u64) {
        let _entered = raft::simulation::enter(self.host.clone());
        self.runtime.wake_after(millis);
    }

    pub(crate) fn stage(&self) -> Stage {
        self.node.borrow().clone()
    }

    /// Spawns `job` on the node. Returns `false` if the node is not up.
    pub(crate) fn run<F: Future<Output = ()> + 'static>(&self, job: impl FnOnce(Arc<Node>) -> F) -> bool {
        let Stage::Up(node) = self.stage() else { return false };
        let (jobs, job) = (Rc::clone(&self.jobs), job(node));
        jobs.set(jobs.get() + 1);
        self.runtime.spawn(async move {
            job.await;
            jobs.set(jobs.get() - 1);
        });
        true
    }

    /// Starts a graceful shutdown: transfers leadership, waits for running jobs and stops the node. Returns
    /// `false` if the node is not up.
    pub(crate) fn leave(&self) -> bool {
        let Stage::Up(node) = self.stage() else { return false };
        self.node.replace(Stage::Leaving);
        let (jobs, stage) = (Rc::clone(&self.jobs), Rc::clone(&self.node));
        let cashier = self.cashier.take();
        self.runtime.spawn(async move {
            node.hand_over().await;
            let mut looks = tokio::time::interval(Duration::from_millis(5));
            while jobs.get() > 0 {
                looks.tick().await;
            }
            if let Some(cashier) = cashier {
                cashier.dismiss().await;
            }
            let node = Arc::into_inner(node).expect("finished jobs hold no reference to the node");
            node.stop().await;
            *stage.borrow_mut() = Stage::Stopped;
        });
        true
    }

    /// Drops the process's tasks. It must already be terminated, so that destructors have no external effect.
    pub(crate) fn end(self) {
        let Process { runtime, host, node, cashier, .. } = self;
        let _entered = raft::simulation::enter(host);
        runtime.end();
        drop((node, cashier));
    }
}
