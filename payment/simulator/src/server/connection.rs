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

use super::handler::handle;
use super::request::IncomingRequest;
use super::reset::ResettableStream;
use super::response::{ApiResponse, Reply};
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
    let (stream, reset) = ResettableStream::new(stream);
    let used = AtomicBool::new(false);
    let service = service_fn(|request: Request<Incoming>| {
        used.store(true, Ordering::Relaxed);
        let (provider, reset) = (Arc::clone(&provider), Arc::clone(&reset));
        async move {
            let reply = respond(provider, request).await;
            if let Reply::Respond(response) = reply {
                return Ok(response.into_http().map(Full::new));
            }
            reset.store(true, Ordering::Relaxed);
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
    let result = tokio::select! {
        result = connection.as_mut() => result,
        () = provider.stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            // Clients open connections in advance. Do not wait for one that has sent no request.
            match tokio::time::timeout(FIRST_REQUEST_GRACE, connection.as_mut()).await {
                Ok(result) => result,
                Err(_) if used.load(Ordering::Relaxed) => connection.await,
                Err(_) => Ok(()),
            }
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "connection ended with an error");
    }
}

/// Reads the body and handles the request in a separate task, so that it completes even if the client
/// disconnects.
async fn respond(provider: Arc<Provider>, request: Request<Incoming>) -> Reply {
    let (head, body) = request.into_parts();
    let collected = tokio::time::timeout(BODY_TIMEOUT, Limited::new(body, BODY_MAX).collect()).await;
    let body = match collected {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(_)) => {
            return error_reply(
                413,
                format!("The request body is incomplete or larger than {BODY_MAX} bytes."),
            );
        }
        Err(_) => return error_reply(408, "Timed out reading the request body.".into()),
    };
    let request = IncomingRequest::from(Request::from_parts(head, body));
    let tracker = provider.requests.clone();
    match tracker.spawn(handle(provider, request)).await {
        Ok(reply) => reply,
        Err(error) => {
            tracing::error!(%error, "request task failed without a response");
            Reply::Reset
        }
    }
}

fn error_reply(status: u16, message: String) -> Reply {
    Reply::Respond(ApiResponse::error(&ApiError { status, ..ApiError::invalid(message) }))
}
