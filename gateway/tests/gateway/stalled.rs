//! Requests whose bodies never arrive.

use std::convert::Infallible;
use std::future::pending;

use axum::body::{Body, Bytes};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::client::TestRequest;

/// A set of requests with stalled bodies. Dropping it cancels them.
pub(crate) struct StalledRequests {
    requests: JoinSet<()>,
    polled: (mpsc::UnboundedSender<()>, mpsc::UnboundedReceiver<()>),
}

impl StalledRequests {
    pub(crate) fn new() -> StalledRequests {
        StalledRequests { requests: JoinSet::new(), polled: mpsc::unbounded_channel() }
    }

    /// Sends `request` and waits until the gateway polls its body.
    pub(crate) async fn send(&mut self, request: TestRequest) {
        let polled = self.polled.0.clone();
        let body = futures_util::stream::once(async move {
            polled.send(()).expect("receiver is alive");
            pending::<Result<Bytes, Infallible>>().await
        });
        let request = request.body(Body::from_stream(body));
        self.requests.spawn(async move {
            request.send().await;
        });
        self.polled.1.recv().await.expect("self holds a sender");
    }
}
