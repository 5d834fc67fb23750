//! Serves one HTTP/1 connection.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::Request;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpStream;

use super::answer::{Answer, Reaction};
use super::asked::Asked;
use super::call::react;
use super::cut::Cuttable;
use crate::object::error::ApiError;
use crate::provider::Provider;

/// Maximum size of a request body.
const BODY_MAX: usize = 64 << 10;
/// Maximum size of a request head.
const HEAD_MAX: usize = 32 << 10;
/// Timeout for reading a request head, including idle time between requests.
const HEAD_TIMEOUT: Duration = Duration::from_secs(75);
/// Time that an unused connection gets at shutdown to send its first request.
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(200);
/// Timeout for reading a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Serves a connection until it closes, or until the provider stops and the in-flight request completes.
pub(super) async fn run(stream: TcpStream, provider: Arc<Provider>) {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "connection closed before setup");
        return;
    }
    let (stream, cut) = Cuttable::new(stream);
    let used = AtomicBool::new(false);
    let service = service_fn(|request: Request<Incoming>| {
        used.store(true, Ordering::Relaxed);
        let (provider, cut) = (Arc::clone(&provider), Arc::clone(&cut));
        async move {
            let reaction = respond(provider, request).await;
            if let Reaction::Answer(answer) = reaction {
                return Ok(answer.into_response().map(Full::new));
            }
            cut.store(true, Ordering::Relaxed);
            Err(io::Error::other("connection reset by a fault"))
        }
    });
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEAD_MAX)
        .half_close(true);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let ended = tokio::select! {
        ended = connection.as_mut() => ended,
        () = provider.stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            // Clients open connections in advance. Do not wait for one that has sent no request.
            match tokio::time::timeout(FIRST_REQUEST_GRACE, connection.as_mut()).await {
                Ok(ended) => ended,
                Err(_) if used.load(Ordering::Relaxed) => connection.await,
                Err(_) => Ok(()),
            }
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "connection ended with an error");
    }
}

/// Reads the body and handles the request in a separate task, so that it completes even if the client
/// disconnects.
async fn respond(provider: Arc<Provider>, request: Request<Incoming>) -> Reaction {
    let (head, body) = request.into_parts();
    let whole = tokio::time::timeout(BODY_TIMEOUT, Limited::new(body, BODY_MAX).collect()).await;
    let body = match whole {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(_)) => {
            return refused(413, format!("The request body is incomplete or larger than {BODY_MAX} bytes."));
        }
        Err(_) => return refused(408, "Timed out reading the request body.".into()),
    };
    let asked = Asked::from(Request::from_parts(head, body));
    let calls = provider.calls.clone();
    match calls.spawn(react(provider, asked)).await {
        Ok(reaction) => reaction,
        Err(error) => {
            tracing::error!(%error, "request task failed without a response");
            Reaction::Cut
        }
    }
}

fn refused(status: u16, message: String) -> Reaction {
    Reaction::Answer(Answer::error(&ApiError { status, ..ApiError::invalid(message) }))
}
