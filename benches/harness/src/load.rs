//! HTTP load generator. All clients run on one thread and do minimal work, because they share the machine
//! with the servers.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use rustix::time::{ClockId, clock_gettime};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::task::{JoinSet, LocalSet};

/// The result of a load run.
pub struct Load {
    /// Number of responses with the expected status.
    pub answered: u64,
    /// Number of responses with any other status.
    pub others: u64,
    pub took: Duration,
    /// CPU time of the clients, in nanoseconds.
    pub client_cpu: u64,
    /// Latency in microseconds.
    pub waited: Histogram<u64>,
}

const ATTEMPT: &str = "POST /v1/products/sample/reservations HTTP/1.1\r\nhost: shop\r\nbuyer-id: b000000000000\r\n\
    idempotency-key: k000000000000\r\ncontent-type: application/json\r\ncontent-length: 14\r\n\r\n{\"quantity\":1}";
const DIGITS: usize = 12;

/// The product that stays in stock during open-loop runs. Its id has the same length as `sample`, so header
/// offsets match.
pub const PLENTY: &str = "plenty";
/// One in this many open-loop attempts is for the in-stock product.
const WANTS_PLENTY: u64 = 1_000;
const GRANTED: u16 = 201;
const REFUSED: u16 = 409;

/// Sequence number that makes each attempt's buyer and key unique.
static NEXT: AtomicU64 = AtomicU64::new(0);

/// State shared by the clients of one load run.
struct Crowd {
    began: Instant,
    time: Duration,
    status: u16,
    /// Attempts per second in an open-loop run; `None` in a closed-loop run.
    rate: Option<f64>,
    come: Cell<u64>,
    load: RefCell<Load>,
}

/// Connections that stay open across runs, so that connection setup and teardown are not measured.
pub struct Clients {
    streams: Vec<TcpStream>,
    runtime: Runtime,
}

impl Clients {
    /// Opens `count` connections, spread evenly over `addresses`. Completes one request on each to ensure
    /// that it was accepted.
    pub fn connect(doors: &[SocketAddr], count: usize) -> Clients {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let connecting = doors.iter().copied().cycle().take(count).map(connect);
        let streams = runtime.block_on(async { connecting.collect::<JoinSet<_>>().join_all().await });
        Clients { streams, runtime }
    }

    /// Sends requests back to back on every connection for `duration`, expecting `expected_status`.
    pub fn press(&mut self, time: Duration, status: u16) -> Load {
        self.load(time, status, None)
    }

    /// Sends `rate` attempts per second for `duration`. One in 1,000 is expected to be granted and the rest
    /// refused.
    ///
    /// Latency counts from each attempt's scheduled time and is accurate to a millisecond.
    pub fn steady(&mut self, time: Duration, rate: f64) -> Load {
        self.load(time, REFUSED, Some(rate))
    }

    fn load(&mut self, time: Duration, status: u16, rate: Option<f64>) -> Load {
        let (cpu, began) = (cpu(), Instant::now());
        let load =
            Load { answered: 0, others: 0, took: time, client_cpu: 0, waited: Histogram::new(3).unwrap() };
        let (come, load) = (Cell::new(0), RefCell::new(load));
        let crowd = Rc::new(Crowd { began, time, status, rate, come, load });
        let (local, mut asking) = (LocalSet::new(), JoinSet::new());
        for stream in self.streams.drain(..) {
            asking.spawn_local_on(ask(stream, Rc::clone(&crowd)), &local);
        }
        self.streams = local.block_on(&self.runtime, asking.join_all());
        let load = Rc::into_inner(crowd).unwrap().load.into_inner();
        Load { took: began.elapsed(), client_cpu: self::cpu() - cpu, ..load }
    }
}

impl Crowd {
    /// Waits until the next request is due and returns its scheduled time, or `None` if the run is over.
    async fn turn(&self) -> Option<Instant> {
        let due = match self.rate {
            None => Instant::now(),
            Some(rate) => {
                let before = self.come.replace(self.come.get() + 1);
                let due = self.began + Duration::from_secs_f64(before as f64 / rate);
                tokio::time::sleep_until(due.into()).await;
                due
            }
        };
        (due < self.began + self.time).then_some(due)
    }

    fn note(&self, due: Instant, as_expected: bool) {
        let mut load = self.load.borrow_mut();
        match as_expected {
            true => load.answered += 1,
            false => load.others += 1,
        }
        let waited = u64::try_from(due.elapsed().as_micros()).unwrap();
        load.waited.record(waited).unwrap();
    }
}

async fn connect(door: SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(door).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let mut attempt = ATTEMPT.as_bytes().to_vec();
    number(&mut attempt, NEXT.fetch_add(1, Ordering::Relaxed));
    stream.write_all(&attempt).await.unwrap();
    receive(&mut stream, &mut Vec::new()).await;
    stream
}

async fn ask(mut stream: TcpStream, crowd: Rc<Crowd>) -> TcpStream {
    let (mut attempt, mut answer) = (ATTEMPT.as_bytes().to_vec(), Vec::with_capacity(4_096));
    let mut for_plenty = ATTEMPT.replace("sample", PLENTY).into_bytes();
    let [expected, granted] = [crowd.status, GRANTED].map(|status| format!("HTTP/1.1 {status}"));
    while let Some(due) = crowd.turn().await {
        let next = NEXT.fetch_add(1, Ordering::Relaxed);
        let wants_plenty = crowd.rate.is_some() && next.is_multiple_of(WANTS_PLENTY);
        let (attempt, expected) =
            if wants_plenty { (&mut for_plenty, &granted) } else { (&mut attempt, &expected) };
        number(attempt, next);
        stream.write_all(attempt).await.unwrap();
        receive(&mut stream, &mut answer).await;
        crowd.note(due, answer.starts_with(expected.as_bytes()));
    }
    stream
}

/// Makes the request unique by writing `tag` into its buyer id and idempotency key.
fn number(attempt: &mut [u8], number: u64) {
    let digits = digits(number);
    for name in ["buyer-id: b", "idempotency-key: k"] {
        let at = ATTEMPT.find(name).unwrap() + name.len();
        attempt[at..at + DIGITS].copy_from_slice(&digits);
    }
}

/// Formats `number` as zero-padded decimal digits.
pub(crate) fn digits(mut number: u64) -> [u8; DIGITS] {
    let mut digits = [b'0'; DIGITS];
    for digit in digits.iter_mut().rev() {
        *digit += (number % 10) as u8;
        number /= 10;
    }
    digits
}

/// Reads one complete HTTP response.
async fn receive(stream: &mut TcpStream, answer: &mut Vec<u8>) {
    answer.clear();
    loop {
        assert!(stream.read_buf(answer).await.unwrap() > 0, "the server closed the connection");
        let mut headers = [httparse::EMPTY_HEADER; 32];
        let mut response = httparse::Response::new(&mut headers);
        if let httparse::Status::Complete(head) = response.parse(answer).unwrap() {
            let length =
                response.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
            let length: usize = str::from_utf8(length.unwrap().value).unwrap().parse().unwrap();
            if answer.len() == head + length {
                return;
            }
        }
    }
}

/// Sends one attempt and returns the length of the response, including its headers.
pub fn answer_bytes(door: SocketAddr) -> usize {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (mut stream, mut answer) = (TcpStream::connect(door).await.unwrap(), Vec::new());
        stream.write_all(ATTEMPT.as_bytes()).await.unwrap();
        receive(&mut stream, &mut answer).await;
        answer.len()
    })
}

fn cpu() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    u64::try_from(time.tv_sec * 1_000_000_000 + time.tv_nsec).unwrap()
}
