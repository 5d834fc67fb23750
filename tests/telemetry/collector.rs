//! A fake OTLP/HTTP collector that stores the raw request bodies.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const TAKEN: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-type: application/x-protobuf\r\ncontent-length: 0\r\n\r\n";

/// The received batches. Each batch comes from one node.
#[derive(Clone, Default)]
pub(crate) struct Collector(Arc<Mutex<Vec<Vec<u8>>>>);

impl Collector {
    /// Starts a collector and returns it with its URL.
    pub(crate) async fn open() -> (Collector, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a free port");
        let url = format!("http://{}", listener.local_addr().expect("local address"));
        let collector = Collector::default();
        let taking = collector.clone();
        // The task stops with the test's runtime.
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(taking.clone().take(stream));
            }
        });
        (collector, url)
    }

    async fn take(self, mut stream: TcpStream) {
        let mut read = Vec::new();
        while stream.read_buf(&mut read).await.is_ok_and(|bytes| bytes > 0) {
            while let Some((body, length)) = request(&read) {
                self.0.lock().expect("lock is not poisoned").push(body);
                read.drain(..length);
                stream.write_all(TAKEN).await.expect("write response");
            }
        }
    }

    /// Returns whether any single batch contains all of `parts`.
    pub(crate) fn has(&self, parts: &[&[u8]]) -> bool {
        let contains = |batch: &Vec<u8>, part: &&[u8]| batch.windows(part.len()).any(|bytes| bytes == *part);
        let batches = self.0.lock().expect("lock is not poisoned");
        batches.iter().any(|batch| parts.iter().all(|part| contains(batch, part)))
    }
}

/// Returns the body and total length of the first request in `buffer`, or `None` if it is incomplete.
fn request(read: &[u8]) -> Option<(Vec<u8>, usize)> {
    let head = read.windows(4).position(|bytes| bytes == b"\r\n\r\n")? + 4;
    let text = String::from_utf8_lossy(&read[..head]).to_ascii_lowercase();
    assert!(text.starts_with("post /v1/traces "), "{text}");
    let length = text.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok());
    let length = length.expect("request has a content length");
    Some((read.get(head..head + length)?.to_vec(), head + length))
}
