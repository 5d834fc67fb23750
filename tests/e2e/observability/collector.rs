//! A fake OTLP/HTTP collector that stores the raw request bodies.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::routing::post;
use bytes::Bytes;
use tokio::net::TcpListener;

/// The received batches. Each batch comes from one node.
#[derive(Clone, Default)]
pub(crate) struct FakeCollector(Arc<Mutex<Vec<Bytes>>>);

impl FakeCollector {
    /// Starts a collector and returns it with its URL.
    pub(crate) async fn start() -> (FakeCollector, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a free port");
        let url = format!("http://{}", listener.local_addr().expect("local address"));
        let collector = FakeCollector::default();
        let batches = Arc::clone(&collector.0);
        let store = move |batch: Bytes| async move {
            batches.lock().expect("lock is not poisoned").push(batch);
            [("content-type", "application/x-protobuf")]
        };
        // The task stops with the test's runtime.
        tokio::spawn(axum::serve(listener, Router::new().route("/v1/traces", post(store))).into_future());
        (collector, url)
    }

    /// Returns whether any single batch contains all of `parts`.
    pub(crate) fn has_batch_with(&self, parts: &[&[u8]]) -> bool {
        let contains = |batch: &Bytes, part: &&[u8]| batch.windows(part.len()).any(|bytes| bytes == *part);
        let batches = self.0.lock().expect("lock is not poisoned");
        batches.iter().any(|batch| parts.iter().all(|part| contains(batch, part)))
    }
}
