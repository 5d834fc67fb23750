//! Closed-loop buyers that send reservation requests back to back on a persistent connection and honor
//! `Retry-After`.

use std::net::SocketAddr;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::stats::LoadStats;

/// The product that all buyers reserve.
pub(crate) const PRODUCT_ID: &str = "shoe";
/// Process-wide counter that gives each request a distinct buyer id and idempotency key.
static NEXT_REQUEST_NUMBER: AtomicU64 = AtomicU64::new(0);
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// A buyer with one connection. Its backoff is paused between calls to [`Buyer::run_until`].
struct Buyer {
    address: SocketAddr,
    stream: Option<TcpStream>,
    buffer: Vec<u8>,
    /// The remaining wait before the next request.
    backoff: Duration,
}

impl Buyer {
    fn new(address: SocketAddr) -> Buyer {
        Buyer { address, stream: None, buffer: Vec::new(), backoff: Duration::ZERO }
    }

    /// Sends requests until `deadline`, then waits for the last response.
    async fn run_until(&mut self, deadline: Instant) -> LoadStats {
        let mut stats = LoadStats::default();
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if let Some(excess) = self.backoff.checked_sub(remaining) {
                self.backoff = excess;
                return stats;
            }
            if !self.backoff.is_zero() {
                tokio::time::sleep(self.backoff).await;
            }
            self.backoff = self.reserve(&mut stats).await.unwrap_or_else(|error| {
                *stats.other_outcome_counts.entry(error.to_string()).or_default() += 1;
                self.stream = None;
                RECONNECT_DELAY
            });
        }
    }

    /// Sends one reservation request and returns how long to wait before the next.
    async fn reserve(&mut self, stats: &mut LoadStats) -> std::io::Result<Duration> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => {
                let stream = TcpStream::connect(self.address).await?;
                stream.set_nodelay(true)?;
                self.stream.insert(stream)
            }
        };
        let number = NEXT_REQUEST_NUMBER.fetch_add(1, Relaxed);
        let body = r#"{"quantity":1}"#;
        let request = format!(
            "POST /v1/products/{PRODUCT_ID}/reservations HTTP/1.1\r\nHost: shop\r\nBuyer-Id: b{number}\r\n\
             Idempotency-Key: k{number}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let sent_at = Instant::now();
        stream.write_all(request.as_bytes()).await?;
        let response = read_response(stream, &mut self.buffer).await?;
        match response.status {
            200..300 => stats.record_grant(sent_at.elapsed()),
            _ if response.error_code == "overloaded" => stats.shed_count += 1,
            // For example `unavailable`, if the OS briefly descheduled a node during an election.
            status => {
                *stats.other_outcome_counts.entry(format!("{status} {}", response.error_code)).or_default() +=
                    1
            }
        }
        Ok(response.retry_after.unwrap_or_default())
    }
}

struct ReserveResponse {
    status: u16,
    retry_after: Option<Duration>,
    /// The `code` field of an error response's body, or empty if there is none.
    error_code: String,
}

/// Reads one complete response.
async fn read_response(stream: &mut TcpStream, buffer: &mut Vec<u8>) -> std::io::Result<ReserveResponse> {
    buffer.clear();
    loop {
        let mut headers = [httparse::EMPTY_HEADER; 32];
        let mut response = httparse::Response::new(&mut headers);
        let parsed = response.parse(buffer).map_err(std::io::Error::other)?;
        if let httparse::Status::Complete(head_len) = parsed {
            let numeric_header = |name: &str| {
                let header = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
                str::from_utf8(header.value).ok()?.parse::<u32>().ok()
            };
            let end = head_len + numeric_header("content-length").unwrap_or(0) as usize;
            if buffer.len() >= end {
                let retry_after =
                    numeric_header("retry-after").map(|seconds| Duration::from_secs(seconds.into()));
                let status = response.code.ok_or_else(|| std::io::Error::other("no status"))?;
                let body: serde_json::Value =
                    serde_json::from_slice(&buffer[head_len..end]).unwrap_or_default();
                let error_code = body["code"].as_str().unwrap_or_default().to_owned();
                return Ok(ReserveResponse { status, retry_after, error_code });
            }
        }
        if stream.read_buf(buffer).await? == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
    }
}

/// Concurrent buyers that keep their connections and backoff between runs.
pub(crate) struct BuyerPool(Vec<Buyer>);

impl BuyerPool {
    /// Creates `buyer_count` buyers, spread evenly over `addresses`.
    pub(crate) fn new(addresses: &[SocketAddr], buyer_count: usize) -> BuyerPool {
        BuyerPool(addresses.iter().copied().cycle().take(buyer_count).map(Buyer::new).collect())
    }

    /// Runs all buyers for `duration`, then waits for the outstanding responses.
    pub(crate) async fn run_for(&mut self, duration: Duration) -> LoadStats {
        let started_at = Instant::now();
        let run_buyer =
            |mut buyer: Buyer| async move { (buyer.run_until(started_at + duration).await, buyer) };
        let results = self.0.drain(..).map(run_buyer).collect::<JoinSet<_>>().join_all().await;
        // A buyer returns early if its backoff extends past the deadline. All buyers may do so, so wait for
        // the rest of `duration` here.
        tokio::time::sleep_until((started_at + duration).into()).await;
        let mut total = LoadStats::default();
        total.elapsed = started_at.elapsed();
        for (stats, buyer) in results {
            total += stats;
            self.0.push(buyer);
        }
        total
    }
}
