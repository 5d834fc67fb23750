//! HTTP load generator. All clients run on one thread and do minimal work, because they share the machine
//! with the servers.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::task::{JoinSet, LocalSet};

use crate::measurement::LoadResult;

const REQUEST_TEMPLATE: &str = "POST /v1/products/sample/reservations HTTP/1.1\r\nhost: shop\r\nbuyer-id: b000000000000\r\n\
    idempotency-key: k000000000000\r\ncontent-type: application/json\r\ncontent-length: 14\r\n\r\n{\"quantity\":1}";
const DIGITS: usize = 12;

/// The product that stays in stock during open-loop runs. Its id has the same length as `sample`, so header
/// offsets match.
pub const IN_STOCK_PRODUCT: &str = "plenty";
/// One in this many open-loop requests is for the in-stock product.
const IN_STOCK_EVERY: u64 = 1_000;
/// HTTP statuses of a reservation request.
pub const GRANTED: u16 = 201;
pub const REFUSED: u16 = 409;

/// Sequence number that makes each request's buyer and idempotency key unique.
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

/// State shared by the clients of one load run.
struct LoadRun {
    started_at: Instant,
    duration: Duration,
    expected_status: u16,
    /// Requests per second in an open-loop run; `None` in a closed-loop run.
    rate: Option<f64>,
    next_index: Cell<u64>,
    result: Rc<RefCell<LoadResult>>,
}

/// Connections that stay open across runs, so that connection setup and teardown are not measured.
pub struct HttpClients {
    streams: Vec<TcpStream>,
    runtime: Runtime,
}

impl HttpClients {
    /// Opens `count` connections, spread evenly over `addresses`. Completes one request on each to ensure
    /// that it was accepted.
    pub fn connect(addresses: &[SocketAddr], count: usize) -> HttpClients {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let connecting = addresses.iter().copied().cycle().take(count).map(connect);
        let streams = runtime.block_on(async { connecting.collect::<JoinSet<_>>().join_all().await });
        HttpClients { streams, runtime }
    }

    /// Sends requests back to back on every connection for `duration`, expecting `expected_status`.
    pub fn run_closed_loop(&mut self, duration: Duration, expected_status: u16) -> LoadResult {
        self.run_load(duration, expected_status, None)
    }

    /// Sends `rate` requests per second for `duration`, expecting one in 1,000 to be granted and the rest
    /// refused.
    ///
    /// Latency counts from each request's scheduled time and is accurate to a millisecond.
    pub fn run_open_loop(&mut self, duration: Duration, rate: f64) -> LoadResult {
        self.run_load(duration, REFUSED, Some(rate))
    }

    fn run_load(&mut self, duration: Duration, expected_status: u16, rate: Option<f64>) -> LoadResult {
        LoadResult::measure(|result| {
            let (started_at, next_index) = (Instant::now(), Cell::new(0));
            let run = Rc::new(LoadRun { started_at, duration, expected_status, rate, next_index, result });
            let (local_set, mut tasks) = (LocalSet::new(), JoinSet::new());
            for stream in self.streams.drain(..) {
                tasks.spawn_local_on(run_client(stream, Rc::clone(&run)), &local_set);
            }
            self.streams = local_set.block_on(&self.runtime, tasks.join_all());
        })
    }
}

impl LoadRun {
    /// Waits until the next request is due and returns its scheduled time, or `None` if the run is over.
    async fn next_slot(&self) -> Option<Instant> {
        let due = match self.rate {
            None => Instant::now(),
            Some(rate) => {
                let index = self.next_index.replace(self.next_index.get() + 1);
                let due = self.started_at + Duration::from_secs_f64(index as f64 / rate);
                tokio::time::sleep_until(due.into()).await;
                due
            }
        };
        (due < self.started_at + self.duration).then_some(due)
    }
}

async fn connect(address: SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let mut request = REQUEST_TEMPLATE.as_bytes().to_vec();
    tag(&mut request, NEXT_NUMBER.fetch_add(1, Ordering::Relaxed));
    stream.write_all(&request).await.unwrap();
    read_response(&mut stream, &mut Vec::new()).await;
    stream
}

async fn run_client(mut stream: TcpStream, run: Rc<LoadRun>) -> TcpStream {
    let (mut request, mut response) = (REQUEST_TEMPLATE.as_bytes().to_vec(), Vec::with_capacity(4_096));
    let mut in_stock_request = REQUEST_TEMPLATE.replace("sample", IN_STOCK_PRODUCT).into_bytes();
    let [expected, granted] =
        [run.expected_status, GRANTED].map(|status_code| format!("HTTP/1.1 {status_code}"));
    while let Some(due) = run.next_slot().await {
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        let is_for_in_stock = run.rate.is_some() && number.is_multiple_of(IN_STOCK_EVERY);
        let (request, expected) =
            if is_for_in_stock { (&mut in_stock_request, &granted) } else { (&mut request, &expected) };
        tag(request, number);
        stream.write_all(request).await.unwrap();
        read_response(&mut stream, &mut response).await;
        let is_expected = response.starts_with(expected.as_bytes());
        run.result.borrow_mut().record(due, is_expected.into(), (!is_expected).into());
    }
    stream
}

/// Makes the request unique by writing `tag` into its buyer id and idempotency key.
fn tag(request: &mut [u8], tag: u64) {
    let digits = digits(tag);
    for name in ["buyer-id: b", "idempotency-key: k"] {
        let offset = REQUEST_TEMPLATE.find(name).unwrap() + name.len();
        request[offset..offset + DIGITS].copy_from_slice(&digits);
    }
}

/// Formats `value` as zero-padded decimal digits.
pub(crate) fn digits(mut value: u64) -> [u8; DIGITS] {
    let mut digits = [b'0'; DIGITS];
    for digit in digits.iter_mut().rev() {
        *digit += (value % 10) as u8;
        value /= 10;
    }
    digits
}

/// Replaces `response` with the next response on `stream`, and returns the offset of its body.
pub async fn read_response(stream: &mut TcpStream, response: &mut Vec<u8>) -> usize {
    response.clear();
    loop {
        assert!(stream.read_buf(response).await.unwrap() > 0, "the server closed the connection");
        let mut headers = [httparse::EMPTY_HEADER; 32];
        let mut parsed = httparse::Response::new(&mut headers);
        if let httparse::Status::Complete(head_len) = parsed.parse(response).unwrap() {
            let length =
                parsed.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
            let length: usize = str::from_utf8(length.unwrap().value).unwrap().parse().unwrap();
            if response.len() == head_len + length {
                return head_len;
            }
        }
    }
}

/// Sends one reservation request and returns the length of the response, including its headers.
pub fn response_len(address: SocketAddr) -> usize {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (mut stream, mut response) = (TcpStream::connect(address).await.unwrap(), Vec::new());
        stream.write_all(REQUEST_TEMPLATE.as_bytes()).await.unwrap();
        read_response(&mut stream, &mut response).await;
        response.len()
    })
}
