//! HTTP load generator. All clients run on one thread and do minimal work, because they share the machine
//! with the servers.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;
use tokio::task::{JoinSet, LocalSet};

use crate::measurement::LoadResult;
use crate::transport::Connection;
use crate::workload::{RequestTemplate, StatusCounter, Workload};

/// The product that stays in stock during open-loop runs.
pub const IN_STOCK_PRODUCT: &str = "plenty";
/// One in this many open-loop requests is for the in-stock product.
const REQUESTS_PER_IN_STOCK_REQUEST: u64 = 1_000;
/// HTTP statuses of a granted and of a refused reservation request.
pub const RESERVATION_GRANTED_STATUS: u16 = 201;
pub const RESERVATION_REFUSED_STATUS: u16 = 409;
/// JWTs to sign in advance for each millisecond of a run. If the server handles requests faster than this,
/// the tokens are used up and the run ends early.
const JWTS_PER_MILLISECOND: u128 = 25;

/// HTTP clients whose connections stay open across runs. A run therefore includes the cost of opening and
/// closing connections only if the workload reconnects for each request.
pub struct HttpClients {
    clients: Vec<Client>,
    workload: Workload,
    runtime: Runtime,
}

struct Client {
    address: SocketAddr,
    connection: Option<Connection>,
    request: RequestTemplate,
    in_stock_request: Option<RequestTemplate>,
    response: Vec<u8>,
}

/// State shared by the clients of one load run.
struct LoadRun {
    workload: Workload,
    started_at: Instant,
    duration: Duration,
    expected_status_counter: StatusCounter,
    granted_counter: StatusCounter,
    /// Requests per second in an open-loop run; `None` in a closed-loop run.
    requests_per_second: Option<f64>,
    next_request_index: Cell<u64>,
    result: Rc<RefCell<LoadResult>>,
}

impl HttpClients {
    /// Connects `count` clients with the default workload.
    pub fn connect(addresses: &[SocketAddr], count: usize) -> HttpClients {
        HttpClients::with_workload(addresses, count, &Workload::default())
    }

    /// Connects `count` clients, spread evenly over `addresses`. Each completes one request to ensure that
    /// its connection was accepted.
    pub fn with_workload(addresses: &[SocketAddr], count: usize, workload: &Workload) -> HttpClients {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let (local_set, mut tasks) = (LocalSet::new(), JoinSet::new());
        for (index, &address) in addresses.iter().cycle().take(count).enumerate() {
            let request = RequestTemplate::new(workload, &workload.products_for_client(index));
            tasks.spawn_local_on(Client::connect(address, request, workload.clone()), &local_set);
        }
        let clients = local_set.block_on(&runtime, tasks.join_all());
        HttpClients { clients, workload: workload.clone(), runtime }
    }

    /// Returns how many results in the clients' latest responses had `status`, and how many did not. A batch
    /// response contains several results. Use this to count the request that each client sends when it
    /// connects, because no load run counts that request.
    pub fn count_last_responses(&self, status: u16) -> (u64, u64) {
        let counter = StatusCounter::new(&self.workload, status);
        let counts = self.clients.iter().map(|client| counter.count(&client.response));
        counts.fold((0, 0), |sums, (matching, others)| (sums.0 + matching, sums.1 + others))
    }

    /// Signs the JWTs for a run of `duration`. Call this before starting a measurement that would otherwise
    /// include the time to sign them.
    pub fn presign_tokens(&self, duration: Duration) {
        if let Some(issuer) = self.workload.per_request_token_issuer() {
            issuer.presign(usize::try_from(duration.as_millis() * JWTS_PER_MILLISECOND).unwrap());
        }
    }

    /// Sends requests back to back from every client for `duration`, expecting `expected_status`.
    pub fn run_closed_loop(&mut self, duration: Duration, expected_status: u16) -> LoadResult {
        self.run_load(duration, expected_status, None)
    }

    /// Sends `rate` reservation requests per second for `duration`. One in 1,000 is for [`IN_STOCK_PRODUCT`]
    /// and should be granted. The rest should be refused.
    ///
    /// Latency counts from each request's scheduled time and is accurate to a millisecond.
    pub fn run_open_loop(&mut self, duration: Duration, rate: f64) -> LoadResult {
        self.run_load(duration, RESERVATION_REFUSED_STATUS, Some(rate))
    }

    fn run_load(
        &mut self,
        duration: Duration,
        expected_status: u16,
        requests_per_second: Option<f64>,
    ) -> LoadResult {
        self.presign_tokens(duration);
        LoadResult::measure(|result| {
            let run = Rc::new(LoadRun {
                workload: self.workload.clone(),
                started_at: Instant::now(),
                duration,
                expected_status_counter: StatusCounter::new(&self.workload, expected_status),
                granted_counter: StatusCounter::new(&self.workload, RESERVATION_GRANTED_STATUS),
                requests_per_second,
                next_request_index: Cell::new(0),
                result,
            });
            let (local_set, mut tasks) = (LocalSet::new(), JoinSet::new());
            for client in self.clients.drain(..) {
                tasks.spawn_local_on(client.run(Rc::clone(&run)), &local_set);
            }
            self.clients = local_set.block_on(&self.runtime, tasks.join_all());
        })
    }
}

impl LoadRun {
    /// Waits until the next request is due. Returns its scheduled time and whether it is for the in-stock
    /// product, or `None` if the run is over.
    async fn wait_for_next_request(&self) -> Option<(Instant, bool)> {
        let (due, is_for_in_stock) = match self.requests_per_second {
            None => (Instant::now(), false),
            Some(rate) => {
                let index = self.next_request_index.replace(self.next_request_index.get() + 1);
                let due = self.started_at + Duration::from_secs_f64(index as f64 / rate);
                tokio::time::sleep_until(due.into()).await;
                (due, index.is_multiple_of(REQUESTS_PER_IN_STOCK_REQUEST))
            }
        };
        (due < self.started_at + self.duration).then_some((due, is_for_in_stock))
    }
}

impl Client {
    async fn connect(address: SocketAddr, request: RequestTemplate, workload: Workload) -> Client {
        let response = Vec::with_capacity(4_096);
        let mut client = Client { address, connection: None, request, in_stock_request: None, response };
        client.send(&workload, false).await;
        client
    }

    async fn run(mut self, run: Rc<LoadRun>) -> Client {
        while let Some((due, is_for_in_stock)) = run.wait_for_next_request().await {
            let (request, counter) = if is_for_in_stock {
                let create = || RequestTemplate::new(&run.workload, &[IN_STOCK_PRODUCT]);
                (self.in_stock_request.get_or_insert_with(create), &run.granted_counter)
            } else {
                (&mut self.request, &run.expected_status_counter)
            };
            if !request.advance(&run.workload) {
                break;
            }
            self.send(&run.workload, is_for_in_stock).await;
            let (expected, unexpected) = counter.count(&self.response);
            run.result.borrow_mut().record(due, expected, unexpected);
        }
        self
    }

    async fn send(&mut self, workload: &Workload, is_for_in_stock: bool) {
        let request = self.in_stock_request.as_ref().filter(|_| is_for_in_stock).unwrap_or(&self.request);
        let connection = match &mut self.connection {
            Some(connection) => connection,
            none => none.insert(Connection::open(self.address, workload.uses_tls).await),
        };
        connection.exchange(&request.bytes, &mut self.response).await;
        if let Some(connection) = self.connection.take_if(|_| workload.reconnects) {
            connection.wait_for_close().await;
        }
    }
}

/// Sends one request of `workload` and returns the response, including its headers.
pub fn sample_response(address: SocketAddr, workload: &Workload) -> Vec<u8> {
    HttpClients::with_workload(&[address], 1, workload).clients.remove(0).response
}
