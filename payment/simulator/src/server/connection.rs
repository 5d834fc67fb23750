//! Accepts and serves HTTP/1 connections, and drains them at shutdown.

use std::error::Error;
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
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::handler::handle;
use crate::http_message::{ApiResponse, IncomingRequest, Reply};
use crate::object::ApiError;
use crate::shared_state::SimulatedProvider;

/// Maximum number of open connections. Further connections wait in the listen backlog.
const CONNECTIONS_MAX: usize = 1_024;
/// Delay after a failed `accept`.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// Time allowed for connections to finish at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a request body.
const BODY_BYTES_MAX: usize = 64 << 10;
/// Maximum size of a request head.
const HEAD_BYTES_MAX: usize = 32 << 10;
/// Timeout for reading a request head, including idle time between requests.
const HEAD_TIMEOUT: Duration = Duration::from_secs(75);
/// At shutdown, how long to wait for a connection that has not sent any request yet.
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(200);
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Serves connections until the simulated provider is stopped. Closes all of them before it returns.
pub(crate) async fn serve(listener: TcpListener, provider: Arc<SimulatedProvider>) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        tokio::select! {
            () = provider.stop.cancelled() => break,
            Some(_) = connections.join_next(), if connections.len() >= CONNECTIONS_MAX => {}
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => {
                    connections.spawn(serve_connection(stream, Arc::clone(&provider)));
                }
                Err(error) => handle_accept_error(error).await,
            },
        }
    }
    drop(listener);
    let drain = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(DRAIN_TIMEOUT, drain).await.is_err() {
        tracing::warn!("drain timeout elapsed; closing the remaining connections");
        connections.shutdown().await;
    }
}

async fn handle_accept_error(error: io::Error) {
    if !matches!(error.kind(), io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset) {
        tracing::warn!(%error, "failed to accept a connection");
        tokio::time::sleep(ACCEPT_BACKOFF).await;
    }
}

/// Serves a connection until it closes, or until the provider stops and the in-flight request completes.
async fn serve_connection(mut stream: TcpStream, provider: Arc<SimulatedProvider>) {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "connection closed before setup");
        return;
    }
    // To simulate a connection reset, set a zero linger time, which makes the close send a TCP RST. This
    // works because hyper sends no FIN when its service returns an error.
    match serve_requests(&mut stream, &provider).await {
        Ok(()) => {}
        Err(error) if error.source().is_some_and(|source| source.is::<ResetRequested>()) => {
            if let Err(error) = stream.set_zero_linger() {
                tracing::debug!(%error, "cannot reset the connection; closing it normally");
            }
        }
        Err(error) => tracing::debug!(%error, "connection ended with an error"),
    }
}

/// The error that the hyper service returns for [`Reply::ResetConnection`], to abort the connection.
#[derive(Debug, thiserror::Error)]
#[error("connection reset by a fault")]
struct ResetRequested;

async fn serve_requests(stream: &mut TcpStream, provider: &Arc<SimulatedProvider>) -> hyper::Result<()> {
    let has_request = AtomicBool::new(false);
    let service = service_fn(|request: Request<Incoming>| {
        has_request.store(true, Ordering::Relaxed);
        let provider = Arc::clone(provider);
        async move {
            match respond(provider, request).await {
                Reply::Respond(response) => Ok(response.into_http().map(Full::new)),
                Reply::ResetConnection => Err(ResetRequested),
            }
        }
    });

    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEAD_BYTES_MAX)
        .half_close(true);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));

    tokio::select! {
        result = connection.as_mut() => result,
        () = provider.stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            // Clients open connections in advance. Do not wait for a connection that has sent no request.
            match tokio::time::timeout(FIRST_REQUEST_GRACE, connection.as_mut()).await {
                Ok(result) => result,
                Err(_) if has_request.load(Ordering::Relaxed) => connection.await,
                Err(_) => Ok(()),
            }
        }
    }
}

/// Reads the body and handles the request in a separate task, so that the request completes even if the
/// client disconnects.
async fn respond(provider: Arc<SimulatedProvider>, request: Request<Incoming>) -> Reply {
    let (head, body) = request.into_parts();
    let collected = tokio::time::timeout(BODY_TIMEOUT, Limited::new(body, BODY_BYTES_MAX).collect()).await;
    let body = match collected {
        Ok(Ok(body)) => body.to_bytes(),
        Ok(Err(_)) => {
            return error_reply(
                413,
                format!("The request body is incomplete or larger than {BODY_BYTES_MAX} bytes."),
            );
        }
        Err(_) => return error_reply(408, "Timed out reading the request body.".into()),
    };

    let request = Request::from_parts(head, body);
    if let Some(copies) = &provider.request_copies {
        // The receiver is gone once its test has ended.
        drop(copies.send(request.clone()));
    }

    let request = IncomingRequest::from(request);
    let tracker = provider.request_tasks.clone();
    match tracker.spawn(handle(provider, request)).await {
        Ok(reply) => reply,
        Err(error) => {
            tracing::error!(%error, "request task failed without a response");
            Reply::ResetConnection
        }
    }
}

fn error_reply(status: u16, message: String) -> Reply {
    Reply::Respond(ApiResponse::error(&ApiError { status, ..ApiError::invalid_request(message) }))
}
