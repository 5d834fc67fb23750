//! A client that detects outages by sending requests back to back.

use std::time::{Duration, Instant};

use cluster::{Api, ReservationRequest};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// A task that reserves one unit after another, each for a new buyer.
pub(crate) struct OutageProbe {
    stop_tx: oneshot::Sender<()>,
    task: JoinHandle<Duration>,
}

impl OutageProbe {
    /// Starts sending requests to `nodes`, and waits for the first final response. A final response grants or
    /// refuses the request, unlike a 503 (not executed) or a 504 (outcome unknown).
    pub(crate) async fn start(api: Api, nodes: [u64; 2], product: &str) -> OutageProbe {
        let (stop_tx, stop_rx) = oneshot::channel();
        let (ready_tx, ready_rx) = oneshot::channel();
        let task = tokio::spawn(measure_longest_gap(api, nodes, product.to_owned(), ready_tx, stop_rx));
        ready_rx.await.expect("probe task exited early");
        OutageProbe { stop_tx, task }
    }

    /// Stops after one more complete request and returns the longest gap between two final responses.
    pub(crate) async fn stop(self) -> Duration {
        self.stop_tx.send(()).expect("probe task exited early");
        self.task.await.expect("probe task panicked")
    }
}

async fn measure_longest_gap(
    api: Api,
    nodes: [u64; 2],
    product: String,
    ready_tx: oneshot::Sender<()>,
    mut stop_rx: oneshot::Receiver<()>,
) -> Duration {
    let started_at = Instant::now();
    let (mut ready_tx, mut last_response_at, mut longest_gap) = (Some(ready_tx), None, Duration::ZERO);
    for request_number in 0_u64.. {
        let should_stop = stop_rx.try_recv().is_ok();
        let buyer = format!("buyer-{:?}-{request_number}", started_at)
            .replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        let request =
            ReservationRequest { product: product.clone(), buyer, idempotency_key: "hold".to_owned() }
                .to_api_request();
        for node in nodes.into_iter().cycle() {
            if api.client.send(node, &request).await.is_ok_and(|response| response.is_final()) {
                break;
            }
        }
        let now = Instant::now();
        longest_gap = longest_gap.max(now - last_response_at.replace(now).unwrap_or(now));
        // Signal the first response to `start`. The send fails only if `start` was cancelled, so ignore the
        // result.
        ready_tx.take().map(|ready_tx| ready_tx.send(()));
        if should_stop {
            return longest_gap;
        }
    }
    unreachable!("request numbers are never exhausted")
}
