//! The clients: each asks, waits for its answer, and asks again. All on one thread, and lean: they share the machine with the
//! servers.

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

/// What came of a load.
pub struct Load {
    /// Answers with the status that was expected.
    pub answered: u64,
    /// Answers with another.
    pub others: u64,
    pub took: Duration,
    /// The clients' own CPU time, in nanoseconds.
    pub client_cpu: u64,
    /// In microseconds.
    pub waited: Histogram<u64>,
}

const ATTEMPT: &str = "POST /v1/products/sample/reservations HTTP/1.1\r\nhost: shop\r\nbuyer-id: b000000000000\r\n\
    idempotency-key: k000000000000\r\ncontent-type: application/json\r\ncontent-length: 14\r\n\r\n{\"quantity\":1}";
const DIGITS: usize = 12;

/// A product that there is plenty of, for those who come steadily. Its name is as long as that of the other.
pub const PLENTY: &str = "plenty";
/// One of so many who come steadily wants it.
const WANTS_PLENTY: u64 = 1_000;
const GRANTED: u16 = 201;
const REFUSED: u16 = 409;

/// Every attempt has a number of its own.
static NEXT: AtomicU64 = AtomicU64::new(0);

/// What the clients of a load have in common.
struct Crowd {
    began: Instant,
    time: Duration,
    /// The status that is expected.
    status: u16,
    /// How many attempts come in a second, however those before them fare; else each client asks once it has its answer.
    rate: Option<f64>,
    come: Cell<u64>,
    load: RefCell<Load>,
}

/// Connections that are open before a load and after it, so that making and ending them is no part of what is measured.
pub struct Clients {
    streams: Vec<TcpStream>,
    runtime: Runtime,
}

impl Clients {
    /// So many, at all doors alike. Each has had an answer, and so was taken on.
    pub fn connect(doors: &[SocketAddr], count: usize) -> Clients {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let connecting = doors.iter().copied().cycle().take(count).map(connect);
        let streams = runtime.block_on(async { connecting.collect::<JoinSet<_>>().join_all().await });
        Clients { streams, runtime }
    }

    /// Lets all ask for as long as `time`, and expect this status.
    pub fn press(&mut self, time: Duration, status: u16) -> Load {
        self.load(time, status, None)
    }

    /// Lets so many attempts a second come for as long as `time`. What one waits counts from when it was to come, to a millisecond.
    /// One of a thousand is granted, the others are refused.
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
    /// Waits for the next turn: when it was due, unless it is over.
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

/// Writes a number into the buyer's id and the key.
fn number(attempt: &mut [u8], number: u64) {
    let digits = digits(number);
    for name in ["buyer-id: b", "idempotency-key: k"] {
        let at = ATTEMPT.find(name).unwrap() + name.len();
        attempt[at..at + DIGITS].copy_from_slice(&digits);
    }
}

/// A number with zeros before it, as it stands in a buyer's id and in a key.
pub(crate) fn digits(mut number: u64) -> [u8; DIGITS] {
    let mut digits = [b'0'; DIGITS];
    for digit in digits.iter_mut().rev() {
        *digit += (number % 10) as u8;
        number /= 10;
    }
    digits
}

/// Receives an answer to its end.
async fn receive(stream: &mut TcpStream, answer: &mut Vec<u8>) {
    answer.clear();
    loop {
        assert!(stream.read_buf(answer).await.unwrap() > 0, "the server hung up");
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

/// How long an answer is, with all that stands before the body.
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
