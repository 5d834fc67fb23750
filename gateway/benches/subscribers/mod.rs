//! The benchmark's client process. It opens many server-sent event streams of one product's stock, and
//! reports when a stock change has reached all of them.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;

use rustix::time::{ClockId, clock_gettime};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::LocalSet;

const CONNECT_CONCURRENCY: usize = 256;
/// Connections per source address. One address has only about 28,000 ephemeral ports per destination.
const CONNECTIONS_PER_SOURCE_ADDRESS: u64 = 10_000;

/// Opens `stream_count` streams to `address`. Prints a line when all are open. Then, for each stock change
/// caused by a new reservation, prints the time at which the last stream received the change.
pub(super) fn run(address: &str, stream_count: u64) {
    let address: SocketAddr = address.parse().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let progress = Rc::new(FanOutProgress { stream_count, ..FanOutProgress::default() });
        let mut tasks = Vec::new();
        for first in (0..stream_count).step_by(CONNECT_CONCURRENCY) {
            let connects = (first..stream_count.min(first + CONNECT_CONCURRENCY as u64))
                .map(|number| open_stream(address, number));
            for stream in futures_util::future::join_all(connects).await {
                tasks.push(tokio::task::spawn_local(watch_stream(stream, Rc::clone(&progress))));
            }
        }
        println!("all subscribed");
        futures_util::future::join_all(tasks).await;
    });
}

/// Delivery progress across all streams.
#[derive(Default)]
struct FanOutProgress {
    stream_count: u64,
    /// The highest number of reserved units (the JSON field `held`) that any stream has received.
    held_units_max: Cell<u64>,
    up_to_date_stream_count: Cell<u64>,
}

impl FanOutProgress {
    fn record(&self, held_units: u64) {
        if held_units > self.held_units_max.get() {
            self.held_units_max.set(held_units);
            self.up_to_date_stream_count.set(0);
        }
        self.up_to_date_stream_count
            .set(self.up_to_date_stream_count.get() + u64::from(held_units == self.held_units_max.get()));
        if held_units > 0 && self.up_to_date_stream_count.get() == self.stream_count {
            println!("{}", now_ms());
        }
    }
}

async fn open_stream(address: SocketAddr, stream_index: u64) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    let source_octet = 1 + u8::try_from(stream_index / CONNECTIONS_PER_SOURCE_ADDRESS).unwrap();
    socket.bind(SocketAddr::from(([127, 0, 0, source_octet], 0))).unwrap();
    let mut stream = socket.connect(address).await.unwrap();
    let request =
        "GET /v1/products/phone/stock/stream HTTP/1.1\r\nHost: shop\r\nAccept: text/event-stream\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    // Wait for the response head and the first event.
    while !read_chunk(&mut stream).await.unwrap().contains("\"held\":") {}
    stream
}

async fn watch_stream(mut stream: TcpStream, progress: Rc<FanOutProgress>) {
    while let Some(text) = read_chunk(&mut stream).await {
        if let Some((_, rest)) = text.rsplit_once("\"held\":") {
            progress.record(rest.split(',').next().unwrap().parse().unwrap());
        }
    }
}

async fn read_chunk(stream: &mut TcpStream) -> Option<String> {
    let mut buffer = [0; 1_024];
    let length = stream.read(&mut buffer).await.ok().filter(|length| *length > 0)?;
    Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
}

/// Returns the monotonic clock's time in milliseconds. The value is comparable across processes.
pub(super) fn now_ms() -> f64 {
    clock_ms(ClockId::Monotonic)
}

pub(super) fn clock_ms(clock: ClockId) -> f64 {
    let time = clock_gettime(clock);
    time.tv_sec as f64 * 1e3 + time.tv_nsec as f64 / 1e6
}
