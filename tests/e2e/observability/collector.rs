//! A fake OTLP/HTTP collector that stores the raw request bodies.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const OK_RESPONSE: &[u8] =
    b"HTTP/1.1 200 OK\r\ncontent-type: application/x-protobuf\r\ncontent-length: 0\r\n\r\n";

/// The received batches. Each batch comes from one node.
#[derive(Clone, Default)]
pub(crate) struct FakeCollector(Arc<Mutex<Vec<Vec<u8>>>>);

impl FakeCollector {
    /// Starts a collector and returns it with its URL.
    pub(crate) async fn start() -> (FakeCollector, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a free port");
        let url = format!("http://{}", listener.local_addr().expect("local address"));
        let collector = FakeCollector::default();
        let server = collector.clone();
        // The task stops with the test's runtime.
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream));
            }
        });
        (collector, url)
    }

    async fn serve(self, mut stream: TcpStream) {
        let mut buffer = Vec::new();
        while stream.read_buf(&mut buffer).await.is_ok_and(|bytes| bytes > 0) {
            while let Some((body, length)) = parse_request(&buffer) {
                self.0.lock().expect("lock is not poisoned").push(body);
                buffer.drain(..length);
                stream.write_all(OK_RESPONSE).await.expect("write response");
            }
        }
    }

    /// Returns whether any single batch contains all of `parts`.
    pub(crate) fn has_batch_with(&self, parts: &[&[u8]]) -> bool {
        let contains = |batch: &Vec<u8>, part: &&[u8]| batch.windows(part.len()).any(|bytes| bytes == *part);
        let batches = self.0.lock().expect("lock is not poisoned");
        batches.iter().any(|batch| parts.iter().all(|part| contains(batch, part)))
    }
}

/// Returns the body and total length of the first request in `buffer`, or `None` if it is incomplete.
fn parse_request(buffer: &[u8]) -> Option<(Vec<u8>, usize)> {
    let head_len = buffer.windows(4).position(|bytes| bytes == b"\r\n\r\n")? + 4;
    let text = String::from_utf8_lossy(&buffer[..head_len]).to_ascii_lowercase();
    assert!(text.starts_with("post /v1/traces "), "{text}");
    let length = text.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok());
    let length = length.expect("request has a content length");
    Some((buffer.get(head_len..head_len + length)?.to_vec(), head_len + length))
}
