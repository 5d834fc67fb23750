//! The load generator's thread and the state shared by its tasks.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::admin_client::NodeEndpoint;
use tokio::sync::oneshot;
use tokio::task::LocalSet;
use tokio_util::sync::CancellationToken;

use super::Error;
use super::buyer::BuyerAttempt;
use super::client_pool::ClientPool;
use super::failover_client::TargetNodes;
use super::http_request::RequestFactory;
use super::leader_outage::LeaderOutageTracker;
use super::progress::LoadProgress;
use super::reservation_batch::{self, BatchQueue};
use super::stats::ClientStats;
use super::workload::Workload;

/// Maximum concurrent checkout requests (pay, poll, cancel), separate from the limit on reservation requests.
const CHECKOUT_CONCURRENCY: usize = 48;
/// New buyers stop arriving while more than this many checkout requests are waiting.
const CHECKOUT_QUEUE_MAX: usize = 200;
/// Maximum reservation requests waiting for a connection.
const WAITING_REQUESTS_MAX: usize = 100_000;
/// The same over HTTP/2: ten seconds at the highest rate.
const HTTP2_WAITING_REQUESTS_MAX: usize = 1_000_000;
/// Fits the common limit of 1,024 open files.
const HIGHEST_DESCRIPTOR: i32 = 1_023;

/// State shared by all simulated buyers.
pub(crate) struct LoadGenerator {
    pub(crate) workload: Workload,
    pub(super) nodes: Rc<TargetNodes>,
    pub(super) request_factory: RequestFactory,
    pub(crate) reservation_pool: ClientPool,
    /// Attempts that wait for one of the `sender_count` tasks, oldest first. A task for each would slow the
    /// generator with page faults just when it is behind.
    pub(super) backlog: RefCell<VecDeque<BuyerAttempt>>,
    pub(super) sender_count: Cell<usize>,
    /// Reservation requests waiting to be sent in batches. If set, it is used instead of `reservation_pool`.
    pub(super) batch_queue: Option<Rc<BatchQueue>>,
    /// Clients for paying, polling and cancelling reservations.
    pub(super) checkout_pool: ClientPool,
    /// Client for the payment provider's 3-D Secure pages.
    pub(super) card_auth_client: reqwest::Client,
    pub(crate) progress: Arc<LoadProgress>,
    pub(crate) outage_tracker: Arc<LeaderOutageTracker>,
    /// Buyers who will try again if units become available.
    pub(crate) returning_buyers: RefCell<VecDeque<BuyerAttempt>>,
    /// The number of unfinished reservation requests, plus the reservations whose checkout is unfinished.
    in_flight_count: Cell<usize>,
    /// Cancelled once all buyers have arrived.
    pub(crate) arrivals_done: CancellationToken,
    /// Cancelled to make the buyers in a queue or on a waitlist stop polling.
    pub(crate) sale_ended: CancellationToken,
    pub(crate) stats: RefCell<ClientStats>,
}

#[derive(Debug)]
pub(crate) struct LoadConfig {
    pub(crate) workload: Workload,
    pub(crate) nodes: Vec<NodeEndpoint>,
    pub(crate) progress: Arc<LoadProgress>,
    pub(crate) outage_tracker: Arc<LeaderOutageTracker>,
}

/// Starts the load generator on a dedicated thread, so that other work cannot delay it.
///
/// `run_buyers` schedules the arrivals and returns when all buyers have finished. The returned future then
/// yields the statistics.
pub(crate) fn spawn_load_generator<F>(
    config: LoadConfig,
    run_buyers: F,
) -> Result<impl Future<Output = Result<ClientStats, Error>>, Error>
where
    F: AsyncFnOnce(&Rc<LoadGenerator>) + Send + 'static,
{
    // Linux pauses a threaded process for milliseconds whenever its descriptor table doubles, so grow the table
    // before the first connection. A failure only leaves those pauses.
    drop(rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), HIGHEST_DESCRIPTOR));

    let (sender, receiver) = oneshot::channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|source| Error::Runtime { source })?;
    let thread_builder = std::thread::Builder::new().name("loadgen".to_owned());
    let spawned = thread_builder.spawn(move || {
        let stats = LocalSet::new().block_on(&runtime, run(config, run_buyers));
        // The receiver is gone only if the CLI command was interrupted.
        let _ = sender.send(stats);
    });
    spawned.map_err(|source| Error::Runtime { source })?;
    let exited_early = || Error::Thread { reason: "exited without a result".to_owned() };
    Ok(async move { receiver.await.unwrap_or_else(|_| Err(exited_early())) })
}

async fn run(
    config: LoadConfig,
    run_buyers: impl AsyncFnOnce(&Rc<LoadGenerator>),
) -> Result<ClientStats, Error> {
    let LoadConfig { workload, nodes, progress, outage_tracker } = config;
    let nodes = Rc::new(TargetNodes::new(nodes, workload.uses_http2));
    let auth_client = config::outbound_http::external_client([], None);
    let card_auth_client = auth_client.map_err(|error| Error::Thread { reason: error.to_string() })?;
    let generator = Rc::new(LoadGenerator {
        nodes: Rc::clone(&nodes),
        request_factory: RequestFactory::new(&workload),
        reservation_pool: ClientPool::new(Rc::clone(&nodes), workload.requests_in_flight_max),
        backlog: RefCell::default(),
        sender_count: Cell::new(0),
        batch_queue: workload.batch_size_max.map(|size| Rc::new(BatchQueue::new(size))),
        checkout_pool: ClientPool::new(Rc::clone(&nodes), CHECKOUT_CONCURRENCY),
        workload,
        card_auth_client,
        progress,
        outage_tracker,
        returning_buyers: RefCell::default(),
        in_flight_count: Cell::new(0),
        arrivals_done: CancellationToken::new(),
        sale_ended: CancellationToken::new(),
        stats: RefCell::new(ClientStats::new()),
    });
    reservation_batch::spawn_senders(&generator, &nodes);

    generator.stats.borrow_mut().started_at = Instant::now();
    run_buyers(&generator).await;
    let mut stats = generator.stats.replace(ClientStats::new());
    stats.finished_at = Instant::now();
    Ok(stats)
}

impl LoadGenerator {
    /// Counts a reservation request or a checkout as in flight.
    pub(super) fn increment_in_flight(&self) {
        self.in_flight_count.set(self.in_flight_count.get() + 1);
    }

    /// Counts a reservation request or a checkout as finished.
    pub(super) fn decrement_in_flight(&self) {
        self.in_flight_count.set(self.in_flight_count.get().saturating_sub(1));
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight_count.get() == 0
    }

    /// Ends the arrivals, and waits until each granted reservation is paid, cancelled or expired.
    pub(super) async fn finish_holds(&self) {
        self.arrivals_done.cancel();
        while !self.is_idle() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Returns the number of reservation requests that are waiting for a connection.
    pub(crate) fn waiting_request_count(&self) -> usize {
        match &self.batch_queue {
            Some(queue) => queue.ready_count(),
            None => self.backlog.borrow().len() + self.reservation_pool.waiter_count(),
        }
    }

    /// Returns whether the waiting reservation requests have reached the limit that bounds their memory use.
    pub(crate) fn is_request_queue_full(&self) -> bool {
        match &self.batch_queue {
            Some(queue) => queue.is_full(),
            None if self.workload.uses_http2 => self.waiting_request_count() >= HTTP2_WAITING_REQUESTS_MAX,
            None => self.waiting_request_count() >= WAITING_REQUESTS_MAX,
        }
    }

    /// Returns whether the checkout queue is so long that reservations could expire before they are paid.
    pub(crate) fn is_checkout_backlogged(&self) -> bool {
        self.checkout_pool.waiter_count() > CHECKOUT_QUEUE_MAX
    }
}
