//! Requests whose bodies never arrive.

use std::convert::Infallible;
use std::future::pending;

use axum::body::{Body, Bytes};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::client::Call;

/// A set of requests with stalled bodies. Dropping it cancels them.
pub(crate) struct Slow {
    requests: JoinSet<()>,
    read: (mpsc::UnboundedSender<()>, mpsc::UnboundedReceiver<()>),
}

impl Slow {
    pub(crate) fn new() -> Slow {
        Slow { requests: JoinSet::new(), read: mpsc::unbounded_channel() }
    }

    /// Sends `request` and waits until the gateway polls its body.
    pub(crate) async fn send(&mut self, call: Call) {
        let read = self.read.0.clone();
        let body = futures_util::stream::once(async move {
            read.send(()).expect("receiver is alive");
            pending::<Result<Bytes, Infallible>>().await
        });
        let call = call.body(Body::from_stream(body));
        self.requests.spawn(async move {
            call.send().await;
        });
        self.read.1.recv().await.expect("self holds a sender");
    }
}
