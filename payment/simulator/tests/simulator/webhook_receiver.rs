//! A webhook receiver that responds with scripted statuses.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

#[derive(Debug)]
pub(crate) struct ReceivedWebhook {
    pub(crate) body: String,
    pub(crate) signature: String,
    pub(crate) event: Value,
}

impl ReceivedWebhook {
    pub(crate) fn event_type(&self) -> &str {
        self.event["type"].as_str().expect("event has a type")
    }

    pub(crate) fn event_id(&self) -> &str {
        self.event["id"].as_str().expect("event has an id")
    }
}

pub(crate) struct WebhookReceiver {
    pub(crate) url: String,
    response_statuses: Arc<Mutex<VecDeque<u16>>>,
    deliveries: mpsc::UnboundedReceiver<ReceivedWebhook>,
    task: JoinHandle<()>,
}

impl Drop for WebhookReceiver {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl WebhookReceiver {
    pub(crate) async fn new() -> WebhookReceiver {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind listener");
        let url = format!("http://{}/hook", listener.local_addr().expect("local address"));
        let response_statuses: Arc<Mutex<VecDeque<u16>>> = Arc::default();
        let (sender, deliveries) = mpsc::unbounded_channel();
        let task = tokio::spawn(accept_connections(listener, Arc::clone(&response_statuses), sender));
        WebhookReceiver { url, response_statuses, deliveries, task }
    }

    /// Queues the statuses for the next deliveries. Later deliveries get 200.
    pub(crate) fn respond_with(&self, statuses: &[u16]) {
        self.response_statuses.lock().expect("lock is not poisoned").extend(statuses);
    }

    /// Waits for the next delivery and panics on timeout.
    pub(crate) async fn next(&mut self) -> ReceivedWebhook {
        let next = tokio::time::timeout(Duration::from_secs(20), self.deliveries.recv()).await;
        next.expect("timed out waiting for a delivery").expect("receiver task stopped")
    }

    /// Waits briefly for a delivery.
    pub(crate) async fn next_with_short_timeout(&mut self) -> Option<ReceivedWebhook> {
        tokio::time::timeout(Duration::from_millis(20), self.deliveries.recv()).await.ok().flatten()
    }

    /// Waits for `count` deliveries and returns them sorted by event id.
    pub(crate) async fn take_sorted(&mut self, count: usize) -> Vec<ReceivedWebhook> {
        let mut received = Vec::new();
        for _ in 0..count {
            received.push(self.next().await);
        }
        received.sort_by(|one, other| one.event_id().cmp(other.event_id()));
        received
    }

    /// Returns `true` if no delivery is waiting. Otherwise consumes the next delivery and returns `false`.
    pub(crate) fn poll_finds_no_delivery(&mut self) -> bool {
        self.deliveries.try_recv().is_err()
    }
}

async fn accept_connections(
    listener: TcpListener,
    response_statuses: Arc<Mutex<VecDeque<u16>>>,
    sender: mpsc::UnboundedSender<ReceivedWebhook>,
) {
    while let Ok((stream, _)) = listener.accept().await {
        let (statuses, sender) = (Arc::clone(&response_statuses), sender.clone());
        tokio::spawn(async move {
            let service =
                service_fn(move |request| handle_delivery(request, Arc::clone(&statuses), sender.clone()));
            let _ = hyper::server::conn::http1::Builder::new()
                .serve_connection(TokioIo::new(stream), service)
                .await;
        });
    }
}

async fn handle_delivery(
    request: Request<Incoming>,
    response_statuses: Arc<Mutex<VecDeque<u16>>>,
    sender: mpsc::UnboundedSender<ReceivedWebhook>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let signature =
        request.headers()["stripe-signature"].to_str().expect("ASCII signature header").to_owned();
    let body = request.into_body().collect().await.expect("read body").to_bytes();
    let body = String::from_utf8(body.to_vec()).expect("UTF-8 body");
    let event = serde_json::from_str(&body).expect("JSON body");
    let status = response_statuses.lock().expect("lock is not poisoned").pop_front().unwrap_or(200);
    let _ = sender.send(ReceivedWebhook { body, signature, event });
    // Redirect to this same endpoint, so that a client that follows a 3xx causes another delivery.
    let response = Response::builder().status(status).header("location", "/hook");
    Ok(response.body(Full::default()).expect("build response"))
}
